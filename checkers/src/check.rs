//! Selects a checker by name and runs it on a recording.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::{Cause, History, Kind, Op, Validity, Value, Verdict};
use thiserror::Error;

use crate::anomalies::culprit;
use crate::consistency::Data;
use crate::formats::{Format, Preview, Recording, has_transfer_ids};
use crate::isolation::Level;
use crate::key_by_key::check_each_key;
use crate::registry::{Setup, checkers, find, is_builtin};
use crate::{Budget, Checker, proofs};

/// Options for checking a recording.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Question {
    /// The name of a checker in the [`registry`](crate::registry). Default: the checker that fits the
    /// operations.
    pub checker: Option<String>,
    /// The value of every key before the first operation. Default: the checker's own initial value.
    pub initial: Option<Value>,
    /// The isolation level that the database promised. Default: strict serializability, or strong session
    /// serializability if the recording has no real time.
    pub isolation: Option<Level>,
    /// The time after which a lock may end. Default: never.
    pub lease: Option<Duration>,
    /// Whether a read that returned null may have read any value. The default depends on the format.
    pub nil_reads_anything: Option<bool>,
    /// Whether to check linearizability only with the general search, without the faster algorithms for
    /// special cases.
    pub by_search: bool,
}

/// Why a recording cannot be checked with the given options.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CheckError {
    /// There is no such checker.
    #[error("unknown checker `{0}`; there are {list}", list = names())]
    UnknownChecker(String),
    /// No checker was named, and no single checker fits the operations.
    #[error("name a model: no checker fits these operations, or several do; there are {list}", list = names())]
    NoChecker,
    /// `by_search` was set, but this checker does not check linearizability and so has no search.
    #[error("{0} does not search for an order, so it cannot check by search alone")]
    NoSearch(&'static str),
    /// The checker's objects cannot begin with this value.
    #[error("the objects of {checker} cannot begin with {value}")]
    Initial {
        /// The checker.
        checker: &'static str,
        /// The value, as JSON.
        value: String,
    },
}

fn names() -> String {
    checkers().map(|entry| entry.name).collect::<Vec<_>>().join(", ")
}

/// Checks a recording. If no checker is named and none fits, the verdict is unknown.
pub fn check(recording: &Recording, question: &Question, budget: &Budget<'_>) -> Result<Verdict, CheckError> {
    let Recording { history, format, checker: suggested, .. } = recording;
    let setup = Setup { format: *format, has_transfer_ids: has_transfer_ids(history), ..Setup::RUN };
    match (checker(*suggested, question, setup), &recording.doubt) {
        (Err(CheckError::NoChecker), _) if history.pairs().next().is_none() => {
            Ok(Verdict::vacuous("none", "the history has no operation of a client"))
        }
        (Err(CheckError::NoChecker), doubt) => {
            Ok(Verdict::unknown("none", doubt.clone().unwrap_or_else(|| no_checker_fits(history))))
        }
        (Err(error), _) => Err(error),
        (Ok(checker), Some(doubt)) => Ok(Verdict::unknown(checker.name(), doubt)),
        (Ok(checker), None) if has_several_databases(history, checker.name()) => {
            Ok(check_each_key(checker.as_ref(), history, budget))
        }
        (Ok(checker), None) => Ok(checker.check(history, budget)),
    }
}

/// [Completes the proofs](proofs::complete) of a verdict on a file of this format. `history` contains at
/// least the operations of the anomalies.
#[doc(hidden)]
pub fn complete_proofs(verdict: &mut Verdict, format: Format, question: &Question, history: &History) {
    if verdict.anomalies.is_empty() || !is_builtin(&verdict.checker) {
        return;
    }
    let question = Question { checker: Some(verdict.checker.clone()), ..question.clone() };
    let setup = Setup { format, has_transfer_ids: has_transfer_ids(history), ..Setup::RUN };
    let Ok(checker) = checker(None, &question, setup) else { return };
    let is_by_key = has_several_databases(history, checker.name());
    proofs::complete(verdict, history, &|part, budget| {
        if is_by_key { check_each_key(checker.as_ref(), &part, budget) } else { checker.check(&part, budget) }
    });
}

/// Whether each operation has a key, although it names the keys that it accesses itself. Jepsen's independent
/// keys then stand for separate databases.
fn has_several_databases(history: &History, checker: &str) -> bool {
    let mut keys = history.pairs().map(|pair| &pair.invoke.key);
    find(checker).is_some_and(|entry| entry.has_levels || entry.data == Some(Data::Logs))
        && history.pairs().all(|pair| pair.invoke.key.is_some())
        && keys.next().is_some_and(|first| keys.any(|key| key != first))
}

