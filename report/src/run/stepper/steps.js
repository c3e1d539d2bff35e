// Turns the trace, the operations and the anomalies into steps, in order of time.
const CLIENTS = "clients";
// Messages with the same text are one broadcast if a node sends them within this time, in µs.
const BROADCAST = 2000;
// A delivery is a step of its own if it comes this long after the message was sent, in µs.
const LATE = 50000;

/** @param {number} nanos */
const micros = (nanos) => Math.floor(nanos / 1000);
/** @param {string | null} id */
const nameOf = (id) => run.nodes[id ?? ""]?.name ?? id ?? "";
/** @param {string | null} id */
const roleOf = (id) => run.nodes[id ?? ""]?.role ?? "";

/**
 * Control characters could hide or reorder text.
 * @param {string} text
 */
const printable = (text) => text.replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, "\ufffd");

/** @param {Json | undefined} value @param {boolean} [isNested] @returns {string} */
function valueText(value, isNested) {
  if (value === null || value === undefined) return "none";
  if (typeof value !== "object") return printable(String(value));
  if (Array.isArray(value)) return `[${value.map((item) => valueText(item, true)).join(", ")}]`;
  const entries = Object.entries(value).map(([key, item]) => `${printable(key)}: ${valueText(item, true)}`);
  return isNested || !entries.length ? `{${entries.join(", ")}}` : entries.join("; ");
}

/** @param {Json | undefined} a @param {Json | undefined} b */
const isSame = (a, b) => a === b || (typeof a === "object" && JSON.stringify(a) === JSON.stringify(b));
/** @param {Json | undefined} value @returns {value is Fields} */
const isMap = (value) => value !== null && typeof value === "object" && !Array.isArray(value);

/**
 * Sorts the fields of a state: the role and its term first, and long values last, where they displace nothing.
 * @param {string[]} names @param {(name: string) => number} lengthOf
 */
function inReadingOrder(names, lengthOf) {
  /** @param {string} name */
  const rank = (name) => name === "role" ? 0 : /^(term|view|ballot|epoch)$/.test(name) ? 1 : lengthOf(name) <= 16 ? 2 : 3;
  return names.map((name) => ({ name, rank: rank(name) })).sort((a, b) => a.rank - b.rank).map(({ name }) => name);
}

/**
 * The items of a list that another list lacks. An item may be in a list more than once.
 * @param {Json[]} list @param {Json[]} other
 */
function itemsNotIn(list, other) {
  const unmatched = [...other];
  return list.filter((item) => {
    const position = unmatched.findIndex((one) => isSame(one, item));
    if (position >= 0) unmatched.splice(position, 1);
    return position < 0;
  });
}

/**
 * `−[a] +[b, c]`. In a list of numbers that keeps its length, the positions matter: `{2: 7 → 8}`.
 * @param {Json[]} before @param {Json[]} after
 */
function listChangeText(before, after) {
  const removed = itemsNotIn(before, after), added = itemsNotIn(after, before);
  const isTable = before.length === after.length && after.every((item) => typeof item === "number");
  if (isTable || !(removed.length || added.length)) {
    return changeText(Object.fromEntries(before.entries()), Object.fromEntries(after.entries()));
  }
  return [removed.length ? "−" + valueText(removed) : "", added.length ? "+" + valueText(added) : ""].join(" ").trim();
}

/**
 * `1 → 2`. Of a list or map, only the items that differ. A map may be an excerpt, so a missing entry is not `none`.
 * @param {Json | undefined} before @param {Json | undefined} after @returns {string}
 */
function changeText(before, after) {
  if (Array.isArray(before) && Array.isArray(after)) return listChangeText(before, after);
  if (isMap(before) && isMap(after)) {
    const keys = Object.keys({ ...before, ...after }).filter((key) => !isSame(before[key], after[key]));
    return `{${keys.map((key) => `${key}: ${changeText(before[key], after[key])}`).join(", ")}}`;
  }
  return [before, after].map((value) => value === undefined ? "–" : valueText(value, true)).join(" → ");
}

