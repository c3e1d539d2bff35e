//! The loop over seeds that `test`, `explore`, `sim`, `compare`, the zoo and tests in Rust share.

use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};

use rashomon_core::OrderBy;
use rashomon_results::{Case, RunInfo, Shard, Status, Suite};
use rashomon_run::{RunError, TimeBudget};

use crate::side_by_side;

/// The seeds of one system.
#[derive(Clone, Copy, Debug)]
pub struct Seeds {
    /// The first seed of all shards.
    pub first: u64,
    /// Their number in all shards. `None` if only the budget ends them.
    pub count: Option<u64>,
    /// The part of them that runs here.
    pub shard: Shard,
    /// Whether every run has the first seed.
    pub repeats: bool,
}

impl Seeds {
    /// So many different seeds, in one shard.
    pub fn new(first: u64, count: Option<u64>) -> Seeds {
        Seeds { first, count, shard: Shard::WHOLE, repeats: false }
    }

    /// The number of runs in this shard. `None` if only the budget ends them.
    pub fn runs(self) -> Option<u64> {
        self.count.map(|count| self.shard.count(count))
    }

    fn turns(self, system: usize) -> impl Iterator<Item = Turn> + Send {
        (0..).zip(self.shard.positions(self.count.unwrap_or(u64::MAX))).map(move |(number, position)| {
            let seed = if self.repeats { self.first } else { self.first.wrapping_add(position) };
            Turn { system, number, position, seed }
        })
    }
}

/// One run of a campaign.
#[derive(Clone, Copy, Debug)]
pub struct Turn {
    /// The index of its system.
    pub system: usize,
    /// How many runs of that system come before it in this shard.
    pub number: u64,
    /// How many come before it in all shards.
    pub position: u64,
    /// Its seed.
    pub seed: u64,
}

/// Which case ends the runs of its system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// None.
    Never,
    /// An invalid one.
    AtViolation,
    /// Also an unknown one, unless it has only tested too little.
    AtFailure,
}

impl Stop {
    pub(super) fn is_reached_by(self, case: &Case) -> bool {
        match self {
            Stop::Never => false,
            Stop::AtViolation => case.status == Status::Invalid,
            Stop::AtFailure => case.status > Status::Known && !case.vacuous,
        }
    }
}

/// The runs of one or more systems, which take turns.
#[derive(Debug)]
pub struct Campaign<'a> {
    /// The seeds of each system.
    pub systems: Vec<Seeds>,
    /// The time for all runs. With a limit, one run of each system is enough for a verdict.
    pub budget: TimeBudget,
    /// How many runs execute at once.
    pub jobs: usize,
    /// When a system gets no more runs. The others go on.
    pub stop: Stop,
    /// No run begins once this is set.
    pub interrupted: &'a AtomicBool,
}

impl Campaign<'_> {
    /// Executes the runs, and returns the sweep of each system.
    ///
    /// `begin` is called in the order of the turns. It ends the runs of a system by returning `None`, for
    /// example if the next one would not fit into the budget. `record` gets one result at a time.
    pub fn run<T, R>(
        &self,
        mut begin: impl FnMut(Turn) -> Option<T> + Send,
        execute: impl Fn(Turn, T) -> R + Sync,
        mut record: impl FnMut(Turn, &mut Sweep, R) + Send,
    ) -> Vec<Sweep> {
        let mut sweeps: Vec<Sweep> = self.systems.iter().map(|_| Sweep::default()).collect();
        let is_over: Vec<AtomicBool> = self.systems.iter().map(|_| AtomicBool::new(false)).collect();
        let mut queue: VecDeque<_> =
            (0..).zip(&self.systems).map(|(system, seeds)| seeds.turns(system)).collect();
        let runs = std::iter::from_fn(|| {
            loop {
                let mut turns = queue.pop_front()?;
                if let Some(turn) = turns.next()
                    && !is_over[turn.system].load(Ordering::Relaxed)
                    && let Some(run) = begin(turn)
                {
                    queue.push_back(turns);
                    return Some((turn, run));
                }
            }
        });
        let execute = |(turn, run)| (turn, execute(turn, run));
        side_by_side(runs, self.jobs, self.interrupted, execute, |(turn, result): (Turn, R)| {
            let sweep = &mut sweeps[turn.system];
            record(turn, sweep, result);
            sweep.is_over |= sweep.cases.last().is_some_and(|case| self.stop.is_reached_by(case));
            is_over[turn.system].store(sweep.is_over, Ordering::Relaxed);
            ControlFlow::Continue(())
        });
        sweeps.into_iter().zip(&self.systems).map(|(sweep, seeds)| self.close(sweep, *seeds)).collect()
    }

    /// Decides how many cases a sweep needs. With a budget, it needs only one, but must not be interrupted.
    pub fn close(&self, mut sweep: Sweep, seeds: Seeds) -> Sweep {
        sweep.required = seeds.runs().unwrap_or(u64::MAX);
        if self.budget.left().is_some() {
            sweep.required = sweep.required.min(1);
            sweep.is_cut_short = self.interrupted.load(Ordering::Relaxed) && !sweep.is_over;
        }
        sweep
    }
}

