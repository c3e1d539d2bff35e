//! An operation with its request and its answer.
//!
//! A long run has millions of them, so a call owns only the fields that differ between most calls. It shares
//! the others with the calls that have equal ones.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Value};
use serde::Deserialize;

use super::pool::Pool;
use crate::anomalies::wrong;
use crate::findings::Cited;

/// The arguments of a request.
#[derive(Clone, Debug)]
pub(super) struct Asked {
    pub(super) value: Option<i64>,
    pub(super) client: Option<Session>,
    shared: Arc<Arguments>,
}

impl Deref for Asked {
    type Target = Arguments;

    fn deref(&self) -> &Arguments {
        &self.shared
    }
}

/// The arguments that many requests have in common.
#[derive(Debug, PartialEq, Eq, Hash, Deserialize)]
pub(super) struct Arguments {
    #[serde(skip)]
    f: &'static str,
    #[serde(default)]
    pub(super) path: String,
    pub(super) version: Option<u64>,
    #[serde(default)]
    pub(super) mode: String,
    #[serde(default)]
    pub(super) watch: bool,
    pub(super) former: Option<u64>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub(super) struct Session {
    pub(super) id: u64,
    /// The last state that the client has seen.
    #[serde(default)]
    pub(super) zxid: u64,
}

/// The result of a successful request.
#[derive(Clone, Debug)]
pub(super) struct Answer {
    pub(super) zxid: u64,
    node: Option<Arc<Node>>,
    shared: Arc<Results>,
}

impl Answer {
    /// The node that it shows.
    pub(super) fn node(&self) -> Option<Node> {
        self.node.as_deref().copied()
    }
}

impl Deref for Answer {
    type Target = Results;

    fn deref(&self) -> &Results {
        &self.shared
    }
}

/// The results that many answers have in common.
#[derive(Debug, PartialEq, Eq, Hash, Deserialize)]
pub(super) struct Results {
    pub(super) id: Option<u64>,
    pub(super) events: Vec<String>,
    pub(super) path: Option<String>,
    pub(super) version: Option<u64>,
    pub(super) children: Option<BTreeSet<String>>,
    /// False if the former session may outlast this `connect`.
    pub(super) closed: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize)]
pub(super) struct Node {
    pub(super) value: i64,
    pub(super) version: u64,
    pub(super) created: Option<u64>,
    pub(super) modified: u64,
    pub(super) owner: Option<u64>,
}

/// An operation.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) op: Cited,
    pub(super) asked: Asked,
    /// `None` if the operation failed or is indeterminate.
    pub(super) answer: Option<Answer>,
}

/// The fields that calls share.
#[derive(Debug, Default)]
pub(super) struct Pools {
    arguments: Pool<Arguments>,
    results: Pool<Results>,
    nodes: Pool<Node>,
}

/// The memory of a short string.
const STRING_BYTES: usize = 2 * size_of::<String>();

impl Pools {
    /// The memory of all shared fields, if their paths are short.
    pub(super) fn bytes(&self) -> usize {
        self.arguments.bytes + self.results.bytes + self.nodes.bytes
    }

    fn asked(&mut self, f: &'static str, request: &Value) -> serde_json::Result<Asked> {
        #[derive(Deserialize)]
        struct Own {
            value: Option<i64>,
            client: Option<Session>,
        }
        let Own { value, client } = Own::deserialize(request)?;
        let arguments = Arguments { f, ..Arguments::deserialize(request)? };
        Ok(Asked { value, client, shared: self.arguments.share(STRING_BYTES, arguments) })
    }

    fn answer(&mut self, reply: &Value) -> serde_json::Result<Answer> {
        #[derive(Deserialize)]
        struct Own {
            zxid: u64,
            node: Option<Node>,
        }
        let (Own { zxid, node }, results) = (Own::deserialize(reply)?, Results::deserialize(reply)?);
        let children = results.children.as_ref().map_or(0, BTreeSet::len);
        let strings = usize::from(results.path.is_some()) + results.events.len() + children;
        let shared = self.results.share(strings * STRING_BYTES, results);
        Ok(Answer { zxid, node: node.map(|node| self.nodes.share(0, node)), shared })
    }
}

impl Call {
    /// Parses an operation that has one of these names.
    pub(super) fn new(pair: &Pair<'_>, names: &[&'static str], pools: &mut Pools) -> Result<Call, String> {
        let malformed = |_| wrong(pair, "this is no operation on znodes");
        let Some(f) = names.iter().copied().find(|name| *name == pair.invoke.f) else {
            return Err(wrong(pair, format!("a tree of znodes has no operation `{}`", pair.invoke.f)));
        };
        let asked = pools.asked(f, &pair.invoke.value).map_err(malformed)?;
        let ok = pair.completion.filter(|op| op.kind == Kind::Ok);
        let answer = ok.map(|op| pools.answer(&op.value)).transpose().map_err(malformed)?;
        let is_complete = |answer: &Answer| match f {
            "connect" => answer.id.is_some(),
            "set" => answer.version.is_some(),
            "children" => answer.children.is_some(),
            _ => true,
        };
        if !answer.as_ref().is_none_or(is_complete) {
            return Err(wrong(pair, "the answer lacks a field"));
        }
        Ok(Call { op: Cited::new(pair), asked, answer })
    }

    /// The name of the operation.
    pub(super) fn f(&self) -> &'static str {
        self.asked.f
    }

    /// The session that the operation begins or uses.
    pub(super) fn session(&self) -> Option<u64> {
        match &self.answer {
            Some(answer) if self.f() == "connect" => answer.id,
            _ => self.asked.client.map(|session| session.id),
        }
    }

    pub(super) fn is_write(&self) -> bool {
        matches!(self.f(), "create" | "set" | "delete")
    }

    /// The session that owns the node of this `create`, unless the node is persistent.
    pub(super) fn owner(&self) -> Option<u64> {
        let is_ephemeral = ["ephemeral", "sequential"].contains(&self.asked.mode.as_str());
        self.asked.client.filter(|_| is_ephemeral).map(|session| session.id)
    }

    /// Whether this write can have changed the node at `path`. Only its answer names a sequential node.
    pub(super) fn may_change(&self, path: &str) -> bool {
        match self.answer.as_ref().and_then(|answer| answer.path.as_ref()) {
            _ if self.asked.mode != "sequential" => path == self.asked.path,
            Some(created) => path == created,
            None => path.starts_with(&self.asked.path),
        }
    }

    /// Whether this request can leave the node in this state, whatever its answer was.
    pub(super) fn may_write(&self, node: Node) -> bool {
        let (version, client) = (self.asked.version, self.asked.client);
        let is_in_order = client.is_none_or(|session| session.zxid < node.modified);
        let fits = if self.f() == "create" {
            (node.version, node.created.unwrap_or(node.modified), node.owner)
                == (0, node.modified, self.owner())
        } else {
            node.version.checked_sub(1).is_some_and(|before| version.is_none_or(|version| version == before))
                && node.created < Some(node.modified)
        };
        is_in_order && fits
    }

    pub(super) fn index(&self) -> u64 {
        self.op.index()
    }
}