/** @returns {Promise<TraceEvent[]>} */
async function unpackTrace() {
  const packed = atob(element(document, "#trace", HTMLElement).dataset.gzip ?? ""), bytes = new Uint8Array(packed.length);
  if (!packed) return [];
  for (let i = 0; i < packed.length; i++) bytes[i] = packed.charCodeAt(i);
  const lines = await new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"))).text();
  return JSON.parse(`[${lines.trimEnd().replaceAll("\n", ",")}]`);
}

/**
 * @template {keyof Sources} Type
 * @param {number} at
 * @param {Type} type
 * @param {StepOf<Type>["node"]} node
 * @param {string} kind
 * @param {string} text
 * @param {Sources[Type]} source
 * @returns {StepOf<Type>}
 */
function newStep(at, type, node, kind, text, source) {
  return {
    at, type, node, kind, text, source,
    index: 0, copies: [], trails: [], changes: [], before: null,
    isHeartbeat: false, isRoutine: false, isEvidence: false, isTrailOnly: false,
  };
}

/**
 * @param {string} to
 * @param {number | null} nanos
 * @param {string[] | undefined} fate
 * @param {boolean} isLost
 * @returns {Copy}
 */
function newCopy(to, nanos, fate, isLost) {
  return { to, arrives: nanos === null ? null : micros(nanos), fate: fate ? fate.join(", ") : "", isLost };
}

/**
 * The content of a message, after its kind unless the content has that too. The body of an HTTP request does not.
 * @param {string} kind @param {string} [text]
 */
function messageText(kind, text) {
  /** @param {string} words */
  const letters = (words) => words.toLowerCase().replace(/[^a-z]/g, "");
  if (!text) return kind;
  return letters(text).includes(letters(kind)) ? text : `${kind} ${text}`;
}

/** @param {TraceEvent<"message">} event */
function messageStep(event) {
  const { link, arrivals, fate } = event, kind = event.reply ? "reply to " + event.kind : event.kind;
  const step = newStep(micros(event.at), "message", link.from, kind, messageText(kind, event.text), event);
  step.copies = arrivals.length ? arrivals.map((at) => newCopy(link.to, at, fate, false)) : [newCopy(link.to, null, fate, true)];
  return step;
}

/** @param {string} to @param {Attempt} attempt */
const attemptCopy = (to, { arrives, fate }) => newCopy(to, arrives, fate, arrives === null && Boolean(fate));

/** @param {TraceEvent<"request">} event */
function requestStep(event) {
  const step = newStep(micros(event.at), "request", CLIENTS, "request", event.text || "request", event);
  return { ...step, copies: [attemptCopy(event.node, event)] };
}

/** @param {TraceEvent<"answer">} event */
function answerStep(event) {
  const kind = typeof event.kind === "string" ? event.kind : Object.values(event.kind)[0];
  const step = newStep(micros(event.at), "answer", event.node, kind, event.text || kind, event);
  if (event.arrives === null && !event.fate) {
    // The outcome is unknown, or the connection was refused. The node may not have sent anything.
    step.node = CLIENTS;
    step.text = `no result from ${nameOf(event.node)}: ${kind}`;
  } else step.copies = [attemptCopy(CLIENTS, event)];
  return step;
}

/** @param {TraceEvent<"intercepted">} event */
function interceptedStep(event) {
  const fault = run.faults.find(({ id }) => id === event.fault)?.kind ?? "a fault";
  const name = event.reply ? "reply to " + event.kind : event.kind;
  if (event.event === "hit" && (fault === "kill" || fault === "power-off")) {
    // The message has a row of its own, with its fate.
    const text = `the next ${name} to ${nameOf(event.link.to)} triggers the ${fault}, which cuts it off`;
    return newStep(micros(event.at), event.what, event.link.from, event.event, text, event);
  }
  const text = {
    hit: `${name}: ${fault === "stall" ? "held back" : "hit"} by ${fault}`,
    followed: `${name}: followed by ${fault}`,
    released: `${name}: arrives late`,
    closed: `closes the connection of ${name}`,
  }[event.event];
  const step = newStep(micros(event.at), event.what, event.link.from, event.event, text, event);
  const isLost = event.event === "hit" && (fault === "blackhole" || fault === "reset");
  step.copies = [newCopy(event.link.to, ["released", "followed"].includes(event.event) ? event.at : null, [], isLost)];
  return step;
}

