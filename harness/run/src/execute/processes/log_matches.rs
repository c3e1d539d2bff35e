//! Adds the findings in the output of real processes to the record of their run.

use rashomon_core::{Class, NodeId, SmallMap};
use rashomon_live::{LogFindings, LogMatches, is_of_detector};
use rashomon_results::{Note, NoteKind};
use rashomon_verdict::recovery::Outcome;
use rashomon_verdict::{Check, Failure, Record};

/// Reports the fatal lines of the logs, and points out the suspicious ones.
pub(super) fn report(logs: SmallMap<NodeId, LogFindings>, record: &mut Record) {
    // Show each excerpt once, even if a crash report or another node's log has the same lines.
    let unseen = |matches: LogMatches, record: &Record| {
        let observations = if record.has_failed { &record.observations[..] } else { &[] };
        let failures =
            observations.iter().filter(|seen| seen.exemption().is_none()).map(|seen| &seen.anomaly);
        let anomalies = record.checks.iter().filter_map(Check::anomaly).chain(failures);
        let evidence = anomalies.flat_map(|anomaly| &anomaly.evidence);
        let recoveries = record.failed_recoveries.iter().filter_map(|facts| match facts.outcome(false) {
            Outcome::Missed(observation) => Some(observation.anomaly.evidence),
            _ => None,
        });
        let notes = record.notes.iter().flat_map(|note| &note.excerpt);
        let mut shown = evidence.chain(notes).cloned().chain(recoveries.flatten());
        if shown.any(|line| line.trim() == matches.excerpt[0].trim()) { Vec::new() } else { matches.excerpt }
    };
    for (node, LogFindings { fatal, fatal_pattern, suspicious, .. }) in logs {
        let file = format!("nodes/{node}/stderr.log");
        if fatal.count > 0 {
            record.fatal_logs.insert(node, (fatal_pattern, fatal.count));
            let text = if is_of_detector(&fatal.excerpt[0]) {
                format!("{file} has the report of a race detector or a sanitizer")
            } else {
                format!("{file} matches `fatal-log` {}", times(fatal.count))
            };
            let mut anomaly = Failure::new(Class::Assertion, "fatal-log", &text).anomaly;
            anomaly.details.extend(fatal.at.map(|at| ("time".to_owned(), at.0.into())));
            anomaly.evidence = unseen(fatal, record);
            record.add_anomaly("logs", Class::Assertion, anomaly);
        }
        if suspicious.count > 0 {
            let text = format!("{file} reports a panic or a segmentation fault {}", times(suspicious.count));
            record.notes.push(Note {
                kind: NoteKind::SuspiciousLog,
                text,
                excerpt: unseen(suspicious, record),
            });
        }
    }
}

fn times(count: u64) -> String {
    if count == 1 { "once".to_owned() } else { format!("{count} times") }
}
