// Decides which steps a reader sees first. These rules know no protocol, and only hide what a checkbox brings back.
// They use the fields of events and the order of steps. Texts are only compared with each other.
const HEARTBEAT = /heart-?beat|keep-?alive|\b(ping|pong)\b/i;
const LEADING = /^(leader|leading|primary|active)\b/;
// A kind of step is routine if a node takes it more than twice in each second of the trace, and more often than this.
const RARE = 20;
// The first message of a kind after this much silence is not routine, in µs.
const SILENCE = 1e6;
// How many steps are unfolded before an anomaly, and before the end of each of its operations.
const CONTEXT = 10;

/** @param {{ fields: Fields | null }} version */
const isLeading = (version) => typeof version.fields?.role === "string" && LEADING.test(version.fields.role);

/**
 * Removes the numbers of a name or text, such as ports, keys and counters.
 * @param {string} text
 */
const withoutNumbers = (text) => text.replace(/\d+/g, "");

/**
 * Finds the messages that a node sends on a timer without changing its state, and the replies that are sent without
 * a change either.
 * @param {Step[]} steps @param {NodeHistory[]} nodes
 */
function findPeriodic(steps, nodes) {
  /** @type {Set<Step>} */
  const periodic = new Set();
  // For each node that describes its state: when its timer fired, and who awaits a reply to a periodic message.
  const causes = new Map(nodes.filter(({ names }) => names.size).map(({ id }) => [id, { timerAt: -Infinity, waiting: new Set() }]));
  for (const step of steps) {
    const own = causes.get(step.node ?? "");
    if (own && step.type === "timer") own.timerAt = step.at;
    if (own && step.type === "state") Object.assign(own, { timerAt: -Infinity, waiting: new Set() });
    const isOnTimer = own && step.type === "message" && step.at - own.timerAt <= BROADCAST;
    const isReply = own && step.type === "message" && step.copies.every(({ to }) => own.waiting.delete(to));
    if (isOnTimer || isReply) periodic.add(step);
    for (const { to } of step.copies.filter(({ isLost }) => !isLost)) {
      const receiver = causes.get(to);
      if (!receiver) continue;
      receiver.timerAt = -Infinity;
      if (isOnTimer) receiver.waiting.add(step.node); else receiver.waiting.delete(step.node);
    }
  }
  return periodic;
}

/**
 * A heartbeat is a message that has such a name, or that repeats the last one of its kind on its link. A periodic
 * message may repeat it with other numbers, since protocols often count their rounds.
 * A message is never a heartbeat if its fate is new, or if the receiver's next step changes its state.
 * @param {Step[]} steps @param {NodeHistory[]} nodes
 */
function markHeartbeats(steps, nodes) {
  const periodic = findPeriodic(steps, nodes);
  /** @type {Map<string, { text: string, fate: string }>} By link and kind. */
  const previous = new Map();
  /** @type {Map<string | null, Step>} */
  const inputs = new Map();
  /** @type {Map<string | null, Step>} */
  const timers = new Map();
  for (const step of steps) {
    const { type, node, source } = step;
    if (step.isTrailOnly) continue;
    const input = inputs.get(node), timer = timers.get(node);
    if (type === "message") {
      const isNamed = HEARTBEAT.test(step.kind), { text = "" } = source;
      /** @param {string} earlier */
      const isRepeated = (earlier) => periodic.has(step) ? withoutNumbers(earlier) === withoutNumbers(text) : earlier === text;
      let repeats = isNamed || text !== "";
      for (const { to, fate } of step.copies) {
        const key = `${node} ${to} ${step.kind}`, last = previous.get(key);
        repeats &&= last?.fate === fate && (isNamed || isRepeated(last.text));
        previous.set(key, { text, fate });
      }
      step.isHeartbeat = repeats || Boolean(source.transport);
    } else if (type === "delivery") step.isHeartbeat = source.isHeartbeat;
    else if (type === "state" && input && step.at - input.at < LATE) input.isHeartbeat = false;
    inputs.delete(node);
    step.copies.forEach(({ to, isLost }) => isLost || inputs.set(to, step));

    // A timer counts as a heartbeat unless its node then does something else.
    if (type === "timer") {
      step.isHeartbeat = true;
      if (!HEARTBEAT.test(step.kind)) timers.set(node, step);
    } else if (!step.isHeartbeat && timer && step.at - timer.at <= BROADCAST) timer.isHeartbeat = false;
  }
}

