//! Separates *firm* anomalies from *provisional* ones.
//!
//! More time or a later read can undo a provisional anomaly: a lost element may only be late. So it counts
//! only after the final reads. A firm anomaly, such as a duplicate, is certain in any prefix of a history.

use std::collections::BTreeSet;

use rashomon_checkers::custom::MODEL;
use rashomon_checkers::registry::{find, is_builtin};
use rashomon_core::{Anomaly, Cause, Class, Validity, Value, Verdict};

use crate::{Observation, Record, Rules, Symptom, starvation};

/// The final reads report these only after they have waited for the missing key.
const AWAITED_LOSSES: [&str; 3] = ["lost-write", "lost-record", "lost-element"];
/// The checkers of locks that end with the process of their node.
const EPHEMERAL_LOCKS: [&str; 2] = ["ephemeral-mutex", "ephemeral-fenced-mutex"];

/// Whether this checker's anomaly of that name may be undone.
fn is_provisional(row: &Verdict, anomaly: &str) -> bool {
    match find(&row.checker).filter(|_| is_builtin(&row.checker)) {
        Some(entry) => row.class == Class::Liveness || entry.provisional.contains(&anomaly),
        // A model is checked for linearizability. The user's other checks may expect the final reads.
        None => row.checker != MODEL,
    }
}

/// The result of a checker on a history without final reads. It is unknown if all anomalies are provisional.
pub fn firm_part(mut row: Verdict) -> Verdict {
    let (provisional, firm): (Vec<_>, Vec<_>) =
        row.anomalies.iter().cloned().partition(|anomaly| is_provisional(&row, &anomaly.name));
    let Some(dropped) = provisional.first().filter(|_| row.valid == Validity::Invalid) else { return row };
    let Some(first) = firm.first() else {
        let reason =
            format!("the run ended before its final reads, which might have undone {}", dropped.name);
        return undecided(&row, Cause::Inconclusive, &reason);
    };
    row.summary = format!("{}: {}", first.name, first.because);
    if let Some(counts) = row.stats.get_mut("anomalies").and_then(Value::as_object_mut) {
        counts.retain(|name, _| provisional.iter().all(|anomaly| anomaly.name != *name));
    }
    Verdict { anomalies: firm, ..row }
}

/// The result of a checker, without the anomalies that the end of this run does not prove.
pub(crate) fn proven_part(row: Verdict, rules: &Rules, record: &Record) -> Verdict {
    if may_have_ended_with_node(&row, record) {
        let reason = format!(
            "a node exited by itself and so ended its locks, which may explain {}",
            row.anomalies[0].name
        );
        return undecided(&row, Cause::Inconclusive, &reason);
    }
    if record.lacks_final_reads {
        return firm_part(row);
    }
    let has_stalled =
        record.settling.clone().is_some_and(|span| starvation::may_delay(span, rules.guarantees, record));
    // Stalls can cut off a replica or a worker, but they do not hide a key at the node that has stored it.
    let has_no_lag = rules.nodes().len() == 1 && rules.settle.is_zero();
    let may_appear =
        |name: &str| is_provisional(&row, name) && !(has_no_lag && AWAITED_LOSSES.contains(&name));
    let may_be_late = row.valid == Validity::Invalid
        && row.class == Class::Safety
        && is_builtin(&row.checker)
        && row.anomalies.iter().all(|anomaly| may_appear(&anomaly.name));
    if has_stalled && may_be_late {
        let reason = format!(
            "the machine stalled while the system settled, which may explain {}. Give the test more CPU time",
            row.anomalies[0].name
        );
        return undecided(&row, Cause::Starved, &reason);
    }
    row
}

/// Whether a checker of locks that end with their node may be wrong, since the history shows only the ends
/// that faults have caused.
fn may_have_ended_with_node(row: &Verdict, record: &Record) -> bool {
    let is_own_exit = |observation: &Observation| {
        matches!(&observation.symptom, Symptom::Exit(exit)
            if exit.restarts && exit.has_served && exit.stop_request.is_none())
    };
    row.valid == Validity::Invalid
        && EPHEMERAL_LOCKS.contains(&row.checker.as_str())
        && record.observations.iter().any(is_own_exit)
}

/// Makes a result unknown. It keeps the count and one example of each name of anomaly.
fn undecided(row: &Verdict, cause: Cause, reason: &str) -> Verdict {
    let mut unknown = Verdict::unknown(&row.checker, format!("inconclusive: {reason}"));
    let mut names = BTreeSet::new();
    for Anomaly { name, because, .. } in row.anomalies.iter().filter(|one| names.insert(&one.name)) {
        let count = row.stats.get("anomalies").and_then(|counts| counts[name].as_u64()).unwrap_or(1);
        unknown.unknown.push(format!("provisional: {count} {name}: {because}"));
    }
    Verdict { class: row.class, cause: Some(cause), ..unknown }
}
