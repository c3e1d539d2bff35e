//! Which exits and missed deadlines a fault or a restart policy explains.

use libc::{SIGABRT, SIGFPE, SIGILL, SIGINT, SIGKILL, SIGSEGV, SIGTERM};
use rashomon_core::FaultKind::{
    BitFlip, Clock, FsyncError, FullDisk, KillChild, Membership, Reset, RollingRestart, Stop,
};
use rashomon_core::{ToleranceRule, ToleranceRule as E, Validity};
use rashomon_results::ToleratedFailure;

use super::*;

const STOPPED: Exit = Exit { stop_request: Some((FaultId(0), SIGINT)), ..EXIT };
const LEFT: Exit = Exit { last_outside: Some(time(15)), ..EXIT };
const REFUSED: Exit = Exit { has_damage: true, has_served: false, ..EXIT };

/// Checks a row, and that neither unrelated faults nor the tolerated failure can hide anything.
fn assert_row(kind: FaultKind, symptom: &Symptom, valid: Validity, tolerance: Option<ToleranceRule>) {
    for other in FaultKind::builtin().filter(|other| other.spec().tolerances.is_empty()) {
        let record = record(&[kind, other], Some(symptom.clone()));
        assert_eq!(decide(vec![lost_write()], record.clone(), PROGRAM, None).valid, Invalid);
        let verdict = verdict(record, None);
        let used = verdict.tolerated_failures.first().map(|used| used.tolerance);
        assert_eq!((verdict.valid, used), (valid, tolerance), "{kind} and {other}: {symptom:?}");
        assert!(!verdict.is_vacuous(), "a suite would drop it");
    }
}

#[test]
fn a_fault_tolerates_only_the_exits_that_it_can_cause() {
    for (kind, exit, valid, tolerance) in [
        (Kill, EXIT, Invalid, None),
        (Kill, Exit { restarts: true, has_served: false, ..EXIT }, Valid, Some(E::RestartPolicy)),
        (Stop, EXIT, Invalid, None),
        (Stop, STOPPED, Valid, Some(E::AskedToStop)),
        (Stop, Exit { signal: Some(SIGINT), ..STOPPED }, Valid, Some(E::AskedToStop)),
        (RollingRestart, Exit { signal: Some(SIGTERM), ..STOPPED }, Valid, Some(E::AskedToStop)),
        (Stop, Exit { signal: Some(SIGABRT), ..STOPPED }, Invalid, None),
        (Stop, Exit { signal: Some(SIGKILL), ..STOPPED }, Invalid, None),
        (Stop, Exit { stop_request: Some((FaultId(7), SIGINT)), ..EXIT }, Invalid, None),
        (Membership, EXIT, Invalid, None),
        (Membership, LEFT, Valid, Some(E::LeftCluster)),
        (Membership, Exit { at: time(21), ..LEFT }, Invalid, None),
        (Membership, Exit { signal: Some(SIGABRT), ..LEFT }, Invalid, None),
        (FullDisk, Exit { signal: Some(SIGABRT), ..EXIT }, Valid, Some(E::FullDisk)),
        (FullDisk, Exit { at: time(9), ..EXIT }, Invalid, None),
        (FullDisk, Exit { at: time(25), ..EXIT }, Valid, Some(E::FullDisk)),
        (FullDisk, Exit { at: time(26), ..EXIT }, Invalid, None),
        (FullDisk, Exit { started: time(21), at: time(22), ..EXIT }, Invalid, None),
        (FullDisk, Exit { node: NodeId(2), ..EXIT }, Invalid, None),
        (FsyncError, EXIT, Invalid, None),
        (FsyncError, Exit { has_failed_sync: true, ..EXIT }, Valid, Some(E::FailedSync)),
        (BitFlip, REFUSED, Valid, Some(E::RefusedDamagedFile)),
        (BitFlip, Exit { has_damage: false, ..REFUSED }, Invalid, None),
        (BitFlip, Exit { has_served: true, ..REFUSED }, Unknown, Some(E::DamagedFile)),
        (BitFlip, Exit { ready_for: SECOND * 6, ..REFUSED }, Unknown, Some(E::DamagedFile)),
        (KillChild, EXIT, Valid, Some(E::ChildKilled)),
        (KillChild, Exit { is_outside_policy: true, ..EXIT }, Invalid, None),
        (KillChild, Exit { at: time(71), ..EXIT }, Invalid, None),
        (KillChild, Exit { started: time(11), ..EXIT }, Invalid, None),
        (KillChild, Exit { node: NodeId(2), ..EXIT }, Invalid, None),
        (Clock, EXIT, Invalid, None),
    ] {
        for fatal in [SIGSEGV, SIGILL, SIGFPE] {
            assert_row(kind, &Symptom::Exit(Exit { signal: Some(fatal), ..exit }), Invalid, None);
        }
        assert_row(kind, &Symptom::Exit(exit), valid, tolerance);
    }
}

