// Lays a picture out like the report's diagram: lanes on the left, and the text of each row on the right.

// Sizes in pixels. The book shows about 750 without scaling.
const MAX_WIDTH = 860, MIN_WIDTH = 560, MARGIN = 14, FONT = 13, SMALL_FONT = 11, LINE = 17, ROW = 26, TIME_WIDTH = 44;
// The lanes together are about this wide, within the limits for one lane.
const LANES_WIDTH = 250, MIN_LANE = 40, MAX_LANE = 72;
// A longer pause before a row is written beside it, in µs.
const PAUSE = 30000;
// A longer picture no longer explains one thing.
const MAX_ROWS = 26;

const STYLE = `svg{font:${FONT}px Helvetica,Arial,sans-serif;color:var(--ink)}text{fill:currentColor}.b{font-weight:700}
.title{font-size:15px}.soft{color:var(--soft)}.small{font-size:${SMALL_FONT}px}.middle{text-anchor:middle}
.sheet{fill:var(--sheet);stroke:var(--line)}.group{stroke:var(--faint)}.stripe{fill:var(--well)}.fault{fill:var(--info-fill)}`;

/**
 * An upper estimate for Helvetica, since a measurement would differ from one machine to the next.
 * @param {string} text @param {number} size
 */
function textWidth(text, size) {
  /** @param {string} letter */
  const share = (letter) => /[ ijltfr.,:;'"()[\]{}/|-]/.test(letter) ? 0.33 : /[mwMW→@%]/.test(letter) ? 1 : /[A-Z]/.test(letter) ? 0.72 : 0.57;
  return [...text].reduce((sum, letter) => sum + share(letter) * size, 0);
}

/** @param {string} text @param {number} width @param {number} size */
function wrapped(text, width, size) {
  const lines = [""];
  // A field stays on the line of its value.
  for (const word of text.split(/(?<=[^:] )/)) {
    if (textWidth(lines.at(-1) + word.trimEnd(), size) > width) lines.push("");
    lines[lines.length - 1] += word;
  }
  return lines.map((line) => line.trimEnd());
}

/**
 * The lanes of the nodes that take part, each with its role at the first row.
 * @param {Row[]} rows @param {NodeHistory[]} nodes
 */
function lanesOf(rows, nodes) {
  const steps = rows.flatMap((row) => row.steps);
  // In a file system, `client` is the role of a node.
  const clients = nodes.some(({ id }) => roleOf(id) === "client") ? "application" : "client";
  return nodes.filter(({ id }) => steps.some((step) => involves(step, new Set([id])))).map((node) => {
    const { id } = node, state = versionAt(node, steps[0].index - 1).fields?.role;
    // The state has the better role if all nodes are alike, or if their role only says that they are servers.
    const role = ["node", "server"].includes(roleOf(id)) && typeof state === "string" ? state : roleOf(id);
    return { node, name: id === CLIENTS ? clients : id, role, x: 0 };
  });
}

/**
 * Gives each lane its `x`. Neighbours with the same role share the label of the role.
 * @param {ReturnType<typeof lanesOf>} lanes @param {number} left @param {number} laneWidth @param {number} top
 */
function placeLanes(lanes, left, laneWidth, top) {
  const header = [];
  for (let first = 0, end = 0; first < lanes.length; first = end) {
    const { role, name } = lanes[first];
    while (lanes[end]?.role === role) end++;
    const group = lanes.slice(first, end), label = group.length > 1 ? role + "s" : role;
    const width = Math.max(group.length * laneWidth, textWidth(label, SMALL_FONT) + 10, textWidth(name, FONT) + 14);
    for (const [position, lane] of group.entries()) {
      lane.x = Math.round(left + (position + 0.5) * width / group.length);
      header.push(svg("text", { class: "b middle", x: lane.x, y: top }, lane.name));
    }
    if (group.length > 1) header.push(svg("path", { class: "group", d: `M${group[0].x - 8} ${top + 4}H${lanes[end - 1].x + 8}` }));
    if (label) header.push(svg("text", { class: "soft small middle", x: left + width / 2, y: top + 16 }, label));
    left += width;
  }
  return { header, right: Math.round(left) };
}

/**
 * `n1, n2 → n3`. A role that only one lane has stands for its node, unless all nodes are alike.
 * @param {Row} row @param {ReturnType<typeof lanesOf>} lanes @param {boolean} hasSeveralClients
 */
function rowParties({ steps }, lanes, hasSeveralClients) {
  /** @param {Step} step @param {string} id */
  const name = (step, id) => {
    if (id === CLIENTS) return hasSeveralClients ? partyName(step, id) : lanes[0].name;
    const isUnique = lanes.filter(({ node }) => roleOf(node.id) === roleOf(id)).length === 1;
    return isUnique && Object.keys(run.nodes).some((other) => roleOf(other) !== roleOf(id)) ? roleOf(id) : id;
  };
  /** @type {Map<string, string[]>} The senders by their receivers. */
  const senders = new Map();
  for (const step of steps) {
    const receivers = step.copies.map(({ to }) => name(step, to)).sort().join(", ");
    if (step.node !== null) senders.set(receivers, [...senders.get(receivers) ?? [], name(step, step.node)]);
  }
  const parties = [...senders].map(([to, from]) => from.sort().join(", ") + (to && ` → ${to}`)).join("; ");
  return parties + (steps[0].type === "log" ? ":" : "");
}

/**
 * The rules of the report for lanes, and the light colours that the picture uses. It has its own background, since a
 * page may be dark although the reader's system is not.
 * @param {{ page: string, lanes: string }} styles
 */
function styleSheet({ page, lanes }) {
  const rules = (STYLE + lanes).replace(/\/\*.*?\*\/|\n/g, "").replace(/ ?([{}]) ?|([:;,]) /g, "$1$2");
  return rules.replace(/var\((--[\w-]+)\)/g, (_, name) => page.match(`${name}: (#\\w+)`)?.[1] ?? "");
}

/** @param {string} drawn The lanes, as SVG. */
function legend(drawn) {
  const marks = [["leading", "Thick line: leader."], ["down", "Dotted line: down."], ["paused", "Dotted line: paused."], ["lost", "Cross: lost."]];
  const used = marks.filter(([name]) => drawn.includes(name + '"')).map(([, text]) => text);
  return ["Selected steps of a simulated run. Time runs down.", ...used].join(" ");
}

/** @param {Picture} picture @param {{ page: string, lanes: string }} styles */
function drawPicture(picture, styles) {
  const { steps, nodes } = buildSteps(picture.events), rows = chooseRows(picture, steps), lanes = lanesOf(rows, nodes);
  if (rows.length > MAX_ROWS) throw new Error(`it has ${rows.length} rows, and may have ${MAX_ROWS}`);
  const firsts = rows.map((row) => row.steps[0]);
  const pauses = firsts.map(({ at }, row) => row > 0 && at - firsts[row - 1].at >= PAUSE ? "+" + span(at - firsts[row - 1].at) : "");
  const left = MARGIN + (pauses.some(Boolean) ? TIME_WIDTH : 0);
  const laneWidth = Math.max(MIN_LANE, Math.min(MAX_LANE, Math.round(LANES_WIDTH / lanes.length)));
  const textLeft = placeLanes(lanes, left, laneWidth, 0).right + 4;

  const processes = new Set(firsts.flatMap(({ source }) => "process" in source ? [source.process] : []));
  const texts = rows.map((row) => {
    const parties = rowParties(row, lanes, processes.size > 1), { index } = row.steps[0];
    // The lifeline shows that a receiver is down.
    const isUp = (/** @type {Copy} */ { to }) => !nodes.some((node) => node.id === to && versionAt(node, index).status === "down");
    const fate = fatesText({ copies: row.steps.flatMap(({ copies }) => copies).filter(isUp) });
    const whole = [parties, row.label, fate && `[${fate}]`].filter(Boolean).join(" ");
    const lines = wrapped(whole, MAX_WIDTH - textLeft - MARGIN - parties.length, FONT);
    return { parties, whole, lines, width: Math.max(...lines.map((line) => textWidth(line, FONT))) + parties.length };
  });
  const width = Math.round(Math.max(MIN_WIDTH, ...texts.map((text) => textLeft + text.width + MARGIN)));
  if (width > MAX_WIDTH) throw new Error("a label has a word that is too long");

  const caption = wrapped(picture.caption, width - 2 * MARGIN, FONT), lanesTop = 58 + caption.length * LINE;
  const heightOf = (/** @type {number} */ row) => ROW + (texts[row].lines.length - 1) * LINE;
  const tops = [lanesTop + 24];
  rows.forEach((_, row) => tops.push(tops[row] + heightOf(row)));
  const y = (/** @type {number} */ row) => tops[row] + ROW / 2, bottom = tops[rows.length];
  const x = (/** @type {string} */ id) => lanes.find(({ node }) => node.id === id)?.x ?? 0;
  const grid = { rows: firsts, x, y, heightOf, lineHeight: ROW, laneWidth };

  const stripes = firsts.flatMap(({ type }, row) => type !== "fault" && row % 2 ? [] : [
    svg("rect", { class: type === "fault" ? "fault" : "stripe", x: 1, y: tops[row], width: width - 2, height: heightOf(row) })]);
  const drawn = svg("g", { class: "rows" }, ...lifelines(grid, lanes.map(({ node }) => node), 0, rows.length));
  for (const [row, { parties, lines: [line, ...more] }] of texts.entries()) {
    const text = svg("text", { x: textLeft, y: y(row) + 4 }, svg("tspan", { class: "b" }, parties), line.slice(parties.length),
      ...more.map((words) => svg("tspan", { x: textLeft + 16, dy: LINE }, words)));
    const marks = rows[row].steps.flatMap((step) => stepMarks(grid, step, row, step.copies));
    drawn.append("\n", svg("g", { class: "is-" + firsts[row].type }, ...marks, text));
    if (pauses[row]) drawn.append(svg("text", { class: "soft small", x: 8, y: y(row) + 4 }, pauses[row]));
  }
  const footer = wrapped(legend(String(drawn)), width - 2 * MARGIN, SMALL_FONT), height = bottom + 24 + footer.length * 14;
  const roles = lanes.filter(({ role }) => role).map(({ name, role }) => `${name} ${role}`).join(", ");
  const parts = [
    svg("title", {}, picture.title),
    svg("desc", {}, [picture.caption, `Nodes: ${roles}.`, ...texts.map(({ whole }, row) => `${row + 1}. ${whole}`)].join("\n")),
    svg("style", {}, styleSheet(styles)),
    svg("rect", { class: "sheet", x: 0, y: 0, width, height, rx: 6 }),
    svg("text", { class: "b title", x: MARGIN, y: 26 }, picture.title),
    ...caption.map((line, number) => svg("text", { class: "soft", x: MARGIN, y: 46 + number * LINE }, line)),
    svg("g", {}, ...placeLanes(lanes, left, laneWidth, lanesTop).header),
    svg("g", {}, ...stripes),
    drawn,
    ...footer.map((line, number) => svg("text", { class: "soft small", x: MARGIN, y: bottom + 28 + number * 14 }, line)),
  ];
  const attributes = { xmlns: "http://www.w3.org/2000/svg", width, height, viewBox: `0 0 ${width} ${height}`, role: "img" };
  return svg("svg", attributes, ...parts.flatMap((part) => ["\n", part]), "\n");
}
