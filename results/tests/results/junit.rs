//! A run as `JUnit` XML.

use rashomon_core::{Cause, Problem, Verdict};
use rashomon_results::junit;

use crate::sample::{Wanted, sample};

#[test]
fn the_file_for_continuous_integration() {
    let sample = sample(Wanted::default());
    insta::assert_snapshot!(junit::render("raft-1", &sample.verdict));
}

#[test]
fn unknown_is_an_error_there_and_not_a_failure() {
    let sample = sample(Wanted { stale: false, ..Wanted::default() });
    let mut verdict = sample.verdict.clone();
    verdict.checkers[1] = Verdict::unknown("stats", "out of time");
    verdict.valid = rashomon_core::Validity::Unknown;
    verdict.coverage[0].took_effect = 0;
    verdict.problems.push(Problem::new(Cause::Harness, "n3 crashed: \u{1b}[31m<&>"));
    let text = junit::render("raft-1", &verdict);
    assert!(text.contains("errors=\"3\"") && text.contains("failures=\"0\""), "{text}");
    assert!(text.contains("&lt;&amp;&gt;") && !text.contains('\u{1b}'), "{text}");
}

#[test]
fn junit_has_only_characters_of_xml_and_loses_no_text() {
    let mut verdict = sample(Wanted::default()).verdict;
    verdict.problems.push(Problem::new(Cause::Harness, "\u{1b}[31mred\u{ffff}\u{1b}]0; the rest"));
    let text = junit::render("raft-1", &verdict);
    assert!(text.contains("red\u{fffd}]0; the rest") && !text.contains(['\u{1b}', '\u{ffff}']), "{text}");
}
