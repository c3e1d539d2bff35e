//! Tests of what the scheduler adds to its strategies: clocks, late steps, ids and defaults.

use std::sync::Arc;

use rashomon_core::{FaultKind, Seed, Stall, StallSource, Stalls};

use crate::config::{AdaptiveOptions, Random};
use crate::tests::fixtures::{millis, schedule, seen};
use crate::tests::recorded::{recorded, recording};
use crate::tests::{RUN, cluster, random, script, secs};
use crate::*;

/// A script and a recording that kill n1 from 1 to 2 s, and n3 from 5 to 9 s.
fn two_kills() -> [FaultScheduler; 2] {
    let steps = r#"[{"at": "1s", "do": {"fault": "kill", "target": "n1"}, "for": "1s"},
                    {"at": "5s", "do": {"fault": "kill", "target": "n3"}, "for": "4s"}]"#;
    [script(steps), recording(vec![recorded(1, 2, "kill n1"), recorded(5, 9, "kill n3")])]
}

/// The schedule of [`two_kills`], if its commands come at these milliseconds.
fn at_times(times: [u64; 4]) -> Vec<String> {
    let commands = ["kill n1", "heal 0", "kill n3", "heal 1"];
    times.iter().zip(commands).map(|(at, command)| format!("{at} ms: {command}")).collect()
}

fn adaptive(kind: FaultKind) -> FaultScheduler {
    let plan = Nemesis::Random(Random::new_adaptive(vec![kind], AdaptiveOptions::default()));
    let timeouts = Timeouts {
        run: Duration::from_mins(10),
        recovery: RUN,
        request: Duration::from_secs(1),
        longest_wait: Duration::MAX,
    };
    FaultScheduler::observing(&plan, cluster().roles, timeouts, Seed(1).rng())
}

#[derive(Debug)]
struct Freeze(Stall);

impl StallSource for Freeze {
    fn stalls(&self) -> Stalls {
        vec![self.0].into()
    }
}

/// A clock that stands still between these milliseconds.
fn frozen(from: u64, until: u64) -> ActiveClock {
    ActiveClock::new(Arc::new(Freeze(Stall::total(millis(from)..millis(until)))))
}

#[test]
fn a_plan_on_the_active_clock_leaves_out_every_stall() {
    for scheduler in two_kills() {
        let mut scheduler = scheduler.with_clock(frozen(1200, 1700));
        assert_eq!(schedule(&mut scheduler, 20), at_times([1000, 2500, 5500, 9500]));
    }
}

#[test]
fn on_the_wall_clock_only_an_injection_waits_for_a_long_stall_since_the_previous_step() {
    for (from, until, times) in [
        (2500, 4500, [1000, 2000, 7000, 11_000]),
        (2500, 3400, [1000, 2000, 5000, 9000]),
        (6000, 8000, [1000, 2000, 5000, 9000]),
    ] {
        for scheduler in two_kills() {
            let mut scheduler = scheduler.with_stalls(frozen(from, until));
            assert_eq!(schedule(&mut scheduler, 20), at_times(times), "a stall from {from} to {until} ms");
        }
    }
}

#[test]
fn a_step_that_is_later_than_the_tolerance_postpones_the_rest_and_extends_the_run() {
    for (late, postponed) in [(100, 0), (101, 101)] {
        for mut scheduler in two_kills() {
            assert_eq!(scheduler.due(millis(1000 + late), &cluster()).len(), 1);
            assert_eq!(schedule(&mut scheduler, 20)[1], format!("{} ms: kill n3", 5000 + postponed));
            assert_eq!(scheduler.waited(secs(20)), Duration::from_millis(postponed));
        }
    }
}

#[test]
fn the_interpreter_can_postpone_only_a_plan_that_is_overdue() {
    for (now, times) in [(500, [1000, 2000, 5000, 9000]), (1050, [1050, 2050, 5050, 9050])] {
        for mut scheduler in two_kills() {
            scheduler.postpone(millis(now));
            assert_eq!(schedule(&mut scheduler, 20), at_times(times));
        }
    }
}

#[test]
fn no_fault_gets_an_id_that_was_reserved() {
    let [script, _] = two_kills();
    for mut scheduler in [script, random(vec![FaultKind::Pause], 1), adaptive(FaultKind::Pause)] {
        assert_eq!([scheduler.take_id(), scheduler.take_id()], [FaultId(0), FaultId(1)]);
        let schedule = schedule(&mut scheduler, 10);
        assert!(schedule.iter().any(|line| line.ends_with("heal 2")), "{schedule:?}");
    }
}

#[test]
fn each_strategy_has_only_its_own_abilities() {
    let abilities = |mut scheduler: FaultScheduler| {
        let mut all = vec![
            ("trials", scheduler.has_trials()),
            ("crash search", scheduler.crash_search().is_some()),
            ("new leaders", scheduler.awaits_new_leaders()),
            ("many writes", scheduler.demand() == crate::Demand::ManyWrites),
            ("syncs", scheduler.triggers_on_syncs()),
            ("resumes", scheduler.resume(secs(1), FaultId(9))),
        ];
        all.retain(|(_, is_able)| *is_able);
        all.into_iter().map(|(name, _)| name).collect::<Vec<_>>()
    };
    let [script, recording] = two_kills();
    assert_eq!(abilities(script), [""; 0]);
    assert_eq!(abilities(recording), ["new leaders"]);
    assert_eq!(abilities(random(vec![FaultKind::Kill], 1)), ["resumes"]);
    assert_eq!(abilities(adaptive(FaultKind::Pause)), ["trials", "crash search", "new leaders", "syncs"]);
}

#[test]
fn random_faults_never_deviate_from_their_plan() {
    for mut scheduler in [random(vec![FaultKind::Kill], 1), adaptive(FaultKind::Pause)] {
        assert!(!schedule(&mut scheduler, 10).is_empty());
        assert_eq!(scheduler.unfired(&seen(false)), [""; 0]);
        assert_eq!(scheduler.deviations(), [""; 0]);
    }
}

#[test]
fn trials_end_only_once_and_those_that_never_began_are_reported() {
    let mut scheduler = adaptive(FaultKind::Pause);
    assert_eq!([scheduler.end_trials(), scheduler.end_trials()], [true, false]);
    assert_eq!(scheduler.next_due(), None);
    assert_eq!(scheduler.trial_report().remaining, ["pause"]);
    assert!(!random(vec![FaultKind::Kill], 1).end_trials());
}

#[test]
fn a_longer_absence_of_a_follower_needs_many_writes() {
    let mut scheduler = adaptive(FaultKind::Kill);
    // A trial of catch-up has shown nothing new, so the next one lets the follower miss more writes.
    scheduler.crash_search().unwrap().rare.has_unique_operation = Some(false);
    assert_eq!(schedule(&mut scheduler, 5).len(), 1);
    assert_eq!(scheduler.demand(), crate::Demand::ManyWrites);
}
