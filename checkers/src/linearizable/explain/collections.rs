//! Explanations for queues, stacks, priority queues, and sets whose operations each concern one element.

use rashomon_core::HistoryError;

use super::explainer::{Explainer, Explanation, GENERAL, Unwritten, times};
use crate::describe::{returned, short};
use crate::linearizable::key_history::Operation;
use crate::linearizable::{CollectionOp, ObjectType};
use crate::values::ValueId;

impl Explainer<'_> {
    fn culprit_op(&self) -> CollectionOp {
        self.history.object.collection_op(self.index(&self.culprit))
    }

    /// The operations of the core that do this and have returned.
    fn completed(&self, wanted: CollectionOp) -> Vec<Operation> {
        let is_wanted = |(operation, op): &(&Operation, &CollectionOp)| {
            **op == wanted && operation.ret <= self.culprit.ret
        };
        self.core.iter().zip(&self.ops).filter(is_wanted).map(|(operation, _)| *operation).collect()
    }

    /// How many times a value had been removed from a queue when the culprit ended.
    fn removals(&self, value: ValueId) -> usize {
        let removals = self.prefix_ops().filter(|(_, op)| *op == CollectionOp::Remove(value));
        removals.filter(|(removal, _)| removal.ret <= self.culprit.ret).count()
    }

    /// Explains the violation of a queue, a stack or a priority queue.
    pub(super) fn queue(&self) -> Result<Explanation, HistoryError> {
        let pair = self.pair(&self.culprit);
        let (CollectionOp::Remove(value), Some(result)) = (self.culprit_op(), returned(&pair)) else {
            return Ok(self.no_order(GENERAL));
        };
        let verb = match self.history.object.object_type() {
            ObjectType::Queue => "enqueued",
            ObjectType::Stack => "pushed",
            _ => "inserted",
        };
        let remove = &pair.invoke.f;
        let fact = format!("{} returned the value {}", self.full_name(&self.culprit), short(result));
        let inserts = self.prefix_ops().filter(|(_, op)| *op == CollectionOp::Insert(value)).count();
        if inserts == 0 {
            let (phantom, later) = (&format!("phantom-{remove}"), &format!("future-{remove}"));
            let names = Unwritten { fact, verb, failed: phantom, later, never: phantom };
            return self.unwritten(&names, |pair| pair.invoke.f != *remove && pair.invoke.value == *result);
        }
        let removals = self.removals(value);
        if removals <= inserts {
            return Ok(self.out_of_order(value).unwrap_or_else(|| self.no_order("out-of-order")));
        }
        let because = match &self.completed(CollectionOp::Remove(value))[..] {
            both @ [_, _] if inserts == 1 => {
                format!("{} both returned the same value, which was {verb} only once", self.list(both))
            }
            _ => format!("{fact}, which was {verb} only {}, but removed {}", times(inserts), times(removals)),
        };
        Ok(Explanation::new(format!("duplicate-{remove}"), because))
    }

    /// Explains a `value` that was removed too early, if exactly one other should have come first.
    fn out_of_order(&self, value: ValueId) -> Option<Explanation> {
        let is_unfinished = |(operation, op): (&Operation, CollectionOp)| {
            operation.ret > self.culprit.ret && !matches!(op, CollectionOp::Insert(_))
        };
        if self.core.len() > 3 || self.prefix_ops().any(is_unfinished) {
            return None;
        }
        let own = self.completed(CollectionOp::Insert(value)).pop();
        let (insert, other) = self.core.iter().zip(&self.ops).find_map(|(insert, op)| match op {
            CollectionOp::Insert(other) if *other != value => Some((insert, *other)),
            _ => None,
        })?;
        let before = |one: &Operation, two: &Operation| {
            format!("{} had completed before {} began", self.name(one), self.name(two))
        };
        let (object, is_due) = (&self.history.object, insert.ret < self.culprit.call);
        let order = match (object.object_type(), own) {
            (ObjectType::Queue, Some(own)) if insert.ret < own.call => before(insert, &own),
            (ObjectType::Stack, Some(own)) if own.ret < insert.call && is_due => before(&own, insert),
            (ObjectType::PriorityQueue, _) if object.priority(other) > object.priority(value) && is_due => {
                format!("{} had completed before it began", self.name(insert))
            }
            _ => return None,
        };
        let (name, next) = (self.full_name(&self.culprit), short(&self.pair(insert).invoke.value));
        let because = format!("{name} is out of order: {order}, and {next} had not been removed");
        (self.removals(other) == 0).then(|| Explanation::new("out-of-order", because))
    }

    /// Explains the violation of a set whose operations each concern one element.
    pub(super) fn set_element(&self) -> Result<Explanation, HistoryError> {
        let found = self.culprit_op();
        let Some(present) = found.was_present() else { return Ok(self.no_order(GENERAL)) };
        let (name, element) = (self.full_name(&self.culprit), &self.pair(&self.culprit).invoke.value);
        let value = short(element);
        // How many operations may have led to what the culprit has found.
        let is_source = |op: &CollectionOp| op.value() == found.value() && op.may_change_to(present);
        let sources = self.prefix_ops().map(|(_, op)| op).filter(is_source).count();
        if present && sources == 0 {
            let (fact, phantom) = (format!("{name} found {value}"), "phantom-element");
            let names =
                Unwritten { fact, verb: "added", failed: phantom, later: "future-read", never: phantom };
            return self.unwritten(&names, |pair| pair.invoke.f == "add" && pair.invoke.value == *element);
        }
        let is_toggle = matches!(found, CollectionOp::Toggle(..));
        let anomaly = match (is_toggle, present) {
            (true, true) => "duplicate-remove",
            (true, false) => "duplicate-add",
            (false, true) => "stale-read",
            (false, false) => "lost-element",
        };
        let are_equal_toggles = is_toggle && self.completed(found).len() == 2;
        let both = self.list(&self.core);
        let because = match self.others()[..] {
            [_] if are_equal_toggles && present && sources == 1 => {
                format!("{both} both removed {value}, which was added only once")
            }
            [_] if are_equal_toggles && sources == 0 => {
                format!("{both} both added {value} and found it absent before, but nothing removes {value}")
            }
            [earlier] if earlier.ret < self.culprit.call => {
                let (finds, changes) = if present { ("found", "added") } else { ("did not find", "removed") };
                format!(
                    "{name} {finds} {value}, although {} had completed before it began, and nothing {changes} {value} \
                     after that",
                    self.name(&earlier)
                )
            }
            _ => return Ok(self.no_order(anomaly)),
        };
        Ok(Explanation::new(anomaly, because))
    }
}
