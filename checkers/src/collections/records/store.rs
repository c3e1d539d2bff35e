//! The writes and the reads of keys that are each written once.

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Phase, Value, Verdict};

use crate::Budget;
use crate::anomalies::wrong;
use crate::archive::Archive;
use crate::describe::returned;
use crate::findings::Cited;
use crate::recorder::{KeyTable, Recorder};
use crate::undecided::Undecided;
use crate::values::{ValueId, ValueTable};

type Check = fn(&Store, &dyn Archive, &Budget<'_>) -> Result<Verdict, Undecided>;

/// Records the writes, and the reads that have succeeded.
pub(super) struct Store {
    checker: &'static str,
    /// The names of a write and of a read.
    operations: [&'static str; 2],
    check: Check,
    keys: KeyTable,
    values: ValueTable,
    accesses: Vec<Access>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Access {
    pub(super) op: Cited,
    key: u32,
    /// The value of a write. `None` for a read.
    argument: Option<ValueId>,
    /// Null unless the operation has succeeded.
    result: ValueId,
    is_final: bool,
}

impl Store {
    pub(super) fn new(checker: &'static str, operations: [&'static str; 2], check: Check) -> Box<Store> {
        let (keys, values) = (KeyTable::default(), ValueTable::default());
        Box::new(Store { checker, operations, check, keys, values, accesses: Vec::new() })
    }

    /// The operations of each key, in the order in which they began.
    pub(super) fn keys(&self) -> impl Iterator<Item = &[Access]> {
        self.accesses.chunk_by(|one, other| one.key == other.key)
    }

    pub(super) fn argument(&self, write: &Access) -> Value {
        write.argument.map_or(Value::Null, |id| self.values.get(id))
    }

    pub(super) fn result(&self, access: &Access) -> Value {
        self.values.get(access.result)
    }
}

impl Recorder for Store {
    fn name(&self) -> &'static str {
        self.checker
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        let (f, [write, read]) = (&pair.invoke.f, self.operations);
        if f != write && f != read {
            return Err(wrong(pair, format!("records have no operation `{f}`")));
        }
        if f == write || pair.outcome() == Kind::Ok {
            self.accesses.push(Access {
                op: Cited::new(pair),
                key: self.keys.object_of(pair.invoke),
                argument: (f == write).then(|| self.values.intern(&pair.invoke.value)),
                result: self.values.intern(returned(pair).unwrap_or(&Value::Null)),
                is_final: pair.invoke.phase() == Phase::Final,
            });
        }
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.keys.bytes() + self.values.bytes() + size_of_val(self.accesses.as_slice())
    }

    fn check(mut self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        self.keys = KeyTable::default();
        self.accesses.sort_unstable_by_key(|access| (access.key, access.op.index()));
        for key in self.keys() {
            if let Some(second) = key.iter().filter(|access| access.is_acknowledged_write()).nth(1) {
                let (op, [write, _]) = (second.op.index(), self.operations);
                return Err(format!("op {op}: each `{write}` needs a key of its own").into());
            }
        }
        (self.check)(&self, archive, budget)
    }
}

impl Access {
    fn is_acknowledged_write(&self) -> bool {
        self.argument.is_some() && self.op.outcome == Kind::Ok
    }
}

/// A key whose write was acknowledged.
pub(super) struct Record<'s> {
    pub(super) create: &'s Access,
    /// The reads that began after that.
    pub(super) fetches: Vec<&'s Access>,
}

impl<'s> Record<'s> {
    pub(super) fn of(key: &'s [Access]) -> Option<Record<'s>> {
        let create = key.iter().find(|access| access.is_acknowledged_write())?;
        let is_fetch =
            |access: &&Access| access.argument.is_none() && access.op.index() > create.op.completed();
        Some(Record { create, fetches: key.iter().filter(is_fetch).collect() })
    }

    /// The first final fetch that `is_wrong`, and the operations that prove it. If an earlier fetch was
    /// better, these include the two fetches around the change, which show when it happened.
    pub(super) fn first_final(
        &self,
        is_wrong: impl Fn(&Access) -> bool,
        is_as_bad: impl Fn(&Access) -> bool,
    ) -> Option<(&'s Access, Vec<Cited>)> {
        let Record { create, fetches } = self;
        let at = fetches.iter().position(|fetch| fetch.is_final && is_wrong(fetch))?;
        let before = fetches[..at].iter().rposition(|fetch| !is_as_bad(fetch));
        let change = before.map_or(&[][..], |before| &fetches[before..=before + 1]);
        let proof = [*create, fetches[at]].into_iter().chain(change.iter().copied());
        Some((fetches[at], proof.map(|access| access.op).collect()))
    }
}

/// A write of a key, and its last read, if that returned the value although all writes have failed.
pub(super) fn aborted_read(key: &[Access]) -> Option<(&Access, &Access)> {
    let read = key.iter().rfind(|access| access.argument.is_none())?;
    let write = key.iter().find(|access| access.argument == Some(read.result))?;
    let mut writes = key.iter().filter(|access| access.argument.is_some());
    writes.all(|write| write.op.outcome == Kind::Fail).then_some((write, read))
}
