// Turns the trace, the operations and the anomalies into steps, in order of time.
const CLIENTS = "clients";
// Messages with the same text are one broadcast if a node sends them within this time, in µs.
const BROADCAST = 2000;
// A delivery is a step of its own if it comes this long after the message was sent, in µs.
const LATE = 50000;

const micros = (nanos) => Math.floor(nanos / 1000);
const nameOf = (id) => run.nodes[id]?.name ?? id;
const roleOf = (id) => run.nodes[id]?.role ?? "";

// Control characters could hide or reorder text.
const printable = (text) => text.replace(/[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, "\ufffd");

function valueText(value, isNested) {
  if (value === null || value === undefined) return "none";
  if (typeof value !== "object") return printable(String(value));
  if (Array.isArray(value)) return `[${value.map((item) => valueText(item, true)).join(", ")}]`;
  const entries = Object.entries(value).map(([key, item]) => `${printable(key)}: ${valueText(item, true)}`);
  return isNested || !entries.length ? `{${entries.join(", ")}}` : entries.join("; ");
}

const isSame = (a, b) => a === b || (typeof a === "object" && JSON.stringify(a) === JSON.stringify(b));
const isMap = (value) => value !== null && typeof value === "object" && !Array.isArray(value);

// Sorts the fields of a state: the role and its term first, and long values last, where they displace nothing.
function inReadingOrder(names, lengthOf) {
  const rank = (name) => name === "role" ? 0 : /^(term|view|ballot|epoch)$/.test(name) ? 1 : lengthOf(name) <= 16 ? 2 : 3;
  return names.map((name) => [rank(name), name]).sort((a, b) => a[0] - b[0]).map(([, name]) => name);
}

// `1 → 2`. Of a map, only the entries that differ. It may be an excerpt, so a missing entry is not `none`.
function changeText(before, after) {
  if (!isMap(before) || !isMap(after)) return [before, after].map((value) => value === undefined ? "–" : valueText(value, true)).join(" → ");
  const keys = Object.keys({ ...before, ...after }).filter((key) => !isSame(before[key], after[key]));
  return `{${keys.map((key) => `${key}: ${changeText(before[key], after[key])}`).join(", ")}}`;
}

async function unpackTrace() {
  const packed = atob(document.getElementById("trace").dataset.gzip), bytes = new Uint8Array(packed.length);
  if (!packed) return [];
  for (let i = 0; i < packed.length; i++) bytes[i] = packed.charCodeAt(i);
  const lines = await new Response(new Response(bytes).body.pipeThrough(new DecompressionStream("gzip"))).text();
  return JSON.parse(`[${lines.trimEnd().replaceAll("\n", ",")}]`);
}

// `type` is the `what` of an event, or `delivery`, `operation` or `anomaly`. A step of the whole run has no `node`.
function newStep(at, type, node, kind, text, source) {
  return {
    at, type, node, kind, text,
    source, // The event, operation or anomaly. For a delivery, the step that sent the message.
    index: 0,
    copies: null, // For a message: the fate of each copy.
    changes: null, // For a state: the names of the changed fields.
    before: null, // For a state: the earlier fields, if they are known.
    isHeartbeat: false, isRoutine: false, isEvidence: false,
  };
}

// One copy of a message. With neither `arrives` nor `isLost`, its fate was not observed.
function newCopy(to, nanos, fate, isLost) {
  return { to, arrives: nanos === null ? null : micros(nanos), fate: fate ? fate.join(", ") : "", isLost };
}

function messageStep(event) {
  const { link, arrivals, fate } = event, kind = event.reply ? "reply to " + event.kind : event.kind;
  const step = newStep(micros(event.at), "message", link.from, kind, event.text || kind, event);
  step.copies = arrivals.length ? arrivals.map((at) => newCopy(link.to, at, fate, false)) : [newCopy(link.to, null, fate, true)];
  return step;
}

function clientStep(event) {
  const isRequest = event.what === "request", [from, to] = isRequest ? [CLIENTS, event.node] : [event.node, CLIENTS];
  const kind = isRequest ? "request" : event.kind.error ?? event.kind.indeterminate ?? event.kind;
  const step = newStep(micros(event.at), event.what, from, kind, event.text || kind, event);
  if (!isRequest && event.arrives === null && !event.fate) {
    // The outcome is unknown, or the connection was refused. The node may not have sent anything.
    step.node = CLIENTS;
    step.text = `no result from ${nameOf(event.node)}: ${kind}`;
  } else step.copies = [newCopy(to, event.arrives, event.fate, event.arrives === null && Boolean(event.fate))];
  return step;
}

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
  step.copies = [newCopy(event.link.to, ["released", "followed"].includes(event.event) ? event.at : null, null, isLost)];
  return step;
}

