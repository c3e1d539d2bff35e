//! Checks the assertions that a program reports through an SDK. This happens after the nodes have ended, so
//! that their last output counts too.

use rashomon_core::{Anomaly, Assertion, AssertionStatus, Class, Map, NodeId, OrderBy, SmallMap};
use rashomon_live::{FalseAssertion, LogFindings, SdkFindings};
use rashomon_results::assertions::{CHECK, listed};
use rashomon_results::{Note, NoteKind, counted};
use rashomon_verdict::{CheckResult, Incident, Record};

/// Records the violated assertions, those that never held, and unreadable input.
pub(super) fn check(logs: &SmallMap<NodeId, LogFindings>, record: &mut Record) {
    let mut violations = Vec::new();
    for (node, LogFindings { sdk, .. }) in logs {
        violations.extend(sdk.violations.iter().map(|violation| (*node, violation)));
        report_gaps(*node, sdk, record);
    }
    violations.order_by_key(|(_, violation)| violation.at);
    for (node, violation) in &violations {
        record.add_anomaly(CHECK, Class::Assertion, anomaly(*node, violation));
    }
    let all = Assertion::combine(logs.values().flat_map(|log| log.sdk.assertions.values()));
    let reached = all.iter().filter(|assertion| assertion.status != AssertionStatus::NotReached).count();
    // Assertions that were never reached are no evidence, so they get no row.
    if violations.is_empty() && reached > 0 {
        let summary = format!("none violated; {reached} of {} reached", all.len());
        record.add_check(CHECK, Class::Assertion, CheckResult::Completed(summary));
    }
    let never: Vec<Assertion> = all.iter().filter(|assertion| assertion.never_held()).cloned().collect();
    if !never.is_empty() {
        let text =
            format!("{} never held in this run", counted(never.len() as u64, "assertion", "assertions"));
        record.notes.push(Note { kind: NoteKind::NeverHeld, text, excerpt: listed(&never) });
    }
    record.assertions = all;
}

fn anomaly(node: NodeId, FalseAssertion { at, assertion, details }: &FalseAssertion) -> Anomaly {
    let has_details = !details.is_null() && !details.as_object().is_some_and(Map::is_empty);
    Anomaly {
        name: assertion.name(),
        key: None,
        events: Vec::new(),
        evidence: has_details.then(|| format!("details: {details}")).into_iter().collect(),
        because: format!("{assertion} on {node}"),
        details: Map::from_iter([
            ("time".to_owned(), at.0.into()),
            ("node".to_owned(), node.to_string().into()),
            ("location".to_owned(), assertion.location.clone().into()),
            ("details".to_owned(), details.clone()),
        ]),
    }
}

fn report_gaps(node: NodeId, sdk: &SdkFindings, record: &mut Record) {
    let file = format!("nodes/{node}/sdk.jsonl");
    if sdk.is_incomplete {
        record.incidents.push((record.totals.duration, Incident::UnreadableAssertions { node }));
    }
    for (count, one, many) in [
        (sdk.malformed, "malformed line", "malformed lines"),
        (sdk.dropped, "message beyond the limits", "messages beyond the limits"),
    ] {
        if count > 0 {
            let text = format!("ignored in {file}: {}", counted(count, one, many));
            record.notes.push(Note::new(NoteKind::IgnoredOutput, text));
        }
    }
}
