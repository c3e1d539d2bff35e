//! Tables of observations and faults, each with the expected verdict.

use std::time::Duration;

use libc::{SIGABRT, SIGILL, SIGINT, SIGKILL, SIGSEGV, SIGTERM};
use rashomon_core::FaultKind::{
    self, BitFlip, Clock, FsyncError, FullDisk, Kill, KillChild, Membership, Partition, RollingRestart, Stop,
};
use rashomon_core::Validity::{Invalid, Unknown, Valid};
use rashomon_core::{
    Class, FaultId, JobsDone, NodeId, ProcessExit as Exit, Stall, Time, ToleranceRule, ToleranceRule as E,
    Validity, Verdict,
};
use rashomon_results::services::Observed;
use rashomon_results::{Coverage, Ended, RunVerdict, Totals};

use super::*;
use crate::Failure;

const PROGRAM: Guarantees = Guarantees {
    is_black_box: true,
    may_avoid_faults: false,
    is_control_run: false,
    is_selection: false,
    availability: None,
    recovery_time: Duration::from_secs(30),
};
const SECOND: Duration = Duration::from_secs(1);

const fn time(seconds: u64) -> Time {
    Time(seconds * 1_000_000_000)
}

/// A node that was serving exits with a status, during the fault.
const EXIT: Exit = Exit {
    node: NodeId(1),
    started: time(0),
    at: time(15),
    signal: None,
    ready_for: SECOND,
    is_success: false,
    has_served: true,
    jobs: JobsDone::No,
    has_failed_sync: false,
    has_damage: false,
    stop_request: None,
    last_outside: None,
    restarts: false,
    is_outside_policy: false,
};
const STOPPED: Exit = Exit { stop_request: Some((FaultId(0), SIGINT)), ..EXIT };
const LEFT: Exit = Exit { last_outside: Some(time(15)), ..EXIT };
const REFUSED: Exit = Exit { has_damage: true, has_served: false, ..EXIT };

/// No recovery in 30 s, which begin at `from`.
fn timeout(from: u64) -> Late {
    Late {
        other_cause: None,
        samples: None,
        deadline: DeadlineKind::Timeout(SECOND * 30),
        from: time(from),
        until: time(from + 30),
        damaged: Vec::new(),
        may_refuse: false,
        is_intermittent: false,
    }
}

/// A run with faults at n1 from 10 to 20 s. Healing a clock sets it back by 100 s.
fn record(kinds: &[FaultKind], symptom: Option<Symptom>) -> Record {
    let fault = |(kind, id): (&FaultKind, u32)| InjectedFault {
        id: FaultId(id),
        nodes: vec![NodeId(1)],
        until: time(20),
        sets_back: SECOND * 100,
        ..InjectedFault::new(*kind, time(10))
    };
    let anomaly = Failure::new(Class::Crash, "failure", "it failed").anomaly;
    let observation =
        symptom.map(|symptom| Observation { check: "recovery".to_owned(), symptom, anomaly, count: 1 });
    Record {
        faults: kinds.iter().zip(0..).map(fault).collect(),
        observations: observation.into_iter().collect(),
        totals: Totals { ops: 100, ok: 100, served: time(30), tested: time(30), ..Totals::default() },
        ..Record::new([].into())
    }
}

fn decide(
    checkers: Vec<Verdict>,
    record: Record,
    guarantees: Guarantees,
    control_run: Option<&RunVerdict>,
) -> RunVerdict {
    let rules = Rules { guarantees, ..Rules::default() };
    judge::decide(checkers, record, &rules, control_run)
}

fn verdict(record: Record, control_run: Option<&RunVerdict>) -> RunVerdict {
    decide(vec![Verdict::valid("set", "")], record, PROGRAM, control_run)
}

