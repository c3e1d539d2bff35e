//! When the machine may explain a failure.

use libc::SIGSEGV;
use rashomon_core::Cause;

use super::*;

const CONTROL: Guarantees = Guarantees { is_control_run: true, ..PROGRAM };

/// A run whose baseline has passed in its first 5 s. Stalls take this percentage of them, and then 80%.
fn on_a_busy_machine(percent: u32, mut run: Record) -> Record {
    run.totals.start = time(5);
    run.baseline.total = 100;
    Record { stalls: vec![stall(0, 5, percent), stall(5, 50, 80)].into(), ..run }
}

fn unsent() -> Incident {
    Incident::Unsent { error: "too many open files".to_owned() }
}

#[test]
fn stalls_may_explain_a_failure_if_they_are_long_or_take_half_of_the_time() {
    let late = Symptom::Late;
    for (symptom, stall, valid) in [
        (late(timeout(20)), stall(20, 50, 45), Invalid),
        (late(timeout(20)), stall(19, 21, 60), Unknown),
        (late(timeout(20)), stall(25, 27, 60), Invalid),
        (late(timeout(20)), stall(20, 50, 55), Unknown),
        (late(timeout(20)), stall(16, 18, 100), Unknown),
        (late(timeout(20)), stall(10, 14, 100), Invalid),
        (late(outage(1)), stall(30, 34, 100), Invalid),
        (late(outage(5)), stall(30, 32, 50), Unknown),
        (Symptom::Exit(EXIT), stall(2, 4, 100), Unknown),
        (Symptom::Exit(EXIT), stall(2, 10, 90), Invalid),
        (Symptom::Exit(EXIT), stall(11, 12, 90), Unknown),
        (Symptom::Exit(Exit { started: time(10), ..EXIT }), stall(2, 4, 100), Invalid),
        (Symptom::Exit(Exit { signal: Some(SIGSEGV), ..EXIT }), stall(12, 14, 100), Invalid),
    ] {
        let run = Record { stalls: vec![stall].into(), ..record(&[Kill], Some(symptom.clone())) };
        assert_eq!(verdict(run, None).valid, valid, "{symptom:?}, {stall:?}");
    }
}

#[test]
fn stalls_explain_a_failure_only_from_their_limit() {
    let lost = |from, until, length| Stall::new(time(from)..time(until), Duration::from_millis(length));
    let hang = missed(&[Kill], timeout(20));
    let crash = exited(&[Kill], EXIT);
    let operation = missed(&[Kill], Late { deadline: DeadlineKind::Operation, ..timeout(20) });
    let excess = missed(&[Kill], outage(5));
    for (limit, run, enough, too_little) in [
        ("half of the timeout", &hang, lost(22, 50, 15_000), lost(22, 50, 14_999)),
        ("a standstill of 1 s", &hang, standstill(30_000, 1_000), standstill(30_000, 999)),
        ("a standstill in the 5 s before", &hang, standstill(14_001, 1_000), standstill(14_000, 1_000)),
        ("a standstill before the end", &hang, standstill(49_999, 1_000), standstill(50_000, 1_000)),
        ("half a second at the beginning", &hang, standstill(20_000, 500), standstill(20_000, 499)),
        ("the second before the beginning", &hang, standstill(19_000, 500), standstill(18_999, 500)),
        ("the second after the beginning", &hang, standstill(20_500, 500), standstill(20_501, 500)),
        ("half a second before an exit", &crash, standstill(12_000, 500), standstill(12_000, 499)),
        ("the last 5 s before an exit", &crash, standstill(10_000, 500), standstill(9_999, 500)),
        ("50 ms of an operation", &operation, standstill(30_000, 50), standstill(30_000, 49)),
        ("the excess over a limit", &excess, lost(30, 32, 1_000), lost(30, 32, 999)),
    ] {
        let valid = [enough, too_little].map(|stall| verdict(stalled(stall, run.clone()), None).valid);
        assert_eq!(valid, [Unknown, Invalid], "{limit}");
    }
}

#[test]
fn a_short_span_is_judged_with_the_second_that_it_ends() {
    for (stall, may_explain) in
        [(standstill(9_000, 500), true), (standstill(8_999, 500), false), (standstill(5_000, 1_000), true)]
    {
        let stalls = vec![stall].into();
        assert_eq!(starvation::may_explain(&stalls, ms(9_800)..time(10)), may_explain, "{stall:?}");
    }
    assert!(!starvation::may_explain(&rashomon_core::Stalls::NONE, Time::ZERO..Time::ZERO));
}

