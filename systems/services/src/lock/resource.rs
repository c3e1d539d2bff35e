//! The resource: what the locks protect, and the last line of defence.
//!
//! For each key it keeps a value, a journal of all accepted reads and writes, and the *fence*: the greatest
//! token that it was shown. A section with a smaller token is too late, whatever its holder believes. Reads
//! raise the fence as well: a section bases its writes on what it read, so no older section may change that
//! value afterwards.

use rashomon_core::rpc::RpcError;
use rashomon_core::{BootError, Node, NodeId, Ticket};
use rashomon_kit::{RecentKeys, SharedMap, few_entries, snapshot_after_replay};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tracing::warn;

use super::bugs::{FENCE_ON_WRITES_ONLY, LEASE_WITHOUT_FENCING};
use super::config::Cx;
use super::protocol::{
    Access, Answer, Entry, LockProtocol, Message, Owner, Probe, Record, Reply, Request, Token,
};

/// The resource. It persists an accepted read or write before it answers.
#[derive(Debug, Default)]
pub(super) struct Resource {
    cells: SharedMap<String, Cell>,
    recent: RecentKeys,
    /// The number of records that it has read at its start.
    replayed: usize,
}

/// What the resource stores under a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cell {
    value: u64,
    /// The greatest token that was shown.
    fence: Token,
    journal: Vec<Entry>,
}

impl Cell {
    /// The owner's accepted access of this step, if there is one. A repeated message has no second effect.
    fn accepted(&self, owner: Owner, step: u64) -> Option<&Entry> {
        self.journal.iter().rev().find(|entry| entry.owner == owner && entry.step == step)
    }

    fn accept(&mut self, entry: Entry, raise_fence: bool) {
        if entry.step > 0 {
            self.value = entry.value;
        }
        if raise_fence {
            self.fence = self.fence.max(entry.token.unwrap_or_default());
        }
        self.journal.push(entry);
    }

    /// The last accepted read or write, in words.
    fn last_access(&self) -> Option<String> {
        let Entry { owner, token, step, .. } = self.journal.last()?;
        let access = if *step == 0 { "read" } else { "write" };
        let token = token.map_or_default(|token| format!(" with token {token}"));
        Some(format!("{access} of {owner}{token}"))
    }
}

impl Resource {
    /// Rebuilds a resource from its log.
    pub(super) fn boot(records: Vec<Record>) -> Result<Resource, BootError> {
        let mut resource = Resource { replayed: records.len(), ..Resource::default() };
        for record in records {
            match record {
                Record::Entry { key, entry } => {
                    resource.recent.touch(&key);
                    resource.cells.get_or_default(&key).accept(entry, true);
                }
                Record::Cells(cells) => resource.cells = cells,
                Record::Lock { .. } => {
                    return Err(BootError("the resource's log has a record of the lock server".to_owned()));
                }
            }
        }
        Ok(resource)
    }

    /// One field of each cell that was used recently.
    fn describe_recent<V: Into<Value>>(&self, field: impl Fn(&Cell) -> V) -> Value {
        few_entries(self.recent.keys().filter_map(|key| Some((key, field(self.cells.get(key)?)))))
    }
}

impl Node<LockProtocol> for Resource {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        snapshot_after_replay(self.replayed, cx, || Record::Cells(self.cells.clone()));
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        let Message::Access { key, owner, token, work, access } = message else { return };
        if owner.node != from {
            return;
        }
        self.recent.touch(&key);
        let cell = self.cells.get_or_default(&key);
        let (step, value) = match access {
            Access::Read => (0, cell.value),
            Access::Write { step, value } => (step, value),
        };
        let answer = |entry: &Entry| {
            let answer = if entry.step == 0 { Answer::Value(entry.value) } else { Answer::Written(step) };
            Message::Answer { owner, answer }
        };
        if let Some(accepted) = cell.accepted(owner, step) {
            return cx.send(from, answer(accepted));
        }
        let unfenced = cx.has(LEASE_WITHOUT_FENCING) || step == 0 && cx.has(FENCE_ON_WRITES_ONLY);
        // Without tokens, an old section cannot be distinguished from the present one.
        if !unfenced && token.is_some_and(|token| token < cell.fence) {
            warn!("refuses {owner} at key {key}: its token is below {}", cell.fence);
            cx.probe(Probe::Fence { lock: key, token, fence: cell.fence });
            return cx.send(from, Message::Answer { owner, answer: Answer::Fenced(step) });
        }
        let entry = Entry { owner, work, token, step, value };
        cell.accept(entry, !unfenced);
        cx.persist(Record::Entry { key: key.clone(), entry });
        cx.probe(Probe::Accept { lock: key, token, owner, step });
        cx.send(from, answer(&entry));
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let Request::Read { key } = request else { return cx.refuse(ticket, RpcError::wrong_role()) };
        let journal = self.cells.get(&key).map(|cell| cell.journal.clone());
        cx.reply(ticket, Reply::ReadOk { value: journal.unwrap_or_default() });
    }

    fn describe(&self) -> Option<Value> {
        Some(json!({
            "role": "resource",
            "value": self.describe_recent(|cell| cell.value),
            "fence": self.describe_recent(|cell| cell.fence.0),
            "last access": self.describe_recent(Cell::last_access),
        }))
    }
}
