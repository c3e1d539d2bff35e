"use strict";
// Shared by all scripts: the data, colours, formats of numbers, and helpers for elements.
/** @type {Run} */
const run = JSON.parse(element(document, "#data", HTMLElement).textContent);
const OUTCOMES = ["ok", "fail", "info"];

/**
 * The keys of a listed operation. A transaction has several, and so it has no only key.
 * @param {number} op
 */
const keysOf = (op) => [run.detail.key[op]].flat().map((key) => run.detail.strings[key]);
/** @param {number} op */
const onlyKey = (op) => Array.isArray(run.detail.key[op]) ? "" : keysOf(op)[0];

/**
 * The index that an event has in the user's file.
 * @param {number} index
 */
function labelOf(index) {
  const [first, label] = run.labels.shifts[lastWhere(run.labels.shifts, ([from]) => from <= index)] ?? [0, 0];
  return label + index - first;
}

// The one position in time that all parts of the page show.
const cursor = {
  time: 0,
  // The index of the last step that has happened. After a move to a time, it is NaN until the stepper has followed.
  step: -1,
  /** @type {(() => void)[]} */
  followers: [],
  /** @param {number} time @param {number} [step] */
  move(time, step) {
    this.time = step === undefined ? Math.round(Math.max(0, Math.min(run.end, time))) : time;
    this.step = step ?? NaN;
    this.followers.forEach((follow) => follow());
  },
};

/**
 * Binary search: the last position at which a condition holds that holds for a prefix of the list, or -1.
 * @template T
 * @param {T[]} list
 * @param {(item: T) => boolean} holds
 */
function lastWhere(list, holds) {
  let low = 0, high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (holds(list[middle])) low = middle + 1; else high = middle;
  }
  return low - 1;
}

/**
 * A number matches as a whole: 33 does not find 333.
 * @param {string} query
 */
function searchPattern(query) {
  const text = query.replace(/[.*+?^${}()|[\]\\]/g, "\\$&").replace(/\s+/g, "\\s+");
  return new RegExp((/^\d/.test(query) ? "(^|[^\\d.])" : "") + text + (/\d$/.test(query) ? "(?![\\d]|\\.\\d)" : ""), "i");
}

/**
 * A colour of the style sheet, in the current scheme.
 * @param {string} name
 */
function colour(name) {
  return getComputedStyle(document.documentElement).getPropertyValue("--" + name).trim();
}

/**
 * A duration in microseconds as text.
 * @param {number} us
 */
function span(us) {
  if (us < 1000) return us + " µs";
  if (us < 10000) return (us / 1e3).toFixed(1) + " ms";
  if (us < 1e6) return Math.round(us / 1e3) + " ms";
  return (us / 1e6).toFixed(us < 1e7 ? 2 : 1) + " s";
}

/**
 * A time as text, as precise as the steps of an axis need.
 * @param {number} us @param {number} step
 */
function instant(us, step) {
  const digits = step >= 1e6 ? 0 : Math.min(6, Math.ceil(-Math.log10(step / 1e6) - 1e-9));
  return (us / 1e6).toFixed(digits) + " s";
}

/** @param {number} n */
function count(n) {
  return n.toLocaleString("en");
}

/**
 * A round step that divides a length into about `parts` parts.
 * @param {number} length @param {number} parts
 */
function roundStep(length, parts) {
  const raw = Math.max(length / Math.max(parts, 1), 1e-9);
  const power = Math.pow(10, Math.floor(Math.log10(raw)));
  const digit = [1, 2, 5, 10].find((d) => d * power >= raw * 0.999) ?? 10;
  return digit * power;
}

/**
 * The top of an axis for counts. A few buckets that are much higher than the rest are cut off.
 * @param {number[]} totals
 */
function ceiling(totals) {
  const sorted = totals.filter((n) => n > 0).sort((a, b) => a - b);
  const most = sorted[sorted.length - 1] || 1, usual = sorted[Math.floor(sorted.length * 0.96)] || 1;
  return most > usual * 2.5 ? usual * 1.5 : most;
}

/**
 * The elements of a class that match a selector.
 * @template {Element} T
 * @param {ParentNode} root
 * @param {string} selector
 * @param {new () => T} type
 */
function elements(root, selector, type) {
  return [...root.querySelectorAll(selector)].flatMap((one) => one instanceof type ? [one] : []);
}

/**
 * An element that the page must have.
 * @template {Element} T
 * @param {ParentNode} root
 * @param {string} selector
 * @param {new () => T} type
 */
function element(root, selector, type) {
  const found = root.querySelector(selector);
  if (!(found instanceof type)) throw new Error(`the page has no ${selector}`);
  return found;
}

/**
 * The element at which an event has happened.
 * @param {Event} event
 */
const targetOf = (event) => event.target instanceof Element ? event.target : document.body;

/**
 * @template {Element} T
 * @param {T} parent
 * @param {Attributes} attributes
 * @param {(Node | string)[]} children
 */
function filled(parent, attributes, children) {
  for (const [key, value] of Object.entries(attributes)) parent.setAttribute(key, String(value));
  parent.append(...children);
  return parent;
}

/**
 * @template {keyof SVGElementTagNameMap} Name
 * @param {Name} name
 * @param {Attributes} attributes
 * @param {...(Node | string)} children
 */
function svg(name, attributes, ...children) {
  return filled(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);
}

/**
 * @template {keyof HTMLElementTagNameMap} Name
 * @param {Name} name
 * @param {Attributes} attributes
 * @param {...(Node | string)} children
 */
function html(name, attributes, ...children) {
  return filled(document.createElement(name), attributes, children);
}

/**
 * Gives each period the first lane that is free, so that periods do not overlap.
 * @template {{ from: number, to: number }} T
 * @param {T[]} periods
 */
function inLanes(periods) {
  /** @type {number[]} */
  const free = [];
  return periods.map((period) => {
    let lane = free.findIndex((end) => end <= period.from);
    if (lane < 0) lane = free.length;
    free[lane] = period.to;
    return { ...period, lane };
  });
}
const faults = inLanes(run.faults);
const lanes = Math.min(4, Math.max(0, ...faults.map((fault) => fault.lane + 1)));

/**
 * Scrolls the page and nested containers until an element is in view.
 * @param {Element} target
 */
function reveal(target) {
  target.removeAttribute("hidden");
  for (let parent = target.parentElement; parent; parent = parent.parentElement) {
    if (parent instanceof HTMLDetailsElement) parent.open = true;
  }
  target.scrollIntoView({ block: "center", inline: "nearest" });
}

/**
 * Places a tooltip near a point, inside its parent.
 * @param {HTMLElement} tip @param {Element} parent @param {number} x @param {number} y
 */
function placeTip(tip, parent, x, y) {
  tip.hidden = false;
  const room = parent.clientWidth - tip.offsetWidth - 6;
  tip.style.left = Math.max(6, Math.min(room, x + 14)) + "px";
  const above = y - tip.offsetHeight - 12;
  tip.style.top = (above > 2 ? above : y + 18) + "px";
}
