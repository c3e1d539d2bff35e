//! An old value is a lag, a stuck replica or a loss of data, and each needs an entry of its own.

use super::*;

#[test]
fn an_entry_for_lag_accepts_no_loss() {
    let lag = entry("stale-read lost-write lost-update", None, None);
    let loss = entry("stale-read lost-write lost-update data-loss", None, None);
    let status = |last_read: &str, entry: &KnownEntry| {
        checked(REGISTER, &format!("{STALE}; {FINAL_READS} a read {last_read}"), entry).status
    };
    assert_eq!(status("2", &lag), Status::Known);
    assert_eq!(status("1", &lag), Status::Invalid);
    assert_eq!(status("1", &loss), Status::Known);
}

#[test]
fn an_entry_for_a_stuck_replica_accepts_no_loss() {
    let stuck = entry("stale-read lost-write lost-update stuck-replica", None, None);
    for (at_n2, status) in [(2, Status::Known), (1, Status::Invalid)] {
        let mut ops = history(&format!("{STALE}; 90 a read 1; 91 a read {at_n2}")).ops().to_vec();
        ops.iter_mut().rev().take(2).for_each(|op| op.node = Some("n2".into()));
        let (history, log) = (History::new(ops).unwrap(), Log(&[]));
        let verdict = triage(vec![log.check(REGISTER, &history)], &history, &stuck, &log);
        assert_eq!(verdict.status, status);
    }
}

#[test]
fn an_old_value_is_lost_unless_another_node_has_the_write() {
    let ops = history(&format!("{STALE}; 90 a read 1; 91 a read 1")).ops().to_vec();
    for first_reader in ["n1", "n2"] {
        let mut ops = ops.clone();
        let final_reads = ops.len() as u64 - 4..ops.len() as u64;
        ops.iter_mut().rev().skip(2).take(2).for_each(|op| op.node = Some(first_reader.into()));
        let written = ops.iter().rfind(|op| op.f == "write").unwrap().time;
        // Only the second final read is late enough to rule out a lag.
        let max_lag = ops[ops.len() - 4].time.since(written);
        let history = History::new(ops).unwrap();
        let row = Log(&[]).check(REGISTER, &history);
        let witnesses = witnesses::Witnesses::new(&row, &history);
        assert_eq!(witnesses.lasting_old_value(&row.anomalies[0], &final_reads, max_lag), Some(false));
    }
}

#[test]
fn a_finding_keeps_a_key_if_its_old_value_lasts_or_an_entry_accepts_it() {
    let keys = |last_read: &str, names: &str| {
        let text = format!("{STALE}; {FINAL_READS} a read {last_read}");
        checked(REGISTER, &text, &entry(names, None, None)).findings.remove(0).keys
    };
    let (lag, loss) = (keys("2", "other"), keys("1", "other"));
    assert!(!lag.is_empty() && lag.is_subset(&loss) && lag != loss, "{lag:?} {loss:?}");
    assert_eq!(keys("1", "stale-read lost-write lost-update data-loss crash"), loss);
}

const LAG: &str = "stale-read, lost-write or lost-update";
const LOSS: &str = "stale-read, lost-write, lost-update or data-loss";
const STUCK: &str = "stale-read, lost-write, lost-update or stuck-replica";

#[test]
fn a_replica_may_lag_for_a_second_or_for_the_settle_time() {
    for (settle, read, symptom) in [(0, "90", LAG), (0, "90.001", LOSS), (5, "94", LAG), (5, "94.001", LOSS)]
    {
        let history = history(&format!("1 a write 1; 89 a write 2; {read} a read 1"));
        let finding = Triage { settle: Duration::from_secs(settle), ..run(&history) }.checked_by(REGISTER);
        assert_eq!(finding.symptom, symptom, "{settle} {read}");
        assert_eq!(finding.effect.ends_with(". The final reads still found the old value"), symptom == LOSS);
    }
}

#[test]
fn only_a_final_read_shows_that_another_node_has_the_write() {
    for (reads, symptom) in [("90 a read 1; 91 a read 2 n2", STUCK), ("80 a read 2 n2; 90 a read 1", LOSS)] {
        let history = history(&format!("1 a write 1; 2 a cas [1,2]; 3 a read 1; {reads}"));
        assert_eq!(run(&history).checked_by(REGISTER).symptom, symptom, "{reads}");
    }
}

#[test]
fn a_key_that_is_written_once_is_lost_unless_a_final_read_at_another_node_finds_it() {
    for (reads, nodes, symptom) in [
        ("90 a read 1 n2 final; 91 a read null final", 2, "stuck-replica"),
        ("90 a read null n2 final; 91 a read null final", 2, "data-loss"),
        ("80 a read 1 n2; 91 a read null final", 2, "data-loss"),
        ("90 a read 1 final; 91 a read null final", 1, "data-loss"),
        ("91 a read 7 final", 2, "wrong-value"),
    ] {
        let history = history(&format!("2 a write 1; {reads}"));
        let finding = Triage { nodes: NodeId::first(nodes), ..run(&history) }.checked_by("write-once");
        assert_eq!(finding.symptom, symptom, "{reads}");
        assert!(!finding.effect.contains("old value"), "{}", finding.effect);
    }
}

/// After the kill, both keys have an old value. That of `a` is overwritten, and that of `b` stays.
const LAG_AND_LOSS: &str = "1 a write 1; 1 b write 1; 19 a write 2; 19 b write 2; 21 a read 1; 21 b read 1; \
                            22 a write 3; 90 a read 3; 90 b read 1";

#[test]
fn a_loss_and_an_overwritten_old_value_after_the_same_fault_are_one_finding() {
    let anomalies = vec![citing("stale-read", &[4, 8]), citing("stale-read", &[6, 10])];
    assert_eq!(run(&history(LAG_AND_LOSS)).finding_of(REGISTER, anomalies).symptom, LOSS);
}

#[test]
fn a_known_lag_of_one_key_hides_no_loss_of_another() {
    let verdict = checked(REGISTER, LAG_AND_LOSS, &entry("stale-read lost-write lost-update", None, None));
    assert_eq!((verdict.status, &*verdict.findings[0].symptom), (Status::Invalid, LOSS));
}
