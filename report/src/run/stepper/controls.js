// Connects the panes to the cursor, and the cursor to buttons, keys and links.
/** @param {Model} model */
function stepper(model) {
  const { steps, moments } = model;
  const root = element(document, "#steps", HTMLElement);
  /** @param {string} selector */
  const find = (selector) => element(root, selector, HTMLElement);
  const form = element(root, "#messages form", HTMLFormElement), scroller = find(".diagram");
  const jump = element(root, "[name=jump]", HTMLSelectElement), speed = element(root, "[name=speed]", HTMLSelectElement);
  const filters = {
    trail: element(form, "[name=trail]", HTMLSelectElement),
    routine: element(form, "[name=routine]", HTMLInputElement),
    heartbeats: element(form, "[name=heartbeats]", HTMLInputElement),
    find: element(form, "[name=find]", HTMLInputElement),
    status: element(form, "[name=status]", HTMLOutputElement),
  };
  const PAGE = 15, MAX_JUMPS = 300;
  /** @type {View} */
  const view = { rows: [], folded: [], row: -1, nodes: new Set(), unfolded: new Set(), trail: null };
  const messages = diagram(model, view), states = nodeStates(model, view), strip = overview(model);
  // The step that a link has asked for is shown in spite of the filters.
  let pinned = -1, player = 0;

  function filter() {
    const words = filters.find.value.split("|").map((word) => word.trim()).filter(Boolean).map(searchPattern);
    /** @param {Step} step */
    const matches = (step) => {
      const text = `${stepParties(step)} ${stepText(step)} ${step.copies.map(({ fate }) => fate).join(" ")}`;
      return words.some((word) => word.test(text));
    };
    const trail = filters.trail.value ? Number(filters.trail.value) : null;
    const withHeartbeats = filters.heartbeats.checked || words.length > 0 || trail !== null;
    const withRoutine = filters.routine.checked || words.length > 0;
    Object.assign(view, { rows: [], folded: [], trail });
    let folded = 0;
    for (const step of steps) {
      // Faults, gaps and anomalies always stay.
      if (step.node !== null && step.index !== pinned) {
        if (trail === null ? step.isTrailOnly : !step.trails.includes(trail)) continue;
        if (step.isHeartbeat && !withHeartbeats) continue;
        if ((view.nodes.size && !involves(step, view.nodes)) || (words.length && !matches(step))) continue;
        // A trail folds only probes, which mostly repeat its other steps.
        const isRoutine = step.isRoutine && (trail === null || step.type === "probe");
        if (isRoutine && !step.isHeartbeat && !withRoutine && !view.unfolded.has(step.index)) {
          folded++;
          continue;
        }
      }
      view.rows.push(step);
      view.folded.push(folded);
      folded = 0;
    }
    const warning = trail !== null && model.gaps.length ? "; gaps may hide more" : "";
    filters.status.value = `${count(view.rows.length)} of ${count(steps.length)} steps${warning}`;
    for (const button of elements(root, "[data-node]", HTMLElement)) {
      button.setAttribute("aria-pressed", String(view.nodes.has(button.dataset.node ?? "")));
    }
  }

  function follow() {
    if (Number.isNaN(cursor.step)) cursor.step = lastWhere(steps, ({ at }) => at <= cursor.time);
    view.row = lastWhere(view.rows, ({ index }) => index <= cursor.step);
    find(".now").textContent = instant(cursor.time, 1);
    find(".permalink").setAttribute("href", "#" + fragment());
    for (const pane of [strip, states, messages]) pane.follow();
  }

  function refresh() {
    pinned = -1;
    filter();
    follow();
  }

  /** @param {Step | undefined} step */
  function goTo(step) {
    if (!step) return;
    if (!view.rows.includes(step)) {
      pinned = step.index;
      filter();
    }
    cursor.move(step.at, step.index);
  }

  /** @param {number} rows */
  function stepBy(rows) {
    // If the cursor is between two rows, the first step back goes to the earlier one.
    const isBetween = view.rows[view.row]?.at < cursor.time;
    const target = view.rows[Math.max(0, Math.min(view.rows.length - 1, view.row + rows + Number(rows < 0 && isBetween)))];
    if (rows < 0 || target?.index > cursor.step) goTo(target);
  }

  /** @param {Step[]} list */
  const next = (list) => goTo(list.find(({ index }) => index > cursor.step) ?? list[0]);
  /** @param {Step[]} list */
  const previous = (list) => goTo(list.findLast(({ index }) => index < cursor.step) ?? list.at(-1));

  function unfold() {
    for (let index = view.rows[view.row - 1]?.index ?? 0; index < cursor.step; index++) view.unfolded.add(index);
    filter();
    follow();
  }

  function pause() {
    clearInterval(player);
    player = 0;
    find("[data-do=play]").textContent = "Play";
    find(".opened").setAttribute("aria-live", "polite");
  }

  function play() {
    const { steps: perSecond, factor } = speed.selectedOptions[0].dataset;
    const isAtEnd = () => factor ? cursor.time >= run.end : view.row >= view.rows.length - 1;
    if (isAtEnd()) cursor.move(0);
    let before = performance.now();
    clearInterval(player);
    player = setInterval(() => {
      const now = performance.now();
      if (factor) cursor.move(cursor.time + (now - before) * 1000 * Number(factor)); else stepBy(1);
      before = now;
      if (isAtEnd()) pause();
    }, 1000 / Number(perSecond ?? 25));
    find("[data-do=play]").textContent = "Pause";
    find(".opened").setAttribute("aria-live", "off");
  }

  // A link has the time, the step, since many steps can have one time, and the filters.
  function fragment() {
    const fields = new URLSearchParams({ t: (cursor.time / 1e6).toFixed(6) });
    if (view.rows[view.row]?.at === cursor.time) fields.set("step", String(cursor.step));
    for (const [name, value] of new FormData(form)) if (value) fields.set(name, String(value));
    for (const id of view.nodes) fields.append("node", id);
    return fields;
  }

  /** @param {string} hash */
  function openLink(hash) {
    const fields = new URLSearchParams(hash.slice(1)), time = Math.round(parseFloat(fields.get("t") ?? "") * 1e6);
    if (!Number.isFinite(time)) return false;
    pause();
    filters.trail.value = fields.get("trail") ?? "";
    filters.trail.selectedIndex = Math.max(0, filters.trail.selectedIndex);
    filters.routine.checked = fields.has("routine");
    filters.heartbeats.checked = fields.has("heartbeats");
    filters.find.value = fields.get("find") ?? "";
    view.nodes = new Set(fields.getAll("node").filter((wanted) => model.nodes.some(({ id }) => id === wanted)));
    filter();
    const step = steps[parseInt(fields.get("step") ?? "")];
    // A link to a trail has the time at which an operation begins.
    const first = view.trail === null ? undefined : view.rows.find(({ at, trails }) => at === time && trails.length);
    if (step?.at === time) goTo(step); else if (first) goTo(first); else cursor.move(time);
    root.scrollIntoView({ behavior: "instant" });
    scroller.focus({ preventScroll: true });
    return true;
  }

  /** @typedef {Record<string, () => void>} Actions */
  /** @type {Actions} */
  const actions = { back: () => stepBy(-1), forward: () => stepBy(1), play: () => player ? pause() : play() };
  /** @type {Actions} */
  const keys = { ArrowLeft: actions.back, ArrowRight: actions.forward, r: () => filters.routine.click(), h: () => filters.heartbeats.click() };
  /** @type {Actions} */
  const diagramKeys = {
    ArrowUp: actions.back, ArrowDown: actions.forward, PageUp: () => stepBy(-PAGE), PageDown: () => stepBy(PAGE),
    Home: () => goTo(view.rows[0]), End: () => goTo(view.rows.at(-1)), Enter: unfold,
  };
  for (const [name, list] of Object.entries(moments)) {
    actions[name] = keys[name[0]] = () => next(list);
    keys[name[0].toUpperCase()] = () => previous(list);
    find(`[data-do=${name}]`).hidden = !list.length;
    /** @param {Step} step */
    const title = (step) => name === "leader" ? nameOf(step.node) + " leads" : stepText(step).slice(0, 80);
    /** @param {Step} step */
    const option = (step) => html("option", { value: step.index }, `${instant(step.at, 1000)} ${title(step)}`);
    if (list.length) jump.append(html("optgroup", { label: name }, ...list.slice(0, MAX_JUMPS).map(option)));
  }

  /** @param {() => void} action */
  function perform(action) {
    if (action !== actions.play) pause();
    action();
  }

  root.addEventListener("click", (event) => {
    const target = targetOf(event), clicked = target.closest("button, .row");
    const data = clicked instanceof HTMLElement ? clicked.dataset : {};
    if (data.do) perform(actions[data.do]);
    else if (data.row) perform(() => goTo(view.rows[Number(data.row)]));
    else if (data.of) perform(() => goTo(steps[states.origin(data.of ?? "", data.field ?? "")]));
    else if (data.goto) {
      perform(() => goTo(steps[Number(data.goto)]));
      scroller.focus({ preventScroll: true });
    } else if (data.node) {
      if (!view.nodes.delete(data.node)) view.nodes.add(data.node);
      refresh();
    }
    if (target.matches(".fold")) unfold();
  });
  document.addEventListener("keydown", (event) => {
    const target = targetOf(event), { key } = event, { top, bottom } = root.getBoundingClientRect();
    const isInUse = root.contains(target) || (top < innerHeight * 0.7 && bottom > 0);
    if (!isInUse || event.defaultPrevented || event.ctrlKey || event.metaKey || event.altKey || target.matches("[type=search], select")) return;
    const action = key === " " ? !target.matches("button, input, summary") && actions.play
      : keys[key] ?? (target.matches(".diagram, .overview") && diagramKeys[key]);
    if (!action) return;
    event.preventDefault();
    perform(action);
  });
  jump.addEventListener("change", () => perform(() => goTo(steps[parseInt(jump.value)])));
  jump.addEventListener("blur", () => { jump.value = ""; });
  speed.addEventListener("change", () => player && play());
  form.addEventListener("submit", (event) => event.preventDefault());
  form.addEventListener("input", () => {
    view.unfolded.clear();
    refresh();
  });
  window.addEventListener("hashchange", () => openLink(location.hash));
  // A second click on a link does not change the address.
  document.addEventListener("click", (event) => {
    if (targetOf(event).closest("a.moment, a.trail")?.getAttribute("href") === location.hash) openLink(location.hash);
  });

  function layOut() {
    strip.layOut();
    root.style.setProperty("--controls", `${find(".controls").offsetHeight}px`);
    messages.layOut();
  }
  window.addEventListener("resize", () => {
    layOut();
    follow();
  });

  // Without panes, the steps are the operations of the timeline.
  if (find("#panes").hidden) steps.forEach((step) => { step.isRoutine = false; });
  layOut();
  cursor.followers.unshift(follow);
  if (openLink(location.hash)) return;
  filter();
  cursor.move(model.opening?.at ?? 0, model.opening?.index);
}
