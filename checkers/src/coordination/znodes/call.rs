//! An operation with its request and its answer.

use std::collections::BTreeSet;

use rashomon_core::Kind;
use rashomon_core::history::Pair;
use serde::Deserialize;

use crate::anomalies::wrong;
use crate::findings::Cited;

/// The arguments of a request.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Asked {
    #[serde(default)]
    pub(super) path: String,
    pub(super) value: Option<i64>,
    pub(super) version: Option<u64>,
    #[serde(default)]
    pub(super) mode: String,
    #[serde(default)]
    pub(super) watch: bool,
    pub(super) former: Option<u64>,
    pub(super) client: Option<Session>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
pub(super) struct Session {
    pub(super) id: u64,
    /// The last state that the client has seen.
    #[serde(default)]
    pub(super) zxid: u64,
}

/// The result of a successful request.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Answer {
    pub(super) zxid: u64,
    pub(super) id: Option<u64>,
    pub(super) events: Vec<String>,
    pub(super) path: Option<String>,
    pub(super) version: Option<u64>,
    pub(super) node: Option<Node>,
    pub(super) children: Option<BTreeSet<String>>,
    /// False if the former session may outlast this `connect`.
    pub(super) closed: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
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
    pub(super) f: &'static str,
    pub(super) asked: Asked,
    /// `None` if the operation failed or is indeterminate.
    pub(super) answer: Option<Answer>,
}

impl Call {
    /// Parses an operation that has one of these names.
    pub(super) fn new(pair: &Pair<'_>, names: &[&'static str]) -> Result<Call, String> {
        let malformed = |_| wrong(pair, "this is no operation on znodes");
        let Some(f) = names.iter().copied().find(|name| *name == pair.invoke.f) else {
            return Err(wrong(pair, format!("a tree of znodes has no operation `{}`", pair.invoke.f)));
        };
        let asked = Asked::deserialize(&pair.invoke.value).map_err(malformed)?;
        let ok = pair.completion.filter(|op| op.kind == Kind::Ok);
        let answer = ok.map(|op| Answer::deserialize(&op.value)).transpose().map_err(malformed)?;
        let is_complete = |answer: &Answer| match f {
            "connect" => answer.id.is_some(),
            "set" => answer.version.is_some(),
            "children" => answer.children.is_some(),
            _ => true,
        };
        if !answer.as_ref().is_none_or(is_complete) {
            return Err(wrong(pair, "the answer lacks a field"));
        }
        Ok(Call { op: Cited::new(pair), f, asked, answer })
    }

    /// The memory that it uses, if its paths are short.
    pub(super) fn bytes(&self) -> usize {
        let children = self.answer.as_ref().and_then(|answer| answer.children.as_ref());
        size_of::<Call>() + (1 + children.map_or(0, BTreeSet::len)) * size_of::<String>() * 2
    }

    /// The session that the operation begins or uses.
    pub(super) fn session(&self) -> Option<u64> {
        match &self.answer {
            Some(answer) if self.f == "connect" => answer.id,
            _ => self.asked.client.map(|session| session.id),
        }
    }

    pub(super) fn is_write(&self) -> bool {
        matches!(self.f, "create" | "set" | "delete")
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
        let Asked { version, client, .. } = self.asked;
        let is_in_order = client.is_none_or(|session| session.zxid < node.modified);
        let fits = if self.f == "create" {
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
