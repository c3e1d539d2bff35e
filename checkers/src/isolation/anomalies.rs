//! The anomalies, apart from cycles, that transactions over lists and over registers have in common.

use rashomon_core::Kind;

use super::findings::{Findings, Mark};
use super::micro_ops::{Interner, ObjectKind, Verb};
use super::transactions::Transactions;

/// A read that contradicts its own transaction.
#[derive(Clone, Debug)]
pub(super) struct InternalAnomaly {
    pub(super) transaction: u32,
    pub(super) key: u32,
    /// The index of the read among the micro-ops of the transaction.
    pub(super) micro_op: u32,
    /// The result of the read: the elements of a list, or the value of a register if it had one.
    pub(super) read: Vec<u32>,
    pub(super) kind: InternalKind,
}

#[derive(Clone, Debug)]
pub(super) enum InternalKind {
    /// The transaction's earlier reads and writes imply the result `expected`. If it had not read the key
    /// yet, `expected` is only the suffix of the list, and `is_whole` is false.
    Inconsistent { expected: Vec<u32>, is_whole: bool },
    /// The read shows a value that the transaction writes only later.
    Future(u32),
}

/// Reports anomalies, with an explanation of each.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reporter<'a> {
    pub(super) objects: ObjectKind,
    pub(super) interner: &'a Interner,
    pub(super) transactions: &'a Transactions,
}

impl Reporter<'_> {
    /// A transaction as the subject of a sentence.
    pub(super) fn describe(&self, transaction: u32) -> String {
        self.transactions.get(transaction).to_string()
    }

    /// Selects the writes of `value` in a transaction, so that the report highlights them.
    pub(super) fn write(&self, transaction: u32, value: u32) -> Mark {
        Mark::new(transaction, self.objects.write()).with_value(self.interner.get_value(value))
    }

    /// Selects the reads that show `value` in a transaction, so that the report highlights them.
    pub(super) fn read(&self, transaction: u32, value: u32) -> Mark {
        Mark::new(transaction, Verb::Read).with_value(self.interner.get_value(value))
    }

    /// Reads that contradict their own transaction: `internal` and `future-read`.
    pub(super) fn internal_anomalies(&self, anomalies: &[InternalAnomaly], findings: &mut Findings) {
        let show = |value: &[u32]| match (self.objects, value) {
            (ObjectKind::List, list) => self.interner.show_list(list),
            (ObjectKind::Register, value) => self.interner.show_register(value.first().copied()),
        };
        for InternalAnomaly { transaction, key, micro_op, read, kind } in anomalies {
            let name = match kind {
                InternalKind::Inconsistent { .. } => "internal",
                InternalKind::Future(_) => "future-read",
            };
            findings.add_marked(name, || {
                let key = self.interner.show_key(*key);
                let reason = match kind {
                    InternalKind::Inconsistent { expected, is_whole } => {
                        let verb = if *is_whole { "is" } else { "ends with" };
                        format!("although by its own reads and writes before, it {verb} {}", show(expected))
                    }
                    InternalKind::Future(value) => {
                        format!("before it wrote {}", self.interner.show_value(*value))
                    }
                };
                let because =
                    format!("{} read {} from key {key}, {reason}", self.describe(*transaction), show(read));
                let read = Mark::new(*transaction, Verb::Read).at_index(*micro_op as usize).impossible();
                (key, vec![read], because)
            });
        }
    }

    /// Reports a read of a value that no transaction wrote (`garbage-read`), or whose writer failed (`G1a`).
    pub(super) fn uncommitted_read(
        &self,
        reader: impl Fn() -> u32,
        key: u32,
        value: u32,
        writer: Option<u32>,
        findings: &mut Findings,
    ) {
        if writer.is_some_and(|writer| self.transactions.outcome(writer) != Kind::Fail) {
            return;
        }
        // A transaction that began after the read had ended is not the source of the value.
        let is_later = |writer: u32| {
            self.transactions.has_real_time()
                && self
                    .transactions
                    .get(reader())
                    .completion
                    .is_some_and(|end| end < self.transactions.get(writer).invoke)
        };
        let (name, fate) = match writer {
            None => ("garbage-read", ""),
            Some(writer) if is_later(writer) => ("future-read", "began only later, and failed"),
            Some(_) => ("G1a", "failed"),
        };
        findings.add_marked(name, || {
            let (reader, key) = (reader(), self.interner.show_key(key));
            let reason = match writer {
                None => "no transaction wrote it".to_owned(),
                Some(writer) => format!("{}, which wrote it, {fate}", self.describe(writer)),
            };
            let shown = self.interner.show_value(value);
            let because = format!("{} read {shown} from key {key}, but {reason}", self.describe(reader));
            let write = writer.map(|writer| self.write(writer, value));
            let marks = write.into_iter().chain([self.read(reader, value).impossible()]);
            (key, marks.collect(), because)
        });
    }

    /// Reports a read of an intermediate state: `G1b`. Its writer wrote `last` to the key after `value`.
    pub(super) fn intermediate_read(
        &self,
        [reader, writer]: [u32; 2],
        key: u32,
        [value, last]: [u32; 2],
        findings: &mut Findings,
    ) {
        findings.add_marked("G1b", || {
            let key = self.interner.show_key(key);
            let [shown, final_value] = [value, last].map(|value| self.interner.show_value(value));
            let because = format!(
                "{} read {shown} from key {key}, an intermediate state of {}, whose last write to it is {final_value}",
                self.describe(reader),
                self.describe(writer)
            );
            let read = self.read(reader, value).impossible();
            (key, vec![self.write(writer, value), self.write(writer, last), read], because)
        });
    }

    /// Reports transactions that read the same version of a key and all wrote to it: `lost-update`.
    pub(super) fn lost_update(
        &self,
        transactions: &[u32],
        key: u32,
        version: impl Fn() -> String,
        findings: &mut Findings,
    ) {
        let [first, second, ..] = *transactions else { return };
        findings.add_marked("lost-update", || {
            let key = self.interner.show_key(key);
            let because = format!(
                "{} and {} both read {} from key {key}, and both wrote to it",
                self.describe(first),
                self.describe(second),
                version()
            );
            let both = |one: &u32| [Verb::Read, self.objects.write()].map(|verb| Mark::new(*one, verb));
            (key, transactions.iter().flat_map(both).collect(), because)
        });
    }
}
