//! Whether a run has tested enough to be valid.

use rashomon_core::FaultKind::{Membership, Partition, Pause, PowerOff, RollingRestart, SlowDisk, Stop};
use rashomon_results::Overlap;
use rashomon_results::services::Observed;

use super::*;
use crate::recovery::Tally;
use crate::rules::InvariantInfo;

const NEVER_INJECTED: &str = "too little tested: membership was planned and never injected";
const NO_EFFECT: &str = "too little tested: membership was injected once and never took effect";

/// A run with these kinds of fault. The numbers say how often each was injected and took effect.
fn injected(ended: Ended, kinds: &[(FaultKind, u64, u64)]) -> Record {
    let coverage = kinds.iter().map(|&(kind, injected, took_effect)| {
        (kind, Coverage { injected, took_effect, ..Coverage::new(kind) })
    });
    Record { ended, coverage: coverage.collect(), ..record(&[], None) }
}

/// A kill has taken effect. A change of members has not, and was injected this often.
fn without_membership(ended: Ended, times: u64) -> Record {
    injected(ended, &[(Kill, 1, 1), (Membership, times, 0)])
}

fn work(executed: u64, ended: u64) -> Work {
    Work { ended, executed }
}

#[test]
fn one_in_20_operations_and_one_in_20_writes_must_be_executed() {
    for (operations, writes, expected) in [
        (work(50, 1_000), work(5, 100), None),
        (work(50, 1_001), work(5, 100), Some("only 50 of 1001 operations succeeded before the final reads")),
        (work(50, 1_000), work(5, 101), Some("only 5 of 101 writes succeeded")),
    ] {
        let verdict = verdict(Record { operations, writes, ..record(&[], None) }, None);
        assert_eq!(
            problems(&verdict),
            Vec::from_iter(expected.map(|text| format!("too little tested: {text}")))
        );
        assert_eq!(verdict.is_vacuous(), expected.is_some());
    }
}

/// Requests to a system that is down may block until their timeout, so only a few of them fail.
#[test]
fn a_run_must_serve_for_a_tenth_of_its_time_unless_it_executes_20_operations_or_half_of_all() {
    // The run takes 30 s.
    for (served, operations, valid) in [
        (3_000, work(5, 25), Valid),
        (2_999, work(5, 25), Unknown),
        (1_000, work(20, 100), Valid),
        (1_000, work(19, 100), Unknown),
        (1_000, work(5, 10), Valid),
        (1_000, work(5, 11), Unknown),
    ] {
        let mut run = Record { operations, ..record(&[], None) };
        run.totals.served = ms(served);
        assert_eq!(verdict(run, None).valid, valid, "{served} ms, {operations:?}");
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
        (Record::default(), "too little tested: the history is empty"),
        (
            Record { totals: Totals { ok: 0, ..fine().totals }, ..fine() },
            "too little tested: none of 100 ops succeeded",
        ),
        (with_stops(0), "too little tested: stop was planned and never injected"),
        (with_stops(2), "too little tested: stop was injected 2 times and never took effect"),
        (Record { ended: Ended::Interrupted, ..fine() }, "interrupted before its end"),
        (Record { ended: Ended::Failed, ..fine() }, "the harness failed before the end"),
        (Record { ended: Ended::Violation, ..fine() }, "a violation that ended the run was not confirmed"),
    ] {
        let verdict = decide(vec![Verdict::valid("set", "")], run, Guarantees::default(), None);
        assert_eq!((verdict.valid, verdict.summary.as_str()), (Unknown, summary));
    }
    assert_eq!(decide(Vec::new(), fine(), PROGRAM, None).summary, "too little tested: no checker ran");
}

#[test]
fn some_fault_must_have_an_effect_except_in_a_control_run_or_an_exercise() {
    for (guarantees, kills, valid) in [
        (PROGRAM, 0, Unknown),
        (PROGRAM, 1, Valid),
        (Guarantees::default(), 1, Unknown),
        (Guarantees { is_control_run: true, ..PROGRAM }, 0, Valid),
        (Guarantees { may_avoid_faults: true, ..PROGRAM }, 0, Valid),
    ] {
        let run = injected(Ended::TimeLimit, &[(Partition, 1, 0), (Kill, 1, kills)]);
        assert_eq!(verdict_of(guarantees, run).valid, valid, "{guarantees:?}, {kills}");
    }
}

#[test]
fn a_note_says_why_a_fault_had_nothing_to_affect() {
    for (kind, messages, reason) in [
        (Partition, 0, "the nodes never sent each other a message"),
        (Partition, 9, "no message used its links"),
        (Pause, 0, "no request or message needed its nodes"),
    ] {
        let run = injected(Ended::TimeLimit, &[(kind, 1, 0), (Kill, 1, 1)]);
        let verdict = verdict(Record { messages: Some(messages), ..run }, None);
        assert_eq!(notes(&verdict, NoteKind::IdleFault), [format!("{kind} had nothing to affect: {reason}")]);
    }
}

