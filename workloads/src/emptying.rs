//! Deletes every key of a store. Some stores fail only when they have no data, which random deletes never
//! bring about.

use std::collections::VecDeque;

use rashomon_core::generator::Invocation;
use rashomon_core::{Kind, Op, Value};

#[derive(Debug)]
pub(crate) struct Emptying {
    /// The keys that may still have a value, in the order of their next delete.
    left: VecDeque<String>,
    last_deleted: String,
}

impl Emptying {
    /// Begins to delete these keys, of which there is at least one.
    pub(crate) fn new(keys: VecDeque<String>) -> Emptying {
        Emptying { last_deleted: keys[0].clone(), left: keys }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.left.is_empty()
    }

    /// The next delete, or a read once the store is empty.
    pub(crate) fn next(&mut self) -> Invocation {
        let Some(key) = self.left.pop_front() else {
            return Invocation::new("read", self.last_deleted.clone(), Value::Null);
        };
        self.left.push_back(key.clone());
        Invocation::new("delete", key, Value::Null)
    }

    pub(crate) fn update(&mut self, key: &str, op: &Op) {
        match (op.f.as_str(), op.kind) {
            // A store may refuse to delete a key that it does not have.
            ("delete", Kind::Ok | Kind::Fail) => {
                self.left.retain(|other| other != key);
                key.clone_into(&mut self.last_deleted);
            }
            // This write was open when the deletes began.
            ("write" | "cas", Kind::Ok | Kind::Info) => self.left.push_back(key.to_owned()),
            _ => {}
        }
    }
}
