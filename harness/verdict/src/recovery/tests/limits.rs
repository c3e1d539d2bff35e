//! Hand-written timelines on both sides of each limit.

use std::time::Duration;

use rashomon_core::{NodeId, Time};

use crate::recovery::*;

const READY: Signal = Signal::Ready(NodeId(1));
const HEALTH: Signal = Signal::Health(NodeId(1));
const REQUESTS: Signal = Signal::Requests;
const CLEAN: Tally = Tally { total: 100, errors: 0 };

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

fn at(second: u64) -> Time {
    seconds(second).into()
}

/// A timeline with a timeout of 20 s, whose faults were healed at 0 s.
fn empty() -> Timeline {
    Timeline::new(Time::ZERO, limits(seconds(20), Duration::ZERO))
}

/// Adds a signal with one character for each `step`: `.` is a success, `x` an error, `d` a declined write,
/// and a space no sample.
fn add(mut timeline: Timeline, signal: &Signal, step: Duration, results: &str) -> Timeline {
    timeline.require(signal.clone(), CLEAN);
    for (position, symbol) in (0..).zip(results.chars()) {
        let now = Time::ZERO + step * position;
        timeline.until = timeline.until.max(now);
        match symbol {
            ' ' => {}
            'd' => timeline.add(signal, now..now, SampleResult::Declined),
            _ => timeline.add(signal, now..now, SampleResult::of(symbol == '.')),
        }
    }
    timeline
}

/// A timeline with one character for each second.
fn timeline(signal: &Signal, results: &str) -> Timeline {
    add(empty(), signal, seconds(1), results)
}

fn result(timeline: &Timeline) -> String {
    match judge(timeline) {
        Judgement::At(time) => format!("at {}", time.since(Time::ZERO).as_secs()),
        Judgement::Pending(_) => "pending".to_owned(),
        Judgement::Missed(_) => "missed".to_owned(),
        Judgement::NoEvidence(..) => "undecided".to_owned(),
    }
}

fn judged(signal: &Signal, results: &str) -> String {
    result(&timeline(signal, results))
}

/// The number of successes after the results `before` with which the signal has recovered.
fn successes_needed(start: &Timeline, signal: &Signal, step: Duration, before: &str) -> usize {
    let passes = |count: &usize| {
        let timeline = add(start.clone(), signal, step, &(before.to_owned() + &".".repeat(*count)));
        matches!(judge(&timeline), Judgement::At(_))
    };
    (1..400).find(passes).unwrap()
}

#[test]
fn only_verify_gets_the_settle_time_beyond_the_timeout() {
    let start = Timeline { limits: limits(seconds(20), seconds(30)), ..empty() };
    for (signal, timeout) in [(Signal::Requests, 20), (READY, 20), (HEALTH, 20), (Signal::Verify, 50)] {
        let until = |end: usize| result(&add(start.clone(), &signal, seconds(1), &"x".repeat(end + 1)));
        assert_eq!([until(timeout - 1), until(timeout)], ["pending", "missed"], "{signal}");
    }
}

#[test]
fn a_relapse_after_the_timeout_must_last_for_a_quarter_of_it() {
    let relapse = |errors| judged(&Signal::Writes, &(".".repeat(30) + &"x".repeat(errors)));
    assert_eq!([relapse(5), relapse(6)], ["pending", "missed"]);
}

#[test]
fn a_check_without_samples_gives_up_after_two_timeouts() {
    let waited = |until| result(&Timeline { awaited: Some(at(1)), until, ..timeline(&READY, "") });
    assert_eq!([waited(at(40)), waited(at(41))], ["pending", "undecided"]);
}

#[test]
fn a_check_gives_up_after_ten_timeouts_on_a_signal_that_comes_and_goes() {
    let waited = |seconds: usize| {
        result(&Timeline { awaited: Some(Time::ZERO), ..timeline(&READY, &(".".repeat(seconds) + "x")) })
    };
    assert_eq!([waited(199), waited(200)], ["pending", "undecided"]);
}

