//! Checks a service that stores records under ids which the service itself assigns.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::rpc::{MISSING, PENDING};
use rashomon_core::{History, Kind, Phase, Validity, Value, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, by_key, completed, wrong};
use crate::undecided::Undecided;

/// Checks that every record whose creation was acknowledged can be fetched with its value, and that no two
/// records get the same id.
///
/// Each key is one record. `create` takes its value and returns its id. `fetch` returns the value, `"done"`
/// for a finished job without a value, `{"pending": TEXT}` or `{"missing": TEXT}`. A *final* fetch is invoked
/// with [`Phase::Final`], when the system has had time to catch up. Other fetches may be behind.
///
/// - *lost record*: missing in a final fetch;
/// - *duplicate id*: two creates returned the same id;
/// - *wrong value*: any fetch returned another value;
/// - *unfinished job*: pending in a final fetch.
///
/// Each is *invalid*. Otherwise the verdict is *unknown* unless there are acknowledged records, and the last
/// fetch of each has found it complete.
#[derive(Clone, Debug, Default)]
pub struct Records {
    /// Whether fetches are known not to lag. Then a record that disappears for a while makes the verdict
    /// *unknown*: that is either a bug, or a cache that the system file does not mention.
    pub never_lags: bool,
}

/// The anomalies, the worst first.
const ORDER: [&str; 4] = ["lost-record", "duplicate-id", "wrong-value", "unfinished-job"];

/// The successful operations of one key.
#[derive(Default)]
struct Record<'h> {
    create: Option<Pair<'h>>,
    /// The fetches that began after the creation of the record was acknowledged.
    fetches: Vec<Pair<'h>>,
}

fn result<'h>(pair: &Pair<'h>) -> &'h Value {
    &pair.completion.unwrap_or(pair.invoke).value
}

fn is_complete(fetch: &Pair<'_>) -> bool {
    !has(fetch, MISSING) && !has(fetch, PENDING)
}

fn has(fetch: &Pair<'_>, state: &str) -> bool {
    result(fetch).get(state).is_some()
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

impl<'h> Record<'h> {
    fn add(&mut self, pair: Pair<'h>) -> Result<usize, String> {
        match (pair.invoke.f.as_str(), self.create) {
            ("create" | "fetch", _) if pair.outcome() != Kind::Ok => {}
            ("create", Some(_)) => return Err(wrong(&pair, "each `create` needs a key of its own")),
            ("create", None) => self.create = Some(pair),
            ("fetch", Some(create)) if pair.invoke.index > completed(&create) => self.fetches.push(pair),
            ("fetch", _) => {}
            (other, _) => return Err(wrong(&pair, format!("records have no operation `{other}`"))),
        }
        Ok(size_of::<Record<'_>>() * 2)
    }
}

fn check_fetches(create: Pair<'_>, fetches: &[Pair<'_>], anomalies: &mut Anomalies) {
    let (value, id) = (&create.invoke.value, result(&create));
    let created = || format!("create {value} (op {}) was acknowledged with the id {id}", create.invoke.index);
    let is_wrong = |fetch: &Pair<'_>| is_complete(fetch) && result(fetch) != value && result(fetch) != "done";
    if let Some(at) = fetches.iter().position(is_wrong) {
        let ops = [create].into_iter().chain(fetches[at.saturating_sub(1)..=at].iter().copied());
        anomalies.report("wrong-value", ops, || {
            format!(
                "{}, but a fetch (op {}) returned {}",
                created(),
                fetches[at].invoke.index,
                result(&fetches[at])
            )
        });
    }
    for (state, name, found) in
        [(MISSING, "lost-record", "did not find it"), (PENDING, "unfinished-job", "found it unfinished")]
    {
        let is_late = |fetch: &Pair<'_>| fetch.invoke.phase() == Phase::Final && has(fetch, state);
        let Some(at) = fetches.iter().position(is_late) else { continue };
        // If an earlier fetch saw the record in a better state, cite the two fetches around the change. They
        // show when it happened.
        let before = fetches[..at].iter().rposition(|fetch| !has(fetch, state) && !has(fetch, MISSING));
        let change = before.map_or(&[][..], |before| &fetches[before..=before + 1]);
        anomalies.report(name, [create, fetches[at]].into_iter().chain(change.iter().copied()), || {
            let (op, reply) = (fetches[at].invoke.index, text(&result(&fetches[at])[state]));
            format!("{}, but the final fetch (op {op}) {found}: {reply}", created())
        });
    }
}

/// Whether a record disappeared: a fetch found it, and two later fetches did not, although the system
/// acknowledged another record between these two. `creates` has the acknowledged creates of all records, in
/// the order of their completion.
fn has_vanished(fetches: &[Pair<'_>], creates: &[Pair<'_>]) -> bool {
    let Some(found) = fetches.iter().filter(|fetch| is_complete(fetch)).map(completed).min() else {
        return false;
    };
    fetches.split(|fetch| fetch.invoke.index < found || !has(fetch, MISSING)).any(|missing| {
        let [first, .., last] = missing else { return false };
        let later = &creates[creates.partition_point(|create| completed(create) < completed(first))..];
        let mut between = later.iter().take_while(|create| completed(create) < last.invoke.index);
        between.any(|create| create.invoke.index > completed(first))
    })
}

impl Decide for Records {
    fn name(&self) -> &'static str {
        "records"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let keys = by_key(history, budget, Record::add)?;
        let mut records: Vec<_> = keys.iter().filter_map(|key| Some((key.create?, &key.fetches))).collect();
        records.sort_unstable_by_key(|(create, _)| completed(create));
        let (mut anomalies, mut ids) = (Anomalies::within(budget), BTreeMap::new());
        let (mut found, mut late, mut has_values) = (0, 0, false);
        for &(create, fetches) in &records {
            if let Some(other) = ids.insert(text(result(&create)), create) {
                anomalies.report("duplicate-id", [other, create], || {
                    let (id, one, two) = (result(&create), other.invoke.index, create.invoke.index);
                    format!("the id {id} was given twice, to op {one} and to op {two}")
                });
            }
            check_fetches(create, fetches, &mut anomalies);
            if let Some(last) = fetches.last().filter(|last| is_complete(last)) {
                found += 1;
                late += usize::from(fetches.iter().any(|fetch| has(fetch, MISSING)));
                has_values |= result(last) != "done";
            }
        }
        let delays =
            if late > 0 { format!(", {late} after being missing for a while") } else { String::new() };
        let facts = format!("{} records acknowledged, {found} found{delays}", records.len());
        let tested = match found {
            0 => Err(""),
            _ if found < records.len() => Err("some records have no final fetch"),
            _ if has_values => Ok(""),
            _ => Ok("; no fetch returned a value, so only ids and states were checked"),
        };
        let counts = [("records", records.len()), ("found", found), ("late", late)];
        let verdict = anomalies.conclude(self.name(), &ORDER, &facts, tested, &counts);
        let creates: Vec<Pair<'_>> = records.iter().map(|(create, _)| *create).collect();
        if verdict.valid == Validity::Valid
            && self.never_lags
            && let Some((create, _)) = records.iter().find(|(_, fetches)| has_vanished(fetches, &creates))
        {
            return Err(Undecided::inconclusive(&format!(
                "record {} was found, then missing while new records were accepted, and then found again. \
                 If reads may be stale, as with a cache or replicas, set `settle`",
                create.invoke.value
            )));
        }
        Ok(verdict)
    }
}
