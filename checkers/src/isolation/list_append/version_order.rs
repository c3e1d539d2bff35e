//! Derives the order of the appends to each list (its *version order*) from reads, and collects the reads
//! that contradict it.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::check::check;
use crate::isolation::accesses::{Access, CheckFn, Objects, Write};
use crate::isolation::anomalies::{InternalAnomaly, InternalKind};
use crate::isolation::micro_ops::{Argument, MicroOp, MicroOps, ObjectKind, Verb};

/// Sentinel for a missing transaction.
pub(super) const NO_TRANSACTION: u32 = u32::MAX;

/// An append is stored as its position in the version order, or as `UNREAD | element` until a read shows it.
/// A read is stored as its length: see [`VersionOrders`].
pub(super) const UNREAD: u32 = 1 << 31;

/// The order of a key's elements, as the longest read shows it.
#[derive(Clone, Debug)]
pub(super) struct VersionOrder {
    pub(super) elements: Vec<u32>,
    /// The transaction that appended each element, or [`NO_TRANSACTION`].
    pub(super) writers: Vec<u32>,
    /// The first transaction that read the whole order, or [`NO_TRANSACTION`].
    reader: u32,
    /// An exclusive upper bound on the elements of all invoked appends.
    append_bound: u32,
}

impl VersionOrder {
    const EMPTY: VersionOrder =
        VersionOrder { elements: Vec::new(), writers: Vec::new(), reader: NO_TRANSACTION, append_bound: 0 };

    /// The first transaction that read the whole order.
    pub(super) fn reader(&self) -> Option<u32> {
        (self.reader != NO_TRANSACTION).then_some(self.reader)
    }
}

/// A read that contradicts the version order of its key.
#[derive(Clone, Debug)]
pub(super) struct IncompatibleRead {
    pub(super) transaction: u32,
    pub(super) key: u32,
    /// The list that it returned.
    pub(super) list: Vec<u32>,
    /// The length of that list without the transaction's own appends at the end.
    pub(super) length: u32,
    /// An element that the list contains twice.
    pub(super) duplicate: Option<u32>,
    /// If there is no duplicate, the transaction whose read defined the version order at that time.
    pub(super) contradicts: Option<u32>,
}

/// The version orders of all keys.
///
/// A read is stored as the length of its list, without the transaction's own appends at its end. Reads that
/// contradict the version order, or only repeat an earlier read of the transaction, are not stored.
#[derive(Debug, Default)]
pub(in crate::isolation) struct VersionOrders {
    /// The order of the elements of each list, indexed by key.
    pub(super) orders: Vec<VersionOrder>,
    pub(super) incompatible_reads: Vec<IncompatibleRead>,
    pub(super) internal_anomalies: Vec<InternalAnomaly>,
    /// The write number and the transaction of each unread append, by key and element.
    unread: FxHashMap<(u32, u32), (u32, u32)>,
    /// Elements that were read before any transaction was invoked to append them, with their positions.
    early: FxHashMap<(u32, u32), u32>,
    /// Approximate memory use of the anomalies.
    other_bytes: usize,
}

impl Objects for VersionOrders {
    const KIND: ObjectKind = ObjectKind::List;
    const CHECK: CheckFn<VersionOrders> = check;
    const MEMORY_FACTOR: usize = 1;

    fn write(&mut self, Write { number, transaction, key, value }: Write) -> (u32, bool) {
        let name = (key, value);
        let early = if self.early.is_empty() { None } else { self.early.remove(&name) };
        if let Some(position) = early {
            self.order_mut(key).writers[position as usize] = transaction;
        } else {
            let before = self.unread.insert(name, (number, transaction));
            if before.is_some() || self.is_in_order(key, value) {
                return (UNREAD | value, false);
            }
        }
        let bound = &mut self.order_mut(key).append_bound;
        *bound = (*bound).max(value + 1);
        (early.unwrap_or(UNREAD | value), true)
    }

