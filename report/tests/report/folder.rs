//! Writes a whole run to disk and reads it back.

use std::fs;
use std::path::Path;

use rashomon_core::{NodeId, RoleInfo, Roles};
use rashomon_results::RunFolder;

use crate::sample::{Sample, Wanted, sample};

/// Writes a run as the harness does, except for the verdict, the report and the like.
pub(crate) fn store(out: &Path, sample: &Sample) -> RunFolder {
    let run = RunFolder::create(out, "raft-1").unwrap();
    run.write_plan(&sample.plan).unwrap();
    let mut history = run.history_writer(&rashomon_core::Origin::default()).unwrap();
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
    let report = rashomon_report::write(&run).unwrap();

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
    let page = fs::read_to_string(rashomon_report::write(&run).unwrap()).unwrap();
    assert!(page.contains("n1 server, n2-n5 holder"));
    assert!(page.contains(">n5 holder</text>"), "the lanes of the anomaly name the role");
}
