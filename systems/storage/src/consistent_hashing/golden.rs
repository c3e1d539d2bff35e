//! Quorums on a ring, changes of the ring, and versions that agree in the end.

use std::cell::Cell;
use std::fmt::Write;

use insta::assert_snapshot;
use rashomon_core::{NodeId, SmallSet, System};
use rashomon_kit::testing::Scenario;

use super::{ConsistentHashing, Dynamo, Message, OpId, Placement, Probe, Record, RingProtocol, Timer};

fn placement(nodes: u16, modulo: bool) -> Placement {
    Placement::new(&NodeId::first(nodes).into_iter().collect::<SmallSet<NodeId>>(), 64, modulo)
}

/// A key that these nodes store, the first replica first.
fn key_of(replicas: [u16; 3], nodes: u16) -> String {
    let placement = placement(nodes, false);
    let is_there = |key: &String| placement.nodes(key, 3) == replicas.map(NodeId);
    (0..1000).map(|number| format!("k{number}")).find(is_there).unwrap()
}

#[easy_ext::ext]
impl<S: System<Protocol = RingProtocol>> Scenario<S> {
    /// Leaves out what every operation and every contact repeats.
    fn brief(self) -> Scenario<S> {
        self.with_messages(|message| !matches!(message, Message::Ring { .. })).with_probes(|probe| {
            matches!(
                probe,
                Probe::Enter { .. } | Probe::Change { .. } | Probe::Ready { .. } | Probe::Changed { .. }
            )
        })
    }