/**
 * The kinds to which a step belongs; none if it is never routine.
 * @param {Step} step
 */
function kindsOf(step) {
  switch (step.type) {
    case "state": return step.source.full ? [] : step.changes;
    case "probe": return step.kind === "leader" ? [] : ["probe " + step.kind];
    case "message": case "delivery": return [`${step.type} ${withoutNumbers(step.kind)}`];
    case "request": case "answer": case "operation": case "timer": case "durable": return [step.type];
    default: return [];
  }
}

/** @param {Step[]} steps @param {NodeHistory[]} nodes */
function markRoutine(steps, nodes) {
  /** @type {Map<string, { count: number, seen: Map<string | boolean, number> }>} By node and kind. */
  const tallies = new Map();
  const talliesOf = steps.map((step) => kindsOf(step).map((kind) => {
    const key = `${step.type === "answer" ? CLIENTS : step.node} ${kind}`;
    const tally = tallies.get(key) ?? { count: 0, seen: new Map() };
    tallies.set(key, tally);
    tally.count += Number(!step.isHeartbeat);
    return tally;
  }));
  const rare = Math.max(RARE, 2 * new Set(steps.map(({ at }) => Math.floor(at / 1e6))).size);
  const described = new Set(nodes.filter(({ names }) => names.size).map(({ id }) => id));
  steps.forEach((step, index) => {
    const own = talliesOf[index];
    step.isRoutine = own.length > 0 && !step.isEvidence && own.every((tally) => tally.count > rare);
    // Probes mostly repeat what the state of their node shows.
    if (step.type === "probe" && described.has(step.node)) step.isRoutine = true;
    if (step.type === "answer") {
      // The first failure of an outage stands out, and so does the first success after it.
      const isOk = step.kind === "ok";
      if (step.at - (own[0].seen.get(isOk) ?? -Infinity) > SILENCE) step.isRoutine = false;
      own[0].seen.set(isOk, step.at);
    }
    if (step.type !== "message") return;
    for (const { to, isLost } of step.copies) {
      const key = isLost ? "lost for " + to : "delivered";
      if (step.at - (own[0].seen.get(key) ?? -Infinity) > SILENCE && !step.source.transport) step.isRoutine = step.isHeartbeat = false;
      own[0].seen.set(key, step.at);
    }
  });
  // Steps are folded into the row after them, so there must be one.
  const last = steps.findLast((step) => !step.isHeartbeat && !step.isTrailOnly);
  if (last) last.isRoutine = false;
}

/**
 * Unfolds what the nodes of an anomaly did just before it, and the calls around a message that a fault has hit.
 * @param {Step[]} steps @param {NodeHistory[]} nodes
 */
