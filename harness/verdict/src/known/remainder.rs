//! Finds the anomalies that a checker did not report because it had found a known one.
//!
//! Most checkers count all anomalies, and describe each. The others stop at the first, or report one cycle
//! among many. For these, the impossible result is replaced by an unknown one, and the history is checked
//! again. That only removes constraints, so every further anomaly is a real one.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_checkers::fault_span;
use rashomon_checkers::registry::find;
use rashomon_core::{Anomaly, Cause, History, Kind, Map, Op, Process, Validity, Value, Verdict};

use super::occurrence::Occurrence;
use super::witnesses::{Witnesses, impossible};
use super::{MAX_MATCHED, Triage};
use crate::check::is_by_key;

/// The checker of registers.
pub(super) const REGISTER: &str = "linearizable-register";

impl Triage<'_> {
    /// Adds the anomalies of an invalid verdict to `found`. An error says why a new anomaly may still be
    /// hidden behind known ones.
    pub(super) fn collect(&self, row: &Verdict, found: &mut Vec<Occurrence>) -> Result<(), String> {
        let checker = row.checker.as_str();
        let is_of_logs = checker == "logs";
        let fatal = if is_of_logs { self.fatal_anomalies(&row.anomalies) } else { None };
        let is_cut_short = is_of_logs && fatal.is_none();
        let described = fatal.unwrap_or_else(|| row.anomalies.clone());
        let witnesses = Witnesses::new(row, self.history);
        found.extend(described.into_iter().map(|anomaly| self.occurrence(checker, anomaly, &witnesses)));
        if found.iter().any(|one| one.entry.is_none()) {
            return Ok(());
        }
        if is_cut_short && !self.accepts_all("fatal-log") {
            return Err("too many lines match `fatal-log`, or a log is missing".to_owned());
        }
        let Some(counts) = row.stats.get("anomalies").and_then(Value::as_object) else {
            let reads_history = find(checker).is_some() || checker == rashomon_checkers::custom::MODEL;
            return if reads_history { self.check_again(checker, found) } else { Ok(()) };
        };
        for (name, count) in counts.iter().filter(|(name, _)| !self.accepts_all(name)) {
            if find(checker).is_some_and(|entry| entry.has_levels) {
                return self.check_again(checker, found);
            }
            let described = found.iter().filter(|one| one.anomaly.name == *name).count() as u64;
            if count.as_u64() > Some(described) {
                return Err(format!(
                    "it describes only {described} of {count} anomalies `{name}`. Only an entry with no \
                     other condition can match the others"
                ));
            }
        }
        Ok(())
    }

    fn accepts_all(&self, name: &str) -> bool {
        self.entries.iter().any(|entry| {
            entry.names(name)
                && entry.fault.is_none()
                && entry.target.is_none()
                && entry.role.is_none()
                && entry.during.is_none()
                && entry.log.is_none()
        })
    }

    /// Creates an anomaly for each line that matches `fatal-log`, so that each is matched with the entries.
    /// The verdict itself has only one anomaly per node, with the first such line and those that follow it.
    fn fatal_anomalies(&self, of_nodes: &[Anomaly]) -> Option<Vec<Anomaly>> {
        let lines = self.evidence.fatal_lines().filter(|lines| !lines.is_empty())?;
        let mut excerpts: Vec<_> = of_nodes.iter().map(|own| own.evidence.clone()).collect();
        let mut excerpt = |line: String| {
            let own = excerpts.iter_mut().find(|lines| lines.first() == Some(&line));
            own.map_or(vec![line], std::mem::take)
        };
        let anomalies = lines.into_iter().map(|(node, at, line)| Anomaly {
            because: format!("nodes/{node}/stderr.log has a fatal line"),
            evidence: excerpt(line),
            details: Map::from_iter([("time".into(), at.0.into()), ("node".into(), node.to_string().into())]),
            ..of_nodes[0].clone()
        });
        Some(anomalies.collect())
    }

    /// Checks each independent part of the history again and again, each time without the known anomalies
    /// found so far, until the part is valid or shows a new anomaly.
    fn check_again(&self, checker: &str, found: &mut Vec<Occurrence>) -> Result<(), String> {
        let mut parts: BTreeMap<_, Vec<Op>> = BTreeMap::new();
        let is_by_key = is_by_key(checker);
        // A checker may allow some results only after a fault.
        let faults: Vec<&Op> = fault_span(self.history.ops()).filter(|_| is_by_key).collect();
        for op in self.history.ops().iter().filter(|op| !is_by_key || op.process != Process::Nemesis) {
            let key = if is_by_key { op.key.as_ref() } else { None };
            parts.entry(key).or_default().push(op.clone());
        }
        let mut again = Vec::new();
        let mut result = Ok(());
        for mut part in parts.into_values() {
            part.extend(faults.iter().copied().cloned());
            part.sort_by_key(|op| op.index);
            result = result.and(self.check_part(checker, part, &mut again));
        }
        if again.is_empty() {
            return result.and(Err("a second check did not find the anomaly".to_owned()));
        }
        *found = again;
        result
    }

    fn check_part(&self, checker: &str, mut ops: Vec<Op>, found: &mut Vec<Occurrence>) -> Result<(), String> {
        while found.len() < MAX_MATCHED {
            let history = History::excerpt(ops).map_err(|error| error.to_string())?;
            let verdict = self.evidence.check(checker, &history);
            match verdict.valid {
                Validity::Invalid => {}
                Validity::Unknown if verdict.cause != Some(Cause::Vacuous) => return Err(verdict.summary),
                Validity::Unknown | Validity::Valid => return Ok(()),
            }
            let first = found.len();
            let witnesses = Witnesses::new(&verdict, &history);
            let anomalies = verdict.anomalies;
            ops = without_results(checker, &anomalies, &history);
            found.extend(anomalies.into_iter().map(|anomaly| self.occurrence(checker, anomaly, &witnesses)));
            if found[first..].iter().any(|one| one.entry.is_none()) {
                return Ok(());
            }
            if ops == history.ops() {
                return Err("the history cannot be checked without the known anomaly".to_owned());
            }
        }
        Err(format!("there are more than {MAX_MATCHED} anomalies"))
    }
}

