//! The lines between the harness and an agent. An empty line only renews the lease.

use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How long an agent keeps its faults without a line from the harness.
pub const LEASE: Duration = Duration::from_secs(15);

/// The version of this protocol.
pub(super) const VERSION: u64 = 1;

/// The processes of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// All processes of the container with this id.
    Container(String),
    /// The processes whose ids the script `find` prints, with their descendants.
    Host {
        /// The script that prints the process ids.
        find: String,
        /// The script that starts the node again.
        start: String,
    },
}

/// An order to an agent.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// Returns the version of this protocol.
    Version,
    /// Returns the user id of the processes.
    User(Target),
    /// Returns the group id of the processes.
    Group(Target),
    /// Checks that the processes can be traced, and returns their number.
    Check(Target),
    /// Stops the processes, and returns their number. If `is_fatal`, they die when they are released.
    Hold {
        /// The processes to stop.
        target: Target,
        /// Whether the processes die when they are released.
        is_fatal: bool,
    },
    /// Ends the hold.
    Release,
    /// Starts the process that was killed on a host, unless it runs again.
    Start,
    /// Replaces the addresses whose packets this fault drops. Returns how many the former rules have dropped.
    Block {
        /// The id of the fault.
        fault: u32,
        /// The addresses whose packets are dropped.
        sources: Vec<IpAddr>,
    },
}

/// The answer to an order.
pub(super) type Reply = Result<u64, String>;
