// Shows the rows that the filters choose, and their results and durations over time.
"use strict";
const rows = [...document.querySelectorAll("#runs tbody tr")].filter(row => row instanceof HTMLElement);
const form = document.forms[0];
const trend = /** @type {Element} */ (document.getElementById("trend"));
const RESULTS = ["valid", "known", "unknown", "invalid", "no verdict"];
const BARS = 80, BAR_HEIGHT = 44, LINE_TOP = 56, LINE_HEIGHT = 24;

/** @param {string} name @param {Record<string, string | number>} attributes @param {string} [text] */
function add(name, attributes, text) {
  const element = document.createElementNS(trend.namespaceURI, name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, String(value));
  if (text !== undefined) element.textContent = text;
  return element;
}

/**
 * Each bar is a group of runs in order of time, split by result; the line is the median duration of each group.
 * @param {HTMLElement[]} runs
 */
function draw(runs) {
  const size = Math.max(1, Math.ceil(runs.length / BARS));
  /** @type {HTMLElement[][]} */
  const groups = [];
  for (let at = 0; at < runs.length; at += size) groups.push(runs.slice(at, at + size));
  const width = trend.clientWidth || 800, step = width / Math.max(groups.length, 20);
  /** @param {HTMLElement[]} group */
  const median = group => group.map(row => Number(row.dataset.seconds)).sort((a, b) => a - b)[group.length >> 1];
  const longest = Math.max(...groups.map(median), 0.001);
  trend.replaceChildren();
  const points = groups.map((group, at) => {
    let top = BAR_HEIGHT;
    for (const result of RESULTS) {
      const count = group.filter(row => row.dataset.valid === result).length;
      const height = BAR_HEIGHT * count / group.length;
      top -= height;
      const fill = `var(--${result === "no verdict" ? "none" : result})`;
      const bar = add("rect", { x: at * step, y: top, width: Math.max(step - 1, 1), height, fill });
      bar.append(add("title", {}, `${count} of ${group.length} ${result}, from ${group[0].dataset.started}`));
      trend.append(bar);
    }
    return `${(at + 0.5) * step},${LINE_TOP + LINE_HEIGHT * (1 - median(group) / longest)}`;
  });
  trend.append(add("polyline", { points: points.join(" ") }));
  trend.append(add("text", { x: 0, y: 94 }, `results and median duration over time; at most ${longest.toPrecision(3)} s`));
}

function update() {
  const chosen = new FormData(form), text = String(chosen.get("text")).toLowerCase();
  const shown = rows.filter(row => {
    const fits = ["valid", "system", "version"].every(name => ["", row.dataset[name]].includes(String(chosen.get(name))));
    row.hidden = !fits || !row.textContent.toLowerCase().includes(text);
    return !row.hidden;
  });
  form.querySelector("output")?.replaceChildren(`${shown.length} of ${rows.length} runs`);
  draw(shown.reverse());
}

form.addEventListener("input", update);
form.addEventListener("submit", event => event.preventDefault());
addEventListener("resize", update);
update();
document.body.dataset.drawn = "";
