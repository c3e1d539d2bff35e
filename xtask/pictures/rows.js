// Chooses the rows of a picture from the steps of its run.

/**
 * A picture with its run. `picture-runs.rs` describes the fields.
 * @typedef {{ name: string, title: string, caption: string, show: string[], hide: string[], first: string | null,
 *   last: string | null, events: TraceEvent[], start: number }} Picture
 * @typedef {{ kind: string, fields: string[] | null, found: Set<string>, isUsed: boolean }} Selector
 * @typedef {{ steps: Step[], label: string }} Row Steps of different nodes with the same time and label.
 */

// The faults that the rows of their nodes already show.
const PROCESS_FAULT = /^(end of )?(kill|restart|pause|power-off) /;

/**
 * An entry of `show`: `vote`, or `vote: term, last`.
 * @param {string} text @returns {Selector}
 */
function parseSelector(text) {
  const [kind, list] = text.split(/:(.*)/);
  return { kind, fields: list?.split(",").map((field) => field.trim()).filter(Boolean) ?? null, found: new Set(), isUsed: false };
}

/** @param {Step} step */
function fullText(step) {
  if (step.type === "log") return step.source.text.replace(/^\w+ [\w:]+: /, "");
  return step.type === "answer" ? replyText(step.text) : stepText(step);
}

/**
 * `term 1 → 2`. Of a longer value, only the new one is easy to read.
 * @param {string} name @param {Json | undefined} before @param {Json | undefined} after
 */
function fieldChange(name, before, after) {
  const isShort = typeof after !== "object" && valueText(after).length <= 20;
  if (isShort) return `${name} ${changeText(before, after)}`;
  return `${name}: ${valueText(after, true).replace(/^(\{\}|\[\])$/, "none")}`;
}

/**
 * The label that a selector gives a step, or "" if it does not select the step.
 * @param {Step} step @param {Selector} selector
 */
function selectedLabel(step, { kind, fields, found }) {
  const text = fullText(step);
  /** @param {(field: string) => boolean} isPresent */
  const present = (isPresent) => (fields ?? []).filter(isPresent).map((field) => (found.add(field), field));
  switch (step.type) {
    case "message": return step.kind === kind ? shortened(step.source.text ?? kind, kind, fields, found) : "";
    case "request": return /^[A-Z]/.test(kind) && text.match(`\\b${kind}\\b`) ? shortened(text, kind, fields, found) : "";
    case "answer": return text.split(" ")[0] === kind ? shortened(text, kind, fields, found) : "";
    case "durable": return kind === "durable" ? "synced to disk" : "";
    case "log": return kind === "log" && present((words) => text.includes(words)).length ? text : "";
    case "state": {
      const changes = kind === "state" && !step.source.full ? present((name) => step.changes.includes(name)) : [];
      return changes.map((name) => fieldChange(name, step.before?.[name], step.source.fields[name])).join("; ");
    }
    default: return "";
  }
}

/** @param {Step} step @param {Selector[]} selectors */
function labelOf(step, selectors) {
  if (step.type in STATUS) return step.text;
  if (step.type === "fault") return PROCESS_FAULT.test(step.text) ? "" : step.text;
  for (const selector of selectors) {
    const label = selectedLabel(step, selector);
    selector.isUsed ||= label !== "";
    if (label) return label;
  }
  return "";
}

/**
 * The steps from the first line of the script on.
 * @param {Picture} picture @param {Step[]} steps
 */
function scriptSteps({ events, start }, steps) {
  /** @type {Set<unknown>} */
  const ofSetup = new Set(events.slice(0, start));
  return steps.filter(({ at, source }) => at >= micros(events[start].at) && !ofSetup.has(source));
}

/**
 * The steps that a picture shows, with their labels. A message that repeats an earlier one on its link is left out.
 * @param {Picture} picture @param {Step[]} steps
 */
function labelledSteps(picture, steps) {
  const selectors = picture.show.map(parseSelector), labelled = [];
  const sent = new Set();
  /** @param {string} text */
  const isHidden = (text) => picture.hide.some((words) => !(words in run.nodes) && text.includes(words));
  for (const step of scriptSteps(picture, steps)) {
    if (picture.hide.includes(step.node ?? "")) continue;
    const label = labelOf(step, selectors);
    if (!label) continue;
    const copies = step.copies.filter(({ to, fate }) => {
      if (picture.hide.includes(to) || isHidden(`${step.node} → ${to} ${fullText(step)}`)) return false;
      const message = `${step.node} ${to} ${step.text} ${fate}`, isRepeated = sent.has(message);
      sent.add(message);
      return step.type !== "message" || !isRepeated;
    });
    const isShown = step.copies.length ? copies.length > 0 : !isHidden(`${step.node} ${fullText(step)}`);
    if (isShown) labelled.push({ step: { ...step, copies }, label });
  }
  for (const { kind, fields, found, isUsed } of selectors) {
    if (!isUsed) throw new Error(`\`show\` has \`${kind}\`, but the run has no such step`);
    const missing = fields?.find((field) => !found.has(field));
    if (missing) throw new Error(`\`show\` has \`${kind}: ${missing}\`, but no such step has \`${missing}\``);
  }
  return labelled;
}

/**
 * Lets nodes that act at the same time take turns, so that their equal steps become neighbours. These steps cannot
 * cause each other, since every message takes time.
 * @param {{ step: Step, label: string }[]} labelled
 */
function interleaved(labelled) {
  const turns = labelled.map((one, position) => {
    const earlier = labelled.slice(0, position).filter(({ step }) => step.at === one.step.at && step.node === one.step.node);
    return { ...one, turn: earlier.length };
  });
  return turns.sort((a, b) => a.step.at - b.step.at || a.turn - b.turn);
}

/** @param {Picture} picture @param {Step[]} steps */
function chooseRows(picture, steps) {
  /** @type {Row[]} */
  const rows = [];
  for (const { step, label } of interleaved(labelledSteps(picture, steps))) {
    // The steps of one node keep their order.
    const own = rows.findLastIndex((row) => row.steps.some(({ node }) => node === step.node));
    const same = rows.slice(Math.max(own, 0)).find((row) => row.label === label && row.steps[0].at === step.at);
    if (!same) rows.push({ steps: [step], label });
    else if (same === rows[own]) same.steps.find(({ node }) => node === step.node)?.copies.push(...step.copies);
    else same.steps.push(step);
  }
  /** @param {string} words @param {number} from */
  const find = (words, from) => {
    const position = rows.findIndex(({ label }, row) => row >= from && label.includes(words));
    if (position < 0) throw new Error(`no row has \`${words}\``);
    return position;
  };
  const first = picture.first ? find(picture.first, 0) : 0;
  return rows.slice(first, picture.last ? find(picture.last, first) + 1 : rows.length);
}

/**
 * Every step of the script, after its time in milliseconds and the word by which `show` selects it.
 * @param {Picture} picture
 */
function listSteps(picture) {
  const steps = scriptSteps(picture, buildSteps(picture.events).steps).filter(({ type }) => type !== "timer" && type !== "probe");
  /** @param {Step} step */
  const line = (step) => `${((step.at - steps[0].at) / 1000).toFixed(1)} ${step.type === "message" ? step.kind : step.type} | ${stepParties(step)} ${fullText(step)}`;
  return steps.map(line).join("\n");
}