/// The results of one system so far.
#[derive(Debug, Default)]
pub struct Sweep {
    /// One case for each run that counts.
    pub cases: Vec<Case>,
    /// The reasons why the sweep cannot be valid, whatever its cases say.
    pub errors: Vec<String>,
    /// Whether the sweep has its result. No further seed begins then, and none counts as missing.
    pub is_over: bool,
    /// How many cases it needs otherwise.
    pub required: u64,
    /// Whether it was interrupted before the end of its budget, and so cannot be valid.
    pub is_cut_short: bool,
}

/// Why a run did not start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailedStart {
    /// The description of the system is wrong, so no other seed would start either.
    Description,
    /// The system has failed this time, although it has started before.
    Chance,
    /// The harness has failed.
    Harness,
}

impl Sweep {
    /// Finds out why a run did not start, and ends the sweep if further seeds are of no use.
    pub fn observe_failed_start(&mut self, error: &RunError) -> FailedStart {
        if !error.is_usage() {
            FailedStart::Harness
        } else if self.cases.is_empty() || error.is_lasting() {
            self.is_over = true;
            FailedStart::Description
        } else {
            FailedStart::Chance
        }
    }

    /// Joins the sweeps of two workloads of one system. The cases of one do not make up for those that the
    /// other lacks.
    #[must_use]
    pub fn join(mut self, other: Sweep) -> Sweep {
        let required = self.expected().saturating_add(other.expected());
        self.cases.extend(other.cases);
        self.errors.extend(other.errors);
        Sweep { required, is_over: false, is_cut_short: self.is_cut_short || other.is_cut_short, ..self }
    }

    /// The number of cases that a complete result has.
    fn expected(&self) -> u64 {
        let ran = self.cases.len() as u64;
        if self.is_over { ran } else { self.required.max(ran) }
    }

    /// The verdict of `command` on all cases.
    pub fn into_suite(mut self, command: &str, info: RunInfo, shard: Shard) -> Suite {
        self.cases.order_by_key(|case| case.info.seed);
        self.errors.extend(self.is_cut_short.then(|| "interrupted before the end of the budget".to_owned()));
        let expected = self.expected();
        let name = format!("{command} {}", info.system.as_deref().unwrap_or_default());
        Suite::new(name, info, expected, self.cases, self.errors).with_shard(shard)
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::Validity;

    use super::*;

    /// The system and the seed of each run, if the second system is invalid.
    fn order(systems: Vec<Seeds>, stop: Stop) -> Vec<(usize, u64)> {
        let interrupted = &AtomicBool::new(false);
        let campaign = Campaign { systems, budget: TimeBudget::default(), jobs: 1, stop, interrupted };
        let mut order = Vec::new();
        campaign.run(
            Some,
            |_, _| (),
            |turn, sweep, ()| {
                let valid = if turn.system == 1 { Validity::Invalid } else { Validity::Valid };
                sweep.cases.push(Case::plain(String::new(), valid, String::new(), RunInfo::default()));
                order.push((turn.system, turn.seed));
            },
        );
        order
    }

    #[test]
    fn systems_take_turns_and_one_that_is_over_does_not_end_the_others() {
        let systems = [3, 3, 2].map(|count| Seeds::new(0, Some(count)));
        assert_eq!(
            order(systems.into(), Stop::AtViolation),
            [(0, 0), (1, 0), (2, 0), (0, 1), (2, 1), (0, 2)]
        );
    }

    #[test]
    fn many_runs_of_one_workload_do_not_replace_that_of_another() {
        let case = Case::plain(String::new(), Validity::Valid, String::new(), RunInfo::default());
        let sweep = |runs| Sweep { cases: vec![case.clone(); runs], required: 1, ..Sweep::default() };
        let valid = |other| sweep(3).join(other).into_suite("test", RunInfo::default(), Shard::WHOLE).valid;
        assert_eq!([valid(sweep(1)), valid(sweep(0))], [Validity::Valid, Validity::Unknown]);
    }

    #[test]
    fn a_shard_has_its_part_of_the_seeds_and_a_repetition_has_one() {
        let shard = Seeds { shard: "2/2".parse().unwrap(), ..Seeds::new(10, Some(4)) };
        let repeated = Seeds { repeats: true, ..Seeds::new(7, Some(2)) };
        assert_eq!(order(vec![shard, repeated], Stop::Never), [(0, 11), (1, 7), (0, 13), (1, 7)]);
    }
}
