//! The anomalies of lists that are not cycles.

use rashomon_core::Kind;

use super::history::{Append, ListHistory};
use super::version_order::NO_TRANSACTION;
use crate::isolation::findings::{Findings, Mark};
use crate::isolation::micro_ops::Verb;

impl ListHistory<'_> {
    /// All anomalies that are not cycles.
    pub(super) fn find_anomalies(&self) -> Findings {
        let mut findings = Findings::default();
        self.reporter.internal_anomalies(&self.accesses.objects.internal_anomalies, &mut findings);
        self.incompatible_reads(&mut findings);
        self.uncommitted_elements(&mut findings);
        self.intermediate_reads(&mut findings);
        self.reordered_appends(&mut findings);
        self.lost_updates(&mut findings);
        findings
    }

    /// Reads that contradict the version order: `incompatible-order` and `duplicate-elements`.
    fn incompatible_reads(&self, findings: &mut Findings) {
        for read in &self.accesses.objects.incompatible_reads {
            let interner = self.interner;
            let describe = || {
                let (key, list) = (interner.show_key(read.key), interner.show_list(&read.list));
                let subject =
                    format!("{} read {list} from key {key}", self.reporter.describe(read.transaction));
                (key, subject)
            };
            let values = || read.list.iter().map(|element| interner.get_value(*element)).collect();
            let mark = || Mark::new(read.transaction, Verb::Read).with_value(values());
            if let Some(element) = read.duplicate {
                findings.add_marked("duplicate-elements", || {
                    let (key, subject) = describe();
                    let element = interner.show_value(element);
                    let because =
                        format!("{subject}, which contains {element} twice, although it was appended once");
                    (key, vec![mark().impossible()], because)
                });
            } else {
                findings.add_marked("incompatible-order", || {
                    let (key, subject) = describe();
                    let order = interner.show_list(&self.accesses.objects.orders[read.key as usize].elements);
                    let because = format!(
                        "{subject}, but other reads show {order}, and neither is a prefix of the other"
                    );
                    let other = read.contradicts.filter(|other| *other != read.transaction);
                    let other = other.map(|other| Mark::new(other, Verb::Read));
                    (key, [mark()].into_iter().chain(other).collect(), because)
                });
            }
            for element in &read.list {
                let writer = self.writer_of(read, *element);
                self.reporter.uncommitted_read(|| read.transaction, read.key, *element, writer, findings);
            }
        }
    }

    /// Elements of the version orders that no committed transaction appended, and appends after those of
    /// failed transactions (`dirty-update`).
    fn uncommitted_elements(&self, findings: &mut Findings) {
        for (key, order) in (0..).zip(&self.accesses.objects.orders) {
            let mut failed: Option<(u32, u32)> = None;
            for ((element, writer), position) in order.elements.iter().zip(&order.writers).zip(0..) {
                let element = *element;
                let writer = Some(*writer).filter(|writer| *writer != NO_TRANSACTION);
                let outcome = writer.map(|writer| self.transactions.outcome(writer));
                let reader = || self.first_reader(key, position).0;
                self.reporter.uncommitted_read(reader, key, element, writer, findings);
                match (outcome, writer) {
                    (Some(Kind::Fail), Some(writer)) => failed = Some((writer, element)),
                    (Some(Kind::Ok), Some(writer)) => {
                        let Some((aborted, before)) = failed.take() else { continue };
                        findings.add_marked("dirty-update", || {
                            let name = self.interner.show_key(key);
                            let [first, second] =
                                [before, element].map(|element| self.interner.show_value(element));
                            let because = format!(
                                "{} appended {second} to key {name} after {first}, but {}, which appended {first}, failed",
                                self.reporter.describe(writer),
                                self.reporter.describe(aborted)
                            );
                            let marks = vec![
                                self.reporter.write(aborted, before),
                                self.reporter.write(writer, element),
                                self.reporter.read(reader(), before),
                            ];
                            (name, marks, because)
                        });
                    }
                    _ => {}
                }
            }
        }
    }

    /// Reads that end between two appends of another transaction: `G1b`.
    fn intermediate_reads(&self, findings: &mut Findings) {
        for (reader, read) in self.accesses.all_reads(self.transactions).filter(|(_, read)| read.length > 0) {
            let (order, last) = (&self.accesses.objects.orders[read.key as usize], read.length as usize - 1);
            let writer = order.writers[last];
            if writer != NO_TRANSACTION {
                self.intermediate_read(reader, read.key, order.elements[last], writer, findings);
            }
        }
        for read in &self.accesses.objects.incompatible_reads {
            if let Some(last) = read.list[..read.length as usize].last()
                && let Some(writer) = self.writer_of(read, *last)
            {
                self.intermediate_read(read.transaction, read.key, *last, writer, findings);
            }
        }
    }

    /// Reports `G1b` if `writer` appended to the key again after `element`, the last element of a read.
    fn intermediate_read(&self, reader: u32, key: u32, element: u32, writer: u32, findings: &mut Findings) {
        if writer == reader || self.transactions.outcome(writer) == Kind::Fail {
            return;
        }
        let last = self.accesses.appends_of(writer).rfind(|append| append.key == key);
        let Some(last) = last.filter(|append| append.element != element) else { return };
        self.reporter.intermediate_read([reader, writer], key, [element, last.element], findings);
    }

    /// Appends of one transaction whose version order differs from the order in which it made them:
    /// `incompatible-order`.
    fn reordered_appends(&self, findings: &mut Findings) {
        let mut appends: Vec<Append> = Vec::new();
        for transaction in self.transactions.numbers() {
            appends.clear();
            appends.extend(self.accesses.appends_of(transaction));
            appends.sort_by_key(|append| append.key);
            for pair in appends.windows(2) {
                let (first, second) = (pair[0], pair[1]);
                let Some(position) = second.position.filter(|_| first.key == second.key) else { continue };
                // An unread append comes after all appends that were read.
                if first.position.is_some_and(|first| first <= position) {
                    continue;
                }
                findings.add_marked("incompatible-order", || {
                    let key = self.interner.show_key(second.key);
                    let [one, two] =
                        [first, second].map(|append| self.interner.show_value(append.element));
                    let because = format!(
                        "{} appended {one} to key {key} before {two}, but reads show {two} before {one}, or without it",
                        self.reporter.describe(transaction)
                    );
                    let reader = self.first_reader(second.key, position).0;
                    let marks = vec![
                        self.reporter.write(transaction, first.element),
                        self.reporter.write(transaction, second.element),
                        self.reporter.read(reader, second.element),
                    ];
                    (key, marks, because)
                });
            }
        }
    }

    /// Transactions that read the same version of a key and all appended to it: `lost-update`.
    fn lost_updates(&self, findings: &mut Findings) {
        let appends_to = |transaction: u32, key: u32| {
            self.accesses.appends_of(transaction).any(|append| append.key == key)
        };
        let mut updates: Vec<(u32, u32, u32)> = self
            .accesses
            .all_reads(self.transactions)
            .filter(|(transaction, read)| appends_to(*transaction, read.key))
            .map(|(transaction, read)| (read.key, read.length, transaction))
            .collect();
        updates.sort_unstable();
        updates.dedup();
        for group in updates.chunk_by(|one, two| (one.0, one.1) == (two.0, two.1)) {
            let (key, length) = (group[0].0, group[0].1 as usize);
            let version = || {
                let list = &self.accesses.objects.orders[key as usize].elements[..length];
                self.interner.show_excerpt(list, length..length)
            };
            let transactions: Vec<u32> = group.iter().map(|(.., transaction)| *transaction).collect();
            self.reporter.lost_update(&transactions, key, version, findings);
        }
    }
}
