//! Checks mutual exclusion by the effects of critical sections.

mod answers;
mod journal;
mod operations;

use rashomon_core::{History, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide};
use crate::undecided::Undecided;
use operations::Lock;

/// Checks critical sections by their effects at the resource that a lock protects.
///
/// A process's belief that it holds the lock proves nothing, because it may have been paused. So the checker
/// uses the *journal* of a key: every effect that the resource accepted, in order.
///
/// Operations: `work` with a unique number, which is one critical section. Its `ok` value is an object of
/// `work`, `token` (null if there are none), the value `read` and the last value `wrote`. `read`, whose `ok`
/// value is the journal: a list of `[work, token, "read" or "write", value]`. Keys are separate locks. The
/// value of a key is 0 at first. A section reads it once, and then writes it one or several times, adding 1
/// each time.
///
/// - *overlapping-sections*: an effect of a section after another section began;
/// - *stale-token*: an effect with a smaller token than one before it;
/// - *token-reuse*: one token in two sections; *token-went-back*: a section that began after another was
///   acknowledged, without a greater token; *token-changed*: two tokens in one section;
/// - *lost-update*: two sections read the same value, or one overwrote a write of another;
/// - *lost-effect*: acknowledged, or shown by a read, and missing later;
/// - *rewritten-journal*: two journals that differ before the end of the shorter one;
/// - *phantom-effect*: of a section that failed, or that no operation had requested yet; *repeated-effect*:
///   not the next effect of its section; *wrong-read*: not the value that was written last; *wrong-answer*:
///   contradicted by the journal; *out-of-order*: section A precedes B in the journal, although B was
///   acknowledged before A was requested.
///
/// All of these are *invalid*. A section that ended `info` may have had all of its effects, the first few, or
/// none. *Unknown* when no read began after a section was acknowledged.
#[derive(Clone, Copy, Debug, Default)]
pub struct CriticalSections;

/// Its anomalies, the worst first: violations of mutual exclusion, then losses, then the others.
const ORDER: [&str; 13] = [
    "overlapping-sections",
    "lost-update",
    "stale-token",
    "token-reuse",
    "lost-effect",
    "rewritten-journal",
    "token-went-back",
    "token-changed",
    "out-of-order",
    "phantom-effect",
    "repeated-effect",
    "wrong-read",
    "wrong-answer",
];

impl Decide for CriticalSections {
    fn name(&self) -> &'static str {
        "critical-sections"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let locks = Lock::of(history, budget)?;
        if locks.iter().all(|lock| lock.answers.is_empty()) {
            return Err(Undecided::vacuous("no critical section was acknowledged"));
        }
        let mut anomalies = Anomalies::within(budget);
        let mut confirmed = 0;
        for lock in &locks {
            budget.check(0, 0)?;
            let sections = lock.check_journal(&mut anomalies);
            lock.compare_journals(&mut anomalies);
            confirmed += lock.check_answers(&sections, &mut anomalies);
        }
        let sum = |count: fn(&Lock<'_>) -> usize| locks.iter().map(count).sum::<usize>();
        let (sections, keys) = (sum(|lock| lock.answers.len()), locks.len());
        let (reads, effects) = (sum(|lock| lock.reads.len()), sum(|lock| lock.journal.len()));
        let facts = format!(
            "{sections} critical sections acknowledged on {keys} keys, {confirmed} of them confirmed by {reads} journals \
             with {effects} effects"
        );
        let tested = match confirmed {
            0 => Err("no journal was read after a critical section"),
            _ => Ok(""),
        };
        let counts = [
            ("sections", sections),
            ("confirmed", confirmed),
            ("reads", reads),
            ("effects", effects),
            ("keys", keys),
        ];
        Ok(anomalies.conclude(self.name(), &ORDER, &facts, tested, &counts))
    }
}
