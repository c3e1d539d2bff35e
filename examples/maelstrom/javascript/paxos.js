#!/usr/bin/env node
/**
 * Workload lin-kv: a key-value store that is replicated with Multi-Paxos.
 *
 * The rules are those of "Paxos Made Simple" by Lamport. Comments cite the sections of that paper.
 *
 * Each slot of the log is one instance of Paxos. A candidate runs phase 1 once for all slots that it does not know to
 * be chosen, and then leads. The leader runs phase 2 for every request, reads too. Its heartbeats say how many slots
 * are chosen. A node forwards the requests of its clients to the leader, and answers when it has applied their slots.
 * The handlers only change memory. After each batch of messages, `Paxos.flush` syncs the journal once, and then sends.
 *
 * There are no snapshots, so the log grows forever. Any node may start phase 1 at any time, so a partition that blocks
 * only some links can stop progress until it heals.
 *
 * An argument switches on a mistake:
 *
 * - `commit-any-ballot`: a follower takes its own value of a slot as the chosen one, whatever its ballot is (§2.3).
 * - `apply-twice`: a request that is in the log twice takes effect twice.
 * - `skip-first-slot`: a promise omits the first of the slots that the candidate has asked for (§3).
 * - `accept-any-ballot`: an acceptor accepts a proposal although it has promised a higher ballot (§2.2).
 * - `first-value`: a candidate keeps the first value reported for a slot, not the one with the highest ballot (§2.2).
 * - `keep-holes`: a new leader does not fill the holes in the log with no-ops (§3).
 * - `shared-ballots`: a ballot does not depend on the node, so two candidates can use the same ballot (§2.5).
 * - `stale-promises`: a candidate counts promises that answer its earlier ballots (§2.2).
 * - `keep-old-ballot`: a new leader proposes a reported value with the reported ballot instead of its own (§2.2).
 * - `unsaved-promise`: an acceptor saves its accepted values, but not its promise (§2.5). This one needs a crash.
 */

const fs = require("node:fs");
const { Journal } = require("./journal.js");
const node = require("./node.js");

// All times are in milliseconds.
const MIN_ELECTION_TIMEOUT = 300;
const MAX_ELECTION_TIMEOUT = 600;
const HEARTBEAT_INTERVAL = 50;
const FORWARD_INTERVAL = 500;
const REQUEST_TIMEOUT = 5000;

/** How many slots a log may have after its chosen ones (α in §3). No message has more entries than this. */
const WINDOW = 500;

/**
 * @typedef {{type: "read", key: unknown}} Read
 * @typedef {{type: "write", key: unknown, value: unknown}} Write
 * @typedef {{type: "cas", key: unknown, from: unknown, to: unknown}} Cas
 * @typedef {(Read | Write | Cas) & {msg_id: number}} ClientRequest
 * @typedef {{id: string, request: ClientRequest}} Command
 * @typedef {{slot: number, ballot: number, command: Command | null}} Entry A proposal. The command `null` is a no-op.
 * @typedef {{promised: number} | {entry: Entry} | {chosen: number}} Change
 */

/**
 * The messages between nodes.
 *
 * @typedef {{type: "prepare", ballot: number, first_slot: number}} Prepare Phase 1a, for all slots from `first_slot`.
 * @typedef {{type: "promise", ballot: number, entries: Entry[]}} Promised Phase 1b, with the accepted proposals.
 * @typedef {{type: "accept", ballot: number, entries: Entry[]}} Accept Phase 2a.
 * @typedef {{type: "accepted", ballot: number, slots: number[]}} Accepted Phase 2b.
 * @typedef {{type: "reject", ballot: number}} Reject The sender has promised this higher ballot.
 * @typedef {{type: "heartbeat", ballot: number, chosen: number}} Heartbeat All slots below `chosen` are chosen.
 * @typedef {{type: "catch_up", first_slot: number}} CatchUp Asks for chosen entries.
 * @typedef {{type: "learn", entries: Entry[]}} Learn Consecutive chosen entries.
 * @typedef {{type: "forward", command: Command}} Forward Asks the leader to propose a command.
 * @typedef {Prepare | Promised | Accept | Accepted | Reject | Heartbeat | CatchUp | Learn | Forward} PeerMessage
 */

/**
 * @typedef {object} Candidacy
 * @property {Set<string>} promisers
 * @property {Map<number, Entry>} reported For each slot, the reported proposal with the highest ballot.
 */

