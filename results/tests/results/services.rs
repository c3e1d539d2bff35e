//! The typical verdicts on a project with several services.

use std::path::Path;

use rashomon_core::{Anomaly, Class, FaultId, FaultKind, Time, Verdict};
use rashomon_results::services::{Observed, ServiceCell};
use rashomon_results::terminal::{Shown, Style, render, render_suite};
use rashomon_results::trials::{TrialResult, TrialStatus};
use rashomon_results::{
    Blame, Case, Coverage, Ended, Note, NoteKind, RunFinding, RunInfo, RunVerdict, SearchSpace, Status,
    Suite, Totals, markdown,
};
use serde_json::json;

/// A run in which each service was killed, the database last.
fn verdict(recovery: Verdict) -> RunVerdict {
    let rows = vec![Verdict::valid("stats", "380 of 400 ops were ok"), recovery];
    let coverage = vec![Coverage { injected: 4, took_effect: 2, ..Coverage::new(FaultKind::Kill) }];
    let totals = Totals { ops: 400, ok: 380, fail: 20, ..Totals::default() };
    let mut verdict = RunVerdict::new(rows, coverage, Vec::new(), totals, Ended::FaultsDone);
    verdict.info =
        RunInfo { system: Some("shop".into()), run: Some("runs/shop".into()), ..RunInfo::default() };
    for (service, observed, status) in [
        ("api", Observed::ByOthers, TrialStatus::Passed),
        ("mail", Observed::No, TrialStatus::Unobserved),
        ("worker", Observed::ByOwnHealthCheck, TrialStatus::Passed),
        ("db", Observed::ByOthers, TrialStatus::Passed),
    ] {
        verdict.services.observed.insert(service.into(), observed);
        verdict.services.add(ServiceCell {
            service: service.into(),
            fault: FaultKind::Kill,
            tries: 1,
            took_effect: true,
            outage: Some(Time(if observed == Observed::ByOthers { 2_100_000_000 } else { 0 })),
            recovery: Some(Time(800_000_000)),
            status: Status::Valid,
        });
        verdict.trials.push(TrialResult::new(format!("kill {service}"), status, String::new()));
    }
    verdict.notes = vec![
        Note::new(NoteKind::Scope, "clients sent `GET http://api:80/` (status 200, title \"Shop\")".into()),
        Note::new(NoteKind::Reached, "reached: 0 failovers, 4 restarts".into()),
    ];
    verdict
}

fn green() -> RunVerdict {
    verdict(Verdict::valid("recovery", "every node runs; 2 final reads succeeded"))
}

fn red() -> RunVerdict {
    let mut evidence =
        vec!["error:   api: GET /: status 500".to_owned(), "the end of the log of api:".to_owned()];
    evidence.extend((0..40).map(|number| format!("  request {number} failed")));
    let anomaly = Anomaly {
        name: "slow-recovery".into(),
        key: None,
        events: Vec::new(),
        evidence,
        because: "the system did not recover within 90s (`recovery-timeout`)".into(),
        details: [("seen_at".to_owned(), json!("n1"))].into_iter().collect(),
    };
    let mut verdict =
        verdict(Verdict { class: Class::Liveness, ..Verdict::invalid("recovery", "", vec![anomaly]) });
    verdict.services.cells[3].status = Status::Invalid;
    verdict.services.faults.insert(FaultKind::Pause);
    verdict.trials[3].status = TrialStatus::Failed;
    verdict.trials[3].command = Some("rashomon test compose.yaml --seed 7 --only 'kill db'".into());
    verdict.trials.push(TrialResult::new(
        "pause db".into(),
        TrialStatus::NotRun,
        "--keep-going runs them".into(),
    ));
    verdict.trials.iter_mut().find(|trial| trial.command.is_some()).unwrap().faults = vec![FaultId(1)];
    verdict.findings.push(RunFinding {
        blame: Some(Blame {
            mix: rashomon_core::generator::Mix::default(),
            from: Time(1),
            until: Time(2),
            suspects: vec![FaultId(1)],
            is_guess: false,
            held: Vec::new(),
        }),
        sentence: "after `kill db` (back after 2.4 s), `GET /` never succeeded again".into(),
        new_lines: vec![
            "api: OperationalError: Lost connection (526 times after the fault had ended)".into(),
        ],
        checkers: ["recovery".to_owned()].into(),
        entry: Some("[[known]]\nanomaly = \"slow-recovery\"\nfault = \"kill\"\nreason = \"TODO\"\n".into()),
        ..RunFinding::default()
    });
    verdict
}

fn test(verdict: &RunVerdict) -> String {
    let plan = json!({"system": "compose.yaml", "seed": 7, "command": "rashomon test compose.yaml --seed 7"});
    let report = Some(Path::new("runs/shop/report.html"));
    render(&Shown { plan: Some(&plan), report, ..Shown::new(verdict) }, Style::default())
}

fn search(verdict: &RunVerdict) -> Suite {
    let faults = [FaultKind::Kill, FaultKind::Clock].into();
    let space = SearchSpace { system: "shop".into(), faults, ..SearchSpace::default() };
    let suite =
        Suite::new("explore shop", RunInfo::default(), 1, vec![Case::new("seed 7", verdict)], Vec::new());
    Suite { notes: verdict.notes.clone(), ..suite.with_spaces(vec![space]) }
}

#[test]
fn a_green_test() {
    insta::assert_snapshot!(test(&green()));
}

#[test]
fn a_red_test() {
    insta::assert_snapshot!(test(&red()));
}

#[test]
fn a_green_search() {
    let suite = search(&green());
    insta::assert_snapshot!(render_suite(&suite, None, Style::default()));
    insta::assert_snapshot!("the_summary_of_a_job", markdown::render(&suite));
}

#[test]
fn a_red_search() {
    let mut verdict = red();
    verdict.trials.pop();
    let plan = json!({});
    let example = Shown { plan: Some(&plan), ..Shown::new(&verdict) };
    insta::assert_snapshot!(render_suite(&search(&verdict), Some(&example), Style::default()));
}

#[test]
fn one_trial_is_repeated_only_if_it_has_all_suspects() {
    for (suspects, is_alone) in [(vec![1], true), (vec![1, 2], false), (vec![], false)] {
        let mut verdict = red();
        verdict.findings[0].blame.as_mut().unwrap().suspects = suspects.into_iter().map(FaultId).collect();
        assert_eq!(test(&verdict).contains("--only"), is_alone);
    }
}