function unfoldEvidence(steps, nodes) {
  /** @param {Step} start @param {number} direction @param {(step: Step) => boolean} wanted */
  const unfold = (start, direction, wanted, since = 0) => {
    for (let i = start.index + direction, left = CONTEXT; left > 0 && steps[i]?.at >= since; i += direction) {
      if (!wanted(steps[i])) continue;
      steps[i].isRoutine = steps[i].isHeartbeat = false;
      left--;
    }
  };
  /** @param {Step} step */
  const isOfClient = (step) => step.type === "request" || step.type === "answer";
  /** @param {Step} step */
  const isInternal = (step) => !isOfClient(step) && !step.isHeartbeat && !step.isTrailOnly;
  for (const step of steps) {
    const { type, source } = step;
    if (type === "anomaly" && source.from === source.at) {
      // A violated invariant has the time of the probe that shows it, and a crash has the time of the end.
      const last = steps.findLast((other) => other.at === step.at && (other.type === "probe" || other.type === "end"));
      const ids = new Set([last?.node ?? null]);
      unfold(step, -1, (other) => isInternal(other) && (!last || involves(other, ids)));
    } else if (type === "intercepted" && ["hit", "followed"].includes(step.kind)) {
      const caller = new Set([source.reply ? source.link.to : source.link.from]);
      /** @param {Step} other */
      const isCall = (other) => other.type === "message" && !other.source.transport && involves(other, caller);
      for (const direction of [-1, 1]) unfold(step, direction, isCall);
    } else if (type === "operation" && step.isEvidence && step.kind !== "start") {
      // Earlier attempts were refused, so the last one matters.
      let since = source.from;
      for (let i = step.index; steps[i]?.at >= since; i--) {
        const other = steps[i];
        if (!isOfClient(other) || other.source.process !== source.process) continue;
        // The client may send its next request at once.
        if (other.type === "request" && other.at >= step.at - 1) continue;
        Object.assign(other, { isEvidence: true, isRoutine: false });
        if (other.type === "request") since = other.at + 1;
      }
      const ids = new Set(nodes.map(({ id }) => id).filter((id) => nameOf(id) === source.server));
      unfold(step, -1, (other) => isInternal(other) && involves(other, ids), since);
    }
  }
}

/**
 * The periods in which the state of a node says that it leads, and the steps at which a node becomes the leader.
 * @param {Step[]} steps @param {NodeHistory[]} nodes
 */
function findLeaders(steps, nodes) {
  const periods = [];
  for (const node of nodes) {
    /** @type {Model["periods"][number] | null} */
    let open = null;
    for (const version of node.versions) {
      if (isLeading(version) === Boolean(open)) continue;
      if (open) open.to = steps[version.index].at;
      open = open ? null : { step: steps[version.index], node: node.id, to: run.end };
      if (open) periods.push(open);
    }
  }
  periods.sort((a, b) => a.step.index - b.step.index);
  // The first state after a gap is no change. Probes remain in gaps, and programs have only probes.
  const changes = periods.map(({ step }) => step).filter((step) => step.before);
  /** @param {Step} probe */
  const isKnown = (probe) => changes.some(({ node, at }) => node === probe.node && Math.abs(at - probe.at) < SILENCE / 4);
  const probes = steps.filter((step) => step.type === "probe" && step.kind === "leader" && !isKnown(step));
  return { periods, changes: [...changes, ...probes].sort((a, b) => a.index - b.index) };
}

/**
 * The steps to which a reader can jump, and the one at which the page opens.
 * @param {Step[]} steps @param {Step[]} leaders
 */
function findMoments(steps, leaders) {
  const fault = steps.filter(({ type }) => type === "fault" || type === "intercepted");
  const anomaly = steps.filter((step) => step.type === "anomaly" || (step.type === "operation" && step.isEvidence && step.kind !== "start"));
  /** @param {Step} step */
  const predecessor = (step) => leaders.findLast(({ index, node }) => index < step.index && roleOf(node) === roleOf(step.node));
  const failover = leaders.find((step) => step.at >= (fault[0]?.at ?? 0) && (predecessor(step) ?? step).node !== step.node);
  leaders.forEach((step) => { step.isRoutine = false; });
  const first = anomaly.find(({ source }) => source === run.anomalies[0]);
  const opening = first ?? anomaly.at(-1) ?? failover ?? fault[0] ?? leaders[0] ?? steps[0];
  return { moments: { anomaly, leader: leaders, fault }, opening };
}

/** @param {Pick<Model, "steps" | "nodes" | "traceEnd">} built @returns {Model} */
function outline({ steps, nodes, traceEnd }) {
  markHeartbeats(steps, nodes);
  markRoutine(steps, nodes);
  unfoldEvidence(steps, nodes);
  const { periods, changes } = findLeaders(steps, nodes);
  return { steps, nodes, traceEnd, periods, gaps: steps.filter((step) => step.type === "gap"), ...findMoments(steps, changes) };
}
