//! The seeded bugs, and allowed behaviour that looks like a bug and that checkers must not report.

use std::collections::BTreeMap;

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn, Invariant};
use rashomon_kit::remember;

use crate::batch::protocol::Probe;

pub(super) const BUGS: &[BugInfo] = &[
    COMMIT_FILE_BY_FILE,
    DEAD_COMMITTER,
    ENDED_JOB_RERUN,
    LOSER_COUNTERS,
    MISSING_OUTPUT_SKIPPED,
    REDUCERS_KEEP_SLOTS,
    REPLACED_MASTER_PERMITS,
];

pub(crate) const COMMIT_FILE_BY_FILE: BugInfo = BugInfo {
    name: "commit-file-by-file",
    summary: "a task moves its files into the output one by one, and may die between two, as with version 2 of Hadoop's \
              commit algorithm (MAPREDUCE-7282)",
    anomaly: "duplicate rows",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/killed-committer.json")),
};

pub(crate) const DEAD_COMMITTER: BugInfo = BugInfo {
    name: "dead-committer",
    summary: "an attempt that dies keeps its permission to commit, so no other gets it (MAPREDUCE-3858)",
    anomaly: "a job never ends",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/killed-committer.json")),
};

pub(crate) const ENDED_JOB_RERUN: BugInfo = BugInfo {
    name: "ended-job-rerun",
    summary: "a new master runs a job again that has ended, but whose files were not yet cleaned up (MAPREDUCE-4819)",
    anomaly: "the output changes after success",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/killed-master.json")),
};

pub(crate) const LOSER_COUNTERS: BugInfo = BugInfo {
    name: "loser-counters",
    summary: "the counter of a task is taken from its first attempt, even if the backup won (MAPREDUCE-5000)",
    anomaly: "a wrong counter",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/straggler.json")),
};

pub(crate) const MISSING_OUTPUT_SKIPPED: BugInfo = BugInfo {
    name: "missing-output-skipped",
    summary: "a reducer takes a map output that no longer exists as empty, so the map does not run again",
    anomaly: "lost rows",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/wiped-worker.json")),
};

pub(crate) const REDUCERS_KEEP_SLOTS: BugInfo = BugInfo {
    name: "reducers-keep-slots",
    summary: "reducers that wait for a lost map output are not preempted, so the map finds no slot (MAPREDUCE-6302)",
    anomaly: "a job never ends",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/wiped-worker.json")),
};

pub(crate) const REPLACED_MASTER_PERMITS: BugInfo = BugInfo {
    name: "replaced-master-permits",
    summary: "a master permits a commit without checking that it has not been replaced (MAPREDUCE-4832)",
    anomaly: "duplicate rows",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/paused-master.json")),
};

pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[
    AllowedBehaviour {
        name: "task-runs-twice",
        summary: "a task runs again when its worker is slow or lost; that is allowed, since only one attempt counts",
        plan: None,
        violates: || runs_once().erased(),
    },
    AllowedBehaviour {
        name: "partial-output",
        summary: "reduce tasks commit one by one, so a part of the output is visible before the job has succeeded",
        plan: None,
        violates: || atomic_output().erased(),
    },
];

fn runs_once() -> Invariant<Probe> {
    let mut runs = BTreeMap::new();
    Invariant::new("runs-once", "each task runs once", move |_, node, probe| {
        let Probe::Computed { stage, partition } = *probe else { return Ok(()) };
        match *remember(&mut runs, (stage, partition), || node) {
            first if first == node => Ok(()),
            first => Err(format!("{first} and {node} both ran task {partition} of stage {stage}")),
        }
    })
}

fn atomic_output() -> Invariant<Probe> {
    Invariant::new("atomic-output", "a job has no output before it succeeds", |_, _, probe| match probe {
        Probe::PartialOutput { job } => Err(format!("a client read rows of job {job} while it was running")),
        _ => Ok(()),
    })
}
