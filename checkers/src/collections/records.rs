//! Checks stores in which each value is written once: under an id that the service assigns, or under a key.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::rpc::{MISSING, PENDING};
use rashomon_core::{History, Kind, Phase, Value, Verdict};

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
#[derive(Clone, Copy, Debug, Default)]
pub struct Records;

/// Checks that every acknowledged `write` can be read in the end, and that no `read` has another value.
///
/// Each key is written at most once. A read returns its value, or `null` if the write has not reached that
/// node. A *final* read is invoked with [`Phase::Final`], when the system has had time to catch up.
///
/// - *lost write*: `null` in a final read;
/// - *wrong value*: any read returned another value;
/// - *G1a*: a read returned the value of a write that failed.
///
/// Each is *invalid*. Otherwise the verdict is *unknown* unless there are acknowledged writes, and the last
/// read of each has found it.
#[derive(Clone, Copy, Debug, Default)]
pub struct WriteOnce;

/// The anomalies, the worst first.
const ORDER: [&str; 4] = ["lost-record", "duplicate-id", "wrong-value", "unfinished-job"];

/// The operations of one key.
#[derive(Default)]
struct Record<'h> {
    create: Option<Pair<'h>>,
    /// The fetches that began after the creation of the record was acknowledged.
    fetches: Vec<Pair<'h>>,
    /// All attempts to create the record.
    attempts: Vec<Pair<'h>>,
    /// The last fetch that succeeded although no creation was acknowledged before it.
    early_fetch: Option<Pair<'h>>,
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
    /// Adds an operation, which must have the name of the `write` or of the `read`.
    fn add(&mut self, pair: Pair<'h>, [write, read]: [&str; 2]) -> Result<usize, String> {
        if pair.invoke.f == write {
            self.attempts.push(pair);
        }
        match (pair.invoke.f.as_str(), self.create) {
            (f, _) if f != write && f != read => {
                return Err(wrong(&pair, format!("records have no operation `{f}`")));
            }
            _ if pair.outcome() != Kind::Ok => {}
            (f, Some(_)) if f == write => {
                return Err(wrong(&pair, format!("each `{f}` needs a key of its own")));
            }
            (f, None) if f == write => self.create = Some(pair),
            (_, Some(create)) if pair.invoke.index > completed(&create) => self.fetches.push(pair),
            _ => self.early_fetch = Some(pair),
        }
        Ok(size_of::<Record<'_>>() * 2)
    }

    /// A write and a read of its value, if all writes of this key have failed.
    fn aborted_read(&self) -> Option<(Pair<'h>, Pair<'h>)> {
        let read = self.early_fetch?;
        let write = self.attempts.iter().find(|write| write.invoke.value == *result(&read))?;
        self.attempts.iter().all(|write| write.outcome() == Kind::Fail).then_some((*write, read))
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
        let is_in_state = |fetch: &Pair<'_>| has(fetch, state);
        let is_as_bad = |fetch: &Pair<'_>| has(fetch, state) || has(fetch, MISSING);
        let Some((fetch, proof)) = first_final(create, fetches, is_in_state, is_as_bad) else { continue };
        anomalies.report(name, proof, || {
            let (op, reply) = (fetch.invoke.index, text(&result(&fetch)[state]));
            format!("{}, but the final fetch (op {op}) {found}: {reply}", created())
        });
    }
}

/// The first final fetch that `is_wrong`, and the operations that prove it. If an earlier fetch was better,
/// these include the two fetches around the change, which show when it happened.
fn first_final<'h>(
    create: Pair<'h>,
    fetches: &[Pair<'h>],
    is_wrong: impl Fn(&Pair<'_>) -> bool,
    is_as_bad: impl Fn(&Pair<'_>) -> bool,
) -> Option<(Pair<'h>, Vec<Pair<'h>>)> {
    let at = fetches.iter().position(|fetch| fetch.invoke.phase() == Phase::Final && is_wrong(fetch))?;
    let before = fetches[..at].iter().rposition(|fetch| !is_as_bad(fetch));
    let change = before.map_or(&[][..], |before| &fetches[before..=before + 1]);
    Some((fetches[at], [&[create, fetches[at]], change].concat()))
}

impl Decide for WriteOnce {
    fn name(&self) -> &'static str {
        "write-once"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let keys =
            by_key(history, budget, |record: &mut Record<'_>, pair| record.add(pair, ["write", "read"]))?;
        let mut anomalies = Anomalies::within(budget);
        for (write, read) in keys.iter().filter_map(Record::aborted_read) {
            anomalies.report("G1a", [write, read], || {
                let (value, write, read) = (&write.invoke.value, write.invoke.index, read.invoke.index);
                format!("write {value} (op {write}) failed, but a read (op {read}) returned its value")
            });
        }
        let (mut written, mut found, mut late) = (0, 0, 0);
        let is_missing = |read: &Pair<'_>| result(read).is_null();
        for (write, reads) in keys.iter().filter_map(|key| Some((key.create?, &key.fetches))) {
            let value = &write.invoke.value;
            let acknowledged = || format!("write {value} (op {}) was acknowledged", write.invoke.index);
            if let Some(read) = reads.iter().find(|read| !is_missing(read) && result(read) != value) {
                anomalies.report("wrong-value", [write, *read], || {
                    format!(
                        "{}, but a read (op {}) returned {}",
                        acknowledged(),
                        read.invoke.index,
                        result(read)
                    )
                });
            }
            if let Some((read, proof)) = first_final(write, reads, is_missing, is_missing) {
                anomalies.report("lost-write", proof, || {
                    format!(
                        "{}, but the final read (op {}) did not find it",
                        acknowledged(),
                        read.invoke.index
                    )
                });
            }
            written += 1;
            if reads.last().is_some_and(|last| !is_missing(last)) {
                found += 1;
                late += usize::from(reads.iter().any(is_missing));
            }
        }
        let facts = format!("{written} writes acknowledged, {found} found{}", delays(late));
        let tested = match found {
            0 => Err(""),
            _ if found < written => Err("some keys have no final read"),
            _ => Ok(""),
        };
        let counts = [("writes", written), ("found", found), ("late", late)];
        Ok(anomalies.conclude(self.name(), &["lost-write", "wrong-value", "G1a"], &facts, tested, &counts))
    }
}

fn delays(late: usize) -> String {
    if late > 0 { format!(", {late} after being missing for a while") } else { String::new() }
}

impl Decide for Records {
    fn name(&self) -> &'static str {
        "records"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let keys =
            by_key(history, budget, |record: &mut Record<'_>, pair| record.add(pair, ["create", "fetch"]))?;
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
        let facts = format!("{} records acknowledged, {found} found{}", records.len(), delays(late));
        let tested = match found {
            0 => Err(""),
            _ if found < records.len() => Err("some records have no final fetch"),
            _ if has_values => Ok(""),
            _ => Ok("; no fetch returned a value, so only ids and states were checked"),
        };
        let counts = [("records", records.len()), ("found", found), ("late", late)];
        Ok(anomalies.conclude(self.name(), &ORDER, &facts, tested, &counts))
    }
}
