//! What a service keeps on disk.

use rashomon_kit::SharedMap;
use rashomon_kit::ledger::{Action, Entry, Ledger};
use serde::{Deserialize, Serialize};

use super::protocol::{Command, Key, Record};

/// The database of a service.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Database {
    pub(super) ledger: Ledger,
    /// Its stock or money; `None` if it has no limit.
    pub(super) balance: Option<i64>,
    /// The entry that came with each key, and whether it was applied.
    pub(super) handled: SharedMap<Key, (Entry, bool)>,
    /// The results that the orchestrator has not acknowledged: each entry, and whether it was applied.
    pub(super) outbox: Vec<(Entry, bool)>,
}

impl Database {
    pub(super) fn apply(&mut self, record: Record) {
        match record {
            Record::Handled { command: Command { key, entry }, applied } => {
                if let Some(key) = key {
                    self.handled.insert(key, (entry, applied));
                }
                self.outbox.push((entry, applied));
                if applied {
                    self.ledger.push(entry);
                    let sign = if entry.action == Action::Do { -1 } else { 1 };
                    self.balance = self.balance.map(|balance| balance + sign * i64::from(entry.amount));
                }
            }
            Record::Published(entry) => self.outbox.retain(|(other, _)| *other != entry),
            Record::Database(snapshot) => *self = snapshot,
            Record::Begin { .. } | Record::State { .. } | Record::Sagas(_) => {}
        }
    }
}
