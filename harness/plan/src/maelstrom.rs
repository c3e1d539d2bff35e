//! The workloads of Maelstrom, and what they mean for the plan of a program that speaks its protocol.

use std::sync::Arc;
use std::time::Duration;

use crate::System;

/// How long Maelstrom lets nodes converge before the final reads.
const SETTLE: Duration = Duration::from_secs(10);

/// A workload of Maelstrom.
#[derive(Clone, Copy, Debug)]
pub struct Workload {
    /// Its name in Maelstrom.
    pub alias: &'static str,
    /// Its name in Rashomon.
    pub name: &'static str,
    /// Whether it requires only eventual consistency.
    pub settles: bool,
}

const fn strong(alias: &'static str, name: &'static str) -> Workload {
    Workload { alias, name, settles: false }
}

const fn eventual(name: &'static str) -> Workload {
    Workload { alias: name, name, settles: true }
}

/// All workloads of Maelstrom.
pub const WORKLOADS: [Workload; 10] = [
    eventual("broadcast"),
    strong("echo", "echo"),
    eventual("g-counter"),
    eventual("g-set"),
    eventual("kafka"),
    strong("lin-kv", "register"),
    eventual("pn-counter"),
    strong("txn-list-append", "append"),
    strong("txn-rw-register", "rw-register"),
    strong("unique-ids", "unique-ids"),
];

/// Finds a workload by either of its names.
pub fn workload(name: &str) -> Option<Workload> {
    WORKLOADS.into_iter().find(|workload| workload.alias == name || workload.name == name)
}

impl System {
    /// A program for Maelstrom can get the requests of each of Maelstrom's workloads, also of one that its
    /// file does not list. Returns the system that serves the workload of a plan, and lets it settle.
    pub(crate) fn serving(self: Arc<System>, asked: Option<&str>) -> Arc<System> {
        let workload =
            workload(asked.unwrap_or(&self.workloads[0])).filter(|_| self.conventions().takes_any_workload);
        let Some(Workload { name, settles, .. }) = workload else { return self };
        let mut system = System::clone(&self);
        if system.workloads.iter().all(|own| own != name) {
            system.workloads = vec![name.to_owned()];
        }
        if settles && !system.declared.has_settle {
            system.settle = SETTLE;
        }
        Arc::new(system)
    }
}
