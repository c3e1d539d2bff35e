//! Checks the *journal* of a protected resource, which lists the reads and writes (*effects*) that it
//! accepted. The longest journal that a client read is checked in full, and the others are compared with it.

use std::collections::BTreeMap;

use rashomon_core::Kind;
use rashomon_core::history::Pair;

use super::operations::{Effect, JournalRead, Lock, greatest_before, report, show_token};
use crate::anomalies::{Anomalies, completed};
use crate::sort::OrderBy;

/// The reads and writes of one critical section, according to the longest journal of the resource.
#[derive(Clone, Copy, Debug)]
pub(super) struct Section {
    pub(super) token: Option<u64>,
    /// The journal indices of its first and last effect.
    pub(super) first: usize,
    pub(super) last: usize,
    /// The value that the critical section read.
    pub(super) read: u64,
    /// The last value that the critical section wrote.
    pub(super) wrote: u64,
    /// The journal index of the first effect of another section after this section began.
    pub(super) followed: Option<usize>,
}

/// The sections in a journal, by their numbers.
pub(super) type Sections = BTreeMap<u64, Section>;

impl Lock<'_> {
    /// Checks each effect of the longest journal. Returns its sections.
    pub(super) fn check_journal(&self, anomalies: &mut Anomalies) -> Sections {
        let mut sections = Sections::new();
        // The last written value, and the index of the first effect with the greatest token.
        let (mut value, mut greatest): (u64, Option<usize>) = (0, None);
        for (place, effect) in self.journal.iter().enumerate() {
            let before = place.checked_sub(1).map(|before| self.journal[before].work);
            if let Some(before) = before.filter(|before| *before != effect.work)
                && let Some(section) = sections.get_mut(&before)
            {
                section.followed.get_or_insert(place);
            }
            if let Some(section) = sections.get_mut(&effect.work) {
                self.check_next_effect(section, place, value, anomalies);
            } else {
                self.check_first_effect(place, value, anomalies);
                let Effect { work, token, value, .. } = *effect;
                let (first, last, read, wrote) = (place, place, value, value);
                sections.insert(work, Section { token, first, last, read, wrote, followed: None });
            }
            match greatest {
                Some(other) if effect.token <= self.journal[other].token => {
                    self.check_token(place, other, anomalies);
                }
                _ => greatest = Some(place),
            }
            if effect.is_write {
                value = effect.value;
            }
        }
        self.check_order(&sections, anomalies);
        sections
    }

    /// Reports an anomaly that these journal entries show, together with the operations of their critical
    /// sections.
    fn report(&self, anomalies: &mut Anomalies, name: &'static str, effects: &[Effect], because: String) {
        let works = [effects.first(), effects.last()].into_iter().flatten();
        let ops: Vec<Option<Pair<'_>>> =
            works.map(|effect| self.work(effect.work)).chain([self.longest()]).collect();
        report(anomalies, name, &ops, effects, because);
    }

    /// Checks that a section was requested before any read showed it, and begins with a read of the last
    /// value.
    fn check_first_effect(&self, place: usize, value: u64, anomalies: &mut Anomalies) {
        let effect = self.journal[place];
        let request = self.work(effect.work);
        let shown = self.reads.iter().filter(|read| read.length > place).min_by_key(|read| read.completed());
        let reason = match request {
            None => Some("no operation requested it".to_owned()),
            Some(pair) if pair.outcome() == Kind::Fail => {
                Some(format!("op {} failed, so it had no effect", pair.invoke.index))
            }
            Some(pair) => shown
                .filter(|read| read.completed() < pair.invoke.index)
                .map(|_| format!("it was requested later (op {})", pair.invoke.index)),
        };
        if let Some(reason) = reason {
            let because = format!("a journal contains work {}, but {reason}", effect.work);
            let ops = [shown.map(|read| read.pair), request];
            report(anomalies, "phantom-effect", &ops, &[effect], because);
        }
        if effect.is_write {
            self.report_repeated(place, place, "it never read", anomalies);
        } else if effect.value != value {
            let because =
                format!("{} read {}, but the last write was {value}", self.name(effect.work), effect.value);
            let last = self.journal[..place].iter().rposition(|effect| effect.is_write).unwrap_or(place);
            self.report(anomalies, "wrong-read", &self.journal[last..=place], because);
        }
    }

    /// Checks a later effect of a section, and updates the section. `value` is the last value before it.
    fn check_next_effect(&self, section: &mut Section, place: usize, value: u64, anomalies: &mut Anomalies) {
        let effect = self.journal[place];
        section.last = place;
        if let Some(followed) = section.followed {
            let is_overwriting = effect.is_write && effect.value <= value;
            let because = format!(
                "{} {} at the resource{} after {} had begun there: both were in their critical section",
                self.name(effect.work),
                effect.action(),
                if is_overwriting { format!(" and overwrote {value}") } else { String::new() },
                self.name(self.journal[followed].work)
            );
            let ops = [self.work(effect.work), self.work(self.journal[followed].work), self.longest()];
            let effects = &self.journal[section.first..=place];
            report(anomalies, "overlapping-sections", &ops, effects, because);
        }
        let expected = section.wrote + 1;
        if effect.is_write && effect.value == expected {
            section.wrote = expected;
        } else {
            let reason = format!("the next effect of its section is a write of {expected}");
            self.report_repeated(section.first, place, &reason, anomalies);
        }
        if effect.token != section.token {
            let tokens = [section.token, effect.token].map(show_token).join(" and ");
            let because = format!("{} has two tokens in the journal: {tokens}", self.name(effect.work));
            self.report(anomalies, "token-changed", &[self.journal[section.first], effect], because);
        }
    }

    /// Reports that the journal entry at `place` is not the expected next step of its critical section.
    /// `first` is the index of that section's first entry.
    fn report_repeated(&self, first: usize, place: usize, reason: &str, anomalies: &mut Anomalies) {
        let effect = self.journal[place];
        let because = format!("{} {}, but {reason}", self.name(effect.work), effect.action());
        self.report(anomalies, "repeated-effect", &self.journal[first..=place], because);
    }

    /// Checks the fencing token of the journal entry at `place`. `greatest` is the index of the earlier entry
    /// with the greatest token.
    fn check_token(&self, place: usize, greatest: usize, anomalies: &mut Anomalies) {
        let (effect, other) = (self.journal[place], self.journal[greatest]);
        let (Some(token), Some(most)) = (effect.token, other.token) else { return };
        let (name, after) = (self.name(effect.work), self.name(other.work));
        if token < most {
            let because =
                format!("the resource accepted token {token} of {name} after token {most} of {after}");
            self.report(anomalies, "stale-token", &self.journal[greatest..=place], because);
        } else if effect.work != other.work {
            let because = format!("{after} and {name} both have effects with token {token}");
            self.report(anomalies, "token-reuse", &[other, effect], because);
        }
    }

    /// Checks that the sections in the journal follow real-time order.
    fn check_order(&self, sections: &Sections, anomalies: &mut Anomalies) {
        let requests =
            self.works.iter().filter_map(|(work, pair)| Some((*pair, *work, sections.get(work)?.first)));
        let mut requests: Vec<(Pair<'_>, u64, usize)> = requests.collect();
        requests.order_by(|(pair, ..)| pair.invoke.index);
        let times = |(pair, ..): &(Pair<'_>, u64, usize)| {
            (pair.invoke.index, if pair.outcome() == Kind::Ok { completed(pair) } else { u64::MAX })
        };
        for ((_, earlier, last), (_, later, first)) in greatest_before(&requests, times, |(.., first)| *first)
        {
            if last > first {
                let because = format!(
                    "{} precedes {} in the journal, but was requested after that was acknowledged",
                    self.name(*later),
                    self.name(*earlier)
                );
                self.report(anomalies, "out-of-order", &[self.journal[*first], self.journal[*last]], because);
            }
        }
    }

    /// Checks that each journal is a prefix of the longest, and that no later read returns a shorter journal.
    pub(super) fn compare_journals(&self, anomalies: &mut Anomalies) {
        for read in &self.reads {
            let differs =
                |(effect, longest): (Result<Effect, String>, &Effect)| effect.as_ref() != Ok(longest);
            if let Some(place) = read.effects().zip(&self.journal).position(differs) {
                let because = format!("two reads of the journal differ in effect {}", place + 1);
                let ops = [Some(read.pair), self.longest()];
                report(anomalies, "rewritten-journal", &ops, &self.journal[place..=place], because);
            }
        }
        let times = |read: &JournalRead<'_>| (read.invoked(), read.completed());
        for (before, read) in greatest_before(&self.reads, times, |read| read.length) {
            if before.length > read.length {
                let because = format!(
                    "a read (op {}) returned {} effects, and a later one (op {}) only {}",
                    before.invoked(),
                    before.length,
                    read.invoked(),
                    read.length
                );
                report(anomalies, "lost-effect", &[Some(before.pair), Some(read.pair)], &[], because);
            }
        }
    }
}
