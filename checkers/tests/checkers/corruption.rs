//! Corrupts valid histories field by field, to find fields that a checker ignores.
//!
//! Each corrupted history differs from a valid one in one place of one completion. The checker must not call
//! it valid, unless the test lists that change as [`harmless`]. An entry of that list that no change needs
//! also fails the test.
//!
//! A place is written as the `f` of the operation and a JSON pointer into its result, such as
//! `results/counts/3/1`. In a pattern, `*` stands for any one segment.
//!
//! Similar changes are sampled. `RASHOMON_EFFORT=1000000` tries them all.

use std::collections::BTreeMap;
use std::fmt::Write;

use rashomon_checkers::{Budget, by_name};
use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Op, Validity, Value};
use serde_json::json;

use crate::cases::cases;

/// How many changes of one kind are tried at similar places of one history. `RASHOMON_EFFORT` multiplies it.
const SAMPLES: u32 = 3;
/// How many values of other replies are tried in one place.
const MAX_BORROWED: usize = 6;

/// A kind of change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Edit {
    /// A number grows by 1.
    Increment,
    /// A positive number shrinks by 1.
    Decrement,
    /// A number or a string becomes one that the history does not have.
    Invent,
    /// A string or a null becomes a value that another reply has in a similar place.
    Replace,
    /// A boolean is negated.
    Flip,
    /// A field of an object, or the whole result, becomes null.
    Erase,
    /// An element is removed from its list.
    Remove,
    /// An element is in its list twice.
    Duplicate,
    /// An element changes places with the next one.
    Swap,
    /// A list gets an element that another reply has in a similar list.
    Insert,
    /// An `ok` becomes a `fail`. Patterns match this edit by the name of the operation alone.
    Refuse,
    /// A `fail` becomes an `ok`, with the result of the nearest such operation. Patterns match this edit by
    /// the name of the operation alone.
    Accept,
}

/// One change of a valid history.
pub(crate) struct Change<'h> {
    /// The history before the change.
    pub(crate) history: &'h History,
    pub(crate) invoke: &'h Op,
    /// The completion before the change.
    pub(crate) completion: &'h Op,
    pub(crate) edit: Edit,
    /// The segments of the JSON pointer.
    pub(crate) path: Vec<String>,
    /// The new value, or the new element of a list. It is null if there is none.
    pub(crate) new: Value,
}

impl<'h> Change<'h> {
    /// The value that was at the first `depth` segments of the path.
    pub(crate) fn at(&self, depth: usize) -> &'h Value {
        self.completion.value.pointer(&pointer(&self.path[..depth])).expect("the path exists")
    }

    /// The value that is changed.
    pub(crate) fn old(&self) -> &'h Value {
        self.at(self.path.len())
    }

    /// The other operations with this `f` that ended `ok`, each with its result.
    pub(crate) fn others(&self, f: &str) -> impl Iterator<Item = (Pair<'h>, &'h Value)> {
        let index = self.invoke.index;
        self.history
            .pairs()
            .filter(move |pair| {
                pair.invoke.f == f && pair.invoke.index != index && pair.outcome() == Kind::Ok
            })
            .filter_map(|pair| Some((pair, &pair.completion?.value)))
    }

    fn place(&self) -> String {
        self.invoke.f.clone() + &pointer(&self.path)
    }

    pub(crate) fn apply(&self) -> History {
        let mut ops = self.history.ops().to_vec();
        let op = &mut ops[self.completion.index as usize];
        match (self.edit, self.path.split_last()) {
            (Edit::Refuse, _) => (op.kind, op.value) = (Kind::Fail, self.invoke.value.clone()),
            (Edit::Accept, _) => (op.kind, op.value, op.error) = (Kind::Ok, self.new.clone(), None),
            (Edit::Remove | Edit::Duplicate | Edit::Swap, Some((last, parent))) => {
                let elements = op.value.pointer_mut(&pointer(parent)).unwrap().as_array_mut().unwrap();
                let position: usize = last.parse().unwrap();
                match self.edit {
                    Edit::Remove => drop(elements.remove(position)),
                    Edit::Duplicate => elements.insert(position, elements[position].clone()),
                    _ => elements.swap(position, position + 1),
                }
            }
            (edit, _) => match op.value.pointer_mut(&pointer(&self.path)).unwrap() {
                Value::Array(list) if edit == Edit::Insert => list.push(self.new.clone()),
                value => *value = self.new.clone(),
            },
        }
        History::new(ops).unwrap()
    }
}

