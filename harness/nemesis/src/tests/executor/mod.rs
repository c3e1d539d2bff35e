//! Tests of the executor, which run lists of steps against a scripted system.

mod episodes;
mod points;
mod reactions;
mod steps;

use std::time::Duration;

use rashomon_core::{Cluster, FaultKind, NodeId, Rng, Seed, Time};

use crate::config::{AdaptiveOptions, MaxDown, Random};
use crate::executor::Executor;
use crate::rounds::Round;
use crate::step::{Deadlines, Step};
use crate::tests::fixtures::{fault, line, millis, peers};
use crate::{Timeouts, TrialState, Write};

/// The millisecond at which the first trial begins.
const START: u64 = 100_000;
const TIMEOUTS: Timeouts = Timeouts {
    run: Duration::ZERO,
    recovery: Duration::from_secs(18),
    request: Duration::from_secs(1),
    longest_wait: Duration::MAX,
};

/// An executor between two trials, and the system that it sees.
struct Bench {
    executor: Executor,
    cluster: Cluster<'static>,
    deadlines: Deadlines,
    /// The round of the next trial.
    round: Option<Round>,
    now: Time,
    rng: Rng,
}

impl Bench {
    fn new(nodes: u16) -> Bench {
        Bench::with(peers(nodes), TIMEOUTS)
    }

    fn with(cluster: Cluster<'static>, timeouts: Timeouts) -> Bench {
        let options = AdaptiveOptions { crash_points: true, ..AdaptiveOptions::default() };
        let plan =
            Random { max_down: MaxDown::Minority, ..Random::new_adaptive(vec![FaultKind::Kill], options) };
        let deadlines = Deadlines { last_repair: Time::MAX, budget_end: Time::MAX, ..Deadlines::default() };
        let mut executor = Executor::new(&plan, timeouts, deadlines);
        let (now, mut rng) = (millis(START), Seed(1).rng());
        executor.ready = cluster.nodes.len();
        executor.due(now, &cluster, &mut rng);
        executor.pass_recovery_check(now);
        Bench { executor, cluster, deadlines, round: None, now, rng }
    }

    /// Runs a trial, and returns its schedule. Every 10 ms, `system` gets the millisecond of the trial.
    fn run_with(&mut self, steps: &[Step], mut system: impl FnMut(&mut Bench, u64)) -> Vec<String> {
        let start = self.now;
        let steps = [steps, &[Step::RecoveryCheck]].concat();
        self.executor.begin(start, steps, self.round.take(), self.deadlines);
        let mut schedule = Vec::new();
        for at in (0..30_000).step_by(10) {
            self.now = start + Duration::from_millis(at);
            system(self, at);
            while self.executor.wake <= self.now && self.executor.state() == TrialState::Running {
                let commands = self.executor.due(self.now, &self.cluster, &mut self.rng);
                schedule.extend(commands.iter().map(|command| line(self.now.since(start), command)));
            }
            if self.executor.state() == TrialState::AtRecoveryCheck {
                self.executor.pass_recovery_check(self.now);
                schedule.push(format!("{at} ms: end"));
                return schedule;
            }
        }
        panic!("the trial does not end: {schedule:?}");
    }

    /// Runs a trial in which the system does nothing.
    fn run(&mut self, steps: &[Step]) -> Vec<String> {
        self.run_with(steps, |_, _| {})
    }

    /// Runs a trial, and returns its length in milliseconds.
    fn time_with(&mut self, steps: &[Step], system: impl FnMut(&mut Bench, u64)) -> u128 {
        let start = self.now;
        self.run_with(steps, system);
        self.now.since(start).as_millis()
    }

    fn time(&mut self, steps: &[Step]) -> u128 {
        self.time_with(steps, |_, _| {})
    }

    /// Writes a key through n1. If there is a `node`, it acknowledges the write at once.
    fn write(&mut self, key: &str, node: Option<u16>) {
        let write = Write { key, invoked: self.now, first: NodeId(1) };
        self.executor.failover.sent(write);
        if let Some(node) = node {
            self.executor.observe_ack(self.now, write, NodeId(node));
        }
    }

    /// Shows the executor that each of these nodes owns a key.
    fn with_owners(mut self, owners: &[u16]) -> Bench {
        for owner in owners.repeat(3) {
            self.write(&format!("key of n{owner}"), Some(owner));
        }
        self
    }
}

fn inject(text: &str) -> Step {
    Step::Inject(fault(text))
}

fn sleep(millis: u64) -> Step {
    Step::Sleep(Duration::from_millis(millis))
}

fn heal_after(millis: u64) -> Step {
    Step::HealAfter(Duration::from_millis(millis))
}
