//! Runs each candidate until it is clear whether it fails often enough, or until the time budget is used up.

use std::iter::repeat_n;
use std::time::Duration;

use rashomon_plan::Plan;

use super::candidate::Candidate;
use super::{AttemptOutcome, Budget, Reduction, Runner, Tally, script};

/// A candidate is accepted if `failures` attempts show the failure before `misses` attempts do not.
#[derive(Clone, Copy, Debug)]
pub(super) struct Threshold {
    pub(super) failures: usize,
    pub(super) misses: usize,
}

/// The attempts with one plan, and their total duration.
struct Record {
    plan: Plan,
    tally: Tally,
    took: Duration,
}

pub(super) struct LiveShrinker<'a> {
    pub(super) base: &'a Plan,
    pub(super) budget: Budget,
    runner: &'a mut dyn Runner,
    records: Vec<Record>,
    searched: Tally,
    /// The part of the time budget that is kept for measuring how often the best plan fails.
    reserve: Duration,
    unfinished: bool,
    stopped: bool,
}

impl<'a> LiveShrinker<'a> {
    pub(super) fn new(base: &'a Plan, budget: Budget, runner: &'a mut dyn Runner) -> LiveShrinker<'a> {
        let budget = Budget { jobs: budget.jobs.max(1), ..budget };
        LiveShrinker {
            base,
            budget,
            runner,
            records: Vec::new(),
            searched: Tally::default(),
            reserve: Duration::ZERO,
            unfinished: false,
            stopped: false,
        }
    }

    /// Finds or creates the record of a candidate, and returns its index. Passes propose some plans more than
    /// once, and the earlier attempts with such a plan still count. `None` if the plan is not valid.
    fn record(&mut self, candidate: &Candidate) -> Option<usize> {
        let plan = script::plan(self.base, candidate).ok()?;
        let is_same = |Record { plan: known, .. }: &Record| {
            known.time_limit == plan.time_limit
                && known.concurrency == plan.concurrency
                && (known.mix, &known.mixes) == (plan.mix, &plan.mixes)
                && known.nemesis == plan.nemesis
        };
        Some(self.records.iter().position(is_same).unwrap_or_else(|| {
            self.records.push(Record { plan, tally: Tally::default(), took: Duration::ZERO });
            self.records.len() - 1
        }))
    }

    pub(super) fn tally(&mut self, candidate: &Candidate) -> Tally {
        self.record(candidate).map_or_default(|record| self.records[record].tally)
    }

    /// Finds a candidate that reaches the threshold, and reports it as the best one. Earlier candidates run
    /// first.
    pub(super) fn accept(
        &mut self,
        phase: &str,
        candidates: &[Candidate],
        threshold: Threshold,
    ) -> Option<usize> {
        let with_record = |(position, candidate)| Some((position, self.record(candidate)?));
        let records: Vec<(usize, usize)> = candidates.iter().enumerate().filter_map(with_record).collect();
        loop {
            let mut batch = Vec::new();
            for (position, record) in &records {
                let Record { plan, tally, took } = &self.records[*record];
                let misses_left = threshold.misses.saturating_sub(tally.misses());
                let needed = threshold.failures.saturating_sub(tally.failed);
                if misses_left == 0 || batch.contains(record) {
                    continue;
                }
                if needed == 0 {
                    let batches = self.budget.times.div_ceil(self.budget.jobs) as u32;
                    self.reserve = (*took / tally.runs as u32 * (batches + 1)).min(self.budget.time / 2);
                    self.runner.improved(plan);
                    return Some(*position);
                }
                // Most candidates never fail. While others are waiting, a new candidate gets only enough runs
                // to reject it.
                let is_likely = tally.failed > 0 || records.last() == Some(&(*position, *record));
                batch.extend(repeat_n(*record, if is_likely { needed } else { needed.min(misses_left) }));
            }
            batch.truncate(self.budget.jobs);
            if batch.is_empty() {
                return None;
            }
            if self.try_batch(phase, &batch).is_none() {
                self.unfinished = true;
                return None;
            }
        }
    }

    fn try_batch(&mut self, phase: &str, batch: &[usize]) -> Option<()> {
        let begun = self.runner.elapsed();
        // A candidate that has failed in every attempt may use the reserved time. It will probably become the
        // best plan, and is then quicker to measure than the current one.
        let first = self.records[batch[0]].tally;
        let reserve = if first.failed > 0 && first.misses() == 0 { Duration::ZERO } else { self.reserve };
        if begun + reserve >= self.budget.time {
            return None;
        }
        let plans: Vec<Plan> = batch.iter().map(|record| self.records[*record].plan.clone()).collect();
        for (record, attempt) in batch.iter().zip(self.run(phase, &plans)?) {
            self.searched.add(attempt);
            self.records[*record].tally.add(attempt);
            self.records[*record].took += self.runner.elapsed().saturating_sub(begun);
        }
        Some(())
    }

    fn run(&mut self, phase: &str, plans: &[Plan]) -> Option<Vec<AttemptOutcome>> {
        let attempts = if self.stopped { None } else { self.runner.run(phase, plans) };
        self.stopped = attempts.is_none();
        attempts
    }

    /// Measures how often the best plan fails, with new runs. One batch runs even if the budget is used up.
    pub(super) fn measure(mut self, best: Option<&Candidate>) -> Reduction {
        let plan = best.and_then(|best| script::plan(self.base, best).ok());
        let mut measured = Tally::default();
        while let Some(plan) = &plan
            && measured.runs < self.budget.times
            && (measured.runs == 0 || self.runner.elapsed() < self.budget.time)
        {
            let count = self.budget.jobs.min(self.budget.times - measured.runs);
            let Some(attempts) = self.run("measuring", &vec![plan.clone(); count]) else { break };
            for attempt in attempts {
                measured.add(attempt);
            }
        }
        Reduction { plan, searched: self.searched, measured, unfinished: self.unfinished }
    }
}
