//! A grow-only set or list that is read as a whole, where each element was added only once.
//!
//! The results of the reads must form a chain: each contains the next smaller one, as a subset or, for a
//! list, as a prefix. Any valid order follows this chain, with equal reads adjacent. Each addition goes
//! directly before the first read that returned its element, and unread additions go last. These *slots* are
//! fixed, so an order exists exactly when no operation returned before the call of an operation in an earlier
//! slot. For a set, the additions of one slot can be in any order, so they follow their calls. For a list,
//! each addition has its own slot.
//!
//! A pending addition takes effect if a read returned its element.

use rustc_hash::FxHashMap;

use super::{Conflict, Decision, find_reversal};
use crate::linearizable::key_history::{KeyHistory, NEVER, NO_OP};
use crate::linearizable::{CollectionOp, ObjectType};
use crate::sort::OrderBy;
use crate::values::ValueId;

/// Checks one key of a grow-only set or list. An error says why the key needs the general search instead.
pub(super) fn check(history: &KeyHistory) -> Result<Decision, &'static str> {
    let ops =
        || history.collection_ops().zip(0..).filter(|(_, op)| history.operations[*op as usize].constrains());
    if let Some((_, op)) = ops().find(|(op, _)| *op == CollectionOp::Impossible) {
        return Ok(Err(Conflict::between([op])));
    }
    let mut additions: FxHashMap<ValueId, u32> = FxHashMap::default();
    let mut reads: Vec<(&[ValueId], u32)> = Vec::new();
    for (collection_op, op) in ops() {
        match collection_op {
            CollectionOp::Append(element) => {
                if additions.insert(element, op).is_some() {
                    return Err("an element was added twice");
                }
            }
            CollectionOp::ReadAll => reads.push((history.object.elements(op as usize), op)),
            _ => return Err("an operation neither adds an element nor reads all elements"),
        }
    }
    let is_list = history.object.object_type() == ObjectType::GrowOnlyList;
    let collection = GrowOnly { history, additions, is_list };
    Ok(collection.chain(reads).and_then(|chain| collection.order(&chain)))
}

/// One result, with the reads that returned it.
#[derive(Debug)]
struct Snapshot<'a> {
    elements: &'a [ValueId],
    reads: Vec<u32>,
}

struct GrowOnly<'v> {
    history: &'v KeyHistory,
    /// The operation that added each element.
    additions: FxHashMap<ValueId, u32>,
    is_list: bool,
}

impl GrowOnly<'_> {
    /// The distinct results by size. A result that does not contain the one before is a conflict.
    fn chain<'a>(&self, mut reads: Vec<(&'a [ValueId], u32)>) -> Result<Vec<Snapshot<'a>>, Conflict> {
        reads.order_by(|(elements, read)| (elements.len(), *read));
        let mut chain: Vec<Snapshot<'a>> = Vec::new();
        for (elements, read) in reads {
            match chain.last_mut() {
                Some(last) if last.elements == elements => last.reads.push(read),
                last => {
                    if let Some(last) = last.filter(|last| !self.contains(elements, last.elements)) {
                        return Err(Conflict::between([last.reads[0], read]));
                    }
                    chain.push(Snapshot { elements, reads: vec![read] });
                }
            }
        }
        Ok(chain)
    }

    fn contains(&self, larger: &[ValueId], smaller: &[ValueId]) -> bool {
        if self.is_list {
            return larger.starts_with(smaller);
        }
        let mut rest = larger.iter();
        smaller.iter().all(|element| rest.any(|other| other == element))
    }

    /// The order of the operations, slot by slot. A result with an element that was never added, or that
    /// contains an element twice, is a conflict. So is an operation that returned before the call of one in
    /// an earlier slot.
    fn order(&self, chain: &[Snapshot<'_>]) -> Result<Vec<u32>, Conflict> {
        // Each operation with the read that determines its slot, or [`NO_OP`].
        let mut order: Vec<(u32, u32)> = Vec::with_capacity(self.history.operations.len());
        let mut is_placed = vec![false; self.history.operations.len()];
        let mut previous: &[ValueId] = &[];
        for snapshot in chain {
            let read = snapshot.reads[0];
            let slot = order.len();
            let mut known = previous.iter().peekable();
            for element in snapshot.elements {
                if known.next_if_eq(&element).is_some() {
                    continue;
                }
                let addition = self.additions.get(element).copied();
                let addition = addition.ok_or_else(|| Conflict::between([read]))?;
                if std::mem::replace(&mut is_placed[addition as usize], true) {
                    return Err(Conflict::between([read]));
                }
                order.push((addition, read));
            }
            if !self.is_list {
                order[slot..].sort_unstable();
            }
            order.extend(snapshot.reads.iter().map(|op| (*op, read)));
            previous = snapshot.elements;
        }
        let is_left = |addition: &u32| {
            !is_placed[*addition as usize] && self.history.operations[*addition as usize].ret != NEVER
        };
        let slot = order.len();
        order.extend(self.additions.values().copied().filter(is_left).map(|addition| (addition, NO_OP)));
        order[slot..].sort_unstable();
        match find_reversal(self.history, order.iter().map(|(op, _)| *op)) {
            Some((late, early)) => {
                let [(late, one), (early, two)] = [order[late], order[early]];
                Err(Conflict::between([late, one, early, two]))
            }
            None => Ok(order.into_iter().map(|(op, _)| op).collect()),
        }
    }
}
