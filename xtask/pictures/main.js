// Draws the pictures of the book with the scripts of the report. Standard input has the runs, one on each line, as
// the example `picture-runs` prints them.
//
//   node main.js FOLDER    writes NAME.svg for each run
//   node main.js --steps   lists the steps from which `show` can choose
"use strict";
const fs = require("node:fs"), path = require("node:path"), vm = require("node:vm");

const REPORT = "../../report/src/run";
const SCRIPTS = [
  `${REPORT}/base.js`, `${REPORT}/stepper/steps.js`, `${REPORT}/stepper/outline.js`, `${REPORT}/stepper/lanes.js`,
  "labels.js", "rows.js", "picture.js",
];
const read = (file) => fs.readFileSync(path.join(__dirname, file), "utf8");
const escaped = (text) => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");

// The part of a browser's elements that the scripts use.
class Element {
  attributes = "";
  children = [];
  constructor(name) {
    this.name = name;
  }
  setAttribute(key, value) {
    const rounded = value.replace(/\d+\.\d+/g, (number) => String(Math.round(Number(number))));
    this.attributes += ` ${key}="${escaped(rounded).replaceAll('"', "&quot;")}"`;
  }
  append(...children) {
    this.children.push(...children);
  }
  toString() {
    const content = this.children.map((child) => child instanceof Element ? child : escaped(child)).join("");
    return `<${this.name}${this.attributes}${content ? `>${content}</${this.name}>` : "/>"}`;
  }
}

// The scripts, in a page whose run has these nodes and nothing but its trace.
function page(nodes) {
  const run = { end: Number.MAX_SAFE_INTEGER, nodes, faults: [], anomalies: [], cores: [], trails: [], detail: { index: [] } };
  const data = Object.assign(new Element("script"), { textContent: JSON.stringify(run) });
  const document = {
    querySelector: (selector) => selector === "#data" ? data : null,
    createElementNS: (_, name) => new Element(name),
  };
  const context = vm.createContext({ document, HTMLElement: Element });
  for (const filename of SCRIPTS) vm.runInContext(read(filename), context, { filename });
  return context;
}

const target = process.argv[2];
const styles = { page: read(`${REPORT}/page.css`), lanes: read(`${REPORT}/stepper/lanes.css`) };
for (const line of fs.readFileSync(0, "utf8").split("\n").filter(Boolean)) {
  const picture = JSON.parse(line), scripts = page(picture.nodes);
  try {
    if (target === "--steps") console.log(`${picture.name}\n${scripts.listSteps(picture)}\n`);
    else fs.writeFileSync(path.join(target, `${picture.name}.svg`), `${scripts.drawPicture(picture, styles)}\n`);
  } catch (error) {
    console.error(`${picture.name}: ${error.message}`);
    process.exitCode = 1;
  }
}
