//! Finds out from the writes of clients whether a system has reacted to a fault.
//!
//! Any successful write is not enough: it may belong to a shard that the fault did not affect. If each key
//! has an *owner*, the one node that acknowledges its writes, the reaction is that another node takes over
//! the keys of a failed owner. If any node accepts any write, the reaction is that a stalled key is written
//! again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_core::{NodeId, Time};

/// Maximum number of keys that are tracked.
const MAX_KEYS: usize = 1024;
/// A key has stalled if its writes did not succeed for this long.
const STALL: Duration = Duration::from_millis(150);
/// Number of successful writes, or else the time, after which a fault has stalled no key.
const SAMPLE: (u32, Duration) = (8, Duration::from_secs(1));
/// A system has shards if its writes switch between nodes this often, and at least once in so many writes.
const SWITCHES: (u64, u64) = (3, 200);

/// A write of a client.
#[derive(Clone, Copy, Debug)]
pub struct Write<'a> {
    /// The key; empty for an operation without a single key.
    pub key: &'a str,
    /// When the client sent the write.
    pub invoked: Time,
    /// The node that the client asked first.
    pub first: NodeId,
}

/// The state of the keys under the active faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Keys {
    /// Some keys are stalled, or it is too early to know.
    Stalled,
    Resumed,
    Unaffected,
}

#[derive(Debug, Default)]
pub(super) struct Stalls {
    /// The node that acknowledged the latest write of each key, and when that write was invoked.
    writers: BTreeMap<String, (NodeId, Time)>,
    /// Whether a node passed a client on to another node before the first fault.
    redirects: bool,
    /// How often a key stayed at its node, and how often it moved although no fault had hit that node.
    stays: u64,
    moves: u64,
    /// The node of the latest write, the number of writes, and how often the node changed without a fault.
    last: Option<NodeId>,
    writes: u64,
    switches: u64,
    /// The nodes that a fault of this trial has hit, and whose keys were not taken over.
    suspects: BTreeSet<NodeId>,
    period: Period,
}

/// The time since the set of unavailable nodes last changed.
#[derive(Debug, Default)]
struct Period {
    start: Time,
    hit: BTreeSet<NodeId>,
    /// The owners at the start, and their successors.
    owners: Vec<NodeId>,
    /// The first and the last write of each key since its last success.
    waiting: BTreeMap<String, (Time, Time)>,
    /// Number of successes at available nodes, and when the latest one was invoked.
    successes: u32,
    latest: Time,
    has_resumed: bool,
    has_new_leader: bool,
}

impl Stalls {
    /// Whether each key has one node that acknowledges its writes.
    pub(super) fn has_owners(&self) -> bool {
        self.redirects && self.moves * 10 <= self.stays
    }

    fn has_many_writers(&self) -> bool {
        self.switches >= SWITCHES.0 && self.switches * SWITCHES.1 >= self.writes
    }

    /// The nodes that own keys.
    pub(super) fn owners(&self) -> Vec<NodeId> {
        let others = self.writers.values().map(|(node, _)| *node).filter(|_| self.has_many_writers());
        let all: BTreeSet<NodeId> = others.chain(self.last).collect();
        all.into_iter().filter(|_| self.has_owners()).collect()
    }

    /// Whether one of several owners has acknowledged no write since the last fault.
    pub(super) fn has_idle_shard(&self) -> bool {
        let serves =
            |owner| self.writers.values().any(|(node, at)| *node == owner && *at > self.period.start);
        self.has_many_writers() && !self.owners().into_iter().all(serves)
    }

    pub(super) fn begin_trial(&mut self) {
        self.suspects.clear();
    }

    /// Records which nodes are unavailable from `start` on.
    pub(super) fn set_hit(&mut self, start: Time, hit: BTreeSet<NodeId>) {
        self.suspects.extend(hit.difference(&self.period.hit));
        self.period = Period { start, hit, owners: self.owners(), ..Period::default() };
    }

    /// Records that the leader of the whole system was replaced. Any successful write is then a reaction.
    pub(super) fn observe_new_leader(&mut self) {
        self.period.has_new_leader = true;
        self.period.successes = 0;
    }

    pub(super) fn sent(&mut self, Write { key, invoked, first }: Write<'_>) {
        let Period { start, hit, waiting, .. } = &mut self.period;
        // A write to an unavailable node fails whatever its key is.
        if invoked > *start && !hit.contains(&first) {
            waiting.entry(key.to_owned()).or_insert((invoked, invoked)).1 = invoked;
            forget_oldest(waiting);
        }
    }

    /// Handles a write that `node` has acknowledged. Returns whether it shows the failover of an owner.
    pub(super) fn acknowledged(&mut self, now: Time, write: Write<'_>, node: NodeId) -> bool {
        let period = &mut self.period;
        if write.invoked <= period.start || period.hit.contains(&node) {
            return false;
        }
        self.redirects |= period.start == Time::ZERO && write.first != node;
        let was_stalled =
            period.waiting.remove(write.key).is_some_and(|(first, _)| now.since(first) >= STALL);
        period.has_resumed |= was_stalled;
        (period.successes, period.latest) = (period.successes + 1, period.latest.max(write.invoked));

        // A workload retires keys that fail, so a successor may see only new keys.
        let is_successor = !period.owners.contains(&node) && was_stalled;
        let failed = period
            .owners
            .iter()
            .copied()
            .find(|owner| is_successor && period.hit.contains(owner) && self.suspects.contains(owner));
        let previous = self.writers.insert(write.key.to_owned(), (node, write.invoked));
        forget_oldest(&mut self.writers);
        let last = self.last.replace(node);
        self.writes += 1;
        // A fault at other nodes can also cause an election, so the first write after it shows no shard.
        if period.successes > 1 && last.is_some_and(|last| last != node && !self.suspects.contains(&last)) {
            self.switches += 1;
        }
        let is_sole_owner =
            !self.has_many_writers() && last.is_some_and(|last| self.suspects.contains(&last));
        let old = if is_sole_owner { last } else { previous.map(|(old, _)| old).or(failed) };
        old.is_some_and(|old| self.pass_keys(old, node))
    }

