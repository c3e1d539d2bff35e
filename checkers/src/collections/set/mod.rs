//! Checks that a set keeps every element that was added, and has no others.

mod eventual;

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, History, Kind, Map, Phase, Value, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, Visibility, anomaly, by_key, completed, wrong};
use crate::describe::node;
use crate::stats::quantiles;
use crate::undecided::Undecided;
use crate::values::{ValueId, ValueTable};
pub use eventual::EventualSet;
use eventual::FinalReads;

/// Follows every element of a set that only grows, as Jepsen's `set-full` does.
///
/// Operations: `add` with the element; `read`, whose `ok` value lists all elements. Keys are separate sets.
/// An element is *known* when its add is acknowledged, or when a read first shows it. So an add that ended
/// `info` counts from the first read that shows it, and the element is then `recovered`.
///
/// - *stable*: every read that began after some time shows it;
/// - *lost*: known, but missing from a read that began later, and never seen again;
/// - *never read*: its add was not acknowledged and no read shows it, or no read began after it was known;
/// - *stale*: stable, but missing from some read that began after it was known;
/// - *phantom*: shown by a read that ended before any add of it began, or although all its adds failed;
/// - *duplicate*: twice in one read.
///
/// Lost, phantom and duplicate elements are *invalid*; stale ones only for [`Set::linearizable`]. *Unknown*
/// when no read began after an element was known.
#[derive(Clone, Debug, Default)]
pub struct Set {
    linearizable: bool,
}

impl Set {
    /// A checker that also reports stale elements.
    pub fn linearizable() -> Set {
        Set { linearizable: true }
    }
}

impl Decide for Set {
    fn name(&self) -> &'static str {
        "set"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let (elements, reads) = elements(history, "add", false, budget)?;
        if reads == 0 {
            return Err(Undecided::vacuous("no read succeeded"));
        }
        let with = |state: State| elements.iter().filter(move |element| element.is(state));
        let mut anomalies = Anomalies::within(budget);
        for element in &elements {
            for (state, name) in ANOMALIES {
                let is_allowed = state == State::Stale && !self.linearizable;
                if element.is(state) && !is_allowed {
                    anomalies.add(name, || element.anomaly(state, name));
                }
            }
        }
        let counts = State::ALL.map(|state| (state.name(), with(state).count()));
        let listed = counts.map(|(name, count)| format!("{count} {}", name.replace('_', " ")));
        let facts = format!("{} elements: {}", elements.len(), listed.join(", "));
        let tested = match counts[0].1 {
            0 => Err("no read began after an element was known"),
            _ => Ok(""),
        };
        let order = ANOMALIES.map(|(_, name)| name);
        let verdict = anomalies.conclude(self.name(), &order, &facts, tested, &counts);
        let examples = State::ALL[1..].iter().map(|state| {
            let values = with(*state).map(|element| &element.value);
            (state.name().to_owned(), values.take(MAX_EXAMPLES).cloned().collect())
        });
        let examples: Map<String, Value> = examples.collect();
        let stable = elements.iter().filter_map(Element::stable_latency).collect();
        let lost = elements.iter().filter_map(Element::lost_latency).collect();
        Ok(verdict
            .with_stat("elements", elements.len())
            .with_stat("recovered", elements.iter().filter(|element| element.is_recovered()).count())
            .with_stat("reads", reads)
            .with_stat("stable_latency", quantiles(stable))
            .with_stat("lost_latency", quantiles(lost))
            .with_stat("examples", examples))
    }
}

/// Maximum number of example values per state in the statistics.
const MAX_EXAMPLES: usize = 8;

/// The states that are anomalies, the worst first, with their names.
const ANOMALIES: [(State, &str); 4] = [
    (State::Lost, "lost-element"),
    (State::Phantom, "phantom-element"),
    (State::Duplicate, "duplicate-element"),
    (State::Stale, "stale-read"),
];

/// What happened to an element. The first three exclude each other, and a stale element is also stable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Stable,
    Lost,
    NeverRead,
    Stale,
    Phantom,
    Duplicate,
}

impl State {
    const ALL: [State; 6] =
        [State::Stable, State::Lost, State::NeverRead, State::Stale, State::Phantom, State::Duplicate];

    fn name(self) -> &'static str {
        match self {
            State::Stable => "stable",
            State::Lost => "lost",
            State::NeverRead => "never_read",
            State::Stale => "stale",
            State::Phantom => "phantom",
            State::Duplicate => "duplicate",
        }
    }
}

