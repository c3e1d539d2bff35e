//! A primary with the authoritative log: it activates its replicas, and then orders the writes (3.1).

use rashomon_core::NodeId;
use rashomon_core::rpc::RequestId;
use rashomon_kit::kv::{Answer, Command};
use tracing::info;

use super::bugs::{LEASE_BOUND_CLEARED, REQUEST_IDS_TRIMMED};
use super::lease::Lease;
use super::osd::Group;
use super::peer::Peer;
use super::protocol::{Body, Change, Cx, Entry, Message, Op, Outcome, Probe, Version};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The replicas get the log.
    Activating,
    /// The primary waits for `min-size` complete copies, and for the end of earlier leases.
    Peered,
    /// The replicas record that the interval has started.
    Starting,
    Active {
        clean: bool,
    },
}

/// An answer that waits until a position is committed.
#[derive(Debug)]
struct Waiting {
    gateway: NodeId,
    tag: u64,
    answer: Answer,
    position: u64,
}

#[derive(Debug)]
pub(super) struct Primary {
    phase: Phase,
    peers: Vec<Peer>,
    /// The number of ticks until the leases of earlier intervals have expired.
    wait: u32,
    /// The number of ticks until backfills should end.
    backfill_ticks: u32,
    /// The position up to which the whole acting set has the log.
    pub(super) committed: u64,
    waiting: Vec<Waiting>,
    pub(super) lease: Lease,
}

/// Executes a command. Returns its answer and the new value of the object.
fn execute(command: &Command, old: Option<i64>) -> (Answer, Option<i64>) {
    match *command {
        Command::Write { value, .. } => (Answer::Written, Some(value)),
        Command::Cas { from, to, .. } if from == old => (Answer::Swapped, Some(to)),
        Command::Increment { delta, .. } => (Answer::Added, Some(old.unwrap_or(0).saturating_add(delta))),
        // Gateways refuse deletes, and commands for sets.
        Command::Cas { .. } | Command::Delete { .. } | Command::Add { .. } => (Answer::Mismatch(old), old),
    }
}

impl Primary {
    pub(super) fn new(peers: Vec<Peer>, group: &mut Group<'_>, cx: &mut Cx<'_>) -> Primary {
        let wait =
            if cx.has(LEASE_BOUND_CLEARED) { std::mem::take(group.lease_bound) } else { *group.lease_bound };
        let mut primary = Primary {
            phase: Phase::Activating,
            peers,
            wait,
            backfill_ticks: group.map.config.backfill_ticks,
            committed: 0,
            waiting: Vec::new(),
            lease: Lease::default(),
        };
        primary.advance(group, cx);
        primary
    }

    pub(super) fn is_active(&self) -> bool {
        matches!(self.phase, Phase::Active { .. })
    }

    /// The number of complete copies, once all are activated.
    fn complete(&self) -> usize {
        1 + self.peers.iter().filter(|peer| !peer.progress.is_incomplete).count()
    }

    /// Handles a message for the group. Requests that the primary cannot accept now are dropped, and their
    /// gateways repeat them.
    pub(super) fn on_message(&mut self, from: NodeId, body: Body, group: &mut Group<'_>, cx: &mut Cx<'_>) {
        match body {
            Body::Op { tag, op: Op::Read(key) } if self.is_active() => {
                self.lease.read(from, tag, key, group, cx);
            }
            Body::Op { tag, op: Op::Write(request, command) } if self.is_active() => {
                if self.waiting.len() < cx.limit(64, 8)
                    && self.waiting.iter().all(|waiting| waiting.tag != tag)
                    && let Some((answer, position)) = self.write(request, &command, group, cx)
                {
                    self.waiting.push(Waiting { gateway: from, tag, answer, position });
                    self.advance(group, cx);
                }
            }
            Body::Stored { count, progress } => {
                self.peers
                    .iter_mut()
                    .filter(|peer| peer.osd == from)
                    .for_each(|peer| peer.on_stored(count, progress));
                self.advance(group, cx);
            }
            Body::Granted(number) => self.lease.on_granted(from, number, group, cx),
            _ => {}
        }
    }