    /// Records that `new` has written a key of `old`. Returns whether that is a failover.
    fn pass_keys(&mut self, old: NodeId, new: NodeId) -> bool {
        if old == new {
            self.stays += 1;
            return false;
        }
        let is_failover = self.suspects.remove(&old);
        self.moves += u64::from(!is_failover);
        if self.has_owners() {
            self.writers.values_mut().filter(|(node, _)| *node == old).for_each(|(node, _)| *node = new);
            self.period.owners.push(new);
        }
        is_failover && self.has_owners()
    }

    /// The state of the keys. `request` is the timeout of clients.
    pub(super) fn keys(&self, request: Duration) -> Keys {
        let Period { start, hit, owners, waiting, successes, latest, has_resumed, has_new_leader } =
            &self.period;
        let failed: Vec<_> = owners.iter().filter(|owner| hit.contains(owner)).collect();
        if self.has_owners() && !failed.is_empty() {
            let is_replaced = failed.iter().any(|owner| !self.suspects.contains(owner));
            return if is_replaced { Keys::Resumed } else { Keys::Stalled };
        }
        // An older failure may belong to a key that is no longer in use.
        let is_stalled = |(first, last): &(Time, Time)| first < latest && latest.since(*last) < request * 2;
        let is_sampled = *successes >= SAMPLE.0 || latest.since(*start) >= SAMPLE.1;
        if *has_resumed || *has_new_leader && *successes > 0 {
            Keys::Resumed
        } else if !is_sampled || waiting.values().any(is_stalled) {
            Keys::Stalled
        } else if waiting.values().any(|(first, _)| first < latest) {
            Keys::Resumed
        } else {
            Keys::Unaffected
        }
    }
}

/// Drops the older half of a map that has too many keys.
fn forget_oldest<T>(keys: &mut BTreeMap<String, (T, Time)>) {
    if keys.len() > MAX_KEYS {
        let mut times: Vec<Time> = keys.values().map(|(_, at)| *at).collect();
        let median = *times.select_nth_unstable(MAX_KEYS / 2).1;
        keys.retain(|_, (_, at)| *at > median);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Clients {
        stalls: Stalls,
        now: Time,
        failovers: u32,
    }

    impl Clients {
        /// Writes three keys through n2 for a while. `nodes` has the node that acknowledges each key, or 0.
        fn write(&mut self, nodes: [u16; 3]) -> Keys {
            for (key, node) in ["a", "b", "c"].into_iter().zip(nodes).cycle().take(60) {
                self.now = self.now + Duration::from_millis(10);
                let write = Write { key, invoked: self.now, first: NodeId(2) };
                self.stalls.sent(write);
                self.failovers +=
                    u32::from(node > 0 && self.stalls.acknowledged(self.now, write, NodeId(node)));
            }
            self.stalls.keys(Duration::from_secs(1))
        }

        fn with_fault_at_n1(nodes: [u16; 3]) -> Clients {
            let mut clients = Clients::default();
            clients.write(nodes);
            clients.stalls.set_hit(clients.now, [NodeId(1)].into());
            clients
        }
    }

    #[test]
    fn only_the_successor_of_a_failed_owner_is_a_reaction() {
        let mut clients = Clients::with_fault_at_n1([1, 1, 2]);
        for nodes in [[1, 1, 2], [0, 0, 0], [0, 0, 2]] {
            assert_eq!(clients.write(nodes), Keys::Stalled, "{nodes:?}");
        }
        assert_eq!(clients.write([3, 3, 2]), Keys::Resumed);
        assert_eq!((clients.failovers, clients.stalls.owners()), (1, vec![NodeId(2), NodeId(3)]));
    }

    #[test]
    fn elections_after_faults_at_other_nodes_show_no_shards() {
        let mut clients = Clients::with_fault_at_n1([3; 3]);
        for leader in [4, 5, 3, 4] {
            clients.stalls.set_hit(clients.now, [NodeId(1)].into());
            clients.write([leader; 3]);
        }
        assert!(!clients.stalls.has_many_writers());
    }

    #[test]
    fn a_new_key_at_another_owner_is_no_failover() {
        let Clients { mut stalls, now, .. } = Clients::with_fault_at_n1([1, 2, 3]);
        let write = Write { key: "new", invoked: now + STALL, first: NodeId(2) };
        stalls.sent(write);
        assert!(!stalls.acknowledged(now + STALL * 9, write, NodeId(3)));
    }

    #[test]
    fn behind_a_proxy_the_stalled_key_must_be_written_again() {
        let mut clients = Clients::with_fault_at_n1([2, 2, 2]);
        assert_eq!(clients.write([0, 2, 2]), Keys::Stalled);
        assert_eq!(clients.write([2, 2, 2]), Keys::Resumed);
    }

    #[test]
    fn the_loss_of_a_replica_needs_no_reaction() {
        let mut clients = Clients::with_fault_at_n1([2, 3, 3]);
        assert_eq!((clients.write([2, 3, 3]), clients.failovers), (Keys::Unaffected, 0));
    }
}