/**
 * @typedef {object} Leadership
 * @property {number} nextSlot
 * @property {Map<number, {entry: Entry, acceptors: Set<string>}>} proposals The slots after the chosen ones.
 * @property {Entry[]} unsent The proposals of this batch.
 * @property {number} announced The field `chosen` of the last heartbeat.
 * @property {number} heartbeatDeadline
 */

/**
 * @typedef {object} PendingRequest
 * @property {string} client
 * @property {Command} command
 * @property {string | null} forwardedTo
 * @property {number} forwardDeadline
 * @property {number} expiry
 */

/** @param {string} name */
function hasBug(name) {
  return process.argv[2] === name;
}

/** The state machine. */
class Store {
  /** @type {Map<string, unknown>} */
  values = new Map();
  /** @type {Map<string, object>} */
  results = new Map();

  /** @param {Command} command */
  apply({ id, request }) {
    // A request can be forwarded several times, and so be chosen in several slots. It takes effect only once.
    const earlierResult = this.results.get(id);
    if (earlierResult && !hasBug("apply-twice")) return earlierResult;
    const result = this.execute(request);
    this.results.set(id, result);
    return result;
  }

  /**
   * @param {ClientRequest} request
   * @returns {object}
   */
  execute(request) {
    const key = JSON.stringify(request.key);
    if (request.type === "write") {
      this.values.set(key, request.value);
      return { type: "write_ok" };
    }
    if (!this.values.has(key)) return { type: "error", code: 20, text: "key does not exist" };
    const value = this.values.get(key);
    if (request.type === "read") return { type: "read_ok", value };
    if (JSON.stringify(value) !== JSON.stringify(request.from)) {
      return { type: "error", code: 22, text: `the value is ${JSON.stringify(value)}` };
    }
    this.values.set(key, request.to);
    return { type: "cas_ok" };
  }
}

/** The persistent state: the promise, the accepted proposals, and how many of them are chosen. */
class Log {
  /** The highest ballot that this node has seen. For a candidate or a leader, that is its own ballot. */
  promised = 0;
  /** @type {(Entry | undefined)[]} */
  slots = [];
  /** All slots below this one have their chosen values, and never change again. */
  chosen = 0;

  /** @param {string} name */
  constructor(name) {
    /** @type {Journal<Change>} */
    this.journal = new Journal(name, (change) => this.apply(change));
  }

  /**
   * Returns the entries from `start` up to but not including `end`, without the holes.
   *
   * @param {number} start
   * @param {number} end
   */
  entries(start, end) {
    return this.slots.slice(start, end).filter((entry) => entry !== undefined);
  }

  /** @param {Change} change */
  change(change) {
    this.apply(change);
    if ("promised" in change && hasBug("unsaved-promise")) return;
    this.journal.append(change);
  }

  /** @param {Change} change */
  apply(change) {
    if ("promised" in change) this.promised = change.promised;
    else if ("entry" in change) this.slots[change.entry.slot] = change.entry;
    else this.chosen = change.chosen;
  }
}

/** One server: a proposer, an acceptor and a learner. It is a follower unless it has a candidacy or a leadership. */
class Paxos {
  store = new Store();
  applied = 0;
  /** @type {string | null} */
  leader = null;
  /** @type {Candidacy | null} */
  candidacy = null;
  /** @type {Leadership | null} */
  leadership = null;
  /** @type {Map<string, PendingRequest>} The requests of this node's clients, by id. */
  pending = new Map();
  /** @type {{dest: string, body: object}[]} Messages that wait for the next sync. */
  outbox = [];
  electionDeadline = 0;
  catchUpDeadline = 0;

  /**
   * @param {string} me
   * @param {string[]} nodes
   */
  constructor(me, nodes) {
    this.me = me;
    this.nodes = [...nodes].sort();
    this.majority = Math.floor(nodes.length / 2) + 1;
    this.log = new Log(`${me}.journal`);
    this.applyChosen();
    this.resetElectionTimer();
  }

  // Rules for all servers

