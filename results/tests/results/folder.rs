//! Writes a whole run to disk and reads it back.

use std::fs;
use std::path::Path;

use rashomon_core::{Cause, NodeId, Problem, RoleInfo, Roles, Verdict};
use rashomon_results::{RunFolder, junit};

use crate::sample::{Sample, Wanted, sample};

/// Writes a run as the harness does, except for the verdict, the report and the like.
pub(crate) fn store(out: &Path, sample: &Sample) -> RunFolder {
    let run = RunFolder::create(out, "raft-1").unwrap();
    run.write_plan(&sample.plan).unwrap();
    let mut history = run.history_writer().unwrap();
    for op in sample.history.ops() {
        history.write(op).unwrap();
    }
    history.flush().unwrap();
    let mut schedule = run.schedule_writer().unwrap();
    for entry in &sample.schedule.entries {
        schedule.write(entry).unwrap();
    }
    let node = run.create_node(NodeId(3)).unwrap();
    assert_eq!(node, run.node(NodeId(3)));
    fs::write(run.stderr_file(NodeId(3)), "one\nthread 'main' panicked at src/x.rs:1:\nlast").unwrap();
    run
}

#[test]
fn a_run_comes_back_as_it_was_written() {
    let out = tempfile::tempdir().unwrap();
    let sample = sample(Wanted::default());
    let run = store(out.path(), &sample);
    run.write_network(&sample.network).unwrap();
    run.write_verdict(&sample.verdict).unwrap();
    run.write_junit(&sample.verdict).unwrap();
    let report = run.write_report().unwrap();

    let again = RunFolder::open(&out.path().join("latest")).unwrap();
    assert_eq!(again, run);
    assert_eq!(again.plan().unwrap().unwrap(), sample.plan);
    assert_eq!(again.history().unwrap().unwrap(), sample.history);
    assert_eq!(again.schedule().unwrap().unwrap(), sample.schedule);
    assert_eq!(again.network().unwrap().unwrap(), sample.network);
    assert_eq!(again.verdict().unwrap().unwrap(), sample.verdict);
    let page = fs::read_to_string(report).unwrap();
    assert!(page.contains("panicked at src/x.rs:1:"), "a crash in a node's log is shown");
    assert!(page.contains("<a href=\"nodes/n3/stderr.log\">stderr.log</a>"));
    assert!(!page.contains("nodes/n3/stdout.log"), "a file that does not exist has no link");
    assert!(!page.contains(&out.path().display().to_string()), "no path of this machine");
}

#[test]
fn the_report_shows_the_roles_of_nodes() {
    let out = tempfile::tempdir().unwrap();
    let sample = sample(Wanted::default());
    let run = store(out.path(), &sample);
    let peers = Roles::assign(&[RoleInfo::PEER], &NodeId::first(5)).unwrap();
    assert_eq!(sample.network.clone().with_roles(&peers), sample.network);
    let server = RoleInfo { at_most: 1, ..RoleInfo::new("server", "") };
    let roles = Roles::assign(&[server, RoleInfo::new("holder", "")], &NodeId::first(5)).unwrap();
    run.write_network(&sample.network.with_roles(&roles)).unwrap();
    run.write_verdict(&sample.verdict).unwrap();
    let page = fs::read_to_string(run.write_report().unwrap()).unwrap();
    assert!(page.contains("n1 server, n2-n5 holder"));
    assert!(page.contains(">n5 holder</text>"), "the lanes of the anomaly name the role");
}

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
