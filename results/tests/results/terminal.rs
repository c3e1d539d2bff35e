//! The text on the terminal.

use std::path::Path;

use rashomon_core::{Cause, FaultKind, Problem, Time, Verdict};
use rashomon_results::terminal::{Shown, Style, render};
use rashomon_results::{Coverage, Ended, Finding, RunVerdict, Shrunk, Size, Totals};

use crate::sample::{Sample, Wanted, sample};

const NARROW: Style = Style { colour: false, width: 80, verbose: false };
const VERBOSE: Style = Style { verbose: true, ..NARROW };

fn styled(sample: &Sample, verdict: &RunVerdict, style: Style) -> String {
    let report = Some(Path::new("runs/raft-20261120T153324Z/report.html"));
    render(
        &Shown { plan: Some(&sample.plan), history: Some(&sample.history), report, ..Shown::new(verdict) },
        style,
    )
}

fn shown(sample: &Sample, verdict: &RunVerdict) -> String {
    styled(sample, verdict, NARROW)
}

#[test]
fn a_verbose_run() {
    let sample = sample(Wanted::default());
    insta::assert_snapshot!(styled(&sample, &sample.verdict, VERBOSE));
}

#[test]
fn an_invalid_run() {
    let sample = sample(Wanted::default());
    insta::assert_snapshot!(shown(&sample, &sample.verdict));
}

#[test]
fn a_valid_run() {
    let sample = sample(Wanted { stale: false, ..Wanted::default() });
    insta::assert_snapshot!(shown(&sample, &sample.verdict));
}

#[test]
fn an_unknown_run() {
    let sample = sample(Wanted { stale: false, ..Wanted::default() });
    let mut checkers = sample.verdict.checkers.clone();
    checkers[0] = Verdict::unknown("linearizable", "out of time after 812,004 configurations");
    checkers[0].unknown.push("key k3: 41 of 112 operations placed; not settled: write 7 (op 812)".into());
    let mut coverage = sample.verdict.coverage.clone();
    coverage.push(Coverage::new(FaultKind::Restart));
    let problems = vec![
        Problem::new(Cause::Harness, "n3 crashed: exit status 101; its last line: thread 'main' panicked"),
        Problem::new(Cause::Vacuous, "too little tested: restart was planned and never injected"),
        Problem::new(Cause::Interrupted, "interrupted before its end"),
    ];
    let verdict = RunVerdict::new(checkers, coverage, problems, sample.verdict.totals, Ended::Interrupted);
    insta::assert_snapshot!(shown(&sample, &verdict));
}

#[test]
fn a_recorded_history_with_nothing_else() {
    let totals = Totals { ops: 2, ok: 2, duration: Time(5_000_000), ..Totals::default() };
    let checkers = vec![Verdict::valid("linearizable", "2 ops on 1 key are linearizable")];
    let verdict = RunVerdict::new(checkers, vec![], vec![], totals, Ended::Recorded);
    let text = render(&Shown::new(&verdict), NARROW);
    insta::assert_snapshot!(text);
}

#[test]
fn colour_adds_nothing_but_colour() {
    let sample = sample(Wanted::default());
    let plain = shown(&sample, &sample.verdict);
    let coloured = styled(&sample, &sample.verdict, Style { colour: true, ..NARROW });
    let mut bare = String::new();
    let mut rest = coloured.as_str();
    while let Some(start) = rest.find('\x1b') {
        bare.push_str(&rest[..start]);
        rest = &rest[start + rest[start..].find('m').unwrap() + 1..];
    }
    bare.push_str(rest);
    // The coloured banner adds a space on each side of the first word.
    assert_eq!(bare.replacen(" INVALID ", "INVALID", 1), plain);
    assert_ne!(coloured, plain);
}

#[test]
fn events_that_are_not_in_the_history_do_no_harm() {
    let sample = sample(Wanted::default());
    let mut verdict = sample.verdict.clone();
    verdict.checkers[0].anomalies[0].events = vec![u64::MAX, 1 << 40];
    assert!(shown(&sample, &verdict).contains("stale-read"));
}

#[test]
fn every_fault_of_a_shrunk_run_is_needed() {
    let sample = sample(Wanted::default());
    let mut verdict = sample.verdict.clone();
    verdict.coverage[0].took_effect = 0;
    verdict.problems = vec![Problem::new(
        Cause::Vacuous,
        "too little tested: partition was injected once and never took effect",
    )];
    let shrunk = |unfinished| Shrunk {
        finding: Finding { checker: "linearizable".into(), anomaly: "stale-read".into() },
        seed: 1,
        command: String::new(),
        before: Size::default(),
        after: Size::default(),
        attempts: 1,
        took_ms: 1,
        unfinished,
    };
    let text = |shrunk: &Shrunk| render(&Shown { shrunk: Some(shrunk), ..Shown::new(&verdict) }, VERBOSE);
    let (minimal, unfinished) = (text(&shrunk(false)), text(&shrunk(true)));
    assert!(
        minimal.contains("0  needed for the failure\n") && !minimal.contains("too little tested"),
        "{minimal}"
    );
    assert!(!unfinished.contains("needed"), "{unfinished}");
}