  /**
   * @param {string} source
   * @param {PeerMessage | ClientRequest} body
   * @returns {void}
   */
  receive(source, body) {
    // A higher ballot in any message is promised at once. A promise only restricts the acceptor, so that is safe.
    if ("ballot" in body && body.ballot > this.log.promised) {
      this.log.change({ promised: body.ballot });
      this.becomeFollower(null);
    }
    switch (body.type) {
      case "prepare":
        return this.onPrepare(source, body);
      case "promise":
        return this.onPromise(source, body);
      case "accept":
        return this.onAccept(source, body);
      case "accepted":
        return this.onAccepted(source, body);
      case "reject":
        return; // Its ballot has already made this node a follower.
      case "heartbeat":
        return this.onHeartbeat(source, body);
      case "catch_up":
        return this.onCatchUp(source, body);
      case "learn":
        return this.onLearn(source, body);
      case "forward":
        return this.onForward(body);
      case "read":
      case "write":
      case "cas":
        return this.onClientRequest(source, body);
      default:
        return this.reply(source, body, { type: "error", code: 10, text: "unknown type of request" });
    }
  }

  tick() {
    if (!this.leadership && performance.now() >= this.electionDeadline) this.startPhase1();
    for (const [id, request] of this.pending) {
      // An expired request gets no answer, because it may still take effect.
      if (performance.now() >= request.expiry) this.pending.delete(id);
      else this.forwardIfDue(request);
    }
  }

  flush() {
    if (this.leadership) this.replicate(this.leadership);
    this.applyChosen();
    // The persistent state is on disk before any message depends on it (§2.5).
    this.log.journal.sync();
    for (const { dest, body } of this.outbox.splice(0)) node.send(this.me, dest, body);
  }

  /**
   * A node handles a message to itself at once. Its own promise and its own proposals are therefore on disk before
   * another node receives them, and it never uses a ballot again after a crash (§2.5).
   *
   * @param {string} dest
   * @param {PeerMessage} body
   */
  send(dest, body) {
    if (dest === this.me) this.receive(this.me, body);
    else this.outbox.push({ dest, body });
  }

  /** @param {PeerMessage} body */
  broadcast(body) {
    for (const dest of this.nodes) this.send(dest, body);
  }

  /** @param {string | null} leader */
  becomeFollower(leader) {
    if (this.leadership || leader) this.resetElectionTimer();
    this.leader = leader;
    this.candidacy = null;
    this.leadership = null;
  }

  resetElectionTimer() {
    // With random timeouts, candidates rarely interrupt each other (§2.4).
    const timeout = MIN_ELECTION_TIMEOUT + Math.random() * (MAX_ELECTION_TIMEOUT - MIN_ELECTION_TIMEOUT);
    this.electionDeadline = performance.now() + timeout;
  }

  // The proposer: phase 1

  startPhase1() {
    this.log.change({ promised: this.nextBallot() });
    this.leader = null;
    this.candidacy = { promisers: new Set(), reported: new Map() };
    this.resetElectionTimer();
    this.broadcast({ type: "prepare", ballot: this.log.promised, first_slot: this.log.chosen });
  }

  nextBallot() {
    if (hasBug("shared-ballots")) return this.log.promised + 1;
    // The nodes take their ballots from disjoint sets (§2.5).
    const round = Math.floor(this.log.promised / this.nodes.length) + 1;
    return round * this.nodes.length + this.nodes.indexOf(this.me);
  }

  /**
   * @param {string} acceptor
   * @param {Promised} promise
   */
  onPromise(acceptor, { ballot, entries }) {
    if (!this.candidacy) return;
    // An earlier promise says nothing about the proposals that the acceptor has accepted since then.
    if (ballot !== this.log.promised && !hasBug("stale-promises")) return;
    const { promisers, reported } = this.candidacy;
    for (const entry of entries) {
      // If a value is chosen in a slot, the proposal with the highest ballot in any majority has that value (§2.2).
      const known = reported.get(entry.slot);
      if (!known || (entry.ballot > known.ballot && !hasBug("first-value"))) reported.set(entry.slot, entry);
    }
    promisers.add(acceptor);
    if (promisers.size >= this.majority) this.becomeLeader(reported);
  }

  /** @param {Map<number, Entry>} reported */
  becomeLeader(reported) {
    const nextSlot = Math.max(this.log.chosen - 1, ...reported.keys()) + 1;
    this.leader = this.me;
    this.candidacy = null;
    this.leadership = { nextSlot, proposals: new Map(), unsent: [], announced: 0, heartbeatDeadline: 0 };
    for (let slot = this.log.chosen; slot < nextSlot; slot++) {
      const entry = reported.get(slot);
      if (entry) {
        // The value may be chosen, so the leader proposes it again, as a proposal of its own ballot (§2.2).
        const ballot = hasBug("keep-old-ballot") ? entry.ballot : this.log.promised;
        this.propose(this.leadership, { slot, ballot, command: entry.command });
      } else if (!hasBug("keep-holes")) {
        // No value is chosen in this slot. The later slots cannot be applied until it has one (§3).
        this.propose(this.leadership, { slot, ballot: this.log.promised, command: null });
      }
    }
  }

