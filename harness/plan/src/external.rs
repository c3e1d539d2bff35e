//! What plans and the interpreter need to know about an external program.
//!
//! These types keep both independent of system files, whose parser needs Linux and all client protocols.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::recovery::Share;
use rashomon_core::rpc::Body;
use rashomon_core::{FaultKind, SmallMap, TestCommand};
use rashomon_results::{Note, UsedImage};
use rashomon_workloads::Syntax;

use crate::layers::Layer;
use crate::{KnownEntry, PlanError};

/// What a system file declares. The default describes a system without one.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct ProgramInfo {
    pub(crate) defaults: Defaults,
    /// The container images that the program uses.
    pub images: Vec<UsedImage>,
    /// Whether a file of the user's lists its workloads itself.
    pub(crate) lists_workloads: bool,
    /// Whether a file of the user's leaves the number of nodes to the default.
    pub(crate) lacks_size: bool,
    /// Whether a file of the user's says how requests are sent, and so may be wrong about them.
    pub describes_requests: bool,
    /// Whether the file defines the request `delete` of registers.
    pub(crate) defines_delete: bool,
    /// Why its clients cannot delete a register, if they cannot.
    pub(crate) delete_obstacle: Option<String>,
    /// Whether its `cas` could mistake a register that was deleted and written again for the old one.
    pub(crate) reuses_versions: bool,
    /// Whether a role runs as another user.
    pub has_user: bool,
    /// Whether its nodes can be only on the `tun` network, like containers.
    pub needs_tun: bool,
    /// Whether its nodes cannot be reached from that network, like hosts and pods.
    pub needs_loopback: bool,
    /// Whether its nodes speak Maelstrom's protocol. Other code asks for the
    /// [`Conventions`](crate::Conventions) that follow from it.
    pub speaks_maelstrom: bool,
    /// Whether it gets no more time for its final reads than Maelstrom gives it.
    pub is_strict: bool,
    /// Whether the file sets `settle`.
    pub(crate) has_settle: bool,
    /// Whether some nodes run on other hosts, where the harness does not see them crash.
    pub has_hosts: bool,
    /// Whether some nodes are pods.
    pub has_pods: bool,
    /// The built-in faults that cannot be injected, with the reasons. `None` unless the nodes have agents.
    pub refusals: Option<SmallMap<FaultKind, String>>,
    /// Whether all runs use the same cluster.
    pub is_exclusive: bool,
    /// The settings that a search varies, each with the values from which a seed chooses.
    pub explored_settings: Vec<(String, Vec<String>)>,
    /// The names of the roles that keep running, as opposed to those that run once and exit.
    pub services: Vec<String>,
    /// The services that use `{shared}`.
    pub sharing_services: Vec<String>,
    /// Whether the client is a program. Its driver is under test too, so faults hit its connections.
    pub has_client_program: bool,
    /// Whether the client waits for jobs to finish, with `eventually`.
    pub has_jobs: bool,
    /// The services that may do queued work, each with whether it has a readiness check. A worker gets no
    /// requests from clients, and no other role waits for it.
    pub workers: SmallMap<String, bool>,
    /// The start order, as pairs of a role and a role that must start before it.
    pub dependencies: Vec<(String, String)>,
    /// How long the slowest node may take until it is ready.
    pub start_timeout: Duration,
    /// The share of requests and health checks that may fail without a fault, if the file declares one.
    pub expected_errors: Option<Share>,
    /// Whether a crash in the first start must spare some nodes.
    pub spares_first_starts: bool,
    /// The fields of each event that is known before the run.
    pub events: SmallMap<String, Vec<String>>,
    /// The findings that the user has accepted.
    pub known: Vec<KnownEntry>,
    /// The faults that the file defines.
    pub custom_faults: Vec<FaultKind>,
    /// The workloads that the file defines.
    pub custom_workloads: Vec<CustomWorkloadInfo>,
    /// Whether a power failure may lose acknowledged writes.
    pub allows_lost_writes: bool,
    /// Whether a lock may end with the process of the node that granted it.
    pub locks_end_with_node: bool,
    /// The commands of `[tests]`, each with its file, line and key.
    pub test_commands: Vec<(TestCommand, String)>,
    /// The timeout of those commands. `None` if the file has no such table.
    pub test_timeout: Option<Duration>,
    /// The command to suggest for creating a system file, if the user has given only a Compose file.
    pub new_command: Option<String>,
}

/// The `[defaults]` of a system file.
#[derive(Debug, Default)]
pub(crate) struct Defaults {
    /// One layer for each key.
    pub(crate) layers: Vec<Arc<Layer>>,
    /// The first wrong key. It refuses every plan, but a stored run can still be checked with this file.
    pub(crate) error: Option<PlanError>,
}

/// What only the client or the machine of a program can answer.
pub trait ExternalProgram: Debug + Send + Sync {
    /// The version that the program reports, if any. An error says that it is not installed.
    fn installed(&self) -> Result<Option<&str>, PlanError>;

    /// Checks that the variant is installed that a rolling upgrade starts.
    fn check_upgrade(&self) -> Result<(), PlanError>;

    /// The reason why a cluster of this size cannot be crashed during its first start, or `None` if it can.
    fn first_start_obstacle(&self, nodes: u16) -> Option<&'static str>;

    /// The encoding of `value-size`, if it applies to this workload.
    fn value_codec(&self, workload: &str) -> Option<&dyn ValueCodec>;

    /// Describes a type of request in the terms of the program's own protocol, for messages. `None` if the
    /// protocol has no names for requests.
    fn describe(&self, kind: &str) -> Option<String>;

    /// Whether the system file says how to get the result of this type of request.
    fn has_selectors(&self, kind: &str) -> bool;

    /// Describes a type of request as it is sent to this host and port.
    fn describe_at(&self, kind: &str, host: &str, port: &str) -> String;

    /// Whether this type of request goes to a published port of a Compose file that may not speak HTTP.
    fn is_guess(&self, kind: &str) -> bool;

    /// Appends advice to an error message, if the user has no system file in which to fix the error.
    fn with_advice(&self, reason: &str) -> String;

    /// Notes about the keys of the system file that have no effect in a run of this workload.
    fn unused_keys(&self, workload: &str) -> Vec<Note>;
}

/// A workload that a system file defines.
#[derive(Debug)]
pub struct CustomWorkloadInfo {
    /// Its name.
    pub name: String,
    /// Whether the workload has rules against which its history is checked.
    pub has_rules: bool,
    /// Whether the workload sends any requests.
    pub has_operations: bool,
    /// The syntax of the workload's operations in `rashomon shell`.
    pub syntax: Vec<Syntax>,
}

/// Encodes the numbers that a workload writes as long strings, to test a program with large values.
pub trait ValueCodec {
    /// How many of the largest values fit into one reply.
    fn max_per_reply(&self) -> u64;

    /// Replaces the numbers in a request.
    fn encode(&self, request: &mut Body);

    /// Restores the numbers in a reply. An error describes a damaged value.
    fn decode(&self, reply: &mut Body) -> Result<(), String>;
}
