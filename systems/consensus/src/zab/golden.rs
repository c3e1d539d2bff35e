//! The phases of Zab, what a former leader leaves behind, and a client that changes its server.

use insta::assert_snapshot;
use rashomon_kit::testing::Scenario;

use super::{Message, Packet, Probe, Timer, Zab};

#[easy_ext::ext]
impl Scenario<Zab> {
    /// Three servers without a leader.
    fn zab(bugs: &[&str]) -> Scenario<Zab> {
        Scenario::new(3, bugs, &[])
            .with_messages(|message| match message {
                Message::Vote { .. } | Message::Leading => false,
                Message::Packet(frame) => !matches!(frame.content, Packet::Ping(_)),
            })
            .with_probes(|probe| {
                !matches!(
                    probe,
                    Probe::Deliver { .. } | Probe::Commit { .. } | Probe::Epoch { .. } | Probe::Quorum { .. }
                )
            })
    }

    /// These servers elect the last one, which has the latest history, and synchronise.
    fn elect(&mut self, servers: &[u16]) {
        let among = |from, to, _: &Message| servers.contains(&from) && servers.contains(&to);
        self.deliver(among);
        for server in servers.iter().rev() {
            self.fire(*server, Timer::Decide);
        }
        self.deliver(among);
    }

    /// Sends a request in a session, with what the client knows.
    fn ask_in_session(&mut self, server: u16, sequence: u64, body: &str, client: &str) {
        let client = format!(r#""client":{{"id":4294967297,{client}}}"#);
        self.request(server, &format!(r#"{{{body},{client},"session":1,"sequence":{sequence}}}"#));
    }
}

#[test]
fn a_leader_discovers_synchronises_and_broadcasts() {
    let mut cluster = Scenario::zab(&[]);
    cluster.elect(&[1, 2, 3]);
    cluster.comment("A follower passes a write to the leader, and answers when it is committed");
    cluster.request(1, r#"{"type":"write","key":"x","value":7,"session":1,"sequence":1}"#);
    cluster.deliver_all();
    assert_snapshot!(cluster.transcript(&[]));
}

/// The last proposal of a leader reaches no follower. The next leader broadcasts something else, and the
/// former one returns.
fn former_leader(bugs: &[&str]) -> Scenario<Zab> {
    let mut cluster = Scenario::zab(bugs);
    cluster.elect(&[1, 2, 3]);
    cluster.comment("n3 proposes a write, and crashes before any other server receives it");
    cluster.request(3, r#"{"type":"write","key":"x","value":7,"session":1,"sequence":1}"#);
    cluster.crash(3);
    cluster.fire(1, Timer::Silence);
    cluster.fire(2, Timer::Silence);
    cluster.elect(&[1, 2]);
    cluster.request(1, r#"{"type":"write","key":"x","value":8,"session":2,"sequence":1}"#);
    cluster.deliver_all();
    cluster.comment("n3 returns, and finds out that n2 leads");
    cluster.start(3);
    cluster.deliver_all();
    cluster.request(3, r#"{"type":"get","path":"x","watch":false,"session":3,"sequence":1}"#);
    cluster
}

#[test]
fn a_former_leader_removes_what_was_not_committed() {
    assert_snapshot!(former_leader(&[]).transcript(&[]));
}

#[test]
fn no_truncation_keeps_it() {
    assert_snapshot!(former_leader(&["no-truncation"]).transcript(&["total-order"]));
}

#[test]
fn uncommitted_after_restart_shows_it() {
    let violated = ["committed-stays", "total-order"];
    assert_snapshot!(former_leader(&["uncommitted-after-restart"]).transcript(&violated));
}

/// A client watches a node, which changes while the client has no server.
fn moving_client(bugs: &[&str]) -> Scenario<Zab> {
    let mut cluster = Scenario::zab(bugs);
    cluster.elect(&[1, 2, 3]);
    cluster.request(1, r#"{"type":"connect","former":null,"session":1,"sequence":1}"#);
    cluster.deliver_all();
    let watch = r#""type":"get","path":"x","watch":true"#;
    cluster.ask_in_session(1, 2, watch, r#""zxid":4294967297,"connection":0,"watches":[]"#);
    cluster.deliver_all();
    cluster.comment("The node changes, and the client does not reach n1 any longer");
    cluster.request(2, r#"{"type":"write","key":"x","value":7,"session":2,"sequence":1}"#);
    cluster.deliver_all();
    cluster.ask_in_session(2, 3, r#""type":"sync""#, r#""zxid":4294967297,"connection":1,"watches":["x"]"#);
    cluster.deliver_all();
    cluster
}

#[test]
fn a_client_brings_its_watches_along() {
    assert_snapshot!(moving_client(&[]).transcript(&[]));
}

#[test]
fn watch_lost_on_reconnect_announces_nothing() {
    assert_snapshot!(moving_client(&["watch-lost-on-reconnect"]).transcript(&[]));
}

#[test]
fn a_watch_of_children_ignores_values_and_grandchildren() {
    for (key, events) in [("/a/new", r#"["/a/"]"#), ("/a/old", "[]"), ("/a/old/new", "[]"), ("/ab", "[]")] {
        let mut cluster = Scenario::zab(&[]);
        cluster.elect(&[1, 2, 3]);
        cluster.request(1, r#"{"type":"connect","former":null,"session":1,"sequence":1}"#);
        for (session, key) in [(2, "/a/old"), (3, key)] {
            let write =
                format!(r#"{{"type":"write","key":"{key}","value":7,"session":{session},"sequence":1}}"#);
            cluster.request(1, &write);
        }
        cluster.deliver_all();
        cluster.comment("The client has seen the first write");
        let list = r#""type":"children","path":"/a","watch":false"#;
        cluster.ask_in_session(2, 2, list, r#""zxid":4294967298,"connection":1,"watches":["/a/"]"#);
        let transcript = cluster.transcript(&[]);
        let (_, answer) = transcript.split_once("the first write").unwrap();
        assert!(
            answer.contains(r#""old"]"#) && answer.contains(&format!(r#""events":{events}"#)),
            "{answer}"
        );
    }
}

#[test]
fn an_answer_that_no_client_waits_for_announces_nothing() {
    let mut cluster = Scenario::zab(&[]);
    cluster.elect(&[1, 2, 3]);
    cluster.request(1, r#"{"type":"connect","former":null,"session":1,"sequence":1}"#);
    cluster.deliver_all();
    cluster.comment("A client gives up a sync, and sends another one");
    let known = r#""zxid":4294967297,"connection":0,"watches":["x"]"#;
    cluster.ask_in_session(1, 2, r#""type":"sync""#, known);
    cluster.ask_in_session(1, 3, r#""type":"sync""#, known);
    cluster.comment("What it watches changes before n3 receives them");
    cluster.request(2, r#"{"type":"write","key":"x","value":7,"session":2,"sequence":1}"#);
    cluster.deliver(|from, to, _| from != 1 && to != 1);
    cluster.deliver_all();
    assert_snapshot!(cluster.transcript(&[]));
}

#[test]
fn an_observer_serves_clients_and_counts_in_no_quorum() {
    let mut cluster = Scenario::<Zab>::new(4, &[], &[("observers", 1)]);
    cluster.elect(&[1, 2, 3]);
    cluster.deliver_all();
    cluster.request(4, r#"{"type":"write","key":"x","value":7,"session":1,"sequence":1}"#);
    cluster.deliver(|from, to, _| from >= 3 && to >= 3);
    cluster.comment("A second voter");
    cluster.deliver_among(&[2, 3, 4]);
    let transcript = cluster.transcript(&[]);
    let (before, after) = transcript.split_once("A second voter").unwrap();
    assert!(!before.contains("write_ok") && after.contains("write_ok"), "{transcript}");
}