/** @param {TraceEvent} event @returns {Step | null} */
function eventStep(event) {
  const at = micros(event.at);
  switch (event.what) {
    case "message": return messageStep(event);
    case "request": return requestStep(event);
    case "answer": return answerStep(event);
    case "intercepted": return interceptedStep(event);
    case "state": return newStep(at, "state", event.node, "", "", event);
    case "probe": return newStep(at, "probe", event.node, event.probe.probe, "", event);
    case "timer": return newStep(at, "timer", event.node, event.timer, "timer " + event.timer, event);
    case "durable": {
      const text = `synced ${event.writes} ${event.writes === 1 ? "write" : "writes"} to disk`;
      return newStep(at, "durable", event.node, "", text, event);
    }
    case "boot": return newStep(at, "boot", event.node, "", event.incarnation > 1 ? "restarts" : "starts", event);
    case "end": {
      const { cause } = event;
      const text = cause === "killed" ? "is killed" : cause === "power-failed" ? "loses power" : "ends: " + cause.crashed;
      return newStep(at, "end", event.node, "", text, event);
    }
    case "paused": return newStep(at, "paused", event.node, "", "is paused", event);
    case "resumed": return newStep(at, "resumed", event.node, "", "continues", event);
    case "log": return { ...newStep(at, "log", event.node, "", "log: " + event.text, event), isTrailOnly: true };
    case "gap": {
      const text = `gap until ${instant(micros(event.until), 1000)}; dropped events: ${valueText(event.dropped)}`;
      return newStep(at, "gap", null, "", text, event);
    }
    case "undelivered": case "fault": case "healed": return null;
  }
}

/** @param {TraceEvent[]} events */
function traceSteps(events) {
  const steps = [];
  /** @type {Map<string | null, Step>} The last step of each node. */
  const latest = new Map();
  /** @type {Map<string, TraceEvent<"undelivered">[]>} */
  const undelivered = new Map();
  /** @param {{ link: Link, sequence: number }} message */
  const identity = ({ link, sequence }) => `${link.from} ${link.to} ${sequence}`;
  for (const event of events) {
    if (event.what === "undelivered") undelivered.set(identity(event), [...undelivered.get(identity(event)) ?? [], event]);
  }
  const final = events.at(-1), end = micros(final?.what === "gap" ? final.until : final?.at ?? 0);
  for (const event of events) {
    const step = eventStep(event);
    if (!step) continue;
    step.trails = event.trails ?? [];
    for (const { at, because } of (event.what === "message" && undelivered.get(identity(event))) || []) {
      const open = step.copies.filter((copy) => !copy.isLost);
      const copy = open.findLast(({ arrives }) => (arrives ?? 0) <= micros(at)) ?? open[0];
      if (copy) Object.assign(copy, { arrives: null, isLost: true, fate: because });
    }
    for (const copy of step.copies) {
      // The trace has the planned time of a delivery, and the run may have ended before it.
      if ((copy.arrives ?? 0) > Math.max(end, run.end)) Object.assign(copy, { arrives: null, fate: "on its way when the run ended" });
    }
    const last = latest.get(step.node);
    if (event.what === "message" && last?.type === "message" && event.text && last.text === step.text
      && step.at - last.at <= BROADCAST && last.copies.every(({ to }) => to !== event.link.to)) {
      last.copies.push(...step.copies);
    } else {
      steps.push(step);
      if (!step.isTrailOnly) latest.set(step.node, step);
    }
  }
  return steps;
}

/** @param {Step[]} steps */
function lateDeliveries(steps) {
  const late = [];
  for (const step of steps) {
    for (const { to, arrives } of step.copies) {
      if (arrives === null || arrives - step.at < LATE) continue;
      const text = `delivery from ${nameOf(step.node)} after ${span(arrives - step.at)}: ${step.text}`;
      late.push({ ...newStep(arrives, "delivery", to, step.kind, text, step), trails: step.trails });
    }
  }
  return late;
}

