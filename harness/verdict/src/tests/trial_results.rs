//! The results of trials, and the table of services.

use rashomon_core::FaultKind::Partition;
use rashomon_results::RunFinding;
use rashomon_results::measurement::Recovery;
use rashomon_results::services::{Observed, ServiceCell};
use rashomon_results::trials::TrialStatus::{Failed, NotRun, Passed, Skipped, Unobserved};
use rashomon_results::trials::{TrialResult, TrialStatus};

use super::*;

/// A run with one trial from 9 to 30 s. Its faults hit the service `web`, which recovers after 2 s.
fn one_trial(kinds: &[FaultKind]) -> Facts {
    let mut record = Record { trials: vec![trial("kill web", 9, 30)], ..record(kinds, None) };
    for fault in &mut record.faults {
        fault.services = vec!["web".into()];
    }
    let faults = vec![FaultId(0)];
    record.recoveries =
        vec![Recovery { faults, healed: time(20), recovered: Some(time(22)), until: time(30) }];
    let rules = Rules {
        roles: vec![("web".into(), 1)],
        is_program: true,
        has_clients: true,
        has_named_trials: true,
        ..Rules::default()
    };
    let trial_commands = [("kill web".to_owned(), "rashomon test --only 'kill web'".to_owned())].into();
    Facts { rules, record, trial_commands, ..Facts::default() }
}

fn result(facts: &Facts, findings: &[RunFinding]) -> TrialResult {
    trials::conclude(facts, findings).remove(0)
}

#[track_caller]
fn assert_result(facts: &Facts, status: TrialStatus, summary: &str) {
    let result = result(facts, &[]);
    assert_eq!((result.status, &*result.summary, result.duration), (status, summary, time(21)));
}

fn cells(Facts { record, rules, .. }: &Facts, findings: &[RunFinding]) -> Vec<ServiceCell> {
    services::table(record, rules, &rules.program_roles().unwrap(), findings).cells
}

#[test]
fn a_trial_passes_if_its_fault_took_effect_ended_a_process_or_caused_an_outage() {
    for (kind, took_effect, has_outage, status, summary) in [
        (Partition, true, false, Passed, "no outage, recovered after 2.0 s"),
        (Kill, false, false, Passed, "no outage, recovered after 2.0 s"),
        (Partition, false, true, Passed, "outage 11.0 s, recovered after 2.0 s"),
        (Partition, false, false, Skipped, "no fault took effect"),
    ] {
        let mut facts = one_trial(&[kind]);
        facts.record.faults[0].took_effect = took_effect;
        facts.record.outages.extend(has_outage.then_some(time(10)..time(21)));
        assert_result(&facts, status, summary);
    }
}

#[test]
fn a_trial_says_what_has_noticed_its_fault() {
    for (observed, status, summary) in [
        (Observed::No, Unobserved, "not observed: no request, health check or test noticed it"),
        (
            Observed::ByOwnHealthCheck,
            Passed,
            "recovered after 2.0 s, but only its own health check depends on it",
        ),
        (Observed::ByOthers, Passed, "no outage, recovered after 2.0 s"),
    ] {
        let mut facts = one_trial(&[Kill]);
        facts.record.observed = [("web".into(), observed)].into();
        assert_result(&facts, status, summary);
    }
}

#[test]
fn a_trial_without_a_recovery_is_skipped_and_counts_its_refused_faults() {
    let mut facts = one_trial(&[Kill]);
    facts.record.trials[0].has_passed = false;
    facts.record.trials[0].refused = 2;
    assert_result(&facts, Skipped, "its recovery check came to no result; 2 faults skipped");
}

#[test]
fn a_failed_trial_has_its_command_and_says_if_another_trial_is_a_suspect() {
    let facts = one_trial(&[Kill]);
    for (suspects, summary) in [(&[0][..], "7 is lost"), (&[0, 5], "this or another trial: 7 is lost")] {
        let result = result(&facts, &[finding(suspects)]);
        assert_eq!((result.status, &*result.summary), (Failed, summary));
        assert_eq!(result.command.as_ref(), facts.trial_commands.get("kill web"));
    }
    assert_eq!(result(&facts, &[]).command, None);
}

#[test]
fn a_finding_without_a_window_fails_the_trial_that_has_not_passed() {
    for (has_passed, status) in [(true, Passed), (false, Failed)] {
        let mut facts = one_trial(&[Kill]);
        facts.record.trials[0].has_passed = has_passed;
        assert_eq!(result(&facts, &[RunFinding { blame: None, ..finding(&[]) }]).status, status);
    }
}

#[test]
fn a_finding_without_a_suspect_fails_a_quiet_trial_that_had_begun_and_has_not_passed() {
    for (from, has_passed, status) in [(9, false, Failed), (9, true, Passed), (21, false, Skipped)] {
        let mut facts = one_trial(&[]);
        facts.record.trials =
            vec![trials::TrialSpan { is_quiet: true, has_passed, ..trial("quiet", from, 30) }];
        assert_eq!(result(&facts, &[finding(&[])]).status, status);
    }
}

#[test]
fn a_trial_that_was_not_reached_says_what_would_run_it() {
    for (ended, count, advice) in [
        (Ended::TimeLimit, 0, "a longer --time-limit runs them"),
        (Ended::TimeLimit, 1, "--keep-going runs them"),
        (Ended::Budget, 0, "a longer --budget runs them"),
        (Ended::Interrupted, 0, &Ended::Interrupted.to_string()),
    ] {
        let mut facts = one_trial(&[Kill]);
        facts.record.ended = ended;
        facts.record.remaining_trials = vec!["kill web".into(), "pause web".into()];
        let results = trials::conclude(&facts, &vec![finding(&[0]); count]);
        assert_eq!(results[1..], [TrialResult::new("pause web".into(), NotRun, advice.into())]);
    }
}

#[test]
fn the_table_has_the_outages_of_ordinary_trials() {
    for (is_special, outage) in [(false, Some(time(16))), (true, None)] {
        let mut facts = one_trial(&[Kill]);
        facts.record.outages.push(time(10)..time(26));
        facts.record.trials[0].is_special = is_special;
        assert_eq!(cells(&facts, &[])[0].outage, outage);
    }
}

#[test]
fn an_outage_that_begins_with_the_recovery_or_later_is_not_that_of_the_fault() {
    for (from, outage) in [(21, 5), (22, 0)] {
        let mut facts = one_trial(&[Kill]);
        facts.record.outages.push(time(from)..time(26));
        assert_eq!(cells(&facts, &[])[0].outage, Some(time(outage)));
    }
}

#[test]
fn the_table_leaves_out_overlapping_faults_unless_a_finding_names_them() {
    let repeated = RunFinding { repeated_by: [FaultId(1)].into(), ..finding(&[]) };
    for (findings, expected) in [
        (Vec::new(), &[][..]),
        (vec![finding(&[0])], &[(Kill, Status::Invalid)]),
        (vec![repeated], &[(Partition, Status::Invalid)]),
    ] {
        let cells = cells(&one_trial(&[Kill, Partition]), &findings);
        assert_eq!(cells.iter().map(|cell| (cell.fault, cell.status)).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn the_table_leaves_out_the_faults_of_the_first_start() {
    for (start, count) in [(10, 1), (11, 0)] {
        let mut facts = one_trial(&[Kill]);
        facts.record.totals.start = time(start);
        assert_eq!(cells(&facts, &[]).len(), count);
    }
}
