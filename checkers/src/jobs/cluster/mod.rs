//! Whether a cluster scheduler runs what it should, where there is room, and reports it truthfully.
//!
//! # Specification
//!
//! Clients `apply` *apps*. The control plane creates an *instance* for each replica, and `list` shows its
//! view of them, which may lag. Each start of an instance on a worker is a *run*. `inspect` shows the runs
//! of one worker as they were at one moment.
//!
//! **Where a reply comes from**
//!
//! | field | source | anomaly |
//! |---|---|---|
//! | `app`, `kind`, `cpu`, `mem`, `version`, the tenant of a list | an `apply` that began before the reply, did not fail, and was not outdated from the start | `phantom` |
//! | `ordinal` of a stateful instance | below the `replicas` of such an `apply` | `phantom` |
//! | `id` | names one instance: it has one app, ordinal, node, kind, size and version | `reused` |
//! | `run` | counts from 0; a reply has every run from `from` on, once | `missing`, `reused` |
//! | `capacity`, `share`, `preempts` | constant; the shares add up to at most 100 | `changed`, `overcommit` |
//! | listed `running` | the instance has started on that worker | `misreported` |
//! | listed final state | that of the last run; `failed` covers every end but `finished`, and `lost` every end | `misreported` |
//! | `conflict` | the run fits an empty worker, and earlier runs may have filled the worker | `overcommit`, `misreported` |
//!
//! **Which changes are legal**
//!
//! - A run ends once. It does not run again after a reply has shown it ended, or left it out (`changed`).
//! - A listed instance moves freely between `pending`, `running`, `terminating` and `unreachable`. It has
//!   ended when a list shows a final state, or leaves it out. After that it neither runs nor starts, and
//!   its state stays (`changed`).
//! - A task has one run. Another instance may restart on its worker after its last run ended (`reused`).
//! - Two runs of a stateful ordinal are never alive at once, nor listed as running together (`overlap`).
//! - The running runs fit their worker, and none is `rejected` (`overcommit`).
//!
//! **What must hold at the end**, when all faults are healed
//!
//! - Lists and workers agree, and no app has extra replicas, running or pending. An app lacks replicas only
//!   if no worker has room (`stuck`, `leak`).
//! - Replicas have the latest version, kind and size, unless the rollout needs room that no worker has
//!   (`outdated`).
//! - No replica within its tenant's share waits for room that another tenant has borrowed (`starved`).
//!   Without shares, no replica waits for room that a lower `priority` occupies (`inverted`). A list with
//!   `preempts: false` withdraws these two promises.
//! - Short tasks finish (`stuck`), and each tenant gets its share (`unfair`). Within a tenant, free room goes
//!   to the higher `priority` (`inverted`).

mod values;

mod apps;
mod instances;
mod workers;

mod progress;
mod round;
mod usage;

use rashomon_core::history::Pair;
use rashomon_core::{Class, History, Kind, Map, Op, Verdict};
use rustc_hash::FxHashSet;

use crate::anomalies::wrong;
use crate::archive::Archive;
use crate::findings::{Finding, Findings};
use crate::recorder::{self, Recorder, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};
use apps::Apps;
use instances::Instances;
use progress::Progress;
use values::{Names, Reply, Row};
use workers::Workers;

/// Compares the runs on the workers with the requests to the control plane and its replies.
///
/// `docs/reference/checkers.md` defines its operations and anomalies.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cluster;

const NAME: &str = "cluster";
/// The names of the safety anomalies, the most serious first.
const SAFETY: [&str; 7] = ["overlap", "reused", "phantom", "changed", "overcommit", "misreported", "missing"];
/// The names of the progress anomalies, the most serious first.
const LIVENESS: [&str; 6] = ["stuck", "leak", "outdated", "starved", "inverted", "unfair"];

/// The subject of an anomaly. An anomaly counts once per subject, even if many replies show it.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Subject {
    Instance(u32),
    Worker(u32),
    Tenant(u32),
    /// The step with this index in the closing phase, which runs after all faults are healed.
    Step(usize),
}

