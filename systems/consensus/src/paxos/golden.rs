//! Ballots that compete, and leaders that lag behind.

use insta::assert_snapshot;
use rashomon_kit::testing::Scenario;

use super::{Message, Paxos, Probe, Timer};

const WRITE_1: &str = r#"{"type":"write","key":"x","value":1,"session":1,"sequence":1}"#;
const WRITE_2: &str = r#"{"type":"write","key":"x","value":2,"session":2,"sequence":1}"#;
const READ: &str = r#"{"type":"read","key":"x"}"#;

/// A cluster whose transcript leaves out what every proposal repeats.
fn cluster(nodes: u16, bugs: &[&str], options: &[(&str, u64)]) -> Scenario<Paxos> {
    Scenario::new(nodes, bugs, options)
        .with_messages(|message| !matches!(message, Message::Accepted { .. } | Message::Following { .. }))
        .with_probes(|probe| {
            !matches!(
                probe,
                Probe::Boot { .. }
                    | Probe::Promise { .. }
                    | Probe::Propose { .. }
                    | Probe::Accept { .. }
                    | Probe::Apply { .. }
            )
        })
}

/// Two proposers and one slot: n1 wrote 1 there, which only n2 accepted, and n3 wrote 2, which only n4
/// accepted.
fn contest(bugs: &[&str]) -> Scenario<Paxos> {
    let mut cluster = cluster(5, bugs, &[]);
    cluster.comment("n1 leads; its proposal reaches only n2");
    cluster.fire(1, Timer::Election);
    cluster.deliver_among(&[1, 2, 3, 4, 5]);
    cluster.request(1, WRITE_1);
    cluster.deliver_among(&[1, 2]);
    cluster
        .comment("n3 leads with the promises of n4 and n5; its proposal for the same slot reaches only n4");
    cluster.fire(3, Timer::Election);
    cluster.deliver_among(&[3, 4, 5]);
    cluster.request(3, WRITE_2);
    cluster.deliver_among(&[3, 4]);
    cluster
}

#[test]
fn a_new_leader_adopts_the_value_of_the_highest_ballot() {
    let mut cluster = contest(&[]);
    cluster.comment("n1 learns from the answer to its next heartbeat that its ballot is over");
    cluster.fire(1, Timer::Heartbeat);
    cluster.deliver_among(&[1, 3]);
    cluster.comment(
        "n2 leads with the promises of n1 and n4, and adopts the value of n3; its first ballot was too low",
    );
    cluster.fire(2, Timer::Election);
    cluster.deliver_among(&[1, 2, 4]);
    cluster.fire(2, Timer::Election);
    cluster.deliver_among(&[1, 2, 4]);
    cluster.request(2, READ);
    cluster.deliver_among(&[1, 2, 4]);
    cluster.comment("n3 and n5 come back and learn what was chosen");
    cluster.fire(2, Timer::Heartbeat);
    cluster.deliver_all();
    assert_snapshot!(cluster.transcript(&[]));
}

#[test]
fn highest_not_adopted_replaces_a_chosen_value() {
    let mut cluster = contest(&["highest-not-adopted"]);
    cluster.comment("n5 gets the proposal of n3 after all, so it is chosen");
    cluster.fire(3, Timer::Heartbeat);
    cluster.fire(3, Timer::Heartbeat);
    cluster.deliver_among(&[3, 4, 5]);
    cluster.comment(
        "n2 takes the first value that it knows, which it accepted itself; its first ballot was too low",
    );
    cluster.fire(2, Timer::Election);
    cluster.deliver_among(&[1, 2, 4]);
    cluster.fire(2, Timer::Election);
    cluster.deliver_among(&[1, 2, 4]);
    assert_snapshot!(cluster.transcript(&["agreement", "chosen-is-kept", "states-agree", "votes-are-kept"]));
}

#[test]
fn a_new_leader_fetches_slots_that_are_discarded() {
    let mut cluster = cluster(3, &[], &[("snapshot-every", 2)]);
    cluster.comment("n3 is down while n1 and n2 continue without it and discard old slots");
    cluster.fire(1, Timer::Election);
    cluster.deliver_among(&[1, 2]);
    cluster.crash(3);
    for value in 1..=5 {
        let write = format!(r#"{{"type":"write","key":"x","value":{value},"session":1,"sequence":{value}}}"#);
        cluster.request(1, &write);
        cluster.deliver(|_, to, _| to != 3);
    }
    cluster.comment("n3 comes back and leads; it proposes nothing for the slots that are discarded");
    cluster.start(3);
    cluster.fire(3, Timer::Election);
    let without_state =
        |from, to, message: &Message| from != 1 && to != 1 && !matches!(message, Message::Learn { .. });
    cluster.deliver(without_state);
    cluster.comment("It cannot answer before it has fetched the state");
    cluster.request(3, READ);
    cluster.deliver(without_state);
    cluster.comment("It fetches the state, which is that of a later slot than the read's, so the read fails");
    cluster.deliver_among(&[2, 3]);
    cluster.comment("From now on it answers");
    cluster.request(3, READ);
    cluster.deliver_among(&[2, 3]);
    let transcript = cluster.transcript(&[]);
    assert!(transcript.contains(r#"n3 replies {"type":"read_ok","value":5}"#), "{transcript}");
    assert_snapshot!(transcript);
}

#[test]
fn requests_that_find_a_busy_leader_share_their_messages() {
    let mut cluster = cluster(3, &[], &[]);
    cluster.fire(1, Timer::Election);
    cluster.deliver_all();
    for _ in 0..20 {
        cluster.request(1, READ);
    }
    cluster.deliver_all();
    let transcript = cluster.transcript(&[]);
    assert_eq!(transcript.matches("n1 replies").count(), 20, "{transcript}");
    assert_eq!(transcript.matches("n1 -> n2: Accept {").count(), 5, "{transcript}");
}

#[test]
fn a_promise_has_parts_that_fit_into_messages() {
    let mut cluster = cluster(3, &[], &[("snapshot-every", 0), ("window", 200)]);
    cluster.fire(1, Timer::Election);
    cluster.deliver_among(&[1, 2, 3]);
    for value in 1..=150 {
        cluster.request(1, &format!(r#"{{"type":"write","key":"x","value":{value}}}"#));
    }
    // The first value is chosen, which lets the leader propose those that wait. n2 accepts all of them, and
    // no node learns of it.
    cluster.deliver(|from, to, message| match message {
        Message::Accept { .. } => (from, to) == (1, 2),
        Message::Accepted { first, .. } => (from, to, first.0) == (2, 1, 1),
        _ => false,
    });
    cluster.drop_messages(|_, _, _| true);
    cluster.crash(1);
    for _ in 0..2 {
        cluster.fire(3, Timer::Election);
        cluster.deliver_among(&[2, 3]);
    }
    cluster.request(3, READ);
    cluster.deliver_among(&[2, 3]);
    let transcript = cluster.transcript(&[]);
    assert!(transcript.matches("next: Some(").count() >= 2, "{transcript}");
    assert!(transcript.contains(r#"n3 replies {"type":"read_ok","value":150}"#), "{transcript}");
}
