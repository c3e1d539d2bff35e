//! Fields of events that a history has no place for.
//!
//! Most are harmless, such as the exception of a failed operation. But a file may have its results in a field
//! `result`, or its keys in a field `register`. Without them, a verdict would be about another history.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{History, Kind, Map, Op, Process, Value};

use super::jepsen::{is_transaction, without_results};
use super::verbs::{needs_argument, needs_result};

/// The maximum number of different names that are counted.
const MAX_NAMES: usize = 64;

/// A field with a word in its name that begins with one of these says who has run an operation, or when. It
/// holds no key.
const CIRCUMSTANCES: [&str; 12] = [
    "process", "thread", "worker", "client", "session", "node", "host", "server", "replica", "time",
    "latency", "duration",
];

fn is_circumstance(name: &str) -> bool {
    let starts_word =
        |at: usize| name[at..].starts_with(char::is_uppercase) || !name[..at].ends_with(char::is_alphabetic);
    let lowercase = name.to_ascii_lowercase();
    // Compounds such as `walltime` are times too.
    lowercase.ends_with("time")
        || CIRCUMSTANCES.iter().any(|word| lowercase.match_indices(word).any(|(at, _)| starts_word(at)))
}

/// A value as text, if it could be a key.
fn as_key(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) if !number.is_f64() => Some(number.to_string()),
        Value::Array(parts) if parts.iter().all(|part| part.is_string() || part.is_number()) => {
            Some(value.to_string())
        }
        _ => None,
    }
}

/// The unknown fields of one event that could hold its value or its key.
#[derive(Clone, Debug)]
pub(super) struct Candidates {
    /// Each name, with its value if that could be a key.
    fields: Vec<(String, Option<String>)>,
    /// A field that holds a transaction with results, and that transaction without them.
    answer: Option<(String, Value)>,
    /// Whether the event has the field `value`, even if it is null.
    has_value_field: bool,
}

impl Candidates {
    /// Returns `None` if the event has no such field.
    pub(super) fn new(
        kind: Kind,
        fields: Map<String, Value>,
        has_value_field: bool,
    ) -> Option<Box<Candidates>> {
        let mut transactions = fields.iter().filter(|(_, value)| kind == Kind::Ok && is_transaction(value));
        let answer = transactions.find_map(|(name, value)| {
            let request = without_results(value.clone());
            (request != *value).then(|| (name.clone(), request))
        });
        let fields: Vec<_> = fields
            .into_iter()
            .filter(|(_, value)| matches!(kind, Kind::Invoke | Kind::Ok) && !value.is_null())
            .map(|(name, value)| {
                let key = as_key(&value).filter(|_| !is_circumstance(&name));
                (name, key)
            })
            .collect();
        (!fields.is_empty()).then(|| Box::new(Candidates { fields, answer, has_value_field }))
    }

    /// Whether [`doubt`] depends on this event. It then needs the whole history.
    pub(super) fn may_matter(&self, op: &Op) -> bool {
        lacks_value(op)
            || self.field_of_results(op).is_some()
            || lacks_key(op) && self.keys().next().is_some()
    }

    /// The field with the results of a transaction whose value only repeats the request.
    fn field_of_results(&self, op: &Op) -> Option<&str> {
        self.answer.as_ref().filter(|(_, request)| *request == op.value).map(|(name, _)| name.as_str())
    }

    fn keys(&self) -> impl Iterator<Item = (&str, &str)> {
        self.fields.iter().filter_map(|(name, key)| Some((name.as_str(), key.as_deref()?)))
    }
}

fn lacks_value(op: &Op) -> bool {
    op.value.is_null()
        && op.process != Process::Nemesis
        && match op.kind {
            Kind::Invoke => needs_argument(&op.f),
            Kind::Ok => needs_result(&op.f),
            Kind::Fail | Kind::Info => false,
        }
}

/// A transaction names its keys itself.
fn lacks_key(op: &Op) -> bool {
    op.kind == Kind::Invoke
        && op.process != Process::Nemesis
        && op.key.is_none()
        && !is_transaction(&op.value)
}

/// The candidates of some events, by the indices of those.
pub(super) type CandidatesByIndex = BTreeMap<u64, Box<Candidates>>;

