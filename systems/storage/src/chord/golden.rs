//! Rings whose members come, go and lose each other, and lookups with and without fingers.
//!
//! The transcripts show how pointers change. Nodes are chosen by their places on the circle.

use std::cell::RefCell;
use std::fmt::Write;

use insta::assert_snapshot;
use rashomon_core::{NodeId, OrderBy};
use rashomon_kit::testing::Scenario;

use super::{Chord, Message, Pointers, Position, Probe, Timer};

/// The nodes in the order of the circle, from its start.
fn circle(count: u16) -> Vec<u16> {
    let mut nodes = NodeId::first(count);
    nodes.order_by_key(|node| Position::of(*node));
    nodes.into_iter().map(|node| node.0).collect()
}

/// A key that this node owns in the ring of all nodes.
fn key_of(owner: u16, nodes: u16) -> String {
    let before = Pointers::ideal(NodeId(owner), &NodeId::first(nodes), 1).predecessor.unwrap();
    let is_own =
        |key: &String| Position::of_key(key).is_between(Position::of(before), Position::of(NodeId(owner)));
    (0..1000).map(|number| format!("k{number}")).find(is_own).unwrap()
}

#[easy_ext::ext]
impl Scenario<Chord> {
    /// A ring of all nodes. The transcript begins with their order, and shows only pointers, requests and
    /// replies.
    fn ring(nodes: u16, bugs: &[&str]) -> Scenario<Chord> {
        let mut ring = Scenario::new(nodes, bugs, &[])
            .with_messages(|_| false)
            .with_probes(|probe| matches!(probe, Probe::Pointers { .. } | Probe::Outside));
        let order: Vec<NodeId> = circle(nodes).into_iter().map(NodeId).collect();
        ring.comment(&format!("The circle: {order:?}"));
        ring
    }

    /// Lets each of `nodes` stabilize `count` times. Only messages for which `passes` is true arrive.
    fn rounds(&mut self, count: usize, nodes: &[u16], passes: impl Fn(u16, u16, &Message) -> bool) {
        for _ in 0..count {
            for node in nodes {
                self.quietly_fire(*node, Timer::Stabilize);
                self.deliver(&passes);
                self.drop_messages(|_, _, _| true);
            }
        }
    }