fn lost_write() -> Verdict {
    Verdict::invalid("set", "", vec![Failure::new(Class::Safety, "lost", "").anomaly])
}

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
fn exits() {
    for (kind, exit, valid, tolerance) in [
        (Kill, EXIT, Invalid, None),
        (Kill, Exit { restarts: true, ..EXIT }, Valid, Some(E::RestartPolicy)),
        (Stop, EXIT, Invalid, None),
        (Stop, STOPPED, Valid, Some(E::AskedToStop)),
        (Stop, Exit { signal: Some(SIGINT), ..STOPPED }, Valid, Some(E::AskedToStop)),
        (RollingRestart, Exit { signal: Some(SIGTERM), ..STOPPED }, Valid, Some(E::AskedToStop)),
        (Stop, Exit { signal: Some(SIGABRT), ..STOPPED }, Invalid, None),
        (Stop, Exit { signal: Some(SIGKILL), ..STOPPED }, Invalid, None),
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
        for fatal in [SIGSEGV, SIGILL] {
            assert_row(kind, &Symptom::Exit(Exit { signal: Some(fatal), ..exit }), Invalid, None);
        }
        assert_row(kind, &Symptom::Exit(exit), valid, tolerance);
    }
}

#[test]
fn a_restart_policy_covers_only_the_first_start_and_the_effects_of_faults() {
    let server = |started, at| Exit { started: time(started), at: time(at), restarts: true, ..EXIT };
    let idle = |started, at| Exit { has_served: false, ..server(started, at) };
    let recycled = Exit { is_success: true, jobs: JobsDone::Yes, ..idle(0, 13) };
    // The number is the second at which the workload begins.
    for (faults, start, exit, valid) in [
        (&[][..], 2, server(0, 5), Invalid),
        (&[], 0, idle(40, 41), Valid),
        (&[], 50, idle(40, 41), Valid),
        (&[], 2, idle(0, 12), Valid),
        (&[], 2, idle(0, 13), Invalid),
        (&[], 2, Exit { jobs: JobsDone::Possibly, ..idle(0, 5) }, Valid),
        (&[], 2, Exit { jobs: JobsDone::Yes, ..idle(0, 5) }, Invalid),
        (&[], 2, recycled.clone(), Valid),
        (&[], 2, Exit { jobs: JobsDone::No, ..recycled }, Invalid),
        (&[], 2, Exit { restarts: false, ..recycled }, Invalid),
        (&[Kill], 2, server(0, 9), Invalid),
        (&[Kill], 2, Exit { node: NodeId(2), ..server(0, 500) }, Valid),
        (&[Kill], 2, server(50, 60), Valid),
        (&[Kill], 2, server(51, 60), Invalid),
        (&[Kill], 25, server(20, 30), Invalid),
    ] {
        let mut run = record(faults, Some(Symptom::Exit(exit.clone())));
        run.totals.start = time(start);
        for fault in &mut run.faults {
            fault.sets_back = Duration::ZERO;
        }
        assert_eq!(verdict(run, None).valid, valid, "{faults:?}, {start}: {exit:?}");
    }
}

/// An outage of 6 s, which exceeds this limit.
fn outage(limit: u32) -> Late {
    Late { deadline: DeadlineKind::Limit { measured: SECOND * 6, limit: SECOND * limit }, ..timeout(20) }
}

