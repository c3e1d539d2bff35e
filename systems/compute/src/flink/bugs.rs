//! The seeded bugs, and allowed behaviour that looks like a bug and that checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn, Invariant};

use super::protocol::Probe;

pub(super) const BUGS: &[BugInfo] = &[
    INFINITE_WATERMARK,
    LOST_SPLIT_ASSIGNMENT,
    OVERTAKEN_NOTICE,
    SAVEPOINT_NOT_RECOVERED,
    UNALIGNED_BARRIERS,
    UNREADABLE_CHECKPOINT_SKIPPED,
];

pub(super) const INFINITE_WATERMARK: BugInfo = BugInfo {
    name: "infinite-watermark",
    summary: "if all active inputs are behind after being idle, the minimum of no watermarks is taken as infinity \
              (FLINK-7721)",
    anomaly: "a window fires early",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/no-faults.json")),
};

pub(super) const LOST_SPLIT_ASSIGNMENT: BugInfo = BugInfo {
    name: "lost-split-assignment",
    summary: "a checkpoint completes although the message that assigns a split was lost (FLINK-21996)",
    anomaly: "lost records",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lossy-restarts.json")),
};

pub(super) const OVERTAKEN_NOTICE: BugInfo = BugInfo {
    name: "overtaken-notice",
    summary: "a sink expects a pending transaction for each notice of a completed checkpoint, but a later notice has \
              committed it (FLINK-10377)",
    anomaly: "a task crashes",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/late-notices.json")),
};

pub(super) const SAVEPOINT_NOT_RECOVERED: BugInfo = BugInfo {
    name: "savepoint-not-recovered",
    summary: "a savepoint commits output, but recovery uses the checkpoint before it (FLINK-10354)",
    anomaly: "duplicate records",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/kill-after-savepoint.json")),
};

pub(super) const UNALIGNED_BARRIERS: BugInfo = BugInfo {
    name: "unaligned-barriers",
    summary: "an operator goes on reading a channel after its barrier, so the snapshot has records that are replayed",
    anomaly: "duplicate records",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lossy-restarts.json")),
};

pub(super) const UNREADABLE_CHECKPOINT_SKIPPED: BugInfo = BugInfo {
    name: "unreadable-checkpoint-skipped",
    summary: "if recovery cannot fetch the latest checkpoint, it uses the one before (FLINK-22502)",
    anomaly: "duplicate records",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/lossy-restarts.json")),
};

pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[
    AllowedBehaviour {
        name: "aborted-checkpoint",
        summary: "a checkpoint that takes too long is aborted; the next one covers its output",
        plan: Some(include_str!("plans/store-outage.json")),
        violates: || no_abort().erased(),
    },
    AllowedBehaviour {
        name: "late-record",
        summary: "a record that arrives behind the watermark misses its window, and is reported as late",
        plan: None,
        violates: || no_late_record().erased(),
    },
    AllowedBehaviour {
        name: "temporary-gap",
        summary: "sinks commit separately, so a reader may see only a part of the output of a checkpoint",
        plan: None,
        violates: || atomic_output().erased(),
    },
];

fn no_abort() -> Invariant<Probe> {
    Invariant::new("no-abort", "every checkpoint completes", |_, node, probe| match probe {
        Probe::Aborted { checkpoint } => Err(format!("{node} aborted checkpoint {checkpoint}")),
        _ => Ok(()),
    })
}

fn no_late_record() -> Invariant<Probe> {
    Invariant::new("no-late-record", "every record is in its window", |_, node, probe| match probe {
        Probe::Late { id } => Err(format!("record {id} reached {node} after the end of its window")),
        _ => Ok(()),
    })
}

fn atomic_output() -> Invariant<Probe> {
    Invariant::new("atomic-output", "the output of a checkpoint appears at once", |_, _, probe| match probe {
        Probe::Gap { checkpoint } => Err(format!(
            "a client read the output while only some sinks had committed checkpoint {checkpoint}"
        )),
        _ => Ok(()),
    })
}
