//! Workloads g-counter and pn-counter: nodes send each other what each of them has added and subtracted.
//!
//! With the bug `one-sum`, all nodes share one sum, and the larger value wins. Concurrent adds are then lost.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::node::{Message, Node, Program};

pub struct Counter {
    has_one_sum: bool,
    /// What each node has added and subtracted.
    sums: BTreeMap<String, [i64; 2]>,
}

impl Counter {
    pub fn new(bug: &str) -> Counter {
        Counter { has_one_sum: bug == "one-sum", sums: BTreeMap::new() }
    }
}

impl Program for Counter {
    fn handle(&mut self, node: &mut Node<Counter>, request: Message) {
        match request.body["type"].as_str() {
            Some("add") => {
                let delta = request.body["delta"].as_i64().unwrap_or_default();
                let owner = if self.has_one_sum { "all" } else { &node.me };
                self.sums.entry(owner.to_owned()).or_default()[usize::from(delta < 0)] += delta.abs();
                node.reply(&request, json!({"type": "add_ok"}));
            }
            Some("merge") => {
                for (name, theirs) in request.body["sums"].as_object().into_iter().flatten() {
                    let mine = self.sums.entry(name.clone()).or_default();
                    for (mine, theirs) in mine.iter_mut().zip(theirs.as_array().into_iter().flatten()) {
                        *mine = theirs.as_i64().unwrap_or_default().max(*mine);
                    }
                }
            }
            _ => {
                let value: i64 = self.sums.values().map(|[added, subtracted]| added - subtracted).sum();
                node.reply(&request, json!({"type": "read_ok", "value": Value::from(value)}));
            }
        }
    }

    fn tick(&mut self, node: &mut Node<Counter>) {
        for other in node.others() {
            node.send(other, &json!({"type": "merge", "sums": self.sums}));
        }
    }
}