#[test]
fn only_requests_that_have_worked_may_fail_by_chance() {
    assert_eq!(judged(&Signal::Writes, ".x"), "at 0");
    assert_eq!(judged(&Signal::Writes, ".xx"), "pending");
    assert_eq!(judged(&Signal::Writes, "x"), "pending");
    assert_eq!(judged(&READY, ".x"), "pending");
    // If 32% of the requests may fail, six errors in a row have a probability just above 0.1%.
    let after_bad_baseline = |results| {
        let mut timeline = timeline(&Signal::Writes, results);
        timeline.series[0].baseline.errors = 20;
        result(&timeline)
    };
    assert_eq!([".xxxxxx", ".xxxxxxx"].map(after_bad_baseline), ["at 0", "pending"]);
}

#[test]
fn errors_during_a_restart_do_not_make_one_later_error_an_outage() {
    let after_restart = |later: &str| {
        let writes = "xxx".to_owned() + &" ".repeat(20) + later;
        result(&add(timeline(&READY, "xxx."), &Signal::Writes, seconds(1), &writes))
    };
    assert_eq!(["x", "xx"].map(after_restart), ["pending", "missed"]);
}

#[test]
fn a_restart_explains_the_errors_from_the_exit_until_the_node_is_ready() {
    let with_restart = |ready: &str| {
        let writes = ".  x".to_owned() + &" ".repeat(20) + "x";
        result(&add(timeline(&READY, ready), &Signal::Writes, seconds(1), &writes))
    };
    assert_eq!(
        [".xx.", ".xxx.", "...x.", "....x."].map(with_restart),
        ["missed", "pending", "pending", "missed"]
    );
}

#[test]
fn errors_between_restarts_are_evidence() {
    let restarting = timeline(&READY, &"...x.".repeat(6));
    let judged = |signal, results: &str| result(&add(restarting.clone(), signal, seconds(1), results));
    assert_eq!(judged(&REQUESTS, &(".x".repeat(14) + &".".repeat(100))), "missed");
    assert_eq!(judged(&Signal::Writes, &("x".repeat(28) + &".".repeat(100))), "missed");
}

#[test]
fn a_crash_loop_does_not_pass_when_one_process_lives_longer() {
    let lives = ".........x".repeat(20) + &".".repeat(45);
    let step = Duration::from_millis(50);
    assert_eq!(result(&add(add(empty(), &READY, step, &lives), &REQUESTS, step, &lives)), "pending");
}

#[test]
fn a_bad_period_needs_more_errors_the_more_samples_came_before_it() {
    let later = "x......".repeat(7) + &".".repeat(400);
    let after = |successes| judged(&REQUESTS, &(".".repeat(successes) + &later));
    assert_eq!([1, 2000].map(after), ["at 44", "at 0"]);
}

#[test]
fn declined_writes_do_not_prolong_a_streak_of_errors() {
    assert_eq!(judged(&Signal::Writes, &(".x".to_owned() + &"d".repeat(30))), "at 0");
}

#[test]
fn a_rare_operation_is_awaited_for_five_seconds_after_the_service_is_back() {
    let without_writes = |readiness| add(timeline(&READY, readiness), &Signal::Writes, seconds(1), "");
    assert_eq!([".    ", ".     "].map(|ready| result(&without_writes(ready))), ["pending", "at 0"]);
    assert_eq!(["xxx.    ", "xxx.     "].map(|ready| result(&without_writes(ready))), ["pending", "at 3"]);
    assert_eq!(result(&Timeline { is_closed: true, ..without_writes(".") }), "at 0");
    assert_eq!(judged(&READY, &" ".repeat(30)), "pending", "other signals need a sample");
}

#[test]
fn the_recovery_time_includes_the_wait_for_the_first_success_only() {
    // The faults are healed at 5 s.
    let recovered = |requests: &[(u64, u64)]| {
        let mut timeline = Timeline { healed: at(5), ..timeline(&Signal::Writes, "") };
        for &(start, end) in requests {
            timeline.add(&Signal::Writes, at(start)..at(end), SampleResult::Ok);
        }
        result(&timeline)
    };
    assert_eq!(recovered(&[(3, 8), (9, 9)]), "at 8");
    assert_eq!(recovered(&[(5, 6), (3, 8)]), "at 6");
    assert_eq!(recovered(&[(10, 12), (13, 19)]), "at 7");
}

