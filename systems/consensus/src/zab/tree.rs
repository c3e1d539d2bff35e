//! The tree of znodes, and the sessions. It also computes the change that a request means.
//!
//! A leader executes each request on its own copy of the tree, which is ahead of what is committed, and
//! broadcasts only the change (ATC 4.1). So a transaction depends on all before it, and its effect does not
//! depend on the server that applies it.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_kit::SharedMap;
use serde::{Deserialize, Serialize};

use super::protocol::{Ask, Change, Mode, Refusal, SessionId, Stat, Transaction, Znode, Zxid};

/// What was last done at a path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Place {
    modified: Zxid,
    /// None if the node was deleted.
    node: Option<Znode>,
}

/// The nodes directly below a path.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Children {
    /// When a child was last created or deleted.
    modified: Zxid,
    names: SharedMap<String, ()>,
}

/// The name under which clients watch the children of a path.
pub(super) fn list_of(parent: &str) -> String {
    format!("{}/", parent.trim_end_matches('/'))
}

pub(super) fn is_list(name: &str) -> bool {
    name.ends_with('/')
}

/// The state after some transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Tree {
    places: SharedMap<String, Place>,
    /// The children of each path that has had any, by the [name of their list](list_of).
    lists: SharedMap<String, Children>,
    sessions: BTreeSet<SessionId>,
    /// The paths at which each session has created ephemeral nodes. They may have been deleted since.
    ephemerals: BTreeMap<SessionId, BTreeSet<String>>,
    /// How many nodes were created: the number of the next sequential one.
    created: u64,
    /// The last transaction that it contains.
    pub(super) zxid: Zxid,
}

impl Tree {
    /// The sessions that have not ended.
    pub(super) fn sessions(&self) -> &BTreeSet<SessionId> {
        &self.sessions
    }

    fn node(&self, path: &str) -> Option<&Znode> {
        self.places.get(path)?.node.as_ref()
    }

    /// The value of a node.
    pub(super) fn value(&self, path: &str) -> Option<i64> {
        self.node(path).map(|node| node.value)
    }

    /// A node as clients see it.
    pub(super) fn stat(&self, path: &str) -> Option<Stat> {
        let place = self.places.get(path)?;
        Some(Stat { node: place.node.clone()?, modified: place.modified })
    }

    /// The names of the nodes directly below a path.
    pub(super) fn children(&self, parent: &str) -> Vec<String> {
        let names = self.lists.get(&list_of(parent)).into_iter().flat_map(|list| list.names.iter());
        names.map(|(name, ())| name.clone()).collect()
    }

    /// Whether anything has changed at a path, or in a list of children, since this state.
    pub(super) fn has_changed(&self, path: &str, since: Zxid) -> bool {
        self.places.get(path).is_some_and(|place| place.modified > since)
            || self.lists.get(path).is_some_and(|list| list.modified > since)
    }

    /// Computes the change that a request causes in this state, as the transaction `zxid`.
    pub(super) fn prepare(&self, zxid: Zxid, session: Option<SessionId>, ask: Ask) -> Change {
        let created = |value, owner| Znode { value, version: 0, created: zxid, owner };
        let expected = |path: &str, version: Option<u64>| match self.node(path) {
            None => Err(Refusal::NoNode),
            Some(node) if version.is_some_and(|version| version != node.version) => Err(Refusal::BadVersion),
            Some(node) => Ok(node),
        };
        let write = |path: String, value| match self.node(&path) {
            None => Change::Put(path, created(value, None)),
            Some(node) => Change::Put(path, Znode { value, version: node.version + 1, ..node.clone() }),
        };
        match ask {
            Ask::Write { key, value } => write(key, value),
            Ask::Cas { key, from, to } if self.value(&key) == from => write(key, to),
            Ask::Cas { .. } => Change::Refuse(Refusal::BadVersion),
            Ask::Connect { former } => Change::OpenSession(former),
            Ask::Create { path, value, mode } => {
                let path = match mode {
                    Mode::Sequential => format!("{path}{:010}", self.created),
                    Mode::Persistent | Mode::Ephemeral => path,
                };
                if self.node(&path).is_some() {
                    return Change::Refuse(Refusal::NodeExists);
                }
                Change::Put(path, created(value, session.filter(|_| mode != Mode::Persistent)))
            }
            Ask::Set { path, value, version } => match expected(&path, version) {
                Ok(_) => write(path, value),
                Err(refusal) => Change::Refuse(refusal),
            },
            Ask::Delete { path, version } => match expected(&path, version) {
                Ok(_) => Change::Delete(path),
                Err(refusal) => Change::Refuse(refusal),
            },
            Ask::Read { .. } | Ask::Get { .. } | Ask::Children { .. } | Ask::Sync => Change::Nothing,
        }
    }

    /// Applies the next transaction. Returns the paths and the lists of children that it changes.
    pub(super) fn apply(&mut self, transaction: &Transaction) -> Vec<String> {
        let zxid = transaction.zxid;
        self.zxid = zxid;
        let (path, node) = match &transaction.change {
            Change::Put(path, node) => {
                self.created += u64::from(node.created == zxid);
                (path, Some(node.clone()))
            }
            Change::Delete(path) => (path, None),
            Change::OpenSession(former) => {
                let changed = former.map_or_default(|former| self.close(former));
                self.sessions.insert(SessionId(zxid.into()));
                return changed;
            }
            Change::CloseSession(session) => return self.close(*session),
            Change::Refuse(_) | Change::Nothing => return Vec::new(),
        };
        let list = self.put(path, node);
        [path.clone()].into_iter().chain(list).collect()
    }

    /// Sets or deletes a node. Returns the list of its parent's children, if that changes.
    fn put(&mut self, path: &str, node: Option<Znode>) -> Option<String> {
        let exists = node.is_some();
        if let Some(owner) = node.as_ref().and_then(|node| node.owner) {
            self.ephemerals.entry(owner).or_default().insert(path.to_owned());
        }
        self.places.insert(path.to_owned(), Place { modified: self.zxid, node });
        let (parent, name) = path.rsplit_once('/')?;
        let list = self.lists.get_or_default(&list_of(parent));
        if list.names.get(name).is_some() == exists {
            return None;
        }
        if exists {
            list.names.insert(name.to_owned(), ());
        } else {
            list.names.remove(name);
        }
        list.modified = self.zxid;
        Some(list_of(parent))
    }

    /// Ends a session, unless it has ended before, and deletes its ephemeral nodes.
    fn close(&mut self, session: SessionId) -> Vec<String> {
        if !self.sessions.remove(&session) {
            return Vec::new();
        }
        let mut changed = Vec::from_iter(self.ephemerals.remove(&session).unwrap_or_default());
        changed.retain(|path| self.node(path).is_some_and(|node| node.owner == Some(session)));
        for path in changed.clone() {
            changed.extend(self.put(&path, None));
        }
        changed
    }
}
