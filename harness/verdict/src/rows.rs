//! The rows of a verdict that follow from the record of a run, and not from its history.

use rashomon_core::{Anomaly, Class, Map, Validity, Value, Verdict};
use rashomon_results::counted;

use crate::rules::InvariantInfo;
use crate::{Check, CheckResult, Record};

/// The name of the verdict on a system's invariants.
pub const INVARIANTS: &str = "invariants";

/// The rows of the interpreter's own checks. Each describes at most `described` anomalies, and counts all.
pub(crate) fn of_checks(checks: Vec<Check>, described: usize) -> Vec<Verdict> {
    let mut rows: Vec<Verdict> = Vec::new();
    for Check { name, class, result } in checks {
        let row = match result {
            CheckResult::Completed(summary) => Verdict::valid(name, summary),
            CheckResult::NoEvidence(reason) => Verdict::vacuous(name, &reason),
            CheckResult::Anomaly(anomaly, count) => {
                let is_same = |row: &&mut Verdict| row.checker == name && row.valid == Validity::Invalid;
                if let Some(row) = rows.iter_mut().find(is_same) {
                    let total = &mut row.stats["anomalies"][&anomaly.name];
                    *total = count.saturating_add(total.as_u64().unwrap_or(0)).into();
                    if row.anomalies.len() < described {
                        row.anomalies.push(anomaly);
                    }
                    continue;
                }
                let counts = Map::from_iter([(anomaly.name.clone(), count.into())]);
                Verdict::invalid(name, anomaly.because.clone(), vec![anomaly]).with_stat("anomalies", counts)
            }
        };
        rows.push(Verdict { class, ..row });
    }
    rows
}

/// The verdict of the system's invariants. Without a violation, each of them must have seen something.
pub(crate) fn invariants(checked: &[InvariantInfo], skipped: &[String], record: &Record) -> Verdict {
    let names: Vec<&str> = checked.iter().map(|one| one.name.as_str()).collect();
    let promise = |name: &str| checked.iter().find(|one| one.name == name).map(|one| one.promise.as_str());
    let needs_probes = checked.iter().any(|one| !one.needs_recovery);
    let needs_states = checked.iter().any(|one| one.needs_recovery);
    let anomalies: Vec<Anomaly> = record
        .violations
        .iter()
        .map(|(at, violation)| Anomaly {
            name: violation.invariant.clone(),
            key: None,
            events: Vec::new(),
            evidence: vec![format!("{at}: {}", violation.because)],
            because: violation.because.clone(),
            details: Map::from_iter([
                ("time".to_owned(), at.0.into()),
                ("promise".to_owned(), promise(&violation.invariant).into()),
            ]),
        })
        .collect();
    let verdict = match anomalies.first() {
        None if needs_probes && record.probes == 0 => Verdict::vacuous(INVARIANTS, "no node emitted a probe"),
        None if needs_states && record.states == 0 => {
            Verdict::vacuous(INVARIANTS, "the recovery invariants saw the `status` of no node")
        }
        None => {
            let probes = needs_probes.then(|| format!("{} probes", record.probes));
            let states = needs_states.then(|| format!("{} node states", record.states));
            let evidence: Vec<String> = probes.into_iter().chain(states).collect();
            let invariants = counted(names.len() as u64, "invariant", "invariants");
            let others =
                if skipped.is_empty() { String::new() } else { format!("; {} skipped", skipped.len()) };
            Verdict::valid(INVARIANTS, format!("{invariants} held over {}{others}", evidence.join(" and ")))
        }
        Some(first) => {
            let summary = format!("{} does not hold: {}", first.name, first.because);
            let class = if record.is_unsafe { Class::Safety } else { Class::Liveness };
            Verdict { class, ..Verdict::invalid(INVARIANTS, summary, anomalies) }
        }
    };
    verdict.with_stat("probes", record.probes).with_stat("invariants", names).with_stat("skipped", skipped)
}

/// Makes the verdict on availability invalid if less than this fraction of all operations succeeded.
pub(crate) fn require_availability(verdicts: &mut [Verdict], required: f64) {
    for verdict in verdicts.iter_mut().filter(|verdict| verdict.checker == "availability") {
        let Some(fraction) = verdict.stats.get("fraction").and_then(Value::as_f64) else { continue };
        if fraction < required {
            let percent = |fraction: f64| format!("{:.2}%", 100.0 * fraction);
            let because =
                format!("{} of all operations succeeded, not {}", percent(fraction), percent(required));
            let anomaly = Anomaly::new("low-availability", &because, Vec::new());
            verdict.valid = Validity::Invalid;
            verdict.class = Class::Liveness;
            verdict.summary = because;
            verdict.anomalies.push(anomaly);
        }
    }
}

/// Reports the numbers by which Maelstrom grades efficiency. `messages` counts the messages between servers,
/// including those to and from Maelstrom's own services.
pub(crate) fn efficiency(messages: u64, ops: u64, checkers: &[Verdict]) -> Verdict {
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

#[cfg(test)]
mod tests {
    use rashomon_core::Time;

    use super::*;
    use crate::BrokenInvariant;

    #[test]
    fn a_required_availability_is_a_limit() {
        let verdict = || Verdict::valid("availability", "95% ok").with_stat("fraction", 0.95);
        let result = |required| {
            let mut verdicts = [Verdict::valid("set", "fine"), verdict()];
            require_availability(&mut verdicts, required);
            verdicts.map(|verdict| (verdict.valid, verdict.summary))
        };
        let fine = (Validity::Valid, "fine".to_owned());
        assert_eq!(result(0.95), [fine.clone(), (Validity::Valid, "95% ok".to_owned())]);
        let low = "95.00% of all operations succeeded, not 100.00%".to_owned();
        assert_eq!(result(1.0), [fine, (Validity::Invalid, low)]);
    }

    #[test]
    fn a_violation_is_invalid_and_silence_is_vacuous() {
        let promises = [InvariantInfo {
            name: "election-safety".into(),
            promise: "one leader".into(),
            needs_recovery: false,
        }];
        let violation = BrokenInvariant {
            invariant: "election-safety".into(),
            because: "n1 and n2 both lead term 3".to_owned(),
        };
        let invalid = invariants(&promises, &[], &record(9, vec![(Time(1), violation)]));
        assert_eq!(invalid.anomalies[0].details["promise"], "one leader");
        assert_eq!(invalid.valid, Validity::Invalid);
        assert_eq!(invalid.anomalies[0].name, "election-safety");
        assert_eq!(invariants(&promises, &[], &record(9, vec![])).valid, Validity::Valid);
        assert_eq!(invariants(&promises, &[], &record(0, vec![])).valid, Validity::Unknown);
    }

    #[test]
    fn a_recovery_invariant_needs_states_and_no_probes() {
        let checked = [InvariantInfo { name: "joined".into(), promise: String::new(), needs_recovery: true }];
        let broken = BrokenInvariant { invariant: "joined".into(), because: String::new() };
        for (record, valid) in [
            (record(0, vec![(Time(1), broken)]), Validity::Invalid),
            (Record { states: 3, ..record(0, vec![]) }, Validity::Valid),
            (record(9, vec![]), Validity::Unknown),
        ] {
            assert_eq!(invariants(&checked, &[], &record).valid, valid);
        }
    }

    fn record(probes: u64, violations: Vec<(Time, BrokenInvariant)>) -> Record {
        Record { violations, probes, ..Record::new([].into()) }
    }
}
