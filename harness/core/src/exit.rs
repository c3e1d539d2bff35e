//! The facts about a program that ended without being killed by a fault.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{FaultId, NodeId, Time};

/// The end of a program's process. The world only records it; the verdict decides whether it is a crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct ProcessExit {
    /// The node.
    pub node: NodeId,
    /// When the process started.
    pub started: Time,
    /// When the process ended.
    pub at: Time,
    /// The signal that ended the process. Shells and init processes report signal N as status 128 + N, so
    /// that counts too. So does a fatal signal that the runtime has caught and reported.
    pub signal: Option<i32>,
    /// Whether the process exited with status 0.
    pub is_success: bool,
    /// How long the process had been ready; zero if it never was.
    pub ready_for: Duration,
    /// Whether the process had served a request.
    pub has_served: bool,
    /// Whether the process had done jobs. The interpreter fills this in, since only clients see the results.
    pub jobs: JobsDone,
    /// Whether a fault had made one of its syncs fail.
    pub has_failed_sync: bool,
    /// Whether a fault had damaged one of its files.
    pub has_damage: bool,
    /// The fault that had requested a stop, and the signal sent.
    pub stop_request: Option<(FaultId, i32)>,
    /// The latest time at which the node was not a member of the cluster, because a `membership` fault had
    /// removed it.
    pub last_outside: Option<Time>,
    /// Whether `restart` in the system file starts the process again.
    pub restarts: bool,
    /// Whether the system file has a restart policy, and that policy does not apply to this exit.
    pub is_outside_policy: bool,
}

impl ProcessExit {
    /// Whether the process has made way for a fresh one, as many do after a number of jobs or requests.
    pub fn is_planned(&self) -> bool {
        let has_worked = self.has_served || self.jobs != JobsDone::No;
        self.restarts && self.is_success && has_worked && self.stop_request.is_none()
    }
}

/// The evidence that the process of a worker has done jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum JobsDone {
    /// The node is no worker, the process was never ready, or the system has finished no job yet.
    No,
    /// Jobs were finished, but perhaps by other processes.
    Possibly,
    /// Jobs were finished while the process was ready, and no other role could have done them.
    Yes,
}