/// A stall that takes this percentage of the time between two seconds.
fn stall(from: u64, until: u64, percent: u32) -> Stall {
    Stall::new(time(from)..time(until), time(until).since(time(from)) * percent / 100)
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
fn a_control_run_has_no_excuse_if_its_baseline_has_passed_on_the_same_busy_machine() {
    let control = Guarantees { is_control_run: true, ..PROGRAM };
    for (guarantees, busy_from, incident, valid) in [
        (PROGRAM, 0, None, Unknown),
        (control, 0, None, Invalid),
        (control, 4, None, Unknown),
        (control, 0, Some((time(4), Incident::StalledBaseline)), Unknown),
    ] {
        let mut run = record(&[Kill], Some(Symptom::Late(timeout(20))));
        run.totals.start = time(5);
        run.baseline.total = 100;
        run.stalls.add(stall(busy_from, 50, 90));
        run.incidents.extend(incident);
        assert_eq!(decide(vec![Verdict::valid("set", "")], run, guarantees, None).valid, valid);
    }
}

#[test]
fn a_known_crash_of_the_control_run_confirms_no_other_exit() {
    for (because, is_confirmed) in [("it failed", true), ("its log is corrupt", false)] {
        let mut control = record(&[Kill], Some(Symptom::Exit(EXIT)));
        control.observations[0].anomaly.because = because.to_owned();
        let control = RunVerdict { status: rashomon_results::Status::Known, ..verdict(control, None) };
        let mut run = record(&[Kill], Some(Symptom::Exit(EXIT)));
        run.stalls.add(stall(2, 4, 100));
        assert_eq!(verdict(run, Some(&control)).tolerated_failures.is_empty(), is_confirmed, "{because}");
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
fn a_provisional_anomaly_needs_final_reads_and_time_to_settle() {
    let names = |anomalies: &[&str], run: Record| {
        let anomalies = anomalies.iter().map(|name| Failure::new(Class::Safety, name, "").anomaly).collect();
        let row = decide(vec![Verdict::invalid("set", "", anomalies)], run, PROGRAM, None).checkers.remove(0);
        assert_eq!(row.valid == Unknown, row.anomalies.is_empty());
        row.anomalies.into_iter().map(|anomaly| anomaly.name).collect::<Vec<_>>().join(", ")
    };
    let complete = || record(&[], None);
    let cut_short = || Record { lacks_final_reads: true, ..complete() };
    let settled = |percent| Record {
        settling: Some(time(20)..time(30)),
        stalls: vec![stall(20, 30, percent)].into(),
        ..complete()
    };
    assert_eq!(names(&["lost-element"], complete()), "lost-element");
    assert_eq!(names(&["lost-element"], cut_short()), "");
    assert_eq!(names(&["lost-element", "duplicate-element"], cut_short()), "duplicate-element");
    assert_eq!(names(&["lost-element"], settled(40)), "lost-element");
    assert_eq!(names(&["lost-element"], settled(60)), "");
    assert_eq!(names(&["duplicate-element"], settled(60)), "duplicate-element");
}

#[test]
fn after_stalls_only_a_single_node_without_lag_has_lost_a_key() {
    for (nodes, settle, anomaly, valid) in [
        (1, Duration::ZERO, "lost-record", Invalid),
        (2, Duration::ZERO, "lost-record", Unknown),
        (1, SECOND, "lost-record", Unknown),
        (1, Duration::ZERO, "unfinished-job", Unknown),
    ] {
        let row = Verdict::invalid("records", "", vec![Failure::new(Class::Safety, anomaly, "").anomaly]);
        let stalls = vec![stall(20, 30, 60)].into();
        let run = Record { settling: Some(time(20)..time(30)), stalls, ..record(&[], None) };
        let rules = Rules {
            guarantees: PROGRAM,
            roles: vec![("node".to_owned(), nodes)],
            settle,
            ..Rules::default()
        };
        assert_eq!(judge::decide(vec![row], run, &rules, None).valid, valid);
    }
}

#[test]
fn an_unknown_verdict_shows_its_provisional_anomalies() {
    let lost = Failure::new(Class::Safety, "lost-element", "7 is missing").anomaly;
    let row = Verdict::invalid("set", "", vec![lost; 2])
        .with_stat("anomalies", serde_json::json!({"lost-element": 50}));
    let verdict = decide(vec![row], Record { lacks_final_reads: true, ..record(&[], None) }, PROGRAM, None);
    assert_eq!(verdict.valid, Unknown);
    assert_eq!(verdict.checkers[0].unknown[1..], ["provisional: 50 lost-element: 7 is missing"]);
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
fn missed_deadlines() {
    let damaged = |late| Late { damaged: vec![NodeId(1)], ..late };
    for (kind, late, valid, tolerance) in [
        (Kill, timeout(20), Invalid, None),
        (FullDisk, timeout(20), Invalid, None),
        (Clock, timeout(20), Unknown, Some(E::ClockSetBack)),
        (Clock, timeout(115), Invalid, None),
        (Clock, outage(1), Invalid, None),
        (BitFlip, timeout(20), Invalid, None),
        (BitFlip, damaged(timeout(20)), Unknown, Some(E::DamagedFile)),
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
fn control_runs() {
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
fn too_little_work() {
    let work = |executed, ended| Work { ended, executed };
    for (operations, writes, served, valid) in [
        (work(50, 98), work(20, 40), 15, Valid),
        (work(2, 98), work(2, 30), 15, Unknown),
        (work(100, 200), work(2, 98), 30, Unknown),
        (work(5, 25), work(2, 12), 1, Unknown),
        (work(15, 15), work(7, 7), 0, Valid),
    ] {
        let mut run = Record { operations, writes, ..record(&[], None) };
        run.totals.served = time(served);
        assert_eq!(verdict(run, None).valid, valid, "{operations:?}, {writes:?}");
    }
}

#[test]
fn some_fault_must_have_an_effect() {
    for (kills, valid) in [(0, Unknown), (1, Valid)] {
        let coverage = [(Partition, 0), (Kill, kills)]
            .map(|(kind, took_effect)| (kind, Coverage { injected: 1, took_effect, ..Coverage::new(kind) }));
        assert_eq!(verdict(Record { coverage: coverage.into(), ..record(&[], None) }, None).valid, valid);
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
fn each_shortcoming_makes_a_run_unknown_and_is_named() {
    let fine = || record(&[], None);
    let with_stops = |injected| Record {
        coverage: [(Stop, Coverage { injected, ..Coverage::new(Stop) })].into(),
        ..fine()
    };
    for (run, summary) in [
        (Record::default(), "vacuous: the history is empty"),
        (
            Record { totals: Totals { ok: 0, ..fine().totals }, ..fine() },
            "vacuous: none of 100 ops succeeded",
        ),
        (with_stops(0), "vacuous: stop was requested and never injected"),
        (with_stops(2), "vacuous: stop was injected 2 times and never took effect"),
        (Record { ended: Ended::Interrupted, ..fine() }, "interrupted before its end"),
    ] {
        let verdict = decide(vec![Verdict::valid("set", "")], run, Guarantees::default(), None);
        assert_eq!((verdict.valid, verdict.summary.as_str()), (Unknown, summary));
    }
    assert_eq!(decide(Vec::new(), fine(), PROGRAM, None).summary, "vacuous: no checker ran");
}

#[test]
fn some_fault_must_hit_a_service_that_is_observed() {
    for (second, valid) in [("cache", Unknown), ("db", Valid)] {
        let mut run = record(&[Kill, Kill], None);
        run.observed = [("cache".into(), Observed::No), ("db".into(), Observed::ByOthers)].into();
        run.faults[0].services = vec!["cache".into()];
        run.faults[1].services = vec![second.into()];
        assert_eq!(verdict(run, None).valid, valid);
    }
}

#[test]
fn any_service_may_hide_a_partition_between_its_own_nodes() {
    for (is_internal, valid) in [(false, Unknown), (true, Valid)] {
        let mut run = record(&[FaultKind::Partition], None);
        run.observed = [("cache".into(), Observed::No)].into();
        run.faults[0].services = vec!["cache".into()];
        run.faults[0].is_internal = is_internal;
        assert_eq!(verdict(run, None).valid, valid);
    }
}

#[test]
fn only_a_service_that_others_connect_to_may_hide_a_fault() {
    let rules = Rules {
        guarantees: PROGRAM,
        is_program: true,
        roles: vec![("cache".into(), 2), ("api".into(), 1)],
        ..Rules::default()
    };
    // Each fault hits n1, the first of the two caches.
    for (kind, from, to, valid) in [
        (Kill, 3, 2, Valid),
        (Kill, 3, 1, Unknown),
        (Kill, 1, 2, Unknown),
        (RollingRestart, 3, 1, Valid),
        (RollingRestart, 1, 2, Unknown),
    ] {
        let mut run = record(&[kind], None);
        run.observed = [("cache".into(), Observed::No), ("api".into(), Observed::ByOthers)].into();
        run.faults[0].services = vec!["cache".into()];
        run.faults[0].nodes = vec![NodeId(1)];
        run.connections = vec![(rashomon_core::Link { from: NodeId(from), to: NodeId(to) }, 80)];
        let verdict = judge::decide(vec![Verdict::valid("set", "")], run, &rules, None);
        assert_eq!(verdict.valid, valid, "{kind}, n{from} to n{to}");
    }
}

#[test]
fn the_table_has_the_outages_of_ordinary_trials() {
    let rules =
        Rules { roles: vec![("web".into(), 1)], is_program: true, has_clients: true, ..Rules::default() };
    let outage = |is_special| {
        let mut run = record(&[Kill], None);
        run.faults[0].services = vec!["web".into()];
        run.outages.push(time(10)..time(26));
        let (name, from, until) = (String::new(), time(9), time(30));
        let span = crate::trials::TrialSpan {
            name,
            is_quiet: false,
            is_special,
            from,
            until,
            has_passed: true,
            refused: 0,
        };
        run.trials.push(span);
        crate::services::table(&run, &rules, &rules.program_roles().unwrap(), &[]).cells[0].outage
    };
    assert_eq!([false, true].map(outage), [Some(time(16)), None]);
}