/// One element of one set.
#[derive(Debug)]
struct Element<'h> {
    value: Value,
    adds: Vec<Pair<'h>>,
    visibility: Visibility<'h>,
    finals: FinalReads<'h>,
    /// The first read that shows the element although no add explains it.
    phantom: Option<Pair<'h>>,
    /// The first read that shows it twice.
    duplicate: Option<Pair<'h>>,
    /// The first successful removal that no add explains.
    phantom_removal: Option<Pair<'h>>,
}

/// The operations on one element, collected while the history is read. Reads are indices into the set's
/// reads.
#[derive(Debug, Default)]
struct Mentions<'h> {
    adds: Vec<Pair<'h>>,
    removals: Vec<Pair<'h>>,
    shown: Vec<u32>,
    duplicate: Option<u32>,
}

/// The successful reads of one set, and the operations on each element.
type Operations<'h> = (Vec<Pair<'h>>, BTreeMap<ValueId, Mentions<'h>>);

/// All elements of all sets, and the number of successful reads. The error says what is wrong with an
/// operation, or which budget ran out. Only some sets have the operation `remove`.
fn elements<'h>(
    history: &'h History,
    add: &str,
    has_remove: bool,
    budget: &Budget<'_>,
) -> Result<(Vec<Element<'h>>, usize), Undecided> {
    let mut values = ValueTable::default();
    let sets = by_key(history, budget, |(reads, elements): &mut Operations<'_>, pair| {
        if pair.invoke.f == add {
            elements.entry(values.intern(&pair.invoke.value)).or_default().adds.push(pair);
            return Ok(0);
        }
        if has_remove && pair.invoke.f == "remove" {
            elements.entry(values.intern(&pair.invoke.value)).or_default().removals.push(pair);
            return Ok(0);
        }
        if pair.invoke.f != "read" {
            return Err(wrong(&pair, format!("a set has no operation `{}`", pair.invoke.f)));
        }
        let Some(completion) = pair.completion.filter(|op| op.kind == Kind::Ok) else { return Ok(0) };
        let list = match &completion.value {
            Value::Array(list) => list.as_slice(),
            // Programs in Clojure and Go may write `null` for an empty collection.
            Value::Null => &[],
            other => {
                return Err(format!("op {}: a read of a set returns a list, not {other}", completion.index));
            }
        };
        let read = reads.len() as u32;
        reads.push(pair);
        for value in list {
            let element = elements.entry(values.intern(value)).or_default();
            if element.shown.last() == Some(&read) {
                element.duplicate.get_or_insert(read);
            } else {
                element.shown.push(read);
            }
        }
        Ok(list.len() * size_of::<u32>())
    })?;
    let count = sets.iter().map(|(reads, _)| reads.len()).sum();
    let elements = sets.into_iter().flat_map(|(reads, elements)| {
        let is_final = |place: &u32| reads[*place as usize].invoke.phase() == Phase::Final;
        let finals: Vec<u32> = (0..reads.len() as u32).filter(is_final).collect();
        let changes = elements.values().flat_map(|mentions| mentions.adds.iter().chain(&mentions.removals));
        let quiet_from = changes.map(completed).max().unwrap_or(0);
        let element = |(id, mentions)| Element::new(values.get(id), mentions, &reads, (&finals, quiet_from));
        elements.into_iter().map(element).collect::<Vec<_>>()
    });
    Ok((elements.collect(), count))
}