/// A program may have a circuit breaker, which a few timeouts open for a long time.
#[test]
fn a_short_stall_may_begin_a_long_outage_only_in_a_black_box() {
    for (guarantees, valid) in [(PROGRAM, Unknown), (Guarantees::default(), Invalid)] {
        let run = stalled(standstill(20_000, 500), missed(&[Kill], timeout(20)));
        assert_eq!(verdict_of(guarantees, run).valid, valid);
    }
}

/// A program that spins always waits for a CPU on a busy machine, so every run of it is starved.
#[test]
fn a_control_run_is_invalid_if_its_baseline_has_passed_with_half_as_many_stalls() {
    // An exit that repeats right after the same fault needs no busy baseline.
    for (failure, in_any_case) in [(missed(&[Kill], timeout(20)), Unknown), (exited(&[Kill], EXIT), Invalid)]
    {
        let run = |percent| on_a_busy_machine(percent, failure.clone());
        let with_incident = |incident| Record { incidents: vec![(time(4), incident)], ..run(80) };
        for (case, guarantees, run, valid) in [
            ("a first run", PROGRAM, run(80), Unknown),
            ("a busy baseline", CONTROL, run(41), Invalid),
            ("a calm baseline", CONTROL, run(39), in_any_case),
            ("no baseline", CONTROL, Record { baseline: recovery::Tally::default(), ..run(80) }, in_any_case),
            ("errors in the baseline", CONTROL, with_incident(Incident::StalledBaseline), Unknown),
            ("unsent requests", CONTROL, with_incident(unsent()), Unknown),
        ] {
            assert_eq!(verdict_of(guarantees, run).valid, valid, "{case}: {:?}", failure.observations);
        }
    }
}

#[test]
fn a_busy_baseline_proves_nothing_about_other_failures() {
    for (case, run) in [
        ("errors that come and go", missed(&[Kill], Late { is_intermittent: true, ..timeout(20) })),
        ("an exit before the first fault", exited(&[Kill], Exit { at: time(9), ..EXIT })),
        ("an exit long after the fault", exited(&[Kill], Exit { at: time(46), ..EXIT })),
    ] {
        assert_eq!(verdict_of(CONTROL, on_a_busy_machine(80, run)).valid, Unknown, "{case}");
    }
}

#[test]
fn data_that_a_busy_control_run_lacks_again_is_lost() {
    for (guarantees, valid) in [(PROGRAM, Unknown), (CONTROL, Invalid)] {
        let run = Record { settling: Some(time(20)..time(30)), ..on_a_busy_machine(80, record(&[], None)) };
        let row = Verdict::invalid("set", "", vec![anomaly("lost-element", "")]);
        assert_eq!(decide(vec![row], run, guarantees, None).valid, valid);
    }
}

#[test]
fn a_reference_system_that_never_served_in_real_time_has_not_failed_to_recover() {
    for (is_in_real_time, first_ok, valid) in [(true, 9, Invalid), (true, 11, Unknown), (false, 11, Invalid)]
    {
        let mut run = Record { is_in_real_time, ..record(&[Kill], Some(Symptom::Late(timeout(20)))) };
        run.totals.first_ok = Some(time(first_ok));
        assert_eq!(decide(vec![Verdict::valid("set", "")], run, Guarantees::default(), None).valid, valid);
    }
}

#[test]
fn a_program_or_a_system_without_clients_need_not_serve_before_the_first_fault() {
    for (guarantees, ops) in [(PROGRAM, 100), (Guarantees::default(), 0)] {
        let mut run = Record { is_in_real_time: true, ..missed(&[Kill], timeout(20)) };
        run.totals.ops = ops;
        assert_eq!(verdict_of(guarantees, run).valid, Invalid);
    }
}

#[test]
fn a_weak_start_explains_a_missed_timeout_but_no_exit() {
    for incident in [Incident::StalledBaseline, unsent()] {
        for (run, valid) in [(missed(&[Kill], timeout(20)), Unknown), (exited(&[Kill], EXIT), Invalid)] {
            let run = Record { incidents: vec![(time(4), incident.clone())], ..run };
            assert_eq!(verdict(run, None).valid, valid, "{incident}");
        }
    }
}