  // The proposer: phase 2

  /** @param {Forward} forward */
  onForward({ command }) {
    // The sender repeats a request that is dropped here.
    if (!this.leadership || this.leadership.nextSlot >= this.log.chosen + WINDOW) return;
    this.propose(this.leadership, { slot: this.leadership.nextSlot, ballot: this.log.promised, command });
    this.leadership.nextSlot += 1;
  }

  /**
   * @param {Leadership} leadership
   * @param {Entry} entry
   */
  propose(leadership, entry) {
    leadership.proposals.set(entry.slot, { entry, acceptors: new Set() });
    leadership.unsent.push(entry);
  }

  /**
   * Sends the new proposals. Sends a heartbeat after each interval, and also as soon as more slots are chosen.
   *
   * @param {Leadership} leadership
   */
  replicate(leadership) {
    const ballot = this.log.promised;
    const isDue = performance.now() >= leadership.heartbeatDeadline;
    if (isDue) leadership.heartbeatDeadline = performance.now() + HEARTBEAT_INTERVAL;

    const unsent = leadership.unsent.splice(0);
    for (const dest of this.nodes) {
      // After each interval, the leader also repeats the proposals that may be lost.
      const entries = isDue ? this.unacceptedBy(leadership, dest) : unsent;
      if (entries.length > 0) this.send(dest, { type: "accept", ballot, entries });
    }
    if (isDue || this.log.chosen > leadership.announced) {
      leadership.announced = this.log.chosen;
      this.broadcast({ type: "heartbeat", ballot, chosen: this.log.chosen });
    }
  }

  /**
   * @param {Leadership} leadership
   * @param {string} acceptor
   */
  unacceptedBy({ proposals }, acceptor) {
    return [...proposals.values()].filter(({ acceptors }) => !acceptors.has(acceptor)).map(({ entry }) => entry);
  }

  /**
   * @param {string} acceptor
   * @param {Accepted} accepted
   */
  onAccepted(acceptor, { ballot, slots }) {
    if (!this.leadership || ballot !== this.log.promised) return;
    const { proposals } = this.leadership;
    for (const slot of slots) proposals.get(slot)?.acceptors.add(acceptor);
    // A value is chosen when a majority has accepted it in one ballot (§2.2). A slot waits for all earlier slots.
    let chosen = this.log.chosen;
    while ((proposals.get(chosen)?.acceptors.size ?? 0) >= this.majority) {
      proposals.delete(chosen);
      chosen += 1;
    }
    this.advanceChosen(chosen);
  }

  // The acceptor

  /**
   * @param {string} candidate
   * @param {Prepare} prepare
   */
  onPrepare(candidate, { ballot, first_slot: firstSlot }) {
    if (ballot < this.log.promised) {
      this.reject(candidate);
      return;
    }
    // A candidate that is far behind would need a large promise, and gets none. In any majority, the node with the
    // most chosen slots passes this check, because no log is more than a window longer than its chosen part.
    if (this.log.slots.length > firstSlot + WINDOW) return;
    this.resetElectionTimer();
    const start = hasBug("skip-first-slot") ? firstSlot + 1 : firstSlot;
    this.send(candidate, { type: "promise", ballot, entries: this.log.entries(start, this.log.slots.length) });
  }

  /**
   * @param {string} leader
   * @param {Accept} accept
   */
  onAccept(leader, { ballot, entries }) {
    // An acceptor accepts a proposal unless it has promised a higher ballot (§2.2).
    if (ballot < this.log.promised && !hasBug("accept-any-ballot")) {
      this.reject(leader);
      return;
    }
    // A node that is far behind must catch up first.
    const accepted = entries.filter(({ slot }) => slot < this.log.chosen + WINDOW);
    for (const entry of accepted) {
      if (entry.slot >= this.log.chosen) this.log.change({ entry });
    }
    if (accepted.length > 0) this.send(leader, { type: "accepted", ballot, slots: accepted.map(({ slot }) => slot) });
  }

  /** @param {string} proposer */
  reject(proposer) {
    this.send(proposer, { type: "reject", ballot: this.log.promised });
  }

  // The learner

