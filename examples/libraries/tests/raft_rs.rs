//! raft-rs passes, and mistakes in the code around it are found.

use libraries::{RaftRs, RaftRsOverDatagrams};
use rashomon::core::Validity;
use rashomon::{Failure, Simulation, simulate};

#[test]
fn survives_crashes() {
    simulate::<RaftRs>().nodes(3).rate(30).seeds(0..20).assert_valid();
}

#[test]
fn survives_reordered_and_duplicated_messages() {
    simulate::<RaftRsOverDatagrams>()
        .nodes(3)
        .rate(30)
        .faults("reorder,duplicate,kill")
        .seeds(0..10)
        .assert_valid();
}

/// The violation of the first seed that has one.
fn violation(simulation: Simulation) -> Failure {
    let simulation = simulation.nodes(3).rate(30).seeds(0..500).jobs(1).shrink_attempts(0);
    let outcome = simulation.run().unwrap();
    assert_eq!(outcome.validity, Validity::Invalid, "{outcome}");
    outcome.failures[0].clone()
}

#[test]
fn a_removed_leader_that_stays_panics_and_the_report_has_its_log() {
    let failure =
        violation(simulate::<RaftRs>().option("removed-leader", "stays").faults("membership,partition"));
    assert!(failure.summary.contains("raft-0.7.0/src/raft.rs:943"), "{failure:?}");
    let report = std::fs::read_to_string(failure.report.unwrap()).unwrap();
    assert!(report.contains("became leader at term"));
}

#[test]
fn a_message_before_its_write_is_found() {
    violation(simulate::<RaftRs>().bug("send-before-persist"));
}

#[test]
fn a_reply_to_the_wrong_client_is_found() {
    violation(simulate::<RaftRs>().bug("reply-by-index"));
}

#[test]
fn a_local_read_is_found() {
    let failure = violation(simulate::<RaftRs>().bug("local-read"));
    assert!(failure.anomaly.contains("linearizable-register"), "{failure:?}");
}

#[test]
fn a_duplicated_proposal_is_found() {
    let failure = violation(simulate::<RaftRsOverDatagrams>().bug("forward"));
    assert!(failure.anomaly.contains("linearizable-register"), "{failure:?}");
}

#[test]
fn a_forgotten_vote_is_found() {
    let failure = violation(simulate::<RaftRsOverDatagrams>().bug("forget-vote"));
    assert!(failure.anomaly.contains("one-leader"), "{failure:?}");
}

#[test]
fn an_unreported_snapshot_is_found() {
    // The bug needs a lost snapshot for a new member, which few seeds cause with their own choice of faults.
    violation(simulate::<RaftRsOverDatagrams>().bug("no-report-snapshot").faults("membership,loss"));
}
