//! The invariants of Flink.

use rashomon_core::Invariant;

use super::config::PARTITIONS;
use super::protocol::Probe;

pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![feasible_snapshot(), no_task_failure(), checkpoints_resume()]
}

fn feasible_snapshot() -> Invariant<Probe> {
    let promise = "a checkpoint has every split, and its state reflects as many records as its sources have read (2015, 4.1)";
    Invariant::new("feasible-snapshot", promise, |_, _, probe| match *probe {
        Probe::Completed { checkpoint, splits, .. } if splits != PARTITIONS => {
            Err(format!("checkpoint {checkpoint} has {splits} of {PARTITIONS} splits"))
        }
        Probe::Completed { checkpoint, read, counted, .. } if read != counted => Err(format!(
            "in checkpoint {checkpoint}, the sources have read {read} records, and the operators have counted {counted}"
        )),
        _ => Ok(()),
    })
}

fn no_task_failure() -> Invariant<Probe> {
    Invariant::new(
        "no-task-failure",
        "no order of messages makes a task fail",
        |_, node, probe| match probe {
            Probe::TaskFailed { subtask, reason } => {
                Err(format!("subtask {subtask} failed on {node}: {reason}"))
            }
            _ => Ok(()),
        },
    )
}

fn checkpoints_resume() -> Invariant<Probe> {
    let promise = "one job manager is active, and its checkpoints complete";
    Invariant::once_recovered("checkpoints-resume", promise, |status| match status.first_key_value() {
        Some((_, Probe::Status { is_healthy: true })) if status.len() == 1 => Ok(()),
        Some((node, _)) if status.len() == 1 => Err(format!("{node} completes no checkpoint")),
        _ => Err(format!("{} job managers are active", status.len())),
    })
}