#[test]
fn a_program_has_5_s_of_active_time_to_react_to_a_fault() {
    for (kind, exit) in [
        (FullDisk, EXIT),
        (FsyncError, Exit { has_failed_sync: true, ..EXIT }),
        (Membership, Exit { last_outside: Some(time(20)), ..EXIT }),
    ] {
        for (percent, at, valid) in
            [(0, 25_000, Valid), (0, 25_001, Invalid), (40, 27_000, Valid), (40, 27_001, Invalid)]
        {
            let run = stalled(stall(20, 25, percent), exited(&[kind], Exit { at: ms(at), ..exit }));
            assert_eq!(verdict(run, None).valid, valid, "{kind} at {at} ms");
        }
    }
}

#[test]
fn a_program_may_refuse_a_damaged_file_for_5_s_after_it_looks_ready() {
    for (ready_for, valid) in [(5_000, Valid), (5_001, Unknown)] {
        let exit = Exit { ready_for: Duration::from_millis(ready_for), ..REFUSED };
        assert_eq!(verdict(exited(&[BitFlip], exit), None).valid, valid);
    }
}

/// A supervisor may wait half a minute for its other children. But an exit after another fault may be a bug
/// that this fault has revealed.
#[test]
fn a_supervisor_has_60_s_to_exit_after_its_child_or_5_s_if_another_fault_begins() {
    // The child is killed at 10 s.
    for (other_fault, at, valid) in [
        (5, 70_000, Valid),
        (5, 70_001, Invalid),
        (71, 70_000, Valid),
        (12, 15_000, Valid),
        (12, 15_001, Invalid),
    ] {
        let mut run = exited(&[KillChild, Kill], Exit { at: ms(at), ..EXIT });
        run.faults[1].from = time(other_fault);
        assert_eq!(verdict(run, None).valid, valid, "a fault at {other_fault} s, an exit at {at} ms");
    }
}

/// Many programs migrate their schema when they start, and give up if that connection is reset.
#[test]
fn a_process_may_exit_if_a_fault_hits_a_message_of_its_start() {
    let starting = Exit { started: time(9), ready_for: Duration::ZERO, has_served: false, ..EXIT };
    for (is_at_message, exit, valid) in [
        (true, starting.clone(), Valid),
        (false, starting.clone(), Invalid),
        (true, Exit { started: time(11), ..starting }, Invalid),
        (true, Exit { ready_for: SECOND, ..starting }, Invalid),
        (true, Exit { node: NodeId(2), ..starting }, Invalid),
    ] {
        let mut run = exited(&[Reset], exit.clone());
        run.faults[0].point = is_at_message.then(message_point);
        assert_eq!(verdict(run, None).valid, valid, "{exit:?}");
    }
}