#[test]
fn a_fault_is_idle_only_if_it_was_injected_and_healed() {
    for (times, unfinished, valid) in [(1, 0, Valid), (0, 0, Unknown), (1, 1, Unknown)] {
        let mut run = injected(Ended::TimeLimit, &[(Partition, times, 0), (Kill, 1, 1)]);
        run.coverage.get_mut(&Partition).unwrap().unfinished = unfinished;
        assert_eq!(verdict(run, None).valid, valid, "{times}, {unfinished}");
    }
}

#[test]
fn the_budget_may_leave_out_a_fault_that_the_user_has_not_named() {
    let named =
        |name: &str| Record { missing_kinds: vec![name.to_owned()], ..without_membership(Ended::Budget, 0) };
    for (run, expected) in [
        (without_membership(Ended::TimeLimit, 0), &[NEVER_INJECTED][..]),
        (without_membership(Ended::Budget, 0), &[]),
        (without_membership(Ended::Budget, 1), &[]),
        (named("membership"), &[NEVER_INJECTED]),
        (named("pause"), &[]),
    ] {
        assert_eq!(problems(&verdict(run, None)), expected);
    }
}

#[test]
fn the_time_limit_may_leave_out_the_trial_of_a_fault_that_the_user_has_not_named() {
    let run = |times| Record {
        remaining_trials: vec!["membership".to_owned()],
        ..without_membership(Ended::TimeLimit, times)
    };
    for (run, expected) in [
        (run(0), &[][..]),
        (run(1), &[NO_EFFECT]),
        (Record { missing_kinds: vec!["membership".to_owned()], ..run(0) }, &[NEVER_INJECTED]),
    ] {
        assert_eq!(problems(&verdict(run, None)), expected);
    }
}

#[test]
fn more_time_would_not_help_a_custom_fault_whose_command_fails() {
    for (times, valid) in [(0, Valid), (1, Unknown)] {
        let run = injected(Ended::Budget, &[(Kill, 1, 1), (custom("compact"), times, 0)]);
        assert_eq!(verdict(run, None).valid, valid);
    }
}

#[test]
fn a_budget_that_stalls_have_used_up_must_not_leave_out_a_fault() {
    let busy = "too little tested: the machine was so busy that not all faults fitted into the --budget";
    for (mut run, percent, expected) in [
        (without_membership(Ended::Budget, 0), 49, &[][..]),
        (without_membership(Ended::Budget, 0), 50, &[busy, NEVER_INJECTED]),
        (without_membership(Ended::TimeLimit, 0), 50, &[NEVER_INJECTED]),
        (injected(Ended::Budget, &[(Kill, 1, 1), (Partition, 1, 0)]), 50, &[]),
    ] {
        run.totals.duration = time(30);
        assert_eq!(problems(&verdict(stalled(stall(0, 30, percent), run), None)), expected);
    }
}

#[test]
fn a_fault_of_selected_trials_must_be_injected_but_needs_no_effect() {
    for (is_selection, times, expected) in
        [(true, 1, &[][..]), (true, 0, &[NEVER_INJECTED]), (false, 1, &[NO_EFFECT])]
    {
        let run = without_membership(Ended::TimeLimit, times);
        assert_eq!(problems(&verdict_of(Guarantees { is_selection, ..PROGRAM }, run)), expected);
    }
}

#[test]
fn a_run_that_ends_early_need_not_inject_every_fault() {
    for (ended, times, expected) in [
        (Ended::Violation, 0, &[][..]),
        (Ended::Violation, 1, &[NO_EFFECT]),
        (Ended::Interrupted, 0, &["interrupted before its end"]),
    ] {
        let verdict = decide(vec![lost_write()], without_membership(ended, times), PROGRAM, None);
        assert_eq!(problems(&verdict), expected);
    }
}

/// A system that keeps its data in memory syncs nothing.
#[test]
fn a_slow_disk_needs_no_effect_if_a_power_failure_has_one() {
    for (kinds, count) in [
        (&[(SlowDisk, 1, 0), (PowerOff, 1, 1)][..], 0),
        (&[(SlowDisk, 1, 0), (PowerOff, 1, 0)], 2),
        (&[(SlowDisk, 1, 0), (Kill, 1, 1)], 1),
        (&[(Pause, 1, 0), (PowerOff, 1, 1)], 1),
    ] {
        let verdict = verdict_of(Guarantees::default(), injected(Ended::TimeLimit, kinds));
        assert_eq!(verdict.problems.len(), count, "{kinds:?}");
    }
}

