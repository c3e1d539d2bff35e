//! What plans and the interpreter need to know about an external program.
//!
//! These traits keep both independent of system files, whose parser needs Linux and all client protocols.

#[cfg(feature = "live")]
mod system_file;

use std::time::Duration;

use rashomon_core::generator::KeySizes;
use rashomon_core::rpc::Body;
use rashomon_core::{FaultKind, TestCommand};
use rashomon_results::{Note, UsedImage};
use rashomon_workloads::Syntax;

use super::PlanError;

/// An external program, as its system file describes it.
pub(crate) trait ExternalProgram {
    /// The version that the program reports, if any. An error says that it is not installed.
    fn installed(&self) -> Result<Option<&str>, PlanError>;

    /// Its container images.
    fn images(&self) -> Vec<UsedImage>;

    /// The variant that a rolling upgrade starts.
    fn upgrade(&self) -> Option<&dyn ExternalProgram>;

    /// Whether a role runs as another user.
    fn has_user(&self) -> bool;

    /// Whether its nodes can be on the `tun` fabric.
    fn supports_tun(&self) -> bool;

    /// Whether all runs use the same cluster.
    fn is_exclusive(&self) -> bool;

    /// The values from which each seed of a search draws a setting.
    fn explored_settings(&self) -> &[(String, Vec<String>)];

    /// The roles that keep running.
    fn services(&self) -> Vec<&str>;

    /// Each role that starts after another one, with that role.
    fn dependencies(&self) -> Vec<(&String, &String)>;

    /// How long the slowest node may take until it is ready.
    fn start_timeout(&self) -> Duration;

    /// Why the first start of so many nodes cannot be crashed, if it cannot.
    fn first_start_obstacle(&self, nodes: u16) -> Option<&'static str>;

    /// Whether one crash in the first start may hit all nodes.
    fn can_crash_all_first_starts(&self) -> bool;

    /// The faults that the file defines.
    fn custom_faults(&self) -> Vec<FaultKind>;

    /// Whether a power failure may lose acknowledged writes.
    fn allows_lost_writes(&self) -> bool;

    /// The anomalies in its `[[known]]` entries.
    fn known_anomalies(&self) -> Vec<KnownAnomaly>;

    /// The file, line and key of a command of `[tests]`, if it has that command.
    fn test_command(&self, command: TestCommand) -> Option<&str>;

    /// How long a command of `[tests]` may take, if it has any.
    fn test_timeout(&self) -> Option<Duration>;

    /// The workload of that name, if the file defines it.
    fn custom_workload(&self, name: &str) -> Option<&dyn CustomWorkloadInfo>;

    /// The encoding of `value-size`, if it applies to this workload.
    fn value_codec(&self, workload: &str) -> Option<&dyn ValueCodec>;

    /// The `asked` sizes of keys, within the limits of `value-size`.
    fn key_sizes(&self, workload: &str, asked: Option<KeySizes>) -> Option<KeySizes>;

    /// A type of request as its developers know it, if the file has selectors for its reply.
    fn describe(&self, kind: &str) -> Option<String>;

    /// The same, with the address of a node.
    fn describe_at(&self, kind: &str, host: &str, port: &str) -> String;

    /// The command that writes a system file, if the user has none yet.
    fn new_command(&self) -> Option<&str>;

    /// Adds advice to an error, if the user has no file to change.
    fn with_advice(&self, reason: &str) -> String;

    /// Notes about the keys that have no effect in a run of this workload.
    fn unused_keys(&self, workload: &str) -> Vec<Note>;
}

/// An anomaly that a `[[known]]` entry accepts. The verdict checks the other conditions of that entry.
pub(crate) struct KnownAnomaly {
    pub(crate) name: String,
    /// The fault that must come before it.
    pub(crate) fault: Option<FaultKind>,
}

/// A workload that a system file defines.
pub(crate) trait CustomWorkloadInfo {
    /// Whether it has rules that check its history.
    fn has_rules(&self) -> bool;

    /// Whether it sends requests.
    fn has_operations(&self) -> bool;

    /// How its operations are typed in a shell.
    fn syntax(&self) -> Vec<Syntax>;
}

/// Sends the numbers of a workload as long strings.
pub(crate) trait ValueCodec {
    /// Replaces the numbers in a request.
    fn encode(&self, request: &mut Body);

    /// Restores the numbers in a reply. An error describes a damaged value.
    fn decode(&self, reply: &mut Body) -> Result<(), String>;
}
