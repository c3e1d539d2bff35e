//! Reads the recorded faults and the anomaly of a failed run.

use std::cmp::Reverse;
use std::path::Path;
use std::time::Duration;

use rashomon_core::{History, OrderBy, Point, Target, Time, Validity};
use rashomon_plan::replay::{recorded, waited};
use rashomon_plan::system_files::portable;
use rashomon_plan::{Environment, Plan, PlanError, Request, is_first_start};
use rashomon_results::{Blame, Ended, Finding, RunFolder, RunVerdict, ScheduleEntry, Status, StoreError};
use rashomon_run::LOCAL_MACHINE;
use rashomon_verdict::Facts;
use rashomon_verdict::check::{HistoryFile, Limits};

use super::AttemptOutcome;
use super::candidate::{Candidate, TimedFault};
use super::script::Layout;
use crate::shrink::sim::search::found_at;

/// Extra run time for candidates if a violation ended the original run early. It may occur later in another
/// run.
const MARGIN: Duration = Duration::from_secs(2);
/// The precision of times in a plan.
const PRECISION: Duration = Duration::from_millis(10);

/// A failed run.
#[derive(Clone, Debug)]
pub struct Original {
    /// The plan of the run.
    pub plan: Plan,
    /// The failure that shrinking must preserve.
    pub finding: Finding,
    /// For how long the clients of the run sent requests.
    pub duration: Duration,
    /// Whether attempts apply the `[[known]]` entries of the system file. They do if the finding is new, so
    /// that a known failure is not mistaken for it.
    pub use_known: bool,
    pub(super) whole: Candidate,
    /// The points that may replace the time of a crash.
    pub(super) points: Vec<Point>,
    /// The names of the system calls that `preempt` has held, beginning with those near the anomaly.
    pub(super) held_calls: Vec<String>,
}

impl Original {
    /// Reads the folder of an invalid run. `note` receives remarks on the files that its plan names.
    pub fn read(run: &Path, note: impl FnMut(String)) -> Result<Original, PlanError> {
        let wrong = |reason: &str| PlanError {
            origin: run.display().to_string(),
            line: None,
            reason: reason.to_owned(),
        };
        let unreadable = |error: StoreError| wrong(&error.to_string());
        let folder = RunFolder::open(run).map_err(unreadable)?;
        let verdict = folder.verdict().map_err(unreadable)?.ok_or_else(|| wrong("the run has no verdict"))?;
        if verdict.valid != Validity::Invalid {
            return Err(wrong(&format!("the run is {}; only an invalid run can be shrunk", verdict.valid)));
        }
        let schedule =
            folder.schedule().map_err(unreadable)?.ok_or_else(|| wrong("the run has no schedule"))?;
        let (mut file, _) = rashomon_plan::read(&folder.plan_file())?;
        portable::locate(&mut file, &folder.plan_file(), None, LOCAL_MACHINE)?.into_iter().for_each(note);
        let request = Request::new(file).on(Environment::Processes, LOCAL_MACHINE);
        let plan = request.resolve_or(0).map_err(|error| wrong(&error.reason))?;
        // The history only decides which faults are tried first.
        let mut original =
            Original::new(plan, &verdict, &schedule.entries, &history(&folder).map_err(unreadable)?)
                .ok_or_else(|| wrong("its verdict names no anomaly to search for"))?;
        let near =
            original.finding.among(&verdict.checkers).filter_map(Blame::of).flat_map(|blame| blame.held);
        // Without intact facts, the calls near the anomaly are the only candidates.
        let faults = folder.facts::<Facts>().into_iter().flatten().flat_map(|facts| facts.record.faults);
        for held in near.chain(faults.flat_map(|fault| fault.held)) {
            if !original.held_calls.contains(&held.call) {
                original.held_calls.push(held.call);
            }
        }
        Ok(original)
    }

