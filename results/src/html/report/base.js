"use strict";
// Shared by all scripts: the data, colours, formats of numbers, and helpers for elements.
const run = JSON.parse(document.getElementById("data").textContent);
const OUTCOMES = ["ok", "fail", "info"];

// A colour of the style sheet, in the current scheme.
function colour(name) {
  return getComputedStyle(document.documentElement).getPropertyValue("--" + name).trim();
}

// A duration in microseconds as text.
function span(us) {
  if (us < 1000) return us + " µs";
  if (us < 10000) return (us / 1e3).toFixed(1) + " ms";
  if (us < 1e6) return Math.round(us / 1e3) + " ms";
  return (us / 1e6).toFixed(us < 1e7 ? 2 : 1) + " s";
}

// A time as text, as precise as the steps of an axis need.
function instant(us, step) {
  const digits = step >= 1e6 ? 0 : Math.min(6, Math.ceil(-Math.log10(step / 1e6) - 1e-9));
  return (us / 1e6).toFixed(digits) + " s";
}

function count(n) {
  return n.toLocaleString("en");
}

// A round step that divides a length into about `parts` parts.
function roundStep(length, parts) {
  const raw = Math.max(length / Math.max(parts, 1), 1e-9);
  const power = Math.pow(10, Math.floor(Math.log10(raw)));
  const digit = [1, 2, 5, 10].find((d) => d * power >= raw * 0.999);
  return digit * power;
}

// The top of an axis for counts. A few buckets that are much higher than the rest are cut off.
function ceiling(totals) {
  const sorted = totals.filter((n) => n > 0).sort((a, b) => a - b);
  const most = sorted[sorted.length - 1] || 1, usual = sorted[Math.floor(sorted.length * 0.96)] || 1;
  return most > usual * 2.5 ? usual * 1.5 : most;
}

function svg(name, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes || {})) element.setAttribute(key, value);
  element.append(...children);
  return element;
}

function html(name, attributes, ...children) {
  const element = document.createElement(name);
  for (const [key, value] of Object.entries(attributes || {})) element.setAttribute(key, value);
  element.append(...children);
  return element;
}

// Each fault gets the first lane that is free, so that faults do not overlap.
const faults = (() => {
  const free = [];
  return run.faults.map((fault) => {
    let lane = free.findIndex((end) => end <= fault.from);
    if (lane < 0) lane = free.length;
    free[lane] = fault.to;
    return { ...fault, lane };
  });
})();
const lanes = Math.min(4, Math.max(0, ...faults.map((fault) => fault.lane + 1)));

// Scrolls the page and nested containers until an element is in view.
function reveal(element) {
  element.removeAttribute("hidden");
  for (let parent = element.parentElement; parent; parent = parent.parentElement) if (parent.tagName === "DETAILS") parent.open = true;
  const diagram = element.closest(".diagram");
  if (!diagram) {
    element.scrollIntoView({ block: "center", inline: "nearest" });
    return;
  }
  const part = element.getBoundingClientRect(), view = diagram.getBoundingClientRect();
  const isBeside = part.left < view.left || part.left > view.right - 60;
  diagram.scrollBy(isBeside && part.width < view.width ? part.left - view.left - view.width / 3 : 0, part.top - view.top - view.height / 3);
  diagram.parentElement.scrollIntoView({ block: "nearest" });
}

// Places a tooltip near a point, inside its parent.
function placeTip(tip, parent, x, y) {
  tip.hidden = false;
  const room = parent.clientWidth - tip.offsetWidth - 6;
  tip.style.left = Math.max(6, Math.min(room, x + 14)) + "px";
  const above = y - tip.offsetHeight - 12;
  tip.style.top = (above > 2 ? above : y + 18) + "px";
}
