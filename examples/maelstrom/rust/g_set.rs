//! Workload g-set: nodes send each other their sets. The bug `replace` takes over a set instead of merging
//! it.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::node::{Message, Node, Program};

pub struct GSet {
    replaces: bool,
    elements: BTreeSet<i64>,
}

impl GSet {
    pub fn new(bug: &str) -> GSet {
        GSet { replaces: bug == "replace", elements: BTreeSet::new() }
    }
}

impl Program for GSet {
    fn handle(&mut self, node: &mut Node<GSet>, request: Message) {
        match request.body["type"].as_str() {
            Some("add") => {
                self.elements.extend(request.body["element"].as_i64());
                node.reply(&request, json!({"type": "add_ok"}));
            }
            Some("merge") => {
                if self.replaces {
                    self.elements.clear();
                }
                let theirs = request.body["elements"].as_array().into_iter().flatten();
                self.elements.extend(theirs.filter_map(Value::as_i64));
            }
            _ => node.reply(&request, json!({"type": "read_ok", "value": self.elements})),
        }
    }

    fn tick(&mut self, node: &mut Node<GSet>) {
        for other in node.others() {
            node.send(other, &json!({"type": "merge", "elements": self.elements}));
        }
    }
}