    pub(super) fn new(
        mut plan: Plan,
        verdict: &RunVerdict,
        entries: &[ScheduleEntry],
        history: &History,
    ) -> Option<Original> {
        let finding = Finding::first(&verdict.checkers)?;
        let start = verdict.totals.start.since(Time::ZERO);
        let duration = verdict.totals.tested.since(Time::ZERO).saturating_sub(waited(entries, Time::MAX));
        let is_cut_short = matches!(verdict.ended, Ended::Violation | Ended::Crashed);
        let end = rounded(if is_cut_short { duration + MARGIN } else { duration }).max(PRECISION);
        let during_workload =
            |time: Duration| Some(time.saturating_sub(start)).filter(|time| *time < duration).map(rounded);
        let layout = Layout::of(&plan);
        // Each crash in the first start begins with empty folders, so only the last one matters.
        let first_start =
            entries.iter().rfind(|entry| is_first_start(entry.point.as_ref())).map(|entry| entry.id.0);
        // Later faults belong to scenarios, which the plan repeats by itself.
        let faults = recorded(entries).into_iter().filter_map(|fault| {
            let (at, until) = if is_first_start(fault.point.as_ref()) {
                if fault.id != first_start {
                    return None;
                }
                (Duration::ZERO, Duration::ZERO)
            } else {
                (during_workload(fault.at)?, fault.until.and_then(during_workload).unwrap_or(end))
            };
            // A message point names roles, and any copy of a service may reach it.
            let is_at_message = matches!(fault.point, Some(Point::Message(_)))
                && fault.fault.target() == Some(Target::Source);
            Some(TimedFault {
                at,
                until,
                point: fault.point,
                message: fault.disruption.message(),
                id: if plan.system.kind.is_program() { fault.id } else { None },
                leader: entries
                    .iter()
                    .filter(|entry| Some(entry.id.0) == fault.id)
                    .find_map(|entry| entry.leader),
                fault: if is_at_message {
                    fault.fault.at(Target::One)
                } else {
                    layout.pinned(fault.fault, &fault.disruption)
                },
                rank: 0,
            })
        });
        let mut faults: Vec<TimedFault> = faults.collect();
        faults.order_by_key(|fault| fault.at);

        let since_start = |time: Time| time.since(verdict.totals.start).saturating_sub(waited(entries, time));
        let found =
            found_at(&finding, verdict, history).filter(|time| *time > Time::ZERO).map_or(end, since_start);
        // A final read shows that a write is lost, but the cause is near the write.
        let events = finding.among(&verdict.checkers).take(1).flat_map(|anomaly| &anomaly.events);
        let times = events
            .filter_map(|index| Some(since_start(history.ops().get(usize::try_from(*index).ok()?)?.time)));
        let moment = times.filter(|time| *time < duration).max().unwrap_or(found).min(found);
        let mut nearest: Vec<&mut TimedFault> = faults.iter_mut().collect();
        nearest.order_by_key(|fault| {
            let distance = fault.at.saturating_sub(moment).max(moment.saturating_sub(fault.until));
            (fault.at > found, distance, Reverse(fault.at))
        });
        for (rank, fault) in nearest.into_iter().enumerate() {
            fault.rank = rank;
        }
        // Ignore `[[known]]` if its number of entries has changed since the run: a new entry may accept the
        // very finding that is being shrunk.
        let entries = verdict.unused_known.len() + verdict.findings.iter().flat_map(|one| &one.known).count();
        let use_known = verdict.status == Status::Invalid
            && plan.system.kind.program().is_none_or(|program| program.known.len() == entries);
        let drawn = finding.among(&verdict.checkers).find_map(Blame::of).map(|blame| blame.mix);
        if !verdict.mixes.is_empty() {
            plan = plan.with_mixes_of(&verdict.mixes, verdict.totals.start);
        }
        // No single mix both fills a store and empties it.
        let is_during_emptying = |fault: &TimedFault| {
            let mut spans = verdict.mixes.iter().filter(|span| span.mix.is_emptying());
            spans.any(|span| (since_start(span.from)..=since_start(span.until)).contains(&fault.at))
        };
        let has_emptied = drawn.is_some_and(|mix| mix.is_emptying())
            || faults.iter().any(|fault| fault.rank == 0 && is_during_emptying(fault));
        let mix = (!has_emptied).then(|| plan.mix.over(drawn.unwrap_or_default()));
        Some(Original {
            whole: Candidate { faults, end, clients: plan.concurrency, mix },
            points: super::points::guesses(&verdict.points),
            held_calls: Vec::new(),
            plan,
            finding,
            use_known,
            duration: verdict.totals.tested.since(Time::ZERO),
        })
    }

    /// The number of faults in the original run.
    pub fn faults(&self) -> usize {
        self.whole.faults.len()
    }

    /// Looks for the original failure in the verdict of another run.
    ///
    /// A write that a crash has lost is reported as `lost-write` or as `stale-read`, depending on the
    /// operations around it. For crash points of a single node, both names therefore count as the same
    /// failure.
    pub fn finding_in(&self, verdict: &RunVerdict) -> Option<Finding> {
        const LOSS: [&str; 2] = ["lost-write", "stale-read"];
        let name = self.finding.anomaly.as_str();
        let is_loss = LOSS.contains(&name) && self.plan.nodes == 1 && self.plan.nemesis.has_crash_points();
        let mut names = vec![name];
        if is_loss {
            names.extend(LOSS);
        }
        names
            .into_iter()
            .map(|name| Finding { anomaly: name.to_owned(), ..self.finding.clone() })
            .find(|finding| finding.among(&verdict.checkers).next().is_some())
    }

    /// Compares the verdict of another run with the original failure.
    pub fn compare(&self, verdict: &RunVerdict) -> AttemptOutcome {
        match verdict.status {
            Status::Valid | Status::Known => AttemptOutcome::Valid,
            Status::Invalid if self.finding_in(verdict).is_some() => AttemptOutcome::Failed,
            Status::Invalid | Status::Unknown => AttemptOutcome::Other,
        }
    }
}

/// The history of a run; empty if it is too long for memory.
pub fn history(run: &RunFolder) -> Result<History, StoreError> {
    match HistoryFile::longer_than(Limits::default().in_memory, run.history_file()) {
        Some(_) => Ok(History::default()),
        None => run.history().map(Option::unwrap_or_default),
    }
}

fn rounded(time: Duration) -> Duration {
    PRECISION * (time.as_millis() / PRECISION.as_millis()) as u32
}
