//! Adds findings from the counters and logs of a run to its verdict.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use rashomon_core::{Class, NodeId, Time, Verdict};
use rashomon_live::{LogFindings, LogMatches};
use rashomon_results::{Ended, Note, NoteKind, RunInfo, SeededBug};

use crate::interpreter::{Failure, Record};
use crate::plan::{Nemesis, Plan};

/// Adds a note with advice if the system served clients for less than half of the run.
pub(super) fn little_tested(plan: &Plan, record: &mut Record) {
    let (served, tested) = (record.totals.served.since(Time::ZERO), record.totals.tested.since(Time::ZERO));
    // Most services have no copy that could serve during their trials.
    let has_all_trials = record.ended == Ended::FaultsDone && plan.system.roles.len() > 1;
    if !matches!(record.ended, Ended::TimeLimit | Ended::FaultsDone)
        || has_all_trials
        || !plan.has_clients()
        || 2 * served >= tested
        || tested < Duration::from_secs(2)
    {
        return;
    }
    let advice = match &plan.nemesis {
        _ if plan.kinds().is_empty() => "Try a lower --rate, or a longer timeout of the clients".to_owned(),
        Nemesis::Random(random) if random.closed_loop().is_some() => {
            "Give it a longer --time-limit".to_owned()
        }
        Nemesis::Random(random) => {
            let seconds = (4 * random.interval().unwrap_or_default()).as_secs().max(2);
            let limit = (10 * seconds).max(tested.as_secs());
            format!("Give it more time between faults: --nemesis-interval {seconds}s --time-limit {limit}s")
        }
        Nemesis::Script(_) | Nemesis::Recorded(_) => {
            "Leave more time between the faults of the plan, with a longer --time-limit".to_owned()
        }
    };
    let (served, tested) = (served.as_secs_f64(), tested.as_secs_f64());
    let text = format!(
        "little was tested: the system served clients for only {served:.1} of {tested:.1} s. {advice}"
    );
    record.notes.push(Note::new(NoteKind::LittleTested, text));
}

/// Why a system did not serve, with advice if the user has no file to change.
pub(super) fn with_advice(plan: &Plan, reason: &str) -> String {
    let reason = plan.system.names().apply(reason);
    match plan.system.kind.program() {
        Some(program) => program.with_advice(&reason),
        None => reason,
    }
}

/// Names the nodes that a fault may have hit in their first start.
pub(super) fn unconfirmed_starts(plan: &Plan, nodes: &[NodeId]) -> Option<Note> {
    let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    let text = format!(
        "{} opened no expected port before the test began, and may still have been starting. A role's \
         `ready` says what to wait for, and `timeout` how long",
        plan.system.names().apply(&nodes.join(", "))
    );
    (!nodes.is_empty()).then(|| Note::new(NoteKind::Scope, text))
}

/// The keys of a Compose project that had no effect.
pub(super) fn ignored_keys(plan: &Plan) -> impl Iterator<Item = Note> {
    let lines = plan.system.kind.program().into_iter().flat_map(|program| &program.notes);
    lines.map(|line| Note::new(NoteKind::IgnoredKeys, line.clone()))
}

/// Reports the fatal lines of the logs, and points out the suspicious ones.
pub(super) fn logs(logs: BTreeMap<NodeId, LogFindings>, record: &mut Record) {
    // Show each excerpt once, even if a crash report or another node's log has the same lines.
    let unseen = |matches: LogMatches, record: &Record| {
        let failures = record.observations.iter().filter(|_| record.has_failed).map(|seen| &seen.anomaly);
        let anomalies = record.checks.iter().flat_map(|check| &check.anomalies).chain(failures);
        let evidence = anomalies.flat_map(|anomaly| &anomaly.evidence);
        let mut shown = evidence.chain(record.notes.iter().flat_map(|note| &note.excerpt));
        if shown.any(|line| line.trim() == matches.excerpt[0].trim()) { Vec::new() } else { matches.excerpt }
    };
    for (node, LogFindings { fatal, suspicious, .. }) in logs {
        let file = format!("nodes/{node}/stderr.log");
        if fatal.count > 0 {
            let text = format!("{file} matches `fatal-log` {}", times(fatal.count));
            let mut anomaly = Failure::new(Class::Assertion, "fatal-log", &text).anomaly;
            anomaly.details.extend(fatal.at.map(|at| ("time".to_owned(), at.0.into())));
            anomaly.evidence = unseen(fatal, record);
            record.add_anomaly("logs", Class::Assertion, anomaly);
        }
        if suspicious.count > 0 {
            let text = format!(
                "{file} reports a panic, a segmentation fault, a data race or a sanitizer's finding {}",
                times(suspicious.count)
            );
            record.notes.push(Note {
                kind: NoteKind::SuspiciousLog,
                text,
                excerpt: unseen(suspicious, record),
            });
        }
    }
}

/// The numbers by which Maelstrom grades efficiency. `messages` went between servers, which includes its
/// services.
pub(super) fn efficiency(messages: u64, ops: u64, checkers: &[Verdict]) -> Verdict {
    let per_op = messages as f64 / ops.max(1) as f64;
    let latencies = checkers.iter().find_map(|verdict| {
        let millis =
            |quantile| Some(verdict.stats.get("stable_latency")?.get(quantile)?.as_u64()? / 1_000_000);
        Some(format!(
            "; stable latency: median {} ms, 99% {} ms, maximum {} ms",
            millis("p50")?,
            millis("p99")?,
            millis("max")?
        ))
    });
    let summary =
        format!("{per_op:.1} messages per operation between servers{}", latencies.unwrap_or_default());
    Verdict::valid("efficiency", summary).with_stat("messages", messages).with_stat("messages_per_op", per_op)
}

/// Adds what the seeded bugs of a plan are, and the page of its system in the sources of this binary.
pub(super) fn with_seeded_bugs(info: RunInfo, plan: &Plan) -> RunInfo {
    let bugs = plan.system.bugs.iter().filter(|bug| plan.bugs.iter().any(|name| name == bug.name));
    let seeded: Vec<SeededBug> = bugs
        .map(|bug| SeededBug {
            bug: bug.name.into(),
            summary: bug.summary.into(),
            anomaly: bug.anomaly.into(),
        })
        .collect();
    let page = format!("docs/systems/{}.md", plan.system.name);
    let places = [Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(&page), page.into()];
    let page = places.iter().filter(|_| !seeded.is_empty()).find_map(|path| path.canonicalize().ok());
    RunInfo { seeded, page: page.map(|path| path.display().to_string()), ..info }
}

fn times(count: u64) -> String {
    if count == 1 { "once".to_owned() } else { format!("{count} times") }
}
