//! omnipaxos 0.2.4 keeps its log, but loses decided writes if it uses snapshots.

use std::time::Duration;

use libraries::{Omnipaxos, OmnipaxosWithSnapshots};
use rashomon::core::Validity;
use rashomon::simulate;

#[test]
fn survives_crashes_without_snapshots() {
    simulate::<Omnipaxos>().rate(30).seeds(0..20).assert_valid();
}

/// On datagrams, omnipaxos stops making progress under this load, because datagrams overtake each other.
#[test]
fn keeps_up_on_ordered_links() {
    let simulation = simulate::<Omnipaxos>().nodes(3).rate(200).time_limit(Duration::from_secs(4));
    simulation.faults("none").seeds(0..3).assert_valid();
}

/// See `bug-report-omnipaxos.md`.
#[test]
fn a_delta_snapshot_loses_decided_writes() {
    let simulation = simulate::<OmnipaxosWithSnapshots>().rate(30).seeds(0..20);
    let outcome = simulation.shrink_attempts(0).run().unwrap();
    assert_eq!(outcome.validity, Validity::Invalid, "{outcome}");
    assert!(outcome.failures[0].anomaly.contains("linearizable-register"), "{outcome}");
}
