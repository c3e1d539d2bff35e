//! Decides whether a program starts again after it has exited, and describes the exit.
//!
//! Whether the exit is a violation is not decided here. The judge does that, from the [`ProcessExit`].

use rashomon_core::{Event, JobsDone, ProcessExit};
use rashomon_process::lifecycle::ProcessState;
use rashomon_sandbox::node_process::NodeProcess;
use rashomon_system_file::{NodeContext, Restart};

use super::state::ProgramState;
use crate::backend::{Exit, RESTART_DELAY};
use crate::node::Node;

/// Whether a fault has asked the program to end, or has taken one of its processes.
fn was_made_to_exit(node: &Node) -> bool {
    node.stopping.is_some() || node.membership.has_left() || node.startup.has_lost_child()
}

/// An exit with status 0 is a success for a one-off job, but a crash for a server. Returns the node's role if
/// it is a container that could be either.
pub(super) fn possible_job(node: &Node) -> Option<String> {
    let context = node.context()?;
    let has_served = context.role().clients && (node.startup.incarnation() > 1 || node.startup.has_served());
    let may_be_job = context.container()?.options.may_be_job
        && context.process()?.restart != Restart::Always
        && !was_made_to_exit(node)
        && !has_served;
    may_be_job.then(|| context.role().name.clone())
}

/// Returns the node's next state, and the event that reports its exit. Restores the damaged files of a
/// program that has refused them.
pub(super) fn judge(
    node: &mut Node,
    state: &mut ProgramState,
    exit: Exit,
) -> (ProcessState<NodeProcess>, Event) {
    let Exit { at: now, status, signal, ending, absent_dependency, situation } = exit;
    let policy =
        node.context().and_then(NodeContext::process).map_or(Restart::Never, |process| process.restart);
    let mut exit = ProcessExit {
        node: node.id,
        started: node.startup.started_at(),
        at: now,
        signal,
        ready_for: node.startup.ready_for(now),
        is_success: status.success(),
        has_served: node.startup.has_served(),
        jobs: JobsDone::No,
        has_failed_sync: node.syncs.has_failure(),
        has_damage: state.has_damage(),
        stop_request: node.stopping.map(|stopping| (stopping.fault, stopping.signal)),
        last_outside: node.membership.last_outside(now),
        restarts: false,
        is_outside_policy: policy == Restart::OnFailure && status.success(),
    };
    // An exit that a fault has caused does not show that the program has noticed the damage.
    let has_refused = exit.has_damage && !was_made_to_exit(node);
    let is_restored = has_refused && state.repair_files(node);
    state.is_beyond_repair = has_refused && !is_restored && !exit.has_served;
    if node.lifecycle.is_ready() || is_restored || node.stopping.is_some() {
        node.lifecycle.set_deadline(node.deadline(situation.restart_timeout));
    }
    let has_failed_init = node.startup.incarnation() == 1 && !state.is_prepared;
    let restarts = match policy {
        _ if has_failed_init => false,
        Restart::Never => false,
        Restart::OnFailure => !status.success(),
        Restart::Always => true,
    };
    // A program that exits when it loses a dependency usually expects to be restarted, so the report suggests
    // a `restart` policy.
    let alone = absent_dependency.filter(|_| !restarts && signal.is_none()).map(|role| {
        let policy = if status.success() { "always" } else { "on-failure" };
        format!(" while it had lost `{role}` (if a supervisor restarts it, set `restart = \"{policy}\"`)")
    });
    let (next, when) = if node.membership.has_left() {
        (Some(ProcessState::Killed), " after `leave`")
    } else if node.stopping.is_some() {
        (Some(ProcessState::Exited(now)), " while it stopped")
    } else if exit.is_outside_policy && node.startup.has_lost_child() {
        (None, " after it lost a process, so `restart = \"on-failure\"` leaves it down")
    } else if !restarts || state.is_beyond_repair {
        (None, alone.as_deref().unwrap_or(if node.is_restarting() { " while it restarted" } else { "" }))
    } else if situation.has_faults || situation.restart_timeout / 4 < node.lifecycle.deadline().left(now) {
        exit.restarts = true;
        (Some(ProcessState::Exited(now + RESTART_DELAY)), "")
    } else {
        // Give up a little early, so that the log shows a failed start instead of a start cut short by the
        // timeout.
        (None, " again and again, without getting ready")
    };
    let report = node.exit_report(&format!("{ending}{when}"));
    tracing::info!("{} {report}", node.id);
    let next = next.unwrap_or_else(|| ProcessState::Crashed(report.clone()));
    (next, Event::Exit { exit: Box::new(exit), ending, report })
}
