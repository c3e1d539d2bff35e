//! What a control run shows about an inconclusive failure.

use rashomon_core::FaultKind::{BitFlip, Clock};

use super::*;

fn passing() -> RunVerdict {
    verdict(record(&[], None), None)
}

#[test]
fn a_control_run_confirms_a_failure_if_it_fails_too_or_passes_without_the_fault() {
    let late = |kind, percent| Record {
        stalls: vec![stall(20, 50, percent)].into(),
        ..record(&[kind], Some(Symptom::Late(Late { damaged: vec![NodeId(1)], ..timeout(20) })))
    };
    let [passes, fails, starves] =
        [record(&[], None), late(Kill, 0), late(Kill, 70)].map(|run| verdict(run, None));
    let loses = decide(vec![lost_write()], record(&[], None), PROGRAM, None);
    let proves_nothing = verdict(Record::default(), None);
    for (run, control_run, valid, text) in [
        (late(Clock, 0), &proves_nothing, Unknown, "set back"),
        (late(Clock, 0), &fails, Invalid, "also fails without `clock`"),
        (late(Clock, 0), &passes, Invalid, "does not recover from `clock`"),
        (late(Clock, 0), &starves, Unknown, "set back"),
        (late(BitFlip, 0), &fails, Invalid, "also fails without `bit-flip`"),
        (late(BitFlip, 0), &passes, Unknown, "may refuse"),
        (late(Kill, 70), &fails, Invalid, "repeated without the suspected cause"),
        (late(Clock, 70), &passes, Unknown, "too busy"),
        (late(Kill, 70), &loses, Invalid, "lost, found by control-run"),
    ] {
        let verdict = verdict(run, Some(control_run));
        assert!(verdict.valid == valid && format!("{verdict:?}").contains(text), "{text}: {verdict:#?}");
    }
}

#[test]
fn a_confirmed_exit_reads_the_same_on_a_busy_machine() {
    let exit = Exit { restarts: true, ..EXIT };
    let calm = verdict(exited(&[], exit.clone()), None);
    let busy = verdict(stalled(stall(2, 4, 100), exited(&[], exit)), Some(&calm));
    assert_eq!(busy.checkers[1].anomalies[0].because, calm.checkers[1].anomalies[0].because);
}

#[test]
fn a_known_crash_of_the_control_run_confirms_no_other_exit() {
    for (because, is_confirmed) in [("it failed", true), ("its log is corrupt", false)] {
        let mut control = record(&[Kill], Some(Symptom::Exit(EXIT)));
        control.observations[0].anomaly.because = because.to_owned();
        let control = RunVerdict { status: Status::Known, ..verdict(control, None) };
        let mut run = record(&[Kill], Some(Symptom::Exit(EXIT)));
        run.stalls.add(stall(2, 4, 100));
        assert_eq!(verdict(run, Some(&control)).tolerated_failures.is_empty(), is_confirmed, "{because}");
    }
}

#[test]
fn a_failure_needs_its_fault_only_if_the_control_run_passes() {
    let fails = verdict(missed(&[], timeout(20)), None);
    for (control_run, needed) in [(passing(), Some("clock")), (fails, None)] {
        let verdict = verdict(missed(&[Clock], timeout(20)), Some(&control_run));
        let details = &verdict.checkers[1].anomalies[0].details;
        assert_eq!(details.get("needs_fault").and_then(|fault| fault.as_str()), needed);
    }
}

#[test]
fn a_program_may_refuse_a_damaged_file_but_must_not_hang_in_its_start() {
    for (may_refuse, valid) in [(false, Invalid), (true, Unknown)] {
        let deadline = DeadlineKind::Start(SECOND * 30);
        let late = Late { deadline, damaged: vec![NodeId(1)], may_refuse, ..timeout(20) };
        assert_eq!(verdict(missed(&[BitFlip], late), Some(&passing())).valid, valid);
    }
}

#[test]
fn a_system_need_not_recover_from_a_fault_that_was_never_healed() {
    let fails = verdict(missed(&[], timeout(20)), None);
    for (control_run, valid) in [(passing(), Unknown), (fails, Invalid)] {
        let mut run = missed(&[custom("maintenance")], timeout(20));
        run.faults[0].has_failed_heal = true;
        assert_eq!(verdict(run, Some(&control_run)).valid, valid);
    }
}

#[test]
fn a_violation_of_the_control_run_is_reported_unless_the_run_has_one_of_its_class() {
    let loses = decide(vec![lost_write()], record(&[], None), PROGRAM, None);
    for (class, result, expected) in [
        (Class::Safety, CheckResult::Completed(String::new()), "own Valid, control-run Invalid"),
        (Class::Crash, CheckResult::Anomaly(anomaly("crash", ""), 1), "own Invalid, control-run Invalid"),
        (Class::Safety, CheckResult::Anomaly(anomaly("stale", ""), 1), "own Invalid"),
    ] {
        let mut run = record(&[], None);
        run.add_check("own", class, result);
        assert_eq!(results(&decide(Vec::new(), run, PROGRAM, Some(&loses))), expected);
    }
}

#[test]
fn a_violation_of_the_control_run_refers_to_no_operation_of_that_run() {
    let mut lost = Anomaly::new("lost", "7 was added (op 3), but a read (op 9) lacks it", vec![3, 9]);
    lost.details.insert("element".to_owned(), 7.into());
    let loses = decide(vec![Verdict::invalid("set", "", vec![lost])], record(&[], None), PROGRAM, None);
    let expected = anomaly("lost", "in the control run, 7 was added, but a read lacks it");
    assert_eq!(verdict(record(&[], None), Some(&loses)).checkers[1].anomalies, [expected]);
}

#[test]
fn a_late_exit_under_a_restart_policy_is_allowed_only_if_it_needs_a_fault() {
    let exit = Exit { at: time(40), restarts: true, ..EXIT };
    let crashes = verdict(exited(&[], exit.clone()), None);
    let starves = verdict(stalled(stall(36, 40, 90), exited(&[], exit.clone())), None);
    for (control_run, valid) in [(passing(), Valid), (crashes, Invalid), (starves, Unknown)] {
        assert_eq!(verdict(exited(&[Kill], exit.clone()), Some(&control_run)).valid, valid);
    }
}

#[test]
fn refusals_since_a_mix_are_a_violation_only_if_they_also_come_without_it() {
    let run = || missed(&[], Late { refuses_since: Some(time(19)), ..timeout(20) });
    let fails = verdict(missed(&[], timeout(20)), None);
    assert_eq!([passing(), fails].map(|control| verdict(run(), Some(&control)).valid), [Unknown, Invalid]);
    assert!(verdict(run(), None).summary.contains("under the load of the test"));
}
