//! From a recording to a verdict, by the name of a checker.

use rashomon_core::{History, Kind, Op, Validity, Value, Verdict};
use thiserror::Error;

use crate::formats::{Format, Preview, Recording};
use crate::isolation::Level;
use crate::registry::{Setup, checkers, find};
use crate::{Budget, Checker};

/// What is asked of a recording.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Question {
    /// The name of a checker in the [`registry`](crate::registry); without it, the one that fits the
    /// operations.
    pub checker: Option<String>,
    /// The value of every key before the first operation; without it, the checker's own.
    pub initial: Option<Value>,
    /// The isolation level that the database promised; without it, strict serializability, or strong session
    /// serializability if the recording has no real time.
    pub isolation: Option<Level>,
    /// Whether a read that answered null may have read anything; without it, as the format says.
    pub nil_reads_anything: Option<bool>,
    /// Whether linearizability is checked by the search alone, without monitors.
    pub by_search: bool,
}

/// Why a question has no answer.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CheckError {
    /// There is no such checker.
    #[error("unknown checker `{0}`; there are {list}", list = names())]
    UnknownChecker(String),
    /// None was named, and none fits the operations.
    #[error("name a model: no checker fits these operations, or several do; there are {list}", list = names())]
    NoChecker,
    /// Only checkers of linearizability have a search.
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
    let has_transfer_ids = history.pairs().any(|pair| pair.invoke.value.get("id").is_some());
    let setup = Setup { format: *format, has_transfer_ids, ..Setup::RUN };
    match checker(*suggested, question, setup) {
        Err(CheckError::NoChecker) if history.pairs().next().is_none() => {
            Ok(Verdict::vacuous("none", "the history has no operation of a client"))
        }
        Err(error @ CheckError::NoChecker) => Ok(Verdict::unknown("none", error.to_string())),
        checker => Ok(checker?.check(history, budget)),
    }
}

/// Adds to an invalid verdict that the history is valid if its keys begin with another value than null, if it
/// is.
///
/// `history` contains at least the operations of the anomalies. `check` checks it all again.
pub fn suggest_initial(
    mut verdict: Verdict,
    question: &Question,
    history: &History,
    check: impl FnOnce(&Question) -> Option<Verdict>,
) -> Verdict {
    if verdict.valid == Validity::Invalid
        && question.initial.is_none()
        && let Some(value) = possible_initial(history)
        && check(&Question { initial: Some(value.clone()), ..question.clone() })
            .is_some_and(|verdict| verdict.valid == Validity::Valid)
    {
        let hint = format!("; the history is valid if keys begin with {value}: see `--initial`");
        verdict.summary += &hint;
        verdict.anomalies[0].because += &hint;
    }
    verdict
}

/// The value that the first read returned, if no operation had begun to write it: perhaps the keys began with
/// it.
fn possible_initial(history: &History) -> Option<&Value> {
    let place = history.ops().iter().position(|op| op.kind == Kind::Ok && op.f == "read")?;
    let value = &history.ops()[place].value;
    let writes = |op: &Op| {
        let is_cas_to_it = || op.value.as_array().is_some_and(|pair| pair.contains(value));
        op.kind == Kind::Invoke && (op.value == *value || is_cas_to_it())
    };
    (!value.is_null() && !history.ops()[..place].iter().any(writes)).then_some(value)
}

/// What a verdict assumes of a file: its format, the checker, the initial value, and how many reads of null
/// claim nothing.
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

/// The checker for a file with this preview, for [`check_stream`](crate::check_stream).
pub fn checker_for(preview: Preview, question: &Question) -> Result<Box<dyn Checker>, CheckError> {
    let setup = Setup { format: preview.format, has_transfer_ids: false, ..Setup::RUN };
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
    let Question { isolation, by_search, .. } = *question;
    let setup = Setup { initial, isolation, by_search, nil_reads_anything, ..setup };
    entry.checker_for(&setup)
}