#[test]
fn errors_count_only_once_every_node_and_operation_is_back() {
    for signal in [READY, Signal::Writes] {
        let beside =
            |results| result(&add(timeline(&signal, results), &REQUESTS, seconds(1), ".x.x............"));
        assert_eq!(["xxxx.", "....."].map(beside), ["at 4", "pending"], "{signal}");
    }
}

#[test]
fn a_share_of_errors_ends_with_the_first_success_after_it() {
    let after = |errors: &str| judged(&REQUESTS, &(errors.to_owned() + &".".repeat(60)));
    assert_eq!(after(".xxxxx"), "at 6");
    assert_eq!([10, 11].map(|times| after(&".x".repeat(times))), ["at 20", "missed"]);
}

#[test]
fn the_window_is_the_later_half_but_at_most_a_quarter_of_the_timeout() {
    let needed = |timeout, errors| {
        let start = Timeline { limits: limits(seconds(timeout), Duration::ZERO), ..empty() };
        successes_needed(&start, &REQUESTS, seconds(1), &(".".to_owned() + &"x".repeat(errors)))
    };
    assert_eq!(needed(1000, 5), 20);
    assert_eq!(needed(1000, 80), 78);
    assert_eq!(needed(100, 80), 26);
}

#[test]
fn a_few_requests_are_enough_once_no_more_can_come() {
    let few = timeline(&Signal::Requests, "...");
    assert_eq!(result(&Timeline { until: at(19), ..few.clone() }), "pending");
    assert_eq!(result(&Timeline { until: at(20), ..few.clone() }), "at 0");
    assert_eq!(result(&Timeline { is_closed: true, ..few }), "at 0");
}

#[test]
fn after_a_failure_a_health_check_or_verify_must_pass_several_times() {
    let needed = |signal, before| successes_needed(&empty(), signal, Duration::from_millis(100), before);
    assert_eq!([needed(&HEALTH, ""), needed(&HEALTH, "x")], [1, 4]);
    assert_eq!([needed(&Signal::Verify, ""), needed(&Signal::Verify, "x")], [1, 10]);
}

#[test]
fn each_stale_answer_requires_forty_fresh_ones_unless_they_come_slowly() {
    let needed = |millis, before| {
        successes_needed(&empty(), &Signal::FreshReads, Duration::from_millis(millis), before)
    };
    assert_eq!([needed(10, ""), needed(10, "x"), needed(10, "x.x")], [40, 80, 120]);
    assert_eq!([needed(250, "x"), needed(1000, "x")], [20, 10]);
}

#[test]
fn a_system_has_hung_only_if_a_signal_has_had_no_success_since_the_healing() {
    let has_hung_after = |healed, results: &str| {
        has_hung(&Timeline {
            healed: at(healed),
            ..timeline(&Signal::Writes, &(results.to_owned() + &"x".repeat(30)))
        })
    };
    assert!(has_hung_after(0, ""));
    assert!(has_hung_after(1, "."));
    assert!(!has_hung_after(0, "."));
    assert!(!has_hung(&timeline(&Signal::Writes, "xxx")), "there is time left");
}

#[test]
fn a_backlog_without_progress_is_first_slow_then_overdue_then_stopped() {
    use Progress::{Overdue, Recent, Slow, Stopped};
    let progress = |idle| backlog_progress(limits(seconds(20), seconds(10)), seconds(idle));
    assert_eq!([4, 5, 19, 20, 30, 31].map(progress), [Recent, Slow, Slow, Overdue, Overdue, Stopped]);
}

#[test]
fn one_burst_and_a_few_errors_by_chance_are_no_lasting_rise() {
    let step = Duration::from_millis(100);
    let after_burst = |later: &str| {
        let results = ".".repeat(300) + &"x   ".repeat(10) + &later.repeat(8);
        result(&add(empty(), &REQUESTS, step, &results))
    };
    assert_eq!([".............x", "..x"].map(after_burst), ["pending", "missed"]);
}
