// The whole run in one strip: faults, leaders, the rate of operations, anomalies and gaps. Dragging moves the cursor.
/** @param {Model} model */
function overview({ periods, gaps, moments }) {
  const strip = element(document, ".overview", HTMLElement), needle = html("div", { class: "needle" });
  const LEFT = 66, LANE = 14, RATE = 20, AXIS = 14, MAX_LEADER_LANES = 3;
  let width = 0;
  /** @param {number} time */
  const x = (time) => LEFT + Math.min(1, time / run.end) * (width - LEFT - 8);

  /**
   * The nested drawing cuts off a label that is too long.
   * @param {string} style
   * @param {number} from
   * @param {number} to
   * @param {number} y
   * @param {string} text
   */
  function bar(style, from, to, y, text) {
    const box = { class: style, x: x(from), y, width: Math.max(2, x(to) - x(from)), height: LANE - 1 };
    return svg("svg", box, svg("title", {}, text), svg("rect", { width: "100%", height: "100%" }), svg("text", { x: 3, y: 10 }, text));
  }

  /** @param {number} bottom */
  function rate(bottom) {
    const { counts, width: bucket } = run.rate, base = counts[0].map(() => bottom);
    const most = ceiling(counts[0].map((ok, i) => ok + counts[1][i] + counts[2][i]));
    return counts.map((list, outcome) => svg("path", {
      fill: `var(--${OUTCOMES[outcome]})`, opacity: 0.6,
      d: list.map((n, i) => {
        const low = base[i];
        base[i] = Math.max(bottom - RATE, low - n / most * RATE);
        return `M${x(i * bucket)} ${low}V${base[i]}H${x((i + 1) * bucket)}V${low}z`;
      }).join(""),
    }));
  }

  function layOut() {
    width = strip.clientWidth;
    const leaders = inLanes(periods.map(({ step, node, to }) => ({ from: step.at, to, name: `${nameOf(node)} ${roleOf(node)}` })));
    const leaderLanes = Math.min(MAX_LEADER_LANES, Math.max(Math.sign(moments.leader.length), ...leaders.map(({ lane }) => lane + 1)));
    const leaderTop = 2 + lanes * LANE, bottom = leaderTop + leaderLanes * LANE + RATE + 1;
    /** @param {string} text @param {number} left @param {number} y */
    const label = (text, left, y) => svg("text", { x: left, y }, text);
    const root = svg("svg", { width, height: bottom + AXIS }, ...rate(bottom),
      label(lanes ? "faults" : "", 4, 12), label(leaderLanes ? "leaders" : "", 4, leaderTop + 10), label("operations", 4, bottom - 5));
    for (const { family, from, to, lane, kind, what } of faults) {
      root.append(bar("fault " + family, from, to, 2 + Math.min(lane, lanes - 1) * LANE, `${kind} ${what}`));
    }
    for (const { from, to, lane, name } of leaders) {
      root.append(bar("leader", from, to, leaderTop + Math.min(lane, leaderLanes - 1) * LANE, name));
    }
    // A probe says when a node began to lead, but not for how long.
    for (const { type, node, at } of moments.leader) {
      if (type === "probe") root.append(svg("g", { class: "leader" }, label("▸" + nameOf(node), x(at), leaderTop + 10)));
    }
    const tick = roundStep(run.end, width / 90);
    for (let time = 0; x(time) < width - 40; time += tick) {
      root.append(svg("path", { class: "tick", d: `M${x(time)} ${bottom}v8` }), label(instant(time, tick), x(time) + 3, bottom + 11));
    }
    /** @param {string} style @param {number} from @param {number} to @param {string} title */
    const band = (style, from, to, title) => html("div", { class: style, title, style: `left:${x(from)}px;width:${x(to) - x(from)}px` });
    strip.replaceChildren(root,
      ...gaps.map((gap) => band("dropped", gap.at, micros(gap.source.until), stepText(gap))),
      ...run.anomalies.map(({ from, at, name }) => band("window", from, at, name)), needle);
  }

  function follow() {
    needle.style.left = `${x(cursor.time)}px`;
    strip.setAttribute("aria-valuenow", String(cursor.time / 1e6));
  }

  /** @param {PointerEvent} event */
  function scrub(event) {
    if (event.type === "pointerdown") strip.setPointerCapture(event.pointerId);
    if (!strip.hasPointerCapture(event.pointerId)) return;
    cursor.move((event.clientX - strip.getBoundingClientRect().left - LEFT) / (width - LEFT - 8) * run.end);
  }
  strip.setAttribute("aria-valuemax", String(run.end / 1e6));
  strip.addEventListener("pointerdown", scrub);
  strip.addEventListener("pointermove", scrub);
  return { layOut, follow };
}
