//! When rounds take place, and how long they last.

use rashomon_results::Tries;

use super::*;

fn reply(caller: &str) -> Point {
    message(caller, "reply-to", "get")
}

impl Run {
    fn round(&mut self, kind: FaultKind, second: u64) -> Round {
        self.checklist.round(kind, at(second), &self.system.roles, &self.crashes, &mut self.rng).unwrap()
    }

    /// For how many seconds a round goes on if its points are new, and if they have had many faults.
    fn round_lengths(mut self, kind: FaultKind, caller: &str, start: u64) -> [usize; 2] {
        see(&mut self.crashes, &[reply(caller), message(caller, "request", "log")]);
        let round = self.round(kind, start);
        [0, 99].map(|faults| {
            for point in self.crashes.messages.keys() {
                self.crashes
                    .known
                    .record(point, Tries { resets: faults, stalls: faults, ..Tries::default() });
            }
            let Run { crashes, system, rng, .. } = &mut self;
            let goes_on = |second: &u64| round.choose(at(*second), crashes, &system.roles, rng).is_some();
            (start..start + 100).take_while(goes_on).count()
        })
    }
}

#[test]
fn a_round_gets_extra_time_for_new_calls_in_a_search_and_for_resets_of_a_driver_in_a_test() {
    let app = System::of(&[role("app", 2)]);
    let services = System::services();
    for (plan, system, caller, expected) in [
        (test(&[Reset]), &services, "worker", [3, 3]),
        (test(&[Reset]), &app, "clients", [15, 3]),
        (test(&[Stall]), &app, "clients", [3, 3]),
        (search(&[Stall]), &app, "clients", [15, 3]),
        (search(&[Stall]), &services, "worker", [75, 15]),
        (search(&[Reset]), &services.clone().calling(&[]), "worker", [15, 15]),
    ] {
        let lengths = Run::new(&plan, system.clone()).round_lengths(plan.kinds[0], caller, 0);
        assert_eq!(lengths, expected, "{:?} from {caller}", plan.kinds);
    }
}

#[test]
fn a_round_takes_at_most_a_quarter_of_the_run() {
    let run = Run::with_limit(&search(&[Reset]), System::services().calling(&[]), 20, Seed(1).rng());
    assert_eq!(run.round_lengths(Reset, "worker", 0), [5, 5]);
}

#[test]
fn a_late_round_is_shortened_only_for_the_sake_of_another_kind() {
    let lengths = |kinds| Run::new(&test(kinds), System::services()).round_lengths(Reset, "worker", 295);
    assert_eq!([&[Reset][..], &[Reset, Pause]].map(lengths), [[3, 3], [1, 1]]);
}

#[test]
fn later_rounds_of_a_search_have_long_stalls_that_fit_a_quarter_of_the_remaining_time() {
    let stalls = |plan: &Random, second| {
        let mut run = Run::new(plan, System::services());
        outcomes(|rng| {
            let steps = run.round(Stall, second).hit(&reply("worker"), rng);
            let Step::HealAfter(length) = steps[0] else { panic!("{steps:?}") };
            let fits = |least: &u128| (*least..=least + 2000).contains(&length.as_millis());
            [1500, 5500, 10_500, 30_500].into_iter().find(fits).unwrap()
        })
    };
    let later = |plan| after(&["stall at messages"], plan);
    assert_eq!(stalls(&search(&[Stall]), 0), [1500]);
    assert_eq!(stalls(&later(test(&[Stall])), 0), [1500]);
    assert_eq!(stalls(&later(search(&[Stall])), 178), [1500, 5500, 10_500, 30_500]);
    assert_eq!(stalls(&later(search(&[Stall])), 179), [1500, 5500, 10_500]);
}

#[test]
fn a_long_run_with_messages_has_further_rounds_and_more_if_services_call_each_other() {
    let plan = &test(&[Pause, Reset, Stall, Blackhole]);
    let rounds = |plan, system, points: &[Point]| {
        let names = Run::new(plan, system).seeing(points).skip_required().take(600);
        ["reset", "stall", "blackhole"].map(|kind| count(&names, kind))
    };
    let points = &[reply("worker")];
    for (system, expected) in [(System::services(), 160..240), (System::services().calling(&[]), 70..130)] {
        let [resets, stalls, blackholes] = rounds(plan, system, points);
        assert!(expected.contains(&(resets + stalls)), "{resets} + {stalls}");
        assert!(stalls.abs_diff(resets * 2) <= 3 && blackholes == 0, "{resets}, {stalls}, {blackholes}");
    }
    assert_eq!(rounds(plan, System::services(), &[]), [0; 3]);
    assert_eq!(rounds(&at_least(15, plan.clone()), System::services(), points), [0; 3]);
}

#[test]
fn a_run_with_only_faults_of_connections_has_only_rounds() {
    let names = |kinds| Run::new(&test(kinds), System::services()).take(3);
    assert_eq!(names(&[Reset, Blackhole]), ["reset at messages"; 3]);
    assert_eq!(names(&[Blackhole]), ["blackhole at messages"; 3]);
}

#[test]
fn the_blackhole_round_also_comes_early_if_earlier_runs_have_had_the_other_rounds_but_not_this_one() {
    let [reset, stall, blackhole] = ["reset at messages", "stall at messages", "blackhole at messages"];
    let rounds = |tried: &[&str]| {
        Run::new(&after(tried, search(&[Reset, Stall, Blackhole])), System::services()).checklist.remaining()
    };
    assert_eq!(rounds(&[reset]), [stall, reset, blackhole]);
    assert_eq!(rounds(&[reset, stall]), [blackhole, reset, stall, blackhole]);
    assert_eq!(rounds(&[reset, stall, blackhole]), [reset, stall, blackhole]);
}

/// A run of one app, which calls itself while it serves and while it recovers.
fn with_recovery_calls(plan: &Random) -> Run {
    Run::new(plan, System::of(&[role("app", 2)])).seeing(&[reply("app"), recovery_call("app", "load")])
}

#[test]
fn three_resets_during_recovery_follow_the_rounds_if_the_run_has_kills_and_resets() {
    let names = with_recovery_calls(&test(&[Kill, Reset])).take(7);
    assert_eq!(names[..3], ["kill", "reset at messages", "kill at messages"]);
    assert_eq!(names[3..6], ["reset during recovery"; 3]);
    assert_eq!(names[6], "kill all");
    for plan in [test(&[Pause, Reset]), only(&["reset at messages"], test(&[Kill, Reset]))] {
        assert_eq!(count(&with_recovery_calls(&plan).take(10), "recovery"), 0);
    }
}

#[test]
fn a_reset_during_recovery_leaves_time_for_the_kinds_without_a_trial() {
    let fourth = |second| {
        let mut run = with_recovery_calls(&test(&[Kill, Reset, Clock]));
        run.take(3);
        run.next(second)
    };
    assert_eq!([291, 292].map(fourth), ["reset during recovery", "clock"]);
}
