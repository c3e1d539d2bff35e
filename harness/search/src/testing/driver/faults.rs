//! The faults that a test injects itself.

use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

use rashomon_core::{Disruption, Fault, FaultId, FaultKind, FaultName, NodeId, Target};
use rashomon_nemesis::FaultCommand;

use crate::testing::TestError;

/// Records the faults of a [`Service`](super::Service), for the verdict and the report.
///
/// Clones share one log, so any task or thread can record a fault.
///
/// ```
/// # use rashomon_core::NodeId;
/// # let faults = rashomon_search::testing::FaultLog::default();
/// let fault = faults.start("kill", &[NodeId(2)]);
/// // Kill n2, wait, and start it again.
/// fault.stop();
/// ```
#[derive(Clone, Debug, Default)]
pub struct FaultLog(Arc<Mutex<Entries>>);

#[derive(Debug, Default)]
struct Entries {
    unread: Vec<Entry>,
    started: u32,
    reader: Option<Waker>,
}

#[derive(Debug)]
pub(super) enum Entry {
    Start { id: FaultId, name: String, nodes: Vec<NodeId> },
    Stop { id: FaultId },
}

/// A recorded fault. Unless it is stopped, it lasts until [`Service::heal`](super::Service::heal) returns.
#[derive(Debug)]
pub struct ActiveFault {
    log: FaultLog,
    id: FaultId,
}

impl FaultLog {
    /// Records that a fault begins now. `nodes` is empty if the fault targets none of the test's nodes.
    ///
    /// The name is yours to choose, with 1 to 40 bytes. No failure is tolerated because of it.
    pub fn start(&self, name: &str, nodes: &[NodeId]) -> ActiveFault {
        let mut entries = self.entries();
        let id = FaultId(entries.started);
        entries.started += 1;
        entries.push(Entry::Start { id, name: name.to_owned(), nodes: nodes.to_vec() });
        ActiveFault { log: self.clone(), id }
    }

    /// Waits until there are unread entries.
    pub(super) async fn changed(&self) {
        poll_fn(|cx| {
            let mut entries = self.entries();
            entries.reader = Some(cx.waker().clone());
            if entries.unread.is_empty() { Poll::Pending } else { Poll::Ready(()) }
        })
        .await;
    }

    pub(super) fn take_unread(&self) -> Vec<Entry> {
        std::mem::take(&mut self.entries().unread)
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ActiveFault {
    /// Records that the fault has ended.
    pub fn stop(self) {
        self.log.entries().push(Entry::Stop { id: self.id });
    }
}

impl Entries {
    fn push(&mut self, entry: Entry) {
        self.unread.push(entry);
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

impl Entry {
    /// The command with which the interpreter records this entry, as a custom fault.
    pub(super) fn into_command(self, cluster: &[NodeId]) -> Result<FaultCommand, TestError> {
        let (id, name, nodes) = match self {
            Entry::Start { id, name, nodes } => (id, name, nodes),
            Entry::Stop { id } => return Ok(FaultCommand::Heal { id }),
        };
        if name.is_empty() {
            return Err(TestError::Usage("a fault needs a name".to_owned()));
        }
        if let Some(node) = nodes.iter().find(|node| !cluster.contains(node)) {
            let reason = format!("the fault `{name}` targets {node}, but `nodes` is {}", cluster.len());
            return Err(TestError::Usage(reason));
        }
        let name = name.parse::<FaultName>().map_err(|error| TestError::Usage(error.to_string()))?;
        Ok(FaultCommand::Inject {
            id,
            fault: Fault::Custom { name, target: Target::Nodes(nodes.clone()) },
            disruption: Disruption::Operational { kind: FaultKind::Custom(name), nodes },
        })
    }
}