#[test]
fn a_restart_policy_covers_only_the_first_start_and_the_effects_of_faults() {
    let server = |started, at| Exit { started: time(started), at: time(at), restarts: true, ..EXIT };
    let other = |started, at| Exit { node: NodeId(2), ..server(started, at) };
    let idle = |started, at| Exit { has_served: false, ..server(started, at) };
    let recycled = Exit { is_success: true, jobs: JobsDone::Yes, ..idle(0, 13) };
    // The number is the second at which the workload begins.
    for (faults, start, exit, valid) in [
        (&[][..], 2, server(0, 5), Invalid),
        (&[], 0, idle(40, 41), Valid),
        (&[], 50, idle(40, 41), Valid),
        (&[], 2, idle(0, 12), Valid),
        (&[], 2, Exit { at: ms(12_001), ..idle(0, 0) }, Invalid),
        (&[], 2, Exit { jobs: JobsDone::Possibly, ..idle(0, 5) }, Valid),
        (&[], 2, Exit { jobs: JobsDone::Yes, ..idle(0, 5) }, Invalid),
        (&[], 2, recycled.clone(), Valid),
        (&[], 2, Exit { is_success: true, ..server(0, 5) }, Valid),
        (&[], 2, Exit { jobs: JobsDone::No, ..recycled }, Invalid),
        (&[], 2, Exit { restarts: false, ..recycled }, Invalid),
        (&[Kill], 2, server(0, 9), Invalid),
        (&[Kill], 2, other(0, 15), Unknown),
        (&[Kill], 2, Exit { ready_for: SECOND * 6, ..idle(9, 15) }, Unknown),
        (&[Kill], 2, Exit { ready_for: SECOND * 5, ..idle(19, 25) }, Valid),
        (&[Kill], 2, Exit { ready_for: SECOND * 5, ..idle(20, 26) }, Unknown),
        (&[Kill], 2, Exit { ready_for: Duration::ZERO, ..idle(50, 60) }, Valid),
        (&[Kill], 2, other(50, 60), Unknown),
        (&[Kill], 2, other(51, 60), Invalid),
        (&[Kill], 25, other(20, 30), Invalid),
        (&[Kill], 25, other(20, 22), Unknown),
        (&[Kill], 2, server(20, 22), Invalid),
        (&[Kill], 2, idle(20, 22), Valid),
    ] {
        let mut run = record(faults, Some(Symptom::Exit(exit.clone())));
        run.totals.start = time(start);
        for fault in &mut run.faults {
            fault.sets_back = Duration::ZERO;
        }
        assert_eq!(verdict(run, None).valid, valid, "{faults:?}, {start}: {exit:?}");
    }
}

#[test]
fn the_effects_of_a_clock_fault_last_until_the_clock_has_caught_up() {
    for (started, valid) in [(150, Unknown), (151, Invalid)] {
        let exit = Exit { started: time(started), at: time(160), restarts: true, ..EXIT };
        assert_eq!(verdict(exited(&[Clock], exit), None).valid, valid);
    }
}

/// The restart may have repaired a system that would not have recovered from the fault.
#[test]
fn a_restart_right_after_a_standstill_is_inconclusive_unless_it_is_planned() {
    let restart = Exit { restarts: true, has_served: false, ..EXIT };
    let recycled = Exit { is_success: true, jobs: JobsDone::Yes, ..restart };
    for (exit, from, valid) in
        [(restart.clone(), 9_000, Valid), (restart, 9_001, Unknown), (recycled, 9_001, Valid)]
    {
        assert_eq!(verdict(stalled(standstill(from, 1_000), exited(&[Kill], exit)), None).valid, valid);
    }
}

#[test]
fn an_allowed_exit_stays_allowed_on_a_busy_machine() {
    assert_eq!(verdict(stalled(stall(10, 15, 90), exited(&[FullDisk], EXIT)), None).valid, Valid);
}

#[test]
fn a_violation_says_why_a_restart_policy_does_not_cover_it() {
    let explained = "it failed (no fault explains that, so its restart policy does not cover it)";
    for (exit, because) in [
        (EXIT, "it failed"),
        (Exit { restarts: true, ..EXIT }, explained),
        (Exit { restarts: true, signal: Some(SIGSEGV), ..EXIT }, "it failed"),
    ] {
        assert_eq!(verdict(exited(&[], exit), None).checkers[1].anomalies[0].because, because);
    }
}

