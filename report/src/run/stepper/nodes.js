// The state of each node at the cursor, with the changes since the previous row of the diagram, and the state views.
/** @param {Model} model @param {View} view */
function nodeStates({ nodes, gaps, moments, traceEnd }, view) {
  const pane = element(document, "#state", HTMLElement);
  const content = element(pane, ".states", HTMLElement), caption = element(pane, ".hint", HTMLElement);
  // Nodes of the same role share a table. Up to this many are its columns, and more are its rows.
  const MAX_COLUMNS = 5;
  const servers = nodes.filter(({ id }) => id !== CLIENTS);
  /** @type {Map<string, NodeHistory[]>} */
  const groups = new Map();
  for (const node of servers.filter(({ names }) => names.size)) {
    const role = roleOf(node.id);
    groups.set(role, [...groups.get(role) ?? [], node]);
  }
  pane.classList.toggle("brief", !groups.size);

  /** @param {NodeHistory} node */
  function title(node) {
    const { status, fields } = versionAt(node, cursor.step);
    const remark = status === "down" || status === "paused" || !node.names.size ? status : fields ? "" : "unknown";
    return [nameOf(node.id), " ", html("small", { class: status }, remark)];
  }

  /** @param {NodeHistory} node @param {string} name */
  function value(node, name) {
    const { fields } = versionAt(node, cursor.step);
    if (!fields || !Object.hasOwn(fields, name)) return html("span", { class: "absent" }, "–");
    const current = view.rows[view.row], isOwn = current?.node === node.id && current.index === cursor.step;
    const before = versionAt(node, view.rows[view.row - 1]?.index ?? -1).fields ?? (isOwn ? current.before : null);
    const isChanged = before && !isSame(before[name], fields[name]), text = valueText(fields[name]);
    const isLeader = name === "role" && isLeading({ fields });
    const old = isChanged ? valueText(before[name]) : "";
    return html("button", {
      type: "button", "data-of": node.id, "data-field": name, class: `${isChanged ? "changed" : ""} ${isLeader ? "leader" : ""}`,
      title: `${text}\n${isChanged ? `Before: ${old}\n` : ""}Click to go to the step that set it.`,
    }, text);
  }

  /**
   * The order of fields is the same at all times. A sample of the states says which values are long.
   * @param {NodeHistory[]} members
   */
  function fieldsOf(members) {
    const sample = members.flatMap(({ versions }) => versions.filter((_, i) => i % Math.ceil(versions.length / 20) === 0));
    /** @param {string} name */
    const longest = (name) => Math.max(...sample.map(({ fields }) => valueText(fields?.[name]).length));
    return inReadingOrder([...new Set(members.flatMap((node) => [...node.names]))], longest);
  }
  const tables = [...groups].map(([role, members]) => ({ role, members, names: fieldsOf(members) }));

  /** @param {{ role: string, members: NodeHistory[], names: string[] }} group */
  function table({ role, members: all, names }) {
    const members = all.filter(({ id }) => !view.nodes.size || view.nodes.has(CLIENTS) || view.nodes.has(id));
    if (!members.length) return "";
    if (members.length === 1) {
      const fields = names.map((name) => html("span", {}, printable(name), " ", value(members[0], name)));
      return html("div", { class: "single" }, html("b", {}, role, " ", ...title(members[0])), ...fields);
    }
    const rows = [
      [html("th", { class: "role" }, role), ...members.map((node) => html("th", { class: "node" }, ...title(node)))],
      ...names.map((name) => [html("th", {}, printable(name)), ...members.map((node) => html("td", {}, value(node, name)))]),
    ];
    const isTurned = members.length > MAX_COLUMNS;
    const cells = isTurned ? rows[0].map((_, column) => rows.map((row) => row[column])) : rows;
    return html("table", { class: isTurned ? "turned" : "" }, ...cells.map((row) => html("tr", {}, ...row)));
  }

  /**
   * Only the timeline shows lanes of events, and lanes of nodes that have a more recent state above.
   * @param {StateView} stateView
   */
  function stateView({ name, lanes }) {
    const rows = lanes.flatMap((lane) => {
      const state = lane.state[lastWhere(lane.from, (from) => from <= cursor.time)] ?? null;
      if (state === null || Array.isArray(state) || servers.some(({ id, names }) => names.size && nameOf(id) === lane.name)) return [];
      return html("tr", { class: lane.named ? "impossible" : "" }, html("th", {}, lane.name), html("td", {}, String(state)));
    });
    const head = html("tr", {}, html("th", { class: "role" }), html("th", { class: "node" }, name, html("small", {}, " as last reported")));
    return rows.length ? html("table", {}, head, ...rows) : "";
  }

  function remark() {
    if (gaps.some(({ index, source }) => index <= cursor.step && cursor.time < micros(source.until))) return "The trace has a gap here.";
    if (!groups.size) return "These nodes do not describe their state.";
    if (cursor.time > traceEnd) return `At the end of the trace, ${instant(traceEnd, 1000)}.`;
    return "Changes are marked. Click a value to see where it was set.";
  }

  function follow() {
    const focused = { ...elements(content, ":focus", HTMLElement).at(0)?.dataset };
    const begun = moments.fault.filter(({ kind, index }) => kind === "start" && index <= cursor.step);
    const active = begun.flatMap(({ type, source }) => type === "fault" ? [source] : []).filter(({ to }) => to === null || cursor.time < to);
    caption.textContent = remark();
    content.replaceChildren(
      html("p", { class: "chips" },
        ...servers.filter(({ names }) => !names.size).map((node) => html("span", {}, ...title(node))),
        ...active.map((fault) => html("span", { class: `fault ${fault.family ?? ""}` }, printable(fault.title))),
        active.length ? "" : html("span", { class: "absent" }, "no fault")),
      ...tables.map(table),
      ...run.state.map(stateView));
    const buttons = [...content.querySelectorAll("button")];
    buttons.find(({ dataset }) => dataset.of === focused.of && dataset.field === focused.field)?.focus({ preventScroll: true });
    // With many nodes, the one that acts may be out of view.
    const own = buttons.filter(({ dataset }) => dataset.of === view.rows[view.row]?.node);
    const changed = own.find((button) => button.matches(".changed"));
    if (!changed) return;
    const offset = changed.getBoundingClientRect().top - content.getBoundingClientRect().top;
    if (offset < 0 || offset > content.clientHeight - 20) content.scrollTop += offset - content.clientHeight / 2;
  }

  /**
   * The index of the last step before the cursor that changed a field.
   * @param {string} id @param {string} name
   */
  function origin(id, name) {
    const versions = nodes.find((node) => node.id === id)?.versions ?? [];
    /** @param {Version} version @param {number} i */
    const sets = ({ index, fields }, i) => index < cursor.step && fields && !isSame(fields[name], versions[i - 1].fields?.[name]);
    return versions.findLast(sets)?.index ?? cursor.step;
  }

  return { follow, origin };
}