function eventStep(event) {
  const step = (text, kind = event.what) => newStep(micros(event.at), event.what, event.node ?? null, kind, text, event);
  switch (event.what) {
    case "message": return messageStep(event);
    case "request": case "answer": return clientStep(event);
    case "intercepted": return interceptedStep(event);
    case "state": return step("");
    case "probe": return step("", event.probe.probe);
    case "timer": return step("timer " + event.timer, event.timer.split(" ", 1)[0]);
    case "durable": return step(`synced ${event.writes} ${event.writes === 1 ? "write" : "writes"} to disk`);
    case "boot": return step(event.incarnation > 1 ? "restarts" : "starts");
    case "end": return step({ killed: "is killed", "power-failed": "loses power" }[event.cause] ?? "ends: " + event.cause.crashed);
    case "paused": return step("is paused");
    case "resumed": return step("continues");
    case "gap": return step(`gap until ${instant(micros(event.until), 1000)}; dropped events: ${valueText(event.dropped)}`);
    default: return null;
  }
}

function traceSteps(events) {
  const steps = [], latest = new Map(), undelivered = new Map();
  const identity = ({ link, sequence }) => `${link.from} ${link.to} ${sequence}`;
  for (const event of events) {
    if (event.what === "undelivered") undelivered.set(identity(event), [...undelivered.get(identity(event)) ?? [], event]);
  }
  const end = micros(events.at(-1)?.until ?? events.at(-1)?.at ?? 0);
  for (const event of events) {
    const step = eventStep(event);
    if (!step) continue;
    for (const { at, because } of (step.type === "message" && undelivered.get(identity(event))) || []) {
      const open = step.copies.filter((copy) => !copy.isLost);
      const copy = open.findLast(({ arrives }) => arrives <= micros(at)) ?? open[0];
      if (copy) Object.assign(copy, { arrives: null, isLost: true, fate: because });
    }
    for (const copy of step.copies ?? []) {
      // The trace has the planned time of a delivery, and the run may have ended before it.
      if (copy.arrives > Math.max(end, run.end)) Object.assign(copy, { arrives: null, fate: "on its way when the run ended" });
    }
    const last = latest.get(step.node);
    if (step.type === "message" && last?.type === "message" && event.text && last.text === step.text
      && step.at - last.at <= BROADCAST && last.copies.every(({ to }) => to !== event.link.to)) {
      last.copies.push(...step.copies);
    } else {
      steps.push(step);
      latest.set(step.node, step);
    }
  }
  return steps;
}

function lateDeliveries(steps) {
  const late = [];
  for (const step of steps) {
    for (const { to, arrives } of step.copies ?? []) {
      if (arrives - step.at < LATE) continue;
      const text = `delivery from ${nameOf(step.node)} after ${span(arrives - step.at)}: ${step.text}`;
      late.push(newStep(arrives, "delivery", to, step.kind, text, step));
    }
  }
  return late;
}

// The trace knows when an injection began, which is before the nodes react. The schedule has the better names.
function faultSteps(events) {
  const all = new Map(run.faults.map(({ id, kind, what, family, from, to, healed }) => (
    [id, { title: `${kind} ${what}`, family, from, to: healed ? to : null }])));
  for (const { what, id, at, text } of events) {
    if (what === "fault") all.set(id, { title: text, to: null, ...all.get(id), from: micros(at) });
    if (what === "healed" && all.has(id)) all.get(id).to = micros(at);
  }
  return [...all.values()].flatMap((fault) => [
    newStep(fault.from, "fault", null, "start", fault.title, fault),
    ...fault.to > fault.from ? [newStep(fault.to, "fault", null, "end", "end of " + fault.title, fault)] : [],
  ]);
}