    fn ask(&mut self, node: u16, f: &str, key: &str, rest: &str) {
        self.request(node, &format!(r#"{{"type":"{f}","key":"{key}"{rest}}}"#));
    }
}

/// A write reaches one replica. A read sees it there, and the next read asks the others.
fn partial_write(bugs: &[&str]) -> Scenario<ConsistentHashing> {
    let mut cluster = Scenario::<ConsistentHashing>::new(3, bugs, &[]).brief();
    cluster.comment("A write reaches only n1");
    cluster.ask(1, "write", "x", r#","value":7"#);
    cluster.deliver(|_, _, message| !matches!(message, Message::Store { .. }));
    cluster.drop_messages(|_, _, _| true);
    cluster.comment("A read asks n1 and n2");
    cluster.ask(1, "read", "x", "");
    cluster.deliver(|from, to, message| from != 3 && to != 3 && !matches!(message, Message::Repair { .. }));
    cluster.drop_messages(|_, _, _| true);
    cluster.comment("The next read asks n2 and n3");
    cluster.ask(3, "read", "x", "");
    cluster.deliver(|from, to, _| from != 1 && to != 1);
    cluster
}

/// Attiya, Bar-Noy and Dolev: a read stores what it returns.
#[test]
fn a_read_writes_back_what_it_returns() {
    assert_snapshot!(partial_write(&[]).transcript(&[]));
}

#[test]
fn no_write_back_lets_a_later_read_return_an_older_value() {
    assert_snapshot!(partial_write(&["no-write-back"]).transcript(&[]));
}

/// One replica leaves, and another node takes its place.
fn leave(bugs: &[&str]) -> Scenario<ConsistentHashing> {
    let key = key_of([2, 3, 4], 4);
    let mut cluster = Scenario::<ConsistentHashing>::new(4, bugs, &[]).brief();
    cluster.comment("n2 and n3 store a write; n4 does not");
    cluster.ask(1, "write", &key, r#","value":7"#);
    cluster.deliver(|from, to, _| from != 4 && to != 4);
    cluster.drop_messages(|_, _, _| true);
    cluster.comment("n2 leaves, and n1 takes over its keys");
    cluster.request(1, r#"{"type":"membership","remove":"n2"}"#);
    cluster
}

#[test]
fn a_node_reads_the_keys_that_it_takes_over() {
    let key = key_of([2, 3, 4], 4);
    let mut cluster = leave(&[]);
    cluster.deliver_all();
    cluster.comment("A read asks n1 and n4");
    cluster.ask(4, "read", &key, "");
    cluster.deliver(|from, to, _| from != 3 && to != 3);
    assert_snapshot!(cluster.transcript(&[]));
}

#[test]
fn ring_change_without_transfer_loses_a_write() {
    let key = key_of([2, 3, 4], 4);
    let mut cluster = leave(&["ring-change-without-transfer"]);
    cluster.deliver_all();
    cluster.comment("A read asks n1 and n4");
    cluster.ask(4, "read", &key, "");
    cluster.deliver(|from, to, _| from != 3 && to != 3);
    assert_snapshot!(cluster.transcript(&["inherits-all", "transfer-first"]));
}

/// Dynamo, figure 3, with elements for its versions: D1 and D2 by Sx, D3 by Sy and D4 by Sz at the same time,
/// and D5, which merges them.
#[test]
fn figure_3() {
    let mut cluster = Scenario::<Dynamo>::new(3, &[], &[]).brief();
    cluster.comment("D1 and D2: n1 coordinates two changes");
    for element in [1, 2] {
        cluster.ask(1, "add", "x", &format!(r#","element":{element}"#));
        cluster.deliver_all();
    }
    cluster.comment("D3 and D4: n2 and n3 each coordinate a change that the other does not see");
    cluster.ask(2, "add", "x", r#","element":3"#);
    cluster.deliver(|_, _, message| !matches!(message, Message::Store { .. }));
    cluster.delay(|_, _, _| true);
    cluster.ask(3, "remove", "x", r#","element":1"#);
    cluster.deliver(|from, to, _| from != 2 && to != 2);
    cluster.drop_messages(|_, _, _| true);
    cluster.comment("D5: the copies meet, and both changes stay");
    cluster.release();
    cluster.deliver_all();
    cluster.ask(1, "read_set", "x", "");
    cluster.deliver_all();
    assert_snapshot!(cluster.transcript(&[]));
}

/// Dynamo, 4.6: while a replica is absent, the next node on the ring stores its copy, and hands it over
/// later.
#[test]
fn hinted_handoff() {
    let key = key_of([1, 2, 3], 4);
    let mut cluster = Scenario::<Dynamo>::new(4, &[], &[]).brief();
    cluster.comment("n2 and n3 are absent, and n4 takes the place of one");
    cluster.crash(2);
    cluster.crash(3);
    cluster.ask(1, "add", &key, r#","element":7"#);
    let asked = Cell::new(OpId::default());
    cluster.deliver(|_, _, message| {
        if let Message::Query { op, .. } = message {
            asked.set(*op);
        }
        true
    });
    cluster.fire(1, Timer::Operation(asked.get()));
    cluster.deliver_all();
    cluster.comment("They return, and n4 contacts every node");
    cluster.start(2);
    cluster.start(3);
    for _ in 0..4 {
        cluster.fire(4, Timer::Gossip);
        cluster.deliver_all();
    }
    assert_snapshot!(cluster.transcript(&[]));
}

/// Of 1000 keys, how many have another first replica after one more node has joined, or after it has left
/// again.
#[test]
fn keys_that_move() {
    let mut table = String::from("nodes   K/N  ring  modulo\n");
    for nodes in [3, 4, 5, 8, 16, 32, 64] {
        let moved = |modulo| placement(nodes - 1, modulo).moved(&placement(nodes, modulo));
        writeln!(table, "{nodes:>5}  {:>4}  {:>4}  {:>6}", 1000 / nodes, moved(false), moved(true)).unwrap();
    }
    assert_snapshot!(table);
}

/// No node replaces those that leave, and the last one has missed the write.
#[test]
fn a_write_survives_when_the_ring_has_fewer_members_than_replicas() {
    let mut ring = Scenario::<ConsistentHashing>::new(3, &[], &[]);
    ring.request(2, r#"{"type":"write","key":"x","value":7}"#);
    ring.deliver_among(&[2, 3]);
    for node in [3, 2] {
        ring.request(1, &format!(r#"{{"type":"membership","remove":"n{node}"}}"#));
        ring.deliver_all();
    }
    ring.request(1, r#"{"type":"read","key":"x"}"#);
    let transcript = ring.transcript(&[]);
    assert!(transcript.contains(r#"{"type":"read_ok","value":7}"#), "{transcript}");
}

/// Lets each node contact all others. Returns how many keys they have named to each other.
fn named_keys(cluster: &mut Scenario<Dynamo>, nodes: u16) -> usize {
    let named = Cell::new(0);
    for node in (1..=nodes).cycle().take(usize::from(nodes * nodes)) {
        cluster.quietly_fire(node, Timer::Gossip);
        cluster.deliver(|_, _, message| {
            if let Message::Compare { seen } | Message::ComparePart { seen, .. } = message {
                named.set(named.get() + seen.len());
            }
            true
        });
    }
    named.get()
}

/// Dynamo, 4.7. The node n4 is a former replica of some keys, whose copies stay behind.
#[test]
fn anti_entropy_among_many_keys_names_only_those_of_ranges_that_differ() {
    let write = |cluster: &mut Scenario<Dynamo>, keys: std::ops::Range<u32>, reached: &[u16]| {
        for key in keys {
            cluster.ask(1, "write", &format!("k{key}"), r#","value":7"#);
            cluster.deliver_among(reached);
            cluster.drop_messages(|_, _, _| true);
        }
    };
    let mut cluster = Scenario::<Dynamo>::new(4, &[], &[]).brief();
    write(&mut cluster, 0..500, &[1, 2, 3, 4]);
    cluster.request(1, r#"{"type":"membership","remove":"n4"}"#);
    cluster.deliver_all();
    write(&mut cluster, 500..600, &[1, 2, 3]);
    for _ in 0..3 {
        named_keys(&mut cluster, 4);
    }
    assert_eq!(named_keys(&mut cluster, 4), 0);

    write(&mut cluster, 600..601, &[1, 2]);
    assert_eq!(cluster.state(3)["keys"], 600);
    assert!((1..50).contains(&named_keys(&mut cluster, 4)));
    assert_eq!(cluster.state(3)["keys"], 601);
}

/// Dynamo, 4.7. A full run would hide a lack of anti-entropy, because its final reads repair copies too.
#[test]
fn anti_entropy_makes_replicas_equal_without_a_read() {
    let are_equal = |cluster: &Scenario<Dynamo>| {
        let copy = |record: &Record| match record {
            Record::Object { object, .. } => Some(object.clone()),
            _ => None,
        };
        let copies: Vec<_> = cluster.disks().map(|(_, disk)| disk.iter().rev().find_map(copy)).collect();
        copies.iter().all(|copy| *copy == copies[0])
    };
    let mut cluster = Scenario::<Dynamo>::new(3, &[], &[]);
    for change in ["add", "remove"] {
        cluster.ask(1, change, "x", r#","element":7"#);
        cluster.deliver_among(&[1, 2]);
        assert!(!are_equal(&cluster), "{change}");
        for _ in 0..3 {
            cluster.fire(2, Timer::Gossip);
            cluster.deliver_all();
        }
        assert!(are_equal(&cluster), "{change}");
    }
}

#[test]
fn substitutes_alone_answer_no_read() {
    let key = key_of([3, 4, 5], 5);
    let mut cluster = Scenario::<Dynamo>::new(5, &[], &[]).brief();
    cluster.ask(3, "add", &key, r#","element":7"#);
    cluster.deliver_all();
    cluster.ask(1, "read_set", &key, "");
    let read = Cell::new(OpId(0));
    cluster.drop_messages(|_, _, message| {
        if let Message::Query { op, .. } = message {
            read.set(*op);
        }
        true
    });
    cluster.fire(1, Timer::Operation(read.get()));
    cluster.comment("n1 and n2 answer before the replicas");
    cluster.deliver(|from, to, _| from <= 2 && to <= 2);
    cluster.deliver_all();
    assert!(cluster.transcript(&[]).contains(r#""value":[7]"#));
}

/// Terry et al.: a session moves to replicas that have not got its write.
#[test]
fn a_context_lets_a_client_read_its_write() {
    let reads_its_write = |bugs: &[&str]| {
        let mut cluster = Scenario::<Dynamo>::new(3, bugs, &[]);
        cluster.ask(1, "read", "x", r#","context":{"number":4,"tie_breaker":1,"value":7}"#);
        cluster.deliver_all();
        !cluster.transcript(&[]).contains(r#""value":null"#)
    };
    assert!(reads_its_write(&[]) && !reads_its_write(&["context-ignored"]));
}

#[test]
fn states_show_a_member_without_its_keys() {
    let mut cluster = leave(&["ring-change-without-transfer"]);
    cluster.deliver_all();
    assert_snapshot!([1, 2, 3].map(|node| format!("n{node}: {:#}\n", cluster.state(node))).concat());
}
