//! Whole runs of the adaptive nemesis, against systems that recover at once.

use rashomon_core::FaultKind::{Blackhole, Clock, Kill, Loss, Pause, PowerOff, Reset, Stall, Stop};
use rashomon_core::{Disruption, NodeId, Point, Seed, SmallMap};

use super::*;
use crate::checklist::fixtures::*;
use crate::config::{DEFAULT_KINDS, Nemesis};
use crate::{FaultScheduler, Write};

/// The time between two polls of the nemesis. It is late for most of them, as in a real run.
const TICK: Duration = Duration::from_millis(50);
const RECOVERY_CHECK: Duration = Duration::from_secs(1);

struct Run {
    scheduler: FaultScheduler,
    system: System,
    end: Time,
    now: Time,
    /// The points that nodes pass in every trial. They reach a breakpoint at once, unless it is at `never`.
    points: Vec<Point>,
    active: SmallMap<FaultId, Disruption>,
}

/// A trial that has passed its recovery check.
struct Passed {
    start: Time,
    trial: NewTrial,
    faults: Vec<Disruption>,
    needs_many_writes: bool,
}

impl Run {
    /// A run without clients, so that the nemesis waits 2 s for each reaction.
    fn new(plan: Random, system: System, limit: u64) -> Run {
        let timeouts = Timeouts {
            run: secs(limit),
            recovery: secs(30),
            request: Duration::ZERO,
            longest_wait: Duration::MAX,
        };
        Run::with_timeouts(plan, system, timeouts, Seed(1).rng())
    }

    fn with_timeouts(plan: Random, system: System, timeouts: Timeouts, rng: Rng) -> Run {
        let mut scheduler = FaultScheduler::observing(&Nemesis::Random(plan), &system.roles, timeouts, rng);
        scheduler.observe(Time::ZERO, Observation::Calls(&system.calls));
        let end = timeouts.run.into();
        Run { scheduler, system, end, now: Time::ZERO, points: Vec::new(), active: SmallMap::new() }
    }

    /// Polls the nemesis, and returns the faults that it injects.
    fn tick(&mut self) -> Vec<Disruption> {
        self.now = self.now + TICK;
        let Run { scheduler, system, now, active, .. } = self;
        let mut running = system.nodes.clone();
        for crash in active.values().filter(|fault| fault.kind().is_crash()) {
            running.retain(|node| !crash.nodes().contains(node));
        }
        scheduler.observe(*now, Observation::Ready(&running));
        scheduler.observe(*now, Observation::Progress(*now));
        for Breakpoint { nodes, points, .. } in scheduler.breakpoints() {
            let node = nodes.into_iter().find(|node| running.contains(node));
            let point = points.into_iter().find(|point| *point != file("never"));
            if let Some((node, point)) = node.zip(point) {
                scheduler.observe(*now, Observation::Point(node, &point));
            }
        }
        let mut faults = Vec::new();
        for command in scheduler.due(*now, &Cluster { running: &running, ..system.cluster() }) {
            match command {
                FaultCommand::Inject { id, disruption, .. } => {
                    assert_eq!(active.insert(id, disruption.clone()), None);
                    faults.push(disruption);
                }
                FaultCommand::Heal { id } => drop(active.remove(&id)),
                FaultCommand::Skip { fault, .. } => assert!(running.is_empty(), "{fault:?} has no target"),
            }
        }
        faults
    }

    /// Checks that no fault is active during the recovery check, and that the nemesis waits for its result.
    fn check_recovery(&mut self) {
        let end = self.now + RECOVERY_CHECK;
        while self.now < end {
            assert!(self.active.is_empty() && self.scheduler.breakpoints().is_empty());
            assert!(self.tick().is_empty() && self.scheduler.take_new_trial().is_none());
            assert!(self.scheduler.is(TrialState::AtRecoveryCheck));
        }
        assert!(!self.scheduler.trial_report().has_dropped_kinds);
        see(self.scheduler.crash_search().unwrap(), &self.points);
        self.scheduler.observe(self.now, Observation::Recovered);
    }

    /// Runs the next trial. `None` if the run ends before its recovery check.
    fn trial(&mut self) -> Option<Passed> {
        let mut current = None::<Passed>;
        while self.now < self.end && !self.scheduler.is(TrialState::Done) {
            let faults = self.tick();
            if let Some(trial) = self.scheduler.take_new_trial() {
                assert!(current.is_none(), "`{}` begins before a recovery check", trial.name);
                current =
                    Some(Passed { start: self.now, trial, faults: Vec::new(), needs_many_writes: false });
            }
            if let Some(current) = &mut current {
                current.faults.extend(faults);
                current.needs_many_writes |= self.scheduler.demand() == Demand::ManyWrites;
            }
            if self.scheduler.is(TrialState::AtRecoveryCheck) {
                self.check_recovery();
                if current.is_some() {
                    return current;
                }
            }
        }
        None
    }

    fn trials(&mut self) -> Vec<Passed> {
        std::iter::from_fn(|| self.trial()).collect()
    }

    /// A line for each trial with its first faults, and what the report says at the end. A star marks a
    /// special trial.
    fn schedule(mut self) -> String {
        let mut lines = Vec::new();
        for Passed { start, trial, faults, .. } in self.trials() {
            assert_eq!(trial.is_quiet, trial.name == "quiet minute");
            let mut texts: Vec<String> = faults.iter().take(2).map(Disruption::to_string).collect();
            texts.extend((faults.len() > 2).then(|| format!("{} more", faults.len() - 2)));
            let mark = if trial.is_special { '*' } else { ' ' };
            let line = format!("{:5.1} s {mark} {:33}{}", start.as_secs_f64(), trial.name, texts.join("; "));
            lines.push(line.trim_end().to_owned());
        }
        let TrialReport { remaining, has_dropped_kinds, .. } = self.scheduler.trial_report();
        lines.push(format!("{:5.1} s   end", self.now.as_secs_f64()));
        lines.extend(remaining.iter().map(|name| format!("no time for `{name}`")));
        lines.extend(has_dropped_kinds.then(|| "some kinds were dropped".into()));
        lines.join("\n")
    }
}

