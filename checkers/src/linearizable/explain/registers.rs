//! Explanations for registers, and for other objects whose operations read and write whole states.

use rashomon_core::{HistoryError, Value};

use super::explainer::{Explainer, Explanation, GENERAL, Unwritten, times};
use crate::linearizable::Effect;
use crate::linearizable::key_history::{NEVER, Operation};

/// The name if a value has come back after its delete.
const RESURRECTED: &str = "resurrected-value";

impl Explainer<'_> {
    /// Explains the violation of a register.
    pub(super) fn register(&self) -> Result<Explanation, HistoryError> {
        let Some(state) = self.culprit.effect.required_state() else { return Ok(self.no_order(GENERAL)) };
        if self.prefix().iter().any(|operation| operation.effect == Effect::Unknown) {
            // Any operation may have written any value.
            return Ok(self.lost_append(state).unwrap_or_else(|| self.no_order(GENERAL)));
        }
        if !self.was_held(state) {
            if self.occurrences(state) > 0 {
                return Ok(self.no_order(GENERAL));
            }
            let fact = format!("{} found the value {}", self.full_name(&self.culprit), self.state(state));
            return self
                .unwritten(&Unwritten::read(fact, "written"), self.history.object.recognize_writes(state));
        }
        let known = self.lost_update(state).or_else(|| self.stale_read(state));
        Ok(known
            .or_else(|| self.value_that_came_back(state))
            .unwrap_or_else(|| self.no_order(self.name_of_old_value())))
    }

    /// Whether the object had certainly been in a state before the culprit found it. The result is then
    /// impossible only because that state was replaced.
    fn was_held(&self, state: u32) -> bool {
        let shows = |operation: &Operation| {
            let Operation { ret, effect, .. } = *operation;
            ret < self.culprit.ret
                && [effect.resulting_state(), effect.required_state()].contains(&Some(state))
        };
        state == self.history.initial || self.prefix().iter().rev().any(shows)
    }

    /// How many times the object may have entered a state before the culprit ended, including the initial
    /// one.
    fn occurrences(&self, state: u32) -> usize {
        let leads = |operation: &&Operation| operation.effect.resulting_state() == Some(state);
        self.prefix().iter().filter(leads).count() + usize::from(state == self.history.initial)
    }

    /// The name if the culprit has found a value that had been replaced.
    fn name_of_old_value(&self) -> &'static str {
        let has_value = self.culprit.effect.required_state() != Some(self.history.initial);
        let is_earlier_delete = |other: &Operation| other.ret < self.culprit.call && self.is_delete(other);
        match self.culprit.effect {
            _ if has_value && self.core.iter().any(is_earlier_delete) => RESURRECTED,
            Effect::Cas(..) => "lost-update",
            _ => "stale-read",
        }
    }

    /// Several updates replaced the same version.
    fn lost_update(&self, state: u32) -> Option<Explanation> {
        let replaces = |operation: &Operation| {
            operation.ret != NEVER && matches!(operation.effect, Effect::Cas(from, _) if from == state)
        };
        let updates: Vec<Operation> = self.core.iter().copied().filter(replaces).collect();
        if updates.len() < 2 || !replaces(&self.culprit) {
            return None;
        }
        let occurrences = Some(self.occurrences(state)).filter(|count| *count < updates.len())?;
        let because = format!(
            "{} {} replaced the value {}, which was present only {}: one of the updates was lost",
            self.list(&updates),
            if updates.len() == 2 { "both" } else { "all" },
            self.state(state),
            times(occurrences)
        );
        Some(Explanation::new("lost-update", because))
    }

    /// A value had been replaced before the read of it began.
    fn stale_read(&self, state: u32) -> Option<Explanation> {
        let (read, others) = (&self.culprit, self.others());
        let newer = others.iter().find(|newer| {
            let seen = newer.effect.resulting_state().or(newer.effect.required_state());
            let wrote_before =
                |other: &Operation| other.effect.resulting_state() == Some(state) && other.ret < newer.call;
            let mut rest = others.iter().filter(|other| other.call != newer.call);
            seen.is_some_and(|seen| seen != state) && newer.ret < read.call && rest.all(wrote_before)
        })?;
        let (name, value, newer_name) = (self.full_name(read), self.state(state), self.name(newer));
        let (found, change) = if value == "null" {
            ("no value".to_owned(), "deleted the value".to_owned())
        } else {
            (format!("the old value {value}"), format!("wrote {value}"))
        };
        let because = format!(
            "{name} found {found}, although {newer_name} had completed before it began and nothing {change} \
             after that"
        );
        let is_lost = read.effect.is_read_only() && !self.is_delete(newer) && self.is_lost(newer, state);
        Some(Explanation::new(if is_lost { "lost-write" } else { self.name_of_old_value() }, because))
    }

    /// A write is *lost* if the old value stays: from its own write to the end of the history, every result
    /// has that value, although nothing writes it again. Otherwise the read is stale.
    fn is_lost(&self, newer: &Operation, old: u32) -> bool {
        let Some(new) = newer.effect.resulting_state() else { return false };
        let all = || self.history.operations.iter().rev();
        let writes_old = |operation: &&Operation| operation.effect.resulting_state() == Some(old);
        let written =
            all().filter(writes_old).find(|write| write.ret < newer.call).map_or(0, |write| write.ret);
        let results = || {
            all().filter(|operation| operation.ret != NEVER && operation.effect.required_state().is_some())
        };
        let shows_other = |operation: &Operation| match operation.effect.required_state() {
            Some(found) if found == new => operation.ret > newer.call,
            found => found != Some(old) && operation.call > written,
        };
        if results().any(shows_other) {
            return false;
        }
        let last = results().map(|operation| operation.ret).max().unwrap_or(0);
        !all().filter(writes_old).any(|write| (self.culprit.ret..last).contains(&write.call))
    }

    /// A value was replaced and then found again, although it was written only once.
    fn value_that_came_back(&self, state: u32) -> Option<Explanation> {
        let [first, between] = self.others()[..] else { return None };
        let written = between.effect.resulting_state();
        let seen = written.or(between.effect.required_state())?;
        if first.effect.required_state() != Some(state)
            || seen == state
            || between.effect.required_state() == Some(state)
            || first.ret > between.call
            || between.ret > self.culprit.call
            || self.occurrences(state) != 1
        {
            return None;
        }
        let value = self.state(state);
        let because = format!(
            "the value {value} came back without being written again: {} found it, then {} {} {}, and then {} found \
             {value} again",
            self.name(&first),
            self.name(&between),
            if written.is_some() { "wrote" } else { "found" },
            self.state(seen),
            self.full_name(&self.culprit)
        );
        Some(Explanation::new(self.name_of_old_value(), because))
    }

    fn is_delete(&self, operation: &Operation) -> bool {
        self.pair(operation).invoke.f == "delete"
    }

    /// A text was appended before the read began, but its result lacks it.
    fn lost_append(&self, state: u32) -> Option<Explanation> {
        let Value::String(text) = self.history.object.show(state) else { return None };
        if self.prefix().iter().any(|operation| operation.effect.resulting_state().is_some()) {
            return None;
        }
        let is_due = |append: &&Operation| append.effect == Effect::Unknown && append.ret < self.culprit.call;
        let (added, appends) = self.core.iter().filter(is_due).find_map(|append| {
            let added = &self.pair(append).invoke.value;
            let is_equal = |other: &&Operation| self.pair(other).invoke.value == *added;
            let equal: Vec<Operation> = self.core.iter().filter(is_due).filter(is_equal).copied().collect();
            (text.matches(added.as_str()?).count() < equal.len()).then_some((added, equal))
        })?;
        let (name, appends) = (self.full_name(&self.culprit), self.list(&appends));
        let because = format!(
            "{name} lacks {added}, although {appends} had completed before it began, and nothing replaced the value"
        );
        Some(Explanation::new("lost-write", because))
    }
}