// The starts and ends of the operations of anomalies, and of all others if `withOthers` is set.
function operationSteps(withOthers) {
  const ops = run.detail, { strings } = ops, starts = [], ends = [];
  const core = new Set(run.cores.flatMap((one) => one.ops)), impossible = new Set(run.cores.flatMap((one) => one.impossible));
  const noun = document.querySelector("[data-keys]")?.dataset.keys;
  ops.index.forEach((index, op) => {
    if (!withOthers && !core.has(index)) return;
    const key = Array.isArray(ops.key[op]) ? "" : strings[ops.key[op]], server = strings[ops.node[op]];
    const action = strings[ops.action[op]] + (key && ` on ${noun} ${key}`);
    const source = { process: ops.process[op], from: ops.from[op], server };
    const add = (list, at, kind, text) => list.push({ ...newStep(at, "operation", CLIENTS, kind, text, source), isEvidence: core.has(index) });
    add(starts, source.from, "start", `begins ${action} (op ${index})`);
    if (ops.took[op] < 0) return;
    const remark = `(op ${index}${server && " at " + server})${impossible.has(index) ? ": impossible" : ""}`;
    // Durations are rounded up, which must not put an operation after the anomaly that it reveals.
    const end = source.from + ops.took[op], revealed = run.anomalies.find(({ at }) => at === end - 1);
    add(ends, revealed?.at ?? end, OUTCOMES[ops.outcome[op]], `${action} → ${strings[ops.result[op]]} ${remark}`);
  });
  return { starts, ends };
}

const STATUS = { boot: "running", end: "down", paused: "paused", resumed: "running" };

// Gives each node its `versions`: its status and fields after each step that changed them. Unknown fields are null.
function followNodes(steps) {
  const nodes = new Map();
  const nodeOf = (id) => {
    if (!nodes.has(id)) nodes.set(id, { id, names: new Set(), known: null, versions: [{ index: -1, status: "", fields: null }] });
    return nodes.get(id);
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
        node.versions.push({ index, status: lacksStatus ? "" : node.versions.at(-1).status, fields: null });
      }
    }
    if (step.node === null) continue;
    step.copies?.forEach(({ to }) => nodeOf(to));
    const node = nodeOf(step.node), last = node.versions.at(-1);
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

const versionAt = (node, index) => node.versions[lastWhere(node.versions, (version) => version.index <= index)];

// What happens in a step. States and probes are many, so their texts are made on demand.
function stepText(step) {
  const { type, source, before } = step;
  if (!step.text && type === "state") {
    const change = (name) => before ? changeText(before[name], source.fields[name]) : valueText(source.fields[name], true);
    const names = inReadingOrder(step.changes, (name) => change(name).length);
    step.text = step.kind + (names.map((name) => `${name} ${change(name)}`).join("; ") || "no change");
  } else if (!step.text && type === "probe") {
    const { probe, ...fields } = source.probe;
    // Long values, such as hashes, would push the others out of the row.
    const isLong = ([, value]) => valueText(value).length > 15, entries = Object.entries(fields).sort((a, b) => isLong(a) - isLong(b));
    step.text = `event ${probe}` + (entries.length ? ` ${valueText(Object.fromEntries(entries), true)}` : "");
  }
  return printable(step.text);
}

const partyName = (step, id) => id === CLIENTS && step.source?.process !== undefined ? "client " + step.source.process : nameOf(id);

// Who takes part in a step: `n1 → n2 n3`.
function stepParties(step) {
  if (step.node === null) return "";
  const receivers = [...new Set((step.copies ?? []).map(({ to }) => partyName(step, to)))];
  return partyName(step, step.node) + (receivers.length ? " → " + receivers.join(" ") : "");
}

const involves = (step, ids) => ids.has(step.node) || Boolean(step.copies?.some(({ to }) => ids.has(to)));

function buildSteps(events) {
  const traced = traceSteps(events);
  const { starts, ends } = operationSteps(!traced.some(({ type, source }) => type === "request" && source.text));
  const anomalies = run.anomalies.map((one) => newStep(one.at, "anomaly", null, one.name, `${one.name}: ${one.because}`, one));
  // The sort is stable, so at equal times causes come before their effects.
  const steps = faultSteps(events).concat(starts, lateDeliveries(traced), traced, ends, anomalies).sort((a, b) => a.at - b.at);
  steps.forEach((step, index) => { step.index = index; });
  return { steps, nodes: followNodes(steps), traceEnd: micros(events.at(-1)?.at ?? 0) };
}
