//! Workload echo. The bug `late` repeats the request before this one, `chatter` writes more than messages to
//! standard output, and `crash` ends the program at its first request.

use serde_json::{Value, json};

use crate::node::{Message, Node, Program};

pub struct Echo {
    bug: String,
    last: Value,
}

impl Echo {
    pub fn new(bug: &str) -> Echo {
        Echo { bug: bug.to_owned(), last: Value::Null }
    }
}

impl Program for Echo {
    fn handle(&mut self, node: &mut Node<Echo>, request: Message) {
        let value = request.body["echo"].clone();
        let last = std::mem::replace(&mut self.last, value.clone());
        match &*self.bug {
            "chatter" => println!("request {}", value.as_str().unwrap_or_default()),
            "crash" => panic!("this program has the bug `crash`"),
            _ => {}
        }
        let value = if self.bug == "late" { last } else { value };
        node.reply(&request, json!({"type": "echo_ok", "echo": value}));
    }
}
