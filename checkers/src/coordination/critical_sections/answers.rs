//! Compares the results that clients got for their critical sections with each other, and with the *journal*:
//! the list of reads and writes that the protected resource accepted.

use super::journal::Sections;
use super::operations::{Answer, JournalRead, Lock, greatest_before, report, show_token};
use crate::anomalies::{Anomalies, completed};
use crate::sort::OrderBy;

impl<'h> Lock<'h> {
    /// Checks all answers. Returns how many sections a later read of the journal confirmed.
    pub(super) fn check_answers(&self, sections: &Sections, anomalies: &mut Anomalies) -> usize {
        let mut confirmed = 0;
        for answer in &self.answers {
            let end = completed(&answer.pair);
            let later = self.reads.iter().filter(|read| read.invoked() > end).min_by_key(|read| read.length);
            let is_lost = self.is_lost(answer, later, sections, anomalies);
            confirmed += usize::from(later.is_some() && !is_lost);
            self.compare_with_journal(answer, sections, anomalies);
        }
        self.compare_answers(anomalies);
        confirmed
    }

    /// Reports an acknowledged section whose effects are provably missing from the journal. `later` is the
    /// shortest journal that was read after the answer.
    fn is_lost(
        &self,
        answer: &Answer<'h>,
        later: Option<&JournalRead<'h>>,
        sections: &Sections,
        anomalies: &mut Anomalies,
    ) -> bool {
        let section = sections.get(&answer.work);
        let whole = section.filter(|section| section.wrote >= answer.wrote);
        let (other, reason) = match later {
            Some(read) if whole.is_none_or(|section| section.last >= read.length) => {
                (Some(read.pair), format!("a later read (op {}) does not return all of it", read.invoked()))
            }
            None if whole.is_none() => {
                // The missing effects cannot arrive after another section or a greater token.
                let follows = match section {
                    Some(section) => section.followed,
                    None => self
                        .journal
                        .iter()
                        .position(|effect| answer.token.is_some() && effect.token > answer.token),
                };
                let Some(next) = follows else { return false };
                let next = self.name(self.journal[next].work);
                (self.longest(), format!("{next} follows in the journal without all of it"))
            }
            _ => return false,
        };
        let because = format!(
            "{} was acknowledged with a write of {}, but {reason}",
            self.name(answer.work),
            answer.wrote
        );
        let effects = section.map_or(&[][..], |section| &self.journal[section.first..=section.last]);
        report(anomalies, "lost-effect", &[Some(answer.pair), other], effects, because);
        true
    }

    /// Reports an answer that the journal contradicts.
    fn compare_with_journal(&self, answer: &Answer<'h>, sections: &Sections, anomalies: &mut Anomalies) {
        let Some(section) = sections.get(&answer.work) else { return };
        if section.token == answer.token && section.read == answer.read && section.wrote <= answer.wrote {
            return;
        }
        let describe = |token: Option<u64>, read: u64, wrote: u64| {
            format!("token {}, read {read} and wrote {wrote}", show_token(token))
        };
        let because = format!(
            "{} returned {}, but the journal has {}",
            self.name(answer.work),
            describe(answer.token, answer.read, answer.wrote),
            describe(section.token, section.read, section.wrote)
        );
        let effects = &self.journal[section.first..=section.last];
        report(anomalies, "wrong-answer", &[Some(answer.pair), self.longest()], effects, because);
    }

    /// Finds answers that contradict each other, whatever the journal says.
    fn compare_answers(&self, anomalies: &mut Anomalies) {
        let mut add = |name, one: &Answer<'h>, two: &Answer<'h>, reason: &str| {
            let describe = |answer: &Answer<'_>| {
                let Answer { work, token, read, wrote, .. } = *answer;
                format!("{} (token {}, read {read}, wrote {wrote})", self.name(work), show_token(token))
            };
            let because = format!("{} and {} {reason}", describe(one), describe(two));
            report(anomalies, name, &[Some(one.pair), Some(two.pair)], &[], because);
        };
        let mut sorted: Vec<&Answer<'_>> = self.answers.iter().collect();
        sorted.order_by(|answer| (answer.read, answer.wrote));
        for pair in sorted.windows(2).filter(|pair| pair[1].read < pair[0].wrote) {
            add("lost-update", pair[0], pair[1], "overlap: one of them missed the update of the other");
        }
        sorted.order_by(|answer| answer.token);
        for pair in sorted.windows(2).filter(|pair| pair[0].token.is_some() && pair[0].token == pair[1].token)
        {
            add("token-reuse", pair[0], pair[1], "have the same token");
        }
        let times = |answer: &Answer<'_>| (answer.pair.invoke.index, completed(&answer.pair));
        for (before, answer) in greatest_before(&self.answers, times, |answer| answer.token) {
            if answer.token.is_some() && before.token >= answer.token {
                let reason = "are in this order in real time, but the token did not increase";
                add("token-went-back", before, answer, reason);
            }
        }
        for (before, answer) in greatest_before(&self.answers, times, |answer| answer.wrote) {
            if before.wrote > answer.read {
                add(
                    "lost-update",
                    before,
                    answer,
                    "are in this order in real time, but the second read an older value",
                );
            }
        }
    }
}
