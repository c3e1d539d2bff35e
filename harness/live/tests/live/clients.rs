//! The protocol between clients and nodes.

use std::io::{BufRead, BufReader, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Duration;

use rashomon_core::client::Outcome;
use rashomon_core::{Background, Call, Disruption, Event, FaultId, NodeId, Reason, ReasonKind, World};
use serde_json::{Value, json};

use crate::support::TestCluster;

tests![
    a_client_can_be_a_terminal: check_loopback,
    invalid_lines_are_answered_with_errors: check_loopback,
    a_line_that_is_too_long_is_answered_with_an_error: check_loopback,
    outcomes_follow_the_rules,
    many_clients_are_served_at_a_time,
    calls_begin_and_end_while_the_world_is_busy,
];

fn connect(cluster: &TestCluster) -> TcpStream {
    TcpStream::connect(cluster.world.addresses()[&cluster.world.nodes()[0]]).unwrap()
}

/// Sends these bytes to the first node and returns all replies.
fn replies(cluster: &TestCluster, bytes: &[u8]) -> Vec<Value> {
    let mut stream = connect(cluster);
    stream.write_all(bytes).unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    BufReader::new(stream).lines().map(|line| serde_json::from_str(&line.unwrap()).unwrap()).collect()
}

fn calls_begin_and_end_while_the_world_is_busy() {
    let mut cluster = TestCluster::start(2);
    let mut stand_in = cluster.world.stand_in();
    let read = json!({"type": "read"});
    let (sender, answered) = std::sync::mpsc::channel();
    let mut sender = Some(sender);
    // The action cannot end before a call has ended.
    let mut action = move |world: &mut dyn World| {
        world.inject(FaultId(1), &Disruption::Kill { nodes: vec![NodeId(2)] }).unwrap();
        let event = answered.recv().unwrap();
        assert!(matches!(event, Some(Event::Completion { outcome: Outcome::Ok(..), .. })), "{event:?}");
        world.heal(FaultId(1)).unwrap();
    };
    let mut meanwhile = || {
        let Some(sender) = sender.take() else { return };
        stand_in.call(Call::new(99, vec![NodeId(1)], read.as_object().unwrap().clone()));
        sender.send(stand_in.poll(stand_in.now() + Duration::from_mins(1))).unwrap();
    };
    cluster.world.run(&mut action, &mut meanwhile).unwrap();
    // The new process outlives the thread that has healed the fault.
    cluster.world.verify_healed().unwrap();
    cluster.ok(2, &read);
}

fn a_client_can_be_a_terminal() {
    let cluster = TestCluster::start(3);
    // The client closes its side before the reply arrives, as `echo ... | nc -N` does.
    assert_eq!(replies(&cluster, b"{\"type\":\"write\",\"value\":\"by hand\"}\n"), [json!({"type": "done"})]);
    assert_eq!(
        replies(&cluster, b"\n  \n{\"type\":\"read\",\"msg_id\":3}\n{\"type\":\"ping_all\",\"msg_id\":4}\n"),
        [
            json!({"type": "read_ok", "values": ["by hand"], "in_reply_to": 3}),
            json!({"type": "done", "in_reply_to": 4})
        ]
    );
}

fn invalid_lines_are_answered_with_errors() {
    let cluster = TestCluster::start(1);
    let codes: Vec<(Value, Value)> = replies(
        &cluster,
        b"hello\n{\"type\":\"grow\",\"msg_id\":1}\n{\"type\":\"echo\",\"msg_id\":2}\n{\"msg_id\":3}\n\
          {\"type\":\"echo\",\"value\":4,\"msg_id\":4}\n\xff\xfe\n",
    )
    .into_iter()
    .map(|body| (body["in_reply_to"].clone(), body.get("code").unwrap_or(&body["type"]).clone()))
    .collect();
    assert_eq!(
        codes,
        [
            (Value::Null, json!(12)),
            (json!(1), json!(10)),
            (json!(2), json!(12)),
            (json!(3), json!(12)),
            (json!(4), json!("echo_ok")),
            (Value::Null, json!(12)),
        ]
    );
}

fn a_line_that_is_too_long_is_answered_with_an_error() {
    let mut cluster = TestCluster::start(1);
    let mut stream = connect(&cluster);
    stream.write_all(&vec![b'x'; 100 * 1024]).unwrap();
    let mut line = String::new();
    BufReader::new(stream.try_clone().unwrap()).read_line(&mut line).unwrap();
    let body: Value = serde_json::from_str(&line).unwrap();
    assert_eq!(body["code"], 12);
    assert!(body["text"].as_str().unwrap().contains("longer than"), "{body}");
    cluster.ok(1, &json!({"type": "echo", "value": 1}));
}

fn outcomes_follow_the_rules() {
    let mut cluster = TestCluster::start(1);
    assert_eq!(cluster.ok(1, &json!({"type": "echo", "value": 7}))["value"], 7);
    let refused = cluster.call(1, &json!({"type": "refuse"}));
    assert_eq!(refused, Outcome::Mismatch(NodeId(1), "no (22)".to_owned()));
    let unknown = cluster.call(1, &json!({"type": "grow"}));
    assert!(matches!(&unknown, Outcome::Fail(reason) if reason.text.contains("(10)")), "{unknown:?}");
    let ignored = cluster.call(1, &json!({"type": "ignore"}));
    let text = "n1: timed out".to_owned();
    assert_eq!(ignored, Outcome::Info(Reason { kind: ReasonKind::TimedOut, text }));
}

fn many_clients_are_served_at_a_time() {
    let mut cluster = TestCluster::start(2);
    let calls: Vec<(u64, u64)> = (0..200)
        .map(|value| (value, cluster.begin((value % 2) as u16 + 1, &json!({"type": "echo", "value": value}))))
        .collect();
    for (value, process) in calls {
        match cluster.outcome(process) {
            Outcome::Ok(_, body) => assert_eq!(body["value"], value),
            other => panic!("{other:?}"),
        }
    }
}
