//! Whether the entries of all ledgers can have been applied one after the other.
//!
//! An entry follows its predecessor in its ledger and its predecessor in its saga. It also follows its call,
//! and each read that lacks it. It precedes the reply that confirms it. The check merges the ledgers, and
//! applies each entry as early as these constraints allow.

use std::collections::BTreeMap;

use super::Recorded;
use super::ledgers::{Entry, Place};
use crate::Budget;
use crate::findings::Findings;
use crate::jobs::{Span, report};
use crate::undecided::Undecided;

/// A lower bound on the time of an entry: an operation that began before the entry was applied, and the
/// entry's place. The bound also holds for all later entries.
type Earliest = (Span, Place);

/// The entries that the merge has applied: for each backend, their positions in ascending order, with their
/// bounds.
#[derive(Default)]
struct Applied(BTreeMap<u32, Vec<(u64, Earliest)>>);

impl Applied {
    fn get(&self, place: Place) -> Option<Earliest> {
        let ledger = self.0.get(&place.backend)?;
        let found = ledger.binary_search_by_key(&place.position, |(position, _)| *position).ok()?;
        Some(ledger[found].1)
    }

    fn push(&mut self, place: Place, earliest: Earliest) {
        self.0.entry(place.backend).or_default().push((place.position, earliest));
    }

    fn len(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }
}

impl Recorded {
    /// The ledger entry that precedes `entry` in its saga, among the entries that were read. A saga applies
    /// its steps in order, and then any compensations in reverse order.
    fn predecessor(&self, entry: Entry) -> Option<Place> {
        let (steps, step) =
            (&self.calls.get(entry.id).filter(|call| call.is_saga)?.steps, entry.step as usize);
        let (done, undone) =
            if entry.is_undo { (&steps[..], &steps[step + 1..]) } else { (&steps[..step], &[][..]) };
        undone.iter().find_map(|step| step.undone).or(done.iter().rev().find_map(|step| step.done))
    }

    /// The earliest completed operation that proves that the entry was applied.
    fn confirmation(&self, place: Place) -> Span {
        let (entry, shown) = self.ledgers.at(place);
        let answer = self.calls.get(entry.id).and_then(|call| {
            if call.is_saga {
                return self.outcomes.end(call.id);
            }
            let step = &call.steps[entry.step as usize];
            call.acknowledged.filter(|_| step.backend == place.backend && step.done == Some(place))
        });
        answer.filter(|answer| answer.ended < shown.ended).unwrap_or(shown)
    }

    /// Tries to merge all ledgers into one order that agrees with real time, and reports the first entry that
    /// does not fit. Requires that every entry was matched to a step of a call.
    pub(super) fn check_times(&self, findings: &mut Findings, budget: &Budget<'_>) -> Result<(), Undecided> {
        let mut ledgers: Vec<(_, Option<Earliest>)> =
            self.ledgers.by_ledger().map(|entries| (entries.peekable(), None)).collect();
        let describe = |place: Place| {
            format!("{} at {}", self.calls.describe(self.ledgers.at(place).0), self.nodes.name(place.backend))
        };
        let (mut applied, mut step) = (Applied::default(), 0);
        loop {
            let before = applied.len();
            for (waiting, last) in &mut ledgers {
                while let Some(&(place, entry)) = waiting.peek() {
                    step += 1;
                    budget.check(step, 0)?;
                    let predecessor = self.predecessor(entry).map(|place| applied.get(place));
                    if predecessor == Some(None) {
                        break;
                    }
                    let own = [
                        self.calls.get(entry.id).map(|call| call.sent),
                        self.ledgers.last_without(place.backend, Some(place)),
                    ];
                    let bounds = own
                        .into_iter()
                        .flatten()
                        .map(|op| (op, place))
                        .chain(*last)
                        .chain(predecessor.flatten());
                    // Without a call or a read, any time is possible.
                    let earliest @ (begun, other) = bounds
                        .max_by_key(|(op, _)| op.invoked)
                        .unwrap_or((Span { invoked: 0, ended: 0 }, place));
                    let confirmed = self.confirmation(place);
                    if confirmed.precedes(begun) {
                        report(
                            findings,
                            "misordered",
                            &[confirmed, begun, self.ledgers.at(other).1, self.ledgers.at(place).1],
                            || {
                                format!(
                                    "{} was confirmed before {} can have begun, but the ledgers have the opposite order",
                                    describe(place),
                                    describe(other)
                                )
                            },
                        );
                        return Ok(());
                    }
                    applied.push(place, earliest);
                    *last = Some(earliest);
                    waiting.next();
                }
            }
            if applied.len() == before {
                break;
            }
        }
        let blocked: Vec<Place> =
            ledgers.iter_mut().filter_map(|(waiting, _)| Some(waiting.peek()?.0)).collect();
        if !blocked.is_empty() {
            report(
                findings,
                "misordered",
                &blocked.iter().map(|place| self.ledgers.at(*place).1).collect::<Vec<_>>(),
                || {
                    let entries: Vec<String> = blocked.iter().copied().map(describe).collect();
                    format!(
                        "the ledgers form a cycle: each of {} needs an earlier step that comes after one of them",
                        entries.join(" and ")
                    )
                },
            );
        }
        Ok(())
    }
}