    fn read(
        &mut self,
        transaction: u32,
        micro_ops: MicroOps<'_>,
        index: usize,
        writes: &mut [Access],
    ) -> Option<u32> {
        let MicroOp { key, argument, .. } = micro_ops.list[index];
        let list = micro_ops.elements(argument);
        let has_key = |one: &&MicroOp| one.key == key;
        let appended = |one: &MicroOp| match one.argument {
            Argument::Value(element) => Some(element),
            Argument::Nothing | Argument::List(..) => None,
        };
        let (before, later) = (&micro_ops.list[..index], &micro_ops.list[index + 1..]);
        let mut later = later.iter().filter(has_key).filter_map(appended);
        if let Some(element) = later.find(|element| list.contains(element)) {
            self.add_internal_anomaly(transaction, index, key, list, InternalKind::Future(element));
        }
        // The list must be the previous read of the transaction, followed by its own appends since then.
        // Without a previous read, it must end with its own appends.
        let previous = before.iter().rposition(|one| one.key == key && one.verb == Verb::Read);
        let since = previous.map_or(0, |previous| previous + 1);
        let own = || before[since..].iter().filter(has_key).filter_map(appended);
        let previous = previous.map(|previous| micro_ops.elements(before[previous].argument));
        let length = match previous {
            Some(previous) => Some(previous.len()),
            None => list.len().checked_sub(own().count()),
        };
        let split = length.and_then(|length| list.split_at_checked(length));
        let is_consistent = split.is_some_and(|(first, last)| {
            previous.is_none_or(|previous| previous == first) && last.iter().copied().eq(own())
        });
        let is_own =
            |element: &&u32| before.iter().filter(has_key).filter_map(appended).any(|own| own == **element);
        let own_at_end = if is_consistent { list.iter().rev().take_while(is_own).count() } else { 0 };
        let others = (list.len() - own_at_end) as u32;
        if !is_consistent {
            let expected = previous.into_iter().flatten().copied().chain(own()).collect();
            let kind = InternalKind::Inconsistent { expected, is_whole: previous.is_some() };
            self.add_internal_anomaly(transaction, index, key, list, kind);
        }
        let agrees = self.extend_order(transaction, key, list, others, writes);
        (agrees && (previous.is_none() || !is_consistent)).then_some(others)
    }

    fn bytes(&self, writes: usize) -> usize {
        // Nearly every append is in a version order. The search for suspects counts the readers of each
        // version.
        writes * 12
            + self.orders.capacity() * size_of::<VersionOrder>()
            + self.unread.capacity() * 17
            + self.early.capacity() * 13
            + self.other_bytes
    }
}

impl VersionOrders {
    fn order_mut(&mut self, key: u32) -> &mut VersionOrder {
        let index = key as usize;
        if self.orders.len() <= index {
            self.orders.resize(index + 1, VersionOrder::EMPTY);
        }
        &mut self.orders[index]
    }

    fn add_internal_anomaly(
        &mut self,
        transaction: u32,
        index: usize,
        key: u32,
        list: &[u32],
        kind: InternalKind,
    ) {
        self.other_bytes += size_of::<InternalAnomaly>() + 8 * list.len();
        let (micro_op, read) = (index as u32, list.to_vec());
        self.internal_anomalies.push(InternalAnomaly { transaction, key, micro_op, read, kind });
    }

    /// Whether the version order contains an element that a transaction was invoked to append.
    fn is_in_order(&self, key: u32, element: u32) -> bool {
        // Elements usually increase, so the bound avoids most linear searches.
        let order = self.orders.get(key as usize).filter(|order| element < order.append_bound);
        order.is_some_and(|order| order.elements.contains(&element))
    }