fn no_checker_fits(history: &History) -> String {
    let found: BTreeSet<&str> = history.pairs().map(|pair| pair.invoke.f.as_str()).collect();
    let advice = if found.iter().any(|f| f.contains(char::is_uppercase)) {
        "checkers know operations by names in lower case"
    } else {
        "`rashomon list checkers` shows the operations of each"
    };
    let found: Vec<String> = found.into_iter().map(|f| format!("`{f}`")).collect();
    format!("name a model: no checker fits the operations {:.200}, or several do; {advice}", found.join(", "))
}

/// Adds a hint to an invalid verdict if an initial value other than null removes its anomalies.
///
/// `history` contains at least the operations of the anomalies. `check` rechecks the whole history.
pub fn suggest_initial(
    mut verdict: Verdict,
    question: &Question,
    history: &History,
    check: impl FnOnce(&Question) -> Option<Verdict>,
) -> Verdict {
    if verdict.valid == Validity::Invalid
        && question.initial.is_none()
        && let Some(value) = possible_initial(&verdict, history)
        && let Some(again) = check(&Question { initial: Some(value.clone()), ..question.clone() })
        && again.valid != Validity::Invalid
        && again.cause != Some(Cause::Budget)
    {
        // With another initial value, an ignored read of nil may be a violation.
        let has_ignored_reads = again.stats.get("unrecorded").is_some_and(|reads| reads != 0);
        let is_valid = again.valid == Validity::Valid && !has_ignored_reads;
        let result = if is_valid { "the history is valid" } else { "no anomaly is found" };
        let hint = format!("; {result} if keys begin with {value}: see `--initial`");
        verdict.summary += &hint;
        verdict.anomalies[0].because += &hint;
    }
    verdict
}

/// A candidate initial value: the value that the culprit has found, if no operation on its key had begun to
/// write that value.
fn possible_initial<'a>(verdict: &'a Verdict, history: &'a History) -> Option<&'a Value> {
    let anomaly = verdict.anomalies.first()?;
    let invoke = history.op(culprit(anomaly)?)?;
    let completion = history.partner_of(invoke)?;
    let value = match (invoke.f.as_str(), anomaly.details.get("marks").and_then(Value::as_array)) {
        (_, Some(marks)) if ["garbage-read", "future-read"].contains(&&*anomaly.name) => {
            &marks.last()?["value"]
        }
        ("read", None) => &completion.value,
        ("cas", None) => &invoke.value[0],
        _ => return None,
    };
    let writes = |op: &Op| {
        op.kind == Kind::Invoke
            && op.key == invoke.key
            && op.f != "txn"
            && [&op.value, &op.value[1]].contains(&value)
    };
    let mut earlier = history.ops().iter().take_while(|op| op.index < completion.index);
    (!value.is_null() && !earlier.any(writes)).then_some(value)
}

/// Describes the assumptions of a verdict: the file's format, the checker, the initial value, and the number
/// of null reads that were ignored.
pub fn assumptions(format: Format, verdict: &Verdict, question: &Question) -> String {
    let Some(entry) = find(&verdict.checker) else { return format.to_string() };
    let initial = question.initial.as_ref().unwrap_or(&Value::Null);
    let from = if entry.begins_with(initial) { format!(" from {initial}") } else { String::new() };
    let unrecorded = match verdict.stats.get("unrecorded").and_then(Value::as_u64) {
        None | Some(0) => String::new(),
        Some(reads) => format!("; {reads} reads of null claim nothing"),
    };
    format!("{format}, {}{from}{unrecorded}", entry.name)
}

/// Chooses the checker for [`check_stream`](crate::check_stream), from the options and the start of the file.
pub fn checker_for(preview: Preview, question: &Question) -> Result<Box<dyn Checker>, CheckError> {
    let setup = Setup { format: preview.format, has_transfer_ids: preview.has_transfer_ids, ..Setup::RUN };
    checker(preview.checker, question, setup)
}

/// The checker that the question names, or else the suggested one.
fn checker(
    suggested: Option<&'static str>,
    question: &Question,
    setup: Setup<'_>,
) -> Result<Box<dyn Checker>, CheckError> {
    let name = question.checker.as_deref().or(suggested).ok_or(CheckError::NoChecker)?;
    let entry = find(name).ok_or_else(|| CheckError::UnknownChecker(name.to_owned()))?;
    let initial = question.initial.as_ref().unwrap_or(&Value::Null);
    let nil_reads_anything = question.nil_reads_anything.unwrap_or(setup.format.nil_reads_anything());
    let Question { isolation, lease, by_search, .. } = *question;
    let setup = Setup { initial, isolation, lease, by_search, nil_reads_anything, ..setup };
    entry.checker_for(&setup)
}
