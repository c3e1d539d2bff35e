//! Explanations for grow-only sets and lists that are read as a whole.

use std::collections::BTreeMap;

use rashomon_core::{HistoryError, Kind, Value};

use super::explainer::{Explainer, Explanation, GENERAL, Unwritten, times};
use crate::archive::Excerpt;
use crate::describe::operation;
use crate::linearizable::key_history::Operation;
use crate::linearizable::{CollectionOp, ObjectType};
use crate::values::ValueId;

impl<'a> Explainer<'a> {
    /// Explains the violation of a grow-only set or list.
    pub(super) fn grow_only(&self) -> Result<Explanation, HistoryError> {
        let is_add = |op: &CollectionOp| matches!(op, CollectionOp::Append(_));
        let (adds, reads): (Vec<_>, Vec<_>) = self.core.iter().zip(&self.ops).partition(|(_, op)| is_add(op));
        let known = match (adds.as_slice(), reads.as_slice()) {
            ([], [_]) => self.impossible_result()?,
            ([(add, _)], [(read, _)]) => self.missing(add, read),
            ([], [(one, _), (two, _)]) => self.incompatible_reads(one, two),
            ([(first, _), (second, _)], [(read, _)]) => self.additions_out_of_order(first, second, read),
            _ => None,
        };
        Ok(known.unwrap_or_else(|| self.no_order(self.name_with_repeats(reads.len()))))
    }