#[test]
fn only_a_clock_or_a_damaged_file_may_explain_a_missed_timeout() {
    let damaged = |late| Late { damaged: vec![NodeId(1)], ..late };
    for (kind, late, valid, tolerance) in [
        (Kill, timeout(20), Invalid, None),
        (FullDisk, timeout(20), Invalid, None),
        (Clock, timeout(20), Unknown, Some(E::ClockSetBack)),
        // The clock catches up at 120 s. It must have been behind for more than a quarter of the timeout.
        (Clock, Late { from: ms(112_499), ..timeout(112) }, Unknown, Some(E::ClockSetBack)),
        (Clock, Late { from: ms(112_500), ..timeout(112) }, Invalid, None),
        (Clock, outage(1), Invalid, None),
        (BitFlip, timeout(20), Invalid, None),
        (BitFlip, damaged(timeout(20)), Unknown, Some(E::DamagedFile)),
        (BitFlip, Late { damaged: vec![NodeId(2)], ..timeout(20) }, Invalid, None),
        (BitFlip, damaged(outage(1)), Invalid, None),
    ] {
        assert_row(kind, &Symptom::Late(late), valid, tolerance);
    }
    let reference = record(&[Clock], Some(Symptom::Late(timeout(20))));
    assert_eq!(decide(Vec::new(), reference, Guarantees::default(), None).valid, Invalid);
    let mut unread = record(&[Clock], Some(Symptom::Late(timeout(20))));
    unread.faults[0].took_effect = false;
    assert_eq!(verdict(unread, None).valid, Invalid);
}

#[test]
fn a_fault_that_was_never_healed_may_explain_a_missed_timeout_but_no_exit() {
    for (has_failed_heal, symptom, valid) in [
        (true, Symptom::Late(timeout(20)), Unknown),
        (false, Symptom::Late(timeout(20)), Invalid),
        (true, Symptom::Exit(EXIT), Invalid),
    ] {
        let mut run = record(&[custom("maintenance")], Some(symptom));
        run.faults[0].has_failed_heal = has_failed_heal;
        assert_eq!(verdict(run, None).valid, valid);
    }
}

#[test]
fn a_full_disk_without_an_effect_does_not_make_an_exit_valid() {
    for (disks, valid) in [(0, Unknown), (1, Valid)] {
        let coverage = [(FullDisk, disks), (Kill, 1)]
            .map(|(kind, took_effect)| (kind, Coverage { injected: 1, took_effect, ..Coverage::new(kind) }));
        let run = Record { coverage: coverage.into(), ..record(&[FullDisk], Some(Symptom::Exit(EXIT))) };
        assert_eq!(verdict(run, None).valid, valid);
    }
}

#[test]
fn a_tolerated_failure_names_its_fault_and_its_time() {
    let mut run = exited(&[Kill, FullDisk], EXIT);
    run.observations[0].count = 2;
    let expected = ToleratedFailure {
        tolerance: E::FullDisk,
        fault: Some(FullDisk),
        id: Some(FaultId(1)),
        nodes: vec![NodeId(1)],
        from: time(10),
        until: time(15),
        observed: "it failed".to_owned(),
        count: 2,
    };
    assert_eq!(verdict(run, None).tolerated_failures, [expected]);
    let starved = verdict(stalled(stall(20, 50, 60), missed(&[], timeout(20))), None).tolerated_failures;
    assert_eq!((starved[0].fault, starved[0].from, starved[0].until), (None, time(20), time(50)));
}

#[test]
fn a_note_counts_the_allowed_exits_that_no_fault_has_asked_for() {
    let mut run = exited(&[FullDisk], EXIT);
    run.observations.push(Observation { count: 2, ..run.observations[0].clone() });
    let note = format!("it failed (3 times); tolerated as `full-disk`: {}", E::FullDisk.spec().reason);
    assert_eq!(notes(&verdict(run, None), NoteKind::Exits), [note]);
    for run in [exited(&[Stop], STOPPED), exited(&[BitFlip], Exit { has_damage: true, ..EXIT })] {
        assert!(notes(&verdict(run, None), NoteKind::Exits).is_empty());
    }
}