    /// Compares a list with the version order, and extends the order if the list goes on. Returns whether
    /// they agree.
    ///
    /// A list that disagrees is stored separately, because merging it would create false dependencies.
    fn extend_order(
        &mut self,
        transaction: u32,
        key: u32,
        list: &[u32],
        length: u32,
        stored: &mut [Access],
    ) -> bool {
        let elements = &self.order_mut(key).elements;
        let common = elements.len().min(list.len());
        let mut duplicate = None;
        if elements[..common] == list[..common] {
            for element in &list[common..] {
                let position = self.order_mut(key).elements.len() as u32;
                let name = (key, *element);
                let writer = if let Some((append, transaction)) = self.unread.remove(&name) {
                    stored[append as usize].version = position;
                    transaction
                } else if self.early.contains_key(&name) || self.is_in_order(key, *element) {
                    duplicate = Some(*element);
                    break;
                } else {
                    self.early.insert(name, position);
                    NO_TRANSACTION
                };
                let order = self.order_mut(key);
                order.elements.push(*element);
                order.writers.push(writer);
                order.reader = transaction;
            }
            if duplicate.is_none() {
                let order = self.order_mut(key);
                if order.reader == NO_TRANSACTION {
                    order.reader = transaction;
                }
                return true;
            }
        } else {
            let mut sorted = list.to_vec();
            sorted.sort_unstable();
            duplicate = sorted.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0]);
        }
        let contradicts = self.order_mut(key).reader().filter(|_| duplicate.is_none());
        self.other_bytes += size_of::<IncompatibleRead>() + list.len() * 4;
        let list = list.to_vec();
        self.incompatible_reads.push(IncompatibleRead {
            transaction,
            key,
            list,
            length,
            duplicate,
            contradicts,
        });
        false
    }

    /// Removes everything about these keys.
    pub(super) fn remove(&mut self, keys: &BTreeSet<u32>) {
        self.incompatible_reads.retain(|read| !keys.contains(&read.key));
        self.internal_anomalies.retain(|anomaly| !keys.contains(&anomaly.key));
        for key in keys {
            self.orders[*key as usize] = VersionOrder::EMPTY;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::VersionOrders;
    use crate::isolation::accesses::{Objects, Write};
    use crate::isolation::micro_ops::{Argument, MicroOp, MicroOpBuffer, Verb};

    const TEN: [u32; 10] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];

    /// Adds a read of a transaction that may have appended an element before.
    fn read(orders: &mut VersionOrders, key: u32, appended: Option<u32>, elements: &[u32]) {
        let append = appended.map(|own| MicroOp { verb: Verb::Append, key, argument: Argument::Value(own) });
        let read = MicroOp { verb: Verb::Read, key, argument: Argument::List(0, elements.len() as u32) };
        let list: Vec<MicroOp> = append.into_iter().chain([read]).collect();
        let (length, buffer) = (list.len(), MicroOpBuffer { list, elements: elements.to_vec() });
        orders.read(0, buffer.slice(0..length), length - 1, &mut []);
    }

    /// The estimate for each of 100 items. It depends on the layout of types and on the growth of hash
    /// tables, so it may be off by a tenth.
    #[track_caller]
    fn assert_bytes(expected: usize, writes: usize, add: impl Fn(&mut VersionOrders, u32)) {
        let mut orders = VersionOrders::default();
        (0..100).for_each(|item| add(&mut orders, item));
        let bytes = orders.bytes(writes) / 100;
        assert!(bytes.abs_diff(expected) <= expected / 10, "{bytes} bytes");
    }

    #[test]
    fn appends_keys_and_anomalies_cost_about_this_many_bytes() {
        assert_bytes(33, 100, |orders, value| {
            orders.write(Write { number: value, transaction: 0, key: 0, value });
        });
        assert_bytes(71, 0, |orders, key| read(orders, key, None, &[]));
        // An element without an append, an inconsistent read, and an incompatible read.
        assert_bytes(16, 0, |orders, last| read(orders, 0, None, &(0..=last).collect::<Vec<_>>()));
        assert_bytes(156, 0, |orders, _| read(orders, 0, Some(99), &TEN));
        assert_bytes(99, 0, |orders, item| read(orders, 0, None, if item == 0 { &[99] } else { &TEN }));
    }
}
