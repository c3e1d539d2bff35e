//! Deletes every key of a store. Some stores fail only when they have no data, which random deletes never
//! bring about.

use std::collections::{BTreeSet, VecDeque};

use rashomon_core::generator::Invocation;
use rashomon_core::{Kind, Op, Value};

#[derive(Debug)]
pub(crate) struct Emptying {
    /// The keys that may still have a value, in the order of their next delete.
    left: VecDeque<String>,
    /// The keys whose delete was refused. A store may refuse to delete a key that it does not have, so a read
    /// decides.
    refused: BTreeSet<String>,
    last_deleted: String,
}

impl Emptying {
    /// Begins to delete these keys, of which there is at least one.
    pub(crate) fn new(keys: VecDeque<String>) -> Emptying {
        Emptying { last_deleted: keys[0].clone(), left: keys, refused: BTreeSet::new() }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.left.is_empty()
    }

    /// The next delete, or a read if that was refused or the store is empty.
    pub(crate) fn next(&mut self) -> Invocation {
        let Some(key) = self.left.pop_front() else {
            return Invocation::new("read", self.last_deleted.clone(), Value::Null);
        };
        self.left.push_back(key.clone());
        Invocation::new(if self.refused.contains(&key) { "read" } else { "delete" }, key, Value::Null)
    }

    pub(crate) fn update(&mut self, key: &str, op: &Op) {
        match (op.f.as_str(), op.kind) {
            ("delete", Kind::Ok) => self.remove(key),
            ("delete", Kind::Fail) => {
                self.refused.insert(key.to_owned());
            }
            ("read", Kind::Ok) => {
                if self.refused.remove(key) && op.value.is_null() {
                    self.remove(key);
                }
            }
            // This write was open when the deletes began.
            ("write" | "cas", Kind::Ok | Kind::Info) => self.left.push_back(key.to_owned()),
            _ => {}
        }
    }

    fn remove(&mut self, key: &str) {
        self.left.retain(|other| other != key);
        key.clone_into(&mut self.last_deleted);
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::Process;

    use super::*;

    #[test]
    fn a_key_whose_delete_is_refused_stays_until_a_read_misses_it() {
        let mut emptying = Emptying::new(["k".to_owned()].into());
        for found in [Value::from(7), Value::Null] {
            for (f, kind, value) in [("delete", Kind::Fail, Value::Null), ("read", Kind::Ok, found)] {
                assert!(!emptying.is_done());
                assert_eq!(emptying.next().f, f);
                emptying.update("k", &Op::new(Process::Client(0), kind, f, value));
            }
        }
        assert!(emptying.is_done());
    }
}
