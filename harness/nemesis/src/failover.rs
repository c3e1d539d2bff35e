//! Finds out from the writes of clients whether a system has reacted to a fault.
//!
//! One successful write does not prove a reaction: it may belong to a shard that the fault did not affect. If
//! each key has an *owner*, the one node that acknowledges its writes, the reaction is that another node
//! takes over the keys of a failed owner. If any node accepts any write, the reaction is that a blocked key
//! is written again.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::{NodeId, SmallSet, Time};

/// Maximum number of keys that are tracked.
const MAX_KEYS: usize = 1024;
/// A key counts as blocked if its writes have not succeeded for this long.
const BLOCKED_AFTER: Duration = Duration::from_millis(150);
/// The number of successful writes that are needed to conclude that a fault has blocked no key.
const SAMPLE_WRITES: u32 = 8;
/// Fewer than [`SAMPLE_WRITES`] writes are enough if the latest was invoked this long after the fault.
const SAMPLE_TIME: Duration = Duration::from_secs(1);
/// A system counts as sharded only if the acknowledging node has changed this often without a fault.
const MIN_SWITCHES: u64 = 3;
/// In a sharded system, the acknowledging node also changes at least once in this many writes on average.
const MAX_WRITES_PER_SWITCH: u64 = 200;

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
    /// Writes to some keys do not succeed, or it is too early to know.
    Blocked,
    Resumed,
    Unaffected,
}

#[derive(Debug, Default)]
pub(super) struct FailoverDetector {
    /// The node that acknowledged the latest write of each key, and when that write was invoked.
    writers: BTreeMap<String, (NodeId, Time)>,
    /// Whether a node passed a client on to another node before the first fault.
    redirects: bool,
    /// How often a key was written at the same node as before.
    stays: u64,
    /// How often a key moved to another node although no fault had hit its previous node.
    moves: u64,
    /// The node that acknowledged the latest write.
    last: Option<NodeId>,
    writes: u64,
    /// How often consecutive writes were acknowledged by different nodes without a fault as the cause.
    switches: u64,
    /// The nodes that a fault of this trial has hit, and whose keys were not taken over.
    suspects: SmallSet<NodeId>,
    period: Period,
}

/// The observations since the set of unavailable nodes last changed.
#[derive(Debug, Default)]
struct Period {
    start: Time,
    hit: SmallSet<NodeId>,
    /// The owners at the start, and their successors.
    owners: Vec<NodeId>,
    /// For each key, when its first and its last write since its last success were invoked.
    waiting: BTreeMap<String, (Time, Time)>,
    /// The number of writes that available nodes have acknowledged.
    successes: u32,
    /// When the latest of those writes was invoked.
    latest: Time,
    has_resumed: bool,
    has_new_leader: bool,
}

impl FailoverDetector {
    /// Whether each key has one node that acknowledges its writes.
    pub(super) fn has_owners(&self) -> bool {
        self.redirects && self.moves * 10 <= self.stays
    }

    fn has_many_writers(&self) -> bool {
        self.switches >= MIN_SWITCHES && self.switches * MAX_WRITES_PER_SWITCH >= self.writes
    }

    /// The nodes that own keys.
    pub(super) fn owners(&self) -> Vec<NodeId> {
        if !self.has_owners() {
            return Vec::new();
        }
        let mut owners: SmallSet<NodeId> = self.last.into_iter().collect();
        if self.has_many_writers() {
            owners.extend(self.writers.values().map(|(node, _)| *node));
        }
        owners.into_iter().collect()
    }

    pub(super) fn begin_trial(&mut self) {
        self.suspects.clear();
    }

