//! The data of a model program: one log of writes, of which a reader sees a prefix.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, PENDING, RpcError};
use rashomon_core::{Time, Value};

#[derive(Default)]
pub(crate) struct Store {
    log: Vec<Write>,
    /// The positions in the log of the writes to each key.
    by_key: BTreeMap<String, Vec<usize>>,
    /// The keys that accept no write.
    pub(crate) locked: BTreeSet<String>,
}

struct Write {
    at: Time,
    /// `None` if the write is lost.
    value: Option<Value>,
    /// Whether a client of the harness has got its reply.
    is_acknowledged: bool,
}

/// The prefix of the log that a read sees.
#[derive(Clone, Copy)]
pub(crate) struct View {
    pub(crate) length: usize,
    /// Whether later writes appear as unfinished jobs.
    pub(crate) has_jobs: bool,
}

pub(crate) fn key_of(request: &Body) -> &str {
    request.get("key").and_then(Value::as_str).unwrap_or_default()
}

impl Store {
    pub(crate) fn len(&self) -> usize {
        self.log.len()
    }

    /// The number of writes up to this time.
    pub(crate) fn len_at(&self, time: Time) -> usize {
        self.log.partition_point(|write| write.at <= time)
    }

    /// Loses these writes. Returns whether each of them was acknowledged.
    pub(crate) fn lose(&mut self, positions: Range<usize>) -> Vec<bool> {
        let lose = |write: &mut Write| write.value.take().map(|_| write.is_acknowledged);
        self.log[positions].iter_mut().filter_map(lose).collect()
    }

    /// Executes a request. `is_awaited` says whether a client of the harness will get the reply.
    pub(crate) fn execute(&mut self, request: &Body, view: View, now: Time, is_awaited: bool) -> Attempt {
        let kind = request["type"].as_str().unwrap();
        let key = key_of(request);
        let reply = |name: &str, value: Value| {
            let kind = ("type".to_owned(), format!("{kind}_ok").into());
            Attempt::Reply(Body::from_iter([kind, (name.to_owned(), value)]))
        };
        let value = match kind {
            "home" => return reply("status", 200.into()),
            "read_set" => return reply("value", self.values(key, view).collect()),
            "read" => return reply("value", self.values(key, view).next_back().into()),
            "fetch" => {
                let position = request["id"].as_u64().unwrap() as usize;
                return match &self.log[position].value {
                    Some(value) if position < view.length => reply("value", value.clone()),
                    Some(_) if view.has_jobs => reply(PENDING, "queued".into()),
                    _ => reply("value", Value::Null),
                };
            }
            _ if self.locked.contains(key) => {
                return Attempt::Error(RpcError::new(ErrorCode::Crash, "the key is locked"));
            }
            "cas" if self.values(key, view).next_back().as_ref() != Some(&request["from"]) => {
                return Attempt::Error(RpcError::new(ErrorCode::PreconditionFailed, "another value"));
            }
            "cas" => &request["to"],
            "add" => &request["element"],
            "write" | "create" => &request["value"],
            _ => panic!("the model does not serve `{kind}`"),
        };
        let position = self.log.len();
        self.by_key.entry(key.to_owned()).or_default().push(position);
        self.log.push(Write { at: now, value: Some(value.clone()), is_acknowledged: is_awaited });
        reply("id", position.into())
    }

    fn values(&self, key: &str, view: View) -> impl DoubleEndedIterator<Item = Value> {
        let positions = self.by_key.get(key).into_iter().flatten();
        let visible = positions.filter(move |position| **position < view.length);
        visible.filter_map(|position| self.log[*position].value.clone())
    }
}
