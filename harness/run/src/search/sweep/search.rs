//! The state that a search of real processes carries from one run to the next.

use std::time::Duration;

use rashomon_core::Time;
use rashomon_results::measurement::Recovery;
use rashomon_results::{Ended, Note, NoteKind, RunVerdict};

use crate::nemesis::Learned;
use crate::{FinishedRun, Nemesis, Plan, TimeBudget};

/// What the finished runs of a search have shown.
#[derive(Debug, Default)]
pub struct Experience {
    learned: Learned,
    /// The time that the latest run has needed to start, and for its slowest recovery.
    overhead: Duration,
    /// Why that run has ended long after the deadline, if it has.
    overrun: Option<Note>,
}

impl Experience {
    /// Adds a run that has just ended.
    pub fn add(&mut self, run: &FinishedRun, budget: TimeBudget) {
        let verdict = &run.verdict;
        self.learned.add(&run.learned);
        let recovery = verdict.recoveries.iter().filter_map(Recovery::length).max().unwrap_or_default();
        self.overhead = run.start_time() + recovery + verdict.totals.settle.since(Time::ZERO);
        self.overrun = budget.excess().map(|excess| {
            let text = format!("{:.0} s over the budget: {}", excess.as_secs_f64().ceil(), explain(verdict));
            Note::new(NoteKind::Budget, text)
        });
    }

    /// Adds what was learned to a plan. Returns whether the budget has time for its run.
    pub fn prepare(&self, plan: &mut Plan, budget: TimeBudget) -> bool {
        match &mut plan.nemesis {
            Nemesis::Random(random) if random.closed_loop().is_some() => {
                random.learned.add(&self.learned);
                budget.fits_run(self.overhead)
            }
            // Timed faults have no trials that could be left out.
            _ => budget.fits(self.overhead + plan.time_limit),
        }
    }

    /// Says by how much and why the search has exceeded its budget, if it has.
    pub fn overrun(&self) -> Option<Note> {
        self.overrun.clone()
    }
}

/// The reason why a run has ended long after the deadline.
fn explain(verdict: &RunVerdict) -> String {
    let start = verdict.totals.start.as_secs_f64();
    let end = verdict.info.seconds - start - verdict.totals.tested.as_secs_f64();
    match &verdict.recoveries[..] {
        _ if verdict.ended == Ended::TimeLimit && verdict.trials.is_empty() => {
            "a plan with timed faults runs to its time limit".to_owned()
        }
        [.., last] if last.recovered.is_none() => "a failing recovery check was under way".to_owned(),
        _ if verdict.trials.len() == 1 || verdict.recoveries.len() <= 1 => {
            format!(
                "not even one trial fits between the start ({start:.0} s) and the final checks ({end:.0} s)"
            )
        }
        [.., last] if last.until.since(last.healed).as_secs_f64() > end => {
            "the last recovery check took longer than the earlier ones".to_owned()
        }
        _ => format!("the final checks took {end:.0} s, and are never cut short"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Faults, parse};

    #[test]
    fn a_run_needs_time_for_its_overhead_and_stores_what_was_learned() {
        let assemble = |text: &str| {
            Plan::assemble(parse("plan", text).unwrap(), None, None, Faults::default(), 1).unwrap()
        };
        let learned: Learned = serde_json::from_str(r#"{"reactions": {"kill": {"after": "7s"}}}"#).unwrap();
        let overhead = Duration::from_hours(1);
        let experience = Experience { learned: learned.clone(), overhead, overrun: None };
        let mut plan = assemble(r#"{"version": 1, "system": "raft", "black-box": true}"#);
        assert!(!experience.prepare(&mut plan.clone(), TimeBudget::start(overhead)));
        assert!(experience.prepare(&mut plan, TimeBudget::start(overhead * 2)));
        let stored = assemble(&serde_json::to_string(&plan.to_file()).unwrap());
        assert_eq!(stored.nemesis.random().unwrap().learned, learned);
    }
}