/// Changes after which a history is still one that a correct system may produce.
pub(crate) struct Harmless {
    pattern: &'static str,
    edits: &'static [Edit],
    reason: &'static str,
    condition: fn(&Change<'_>) -> bool,
}

/// These edits are harmless at the places that match `pattern`.
pub(crate) fn harmless(pattern: &'static str, edits: &'static [Edit], reason: &'static str) -> Harmless {
    Harmless { pattern, edits, reason, condition: |_| true }
}

impl Harmless {
    /// Narrows the entry to the changes for which its reason holds.
    pub(crate) fn when(self, condition: fn(&Change<'_>) -> bool) -> Harmless {
        Harmless { condition, ..self }
    }

    fn matches(&self, change: &Change<'_>) -> bool {
        self.matches_edit_and_place(change) && (self.condition)(change)
    }

    fn matches_edit_and_place(&self, change: &Change<'_>) -> bool {
        let place = [&change.invoke.f].into_iter().chain(&change.path);
        self.edits.contains(&change.edit)
            && self.pattern.split('/').count() == 1 + change.path.len()
            && self.pattern.split('/').zip(place).all(|(wanted, segment)| wanted == "*" || wanted == segment)
    }
}

/// The history in `tests/recordings/NAME.jsonl`.
pub(crate) fn recording(name: &str) -> History {
    let path = format!("{}/tests/recordings/{name}.jsonl", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read(&path).unwrap_or_else(|error| panic!("{path}: {error}"));
    History::read(&text[..]).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Asserts that the histories are valid, and that no corruption is valid unless it is listed as harmless.
#[track_caller]
pub(crate) fn assert_catches_corruption(checker: &str, histories: &[History], harmless: &[Harmless]) {
    let problems = problems(checker, histories, harmless);
    assert!(problems.is_empty(), "\n{problems}");
}

/// Returns one line for each kind of corruption that the checker missed, and for each entry of `harmless`
/// that was not needed.
fn problems(checker: &str, histories: &[History], harmless: &[Harmless]) -> String {
    let checker = by_name(checker).expect("a checker");
    let (mut text, mut needed, mut tried) = (String::new(), vec![0; harmless.len()], 0);
    let is_valid =
        |change: &Change<'_>| checker.check(&change.apply(), &Budget::unlimited()).valid == Validity::Valid;
    let entry_for = |change: &Change<'_>| harmless.iter().position(|entry| entry.matches(change));
    for (number, history) in histories.iter().enumerate() {
        let verdict = checker.check(history, &Budget::unlimited());
        assert_eq!(verdict.valid, Validity::Valid, "history {number}: {}", verdict.summary);
        for ((shape, edit), changes) in changes(history) {
            let (sampled, mut missed) = (sample(&changes), Vec::new());
            for change in sampled.iter().filter(|change| is_valid(change)) {
                match entry_for(change) {
                    Some(entry) => needed[entry] += 1,
                    None => missed.push(change),
                }
            }
            // The sample may lack the few changes of a narrow entry.
            for change in &changes {
                // Conditions search the whole history, so they run only if an unused entry may match.
                let mut entries = harmless.iter().zip(&needed);
                if !entries.any(|(entry, count)| *count == 0 && entry.matches_edit_and_place(change)) {
                    continue;
                }
                if let Some(entry) = entry_for(change).filter(|entry| needed[*entry] == 0) {
                    needed[entry] += usize::from(is_valid(change));
                }
            }
            tried += sampled.len();
            if let Some(first) = missed.first() {
                let (count, all, index) = (missed.len(), sampled.len(), first.completion.index);
                let (place, old, new) = (first.place(), first.old().to_string(), first.new.to_string());
                let example = format!("history {number}, event {index}, {place}: {old:.60} -> {new:.60}");
                writeln!(text, "missed {count} of {all} {edit:?} at {shape}, as in {example}").unwrap();
            }
        }
    }
    println!("{}: {tried} changes", checker.name());
    for (Harmless { pattern, edits, reason, .. }, count) in harmless.iter().zip(needed) {
        println!("{count:6} harmless at {pattern}: {reason}");
        if count == 0 {
            writeln!(text, "unused: {edits:?} at {pattern}: {reason}").unwrap();
        }
    }
    text
}

/// Evenly spaced changes, with the first and the last.
pub(crate) fn sample<'c, 'h>(changes: &'c [Change<'h>]) -> Vec<&'c Change<'h>> {
    let count = changes.len().min(cases(SAMPLES) as usize);
    (0..count).map(|step| &changes[step * (changes.len() - 1) / (count - 1).max(1)]).collect()
}

/// All changes, by the shape of their place and their kind.
pub(crate) fn changes(history: &History) -> BTreeMap<(String, Edit), Vec<Change<'_>>> {
    let completed = || history.pairs().filter_map(|pair| Some((pair.invoke, pair.completion?)));
    let succeeded = || completed().filter(|(_, completion)| completion.kind == Kind::Ok);
    let mut seen: BTreeMap<String, Vec<&Value>> = BTreeMap::new();
    for (_, completion) in succeeded() {
        for (path, _, value) in places(&completion.value) {
            let values = seen.entry(shape(&completion.f, &path)).or_default();
            values.extend((!values.contains(&value)).then_some(value));
        }
    }
    let mut changes: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (invoke, completion) in completed() {
        let mut add = |path: &[String], edit, new| {
            let change = Change { history, invoke, completion, edit, path: path.to_vec(), new };
            changes.entry((shape(&invoke.f, path), edit)).or_default().push(change);
        };
        if completion.kind == Kind::Ok {
            add(&[], Edit::Refuse, Value::Null);
            for (path, parent, value) in places(&completion.value) {
                let similar = &seen[&shape(&invoke.f, &path)];
                for (edit, new) in edits(value, parent, path.last(), similar) {
                    add(&path, edit, new);
                }
            }
        } else if completion.kind == Kind::Fail {
            let similar = succeeded().map(|(_, other)| other).filter(|other| other.f == invoke.f);
            if let Some(nearest) = similar.min_by_key(|other| other.index.abs_diff(completion.index)) {
                add(&[], Edit::Accept, nearest.value.clone());
            }
        }
    }
    changes
}

/// The edits of one value, each with the new value.
fn edits(value: &Value, parent: &Value, name: Option<&String>, similar: &[&Value]) -> Vec<(Edit, Value)> {
    let mut edits = Vec::new();
    let others = similar.iter().copied().filter(|other| *other != value && !other.is_null());
    let replacements = others.clone().take(MAX_BORROWED).map(|other| (Edit::Replace, other.clone()));
    match value {
        Value::Null => edits.extend(replacements),
        Value::Bool(truth) => edits.push((Edit::Flip, json!(!truth))),
        Value::Number(number) => {
            let number = number.as_i128().expect("histories have only integers");
            let mut add = |edit, new| edits.extend(serde_json::to_value(new).ok().map(|new| (edit, new)));
            add(Edit::Increment, number + 1);
            add(Edit::Invent, number + 1_000_003);
            if number != 0 {
                add(Edit::Decrement, number - 1);
            }
        }
        Value::String(text) => edits.extend(replacements.chain([(Edit::Invent, json!(format!("{text}9")))])),
        Value::Array(list) => {
            let foreign =
                || others.clone().filter_map(Value::as_array).flatten().filter(|new| !list.contains(new));
            let mut ends: Vec<&Value> = foreign().next().into_iter().chain(foreign().next_back()).collect();
            ends.dedup();
            edits.extend(ends.into_iter().map(|new| (Edit::Insert, new.clone())));
        }
        Value::Object(_) => {}
    }
    if let Some((list, name)) = parent.as_array().zip(name) {
        edits.extend([(Edit::Remove, Value::Null), (Edit::Duplicate, Value::Null)]);
        let next = list.get(name.parse::<usize>().unwrap() + 1).filter(|next| *next != value);
        edits.extend(next.map(|next| (Edit::Swap, next.clone())));
    } else if !value.is_null() {
        edits.push((Edit::Erase, Value::Null));
    }
    edits
}

/// The value and all values in it, each with its path and its parent.
fn places(root: &Value) -> Vec<(Vec<String>, &Value, &Value)> {
    let (mut places, mut next) = (vec![(Vec::new(), &Value::Null, root)], 0);
    while let Some((path, _, value)) = places.get(next).cloned() {
        let elements = value
            .as_array()
            .into_iter()
            .flatten()
            .zip(0..)
            .map(|(child, n): (_, u32)| (n.to_string(), child));
        let fields = value.as_object().into_iter().flatten().map(|(name, child)| (name.clone(), child));
        places.extend(
            elements.chain(fields).map(|(name, child)| ([&path[..], &[name]].concat(), value, child)),
        );
        next += 1;
    }
    places
}

/// The pattern that similar places share. Numbers become `*`, except a small number that follows another
/// number, which usually indexes a tuple in a list.
fn shape(f: &str, path: &[String]) -> String {
    let (mut shape, mut is_in_element) = (f.to_owned(), false);
    for segment in path {
        let is_element = segment.parse::<u64>().is_ok_and(|number| !is_in_element || number > 7);
        write!(shape, "/{}", if is_element { "*" } else { segment }).unwrap();
        is_in_element = is_element;
    }
    shape
}

fn pointer(path: &[String]) -> String {
    path.iter().flat_map(|segment| ["/".to_owned(), segment.replace('~', "~0").replace('/', "~1")]).collect()
}

#[test]
fn a_missed_change_and_an_unused_entry_are_problems() {
    let text = r#"0 invoke echo "a"
                  0 ok echo "a"
                  0 invoke echo "b"
                  0 ok echo "b""#;
    let problems =
        |harmless: &[Harmless]| problems("echo", &[rashomon_checkers::notation::history(text)], harmless);
    let refused = || harmless("echo", &[Edit::Refuse], "a request may fail");
    assert_eq!(problems(&[refused()]), "");
    assert_eq!(
        problems(&[refused().when(|change| change.old() == "a"), harmless("echo", &[Edit::Invent], "wrong")]),
        "missed 1 of 2 Refuse at echo, as in history 0, event 3, echo: \"b\" -> null\n\
         unused: [Invent] at echo: wrong\n"
    );
}
