//! Checks stores in which each value is written once: under an id that the service assigns, or under a key.

mod store;

use std::collections::BTreeMap;

use rashomon_core::rpc::{MISSING, PENDING};
use rashomon_core::{History, Value, Verdict};

use crate::archive::Archive;
use crate::findings::Findings;
use crate::recorder::{self, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};
use store::{Access, Record, Store};

/// Checks that every record whose creation was acknowledged can be fetched with its value, and that no two
/// records get the same id.
///
/// Each key is one record. `create` takes its value and returns its id. `fetch` returns the value, `"done"`
/// for a finished job without a value, `{"pending": TEXT}` or `{"missing": TEXT}`. A *final* fetch is invoked
/// with [`Phase::Final`](rashomon_core::Phase::Final), when the system has had time to catch up. Other
/// fetches may be behind.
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
/// node. A *final* read is invoked with [`Phase::Final`](rashomon_core::Phase::Final), when the system has
/// had time to catch up.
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

impl Checker for Records {
    fn name(&self) -> &'static str {
        "records"
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Store::new(self.name(), ["create", "fetch"], check_records), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Store::new(self.name(), ["create", "fetch"], check_records))))
    }
}

impl Checker for WriteOnce {
    fn name(&self) -> &'static str {
        "write-once"
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Store::new(self.name(), ["write", "read"], check_writes), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Store::new(self.name(), ["write", "read"], check_writes))))
    }
}

fn is_complete(result: &Value) -> bool {
    result.get(MISSING).is_none() && result.get(PENDING).is_none()
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn delays(late: usize) -> String {
    if late > 0 { format!(", {late} after being missing for a while") } else { String::new() }
}

fn check_fetches(store: &Store, record: &Record<'_>, findings: &mut Findings) {
    let Record { create, fetches } = record;
    let (value, id) = (store.argument(create), store.result(create));
    let created = || format!("create {value} (op {}) was acknowledged with the id {id}", create.op.index());
    let is_wrong = |result: Value| is_complete(&result) && result != value && result != "done";
    if let Some(at) = fetches.iter().position(|fetch| is_wrong(store.result(fetch))) {
        let ops = [*create].into_iter().chain(fetches[at.saturating_sub(1)..=at].iter().copied());
        findings.cite("wrong-value", ops.map(|access| access.op), || {
            let (op, result) = (fetches[at].op.index(), store.result(fetches[at]));
            format!("{}, but a fetch (op {op}) returned {result}", created())
        });
    }
    let has = |fetch: &Access, state: &str| store.result(fetch).get(state).is_some();
    for (state, name, found) in
        [(MISSING, "lost-record", "did not find it"), (PENDING, "unfinished-job", "found it unfinished")]
    {
        let is_as_bad = |fetch: &Access| has(fetch, state) || has(fetch, MISSING);
        let Some((fetch, proof)) = record.first_final(|fetch| has(fetch, state), is_as_bad) else { continue };
        findings.cite(name, proof, || {
            let (op, reply) = (fetch.op.index(), text(&store.result(fetch)[state]));
            format!("{}, but the final fetch (op {op}) {found}: {reply}", created())
        });
    }
}

fn check_records(store: &Store, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
    let (mut findings, mut creates) = (Findings::within(budget), Vec::new());
    let (mut found, mut late, mut has_values) = (0, 0, false);
    for key in store.keys() {
        let Some(record) = Record::of(key) else { continue };
        creates.push(record.create);
        check_fetches(store, &record, &mut findings);
        if let Some(last) = record.fetches.last().map(|last| store.result(last)).filter(is_complete) {
            found += 1;
            late +=
                usize::from(record.fetches.iter().any(|fetch| store.result(fetch).get(MISSING).is_some()));
            has_values |= last != "done";
        }
    }
    creates.sort_unstable_by_key(|create| create.op.completed());
    let mut ids = BTreeMap::new();
    for create in &creates {
        let id = store.result(create);
        if let Some(other) = ids.insert(text(&id), create.op) {
            findings.cite("duplicate-id", [other, create.op], || {
                format!(
                    "the id {id} was given twice, to op {} and to op {}",
                    other.index(),
                    create.op.index()
                )
            });
        }
    }
    let facts = format!("{} records acknowledged, {found} found{}", creates.len(), delays(late));
    let tested = match found {
        0 => Err(""),
        _ if found < creates.len() => Err("some records have no final fetch"),
        _ if has_values => Ok(""),
        _ => Ok("; no fetch returned a value, so only ids and states were checked"),
    };
    let counts = [("records", creates.len()), ("found", found), ("late", late)];
    Ok(findings.read_operations(archive)?.conclude(Records.name(), &ORDER, &facts, tested, &counts))
}

fn check_writes(store: &Store, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
    let mut findings = Findings::within(budget);
    let (mut written, mut found, mut late) = (0, 0, 0);
    let is_missing = |read: &Access| store.result(read).is_null();
    for key in store.keys() {
        if let Some((write, read)) = store::aborted_read(key) {
            findings.cite("G1a", [write.op, read.op], || {
                let (value, write, read) = (store.argument(write), write.op.index(), read.op.index());
                format!("write {value} (op {write}) failed, but a read (op {read}) returned its value")
            });
        }
        let Some(record) = Record::of(key) else { continue };
        let (write, reads, value) = (record.create.op, &record.fetches, store.argument(record.create));
        let acknowledged = || format!("write {value} (op {}) was acknowledged", write.index());
        if let Some(read) = reads.iter().find(|read| !is_missing(read) && store.result(read) != value) {
            findings.cite("wrong-value", [write, read.op], || {
                format!(
                    "{}, but a read (op {}) returned {}",
                    acknowledged(),
                    read.op.index(),
                    store.result(read)
                )
            });
        }
        if let Some((read, proof)) = record.first_final(is_missing, is_missing) {
            findings.cite("lost-write", proof, || {
                format!("{}, but the final read (op {}) did not find it", acknowledged(), read.op.index())
            });
        }
        written += 1;
        if reads.last().is_some_and(|last| !is_missing(last)) {
            found += 1;
            late += usize::from(reads.iter().any(|read| is_missing(read)));
        }
    }
    let facts = format!("{written} writes acknowledged, {found} found{}", delays(late));
    let tested = match found {
        0 => Err(""),
        _ if found < written => Err("some keys have no final read"),
        _ => Ok(""),
    };
    let order = ["lost-write", "wrong-value", "G1a"];
    let counts = [("writes", written), ("found", found), ("late", late)];
    Ok(findings.read_operations(archive)?.conclude(WriteOnce.name(), &order, &facts, tested, &counts))
}
