// The diagram of messages (Lamport, 1978): a line for each node, and a row for each step. Only rows in view exist.
/** @param {Model} model @param {View} view */
function diagram({ steps, nodes }, view) {
  const pane = element(document, "#messages", HTMLElement), scroller = element(pane, ".diagram", HTMLElement);
  const content = element(pane, ".rows", HTMLElement), header = element(pane, ".lanes", HTMLElement);
  const opened = element(pane, ".opened", HTMLElement);
  // The height of a row and the room for its time, in pixels, and how many rows above the view may have arrows into it.
  const ROW = 20, LEFT = 104, LOOK_BACK = 60;
  const laneIds = nodes.map(({ id }) => id);
  let laneWidth = 0;
  /** @param {string} id */
  const x = (id) => LEFT + (laneIds.indexOf(id) + 0.5) * laneWidth;

  function layOut() {
    const wanted = Math.max(36, ...nodes.map(({ id }) => id === CLIENTS ? 0 : nameOf(id).length * 7 + 8));
    laneWidth = Math.max(12, Math.min(wanted, scroller.clientWidth * 0.4 / nodes.length));
    pane.style.setProperty("--lanes", `${nodes.length * laneWidth}px`);
    header.classList.toggle("narrow", laneWidth < wanted * 0.75);
    header.replaceChildren(...nodes.map(({ id }) => html("button", {
      type: "button", "data-node": id, "aria-pressed": view.nodes.has(id), style: `width:${laneWidth}px`,
      title: `Show only the steps of ${nameOf(id)} ${roleOf(id)}`,
    }, html("span", {}, nameOf(id)))), html("small", {}, roles()));
  }

  // `n1 master, n2–n4 worker`. The nodes of programs have their role in their name.
  function roles() {
    const ids = nodes.map(({ id }) => id).filter((id) => roleOf(id) && nameOf(id) === id);
    return [...new Set(ids.map(roleOf))].map((role) => {
      const [first, ...others] = ids.filter((id) => roleOf(id) === role);
      return `${first}${others.length ? "–" + others.at(-1) : ""} ${role}`;
    }).join(", ");
  }

  /** @param {number} first @param {number} last @param {(row: number) => number} y */
  function lifelines(first, last, y) {
    return nodes.flatMap((node) => {
      /** @type {Record<string, string>} */
      const paths = {};
      for (let row = first; row < last; row++) {
        const version = versionAt(node, view.rows[row].index);
        const style = version.status !== "paused" && isLeading(version) ? "leading" : version.status;
        paths[style] = `${paths[style] ?? ""}M${x(node.id)} ${y(row)}v${ROW}`;
      }
      return Object.entries(paths).map(([style, d]) => svg("path", { class: "lifeline " + style, d }));
    });
  }

  /**
   * An arrow ends just above the first row that is not earlier than the delivery.
   * @param {Step} step @param {number} row @param {Copy} copy @param {(row: number) => number} y
   */
  function arrow(step, row, { to, arrives, isLost }, y) {
    const isLate = arrives !== null && arrives - step.at >= LATE && step.index !== cursor.step;
    const endRow = arrives === null || isLate ? row : Math.max(row, lastWhere(view.rows, ({ at }) => at < arrives));
    const x1 = x(step.node ?? to), y1 = y(row), y2 = y(endRow) + ROW * 0.45, isShort = isLost || isLate;
    const x2 = x(to) - Math.sign(x(to) - x1) * (isShort ? laneWidth * 0.3 : 1);
    const way = x1 === x2 ? `M${x1} ${y1}q18 4 0 ${y2 - y1}` : `M${x1} ${y1}L${x2} ${y2}`;
    const fate = isLost ? "lost" : isLate ? "late" : arrives === null ? "unobserved" : "delivered";
    const angle = isLost ? 0 : Math.atan2(y2 - y1, x2 - x1) * 180 / Math.PI;
    const tip = isLost ? "M-3 -3l6 6m0 -6l-6 6" : `M-6 -3L0 0L-6 3${fate === "delivered" ? "z" : ""}`;
    return svg("g", { class: fate }, svg("path", { class: "way", d: way }),
      svg("path", { class: "head", d: tip, transform: `translate(${x2} ${y2}) rotate(${angle})` }));
  }

  /** @param {Step} step @param {number} row */
  function classes(step, row) {
    const place = row === view.row ? "here" : row > view.row ? "future" : "";
    return `is-${step.type} ${place} ${step.isEvidence ? "evidence" : ""}`;
  }

  /** @param {Step} step @param {number} row */
  function textRow(step, row) {
    const folded = view.folded[row];
    const affected = step.copies.filter(({ fate }) => fate), isForAll = affected.length === step.copies.length;
    const fates = [...new Set(affected.map(({ to, fate }) => isForAll ? fate : `${nameOf(to)}: ${fate}`))].join(", ");
    return html("div", {
      id: "step-" + step.index, class: "row " + classes(step, row), role: "option", "aria-selected": row === view.row,
      "data-row": row, style: `top:${row * ROW}px`,
    },
    html("time", {}, (step.at / 1e6).toFixed(4)),
    html("span", folded ? { class: "fold", title: `Unfold ${count(folded)} routine steps before this one` } : {}, folded ? "+" + folded : ""),
    html("span", { class: "words" }, html("b", {}, stepParties(step)), " ", stepText(step), " ", html("em", {}, printable(fates))));
  }

  function draw() {
    const first = Math.max(0, Math.floor(scroller.scrollTop / ROW) - 4);
    const last = Math.min(view.rows.length, first + Math.ceil(scroller.clientHeight / ROW) + 8);
    /** @param {number} row */
    const y = (row) => (row - first + 0.5) * ROW;
    const size = { width: LEFT + nodes.length * laneWidth + 10, height: Math.max(0, last - first) * ROW };
    const drawing = svg("svg", { ...size, style: `top:${first * ROW}px`, "aria-hidden": true }, ...lifelines(first, last, y));
    for (let row = Math.max(0, first - LOOK_BACK); row < last; row++) {
      const step = view.rows[row];
      const copies = step.copies.filter(({ arrives }) => row >= first || (arrives ?? 0) > view.rows[first]?.at);
      if (step.node === null || (row < first && !copies.length)) continue;
      drawing.append(svg("g", { class: classes(step, row) }, ...copies.map((copy) => arrow(step, row, copy, y)),
        svg("circle", { cx: x(step.node), cy: y(row), r: step.copies.length ? 2 : 4 })));
    }
    content.replaceChildren(...view.rows.slice(first, last).map((step, i) => textRow(step, first + i)), drawing);
  }

  /** @param {Step} step @param {Copy} copy */
  function fateText(step, { to, arrives, fate, isLost }) {
    const outcome = isLost ? "not delivered" : arrives === null ? "delivery not observed" : "delivered at " + instant(arrives, 1);
    return `${partyName(step, to)}: ${outcome}${fate && ` (${printable(fate)})`}`;
  }

  /**
   * The message or timer that reached a node last. It is often the cause of the node's step, but the trace does not say so.
   * @param {Step} step
   */
  function lastInput(step) {
    let best = null, bestAt = -1;
    for (let i = step.index - 1; i >= 0 && steps[i].at >= Math.max(bestAt - LATE, step.at - SILENCE); i--) {
      const other = steps[i], isOwn = other.node === step.node;
      if (other.type === "gap" || (isOwn && other.type === "boot")) break;
      const copy = other.copies.find(({ to, isLost }) => to === step.node && !isLost);
      const isInput = (isOwn && ["timer", "delivery", "durable"].includes(other.type)) || (copy && other.type === "request");
      const at = copy?.arrives ?? (isInput ? other.at : -1);
      if (at > bestAt && at <= step.at && !(other.type === "message" && other.source.transport)) [best, bestAt] = [other, at];
    }
    return best;
  }

  /**
   * The step that a reader most likely wants to see next, with its label.
   * @param {Step} step @returns {[label?: string, step?: Step | null]}
   */
  function related(step) {
    /** @param {string} wanted @param {Attempt} attempt */
    const ofAttempt = (wanted, { attempt, process }) => steps.find(({ type, source }) => (
      type === wanted && "attempt" in source && source.attempt === attempt && source.process === process));
    switch (step.type) {
      case "delivery": return ["Sent as", step.source];
      case "request": return ["Answer", ofAttempt("answer", step.source)];
      case "answer": return ["Request", ofAttempt("request", step.source)];
      case "message": case "state": case "probe": return [`Last input for ${nameOf(step.node)}`, lastInput(step)];
      default: return [];
    }
  }

  /** @param {Step | undefined} step */
  function open(step) {
    if (!step) return opened.replaceChildren(html("p", { class: "hint" }, "No step before this time is shown."));
    opened.replaceChildren(html("p", {}, html("b", {}, `${instant(step.at, 1)} ${stepParties(step)} `), html("code", {}, stepText(step))));
    if (step.copies.length) opened.append(html("p", {}, step.copies.map((copy) => fateText(step, copy)).join(" · ")));
    if (step.type === "message" && step.source.text) opened.lastElementChild?.append(` · kind: ${printable(step.kind)}`);
    const [label, other] = related(step);
    if (!other) return;
    opened.append(html("p", { class: "input" }, label + ": ",
      html("button", { type: "button", "data-goto": other.index }, `${stepParties(other)} ${stepText(other)}`)));
  }

  // Causes come first, so after a jump most of the view shows earlier steps.
  function follow() {
    content.style.height = `${view.rows.length * ROW + ROW}px`;
    const top = view.row * ROW, height = scroller.clientHeight, offset = top - scroller.scrollTop;
    if (offset < -ROW || offset > height + ROW) scroller.scrollTop = top - Math.round(height * 0.8 / ROW) * ROW;
    else scroller.scrollTop = top - Math.max(ROW, Math.min(offset, height - 3 * ROW));
    scroller.setAttribute("aria-activedescendant", "step-" + view.rows[view.row]?.index);
    draw();
    open(view.rows[view.row]);
  }

  scroller.addEventListener("scroll", () => {
    header.scrollLeft = scroller.scrollLeft;
    draw();
  });
  return { layOut, follow };
}
