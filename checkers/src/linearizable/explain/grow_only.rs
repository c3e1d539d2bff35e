//! Explanations for grow-only sets and lists that are read as a whole.

use std::collections::BTreeMap;

use rashomon_core::{HistoryError, Kind, Value};

use super::explainer::{Explainer, Explanation, found, times};
use crate::archive::Archive;
use crate::linearizable::key_history::Operation;
use crate::linearizable::{CollectionOp, ObjectType};

impl<'a> Explainer<'a> {
    /// Explains the violation if it matches a known pattern of a grow-only set or list.
    pub(super) fn grow_only(&self, archive: &dyn Archive) -> Result<Option<Explanation>, HistoryError> {
        let is_add = |op: &CollectionOp| matches!(op, CollectionOp::Append(_));
        let (adds, reads): (Vec<_>, Vec<_>) = self.core.iter().zip(&self.ops).partition(|(_, op)| is_add(op));
        Ok(match (adds.as_slice(), reads.as_slice()) {
            ([], [(read, _)]) => return self.impossible_result(read, archive),
            ([(add, _)], [(read, _)]) => self.missing_or_early(add, read),
            ([], [(one, _), (two, _)]) => self.incompatible_reads(one, two),
            ([(first, _), (second, _)], [(read, _)]) => self.additions_out_of_order(first, second, read),
            _ => None,
        })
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

    /// A result that is impossible by itself: it contains a value that was never added, or contains a value
    /// too often.
    fn impossible_result(
        &self,
        read: &Operation,
        archive: &dyn Archive,
    ) -> Result<Option<Explanation>, HistoryError> {
        let (name, added, result) = (self.full_name(read), self.added(), self.elements(read));
        let mut additions: BTreeMap<String, usize> =
            result.iter().map(|value| (value.to_string(), 0)).collect();
        archive.for_each(&mut |pair| {
            if pair.invoke.key == self.history.key
                && pair.invoke.f != "read"
                && pair.outcome() != Kind::Fail
                && let Some(count) = additions.get_mut(&pair.invoke.value.to_string())
            {
                *count += 1;
            }
        })?;
        for value in result {
            let additions = additions[&value.to_string()];
            if additions == 0 {
                let fact = format!("{name} contains {value}, which was never {added}");
                return self.unwritten(fact, archive, |pair| pair.invoke.value == *value);
            }
            let count = result.iter().filter(|other| *other == value).count();
            let reason = match self.is_list() {
                true if count > additions => format!("it was {added} only {}", times(additions)),
                false if count > 1 => "a set contains an element only once".to_owned(),
                _ => continue,
            };
            let because = format!("{name} contains {value} {}, but {reason}", times(count));
            return Ok(found("duplicate-element", because));
        }
        Ok(None)
    }

    /// Explains a read that lacks an element which was added before it, or has an element which was added
    /// only after it.
    fn missing_or_early(&self, add: &Operation, read: &Operation) -> Option<Explanation> {
        let (read_name, add_name) = (self.full_name(read), self.name(add));
        let value = &self.pair(add).invoke.value;
        if !self.elements(read).contains(value) {
            let because =
                format!("{read_name} lacks {value}, although {add_name} had completed before the read began");
            return (add.ret < read.call).then(|| (self.name_of_missing(add), because));
        }
        let added = self.added();
        let because = format!("{read_name} contains {value} before it was {added}: {add_name} began later");
        (read.ret < add.call).then(|| ("future-read".to_owned(), because))
    }

    /// Names the anomaly of a read that lacks the element of `add`. The element is *lost* if no read returned
    /// it; otherwise the read is stale.
    fn name_of_missing(&self, add: &Operation) -> String {
        let object = &self.history.object;
        let op = self.history.operations.binary_search_by_key(&add.call, |operation| operation.call);
        let value = op.ok().and_then(|op| object.collection_op(op).value());
        let contains_it = |op: usize| object.elements(op).iter().any(|element| Some(*element) == value);
        let is_stale = (0..self.history.operations.len()).any(contains_it);
        if is_stale { "stale-read".to_owned() } else { "lost-element".to_owned() }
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
            return found("incompatible-reads", because);
        }
        let missing = |from: &[Value], of: &[Value]| of.iter().find(|value| !from.contains(value)).cloned();
        let (before, after, gone) = match (missing(second, first), missing(first, second)) {
            (Some(here), Some(there)) => {
                let because = format!(
                    "{name} contains {here} but not {there}, and {other} contains {there} but not {here}, although \
                     elements are never removed"
                );
                return found("incompatible-reads", because);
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
        found("stale-read", because)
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
                found(self.name_of_missing(first), because)
            }
            Some(earlier_index) if self.is_list() && later_index < earlier_index => {
                found("out-of-order", format!("{name} has {later} before {earlier}, {reason}"))
            }
            Some(_) => None,
        }
    }
}
