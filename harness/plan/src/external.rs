//! What plans and the interpreter need to know about an external program.
//!
//! These traits keep both independent of system files, whose parser needs Linux and all client protocols.

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use rashomon_core::recovery::Share;
use rashomon_core::rpc::Body;
use rashomon_core::{FaultKind, TestCommand};
use rashomon_results::{Note, UsedImage};
use rashomon_workloads::Syntax;

use super::{Faults, KnownEntry, PlanError, PlanFile, System};

/// An external program, as its system file describes it.
pub trait ExternalProgram: Any + Debug + Send + Sync {
    /// Fills in the unset fields of a plan from `[defaults]`, and refuses a plan that the program cannot run.
    fn complete_plan(
        &self,
        asked: PlanFile,
        system: &System,
        faults: &mut Faults,
    ) -> Result<PlanFile, PlanError>;

    /// Attributes an error without a line number to the default that contains `token`, unless `asked` sets
    /// that field.
    fn locate_error(&self, cause: PlanError, token: &str, asked: &PlanFile) -> PlanError;

    /// The version that the program reports, if any. An error says that it is not installed.
    fn installed(&self) -> Result<Option<&str>, PlanError>;

    /// The container images that the program uses.
    fn images(&self) -> Vec<UsedImage>;

    /// The variant that a rolling upgrade starts.
    fn upgrade(&self) -> Option<&dyn ExternalProgram>;

    /// Whether a role runs as another user.
    fn has_user(&self) -> bool;

    /// Whether its nodes can be on the `tun` network.
    fn supports_tun(&self) -> bool;

    /// Whether some nodes run on other hosts, where the harness does not see them crash.
    fn has_hosts(&self) -> bool;

    /// Whether some nodes are pods.
    fn has_pods(&self) -> bool;

    /// The built-in faults that cannot be injected, with the reasons. `None` unless the nodes have agents.
    fn refusals(&self) -> Option<BTreeMap<FaultKind, String>>;

    /// Whether all runs use the same cluster.
    fn is_exclusive(&self) -> bool;

    /// The settings that a search varies, each with the values from which a seed chooses.
    fn explored_settings(&self) -> &[(String, Vec<String>)];

    /// The names of the roles that keep running, as opposed to those that run once and exit.
    fn services(&self) -> Vec<&str>;

    /// Whether the client is a program, from `[client.command]`.
    fn has_client_program(&self) -> bool;

    /// The services that use `{shared}`.
    fn sharing_services(&self) -> Vec<&str>;

    /// Whether the client waits for jobs to finish, with `eventually`.
    fn has_jobs(&self) -> bool;

    /// The services that may do queued work, each with whether it has a readiness check. A worker gets no
    /// requests from clients, and no other role waits for it.
    fn workers(&self) -> BTreeMap<&str, bool>;

    /// The start order, as pairs of a role and a role that must start before it.
    fn dependencies(&self) -> Vec<(&String, &String)>;

    /// How long the slowest node may take until it is ready.
    fn start_timeout(&self) -> Duration;

    /// The share of requests and health checks that may fail without a fault, if the file declares one.
    fn expected_errors(&self) -> Option<Share>;

    /// The reason why a cluster of this size cannot be crashed during its first start, or `None` if it can.
    fn first_start_obstacle(&self, nodes: u16) -> Option<&'static str>;

    /// Whether one crash in the first start may hit all nodes.
    fn can_crash_all_first_starts(&self) -> bool;

    /// The fields of an event, if they are known before the run.
    fn event_fields(&self, event: &str) -> Option<Vec<&str>>;

    /// The findings that the user has accepted.
    fn known_entries(&self) -> Vec<KnownEntry>;

    /// The faults that the file defines.
    fn custom_faults(&self) -> Vec<FaultKind>;

    /// Whether a power failure may lose acknowledged writes.
    fn allows_lost_writes(&self) -> bool;

    /// Whether a lock may end with the process of the node that granted it.
    fn locks_end_with_node(&self) -> bool;

    /// Where the system file defines this command of `[tests]`, as file, line and key. `None` if it does not.
    fn test_command(&self, command: TestCommand) -> Option<&str>;

    /// The timeout of the commands in `[tests]`. `None` if the file has no such table.
    fn test_timeout(&self) -> Option<Duration>;

    /// The workload of that name, if the file defines it.
    fn custom_workload(&self, name: &str) -> Option<&dyn CustomWorkloadInfo>;

    /// The encoding of `value-size`, if it applies to this workload.
    fn value_codec(&self, workload: &str) -> Option<&dyn ValueCodec>;

    /// Describes a type of request in the terms of the program's own protocol, for messages. `None` if the
    /// protocol has no names for requests.
    fn describe(&self, kind: &str) -> Option<String>;

    /// Whether the system file says how to get the result of this type of request.
    fn has_selectors(&self, kind: &str) -> bool;

    /// Describes a type of request as it is sent to this host and port.
    fn describe_at(&self, kind: &str, host: &str, port: &str) -> String;

    /// The command to suggest for creating a system file, if the user has given only a Compose file.
    fn new_command(&self) -> Option<&str>;

    /// Whether this type of request goes to a published port of a Compose file that may not speak HTTP.
    fn is_guess(&self, kind: &str) -> bool;

    /// Appends advice to an error message, if the user has no system file in which to fix the error.
    fn with_advice(&self, reason: &str) -> String;

    /// Notes about the keys of the system file that have no effect in a run of this workload.
    fn unused_keys(&self, workload: &str) -> Vec<Note>;
}

/// A workload that a system file defines.
pub trait CustomWorkloadInfo {
    /// Whether the workload has rules against which its history is checked.
    fn has_rules(&self) -> bool;

    /// Whether the workload sends any requests.
    fn has_operations(&self) -> bool;

    /// The syntax of the workload's operations in `rashomon shell`.
    fn syntax(&self) -> Vec<Syntax>;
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
