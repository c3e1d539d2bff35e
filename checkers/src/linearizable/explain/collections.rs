//! Explanations for queues, stacks, priority queues, and sets whose operations each concern one element.

use super::explainer::{Explainer, Explanation, found};
use crate::describe::short;
use crate::linearizable::key_history::Operation;
use crate::linearizable::{CollectionOp, ObjectType};

impl Explainer<'_> {
    /// Explains the violation if it matches a known pattern of a queue, a stack or a priority queue.
    pub(super) fn queue(&self) -> Option<Explanation> {
        let inserted = match self.history.object.object_type() {
            ObjectType::Queue => "enqueued",
            ObjectType::Stack => "pushed",
            _ => "inserted",
        };
        let remove = |removal: &Operation| &self.pair(removal).invoke.f;
        match (self.core.as_slice(), self.ops.as_slice()) {
            ([only], [CollectionOp::Remove(value)])
                if !self.history.collection_ops().any(|op| op == CollectionOp::Insert(*value)) =>
            {
                let because = format!("{} returned a value that was never {inserted}", self.full_name(only));
                found(format!("phantom-{}", remove(only)), because)
            }
            ([one, _], [CollectionOp::Remove(first), CollectionOp::Remove(second)]) if first == second => {
                let both = self.list(&self.core);
                let because = format!("{both} both returned the same value, which was {inserted} only once");
                found(format!("duplicate-{}", remove(one)), because)
            }
            ([removal, insert], [CollectionOp::Remove(first), CollectionOp::Insert(second)])
                if first == second && removal.ret < insert.call =>
            {
                let (name, insert) = (self.full_name(removal), self.name(insert));
                let because =
                    format!("{name} returned the value before it was {inserted}: {insert} began later");
                found(format!("future-{}", remove(removal)), because)
            }
            _ => self.out_of_order(),
        }
    }

    /// Explains a violation in which a value was removed too early: another value should have come first, and
    /// was removed later or never.
    fn out_of_order(&self) -> Option<Explanation> {
        let core = || self.core.iter().zip(self.ops.iter().copied());
        let inserts = || {
            core().filter_map(|(operation, op)| match op {
                CollectionOp::Insert(value) => Some((operation, value)),
                _ => None,
            })
        };
        let removals = || {
            core().filter_map(|(operation, op)| match op {
                CollectionOp::Remove(value) => Some((operation, value)),
                _ => None,
            })
        };
        let object = &self.history.object;
        let before = |one: &Operation, two: &Operation| {
            format!("{} had completed before {} began", self.name(one), self.name(two))
        };
        removals().find_map(|(removal, value)| {
            let own = inserts().find(|(_, inserted)| *inserted == value).map(|(insert, _)| insert);
            let others = || inserts().filter(|(_, other)| *other != value);
            let (insert, next, order) = others().find_map(|(insert, other)| {
                let order = match (object.object_type(), own) {
                    (ObjectType::Queue, Some(own)) if insert.ret < own.call => before(insert, own),
                    (ObjectType::Stack, Some(own)) if own.ret < insert.call && insert.ret < removal.call => {
                        before(own, insert)
                    }
                    (ObjectType::PriorityQueue, _)
                        if object.priority(other) > object.priority(value) && insert.ret < removal.call =>
                    {
                        format!("{} had completed before it began", self.name(insert))
                    }
                    _ => return None,
                };
                Some((insert, other, order))
            })?;
            // A value that was inserted several times may have removals outside the core.
            let all_removals = self.history.collection_ops().filter(|op| *op == CollectionOp::Remove(next));
            let removed = match (removals().find(|(_, removed)| *removed == next), all_removals.count()) {
                (Some((later, _)), 1) if self.core.len() <= 4 && removal.ret < later.call => {
                    format!("removed only later, by {}", self.name(later))
                }
                (None, 0) if self.core.len() <= 3 => "never removed".to_owned(),
                _ => return None,
            };
            let (name, next) = (self.full_name(removal), short(&self.pair(insert).invoke.value));
            found("out-of-order", format!("{name} is out of order: {order}, and {next} was {removed}"))
        })
    }

    /// Explains the violation if all its operations concern the same element of a set.
    pub(super) fn set_element(&self) -> Option<Explanation> {
        use CollectionOp::Toggle;
        let element = self.ops.first()?.value();
        if self.ops.iter().any(|op| op.value() != element) {
            return None;
        }
        // How many operations of the whole key may have added the element, or removed it.
        let all = || self.history.collection_ops().filter(|op| op.value() == element);
        let adds = all().filter(|op| may_change_to(*op, true)).count();
        let removes = all().filter(|op| may_change_to(*op, false)).count();
        let value = short(&self.pair(&self.core[0]).invoke.value);
        let known = match (self.core.as_slice(), self.ops.as_slice()) {
            ([only], [op]) if was_present(*op) == Some(true) && adds == 0 => {
                let because = format!("{} found {value}, which was never added", self.full_name(only));
                found("phantom-element", because)
            }
            ([one, two], [before, after])
                if one.ret < two.call
                    && is_present(*before)
                    && was_present(*after) == Some(false)
                    && removes == 0 =>
            {
                let (name, before) = (self.full_name(two), self.name(one));
                let because = format!(
                    "{name} did not find {value}, although {before} had completed before it began, and nothing removes \
                     {value}"
                );
                found("lost-element", because)
            }
            ([one, two], [before, after])
                if one.ret < two.call
                    && was_present(*before) == Some(true)
                    && may_change_to(*after, true)
                    && adds == 1 =>
            {
                let (name, add) = (self.full_name(one), self.name(two));
                let because = format!(
                    "{name} found {value} before it was added: {add} began later, and nothing else adds {value}"
                );
                found("future-read", because)
            }
            ([_, _], [Toggle(_, true), Toggle(_, true)]) if removes == 0 => {
                let both = self.list(&self.core);
                let because = format!(
                    "{both} both added {value} and found it absent before, but nothing removes {value}"
                );
                found("duplicate-add", because)
            }
            ([_, _], [Toggle(_, false), Toggle(_, false)]) if adds == 1 => {
                let both = self.list(&self.core);
                found("duplicate-remove", format!("{both} both removed {value}, which was added only once"))
            }
            ([_, _, _], _) if adds == 1 => self.element_that_came_back(&value),
            _ => None,
        };
        known.or_else(|| found("nonlinearizable", self.no_order_of(&format!(" on the element {value}"))))
    }

    /// An element was found after it had been removed, although it was added only once.
    fn element_that_came_back(&self, value: &str) -> Option<Explanation> {
        let core = || self.core.iter().zip(self.ops.iter().copied());
        let (removed, remove) = core().find(|(_, op)| may_change_to(*op, false))?;
        let (added, _) = core().find(|(_, op)| may_change_to(*op, true))?;
        let (reader, _) = core().find(|(operation, op)| {
            was_present(*op) == Some(true) && removed.ret < operation.call && operation.call != removed.call
        })?;
        if was_present(remove) != Some(true) && added.ret >= removed.call {
            return None;
        }
        let [reader, removed, added] = [self.full_name(reader), self.name(removed), self.name(added)];
        let because = format!(
            "{reader} found {value}, although {removed} had completed before it began, and only {added} adds it"
        );
        found("stale-read", because)
    }
}

/// Whether a set operation found its element present, if its result shows that.
fn was_present(op: CollectionOp) -> Option<bool> {
    match op {
        CollectionOp::Toggle(_, present) => Some(!present),
        CollectionOp::Contains(_, present) => Some(present),
        _ => None,
    }
}

/// Whether the element was there after the operation.
fn is_present(op: CollectionOp) -> bool {
    let (CollectionOp::Toggle(_, present)
    | CollectionOp::Assign(_, present)
    | CollectionOp::Contains(_, present)) = op
    else {
        return false;
    };
    present
}

/// Whether the operation may have added the element (`true`) or removed it (`false`).
fn may_change_to(op: CollectionOp, present: bool) -> bool {
    is_present(op) == present && was_present(op) != Some(present)
}