impl<'h> Element<'h> {
    /// Determines what happened to one element. `finals` holds the indices of the final reads, and the event
    /// index at which the last add or removal ended.
    fn new(value: Value, mentions: Mentions<'h>, reads: &[Pair<'h>], finals: (&[u32], u64)) -> Element<'h> {
        let Mentions { adds, removals, shown, duplicate } = mentions;
        let acknowledged = adds.iter().copied().filter(|add| add.outcome() == Kind::Ok);
        let visibility = Visibility::new(acknowledged, reads, &shown);
        let at = |place: u32| reads[place as usize];
        let is_explained = |read: &Pair<'_>| {
            adds.iter().any(|add| add.outcome() != Kind::Fail && add.invoke.index < completed(read))
        };
        let phantom = shown.iter().map(|place| at(*place)).find(|read| !is_explained(read));
        let phantom_removal =
            removals.iter().copied().find(|removal| removal.outcome() == Kind::Ok && !is_explained(removal));
        let final_reads = finals.0.iter().map(|place| (at(*place), shown.binary_search(place).is_ok()));
        let finals = FinalReads::new(&final_reads, &adds, &removals, finals.1);
        Element { value, visibility, finals, phantom, duplicate: duplicate.map(at), phantom_removal, adds }
    }

    fn is(&self, state: State) -> bool {
        let Visibility { last_shown, last_missing, .. } = self.visibility;
        let is_lost = self.visibility.is_lost();
        match state {
            State::Stable => last_shown.is_some() && !is_lost,
            State::Lost => is_lost,
            State::NeverRead => last_shown.is_none() && !is_lost,
            State::Stale => self.is(State::Stable) && last_missing.is_some(),
            State::Phantom => self.phantom.is_some(),
            State::Duplicate => self.duplicate.is_some(),
        }
    }

    /// Whether only a read, and no acknowledgement, proves that the element was added.
    fn is_recovered(&self) -> bool {
        self.visibility.last_shown.is_some()
            && self.phantom.is_none()
            && self.adds.iter().all(|add| add.outcome() != Kind::Ok)
    }

    /// The time from when the element was known until every read showed it.
    fn stable_latency(&self) -> Option<Duration> {
        let known = self.visibility.known.filter(|_| self.is(State::Stable))?.completion?.time;
        let missing = self.visibility.last_missing;
        Some(missing.map_or(Duration::ZERO, |read| read.invoke.time.since(known)))
    }

    /// The time from when the element was known until a read showed it for the last time.
    fn lost_latency(&self) -> Option<Duration> {
        let known = self.visibility.known.filter(|_| self.is(State::Lost))?.completion?.time;
        let shown = self.visibility.last_shown;
        Some(shown.map_or(Duration::ZERO, |read| read.invoke.time.since(known)))
    }

    fn anomaly(&self, state: State, name: &str) -> Anomaly {
        let value = &self.value;
        let index = |pair: Option<Pair<'_>>| pair.map_or(0, |pair| pair.invoke.index);
        let add = self.adds.first().copied();
        let mut details = vec![("element".to_owned(), value.clone())];
        let (ops, because) = match state {
            State::Phantom => {
                let reason = match add {
                    None => "no operation added it".to_owned(),
                    Some(add) if add.outcome() == Kind::Fail => {
                        format!("its add (op {}) failed, so it did not happen", add.invoke.index)
                    }
                    Some(add) => format!("its add (op {}) began later", add.invoke.index),
                };
                let because = format!("a read (op {}) returned {value}, but {reason}", index(self.phantom));
                (vec![add, self.phantom], because)
            }
            State::Duplicate => {
                let because =
                    format!("a read (op {}) returned {value} more than once", index(self.duplicate));
                (vec![add, self.duplicate], because)
            }
            State::Lost | State::Stale | State::Stable | State::NeverRead => {
                let Visibility { known, last_shown, last_missing, first_missing } = self.visibility;
                details.extend(
                    (state == State::Lost).then(|| ("last_missing".to_owned(), index(last_missing).into())),
                );
                let known_by = known.map_or_else(String::new, |known| match known.invoke.f.as_str() {
                    "read" => format!("a read (op {}) returned {value}", known.invoke.index),
                    add => format!("{add} {value} (op {}) was acknowledged", known.invoke.index),
                });
                let others = match (state, last_shown) {
                    (State::Stale, _) => "although other reads did".to_owned(),
                    (_, Some(last)) => format!("and neither did any read after op {}", last.invoke.index),
                    (_, None) => "and neither did any other read".to_owned(),
                };
                let from = first_missing.as_ref().and_then(node);
                let from = from.map_or_else(String::new, |node| format!(" from {node}"));
                let because = format!(
                    "{known_by}, but a later read{from} (op {}) did not return it, {others}",
                    index(first_missing)
                );
                let is_earlier =
                    |op: &Pair<'_>| first_missing.is_some_and(|read| op.invoke.index < completed(&read));
                let add = self.adds.iter().copied().find(|add| add.outcome() != Kind::Fail);
                let add = add.filter(|_| known.is_some_and(|known| known.invoke.f == "read"));
                (vec![add.filter(is_earlier), known, last_shown.filter(is_earlier), first_missing], because)
            }
        };
        let ops = ops.into_iter().flatten().collect();
        anomaly(name, because, ops, details)
    }
}