#[test]
fn a_shell_needs_one_request_and_no_effective_fault() {
    for (executed, expected) in [(1, &[][..]), (0, &["too little tested: no request of the shell succeeded"])]
    {
        let run = Record { operations: work(executed, 100), ..without_membership(Ended::Shell, 1) };
        assert_eq!(problems(&verdict(run, None)), expected);
    }
}

#[test]
fn a_run_needs_operations_unless_it_checks_only_invariants() {
    let invariant = InvariantInfo { name: "joined".into(), promise: String::new(), needs_recovery: false };
    for (has_clients, checked, skipped, expected) in [
        (false, 1, 0, &[][..]),
        (false, 1, 1, &[]),
        (false, 0, 1, &["too little tested: the run has no clients, and it skipped every invariant"]),
        (true, 1, 0, &["too little tested: the history is empty"]),
        (true, 0, 1, &["too little tested: the history is empty"]),
    ] {
        let rules = Rules {
            has_clients,
            invariants: vec![invariant.clone(); checked],
            skipped_invariants: vec!["timely".to_owned(); skipped],
            ..Rules::default()
        };
        assert_eq!(problems(&verdict_by(&rules, Record { probes: 1, ..Record::default() })), expected);
    }
}

#[test]
fn a_few_errors_in_the_baseline_are_only_a_note() {
    let note = "1 of 100 requests failed without any fault";
    for (errors, expected) in [(0, &[][..]), (1, &[note])] {
        let verdict = verdict(Record { baseline: Tally { total: 100, errors }, ..record(&[], None) }, None);
        assert_eq!(verdict.valid, Valid);
        assert_eq!(notes(&verdict, NoteKind::Scope), expected);
    }
}

#[test]
fn many_errors_in_the_baseline_suggest_overload_if_most_are_timeouts_and_writes_succeed() {
    let advice = ". Most timed out, so try a lower --rate";
    let line = ". If such errors are normal, add this line to the system file: expected-errors = \"50%\"";
    for (baseline_timeouts, writes, advice) in [(21, 1, advice), (20, 1, line), (21, 0, line)] {
        let baseline = Tally { total: 100, errors: 40 };
        let run = Record { baseline, baseline_timeouts, writes: work(writes, writes), ..record(&[], None) };
        let verdict = verdict(run, None);
        let expected = format!("inconclusive: 40 of 100 requests failed without any fault{advice}");
        assert_eq!(problems(&verdict), [expected]);
        assert!(!verdict.is_vacuous(), "a search would ignore it");
    }
}

#[test]
fn clearly_more_errors_than_the_file_expects_are_inconclusive() {
    for (percent, errors, valid) in [(2, 9, Valid), (2, 10, Unknown), (20, 36, Valid), (20, 37, Unknown)] {
        let rules = Rules { expected_errors: Some(recovery::Share::percent(percent)), ..Rules::default() };
        let run = Record { baseline: Tally { total: 100, errors }, ..record(&[], None) };
        assert_eq!(verdict_by(&rules, run).valid, valid, "{errors} errors, {percent}%");
    }
}

#[test]
fn one_stale_answer_without_a_fault_is_inconclusive() {
    for (errors, valid) in [(0, Valid), (1, Unknown)] {
        let run = Record { stale_answers: Tally { total: 100, errors }, ..record(&[], None) };
        let verdict = verdict(run, None);
        assert_eq!((verdict.valid, verdict.is_vacuous()), (valid, false));
    }
}

#[test]
fn too_few_races_are_only_a_note() {
    for (overlapping, count) in [(19, 1), (20, 0)] {
        let mut run = record(&[], None);
        run.totals.overlap = Some(Overlap { answered: 100, overlapping });
        let verdict = verdict(run, None);
        assert_eq!((verdict.valid, notes(&verdict, NoteKind::FewRaces).len()), (Valid, count));
    }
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
fn a_service_may_hide_a_fault_that_is_no_outage() {
    for (kinds, valid) in
        [(&[FaultKind::Clock][..], Valid), (&[SlowDisk], Valid), (&[SlowDisk, Kill], Unknown)]
    {
        let mut run = record(kinds, None);
        run.observed = [("cache".into(), Observed::No)].into();
        for fault in &mut run.faults {
            fault.services = vec!["cache".into()];
        }
        assert_eq!(verdict(run, None).valid, valid, "{kinds:?}");
    }
}

#[test]
fn any_service_may_hide_a_partition_between_its_own_nodes() {
    for (is_internal, valid) in [(false, Unknown), (true, Valid)] {
        let mut run = record(&[Partition], None);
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
        let verdict = verdict_by(&rules, run);
        assert_eq!(verdict.valid, valid, "{kind}, n{from} to n{to}");
    }
}