/**
 * The trace knows when an injection began, which is before the nodes react. The schedule has the better names.
 * @param {TraceEvent[]} events @returns {Step[]}
 */
function faultSteps(events) {
  /** @type {Map<number, FaultPeriod>} */
  const all = new Map(run.faults.map(({ id, kind, what, family, from, to, healed }) => (
    [id, { title: `${kind} ${what}`, family, from, to: healed ? to : null }])));
  for (const event of events) {
    if (event.what !== "fault" && event.what !== "healed") continue;
    const known = all.get(event.id);
    if (event.what === "fault") all.set(event.id, { title: event.text, to: null, ...known, from: micros(event.at) });
    else if (known) known.to = micros(event.at);
  }
  return [...all.values()].flatMap((fault) => [
    newStep(fault.from, "fault", null, "start", fault.title, fault),
    ...fault.to !== null && fault.to > fault.from ? [newStep(fault.to, "fault", null, "end", "end of " + fault.title, fault)] : [],
  ]);
}

/**
 * The starts and ends of the operations of anomalies, and of all others if `withOthers` is set. A trail always has
 * the ends of its operations, since the requests of an external program have no content.
 * @param {boolean} withOthers
 */
function operationSteps(withOthers) {
  const ops = run.detail, { strings } = ops;
  /** @type {{ starts: Step[], ends: Step[] }} */
  const { starts, ends } = { starts: [], ends: [] };
  const core = new Set(run.cores.flatMap((one) => one.ops)), impossible = new Set(run.cores.flatMap((one) => one.impossible));
  const noun = document.querySelector("[data-keys]")?.getAttribute("data-keys");
  ops.index.forEach((index, op) => {
    const trails = run.trails.flatMap((trail, position) => (
      ("key" in trail ? keysOf(op).includes(trail.key) : trail.op === index) ? [position] : []));
    const isEvidence = core.has(index), isTrailOnly = !withOthers && !isEvidence;
    if (isTrailOnly && !trails.length) return;
    const key = onlyKey(op), server = strings[ops.node[op]];
    const action = strings[ops.action[op]] + (key && ` on ${noun} ${key}`);
    const source = { process: ops.process[op], from: ops.from[op], server };
    /** @param {Step[]} list @param {number} at @param {string} kind @param {string} text */
    const add = (list, at, kind, text) => (
      list.push({ ...newStep(at, "operation", CLIENTS, kind, text, source), trails, isEvidence, isTrailOnly }));
    if (!isTrailOnly) add(starts, source.from, "start", `begins ${action} (op ${index})`);
    if (ops.took[op] < 0) return;
    const remark = `(op ${index}${server && " at " + server})${impossible.has(index) ? ": impossible" : ""}`;
    // Durations are rounded up, which must not put an operation after the anomaly that it reveals.
    const end = source.from + ops.took[op], revealed = run.anomalies.find(({ at }) => at === end - 1);
    add(ends, revealed?.at ?? end, OUTCOMES[ops.outcome[op]], `${action} → ${strings[ops.result[op]]} ${remark}`);
  });
  return { starts, ends };
}

/** @type {Record<string, string>} */
const STATUS = { boot: "running", end: "down", paused: "paused", resumed: "running" };

/**
 * Gives each node its `versions`: its status and fields after each step that changed them. Unknown fields are null.
 * @param {Step[]} steps
 */