impl From<&Row> for Subject {
    fn from(row: &Row) -> Subject {
        Subject::Instance(row.id.number())
    }
}

/// The anomalies so far, and the names for their explanations.
#[derive(Default)]
struct Report {
    names: Names,
    findings: Findings,
    reported: FxHashSet<(&'static str, Subject)>,
}

impl Report {
    /// Counts an anomaly that the operations with these invocations show.
    fn add(
        &mut self,
        name: &'static str,
        subject: impl Into<Subject>,
        calls: &[u32],
        because: impl FnOnce(&Names) -> String,
    ) {
        if self.reported.insert((name, subject.into())) {
            self.findings.add(name, || Finding {
                because: because(&self.names),
                calls: calls.to_vec(),
                key: None,
                details: Map::new(),
            });
        }
    }
}

#[derive(Default)]
struct ClusterRecorder {
    apps: Apps,
    instances: Instances,
    workers: Workers,
    progress: Progress,
    report: Report,
}

impl ClusterRecorder {
    fn add(&mut self, number: usize, pair: &Pair<'_>) -> Result<(), String> {
        let ClusterRecorder { apps, instances, workers, progress, report } = self;
        let answer = pair.completion.filter(|op| op.kind == Kind::Ok);
        let reply = match pair.invoke.f.as_str() {
            "apply" => apps.complete(number, pair).map(|()| None)?,
            "list" | "inspect" => {
                answer.map(|answer| Reply::parse(pair.invoke, answer, &mut report.names)).transpose()?
            }
            other => return Err(format!("a cluster has no operation `{other}`")),
        };
        match &reply {
            Some(Reply::List(list)) => instances.add_list(list, apps, report),
            Some(Reply::Inspection(inspection)) => {
                instances.add_runs(inspection, report);
                workers.add(inspection, report);
            }
            None => {}
        }
        progress.add(pair, reply, apps, instances, report)
    }
}

impl Recorder for ClusterRecorder {
    fn name(&self) -> &'static str {
        NAME
    }

    fn invoke(&mut self, invoke: &Op) -> usize {
        if invoke.f == "apply" { self.apps.invoke(invoke) } else { 0 }
    }

    fn record(&mut self, number: usize, pair: &Pair<'_>) -> Result<(), String> {
        self.add(number, pair).map_err(|reason| wrong(pair, reason))
    }

    fn bytes(&self) -> usize {
        self.report.names.bytes()
            + self.apps.bytes()
            + self.instances.bytes()
            + self.workers.bytes()
            + self.progress.bytes
    }

    fn check(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        budget.check(0, self.bytes())?;
        let ClusterRecorder { apps, instances, workers, progress, mut report } = *self;
        workers.find_overlaps(&mut report);
        instances.check(&apps, &workers, &mut report);
        let (instances, runs) = (instances.count(), workers.count_runs());
        let facts = format!("{instances} instances, {runs} runs");
        let mut passed = match progress.passed.join(", ") {
            steps if steps.is_empty() => "; progress was not checked".to_owned(),
            steps => format!("; closing steps passed: {steps}"),
        };
        if progress.lacks_preemption {
            passed.push_str("; the system promises no preemption");
        }
        let tested = match (runs, progress.is_undecided()) {
            (0, _) => Err("no worker showed a run"),
            (_, true) => Err("a closing step ended before its goal or its timeout"),
            (_, false) => Ok(passed.as_str()),
        };
        let counts = [("instances", instances), ("runs", runs), ("steps", progress.passed.len())];
        let order = [&SAFETY[..], &LIVENESS].concat();
        let mut verdict =
            report.findings.read_operations(archive)?.conclude(NAME, &order, &facts, tested, &counts);
        if verdict.anomalies.first().is_some_and(|worst| LIVENESS.contains(&worst.name.as_str())) {
            verdict.class = Class::Liveness;
        }
        Ok(verdict)
    }
}

impl Checker for Cluster {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::<ClusterRecorder>::default(), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<ClusterRecorder>::default())))
    }
}
