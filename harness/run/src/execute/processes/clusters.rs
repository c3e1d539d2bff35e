//! Runs one plan on as many clusters in a row as it needs.
//!
//! A failure may leave a cluster broken, which ends its run. If the failure is known, or with `keep_going`, a
//! fresh cluster takes over the remaining trials while the budget lasts. The worst run then gets the trials
//! and the findings of all, so that a test still has one verdict and one report.
//!
//! A test with crash points ends with one more cluster, which is crashed during its first start.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rashomon_core::{FaultKind, Seed, Time};
use rashomon_plan::{AdaptiveOptions, Avoidance, Learned, Nemesis, Pacing, Plan, can_select, select_trials};
use rashomon_results::trials::{TrialResult, TrialStatus};
use rashomon_results::{Note, NoteKind, RunVerdict, Status};
use rashomon_verdict::thresholds::MAX_CONTROL_RUNS;
use rashomon_verdict::{InjectedFault, clusters};

use crate::budget::final_waits;
use crate::execute::{FinishedRun, RunError, Settings, Source, no_first_start_crash};
use crate::progress::{Event, Logged, Observer};

/// Maximum number of fresh clusters for a plan with random faults, which may hit the same known failure
/// again.
const MAX_REDRAWS: usize = 5;
/// The shortest time limit of a fresh cluster with random faults.
const MIN_TIME_LIMIT: Duration = Duration::from_secs(15);

/// Runs the plan against real processes, or on the virtual host of the `settings`.
///
/// An inconclusive run is followed by a control run, which lacks the suspected cause of the failure. If all
/// runs of the plan share one cluster, this first waits until no other run uses it.
pub fn live(
    plan: &Plan,
    settings: &Settings,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
) -> Result<FinishedRun, RunError> {
    static CLUSTER: Mutex<()> = Mutex::new(());
    let _exclusive = plan.is_exclusive().then(|| CLUSTER.lock().unwrap_or_else(PoisonError::into_inner));
    let observer = &mut Logged(observer, plan.system.names());
    let mut runs: Vec<FinishedRun> = Vec::new();
    let mut remainder = Remainder::default();
    let mut current = plan.clone();
    // A search leaves the first start to its later runs.
    let ends_with_first_start = settings.search.is_none() && postpones_first_start(plan);
    let mut owes_first_start = ends_with_first_start;
    loop {
        match super::live::run(
            Source::Plan(&current),
            MAX_CONTROL_RUNS,
            None,
            settings,
            observer,
            interrupted,
        ) {
            Ok(mut run) => {
                if run.verdict.is_cut_short {
                    run.facts.record.learned.avoided = to_avoid(&run);
                }
                runs.push(run);
            }
            Err(error) => {
                let Some(failed) = runs.iter_mut().find(|run| run.verdict.status == Status::Invalid) else {
                    return Err(error);
                };
                failed.add_note(Note::new(
                    NoteKind::Scope,
                    format!("a fresh cluster could not run: {error}"),
                ))?;
                break;
            }
        }
        let last = runs.last().expect("a run was just added");
        if interrupted.load(Ordering::Relaxed)
            || last.failure.is_some()
            || !settings.budget.fits_cluster(last.start_time() + final_waits(plan))
        {
            break;
        }
        let next = if plan.has_named_trials() {
            remainder.after(plan, &last.verdict, settings.keep_going)
        } else if runs.len() <= MAX_REDRAWS {
            avoiding_failure(&current, last)
        } else {
            None
        };
        let next = next.or_else(|| {
            let is_due = has_passed(&runs, settings) && std::mem::take(&mut owes_first_start);
            is_due.then(|| for_first_start(plan, &runs))?
        });
        let Some(next) = next else { break };
        observer.event(&Event::FreshCluster);
        current = next;
    }
    let needs_first_start = ends_with_first_start && has_passed(&runs, settings);
    let mut run = combine(runs, plan, settings)?;
    if needs_first_start && run.facts.record.learned.lacks_first_start_crash() {
        run.add_note(no_first_start_crash())?;
    }
    Ok(run)
}

fn postpones_first_start(plan: &Plan) -> bool {
    plan.can_search_first_start() && !plan.crashes_in_first_start() && plan.selected_trials().is_empty()
}

/// Whether the test may go on after these clusters.
fn has_passed(runs: &[FinishedRun], settings: &Settings) -> bool {
    settings.keep_going || runs.iter().all(|run| is_acceptable(&run.verdict))
}

fn is_acceptable(verdict: &RunVerdict) -> bool {
    verdict.status <= Status::Known || verdict.is_vacuous()
}

/// Returns the plan of a short run with crashes in the first start. Its few trials show whether the data that
/// the last crash has left behind survives another one. `None` if the `runs` have seen no such crash point.
fn for_first_start(plan: &Plan, runs: &[FinishedRun]) -> Option<Plan> {
    let mut random = plan.nemesis.random()?.clone();
    for run in runs {
        random.learned.add(&run.facts.record.learned);
    }
    random.kinds.retain(|kind| matches!(kind, FaultKind::Kill | FaultKind::PowerOff));
    let at_least = Some(Duration::ZERO);
    random.pacing =
        Pacing::Adaptive(AdaptiveOptions { at_least, crash_points: true, ..AdaptiveOptions::default() });
    let next = plan.with_scenarios(&[]).changed(|plan| plan.nemesis = Nemesis::Random(random));
    Some(next.expect("a plan stays valid with fewer kinds")).filter(Plan::crashes_in_first_start)
}

