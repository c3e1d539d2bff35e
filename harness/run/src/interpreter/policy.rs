//! What the phases of a run do differently for each kind of system.
//!
//! The loop and the phases never ask for the kind. That is done here, and where each part is created.

use rashomon_plan::{ExternalProgram, Plan, SystemKind};

/// In a shell, requests to a reference system get this multiple of the usual timeouts, and so outlast an
/// election.
const SHELL_TIMEOUTS: u32 = 3;

#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "each is a decision of its own")]
pub(crate) struct Policy<'a> {
    /// Whether a shell supplies the operations and faults.
    pub(crate) is_by_hand: bool,
    /// Whether a schedule lists them, with those of the warm-up. Its times count from the start of the nodes.
    pub(crate) is_listed: bool,
    /// The multiplier of the clients' timeouts in a shell.
    pub(crate) shell_timeouts: u32,
    /// Whether the run waits until requests succeed, and learns which nodes serve them.
    pub(crate) warms_up: bool,
    pub(crate) insight: Insight,
    /// Whether the verdict says how much requests have overlapped. That needs replies that are checked, and
    /// a workload whose options the user can change.
    pub(crate) counts_overlap: bool,
    /// Whether the verdict has a result for each trial.
    pub(crate) lists_trials: bool,
    /// Whether the cluster outlives the run. Its faults cannot be cut short.
    pub(crate) has_lasting_cluster: bool,
    /// How the user gets rid of old data. `None` if there can be none, or if the initial state is unknown.
    pub(crate) old_data_advice: Option<&'static str>,
    /// Whether each read that looks for old data must succeed. A shell also starts without that, and
    /// Maelstrom accepts any error for a key that does not exist.
    pub(crate) needs_first_reads: bool,
    /// Whether a request that never works may be a mistake in a file of the user's.
    pub(crate) may_blame_file: bool,
    /// Whether Kubernetes restarts the nodes, which can take minutes.
    pub(crate) awaits_kubelet: bool,
    /// Whether the user's commands may change the membership. A stuck change can then be their fault.
    pub(crate) has_membership_commands: bool,
    /// Whether final reads take over the connections of the workload, use several clients for each node, and
    /// slow down after errors.
    pub(crate) throttles_final_reads: bool,
    /// Whether the run ends with a recovery check even if clients can send no requests in it.
    pub(crate) always_checks_at_end: bool,
    /// Whether the steps at the end of a run share the timeout of the last recovery. A system in Rust is back
    /// as soon as it is healed, and its timeout begins when it has settled.
    pub(crate) has_one_deadline: bool,
    /// Whether the harness would notice the end of any node's process.
    pub(crate) observes_processes: bool,
    /// Whether a final read that lacks data is repeated only as Maelstrom would repeat it.
    pub(crate) has_maelstroms_times: bool,
    /// Names the setting for the recovery timeout, for the end of a message.
    pub(crate) timeout_key: &'static str,
    /// The system file, which describes requests and the first start.
    pub(crate) system_file: Option<&'a dyn ExternalProgram>,
}

/// What a run sees of the inner state of the nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Insight {
    /// All their probes.
    Probes,
    /// Only events, such as syncs and acknowledged writes.
    Events,
    /// Only events, which the world must be asked to report.
    RequestedEvents,
}

impl Policy<'_> {
    pub(super) fn new(plan: &Plan, is_by_hand: bool, is_listed: bool) -> Policy<'_> {
        let kind = &plan.system.kind;
        let system_file = kind.external();
        let has_file = kind.is_program() && !plan.system.conventions().lacks_system_file;
        Policy {
            is_by_hand,
            is_listed,
            shell_timeouts: if kind.is_program() { 1 } else { SHELL_TIMEOUTS },
            warms_up: kind.is_black_box() && !is_listed,
            insight: match kind {
                SystemKind::Reference(_) => Insight::Probes,
                SystemKind::ReferenceAsBlackBox(_) => Insight::RequestedEvents,
                _ => Insight::Events,
            },
            counts_overlap: !is_by_hand
                && plan.has_clients()
                && !plan.is_unchecked()
                && !plan.system.conventions().may_avoid_faults,
            lists_trials: kind.is_program(),
            has_lasting_cluster: plan.is_exclusive(),
            old_data_advice: old_data_advice(plan),
            needs_first_reads: !is_by_hand && !plan.system.conventions().is_judged_at_end,
            may_blame_file: plan.system.declared.describes_requests,
            awaits_kubelet: plan.system.declared.has_pods,
            has_membership_commands: kind.is_black_box(),
            throttles_final_reads: kind.is_program(),
            always_checks_at_end: kind.is_program(),
            has_one_deadline: kind.is_program(),
            observes_processes: !matches!(kind, SystemKind::Service) && !plan.system.declared.has_hosts,
            has_maelstroms_times: plan.system.declared.is_strict,
            timeout_key: if has_file { " (`recovery-timeout`)" } else { "" },
            system_file,
        }
    }
}

fn old_data_advice(plan: &Plan) -> Option<&'static str> {
    // A user's own workload may begin with any state.
    if plan.custom_workload().is_some() || rashomon_workloads::by_name(&plan.workload).is_none() {
        return None;
    }
    Some(match &plan.system.kind {
        SystemKind::Reference(_) | SystemKind::ReferenceAsBlackBox(_) => return None,
        SystemKind::Program { .. } if plan.is_exclusive() => {
            "Delete it in `setup` of [cluster], which precedes each run."
        }
        SystemKind::Program { .. } if !plan.system.declared.images.is_empty() => {
            "To start with an empty folder instead of a mounted one, add its path in the container to the role: \
             volumes = [\"/that/target\"]"
        }
        SystemKind::Program { .. } if plan.system.conventions().lacks_system_file => {
            "Let the program keep its data in its working folder, which is empty in each run."
        }
        SystemKind::Program { .. } => "Let the program keep its data in {dir}, which is empty in each run.",
        SystemKind::Service => "Start each run with an empty system.",
    })
}