  /**
   * @param {string} leader
   * @param {Heartbeat} heartbeat
   */
  onHeartbeat(leader, heartbeat) {
    if (heartbeat.ballot < this.log.promised) {
      this.reject(leader);
      return;
    }
    if (leader === this.me) return;
    this.becomeFollower(leader);
    let chosen = this.log.chosen;
    while (chosen < heartbeat.chosen && this.hasProposal(chosen, heartbeat.ballot)) chosen += 1;
    this.advanceChosen(chosen);
    if (chosen < heartbeat.chosen && performance.now() >= this.catchUpDeadline) this.catchUp(leader);
  }

  /**
   * A leader proposes only one value for a slot. A value from another ballot may differ from the chosen one (§2.3).
   *
   * @param {number} slot
   * @param {number} ballot
   */
  hasProposal(slot, ballot) {
    const entry = this.log.slots[slot];
    return entry !== undefined && (entry.ballot === ballot || hasBug("commit-any-ballot"));
  }

  /** @param {string} peer */
  catchUp(peer) {
    this.catchUpDeadline = performance.now() + HEARTBEAT_INTERVAL;
    this.send(peer, { type: "catch_up", first_slot: this.log.chosen });
  }

  /**
   * @param {string} follower
   * @param {CatchUp} request
   */
  onCatchUp(follower, { first_slot: firstSlot }) {
    const entries = this.log.entries(firstSlot, Math.min(firstSlot + WINDOW, this.log.chosen));
    if (entries.length > 0) this.send(follower, { type: "learn", entries });
  }

  /**
   * @param {string} peer
   * @param {Learn} learn
   */
  onLearn(peer, { entries }) {
    // A proposer learns only from its own ballot. Otherwise its heartbeats could confirm a proposal that has lost.
    if (this.candidacy || this.leadership) return;
    const missing = entries.filter(({ slot }) => slot >= this.log.chosen);
    if (missing[0]?.slot !== this.log.chosen) return;
    for (const entry of missing) this.log.change({ entry });
    this.advanceChosen(this.log.chosen + missing.length);
    if (entries.length === WINDOW) this.catchUp(peer);
  }

  /** @param {number} chosen */
  advanceChosen(chosen) {
    if (chosen > this.log.chosen) this.log.change({ chosen });
  }

  applyChosen() {
    // Every server applies the chosen commands in the order of their slots (§3).
    for (const { command } of this.log.entries(this.applied, this.log.chosen)) {
      if (!command) continue;
      const result = this.store.apply(command);
      const request = this.pending.get(command.id);
      if (request) this.reply(request.client, command.request, result);
      this.pending.delete(command.id);
    }
    this.applied = this.log.chosen;
  }

  // Clients

  /**
   * @param {string} client
   * @param {ClientRequest} request
   */
  onClientRequest(client, request) {
    const id = `${client}/${request.msg_id}`;
    if (this.pending.has(id)) return;
    // Error 11 promises that the request has no effect. A write or a cas waits instead, since it may have a duplicate.
    if (!this.leader && request.type === "read") {
      this.reply(client, request, { type: "error", code: 11, text: "no leader is known" });
      return;
    }
    const expiry = performance.now() + REQUEST_TIMEOUT;
    const pending = { client, command: { id, request }, forwardedTo: null, forwardDeadline: 0, expiry };
    this.pending.set(id, pending);
    this.forwardIfDue(pending);
  }

  /**
   * Forwards a request to each new leader, and again after each interval, because the message may be lost.
   *
   * @param {PendingRequest} request
   */
  forwardIfDue(request) {
    if (!this.leader) return;
    if (request.forwardedTo === this.leader && performance.now() < request.forwardDeadline) return;
    request.forwardedTo = this.leader;
    request.forwardDeadline = performance.now() + FORWARD_INTERVAL;
    this.send(this.leader, { type: "forward", command: request.command });
  }

  /**
   * @param {string} client
   * @param {ClientRequest} request
   * @param {object} result
   */
  reply(client, request, result) {
    this.outbox.push({ dest: client, body: { ...result, in_reply_to: request.msg_id } });
  }
}

function main() {
  const source = fs.readFileSync(__filename, "utf8");
  const mistakes = [...source.matchAll(/^ \* - `(.+?)`/gm)].map((match) => match[1]);
  const mistake = process.argv[2];
  if (mistake !== undefined && !mistakes.includes(mistake)) {
    process.stderr.write(`paxos.js: unknown mistake \`${mistake}\`; choose from ${mistakes.join(", ")}\n`);
    process.exit(1);
  }
  node.run((me, nodes) => new Paxos(me, nodes));
}

main();
