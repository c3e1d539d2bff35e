// The timeline: a canvas that shows a part of the run, and moves with the cursor.
/** @param {HTMLElement} section */
function timeline(section) {
  const board = element(section, ".board", HTMLElement);
  const main = element(section, "canvas.main", HTMLCanvasElement), scroller = main.parentElement ?? board;
  const needle = board.appendChild(html("div", { class: "needle" }));
  const tip = element(section, ".tip", HTMLElement);
  const selected = element(section, ".selected", HTMLElement);
  const keys = element(section, "[data-keys]", HTMLSelectElement), noun = keys.dataset.keys + " ";
  const ops = run.detail, strings = ops.strings, total = ops.index.length;
  // The anomaly that is outlined: the first one, unless another is chosen.
  let chosen = run.cores[0], core = new Set(chosen ? chosen.ops : []), impossible = new Set(chosen ? chosen.impossible : []);
  const rows = run.rows.length;
  const rowHeight = rows > 40 ? 15 : rows > 24 ? 19 : 26;
  const laneHeight = 17, axis = 22, mixTop = axis + lanes * laneHeight;
  const top = mixTop + (run.mixes.length ? laneHeight : 0) + 6;
  const state = stateRows(), stateTop = top + rows * rowHeight + 8;
  const height = stateTop + state.height;
  const least = 20; // The shortest part that is shown, in µs.
  let view = [0, run.end], picked = -1, filter = "", width = 0, gutter = 0;
  /** @type {Set<number> | null} The operations that the search has found. */
  let found = null;
  /** @type {Ink} */
  const ink = {};

  // Operations are sorted by their start. The longest one decides how far back the search for visible ones goes.
  const longest = ops.took.reduce((most, took) => Math.max(most, took), 0);
  /** @param {number} time */
  const firstFrom = (time) => lastWhere(ops.from, (from) => from < time) + 1;
  /** @param {number} time */
  const x = (time) => gutter + (time - view[0]) / (view[1] - view[0]) * (width - gutter);
  /** @param {number} px */
  const timeAt = (px) => view[0] + (px - gutter) / (width - gutter) * (view[1] - view[0]);
  /** @param {number} row */
  const y = (row) => top + row * rowHeight;
  /** @param {number} op */
  const matches = (op) => (filter === "" || keysOf(op).includes(filter)) && (!found || found.has(op));

  /** @param {number} from @param {number} to */
  function look(from, to) {
    const length = Math.max(least, Math.min(run.end * 1.02, to - from));
    const start = Math.max(-run.end * 0.01, Math.min(run.end * 1.01 - length, from));
    view = [start, start + length];
    draw();
  }
  /** @param {number} factor @param {number} [around] */
  function zoom(factor, around) {
    const at = around === undefined ? (view[0] + view[1]) / 2 : around;
    look(at - (at - view[0]) * factor, at + (view[1] - at) * factor);
  }
  /** @param {number} share */
  const pan = (share) => look(view[0] + (view[1] - view[0]) * share, view[1] + (view[1] - view[0]) * share);
  function lookAtCore() {
    const around = Math.max((chosen.to - chosen.from) * 0.35, 3000);
    look(chosen.from - around, chosen.to + around);
  }
  /** @param {Core} one */
  function choose(one) {
    chosen = one;
    core = new Set(one.ops);
    impossible = new Set(one.impossible);
    picked = -1;
    lookAtCore();
    cursor.move(one.to);
  }

  /** @param {HTMLCanvasElement} canvas @param {number} tall */
  function prepare(canvas, tall) {
    const ratio = window.devicePixelRatio || 1;
    canvas.style.height = tall + "px";
    canvas.width = Math.round(width * ratio);
    canvas.height = Math.round(tall * ratio);
    const pen = canvas.getContext("2d");
    if (!pen) throw new Error("the browser cannot draw on a canvas");
    pen.setTransform(ratio, 0, 0, ratio, 0, 0);
    pen.clearRect(0, 0, width, tall);
    return pen;
  }

  function measure() {
    width = board.clientWidth;
    const longestNode = Math.max(2, ...run.rows.map((row) => (row.node || "").length));
    gutter = width < 560 ? 62 : 122 + 7 * longestNode;
    for (const name of ["ink", "soft", "faint", "line", "sheet", "well", "ok", "fail", "info", "impossible", "ok-fill",
      "fail-fill", "info-fill", "impossible-fill", "link", "process", "disk", "clock", "accent"]) ink[name] = colour(name);
  }

  function draw() {
    if (!width) return;
    drawMain();
    placeNeedle();
  }

  function placeNeedle() {
    needle.hidden = cursor.time < view[0] || cursor.time > view[1];
    needle.style.left = `${x(cursor.time)}px`;
  }

  cursor.followers.push(() => {
    placeNeedle();
    const half = (view[1] - view[0]) / 2;
    if (needle.hidden) look(cursor.time - half, cursor.time + half);
  });

  function drawMain() {
    const pen = prepare(main, height);
    pen.font = "12px " + colour("sans");
    pen.textBaseline = "middle";
    drawRows(pen);
    pen.save();
    pen.beginPath();
    pen.rect(gutter, 0, width - gutter, height);
    pen.clip();
    drawAxis(pen);
    drawStalls(pen);
    drawFaults(pen);
    drawMixes(pen);
    drawBins(pen);
    drawOps(pen);
    pen.restore();
    state.draw(pen, stateTop, { x, timeAt, gutter, width, ink });
  }

  /** @param {Pen} pen */
  function drawRows(pen) {
    pen.fillStyle = ink.soft;
    if (run.mixes.length) pen.fillText("mix", 8, mixTop + laneHeight / 2 - 1);
    run.rows.forEach((row, place) => {
      if (place % 2) {
        pen.fillStyle = ink.well;
        pen.fillRect(0, y(place), width, rowHeight);
      }
      const name = width < 560 ? "p" + row.first : "process " + row.first;
      pen.fillStyle = ink.ink;
      pen.fillText(name, 8, y(place) + rowHeight / 2);
      if (row.processes > 1) {
        // After an info, the thread continued as another process.
        pen.fillStyle = ink.faint;
        pen.fillText("+" + (row.processes - 1), 12 + pen.measureText(name).width, y(place) + rowHeight / 2);
      }
      if (row.node && width >= 560) {
        pen.fillStyle = ink.soft;
        pen.textAlign = "right";
        pen.fillText(row.node, gutter - 8, y(place) + rowHeight / 2);
        pen.textAlign = "left";
      }
    });
  }

  /** @param {Pen} pen */
  function drawAxis(pen) {
    const step = Math.max(1, roundStep(view[1] - view[0], (width - gutter) / 110));
    for (let time = Math.max(0, Math.ceil(view[0] / step) * step); time <= view[1]; time += step) {
      pen.fillStyle = ink.line;
      pen.fillRect(Math.round(x(time)), axis - 5, 1, height);
      pen.fillStyle = ink.soft;
      pen.fillText(instant(time, step), x(time) + 4, axis / 2);
    }
  }

  /**
   * The more time the machine has taken, the darker the band, and the taller the bar under the axis.
   * @param {Pen} pen
   */
  function drawStalls(pen) {
    pen.fillStyle = ink.soft;
    for (const [from, to, percent] of run.stalls) {
      if (to < view[0] || from > view[1]) continue;
      const left = Math.round(Math.max(gutter, x(from))), wide = Math.max(1, Math.round(Math.min(width, x(to))) - left);
      const tall = Math.ceil(5 * percent / 100);
      pen.globalAlpha = 0.2 * percent / 100;
      pen.fillRect(left, axis, wide, height - axis);
      pen.globalAlpha = 1;
      pen.fillRect(left, axis - tall, wide, tall);
    }
  }

  /** @param {Pen} pen */
  function drawFaults(pen) {
    for (const fault of faults) {
      if (fault.to < view[0] || fault.from > view[1]) continue;
      const left = Math.max(gutter - 4, x(fault.from)), right = Math.min(width + 4, x(fault.to));
      const lane = axis + Math.min(fault.lane, lanes - 1) * laneHeight;
      pen.fillStyle = ink[fault.family];
      pen.globalAlpha = 0.07;
      pen.fillRect(left, lane, right - left, height - lane);
      pen.globalAlpha = 0.22;
      pen.fillRect(left, lane, Math.max(2, right - left), laneHeight - 3);
      pen.globalAlpha = 1;
      pen.fillRect(left, lane, 2, laneHeight - 3);
      const words = fault.kind + " " + fault.what, room = right - Math.max(left, gutter) - 10;
      const fits = pen.measureText(words).width < room ? words : pen.measureText(fault.kind).width < room ? fault.kind : "";
      pen.fillText(fits, Math.max(left, gutter) + 6, lane + laneHeight / 2 - 1);
    }
  }

  /** @param {Pen} pen */
  function drawMixes(pen) {
    pen.fillStyle = ink.soft;
    for (const [from, to, options] of run.mixes) {
      if (to < view[0] || from > view[1]) continue;
      const left = Math.max(gutter, x(from)), wide = Math.min(width, x(to)) - left;
      pen.globalAlpha = 0.22;
      pen.fillRect(left, mixTop, Math.max(1, wide - 1), laneHeight - 3);
      pen.globalAlpha = 1;
      const brief = options.replace("arrivals=", "").split(" ")[0];
      const fits = [options, brief].find((words) => pen.measureText(words).width < wide - 8);
      pen.fillText(fits ?? "", left + 4, mixTop + laneHeight / 2 - 1);
    }
  }

  /**
   * Operations that are only counted: the height shows how many, relative to the fullest bucket.
   * @param {Pen} pen
   */
  function drawBins(pen) {
    if (filter !== "" || found) return;
    let most = 1;
    for (const row of run.bins.rows) for (let i = 0; i < row.length; i += 4) most = Math.max(most, row[i + 1] + row[i + 2] + row[i + 3]);
    run.bins.rows.forEach((row, place) => {
      for (let i = 0; i < row.length; i += 4) {
        const left = x(row[i] * run.bins.width), right = x((row[i] + 1) * run.bins.width);
        if (right < gutter || left > width) continue;
        let base = y(place) + rowHeight - 2;
        for (let outcome = 0; outcome < 3; outcome++) {
          const tall = row[i + 1 + outcome] / most * (rowHeight - 5);
          if (!tall) continue;
          pen.globalAlpha = 0.4;
          pen.fillStyle = ink[OUTCOMES[outcome]];
          pen.fillRect(left, base - Math.max(1, tall), Math.max(1, right - left - 0.5), Math.max(1, tall));
          base -= tall;
        }
        pen.globalAlpha = 1;
        if (right - left > 84) {
          pen.fillStyle = ink.soft;
          pen.fillText(count(row[i + 1] + row[i + 2] + row[i + 3]) + " ops", left + 6, y(place) + rowHeight / 2);
        }
      }
    });
  }

  /** @param {Pen} pen */
  function drawOps(pen) {
    /** @type {Map<number, number>} */
    const open = new Map();
    const last = firstFrom(view[1]);
    // An operation that is still open leaves a trail on its row.
    for (let op = 0; op < last; op++) {
      if (ops.outcome[op] === 2 && matches(op) && !open.has(ops.row[op])) open.set(ops.row[op], ops.from[op] + Math.max(0, ops.took[op]));
    }
    pen.setLineDash([2, 4]);
    pen.globalAlpha = 0.55;
    pen.strokeStyle = ink.info;
    for (const [row, from] of open) {
      const level = Math.round(y(row) + rowHeight - 2) + 0.5;
      pen.beginPath();
      pen.moveTo(Math.max(gutter, x(from)), level);
      pen.lineTo(width, level);
      pen.stroke();
    }
    pen.setLineDash([]);
    pen.globalAlpha = 1;
    for (let op = firstFrom(view[0] - longest); op < last; op++) if (!core.has(ops.index[op])) drawOp(pen, op);
    for (let op = 0; op < last; op++) if (core.has(ops.index[op])) drawOp(pen, op);
    if (picked >= 0) outline(pen, picked, ink.ink, 2);
  }

  /** @param {number} op */
  function box(op) {
    const left = x(ops.from[op]);
    const right = ops.took[op] < 0 ? width + 20 : x(ops.from[op] + ops.took[op]);
    return [left, y(ops.row[op]) + 3, Math.max(2, right - left), rowHeight - 7];
  }

  /** @param {Pen} pen @param {number} op */
  function drawOp(pen, op) {
    const [left, up, wide, tall] = box(op);
    if (left + wide < gutter || left > width) return;
    const name = impossible.has(ops.index[op]) ? "impossible" : OUTCOMES[ops.outcome[op]];
    const roomy = wide > 7;
    pen.globalAlpha = matches(op) ? 1 : 0.1;
    pen.fillStyle = roomy ? ink[name + "-fill"] : ink[name];
    if (ops.outcome[op] === 2 && roomy) torn(pen, left, up, wide, tall);
    else {
      pen.beginPath();
      pen.rect(left, up, wide, tall);
    }
    pen.fill();
    if (roomy) {
      pen.strokeStyle = ink[name];
      pen.lineWidth = core.has(ops.index[op]) ? 2 : 1;
      pen.stroke();
      const from = Math.max(left, gutter) + 4, room = Math.min(left + wide, width) - from - 4;
      if (room > 16 && rowHeight > 16) {
        const action = strings[ops.action[op]], words = action + " → " + strings[ops.result[op]];
        const fits = pen.measureText(words).width <= room ? words : pen.measureText(action).width <= room ? action : "";
        pen.fillStyle = name === "impossible" ? ink.impossible : ink.ink;
        pen.fillText(fits, from, up + tall / 2 + 0.5);
      }
    }
    if (core.has(ops.index[op]) && matches(op)) outline(pen, op, name === "impossible" ? ink.impossible : ink.accent, 2);
    pen.globalAlpha = 1;
  }

  /** @param {Pen} pen @param {number} left @param {number} up @param {number} wide @param {number} tall */
  function torn(pen, left, up, wide, tall) {
    pen.beginPath();
    pen.moveTo(left, up);
    for (let tooth = 0; tooth <= 4; tooth++) pen.lineTo(left + wide + (tooth % 2 ? 4 : 0), up + tall * tooth / 4);
    pen.lineTo(left, up + tall);
    pen.closePath();
  }

  /** @param {Pen} pen @param {number} op @param {string} style @param {number} weight */
  function outline(pen, op, style, weight) {
    const [left, up, wide, tall] = box(op);
    pen.strokeStyle = style;
    pen.lineWidth = weight;
    pen.strokeRect(left - 2, up - 2, wide + 4, tall + 4);
    pen.lineWidth = 1;
  }

  /** @param {number} px @param {number} py */
  function opAt(px, py) {
    const row = Math.floor((py - top) / rowHeight);
    if (px < gutter || row < 0 || row >= rows) return -1;
    let best = -1, nearest = 6;
    const last = firstFrom(timeAt(px + 6));
    for (let op = firstFrom(timeAt(px - 6) - longest); op < last; op++) {
      if (ops.row[op] !== row || !matches(op)) continue;
      const [left, , wide] = box(op);
      const away = px < left ? left - px : px > left + wide ? px - left - wide : 0;
      if (away <= nearest) { nearest = away; best = op; }
    }
    return best;
  }

  /** @param {number} op */
  function describe(op) {
    const from = ops.from[op], took = ops.took[op], key = onlyKey(op), node = strings[ops.node[op]];
    const title = strings[ops.action[op]] + " → " + strings[ops.result[op]];
    const rest = [`op ${labelOf(ops.index[op])}${ops.completion[op] >= 0 ? "–" + labelOf(ops.completion[op]) : ""}`, "process " + ops.process[op]];
    if (node) rest.push("node " + node);
    if (key) rest.push(noun + key);
    rest.push(took < 0 ? "from " + instant(from, 1) + ", no reply"
      : instant(from, 1) + " to " + instant(from + took, 1) + " (" + span(took) + ")");
    if (impossible.has(ops.index[op])) rest.push("impossible");
    return [title, rest.join(" · ")];
  }

  /** @param {Fault} fault */
  function describeFault({ kind, what, from, to, healed }) {
    return [kind + " " + what, instant(from, 1000) + " to " + (healed ? instant(to, 1000) : "the end, not healed")];
  }

  /** @param {number} time */
  function stallAt(time) {
    const stall = run.stalls.find(([from, to]) => from <= time && time <= to);
    return stall && ["stall of the machine", `${stall[2]}% of the time was lost from ${instant(stall[0], 1000)} to ${instant(stall[1], 1000)}`];
  }

  /** @param {number} time */
  function mixAt(time) {
    const mix = run.mixes.find(([from, to]) => from <= time && time <= to);
    return mix && [mix[2], `the mix from ${instant(mix[0], 1000)} to ${instant(mix[1], 1000)}`];
  }

  /** @param {number} px @param {number} py */
  function point(px, py) {
    const op = opAt(px, py);
    const fault = op < 0 && py < top ? faults.find((f) => timeAt(px) >= f.from && timeAt(px) <= f.to
      && Math.min(f.lane, lanes - 1) === Math.floor((py - axis) / laneHeight)) : undefined;
    const known = px < gutter ? null : py < axis ? stallAt(timeAt(px))
      : py >= mixTop && py < top ? mixAt(timeAt(px)) : state.at(py - stateTop, timeAt(px));
    const words = op >= 0 ? describe(op) : known ?? (fault && describeFault(fault));
    if (!words) { tip.hidden = true; return -1; }
    tip.replaceChildren(html("b", {}, words[0]), words[1]);
    placeTip(tip, board, px, py + scroller.offsetTop - scroller.scrollTop);
    return op;
  }

  /** @param {number} op */
  function pick(op) {
    picked = op;
    selected.textContent = op < 0 ? "" : describe(op).join(" · ");
    cursor.move(ops.from[op]);
    draw();
  }
  /** @param {number} by */
  function step(by) {
    let op = picked < 0 ? firstFrom(view[0]) - (by > 0 ? 1 : 0) : picked;
    do op += by; while (op >= 0 && op < total && !matches(op));
    if (op >= 0 && op < total) pick(op);
  }

  /** @type {Record<string, () => void>} */
  const views = {
    in: () => zoom(0.5), out: () => zoom(2), left: () => pan(-0.4), right: () => pan(0.4),
    all: () => look(0, run.end), core: () => chosen && lookAtCore(),
  };
  elements(section, "[data-view]", HTMLElement).forEach((button) => {
    if (button.dataset.view === "core") button.hidden = !chosen;
    button.addEventListener("click", () => views[button.dataset.view ?? ""]());
  });
  main.addEventListener("keydown", (event) => {
    const does = { "+": views.in, "=": views.in, "-": views.out, ArrowLeft: views.left, ArrowRight: views.right,
      0: views.all, c: views.core, n: () => step(1), p: () => step(-1) }[event.key];
    if (!does || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    does();
  });
  main.addEventListener("wheel", (event) => {
    const sideways = Math.abs(event.deltaX) > Math.abs(event.deltaY);
    // The wheel zooms only after a click or with Ctrl, so that it can scroll the page.
    if (!sideways && !event.ctrlKey && !event.metaKey && document.activeElement !== main) return;
    event.preventDefault();
    if (sideways) pan(event.deltaX / (width - gutter));
    else zoom(Math.exp(Math.max(-60, Math.min(60, event.deltaY)) * 0.006), timeAt(event.offsetX));
  }, { passive: false });

  // One pointer drags, two pinch, and one that does not move selects.
  /** @type {Map<number, number>} */
  const down = new Map();
  let moved = 0;
  main.addEventListener("pointerdown", (event) => {
    main.setPointerCapture(event.pointerId);
    down.set(event.pointerId, event.offsetX);
    moved = 0;
  });
  main.addEventListener("pointermove", (event) => {
    const before = down.get(event.pointerId);
    if (before === undefined) { point(event.offsetX, event.offsetY); return; }
    const others = [...down].filter(([id]) => id !== event.pointerId).map(([, px]) => px);
    moved += Math.abs(event.offsetX - before);
    if (moved > 4) { main.classList.add("moving"); tip.hidden = true; }
    if (others.length) {
      const apart = Math.max(8, Math.abs(event.offsetX - others[0])), was = Math.max(8, Math.abs(before - others[0]));
      zoom(was / apart, timeAt((event.offsetX + others[0]) / 2));
    } else if (moved > 4) {
      const by = (before - event.offsetX) / (width - gutter) * (view[1] - view[0]);
      look(view[0] + by, view[1] + by);
    }
    down.set(event.pointerId, event.offsetX);
  });
  /** @param {PointerEvent} event */
  const up = (event) => {
    if (down.delete(event.pointerId) && moved <= 4 && event.type === "pointerup") {
      const op = point(event.offsetX, event.offsetY);
      if (op >= 0) pick(op);
      else if (event.offsetX >= gutter) cursor.move(timeAt(event.offsetX));
    }
    if (!down.size) main.classList.remove("moving");
  };
  main.addEventListener("pointerup", up);
  main.addEventListener("pointercancel", up);
  main.addEventListener("pointerleave", () => { tip.hidden = true; });

  elements(document, "[data-core]", HTMLElement).forEach((button) => {
    const one = run.cores.find((other) => other.anomaly === Number(button.dataset.core));
    button.hidden = !one;
    if (one) button.addEventListener("click", () => { choose(one); section.scrollIntoView(); main.focus({ preventScroll: true }); });
  });
  /**
   * The searchable text of an operation, worded like its tooltip.
   * @param {number} op
   */
  const textOf = (op) => [`op ${labelOf(ops.index[op])} process ${ops.process[op]}`, ...keysOf(op).map((key) => noun + key),
    "node " + strings[ops.node[op]], strings[ops.action[op]], "→", strings[ops.result[op]], impossible.has(ops.index[op]) ? "impossible" : ""].join(" ");
  /** @param {RegExp | null} pattern */
  function find(pattern) {
    found = pattern ? new Set(ops.index.map((_, op) => op).filter((op) => pattern.test(textOf(op)))) : null;
    picked = -1;
    draw();
    return found ? [...found] : [];
  }
  /**
   * Zooms to one operation and its neighbours.
   * @param {number} op
   */
  function show(op) {
    const took = Math.max(ops.took[op], least), [, , wide] = box(op);
    if (wide < 12 || wide > width) look(ops.from[op] - took * 4, ops.from[op] + took * 6);
    pick(op);
    scroller.scrollTop = y(ops.row[op]) - scroller.clientHeight / 2;
    board.scrollIntoView({ block: "center" });
  }

  const names = [...new Set(ops.key.flat().map((key) => strings[key]))].filter((key) => key !== "");
  names.sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  for (const key of names.slice(0, 1000)) {
    const at = run.cores.some((one) => one.keys.includes(key)) ? " (the anomaly)" : "";
    keys.append(html("option", { value: key }, noun + key + at));
  }
  keys.parentElement?.toggleAttribute("hidden", names.length < 2);
  keys.addEventListener("change", () => { filter = keys.value; draw(); });

  measure();
  if (chosen) lookAtCore(); else look(0, run.end);
  return { draw() { measure(); draw(); }, find, show };
}