function followNodes(steps) {
  /** @type {Map<string, NodeHistory>} */
  const nodes = new Map();
  /** @param {string} id */
  const nodeOf = (id) => {
    const node = nodes.get(id) ?? { id, names: new Set(), known: null, versions: [{ index: -1, status: "", fields: null }] };
    nodes.set(id, node);
    return node;
  };
  Object.keys(run.nodes).forEach(nodeOf);
  let gapEnd = -1, lacksStatus = false;
  for (const step of steps) {
    const { index, type, source } = step;
    if (type === "gap") {
      gapEnd = Math.max(gapEnd, micros(source.until));
      lacksStatus = Object.keys(STATUS).some((name) => name in source.dropped);
      for (const node of nodes.values()) {
        node.known = null;
        node.versions.push({ index, status: lacksStatus ? "" : versionAt(node, index).status, fields: null });
      }
    }
    if (step.node === null) continue;
    step.copies.forEach(({ to }) => nodeOf(to));
    const node = nodeOf(step.node), last = node.versions[node.versions.length - 1];
    if (type in STATUS) {
      const status = lacksStatus && step.at < gapEnd ? "" : STATUS[type];
      node.versions.push({ index, status, fields: type === "boot" || type === "end" ? null : last.fields });
    } else if (type === "state") {
      // After a restart, the comparison with the last known state shows what the node has forgotten.
      step.before = node.known;
      step.kind = last.fields ? "" : node.known ? "after the restart: " : "state: ";
      const names = Object.keys(source.full ? { ...node.known, ...source.fields } : source.fields);
      step.changes = source.full ? names.filter((name) => !isSame(node.known?.[name], source.fields[name])) : names;
      names.forEach((name) => node.names.add(name));
      if (step.at < gapEnd) continue;
      node.known = source.full ? source.fields : { ...last.fields, ...source.fields };
      if (last.status !== "down") node.versions.push({ index, status: last.status, fields: node.known });
    }
  }
  return [...nodes.values()].sort((a, b) => (Number(a.id.slice(1)) || 0) - (Number(b.id.slice(1)) || 0));
}

/** @param {NodeHistory} node @param {number} index */
const versionAt = (node, index) => node.versions[lastWhere(node.versions, (version) => version.index <= index)];

/**
 * What happens in a step. States and probes are many, so their texts are made on demand.
 * @param {Step} step
 */
function stepText(step) {
  const { type, source, before } = step;
  if (!step.text && type === "state") {
    /** @param {string} name */
    const change = (name) => before ? changeText(before[name], source.fields[name]) : valueText(source.fields[name], true);
    const names = inReadingOrder(step.changes, (name) => change(name).length);
    step.text = step.kind + (names.map((name) => `${name} ${change(name)}`).join("; ") || "no change");
  } else if (!step.text && type === "probe") {
    const { probe, ...fields } = source.probe;
    /**
     * Long values, such as hashes, would push the others out of the row.
     * @param {[string, Json | undefined]} entry
     */
    const isLong = ([, value]) => valueText(value).length > 15;
    const entries = Object.entries(fields).sort((a, b) => Number(isLong(a)) - Number(isLong(b)));
    step.text = `event ${probe}` + (entries.length ? ` ${valueText(Object.fromEntries(entries), true)}` : "");
  }
  return printable(step.text);
}

/** @param {Step} step @param {string} id */
const partyName = ({ source }, id) => id === CLIENTS && "process" in source ? "client " + source.process : nameOf(id);

/**
 * Who takes part in a step: `n1 → n2 n3`.
 * @param {Step} step
 */
function stepParties(step) {
  if (step.node === null) return "";
  const receivers = [...new Set(step.copies.map(({ to }) => partyName(step, to)))];
  return partyName(step, step.node) + (receivers.length ? " → " + receivers.join(" ") : "");
}

/** @param {Step} step @param {Set<string | null>} ids */
const involves = (step, ids) => ids.has(step.node) || step.copies.some(({ to }) => ids.has(to));

/** @param {TraceEvent[]} events */
function buildSteps(events) {
  const traced = traceSteps(events);
  const { starts, ends } = operationSteps(!traced.some(({ type, source }) => type === "request" && source.text));
  const anomalies = run.anomalies.map((one) => newStep(one.at, "anomaly", null, one.name, `${one.name}: ${one.because}`, one));
  // The sort is stable, so at equal times causes come before their effects.
  const steps = faultSteps(events).concat(starts, lateDeliveries(traced), traced, ends, anomalies).sort((a, b) => a.at - b.at);
  steps.forEach((step, index) => { step.index = index; });
  return { steps, nodes: followNodes(steps), traceEnd: micros(events.at(-1)?.at ?? 0) };
}
