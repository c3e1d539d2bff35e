//! The seeded bugs, and allowed behaviour that looks like a bug and that checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn, Invariant};

use crate::batch::protocol::{Failure, Probe};

pub(super) const BUGS: &[BugInfo] = &[
    ACCUMULATED_TWICE,
    EVICTED_AS_EMPTY,
    PARTIAL_RERUN,
    SHARED_SHUFFLE_FILE,
    STAGE_ATTEMPT_IGNORED,
    STALE_SHUFFLE_FILES,
];

pub(crate) const ACCUMULATED_TWICE: BugInfo = BugInfo {
    name: "accumulated-twice",
    summary: "a second attempt of a result task that has finished updates the accumulator again (SPARK-22681)",
    anomaly: "a wrong counter",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/slow-and-wiped.json")),
};

pub(crate) const EVICTED_AS_EMPTY: BugInfo = BugInfo {
    name: "evicted-as-empty",
    summary: "a cached partition that was evicted or lost is read as empty, and not computed from its lineage",
    anomaly: "lost rows",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/small-cache.json")),
};

pub(crate) const PARTIAL_RERUN: BugInfo = BugInfo {
    name: "partial-rerun",
    summary: "after a round-robin repartition, only the tasks with lost output run again, and deal their rows differently \
              (SPARK-23207, SPARK-23243)",
    anomaly: "lost and duplicate rows",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/wiped-executor.json")),
};

pub(crate) const SHARED_SHUFFLE_FILE: BugInfo = BugInfo {
    name: "shared-shuffle-file",
    summary: "two attempts of a task on one executor write into the same shuffle file (SPARK-8029)",
    anomaly: "duplicate rows",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/paused-executor.json")),
};

pub(crate) const STAGE_ATTEMPT_IGNORED: BugInfo = BugInfo {
    name: "stage-attempt-ignored",
    summary: "the commit coordinator knows an attempt only by its number, which begins again in each stage attempt \
              (SPARK-24589)",
    anomaly: "duplicate rows",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/slow-and-wiped.json")),
};

pub(crate) const STALE_SHUFFLE_FILES: BugInfo = BugInfo {
    name: "stale-shuffle-files",
    summary: "shuffle files are not named by attempt, so those from before a rollback stay; Spark aborted such jobs until \
              SPARK-25341",
    anomaly: "lost and duplicate rows",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/wiped-executor.json")),
};

pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[
    AllowedBehaviour {
        name: "accumulator-overcounts",
        summary: "an accumulator in a transformation counts again when its task runs again; only those of actions are exact",
        plan: Some(include_str!("plans/wiped-executor.json")),
        violates: || exact_accumulators().erased(),
    },
    AllowedBehaviour {
        name: "cannot-roll-back",
        summary: "a job fails if an indeterminate stage must run again after a part of its result was committed",
        plan: Some(include_str!("plans/slow-and-wiped.json")),
        violates: || never(Failure::CannotRollBack, "its result stage could not roll back").erased(),
    },
    AllowedBehaviour {
        name: "driver-dies",
        summary: "a job fails when its driver dies, since the lineage was in its memory",
        plan: None,
        violates: || never(Failure::DriverDied, "its driver died").erased(),
    },
];

fn exact_accumulators() -> Invariant<Probe> {
    Invariant::new("exact-accumulators", "an accumulator counts each row once", |_, _, probe| match probe {
        Probe::Accumulated { job, counted, rows } if counted > rows => {
            Err(format!("a transformation of job {job} counted {counted} of {rows} rows"))
        }
        _ => Ok(()),
    })
}

fn never(cause: Failure, because: &'static str) -> Invariant<Probe> {
    Invariant::new("jobs-succeed", "every job succeeds", move |_, _, probe| match probe {
        Probe::JobEnded { job, failure } if *failure == Some(cause) => {
            Err(format!("job {job} failed because {because}"))
        }
        _ => Ok(()),
    })
}
