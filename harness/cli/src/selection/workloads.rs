//! The workloads that `test` runs of a system, and those that it leaves out.

use rashomon_plan::{PlanError, Request};
use rashomon_results::{Note, NoteKind};

use super::{Member, Selection};
use crate::input::flags::PlanArguments;

/// The flags of the request for one workload: the `given` ones that it has kept, and `--workload`.
pub(super) fn flags_for(request: &Request, given: &PlanArguments) -> PlanArguments {
    let (kept, mut flags) = (request.flags(), given.clone());
    flags.fields.workload.clone_from(&kept.workload);
    flags.fields.isolation.clone_from(&kept.isolation);
    flags.set.retain(|assignment| {
        let option = assignment.strip_prefix("workload.").and_then(|rest| rest.split_once('='));
        option.is_none_or(|(name, _)| kept.workload_options.contains_key(name))
    });
    flags
}

/// Names the workload in an error that the workloads before it do not have.
pub(super) fn blame(error: PlanError, workload: &str) -> PlanError {
    let advice = format!("the file also lists the workload {workload}, and `--workload` chooses one");
    PlanError { reason: format!("{} ({advice})", error.reason), ..error }
}

/// The workloads of a system that do not run, although the command has not chosen one.
fn left_out(member: &Member) -> Vec<&str> {
    if member.request.as_ref().is_none_or(Request::names_workload) {
        return Vec::new();
    }
    let workloads = member.first.system.workloads.iter().map(String::as_str);
    workloads.filter(|name| *name != member.first.workload).collect()
}

impl Selection<'_> {
    /// Whether some system runs several workloads.
    pub(crate) fn has_several_workloads(&self) -> bool {
        self.members.iter().any(|member| member.workload().is_some())
    }

    /// The note that names the workloads which `test` leaves out, if there are any.
    pub(crate) fn untested_workloads(&self) -> Option<Note> {
        let of_system = |member: &Member| {
            let names = Some(left_out(member).join(", ")).filter(|names| !names.is_empty())?;
            Some(if self.is_several() {
                format!("{names} of {}", self.systems[member.system].name)
            } else {
                names
            })
        };
        let lists: Vec<String> = self.members.iter().filter_map(of_system).collect();
        let text = format!("workloads not tested: {}. Choose one with --workload", lists.join("; "));
        (!lists.is_empty()).then(|| Note::new(NoteKind::Scope, text))
    }
}
