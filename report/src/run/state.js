// The rows of the timeline below the operations: the state of the system, as its views show it. Each state of a lane is a
// box until the next one, a quantity is a curve, and events are marks.
function stateRows() {
  /**
   * A state of a lane, and the pixels that it spans.
   * @template State
   * @typedef {{ state: State, left: number, right: number }} Part
   */
  const heading = 28, tall = 21;
  /** @type {{ title: string, lane: Lane | null, up: number }[]} */
  const rows = [];
  let height = 0;
  for (const view of run.state) {
    for (const lane of [null, ...view.lanes]) {
      rows.push({ title: view.name, lane, up: height });
      height += lane ? tall : heading;
    }
  }

  /**
   * A text that begins with a name and a number, such as `n2` or `group 2`, has the colour of this number.
   * The rings of the page use the same colours.
   * @param {string} text @param {string} otherwise
   */
  function colourOf(text, otherwise) {
    const named = /^[a-z]+ ?(\d{1,4})/i.exec(text);
    return named ? `hsl(${Number(named[1]) * 137.5 % 360} 65% 50%)` : otherwise;
  }

  /** @param {Pen} pen @param {string} words @param {number} room */
  function cut(pen, words, room) {
    const wide = pen.measureText(words).width;
    const letters = wide <= room ? words.length : Math.floor(words.length * room / wide) - 1;
    return letters === words.length ? words : letters > 2 ? words.slice(0, letters) + "…" : "";
  }

  /**
   * @param {Pen} pen
   * @param {number} top
   * @param {{ x(time: number): number, timeAt(px: number): number, gutter: number, width: number, ink: Ink }} board
   */
  function draw(pen, top, { x, timeAt, gutter, width, ink }) {
    for (const { title, lane, up } of rows) {
      const middle = top + up + (lane ? tall : heading + 4) / 2;
      pen.font = `${lane ? "" : "bold "}12px ${colour("sans")}`;
      if (!lane) {
        pen.fillStyle = ink.ink;
        pen.fillRect(0, top + up + 3, width, 0.5);
        pen.fillText(cut(pen, title, width - 14), 8, middle);
        continue;
      }
      // Label a quantity with its value at the right edge of the drawing.
      const state = lane.state[lane.from.findLastIndex((from) => from <= timeAt(width))];
      const value = typeof state === "number" ? count(state) : "";
      pen.textAlign = "right";
      pen.fillStyle = ink.soft;
      pen.fillText(value, gutter - 8, middle);
      pen.textAlign = "left";
      pen.fillStyle = lane.named ? ink.impossible : ink.ink;
      pen.fillText(cut(pen, lane.name, gutter - 14 - pen.measureText(value).width), 8, middle);
    }
    pen.save();
    pen.beginPath();
    pen.rect(gutter, top, width - gutter, height);
    pen.clip();
    for (const { lane, up } of rows) {
      if (!lane) continue;
      const ends = lane.from.map((_, i) => x(i + 1 < lane.from.length ? lane.from[i + 1] : run.end));
      const parts = lane.state.map((state, i) => ({ state, left: Math.max(gutter - 4, x(lane.from[i])), right: Math.min(width + 4, ends[i]) }));
      const seen = parts.filter(({ state, left, right }) => state !== null && right >= gutter && left <= width);
      if (seen.every(({ state }) => typeof state === "number")) {
        drawCurve(pen, seen.map((part) => ({ ...part, state: Number(part.state) })), top + up, lane, ink);
        continue;
      }
      for (const { state, left, right } of seen) {
        if (Array.isArray(state)) drawMark(pen, { state: state[1], left, right }, x(state[0]), top + up, lane, ink);
        else drawBox(pen, { state: String(state), left, right }, top + up, ink);
      }
    }
    run.violations.forEach(({ at, name }, number) => {
      pen.fillStyle = ink.impossible;
      pen.fillRect(x(at) - 1, top, 2, height);
      if (number > 0) return;
      const isLate = x(at) + 10 + pen.measureText(name).width > width;
      pen.textAlign = isLate ? "right" : "left";
      pen.fillText(name, x(at) + (isLate ? -6 : 6), top + heading / 2 + 2);
      pen.textAlign = "left";
    });
    pen.restore();
  }

  /** @param {Pen} pen @param {Part<string>} part @param {number} up @param {Ink} ink */
  function drawBox(pen, { state, left, right }, up, ink) {
    const wide = Math.max(1, right - left - 1);
    pen.fillStyle = colourOf(state, ink.faint);
    pen.globalAlpha = 0.28;
    pen.fillRect(left, up + 2, wide, tall - 4);
    pen.globalAlpha = 1;
    pen.fillRect(left, up + 2, Math.min(2, wide), tall - 4);
    pen.fillStyle = ink.ink;
    pen.fillText(cut(pen, state, wide - 10), left + 7, up + tall / 2);
  }

  /**
   * @param {Pen} pen
   * @param {Part<string>} part
   * @param {number} end
   * @param {number} up
   * @param {Lane} lane
   * @param {Ink} ink
   */
  function drawMark(pen, { state, left, right }, end, up, lane, ink) {
    if (end < left) return;
    const wide = Math.max(2, Math.min(end, right) - left);
    pen.fillStyle = colourOf(lane.name, ink.accent);
    pen.fillRect(left, up + 5, wide, tall - 10);
    pen.fillStyle = ink.soft;
    const room = right - left - wide - 10;
    if (pen.measureText(state).width < room) pen.fillText(state, left + wide + 4, up + tall / 2);
  }

  /**
   * @param {Pen} pen
   * @param {Part<number>[]} parts
   * @param {number} up
   * @param {Lane} lane
   * @param {Ink} ink
   */
  function drawCurve(pen, parts, up, lane, ink) {
    const most = Math.max(1, ...lane.state.filter((state) => typeof state === "number"));
    /** @param {number} state */
    const level = (state) => up + tall - 3 - state / most * (tall - 6);
    pen.strokeStyle = ink.accent;
    pen.beginPath();
    parts.forEach(({ state, left, right }, i) => {
      if (i === 0) pen.moveTo(left, level(state)); else pen.lineTo(left, level(state));
      pen.lineTo(right, level(state));
    });
    pen.stroke();
    // Label decreases, which may be too small to see.
    let free = 0;
    parts.forEach(({ state, left }, i) => {
      if (i === 0 || state >= parts[i - 1].state) return;
      const fall = "−" + count(parts[i - 1].state - state);
      pen.fillStyle = ink.info;
      pen.fillRect(left - 1, up + 2, 2, tall - 4);
      if (left < free) return;
      pen.fillText(fall, left + 4, up + tall / 2 + 2);
      free = left + pen.measureText(fall).width + 10;
    });
  }

  /**
   * Finds the state at a height and a time, for the tooltip.
   * @param {number} height @param {number} time @returns {Tip | null}
   */
  function at(height, time) {
    const row = rows.findLast(({ up }) => up <= height);
    if (height < 0 || !row || !row.lane) return null;
    const { name, from, state } = row.lane, place = from.findLastIndex((start) => start <= time);
    const found = state[place] ?? null;
    if (found === null) return null;
    if (Array.isArray(found)) {
      const [last, text] = found, more = last > from[place] ? ` to ${instant(last, 1000)}` : "";
      return [text ? `${name}: ${text}` : name, instant(from[place], 1000) + more];
    }
    const shown = typeof found === "number" ? count(found) : found;
    const until = place + 1 < from.length ? instant(from[place + 1], 1000) : "the end";
    return [`${name}: ${shown}`, `${instant(from[place], 1000)} to ${until}`];
  }

  return { height, draw, at };
}