fn calls() -> Vec<Point> {
    let request = message("worker", "request", "pay");
    vec![request, message("worker", "reply-to", "pay"), recovery_call("worker", "join")]
}

#[test]
fn a_test_of_one_node_with_crash_points() {
    let plan = with_crash_points(test(&[Kill, PowerOff]));
    let points = vec![file("write log"), file_during("recovery", "truncate log")];
    insta::assert_snapshot!(Run { points, ..Run::new(plan, System::peers(1), 30) }.schedule());
}

#[test]
fn a_test_of_services() {
    let kinds = [&DEFAULT_KINDS[..], &[Stop, Reset, Stall, Blackhole]].concat();
    let run = Run::new(at_least(15, test(&kinds)), System::services(), 300);
    insta::assert_snapshot!(Run { points: calls(), ..run }.schedule());
}

#[test]
fn a_test_of_services_with_a_short_time_limit() {
    insta::assert_snapshot!(Run::new(test(&DEFAULT_KINDS), System::services(), 20).schedule());
}

#[test]
fn a_search_of_services() {
    let run = Run::new(at_least(15, search(&[Kill, Pause, Reset])), System::services(), 300);
    insta::assert_snapshot!(Run { points: calls(), ..run }.schedule());
}

#[test]
fn a_search_of_services_with_a_short_budget() {
    let plan = at_least(15, search(&[Kill, Pause, Clock, Loss, Blackhole]));
    let mut run = Run { points: calls(), ..Run::new(plan, System::services(), 300) };
    run.scheduler.observe(Time::ZERO, Observation::TimeLeft(secs(30), true));
    insta::assert_snapshot!(run.schedule());
}

#[test]
fn a_search_of_a_replicated_system_with_an_action() {
    let plan = at_least(15, search(&[&DEFAULT_KINDS[..], &[compact()]].concat()));
    insta::assert_snapshot!(Run::new(plan, System::peers(3).led_by(2), 300).schedule());
}

#[test]
fn a_trial_is_repeated_with_longer_waits_while_no_node_takes_over() {
    let timeouts =
        Timeouts { run: secs(300), recovery: secs(30), request: secs(1), longest_wait: Duration::MAX };
    let plan = at_least(0, test(&[Pause]));
    let run = Run::with_timeouts(plan, System::peers(3).led_by(2), timeouts, Seed(1).rng());
    insta::assert_snapshot!(run.schedule());
}

#[test]
fn without_a_known_leader_the_trial_of_a_role_hits_the_node_that_acknowledges_the_writes() {
    let timeouts =
        Timeouts { run: secs(30), recovery: secs(30), request: Duration::ZERO, longest_wait: Duration::MAX };
    for seed in 0..10 {
        let plan = only(&["kill worker"], test(&[Kill]));
        let mut run = Run::with_timeouts(plan, System::services(), timeouts, Seed(seed).rng());
        let write = Write { key: "x", invoked: Time(1), first: NodeId(3) };
        run.scheduler.observe(Time(1), Observation::Acknowledged(NodeId(4), write));
        assert_eq!(run.trial().unwrap().faults, [Disruption::Kill { nodes: vec![NodeId(4)] }]);
    }
}

#[test]
fn only_a_long_absence_of_a_follower_needs_many_writes() {
    let run = Run::new(search(&[Kill]), System::peers(3), 120);
    let trials = Run { points: vec![file("write log")], ..run }.trials();
    let needs = trials[..4].iter().map(|passed| (passed.trial.name.as_str(), passed.needs_many_writes));
    let catch_up = "crash during catch-up";
    assert_eq!(
        needs.collect::<Vec<_>>(),
        [("kill", false), ("churn", false), (catch_up, false), (catch_up, true)]
    );
}

#[test]
fn the_report_has_the_trials_the_missed_points_and_the_rare_points_of_this_run() {
    let mut plan = with_crash_points(test(&[Kill]));
    plan.learned.trials.insert("churn".into(), 1);
    plan.learned.rare_points.insert("compact".into(), [file("merge")].into());
    let mut run = Run { points: vec![file("never")], ..Run::new(plan.clone(), System::peers(1), 30) };
    run.trials();
    let learned = run.scheduler.trial_report().reached.learned;
    assert_eq!(learned.trials.keys().collect::<Vec<_>>(), ["crash points", "kill", "kill all"]);
    assert_eq!(learned.trials["kill"], 1);
    assert!(learned.points.iter().any(|(point, tries)| *point == file("never") && tries.misses > 0));
    assert_eq!(learned.rare_points, plan.learned.rare_points);
}

#[test]
fn a_crash_during_the_first_start_has_an_id_that_no_trial_uses() {
    let mut run = Run::new(test(&[Kill]), System::peers(1), 30);
    let id = run.scheduler.take_id();
    run.trial();
    assert!((0..100).any(|_| !run.tick().is_empty()));
    assert_eq!(id, FaultId(0));
    assert!(run.active.keys().eq(&[FaultId(2)]), "the first trial has used id 1");
}

#[test]
fn trials_do_not_mistake_an_earlier_leader_for_a_successor() {
    assert!(Run::new(test(&[Kill]), System::peers(3), 30).scheduler.awaits_new_leaders());
}