    /// Records which nodes are unavailable from `start` on.
    pub(super) fn set_hit(&mut self, start: Time, hit: SmallSet<NodeId>) {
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
        let was_blocked =
            period.waiting.remove(write.key).is_some_and(|(first, _)| now.since(first) >= BLOCKED_AFTER);
        period.has_resumed |= was_blocked;
        period.successes += 1;
        period.latest = period.latest.max(write.invoked);

        // A workload stops using keys whose writes fail, so the successor of an owner may see only new keys.
        let is_successor = !period.owners.contains(&node) && was_blocked;
        let failed = period
            .owners
            .iter()
            .copied()
            .find(|owner| is_successor && period.hit.contains(owner) && self.suspects.contains(owner));
        let previous = self.writers.insert(write.key.to_owned(), (node, write.invoked));
        forget_oldest(&mut self.writers);
        let last = self.last.replace(node);
        self.writes += 1;
        // A fault at other nodes can also cause an election. So a change of node at the first write after a
        // fault is no evidence of shards.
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
        if !is_failover {
            self.moves += 1;
        }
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
            return if is_replaced { Keys::Resumed } else { Keys::Blocked };
        }
        // An older failure may belong to a key that is no longer in use.
        let is_blocked = |(first, last): &(Time, Time)| first < latest && latest.since(*last) < request * 2;
        let is_sampled = *successes >= SAMPLE_WRITES || latest.since(*start) >= SAMPLE_TIME;
        if *has_resumed || *has_new_leader && *successes > 0 {
            Keys::Resumed
        } else if !is_sampled || waiting.values().any(is_blocked) {
            Keys::Blocked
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
    use std::collections::BTreeSet;

    use super::*;
    use crate::tests::fixtures::millis;

    #[derive(Default)]
    struct Clients {
        failover: FailoverDetector,
        now: Time,
        failovers: u32,
    }

    impl Clients {
        /// Writes three keys through n2 for a while. `nodes` has the node that acknowledges each key, or 0.
        fn write(&mut self, nodes: [u16; 3]) -> Keys {
            for (key, node) in ["a", "b", "c"].into_iter().zip(nodes).cycle().take(60) {
                self.now = self.now + Duration::from_millis(10);
                let write = Write { key, invoked: self.now, first: NodeId(2) };
                self.failover.sent(write);
                self.failovers +=
                    u32::from(node > 0 && self.failover.acknowledged(self.now, write, NodeId(node)));
            }
            self.failover.keys(Duration::from_secs(1))
        }

        fn with_fault_at_n1(nodes: [u16; 3]) -> Clients {
            let mut clients = Clients::default();
            clients.write(nodes);
            clients.failover.set_hit(clients.now, [NodeId(1)].into());
            clients
        }
    }

    #[test]
    fn only_the_successor_of_a_failed_owner_is_a_reaction() {
        let mut clients = Clients::with_fault_at_n1([1, 1, 2]);
        for nodes in [[1, 1, 2], [0, 0, 0], [0, 0, 2]] {
            assert_eq!(clients.write(nodes), Keys::Blocked, "{nodes:?}");
        }
        assert_eq!(clients.write([3, 3, 2]), Keys::Resumed);
        assert_eq!((clients.failovers, clients.failover.owners()), (1, vec![NodeId(2), NodeId(3)]));
    }

    #[test]
    fn elections_after_faults_at_other_nodes_show_no_shards() {
        let mut clients = Clients::with_fault_at_n1([3; 3]);
        for leader in [4, 5, 3, 4] {
            clients.failover.set_hit(clients.now, [NodeId(1)].into());
            clients.write([leader; 3]);
        }
        assert!(!clients.failover.has_many_writers());
    }

    #[test]
    fn a_new_key_at_another_owner_is_no_failover() {
        let Clients { mut failover, now, .. } = Clients::with_fault_at_n1([1, 2, 3]);
        let write = Write { key: "new", invoked: now + BLOCKED_AFTER, first: NodeId(2) };
        failover.sent(write);
        assert!(!failover.acknowledged(now + BLOCKED_AFTER * 9, write, NodeId(3)));
    }

    #[test]
    fn behind_a_proxy_the_blocked_key_must_be_written_again() {
        let mut clients = Clients::with_fault_at_n1([2, 2, 2]);
        assert_eq!(clients.write([0, 2, 2]), Keys::Blocked);
        assert_eq!(clients.write([2, 2, 2]), Keys::Resumed);
    }

    #[test]
    fn the_loss_of_a_replica_needs_no_reaction() {
        let mut clients = Clients::with_fault_at_n1([2, 3, 3]);
        assert_eq!((clients.write([2, 3, 3]), clients.failovers), (Keys::Unaffected, 0));
    }

    impl FailoverDetector {
        /// A write through n2 at this millisecond, which `node` acknowledges at once.
        fn succeed(&mut self, at: u64, key: &str, node: u16) -> bool {
            self.acknowledged(millis(at), Write { key, invoked: millis(at), first: NodeId(2) }, NodeId(node))
        }

        /// A detector for a system whose node n1 is down from 1 s on.
        fn without_n1() -> FailoverDetector {
            let mut failover = FailoverDetector::default();
            failover.set_hit(millis(1000), [NodeId(1)].into());
            failover
        }
    }

    const REQUEST: Duration = Duration::from_secs(1);

    #[test]
    fn keys_have_owners_only_if_a_node_redirects_before_the_first_fault() {
        let has_owners = |mut failover: FailoverDetector, node| {
            failover.succeed(2000, "a", node);
            failover.has_owners()
        };
        assert!(has_owners(FailoverDetector::default(), 3));
        assert!(!has_owners(FailoverDetector::default(), 2));
        assert!(!has_owners(FailoverDetector::without_n1(), 3));
    }

    #[test]
    fn keys_have_owners_only_if_they_stay_ten_times_as_often_as_they_move() {
        for (stays, has_owners) in [(9, false), (10, true)] {
            let mut failover = FailoverDetector::default();
            for _ in 0..=stays {
                failover.succeed(1, "a", 1);
            }
            assert!(!failover.succeed(2, "a", 3), "a move without a fault is no failover");
            assert_eq!(failover.has_owners(), has_owners, "{stays}");
        }
    }

    #[test]
    fn a_system_has_shards_if_its_writer_changes_three_times_and_once_in_200_writes() {
        for (first, writes, owners) in [(&[3, 1, 3][..], 3, 1), (&[1, 3, 1], 600, 2), (&[1, 3, 1], 601, 1)] {
            let mut failover = FailoverDetector::default();
            for node in first.iter().chain(std::iter::repeat(&3)).take(writes) {
                failover.succeed(1, &format!("key of {node}"), *node);
            }
            assert_eq!(failover.owners().len(), owners, "{writes} writes");
        }
    }

    #[test]
    fn any_write_at_another_node_replaces_a_sole_owner_but_not_the_owner_of_a_shard() {
        for (nodes, is_failover) in [([1, 1, 1], true), ([3, 2, 1], false)] {
            let mut failover = Clients::with_fault_at_n1(nodes).failover;
            assert_eq!(failover.succeed(1000, "new", 3), is_failover, "{nodes:?}");
        }
    }

    #[test]
    fn a_successor_takes_over_all_keys_of_the_failed_owner() {
        let mut failover = Clients::with_fault_at_n1([1, 1, 2]).failover;
        assert!(failover.succeed(1000, "a", 3));
        assert_eq!(failover.owners(), [NodeId(2), NodeId(3)]);
    }

    #[test]
    fn a_fault_of_an_earlier_trial_causes_no_failover() {
        let mut failover = Clients::with_fault_at_n1([1; 3]).failover;
        failover.set_hit(millis(900), SmallSet::new());
        failover.begin_trial();
        assert!(!failover.succeed(1000, "a", 3));
    }

    #[test]
    fn eight_writes_or_one_after_a_second_show_that_no_key_is_blocked() {
        for (writes, at, node, keys) in [
            (7, 1001, 2, Keys::Blocked),
            (8, 1001, 2, Keys::Unaffected),
            (1, 1999, 2, Keys::Blocked),
            (1, 2000, 2, Keys::Unaffected),
            // Writes from before the fault do not count, and neither do those at its node.
            (8, 1000, 2, Keys::Blocked),
            (8, 2000, 1, Keys::Blocked),
        ] {
            let mut failover = FailoverDetector::without_n1();
            for _ in 0..writes {
                failover.succeed(at, "a", node);
            }
            assert_eq!(failover.keys(REQUEST), keys, "{writes} writes at {at} ms at n{node}");
        }
    }

    #[test]
    fn a_write_that_others_overtake_blocks_its_key_for_two_request_timeouts() {
        for (at, first, keys) in [
            (3000, 2, Keys::Resumed),
            (3001, 2, Keys::Blocked),
            (4999, 2, Keys::Blocked),
            (5000, 2, Keys::Unaffected),
            (5001, 2, Keys::Unaffected),
            // Writes from before the fault do not count, and neither do those to its node.
            (1000, 2, Keys::Unaffected),
            (4000, 1, Keys::Unaffected),
        ] {
            let mut failover = FailoverDetector::without_n1();
            failover.sent(Write { key: "open", invoked: millis(at), first: NodeId(first) });
            failover.succeed(5000, "a", 2);
            assert_eq!(failover.keys(REQUEST), keys, "sent at {at} ms to n{first}");
        }
    }

    #[test]
    fn the_first_write_after_an_election_is_a_reaction() {
        let mut failover = FailoverDetector::without_n1();
        failover.succeed(1100, "a", 2);
        failover.observe_new_leader();
        assert_eq!(failover.keys(REQUEST), Keys::Blocked);
        failover.succeed(1200, "a", 2);
        assert_eq!(failover.keys(REQUEST), Keys::Resumed);
    }

    #[test]
    fn the_older_half_of_too_many_keys_is_forgotten() {
        for (count, oldest) in [(1024, 1), (1025, 514)] {
            let mut keys = (1..=count).map(|at| (at.to_string(), (at, millis(at)))).collect();
            forget_oldest(&mut keys);
            let kept: BTreeSet<u64> = keys.into_values().map(|(at, _)| at).collect();
            assert_eq!(kept, (oldest..=count).collect());
        }
    }
}