/// The checker of jobs reports `stuck` after a whole timeout. Its other anomalies are about one operation.
#[test]
fn stalls_may_explain_what_a_checker_of_jobs_reports_as_late() {
    let row =
        |checker, class, name| Verdict { class, ..Verdict::invalid(checker, "", vec![anomaly(name, "")]) };
    for (row, percent, valid) in [
        (row("batch", Class::Liveness, "stuck"), 60, Unknown),
        (row("batch", Class::Liveness, "stuck"), 10, Invalid),
        (row("batch", Class::Liveness, "slow"), 10, Unknown),
        (row("batch", Class::Liveness, "slow"), 0, Invalid),
        (row("batch", Class::Safety, "duplicate"), 60, Invalid),
        (row("mine", Class::Liveness, "stuck"), 60, Invalid),
        (Verdict { class: Class::Liveness, ..Verdict::valid("batch", "") }, 60, Valid),
    ] {
        let closing = Some([timeout(20), Late { deadline: DeadlineKind::Operation, ..timeout(20) }]);
        let run = stalled(stall(20, 50, percent), Record { closing, ..record(&[], None) });
        assert_eq!(decide(vec![row.clone()], run, PROGRAM, None).valid, valid, "{percent}%: {row:?}");
    }
}

#[test]
fn a_starved_verdict_describes_the_stalls() {
    for (stall, text) in [
        (stall(20, 50, 60), "(stalls took 18.00 of 31.00 s)".to_owned()),
        (stall(30, 32, 100), format!("(nothing ran from {} to {})", time(30), time(32))),
    ] {
        let problem = verdict(stalled(stall, missed(&[], timeout(20))), None).problems.remove(0);
        assert!(problem.cause == Cause::Starved && problem.text.contains(&text), "{problem:?}");
    }
}

#[test]
fn a_violation_and_a_note_mention_stalls_that_are_long_or_take_a_tenth_of_the_time() {
    let remark = |lost| format!("stalls took {lost} of 30.00 s; deadlines did not count that time");
    let remote = "stalls were measured only for the harness, and not on the machines of the nodes";
    for (stall, has_remote_nodes, expected) in [
        (stall(0, 30, 9), false, Vec::new()),
        (stall(0, 30, 10), false, vec![remark("3.00")]),
        (standstill(5_000, 1_000), false, vec![remark("1.00")]),
        (stall(0, 30, 0), true, vec![remote.to_owned()]),
    ] {
        let mut run = stalled(stall, missed(&[], Late { from: time(0), until: time(30), ..outage(1) }));
        run.totals.duration = time(30);
        let verdict = verdict_by(&Rules { has_remote_nodes, ..Rules::default() }, run);
        assert_eq!(verdict.checkers[1].anomalies[0].evidence, expected);
        assert_eq!(notes(&verdict, NoteKind::Stalls), expected);
    }
}

#[test]
fn an_unknown_verdict_quotes_the_traceback_of_a_crash() {
    let mut run = Record { stalls: vec![stall(10, 15, 90)].into(), ..record(&[], Some(Symptom::Exit(EXIT))) };
    let crash = &mut run.observations[0].anomaly;
    crash.name = "crash".to_owned();
    crash.evidence = ["output:", "    File \"kv.py\", line 5", "  KeyError: 7"].map(str::to_owned).into();
    let verdict = verdict(run, None);
    assert_eq!(verdict.valid, Unknown);
    assert!(verdict.summary.contains("it failed: KeyError: 7"), "{}", verdict.summary);
    assert!(verdict.notes[0].excerpt[1].contains("kv.py"));
}

#[test]
fn only_the_first_inconclusive_crash_with_output_is_quoted() {
    let mut run = stalled(stall(10, 50, 90), record(&[], None));
    run.notes.push(rashomon_results::Note::new(NoteKind::Scope, "another note".to_owned()));
    for (symptom, because, lines) in [
        (Symptom::Late(timeout(20)), "it hung", 1),
        (Symptom::Exit(EXIT), "it exited silently", 0),
        (Symptom::Exit(EXIT), "it exited", 1),
        (Symptom::Exit(EXIT), "it exited again", 1),
    ] {
        let anomaly = Anomaly { evidence: vec!["output".to_owned(); lines], ..anomaly("failure", because) };
        run.observations.push(Observation { check: "nodes".to_owned(), symptom, anomaly, count: 1 });
    }
    assert_eq!(notes(&verdict(run, None), NoteKind::CrashOutput), ["it exited"]);
}
