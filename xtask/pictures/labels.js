// Shortens the text of a message to the fields that a picture shows. It only leaves out, and adds no word.

/**
 * A value in a text such as `Vote (term: 2, last: [1, 2])`. `head` is its text up to the first bracket.
 * @typedef {{ field: string, head: string, text: string, items: Part[] }} Part
 */

/**
 * Splits a text at the commas that are not inside brackets or quotes.
 * @param {string} text @returns {Part[]}
 */
function partsOf(text) {
  const parts = [];
  let start = 0, depth = 0, inner = { from: 0, to: 0 };
  for (const { 0: token, index } of `${text},`.matchAll(/"(?:\\.|[^"\\])*"|[()[\]{},]/g)) {
    if ("([{".includes(token) && depth++ === 0 && !inner.from) inner.from = index + 1;
    if (")]}".includes(token) && --depth === 0 && !inner.to) inner.to = index;
    if (token !== "," || depth > 0) continue;
    const whole = text.slice(start, index).trim(), field = /^(\w+): /.exec(whole)?.[1] ?? "";
    /** @param {string} words */
    const withoutField = (words) => words.trim().slice(field ? field.length + 1 : 0).trim();
    const head = withoutField(text.slice(start, inner.from ? inner.from - 1 : index));
    if (whole) parts.push({ field, head, text: withoutField(whole), items: partsOf(text.slice(inner.from, inner.to)) });
    start = index + 1;
    inner = { from: 0, to: 0 };
  }
  return parts;
}

/**
 * A part and all that it contains, the outer ones first.
 * @param {Part} part
 */
function withDescendants(part) {
  const all = [part];
  for (const one of all) all.push(...one.items);
  return all;
}

/**
 * The name of a variant, without the numbers that may precede it: `Write` of `0/2 Write (key: "x")`.
 * @param {Part} part
 */
const variantOf = ({ head }) => /\b[A-Z]\w*$/.exec(head)?.[0] ?? "";

/**
 * The texts of the wanted parts, at any depth. If such a part contains wanted parts itself, only those remain of it.
 * @param {Part[]} parts @param {Map<Part, string>} wanted With the name to write before each. @returns {string[]}
 */
function wantedTexts(parts, wanted) {
  return parts.flatMap((part) => {
    const name = wanted.get(part), inner = wantedTexts(part.items, wanted);
    if (name === undefined) return inner;
    const list = inner.join(", "), variant = variantOf(part);
    const whole = part.text.slice(variant ? part.head.length - variant.length : 0);
    const value = !list ? whole : part.text.startsWith("[") ? `[${list}]` : list.startsWith(variant + " (") ? list : `${variant} (${list})`;
    return [name ? `${name}: ${value}` : value];
  });
}

/**
 * The label of a message: the variant that has the name of its kind, or else the whole message.
 * @param {string} text @param {string} kind
 * @param {string[] | null} fields Names of fields and variants, and positions in the variant. `null` keeps all.
 * @param {Set<string>} found Gets those of `fields` that the message has.
 */
function shortened(text, kind, fields, found) {
  // The trace cuts long texts off, which leaves their brackets open.
  const all = withDescendants(partsOf(text.endsWith("...") ? withClosedBrackets(text) : text)[0]), [message] = all;
  const variant = all.find((part) => variantOf(part).toLowerCase() === kind.replaceAll("_", "").toLowerCase()) ?? message;
  if (!fields) return variant.text;
  const wanted = new Map();
  for (const field of fields) {
    const named = all.find((part) => part.field === field), positional = variant.items[Number(field) - 1];
    const parts = named ? [named] : positional ? [positional] : all.filter((part) => part !== variant && variantOf(part) === field);
    parts.forEach((part) => wanted.set(part, named || positional ? part.field : wanted.get(part) ?? ""));
    if (parts.length) found.add(field);
  }
  const texts = wantedTexts(message.items, wanted);
  return texts.length ? `${variant.head} (${texts.join(", ")})` : variant.head;
}

/** @param {string} text */
function withClosedBrackets(text) {
  const outsideQuotes = text.replace(/"(?:\\.|[^"\\])*"/g, ""), [code, ...quoted] = outsideQuotes.split('"');
  const depth = code.replace(/[^([{]/g, "").length - code.replace(/[^)\]}]/g, "").length;
  return text + (quoted.length ? '"' : "") + ")".repeat(depth);
}

/**
 * Writes a reply in JSON like any other message: `read_ok (value: 1)`.
 * @param {string} text
 */
function replyText(text) {
  const json = /^Reply \((\{.*\})\)$/.exec(text)?.[1];
  if (!json) return text;
  const { type, ...fields } = JSON.parse(json);
  const list = valueText(fields, true).slice(1, -1);
  return list ? `${type} (${list})` : type;
}
