// Draws the lifelines of nodes and the arrows of messages, for the report and for the pictures of the book.

/** @param {Grid} grid @param {NodeHistory[]} nodes @param {number} first @param {number} last */
function lifelines({ rows, x, y, heightOf }, nodes, first, last) {
  return nodes.flatMap((node) => {
    /** @type {Record<string, string>} */
    const paths = {};
    for (let row = first, previous = null; row < last; row++) {
      const version = versionAt(node, rows[row].index);
      const style = version.status !== "paused" && isLeading(version) ? "leading" : version.status;
      paths[style] = `${paths[style] ?? ""}${style === previous ? "" : `M${x(node.id)} ${y(row)}`}v${heightOf(row)}`;
      previous = style;
    }
    return Object.entries(paths).map(([style, d]) => svg("path", { class: "lifeline " + style, d }));
  });
}

/**
 * An arrow ends just above the first row that is not earlier than the delivery.
 * @param {Grid} grid @param {Step} step @param {number} row @param {Copy} copy
 */
function arrow({ rows, x, y, heightOf, lineHeight, laneWidth }, step, row, { to, arrives, isLost }) {
  const isLate = arrives !== null && arrives - step.at >= LATE && step.index !== cursor.step;
  const endRow = arrives === null || isLate ? row : Math.max(row, lastWhere(rows, ({ at }) => at < arrives));
  const x1 = x(step.node ?? to), y1 = y(row), y2 = y(endRow) + heightOf(endRow) - lineHeight * 0.55, isShort = isLost || isLate;
  const x2 = x(to) - Math.sign(x(to) - x1) * (isShort ? laneWidth * 0.3 : 1);
  const way = x1 === x2 ? `M${x1} ${y1}q18 4 0 ${y2 - y1}` : `M${x1} ${y1}L${x2} ${y2}`;
  const fate = isLost ? "lost" : isLate ? "late" : arrives === null ? "unobserved" : "delivered";
  const angle = isLost ? 0 : Math.atan2(y2 - y1, x2 - x1) * 180 / Math.PI;
  const tip = isLost ? "M-3 -3l6 6m0 -6l-6 6" : `M-6 -3L0 0L-6 3${fate === "delivered" ? "z" : ""}`;
  return svg("g", { class: fate }, svg("path", { class: "way", d: way }),
    svg("path", { class: "head", d: tip, transform: `translate(${x2} ${y2}) rotate(${angle})` }));
}

/**
 * The arrows of these copies of a step, and the dot on the lifeline of its node.
 * @param {Grid} grid @param {Step} step @param {number} row @param {Copy[]} copies
 */
function stepMarks(grid, step, row, copies) {
  if (step.node === null) return [];
  const dot = svg("circle", { cx: grid.x(step.node), cy: grid.y(row), r: step.copies.length ? 2 : 4 });
  return [...copies.map((copy) => arrow(grid, step, row, copy)), dot];
}

/** @param {{ copies: Copy[] }} step */
function fatesText({ copies }) {
  const affected = copies.filter(({ fate }) => fate), isForAll = affected.length === copies.length;
  return printable([...new Set(affected.map(({ to, fate }) => isForAll ? fate : `${nameOf(to)}: ${fate}`))].join(", "));
}