    fn membership(&mut self, change: &str, node: u16) {
        self.request(node, &format!(r#"{{"type":"membership","{change}":"n{node}"}}"#));
        self.deliver_all();
    }
}

/// A node joins, and its successor fails before the node has asked it for anything.
fn join_and_fail(bugs: &[&str]) -> Scenario<Chord> {
    let circle = circle(5);
    let [_, joins, fails, ..] = circle[..] else { panic!("five nodes") };
    let mut ring = Scenario::ring(5, bugs);
    ring.comment(&format!("n{joins} leaves, and the others close the ring"));
    ring.membership("remove", joins);
    ring.rounds(12, &circle, |_, _, _| true);
    ring.comment(&format!("n{joins} joins, and n{fails} fails"));
    ring.membership("add", joins);
    ring.crash(fails);
    ring.rounds(9, &[joins], |_, _, _| true);
    ring
}

/// Zave: a new member takes over a whole successor list.
#[test]
fn a_new_member_survives_the_failure_of_its_successor() {
    assert_snapshot!(join_and_fail(&[]).transcript(&[]));
}

/// Zave's counterexample to the original protocol: a new member has one successor, and loses it.
#[test]
fn original_join_leaves_a_member_without_a_successor() {
    assert_snapshot!(join_and_fail(&["original-join"]).transcript(&["complete-list-at-join"]));
}

/// A partition makes two rings, and ends.
fn partition(bugs: &[&str]) -> Scenario<Chord> {
    let circle = circle(4);
    let mut ring = Scenario::ring(4, bugs);
    ring.comment("A partition separates every second node");
    let side = |node: u16| circle.iter().position(|other| *other == node).unwrap() % 2;
    ring.rounds(11, &circle, |from, to, _| side(from) == side(to));
    ring.comment("It ends");
    ring.rounds(12, &circle, |_, _, _| true);
    ring
}

/// Stoica et al., VII: nodes look themselves up through others, and so find the other ring.
#[test]
fn two_rings_become_one() {
    assert_snapshot!(partition(&[]).transcript(&[]));
}

#[test]
fn appendage_never_merges_keeps_nodes_beside_the_ring() {
    let violated = ["base-of-principals", "complete-lists", "no-appendage"];
    assert_snapshot!(partition(&["appendage-never-merges"]).transcript(&violated));
}

/// The owner of a key is absent while an element is added, and comes back.
fn owner_returns(bugs: &[&str]) -> Scenario<Chord> {
    let circle = circle(4);
    let (owner, other) = (circle[1], circle[3]);
    let key = key_of(owner, 4);
    let mut ring = Scenario::ring(4, bugs);
    ring.comment(&format!("n{owner} owns a key, and leaves"));
    ring.membership("remove", owner);
    ring.rounds(2, &circle, |_, _, _| true);
    ring.request(other, &format!(r#"{{"type":"add","key":"{key}","element":7}}"#));
    ring.deliver_all();
    ring.comment("It joins again, and reads the key");
    ring.membership("add", owner);
    ring.rounds(4, &circle, |_, _, _| true);
    ring.request(owner, &format!(r#"{{"type":"read_set","key":"{key}"}}"#));
    ring.deliver_all();
    ring
}

#[test]
fn a_new_owner_gets_its_keys() {
    assert_snapshot!(owner_returns(&[]).transcript(&[]));
}

#[test]
fn keys_not_handed_over_are_lost() {
    assert_snapshot!(owner_returns(&["keys-not-handed-over"]).transcript(&[]));
}

/// The owner dies when only its second successor has the key. The first one becomes the owner, and must get
/// it.
#[test]
fn a_replica_takes_over_from_a_dead_owner() {
    let [other, owner, first, second] = circle(4)[..] else { panic!("four nodes") };
    let key = key_of(owner, 4);
    let mut ring = Scenario::ring(4, &[]);
    ring.request(owner, &format!(r#"{{"type":"add","key":"{key}","element":7}}"#));
    ring.deliver_all();
    ring.rounds(1, &[owner], |_, to, _| to != first);
    ring.crash(owner);
    ring.rounds(16, &[other, first, second], |_, _, _| true);
    ring.request(first, &format!(r#"{{"type":"read_set","key":"{key}"}}"#));
    ring.deliver_all();
    let transcript = ring.transcript(&[]);
    assert!(transcript.contains(r#""value":[7]"#), "{transcript}");
}

/// Two members in a row wait for their disks, so a lookup ends at the member before them.
#[test]
fn silent_members_do_not_make_a_replica_move_its_set() {
    let [replica, before, first, second, owner] = circle(5)[..] else { panic!("five nodes") };
    let mut ring = Scenario::ring(5, &[]);
    ring.request(owner, &format!(r#"{{"type":"add","key":"{}","element":7}}"#, key_of(owner, 5)));
    ring.deliver_all();
    ring.rounds(1, &[owner], |_, _, _| true);
    let passes = |from: u16, to: u16, message: &Message| {
        assert!(!matches!(message, Message::Store { .. }), "n{from} sends its set to n{to}");
        [from, to].iter().all(|node| [replica, before].contains(node))
    };
    ring.quietly_fire(replica, Timer::Stabilize);
    for _ in [first, second] {
        let unanswered = RefCell::new(Vec::new());
        ring.deliver(passes);
        ring.drop_messages(|_, _, message| {
            if let Message::Find { lookup, .. } = message {
                unanswered.borrow_mut().push(*lookup);
            }
            true
        });
        for lookup in unanswered.take() {
            ring.quietly_fire(replica, Timer::Lookup(lookup));
        }
    }
    ring.deliver(passes);
}

#[test]
fn a_successor_may_be_silent_for_two_slow_syncs() {
    let mut ring = Scenario::ring(5, &[]);
    let successors = ring.state(1)["successors"].clone();
    ring.rounds(7, &[1], |_, _, _| false);
    assert_eq!(ring.state(1)["successors"], successors);
}

/// A replica has become the owner. A late copy from the former owner must not end its responsibility for the
/// key.
#[test]
fn a_late_copy_does_not_stop_a_transfer() {
    let circle = circle(4);
    let [other, owner, second, third] = circle[..] else { panic!("four nodes") };
    let key = key_of(owner, 4);
    let mut ring = Scenario::ring(4, &[]);
    ring.membership("remove", owner);
    ring.rounds(4, &circle, |_, _, _| true);
    ring.request(other, &format!(r#"{{"type":"add","key":"{key}","element":7}}"#));
    ring.deliver_all();
    ring.quietly_fire(second, Timer::Stabilize);
    ring.duplicate(|_, to, message| to == third && matches!(message, Message::Store { .. }));
    ring.deliver_all();
    ring.membership("remove", second);
    ring.rounds(8, &circle, |_, _, _| true);
    ring.release();
    ring.membership("add", owner);
    ring.rounds(3, &[owner], |_, _, _| true);
    ring.rounds(8, &circle, |_, _, _| true);
    ring.request(owner, &format!(r#"{{"type":"read_set","key":"{key}"}}"#));
    ring.deliver_all();
    let transcript = ring.transcript(&[]);
    assert!(transcript.contains(r#""value":[7]"#), "{transcript}");
}

/// How often 32 lookups through each node ask other nodes: on average, and at most.
fn hops(nodes: u16, rounds: usize) -> (f64, u32) {
    let mut ring = Scenario::<Chord>::new(nodes, &[], &[])
        .with_messages(|_| false)
        .with_probes(|probe| matches!(probe, Probe::Lookup { .. }));
    let all: Vec<u16> = (1..=nodes).collect();
    ring.rounds(rounds, &all, |_, _, _| true);
    for node in &all {
        for key in 0..32 {
            ring.request(*node, &format!(r#"{{"type":"lookup","key":"k{key}"}}"#));
            ring.deliver_all();
        }
    }
    let transcript = ring.transcript(&[]);
    let hops = transcript
        .lines()
        .filter_map(|line| line.split_once("Lookup { hops: ")?.1.trim_end_matches(" }").parse::<u32>().ok());
    let hops: Vec<u32> = hops.collect();
    assert_eq!(hops.len(), 32 * usize::from(nodes));
    (f64::from(hops.iter().sum::<u32>()) / hops.len() as f64, hops.into_iter().max().unwrap())
}

/// Stoica et al., IV-D and figure 10: a lookup takes about half of log2(N) steps. 32 rounds set every finger.
#[test]
fn hops_of_lookups() {
    let mut table = String::from("nodes  log2(N)  mean  most  mean without fingers  most without fingers\n");
    for nodes in [4, 8, 16, 32, 64] {
        let ((mean, most), (slow_mean, slow_most)) = (hops(nodes, 32), hops(nodes, 0));
        let log = nodes.ilog2();
        writeln!(table, "{nodes:>5}  {log:>7}  {mean:>4.2}  {most:>4}  {slow_mean:>20.2}  {slow_most:>20}")
            .unwrap();
    }
    assert_snapshot!(table);
}

/// A node moves only what a receiver lacks, however many keys there are.
#[test]
fn a_restart_sends_no_set_again() {
    let circle = circle(4);
    let mut ring = Scenario::ring(4, &[]);
    for key in 0..40 {
        ring.request(1, &format!(r#"{{"type":"add","key":"k{key}","element":7}}"#));
        ring.deliver_all();
    }
    ring.rounds(8, &circle, |_, _, _| true);
    ring.restart(circle[0]);
    let asked = RefCell::new(0);
    ring.rounds(8, &circle, |_, _, message| {
        if let Message::Store { page, .. } = message {
            assert_eq!(page.sets, []);
            *asked.borrow_mut() += 1;
        }
        true
    });
    assert!(asked.take() > 0, "the node asks what the others have");
}

/// After a restart, a node does not know whether the receiver of a set has left since.
#[test]
fn a_confirmation_from_before_a_restart_does_not_end_a_transfer() {
    let circle = circle(4);
    let (owner, key) = (circle[1], key_of(circle[1], 4));
    let is_stored = |_: u16, _: u16, message: &Message| matches!(message, Message::Stored { .. });
    let leave = |ring: &mut Scenario<Chord>| {
        ring.request(owner, &format!(r#"{{"type":"membership","remove":"n{owner}"}}"#));
        ring.deliver(|from, to, message| !is_stored(from, to, message));
    };
    let mut ring = Scenario::ring(4, &[]).with_messages(|message| matches!(message, Message::Stored { .. }));
    ring.request(owner, &format!(r#"{{"type":"add","key":"{key}","element":7}}"#));
    ring.deliver_all();
    leave(&mut ring);
    ring.delay(is_stored);
    ring.restart(owner);
    leave(&mut ring);
    ring.drop_messages(is_stored);
    ring.release();
    assert!(ring.deliver_one(is_stored));
    ring.quietly_fire(owner, Timer::Stabilize);
    ring.comment("New confirmations arrive");
    ring.rounds(4, &circle, |_, _, _| true);
    let transcript = ring.transcript(&[]);
    let (before, after) = transcript.split_once("New confirmations").unwrap();
    assert!(!before.contains("membership_ok") && after.contains("membership_ok"), "{transcript}");
}

#[test]
fn states_show_a_key_that_is_not_at_its_owner() {
    let cluster = owner_returns(&["keys-not-handed-over"]);
    assert_snapshot!([1, 2, 3, 4].map(|node| format!("n{node}: {:#}\n", cluster.state(node))).concat());
}
