//! A single node for Maelstrom's workloads `echo`, `broadcast` and `lin-kv`. Its argument names one odd
//! habit.

#![expect(unreachable_pub, reason = "the library is that of the examples")]

#[path = "../../../../examples/maelstrom/rust/node.rs"]
mod node;

use std::process::Command;
use std::time::{Duration, Instant};

use node::{Message, Node, Program};
use serde_json::{Value, json};

/// How long the habit `slow` hides a message.
const LAG: Duration = Duration::from_secs(3);

struct OddNode {
    habit: String,
    requests: u64,
    messages: Vec<(Instant, Value)>,
}

impl OddNode {
    /// Reaches a limit of Rashomon's, if that is the habit.
    fn exceed(&self, node: &Node<OddNode>) {
        let flood = |count: usize| {
            // Serializing it would take long in a build without optimisation.
            let line =
                format!(r#"{{"src":"n0","dest":"n1","body":{{"a":"{}"}}}}"#, "x".repeat((65 << 20) / count));
            (0..count).for_each(|_| println!("{line}"));
        };
        match (&*self.habit, &*node.me) {
            ("long-message", "n0") => flood(1),
            ("flood", "n0") => (0..4).for_each(|_| flood(65)),
            ("deep-request", _) => {
                let deep = (0..200).fold(json!(1), |inner, _| json!([inner]));
                node.send("seq-kv", &json!({"type": "write", "key": 1, "value": deep}));
            }
            _ => {}
        }
    }

    fn answer(&mut self, request: &Value) -> Value {
        let lag = if self.habit == "slow" { LAG } else { Duration::ZERO };
        let visible = self.messages.iter().filter(|(since, _)| since.elapsed() >= lag);
        let visible: Vec<Value> = visible.map(|(_, message)| message.clone()).collect();
        match (request["type"].as_str().unwrap_or_default(), &*self.habit) {
            ("echo", _) => json!({"type": "echo_ok", "echo": request["echo"]}),
            ("read", "other-field") => json!({"type": "read_ok", "value": visible}),
            ("read", _) => json!({"type": "read_ok", "messages": visible}),
            ("broadcast", habit) => {
                self.messages.push((Instant::now(), request["message"].clone()));
                let mut reply = if habit == "leftover" { request.clone() } else { json!({}) };
                reply["type"] = "broadcast_ok".into();
                reply
            }
            (other, _) => json!({"type": format!("{other}_ok")}),
        }
    }
}

impl Program for OddNode {
    fn handle(&mut self, node: &mut Node<OddNode>, request: Message) {
        self.requests += 1;
        if self.requests == 10 {
            self.exceed(node);
        }
        let body = &request.body;
        match (&*self.habit, body["type"].as_str()) {
            ("unanswered", _) if self.requests == 10 => {}
            // The receiver of the flood stops reading.
            ("flood", None) => {
                Command::new("sh").args(["-c", "kill -STOP $PPID"]).status().expect("there is a shell");
            }
            ("greeting", Some("topology")) => {
                let other = node.others().next().expect("it has a neighbour").clone();
                let reply = json!({"type": "topology_ok"});
                node.ask(&other, json!({"type": "hello"}), move |_, node, _| node.reply(&request, reply));
            }
            ("refusing", _) if self.requests.is_multiple_of(3) => {
                let code = [11, 13, 14, 0][(self.requests / 3 % 4) as usize];
                node.reply(&request, json!({"type": "error", "code": code}));
            }
            ("service", _) => {
                let reply = self.answer(body);
                node.ask("lin-tso", json!({"type": "ts"}), move |_, node, _| node.reply(&request, reply));
            }
            _ if body.get("key").is_some() => {
                node.ask("lin-kv", body.clone(), move |_, node, reply| node.reply(&request, reply));
            }
            _ => {
                let reply = self.answer(body);
                node.reply(&request, reply);
            }
        }
    }
}

fn main() {
    let habit = std::env::args().nth(1).unwrap_or_default();
    node::run(OddNode { habit, requests: 0, messages: Vec::new() });
}