/// The trials that a test must still run.
#[derive(Debug, Default)]
struct Remainder {
    /// The trials that passed in a cluster that a known failure ended before its final reads. They run again
    /// at the end, since only the final reads would have shown whether they lost data.
    unread: BTreeSet<String>,
    failed: BTreeSet<String>,
}

impl Remainder {
    /// Returns the plan for the next cluster, given the `verdict` of the previous one. `None` if the test is
    /// over.
    fn after(&mut self, plan: &Plan, verdict: &RunVerdict, keep_going: bool) -> Option<Plan> {
        let (not_run, run): (Vec<&TrialResult>, Vec<&TrialResult>) =
            verdict.trials.iter().partition(|trial| trial.status == TrialStatus::NotRun);
        if !is_acceptable(verdict) && !keep_going || verdict.is_cut_short && run.is_empty() {
            return None;
        }
        if verdict.is_cut_short {
            // Each cluster that is cut short must remove one trial from those to do, or the test would never
            // end.
            let culprit = run.iter().rfind(|trial| trial.status == TrialStatus::Known).or(run.last())?;
            if !self.failed.insert(culprit.name.clone()) {
                return None;
            }
            self.unread.extend(run.iter().map(|trial| trial.name.clone()));
        }
        let mut names = BTreeSet::new();
        if (verdict.is_cut_short || keep_going && verdict.status != Status::Valid) && !run.is_empty() {
            names.extend(not_run.iter().map(|trial| trial.name.clone()));
        }
        // A workload that checks no data needs only one cluster that reaches its end.
        let is_settled = plan.is_unchecked() && verdict.status <= Status::Known;
        if names.is_empty() && !is_settled {
            names = &std::mem::take(&mut self.unread) - &self.failed;
        }
        let names: Vec<String> = names.into_iter().filter(|name| can_select(plan, name)).collect();
        if names.is_empty() { None } else { select_trials(plan.clone(), &names).ok() }
    }
}

/// Returns a plan with another seed, which avoids the faults of the known failure that ended the `last` run.
/// `None` if no known failure ended that run, or if no kind of fault would be left.
fn avoiding_failure(plan: &Plan, last: &FinishedRun) -> Option<Plan> {
    let Nemesis::Random(mut random) = plan.nemesis.clone() else { return None };
    random.learned.add(&last.facts.record.learned);
    if postpones_first_start(plan) {
        random.learned.forget_first_start();
    }
    random.kinds.retain(|kind| !random.learned.avoided.has_kind(*kind));
    let tested = Duration::from_secs(last.verdict.totals.tested.since(Time::ZERO).as_secs());
    if let Pacing::Adaptive(options) = &mut random.pacing {
        options.at_least = options.at_least.map(|time| time.saturating_sub(tested));
    }
    let seed = Seed(plan.seed.split("continuation").0 % 1_000_000);
    if !last.verdict.is_cut_short || random.kinds.is_empty() && !plan.kinds().is_empty() {
        return None;
    }
    let time_limit = plan.time_limit.saturating_sub(tested).max(MIN_TIME_LIMIT).min(plan.time_limit);
    let next = plan
        .with_seed(seed)
        .changed(|plan| (plan.nemesis, plan.time_limit) = (Nemesis::Random(random), time_limit));
    Some(next.expect("a plan stays valid with fewer kinds and less time"))
}

/// Selects the fault to avoid after a known failure has ended a run. This is the last fault of a kind
/// that the matching entries of known failures have named, or else the last fault of the run.
fn to_avoid(FinishedRun { facts, verdict, .. }: &FinishedRun) -> Avoidance {
    let faults = &facts.record.faults;
    let used = facts
        .rules
        .known
        .iter()
        .filter(|entry| verdict.unused_known.iter().all(|unused| unused.place != entry.place));
    let named: Vec<FaultKind> = used.filter_map(|entry| entry.fault).collect();
    // Slow disks and restarts usually only prepare or follow another fault, so they are unlikely causes.
    let is_main = |fault: &&InjectedFault| !matches!(fault.kind, FaultKind::SlowDisk | FaultKind::Restart);
    let last = faults.iter().rfind(|fault| named.contains(&fault.kind));
    let fault = last.or(faults.iter().rfind(is_main)).or(faults.last());
    fault.map_or_default(|fault| Avoidance::of(fault.kind, fault.point.as_ref()))
}

/// Gives one run the verdict of the whole test, and the names of the others.
fn combine(mut runs: Vec<FinishedRun>, plan: &Plan, settings: &Settings) -> Result<FinishedRun, RunError> {
    let mut learned = Learned::default();
    for run in &runs {
        learned.add(&run.facts.record.learned);
    }
    learned.avoided.relax();
    let (position, verdict) = clusters::combine(runs.iter().map(|run| run.verdict.clone()).collect());
    let mut main = FinishedRun { verdict, ..runs.remove(position) };
    main.facts.record.learned = learned;
    if runs.is_empty() {
        return Ok(main);
    }
    if let Some(command) = settings.command_for(plan.selected_trials()) {
        main.facts.info.command = Some(command.with_switch("--keep-going", settings.keep_going).to_string());
        main.verdict.info.command.clone_from(&main.facts.info.command);
    }
    for other in runs {
        other.folder.mark_continued()?;
        main.facts.clusters.push(Some(other.folder.id()));
        main.failure = main.failure.or(other.failure);
    }
    main.facts.clusters.insert(position, None);
    main.folder.make_latest()?;
    main.publish(settings)?;
    Ok(main)
}