/// The events of a history, without the results that the anomalies show to be impossible.
fn without_results(checker: &str, anomalies: &[Anomaly], history: &History) -> Vec<Op> {
    let wrong: BTreeSet<u64> =
        anomalies.iter().filter_map(|one| Some(impossible(one, history)?.index)).collect();
    let relax = |op: &Op| {
        let Some(partner) = history.partner_of(op) else { return op.clone() };
        let (call, end) = if op.kind == Kind::Invoke { (op, partner) } else { (partner, op) };
        if !wrong.contains(&end.index) {
            op.clone()
        } else if checker == REGISTER && end.f == "cas" && end.kind == Kind::Ok {
            // Turn the compare-and-set into a write. Its comparison was impossible, but later reads see the
            // value that it wrote.
            Op { f: "write".to_owned(), value: call.value[1].clone(), ..op.clone() }
        } else {
            let kind = if op.kind == Kind::Invoke { Kind::Invoke } else { Kind::Info };
            Op { kind, value: call.value.clone(), ..op.clone() }
        }
    };
    let second_holders = anomalies.iter().filter(|one| one.name == "two-holders");
    let acquires = second_holders.filter_map(|one| history.partner_of(impossible(one, history)?));
    let removed: BTreeSet<u64> = acquires.flat_map(|acquire| holding(acquire, history)).collect();
    history.ops().iter().filter(|op| !removed.contains(&op.index)).map(relax).collect()
}

/// The events of an acquire and of its release. An unknown result would not be enough for a lock's second
/// holder, because its release proves the same anomaly again.
fn holding(acquire: &Op, history: &History) -> impl Iterator<Item = u64> {
    let later = history.ops().iter().filter(|op| op.index > acquire.index);
    let own = later.filter(|op| op.process == acquire.process && op.key == acquire.key);
    own.take_while(|op| op.kind != Kind::Invoke || op.f != acquire.f)
        .map(|op| op.index)
        .chain([acquire.index])
}
