//! Elects a master through the store, and fences its predecessors.

use rashomon_core::{Context, NodeId};
use tracing::{info, warn};

use super::{Answer, Change, Files, Guard, UsesFiles};

const FOLDER: &str = "master/";
/// The file with the current epoch and its master, such as `3 n1`.
pub(super) const EPOCH: &str = "master/epoch";
/// The file with a counter that the master increases in each tick, to show that it is alive.
const RENEWAL: &str = "master/renewal";

/// The tag of a call of a [`Candidate`].
#[derive(Clone, Copy, Debug)]
pub enum ElectionCall {
    /// A standby reads the master's files to see whether the master is still alive.
    Watch,
    /// A node begins or renews this epoch.
    Claim(u32),
}

/// A candidate for master. Two candidates may both believe that they lead, but the store accepts only the
/// [fence](Candidate::fence) of the one with the later epoch.
#[derive(Debug)]
pub struct Candidate<T> {
    /// Its calls to the store.
    pub files: Files<T>,
    store: NodeId,
    timeout: u32,
    /// The epoch that this node leads, and the text that it wrote to the epoch file.
    held: Option<(u32, String)>,
    is_waiting: bool,
    renewals: u64,
    /// What the last read found, and how many reads before it found the same.
    seen: (String, u32),
}

impl<T: From<ElectionCall>> Candidate<T> {
    /// A standby that takes over after `timeout` reads without a renewal.
    pub fn new(store: NodeId, timeout: u32) -> Candidate<T> {
        Candidate {
            files: Files::restore(Vec::new()),
            store,
            timeout,
            held: None,
            is_waiting: false,
            renewals: 0,
            seen: (String::new(), 0),
        }
    }

    /// The epoch that this node leads, as far as it knows.
    pub fn epoch(&self) -> Option<u32> {
        self.held.as_ref().map(|(epoch, _)| *epoch)
    }

    /// A guard that holds only until another epoch begins.
    pub fn fence(&self) -> Guard {
        Guard(EPOCH.to_owned(), Some(self.held.as_ref().map_or_default(|(_, text)| text.clone())))
    }

    /// Reads a file or a folder of the store.
    pub fn read(&mut self, path: String, tag: T, cx: &mut Context<'_, impl UsesFiles>) {
        self.files.read(self.store, path, tag, cx);
    }

    /// Changes the store, unless this node was replaced.
    pub fn write(&mut self, changes: Vec<Change>, tag: T, cx: &mut Context<'_, impl UsesFiles>) {
        self.transact(vec![self.fence()], changes, tag, cx);
    }

    /// Changes the store if `guards` hold. Unlike `write`, this does not add the fence.
    pub fn transact(
        &mut self,
        guards: Vec<Guard>,
        changes: Vec<Change>,
        tag: T,
        cx: &mut Context<'_, impl UsesFiles>,
    ) {
        self.files.transact(self.store, guards, changes, tag, cx);
    }

    /// Repeats calls, and renews the epoch or watches the master.
    pub fn tick(&mut self, cx: &mut Context<'_, impl UsesFiles>) {
        self.files.tick(cx);
        if std::mem::replace(&mut self.is_waiting, true) {
            return;
        }
        let Some(epoch) = self.epoch() else {
            return self.read(FOLDER.to_owned(), ElectionCall::Watch.into(), cx);
        };
        self.renewals += 1;
        let renewal = Change::Put(RENEWAL.to_owned(), self.renewals.to_string());
        self.write(vec![renewal], ElectionCall::Claim(epoch).into(), cx);
    }

    /// Handles the answer to one of its calls. Returns true if this node has won or lost an epoch.
    pub fn on_answer(
        &mut self,
        call: ElectionCall,
        answer: &Answer,
        cx: &mut Context<'_, impl UsesFiles>,
    ) -> bool {
        self.is_waiting = false;
        let me = cx.me();
        let claim = |epoch: u32| format!("{epoch} {me}\n");
        if let ElectionCall::Claim(epoch) = call {
            let has_changed = self.held.is_some() != (*answer == Answer::Done);
            if has_changed {
                self.held = self.held.is_none().then(|| (epoch, claim(epoch)));
                if self.held.is_some() {
                    info!("became the active master in epoch {epoch}");
                } else {
                    warn!("another master has ended epoch {epoch}; standing by");
                }
            }
            return has_changed;
        }
        let text = answer.text();
        self.seen = (text.to_owned(), if self.seen.0 == text { self.seen.1 + 1 } else { 0 });
        let epoch = text.split(' ').next().and_then(|epoch| epoch.parse().ok()).unwrap_or(0);
        // Take over if there is no master yet, or if the master has stopped renewing. A master that has
        // restarted finds its own name, and need not wait for the timeout.
        if epoch == 0 || text.starts_with(&claim(epoch)) || self.seen.1 >= self.timeout {
            self.is_waiting = true;
            let unchanged = Guard(FOLDER.to_owned(), (epoch > 0).then(|| text.to_owned()));
            let next = Change::Put(EPOCH.to_owned(), claim(epoch + 1));
            self.transact(vec![unchanged], vec![next], ElectionCall::Claim(epoch + 1).into(), cx);
        }
        false
    }
}
