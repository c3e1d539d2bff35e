//! The state that a search of real processes carries from one run to the next.

use std::time::Duration;

use rashomon_core::Time;
use rashomon_results::NoteKind;

use crate::nemesis::Learned;
use crate::{FinishedRun, Nemesis, Plan};

/// A shorter run has no time for its faults.
pub(crate) const SHORTEST_RUN: Duration = Duration::from_secs(15);
/// The time for a trial of one kind of fault, without the reaction of the system.
const TRIAL: Duration = Duration::from_secs(3);
/// The time to start, recover and check may exceed that of earlier runs by this much.
const MARGIN: Duration = Duration::from_secs(3);

/// What the finished runs of a search have shown.
#[derive(Debug, Default)]
pub struct Experience {
    learned: Learned,
    /// The longest time that a run has needed to start, to recover at its end, and to be checked.
    overhead: Duration,
}

impl Experience {
    /// Adds a run that took this long in all.
    pub fn add(&mut self, run: &FinishedRun, took: Duration) {
        self.learned.add(&run.learned);
        if run
            .verdict
            .notes
            .iter()
            .all(|note| !matches!(note.kind, NoteKind::Experiment | NoteKind::Continued))
        {
            self.overhead =
                self.overhead.max(took.saturating_sub(run.verdict.totals.tested.since(Time::ZERO)));
        }
    }

    /// Adds what was learned to a plan, and shortens the plan to end within `left`.
    ///
    /// Returns false if even the shortest useful run takes longer. The plan then has that length.
    pub fn prepare(&self, plan: &mut Plan, left: Duration) -> bool {
        // A run that is cut short ends during a fault, so it may need another failover to recover.
        let reaction = Duration::from_secs(self.learned.reaction_time().unwrap_or_default().as_secs());
        let left = Duration::from_secs(left.saturating_sub(self.overhead + MARGIN + reaction).as_secs());
        if let Nemesis::Random(random) = &mut plan.nemesis
            && random.closed_loop
        {
            random.learned.add(&self.learned);
            let trials = random.kinds.iter().map(|kind| TRIAL + reaction * u32::from(kind.is_outage()));
            plan.time_limit = plan.time_limit.min(left.max(SHORTEST_RUN).max(trials.sum()));
        }
        plan.time_limit <= left
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Faults, parse};

    #[test]
    fn the_last_run_fits_with_its_overhead_and_stores_what_was_learned() {
        let assemble = |text: &str| {
            Plan::assemble(parse("plan", text).unwrap(), None, None, Faults::default(), 1).unwrap()
        };
        let learned: Learned = serde_json::from_str(r#"{"reactions": {"kill": {"after": "7s"}}}"#).unwrap();
        let experience = Experience { learned: learned.clone(), overhead: Duration::from_secs(20) };
        let prepare = |left| {
            let mut plan = assemble(r#"{"version": 1, "system": "raft", "black-box": true}"#);
            experience.prepare(&mut plan, Duration::from_secs(left)).then_some(plan)
        };
        assert!(prepare(60).is_none(), "four kinds of fault need 40 s");
        let stored = assemble(&serde_json::to_string(&prepare(77).unwrap().to_file()).unwrap());
        assert_eq!(stored.time_limit.as_secs(), 47);
        assert_eq!(stored.nemesis.closed_loop().unwrap().learned, learned);
    }
}
