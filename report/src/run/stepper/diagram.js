// The diagram of messages (Lamport, 1978): a line for each node, and a row for each step. Only rows in view exist.
/** @param {Model} model @param {View} view */
function diagram({ steps, nodes }, view) {
  const pane = element(document, "#messages", HTMLElement), scroller = element(pane, ".diagram", HTMLElement);
  const content = element(pane, ".rows", HTMLElement), header = element(pane, ".lanes", HTMLElement);
  const opened = element(pane, ".opened", HTMLElement);
  // The height of a line of text and the room for its time, in pixels, and how many rows above the view may have arrows into it.
  const ROW = 20, LEFT = 104, LOOK_BACK = 60;
  // How much wider the bold parties of a step are than other text, at most.
  const BOLD = 1.2;
  const laneIds = nodes.map(({ id }) => id);
  const pen = document.createElement("canvas").getContext("2d");
  if (pen) pen.font = "12px " + colour("sans");
  /** @type {Map<string, number>} */
  const letterWidths = new Map();
  let laneWidth = 0, textWidth = 0;
  // The rows that were measured last, and the top of each. The end of the last row follows.
  let measured = { rows: view.rows, tops: [0] };
  /** @param {string} id */
  const x = (id) => LEFT + (laneIds.indexOf(id) + 0.5) * laneWidth;

  function layOut() {
    const wanted = Math.max(36, ...nodes.map(({ id }) => id === CLIENTS ? 0 : nameOf(id).length * 7 + 8));
    laneWidth = Math.max(12, Math.min(wanted, scroller.clientWidth * 0.4 / nodes.length));
    pane.style.setProperty("--lanes", `${nodes.length * laneWidth}px`);
    textWidth = Math.max(200, content.clientWidth - LEFT - nodes.length * laneWidth - 16);
    measured = { rows: [], tops: [0] };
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

  /** @param {string} text */
  function widthOf(text) {
    let width = 0;
    for (const letter of text) {
      if (pen && !letterWidths.has(letter)) letterWidths.set(letter, pen.measureText(letter).width);
      width += letterWidths.get(letter) ?? 0;
    }
    return width;
  }

  /**
   * The lines of a step's text. States and the steps of a trail are wrapped, and others are cut off. The script wraps
   * them itself, since it needs the heights of rows that are not in view.
   * @param {Step} step
   */
  function linesOf(step) {
    const text = stepText(step), lines = [""];
    if (step.type !== "state" && (view.trail === null || !step.trails.length)) return [text];
    let used = widthOf(stepParties(step) + " ") * BOLD;
    const words = text.split(/(?<= )/).flatMap((word) => widthOf(word) > textWidth / 2 ? [...word] : [word]);
    for (const word of words) {
      const width = widthOf(word);
      if (used + width > textWidth) {
        lines.push("");
        used = 0;
      }
      lines[lines.length - 1] += word;
      used += width;
    }
    // The fate of a message follows its text.
    return used + widthOf(fatesText(step)) > textWidth ? [...lines, ""] : lines;
  }

  function measure() {
    if (measured.rows === view.rows) return;
    measured = { rows: view.rows, tops: [0] };
    for (const [row, step] of view.rows.entries()) measured.tops.push(measured.tops[row] + linesOf(step).length * ROW);
  }

  /** @param {number} row */
  const heightOf = (row) => measured.tops[row + 1] - measured.tops[row];

  /** @param {Step} step @param {number} row */
  function classes(step, row) {
    const place = row === view.row ? "here" : row > view.row && view.trail === null ? "future" : "";
    return `is-${step.type} ${place} ${step.isEvidence ? "evidence" : ""}`;
  }

  /** @param {Step} step @param {number} row */
  function textRow(step, row) {
    const folded = view.folded[row];
    const lines = linesOf(step).flatMap((line, number) => number ? [html("br", {}), line] : [line]);
    return html("div", {
      id: "step-" + step.index, class: "row " + classes(step, row), role: "option", "aria-selected": row === view.row,
      "data-row": row, style: `top:${measured.tops[row]}px`,
    },
    html("time", {}, (step.at / 1e6).toFixed(4)),
    html("span", folded ? { class: "fold", title: `Unfold ${count(folded)} routine steps before this one` } : {}, folded ? "+" + folded : ""),
    html("span", { class: "words" }, html("b", {}, stepParties(step)), " ", ...lines, " ", html("em", {}, fatesText(step))));
  }

  function draw() {
    measure();
    const { tops } = measured;
    const first = Math.max(0, lastWhere(tops, (top) => top <= scroller.scrollTop) - 4);
    const last = Math.min(view.rows.length, first + Math.ceil(scroller.clientHeight / ROW) + 8);
    /** @param {number} row */
    const y = (row) => tops[row] - tops[first] + ROW / 2;
    const size = { width: LEFT + nodes.length * laneWidth + 10, height: tops[last] - tops[first] };
    const grid = { rows: view.rows, x, y, heightOf, lineHeight: ROW, laneWidth };
    const drawing = svg("svg", { ...size, style: `top:${tops[first]}px`, "aria-hidden": true }, ...lifelines(grid, nodes, first, last));
    for (let row = Math.max(0, first - LOOK_BACK); row < last; row++) {
      const step = view.rows[row];
      const copies = step.copies.filter(({ arrives }) => row >= first || (arrives ?? 0) > view.rows[first]?.at);
      if (step.node === null || (row < first && !copies.length)) continue;
      drawing.append(svg("g", { class: classes(step, row) }, ...stepMarks(grid, step, row, copies)));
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

  // Causes come first, so after a jump most of the view shows earlier steps. A trail is read forwards instead.
  function follow() {
    const isNewTrail = view.trail !== null && measured.rows !== view.rows;
    measure();
    content.style.height = `${measured.tops[view.rows.length] + ROW}px`;
    const top = measured.tops[view.row] ?? -ROW, tall = view.row < 0 ? ROW : heightOf(view.row);
    const height = scroller.clientHeight, offset = top - scroller.scrollTop;
    const isJump = isNewTrail || offset < -tall || offset > height + ROW;
    const wanted = isJump ? Math.round(height * (view.trail === null ? 0.8 : 0.2) / ROW) * ROW : offset;
    scroller.scrollTop = top - Math.max(ROW, Math.min(wanted, height - tall - 2 * ROW));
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