/// Why no verdict on the history can be trusted, if an unknown field could hold values or keys that it lacks.
/// `prefix` is that of names in the file, such as `:`.
pub(super) fn doubt(history: &History, candidates: &CandidatesByIndex, prefix: &str) -> Option<String> {
    if candidates.is_empty() {
        return None;
    }
    for (index, event) in candidates {
        if let Some(name) = history.op(*index).and_then(|op| event.field_of_results(op)) {
            return Some(format!(
                "op {index} has no results in `{prefix}value`, and the unknown field `{prefix}{name}` could hold \
                 them; move them to `{prefix}value`, or remove that field"
            ));
        }
    }
    let (ops, missing, name) = match field_of_values(history, candidates) {
        Some((op, name)) => (format!("op {} (`{}`) has", op.index, op.f), "value", name),
        None => ("the operations have".to_owned(), "key", field_of_keys(history, candidates)?),
    };
    Some(format!(
        "{ops} no `{prefix}{missing}`, and the unknown field `{prefix}{name}` could hold it; rename that field to \
         `{prefix}{missing}`, or remove it"
    ))
}

/// A field that events of one type and name have instead of a value, and never beside one. Also returns the
/// first such event.
fn field_of_values<'a>(history: &'a History, candidates: &'a CandidatesByIndex) -> Option<(&'a Op, &'a str)> {
    let (mut with_value, mut beside_value) = (BTreeSet::new(), BTreeSet::new());
    for op in history.ops().iter().filter(|op| !op.value.is_null()) {
        with_value.insert((op.kind, &op.f));
        let fields = candidates.get(&op.index).into_iter().flat_map(|event| &event.fields);
        beside_value.extend(fields.map(|(name, _)| (op.kind, &op.f, name)));
    }
    let values =
        LazyCell::new(|| history.ops().iter().filter_map(|op| as_key(&op.value)).collect::<BTreeSet<_>>());
    candidates.iter().find_map(|(index, event)| {
        let op = history.op(*index).filter(|op| lacks_value(op))?;
        // Among real results, an explicit null is one too, unless a read has a value of the history in the
        // field.
        let is_result = event.has_value_field && with_value.contains(&(op.kind, &op.f));
        let (name, _) = event.fields.iter().find(|(name, text)| {
            !beside_value.contains(&(op.kind, &op.f, name))
                && (!is_result || op.f == "read" && text.as_ref().is_some_and(|text| values.contains(text)))
        })?;
        Some((op, name.as_str()))
    })
}

/// A field that divides the operations into groups, and that no completion changes.
fn field_of_keys<'a>(history: &History, candidates: &'a CandidatesByIndex) -> Option<&'a str> {
    let keys = |op: &Op| candidates.get(&op.index).into_iter().flat_map(|event| event.keys());
    let mut groups: BTreeMap<&str, BTreeMap<&str, u64>> = BTreeMap::new();
    let mut changed = BTreeSet::new();
    // For each `f`, how many operations there are, and how many of them have each field.
    let mut counts: BTreeMap<&str, (u64, BTreeMap<&str, u64>)> = BTreeMap::new();
    for pair in history.pairs().filter(|pair| lacks_key(pair.invoke)) {
        let (all, with_field) = counts.entry(&pair.invoke.f).or_default();
        *all += 1;
        for (name, key) in keys(pair.invoke) {
            *with_field.entry(name).or_default() += 1;
            *groups.entry(name).or_default().entry(key).or_default() += 1;
            if pair.completion.into_iter().flat_map(keys).any(|later| later.0 == name && later.1 != key) {
                changed.insert(name);
            }
        }
    }
    // A field with a new value for each operation is its id, unless its name says otherwise.
    let is_id = |name: &str, sizes: &BTreeMap<&str, u64>| {
        sizes.values().all(|size| *size == 1) && !name.eq_ignore_ascii_case("key")
    };
    // The operations without the field are a group too, unless it only marks some of one `f`, such as final
    // reads.
    let is_optional = |name: &str| {
        counts
            .values()
            .filter(|(all, with_field)| with_field.get(name).is_some_and(|some| some < all))
            .count()
            > 1
    };
    let mut groups = groups.into_iter();
    groups
        .find(|(name, sizes)| {
            (sizes.len() > 1 || is_optional(name)) && !changed.contains(name) && !is_id(name, sizes)
        })
        .map(|(name, _)| name)
}

/// How many events have had each unknown field.
#[derive(Debug, Default)]
pub(super) struct FieldCounts(BTreeMap<String, u64>);

impl FieldCounts {
    pub(super) fn add(&mut self, fields: &Map<String, Value>) {
        for name in fields.keys() {
            if let Some(count) = self.0.get_mut(name) {
                *count += 1;
            } else if self.0.len() < MAX_NAMES {
                self.0.insert(name.clone(), 1);
            }
        }
    }

    /// The fields in words, if there were any.
    pub(super) fn left_out(&self) -> Option<String> {
        let fields: Vec<String> = self.0.iter().map(|(name, ops)| format!("{name} ({ops})")).collect();
        (!fields.is_empty()).then(|| format!("fields of ops, with how many had them: {}", fields.join(", ")))
    }
}