    /// Logs a write unless it has run before. Returns its answer and position; `None` if its session has
    /// moved on.
    fn write(
        &mut self,
        request: RequestId,
        command: &Command,
        group: &mut Group<'_>,
        cx: &mut Cx<'_>,
    ) -> Option<(Answer, u64)> {
        let replica = group.replica();
        if let Some((last, answer, position)) =
            replica.last_request(request.session).filter(|(last, ..)| *last >= request)
        {
            return (last == request).then_some((answer, position));
        }
        let (key, position) = (command.key().to_owned(), replica.progress.head.1 + 1);
        let (answer, value) = execute(command, replica.read(&key, position));
        let version = Version(group.interval.first, position);
        let mut changes = vec![Change::Append(Entry { version, request, answer, key, value })];
        // A backfill copies the objects as of the tail, so the log must not be trimmed until the whole
        // backfill is queued.
        let to = self.committed.saturating_sub(group.map.config.log_length);
        if to > replica.tail.1 && self.peers.iter().all(|peer| peer.backfill.is_empty()) {
            changes.push(Change::Trim { to, keeps_requests: !cx.has(REQUEST_IDS_TRIMMED) });
        }
        self.replicate(changes, group, cx);
        Some((answer, position))
    }

    fn replicate(&mut self, changes: Vec<Change>, group: &mut Group<'_>, cx: &mut Cx<'_>) {
        self.peers.iter_mut().for_each(|peer| peer.queue.extend(changes.iter().cloned()));
        group.change(changes, cx);
    }

    pub(super) fn tick(&mut self, group: &mut Group<'_>, cx: &mut Cx<'_>) {
        self.wait = self.wait.saturating_sub(1);
        self.backfill_ticks = self.backfill_ticks.saturating_sub(1);
        // A backfill that the group waits for runs at full speed.
        let ticks = if self.complete() < group.map.config.min_size { 1 } else { self.backfill_ticks };
        for peer in &mut self.peers {
            peer.tick();
            if self.phase != Phase::Activating {
                peer.continue_backfill(ticks);
            }
        }
        self.lease.ask(group, cx);
        self.advance(group, cx);
    }

    /// Advances the phase and the commit position as far as the replicas' acknowledgements allow, and sends
    /// the queued changes.
    fn advance(&mut self, group: &mut Group<'_>, cx: &mut Cx<'_>) {
        let (interval, config) = (group.interval.first, &group.map.config);
        let complete = self.complete();
        if self.phase == Phase::Activating
            && self.peers.iter().all(|peer| peer.progress.activated == interval)
        {
            group.change(vec![Change::Activate(interval)], cx);
            self.phase = Phase::Peered;
        }
        if self.phase == Phase::Peered && complete >= config.min_size && self.wait == 0 {
            self.replicate(vec![Change::Start(interval)], group, cx);
            self.phase = Phase::Starting;
        }
        if group.replica().progress.started == interval
            && self.peers.iter().all(|peer| peer.progress.started == interval)
        {
            let clean = complete == config.size;
            if self.phase != (Phase::Active { clean }) {
                self.phase = Phase::Active { clean };
                info!("group {} is active in interval {interval} with {complete} complete copies", group.id);
                cx.probe(Probe::Active { group: group.id, interval, clean });
            }
            self.commit(group, cx);
        }
        self.peers.iter_mut().for_each(|peer| peer.flush(group, cx));
    }

    fn commit(&mut self, group: &Group<'_>, cx: &mut Cx<'_>) {
        let replica = group.replica();
        let committed =
            self.peers.iter().map(|peer| peer.progress.head.1).fold(replica.progress.head.1, u64::min);
        let open = replica.log.iter().skip(self.committed.saturating_sub(replica.tail.1) as usize);
        for Entry { version, .. } in open.take_while(|entry| entry.version.1 <= committed) {
            cx.probe(Probe::Commit { group: group.id, version: *version });
        }
        self.committed = committed;
        for Waiting { gateway, tag, answer, .. } in
            self.waiting.extract_if(.., |waiting| waiting.position <= committed)
        {
            cx.send(gateway, Message::Done { tag, outcome: Outcome::Write(answer) });
        }
    }

    pub(super) fn describe(&self) -> String {
        let phase = match self.phase {
            Phase::Activating => "activating",
            Phase::Peered if self.wait > 0 => "waiting for old leases",
            Phase::Peered => "peered",
            Phase::Starting => "starting",
            Phase::Active { clean: true } => "active+clean",
            Phase::Active { clean: false } => "active+degraded",
        };
        format!("primary, {phase}, committed {}, {}", self.committed, self.lease.describe())
    }
}