    /// The name for a core with so many reads and no known shape, as when equal elements were added.
    fn name_with_repeats(&self, reads: usize) -> &'static str {
        let culprit = self.index(&self.culprit);
        let earlier = || self.core.iter().filter(|operation| operation.ret < self.culprit.call);
        let is_missing = |add: &&Operation| {
            let Some(element) = self.added_by(add) else { return false };
            self.copies(culprit, element)
                < earlier().filter(|add| self.added_by(add) == Some(element)).count()
        };
        let size = |op: usize| self.history.object.elements(op).len();
        match earlier().find(is_missing) {
            Some(add) => self.name_of_missing(add),
            None if earlier().any(|read| size(self.index(read)) > size(culprit)) => "stale-read",
            None if reads == 1 && self.is_list() => "out-of-order",
            None => GENERAL,
        }
    }

    fn added_by(&self, add: &Operation) -> Option<ValueId> {
        self.history.object.collection_op(self.index(add)).value()
    }

    /// How many times the result of an operation contains an element.
    fn copies(&self, op: usize, element: ValueId) -> usize {
        self.history.object.elements(op).iter().filter(|other| **other == element).count()
    }

    fn is_list(&self) -> bool {
        self.history.object.object_type() == ObjectType::GrowOnlyList
    }

    fn added(&self) -> &'static str {
        if self.is_list() { "appended" } else { "added" }
    }

    /// The elements that a read returned. A list that was never appended to may be read as `null`.
    fn elements(&self, read: &Operation) -> &'a [Value] {
        let result = self.pair(read).completion.and_then(|op| op.value.as_array());
        result.map_or(&[], Vec::as_slice)
    }

    /// A result that is impossible by itself: it contains a value that had not been added, or contains a
    /// value too often.
    fn impossible_result(&self) -> Result<Option<Explanation>, HistoryError> {
        let (name, added, result) =
            (self.full_name(&self.culprit), self.added(), self.elements(&self.culprit));
        // For each value: how often the result contains it, and the operations that had added it.
        let mut counts: BTreeMap<String, (usize, Vec<u32>)> = BTreeMap::new();
        for value in result {
            counts.entry(value.to_string()).or_default().0 += 1;
        }
        self.archive.for_each(&mut |pair| {
            if pair.invoke.key == self.history.key
                && pair.invoke.index < u64::from(self.culprit.ret)
                && pair.invoke.f != "read"
                && pair.outcome() != Kind::Fail
                && let Some((_, additions)) = counts.get_mut(&pair.invoke.value.to_string())
            {
                additions.push(pair.invoke.index as u32);
            }
        })?;
        for value in result {
            let (count, additions) = &counts[&value.to_string()];
            let (count, last, additions) = (*count, additions.iter().max(), additions.len());
            let Some(last) = last else {
                let names = Unwritten::read(format!("{name} contains {value}"), added);
                return self
                    .unwritten(&names, |pair| pair.invoke.f != "read" && pair.invoke.value == *value)
                    .map(Some);
            };
            let reason = match self.is_list() {
                true if count > additions => format!("it was {added} only {}", times(additions)),
                false if count > 1 => "a set contains an element only once".to_owned(),
                _ => continue,
            };
            let because = format!("{name} contains {value} {}, but {reason}", times(count));
            let source = Some(operation(&Excerpt::new(self.archive, [*last])?.pair(*last)));
            return Ok(Some(Explanation { source, ..Explanation::new("duplicate-element", because) }));
        }
        Ok(None)
    }

    /// Explains a read that lacks an element which was added before it.
    fn missing(&self, add: &Operation, read: &Operation) -> Option<Explanation> {
        let (read_name, add_name) = (self.full_name(read), self.name(add));
        let value = &self.pair(add).invoke.value;
        let because =
            format!("{read_name} lacks {value}, although {add_name} had completed before the read began");
        let is_missing = add.ret < read.call && !self.elements(read).contains(value);
        is_missing.then(|| Explanation::new(self.name_of_missing(add), because))
    }

    /// Names the anomaly of a read that lacks the element of `add`. The element is *lost* if no read returned
    /// it; otherwise the read is stale.
    fn name_of_missing(&self, add: &Operation) -> &'static str {
        let was_returned = self.added_by(add).is_some_and(|element| {
            let found = self.copies(self.index(&self.culprit), element);
            (0..self.history.operations.len()).any(|op| self.copies(op, element) > found)
        });
        if was_returned { "stale-read" } else { "lost-element" }
    }

    /// Explains two reads where neither result contains the other, or where the later read has the smaller
    /// result.
    fn incompatible_reads(&self, one: &Operation, two: &Operation) -> Option<Explanation> {
        let (first, second) = (self.elements(one), self.elements(two));
        let (name, other) = (self.full_name(one), self.full_name(two));
        let index = first.iter().zip(second).take_while(|(one, two)| one == two).count();
        if let (true, Some(here), Some(there)) = (self.is_list(), first.get(index), second.get(index)) {
            let because = format!(
                "{name} and {other} differ at index {index}, where one has {here} and the other {there}, but a list only \
                 grows at its end"
            );
            return Some(Explanation::new("incompatible-reads", because));
        }
        let missing = |from: &[Value], of: &[Value]| of.iter().find(|value| !from.contains(value)).cloned();
        let (before, after, gone) = match (missing(second, first), missing(first, second)) {
            (Some(here), Some(there)) => {
                let because = format!(
                    "{name} contains {here} but not {there}, and {other} contains {there} but not {here}, although \
                     elements are never removed"
                );
                return Some(Explanation::new("incompatible-reads", because));
            }
            (Some(gone), None) if one.ret < two.call => (one, two, gone),
            (None, Some(gone)) if two.ret < one.call => (two, one, gone),
            _ => return None,
        };
        let (name, before) = (self.full_name(after), self.name(before));
        let because = format!(
            "{name} lacks {gone}, although {before}, which contains it, had completed before the read began, and \
             elements are never removed"
        );
        Some(Explanation::new("stale-read", because))
    }

    /// A result contains an addition but lacks an earlier one, or has them in the wrong order.
    fn additions_out_of_order(
        &self,
        first: &Operation,
        second: &Operation,
        read: &Operation,
    ) -> Option<Explanation> {
        let [earlier, later] = [first, second].map(|add| &self.pair(add).invoke.value);
        let index = |value: &Value| self.elements(read).iter().position(|other| other == value);
        let later_index = index(later).filter(|_| first.ret < second.call)?;
        let reason =
            format!("although {} had completed before {} began", self.name(first), self.name(second));
        let name = self.full_name(read);
        match index(earlier) {
            None => {
                let because = format!("{name} contains {later} but not {earlier}, {reason}");
                Some(Explanation::new(self.name_of_missing(first), because))
            }
            Some(earlier_index) if self.is_list() && later_index < earlier_index => Some(Explanation::new(
                "out-of-order",
                format!("{name} has {later} before {earlier}, {reason}"),
            )),
            Some(_) => None,
        }
    }
}
