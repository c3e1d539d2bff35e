//! Explanations for registers, and for other objects whose operations read and write whole states.

use rashomon_core::{HistoryError, Value};

use super::explainer::{Explainer, Explanation, found, times};
use crate::archive::Archive;
use crate::linearizable::Effect;
use crate::linearizable::key_history::{NEVER, Operation};

impl Explainer<'_> {
    /// Explains the violation if it matches a known pattern of a register, such as a stale read.
    pub(super) fn register(&self, archive: &dyn Archive) -> Result<Option<Explanation>, HistoryError> {
        if self.history.operations.iter().any(|operation| operation.effect == Effect::Unknown) {
            // Any operation may have written any value.
            return Ok(self.lost_append());
        }
        if let [read] = self.core.as_slice()
            && let Some(state) = read.effect.required_state()
            && self.occurrences(state) == 0
        {
            let (name, value) = (self.full_name(read), self.state(state));
            let fact = format!("{name} found the value {value}, which was never written");
            return self.unwritten(fact, archive, self.history.object.recognize_writes(state));
        }
        let explanation = self.future_read().or_else(|| self.lost_update()).or_else(|| self.stale_read());
        Ok(explanation.or_else(|| self.value_that_came_back()))
    }

    /// How many times the object may have entered a state, including the initial one.
    fn occurrences(&self, state: u32) -> usize {
        let leads = |operation: &&Operation| operation.effect.resulting_state() == Some(state);
        self.history.operations.iter().filter(leads).count() + usize::from(state == self.history.initial)
    }

    /// A read found a value before any write of it was called.
    fn future_read(&self) -> Option<Explanation> {
        let (read, writes) = self.core.split_first()?;
        let state = read.effect.required_state()?;
        let is_later = |operation: &Operation| {
            operation.effect.resulting_state() == Some(state) && operation.call > read.ret
        };
        if writes.is_empty() || !writes.iter().all(is_later) {
            return None;
        }
        let (name, value, writes) = (self.full_name(read), self.state(state), self.list(writes));
        found(
            "future-read",
            format!("{name} found the value {value} before it was written: {writes} began later"),
        )
    }

    /// Several updates replaced the same version.
    fn lost_update(&self) -> Option<Explanation> {
        let replaced = |operation: &Operation| match operation.effect {
            Effect::Cas(from, _) if operation.ret != NEVER => Some(from),
            _ => None,
        };
        let state = self.core.iter().find_map(replaced)?;
        let (updates, others): (Vec<Operation>, Vec<Operation>) =
            self.core.iter().partition(|operation| replaced(operation) == Some(state));
        let occurrences = self.occurrences(state);
        let writes = |operation: &Operation| operation.effect.resulting_state() == Some(state);
        if updates.len() < 2 || occurrences >= updates.len() || !others.iter().all(writes) {
            return None;
        }
        let because = format!(
            "{} {} replaced the value {}, which was present only {}: one of the updates was lost",
            self.list(&updates),
            if updates.len() == 2 { "both" } else { "all" },
            self.state(state),
            times(occurrences)
        );
        found("lost-update", because)
    }

    /// A value had been replaced before the read of it began.
    fn stale_read(&self) -> Option<Explanation> {
        let (read, others) = self.core.split_last()?;
        let state = read.effect.required_state()?;
        let (newer, seen) = others.iter().find_map(|newer| {
            let seen = newer.effect.resulting_state().or(newer.effect.required_state())?;
            let wrote_before = |other: &Operation| {
                other.effect.resulting_state() == Some(state) && other.ret < newer.call.min(read.call)
            };
            let is_newer = seen != state && newer.ret < read.call;
            let mut rest = others.iter().filter(|other| other.call != newer.call);
            (is_newer && rest.all(wrote_before)).then_some((newer, seen))
        })?;
        let (name, value, newer_name) = (self.full_name(read), self.state(state), self.name(newer));
        let because = format!(
            "{name} found the old value {value}, although {newer_name} had completed before it began and nothing wrote \
             {value} after that"
        );
        found(self.name_of_stale_read(read, newer, state, seen), because)
    }

    /// A write is *lost* if no read found its value and the last read still found the old one. Otherwise the
    /// read is stale.
    fn name_of_stale_read(&self, read: &Operation, newer: &Operation, state: u32, seen: u32) -> &'static str {
        if matches!(read.effect, Effect::Cas(..)) {
            return "lost-update";
        }
        let definite = self.history.operations.iter().filter(|operation| operation.ret != NEVER);
        let reads =
            definite.filter_map(|operation| Some((operation.ret, operation.effect.required_state()?)));
        let was_seen = reads.clone().any(|(_, found)| found == seen);
        let last_read = reads.max_by_key(|(ret, _)| *ret).map(|(_, found)| found);
        let is_lost = newer.effect.resulting_state().is_some() && !was_seen && last_read == Some(state);
        if is_lost { "lost-write" } else { "stale-read" }
    }

    /// A value was replaced and then found again, although it was written only once.
    fn value_that_came_back(&self) -> Option<Explanation> {
        let [first, between, last] = self.core.as_slice() else { return None };
        let state = first.effect.required_state()?;
        let written = between.effect.resulting_state();
        let seen = written.or(between.effect.required_state())?;
        if last.effect.required_state() != Some(state)
            || last.ret == NEVER
            || seen == state
            || between.effect.required_state() == Some(state)
            || first.ret > between.call
            || between.ret > last.call
            || self.occurrences(state) != 1
        {
            return None;
        }
        let value = self.state(state);
        let because = format!(
            "the value {value} came back without being written again: {} found it, then {} {} {}, and then {} found \
             {value} again",
            self.name(first),
            self.name(between),
            if written.is_some() { "wrote" } else { "found" },
            self.state(seen),
            self.full_name(last)
        );
        found("stale-read", because)
    }

    /// A text was appended before the read began, but is not in its result.
    fn lost_append(&self) -> Option<Explanation> {
        let [one, two] = self.core.as_slice() else { return None };
        let (append, read) = if one.effect == Effect::Unknown { (one, two) } else { (two, one) };
        let text = self.history.object.show(read.effect.required_state()?);
        let added = &self.pair(append).invoke.value;
        let (Value::String(text), Value::String(part)) = (&text, added) else { return None };
        let is_replaced =
            self.history.operations.iter().any(|operation| operation.effect.resulting_state().is_some());
        if append.effect != Effect::Unknown || append.ret >= read.call || text.contains(part) || is_replaced {
            return None;
        }
        let (name, append) = (self.full_name(read), self.name(append));
        let because = format!(
            "{name} lacks {added}, although {append} had completed before it began, and nothing replaced the value"
        );
        found("lost-write", because)
    }
}
