//! The scenarios of KIP-101, repeated requests, and a rebalance.

use insta::assert_snapshot;
use rashomon_core::NodeId;
use rashomon_kit::testing::Scenario;

use super::{Message, PartitionId, Probe, Queue, Records, Request, Timer};

const POLL: &str = r#"{"type":"poll","offsets":{"0":0},"session":9,"sequence":1}"#;

#[easy_ext::ext]
impl Scenario<Queue> {
    /// A controller and three brokers. n2 leads the only partition with messages, and n3 is the coordinator.
    fn queue(bugs: &[&str]) -> Scenario<Queue> {
        let mut cluster = Scenario::new(4, bugs, &[("partitions", 1)])
            .with_messages(|_| false)
            .with_probes(|probe| matches!(probe, Probe::Leader { .. } | Probe::Truncate { .. }));
        cluster.deliver_all();
        cluster.with_messages(|message| match message {
            Message::Fetched { records: Records::Next(entries), .. } => !entries.is_empty(),
            Message::Fetched { .. } | Message::AlterPartition { .. } => true,
            Message::Heartbeat(_) | Message::Metadata { .. } | Message::Fetch { .. } => false,
        })
    }

    fn send(&mut self, broker: u16, msg: i64, session: u64) {
        let body = r#""type":"send","key":"0""#;
        self.request(broker, &format!(r#"{{{body},"msg":{msg},"session":{session},"sequence":1}}"#));
    }

    /// The controller receives no heartbeats from a broker any longer.
    fn declare_dead(&mut self, broker: u16) {
        self.fire(1, Timer::Dead(NodeId(broker)));
    }
}

/// KIP-101, scenario 1: a follower restarts with a record that it does not know to be committed, and becomes
/// the leader.
fn restarted_follower(bugs: &[&str]) -> Scenario<Queue> {
    let mut cluster = Scenario::queue(bugs);
    cluster.send(2, 7, 1);
    cluster.deliver_all();
    cluster.comment("n3 restarts, and n2 crashes before n3 can fetch anything");
    cluster.restart(3);
    cluster.deliver(|from, to, _| from == 1 || to == 1);
    cluster.crash(2);
    cluster.declare_dead(2);
    cluster.deliver_all();
    cluster.request(3, POLL);
    cluster
}

#[test]
fn a_restarted_follower_keeps_its_records() {
    assert_snapshot!(restarted_follower(&[]).transcript(&[]));
}

#[test]
fn truncate_to_high_watermark_loses_a_message() {
    let cluster = restarted_follower(&["truncate-to-high-watermark"]);
    assert_snapshot!(cluster.transcript(&["committed-stays", "leader-completeness"]));
}

/// n2 accepts a message that no other broker gets. n3 replaces it, and n2 returns.
fn former_leader(bugs: &[&str]) -> Scenario<Queue> {
    let mut cluster = Scenario::queue(bugs);
    cluster.comment("n2 has lost its connections when it accepts a message");
    cluster.send(2, 7, 1);
    cluster.drop_messages(|from, _, _| from == 2);
    cluster.declare_dead(2);
    cluster.deliver(|from, to, _| from != 2 && to != 2);
    cluster.send(3, 8, 2);
    cluster.deliver(|from, to, _| from != 2 && to != 2);
    cluster.comment("n2 finds out that n3 leads, and asks for what comes after its own message");
    cluster.fire(2, Timer::Heartbeat);
    cluster.deliver(|from, to, _| from == 1 || to == 1);
    while cluster.deliver_one(|from, to, _| from == 2 || to == 2) {
        cluster.request(2, POLL);
    }
    cluster
}

#[test]
fn a_former_leader_removes_what_was_not_committed() {
    assert_snapshot!(former_leader(&[]).transcript(&[]));
}

#[test]
fn diverging_log_exposed_returns_a_message_that_was_not_committed() {
    let cluster = former_leader(&["diverging-log-exposed"]);
    let transcript = cluster.transcript(&["committed-stays", "same-log"]);
    assert!(transcript.contains("[[0,7]]") && transcript.contains("[[0,8]]"), "{transcript}");
    assert_snapshot!(transcript);
}

#[test]
fn a_repeated_request_gets_the_same_offset() {
    let mut cluster = Scenario::queue(&[]);
    cluster.comment("The followers have the message, and n2 crashes before it answers");
    cluster.send(2, 7, 1);
    cluster.deliver(|_, to, _| to != 2);
    cluster.crash(2);
    cluster.declare_dead(2);
    cluster.deliver_all();
    cluster.send(3, 7, 1);
    cluster.deliver_all();
    assert_snapshot!(cluster.transcript(&[]));
}

/// A member polls, another one joins the group, and the first one commits.
fn rebalance(bugs: &[&str]) -> Scenario<Queue> {
    let mut cluster = Scenario::queue(bugs);
    cluster.send(2, 7, 1);
    cluster.deliver_all();
    cluster.comment("Client 2 joins the group and polls");
    cluster.request(3, r#"{"type":"subscribe","session":2,"sequence":1}"#);
    cluster.deliver_all();
    let poll = r#"{"type":"poll","generation":1,"offsets":{"0":0},"session":2,"sequence":2}"#;
    cluster.fire(3, Timer::Fetch(PartitionId(0)));
    cluster.deliver_all();
    cluster.request(3, poll);
    cluster.comment("It is silent for so long that it counts as dead, and client 3 gets the partition");
    cluster.fire(3, Timer::Expired(2));
    cluster.request(3, r#"{"type":"subscribe","session":3,"sequence":1}"#);
    cluster.deliver_all();
    cluster.comment("Client 2 commits what it has processed");
    cluster
        .request(3, r#"{"type":"commit_offsets","generation":1,"offsets":{"0":0},"session":2,"sequence":3}"#);
    cluster.deliver_all();
    cluster
}

#[test]
fn a_member_of_an_earlier_generation_cannot_commit() {
    assert_snapshot!(rebalance(&[]).transcript(&[]));
}

#[test]
fn rebalance_delivers_twice_accepts_the_commit() {
    let cluster = rebalance(&["rebalance-delivers-twice"]);
    assert_snapshot!(cluster.transcript(&["generations-are-fenced"]));
}

#[test]
fn a_refused_proposal_does_not_block_the_partition() {
    let mut cluster = Scenario::queue(&[]);
    cluster.declare_dead(4);
    cluster.deliver_all();
    cluster.comment("n2 proposes n4, which the controller takes for dead");
    cluster.fire(4, Timer::Fetch(PartitionId(0)));
    cluster.deliver_all();
    cluster.crash(4);
    cluster.send(2, 7, 1);
    cluster.deliver_all();
    cluster.fire(2, Timer::Lagging(PartitionId(0), NodeId(4)));
    cluster.deliver_all();
    let transcript = cluster.transcript(&[]);
    let (before, after) = transcript.split_once("timer Lagging").unwrap();
    assert!(!before.contains("send_ok") && after.contains("send_ok"), "{transcript}");
}

/// A record that does not fit into a message would never reach a follower.
#[test]
fn a_long_name_of_a_producer_is_refused() {
    let send = |name: &str| {
        let body = r#""type":"send","key":"0","msg":7,"session":1,"sequence":1"#;
        serde_json::from_str::<Request>(&format!(r#"{{{body},"producer":["{name}",1]}}"#))
    };
    assert!(send("p").is_ok());
    assert!(send(&"p".repeat(7000)).is_err());
}

#[test]
fn committed_offsets_may_fall_and_a_former_coordinator_lists_old_ones() {
    let commit = |offset: u64, sequence: u64| {
        format!(r#"{{"type":"commit_offsets","offsets":{{"0":{offset}}},"session":1,"sequence":{sequence}}}"#)
    };
    let mut cluster = Scenario::queue(&[]);
    cluster.request(3, &commit(5, 1));
    cluster.deliver_all();
    cluster.declare_dead(3);
    cluster.deliver_among(&[1, 2, 4]);
    for broker in [2, 4] {
        cluster.request(broker, &commit(2, 2));
        cluster.deliver_among(&[1, 2, 4]);
    }
    for broker in [2, 3, 4] {
        cluster.request(broker, r#"{"type":"list_committed_offsets","keys":["0"],"session":2,"sequence":1}"#);
    }
    let transcript = cluster.transcript(&[]);
    for offset in [2, 5] {
        let reply = format!(r#""list_committed_offsets_ok","offsets":{{"0":{offset}}}"#);
        assert!(transcript.contains(&reply), "{transcript}");
    }
}
