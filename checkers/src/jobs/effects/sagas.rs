//! Checks that the ledgers agree with the outcome of each saga. A committed saga has applied all its steps in
//! order (T1..Tn). A compensated saga has applied the first few, and undone them in reverse order (T1..Tj
//! Cj..C1).

use std::collections::BTreeMap;

use rashomon_core::history::Pair;

use super::calls::Call;
use super::{Recorded, number};
use crate::describe::returned;
use crate::findings::Findings;
use crate::jobs::{Span, report};

/// What clients have learned about the state of a saga.
#[derive(Clone, Copy, Debug, Default)]
struct Outcome {
    /// The first answer other than `unknown`, with its state.
    known: Option<(Span, &'static str)>,
    /// The first reply that reported the saga as committed.
    committed: Option<Span>,
    /// The first reply that reported the saga as compensated.
    compensated: Option<Span>,
    /// The latest request that returned the state `unknown`.
    unknown: Option<Span>,
    /// The latest request that returned the state `running`.
    running: Option<Span>,
    /// The first request that was marked overdue and did not return a final state.
    overdue: Option<Span>,
}

#[derive(Debug, Default)]
pub(super) struct Outcomes(BTreeMap<u64, Outcome>);

impl Outcomes {
    pub(super) fn add(&mut self, pair: &Pair<'_>) -> Result<(), String> {
        let (id, span) = (number(&pair.invoke.value, "id")?, Span::of(pair));
        let state = returned(pair).map(|reply| {
            let state = ["unknown", "running", "committed", "compensated"]
                .into_iter()
                .find(|state| reply["state"] == *state);
            state.ok_or("`state` is not running, committed, compensated or unknown")
        });
        let (state, has_ended) = (state.transpose()?, self.end(id).is_some());
        let outcome = self.0.entry(id).or_default();
        let later = |other: Option<Span>| other.filter(|other| other.invoked > span.invoked).or(Some(span));
        match state {
            Some("committed") => outcome.committed = outcome.committed.or(Some(span)),
            Some("compensated") => outcome.compensated = outcome.compensated.or(Some(span)),
            Some("unknown") => outcome.unknown = later(outcome.unknown),
            Some(_) => outcome.running = later(outcome.running),
            None => {}
        }
        outcome.known =
            outcome.known.or(state.filter(|state| *state != "unknown").map(|state| (span, state)));
        let has_given_up = pair.invoke.value["overdue"] == true && pair.completion.is_some();
        if has_given_up && !has_ended && matches!(state, None | Some("running")) {
            outcome.overdue.get_or_insert(span);
        }
        Ok(())
    }

    /// The first answer with a final state.
    pub(super) fn end(&self, id: u64) -> Option<Span> {
        let Outcome { committed, compensated, .. } = *self.0.get(&id)?;
        committed.into_iter().chain(compensated).min_by_key(|answer| answer.ended)
    }

    pub(super) fn ended(&self) -> usize {
        self.0.keys().filter(|id| self.end(**id).is_some()).count()
    }

    pub(super) fn bytes(&self) -> usize {
        2 * self.0.len() * size_of::<(u64, Outcome)>()
    }
}

impl Recorded {
    /// Checks that each state belongs to a saga, and that no saga leaves its final state or lacks one.
    pub(super) fn check_outcomes(&self, findings: &mut Findings) {
        for (&id, outcome) in &self.outcomes.0 {
            if let Some((answer, state)) = outcome.known {
                let other = self.calls.get(id).filter(|call| !call.is_saga);
                let other = other.map(|call| ("that call is no saga", vec![call.sent, answer]));
                if let Some((reason, ops)) = self.calls.lacks(id, answer).or(other) {
                    report(findings, "phantom", &ops, || format!("saga {id} is {state}, but {reason}"));
                }
            }
            if let Some((end, running)) =
                self.outcomes.end(id).zip(outcome.running).filter(|(end, running)| end.precedes(*running))
            {
                let state = if outcome.committed == Some(end) { "committed" } else { "compensated" };
                report(findings, "changed", &[end, running], || {
                    format!("saga {id} was {state}, and is running again later")
                });
            }
            if let Some(overdue) = outcome.overdue.filter(|overdue| self.calls.lacks(id, *overdue).is_none())
            {
                let ops: Vec<Span> =
                    self.calls.get(id).map(Call::request).into_iter().chain([overdue]).collect();
                report(findings, "stuck", &ops, || {
                    format!("saga {id} has no outcome long after the last fault")
                });
            }
        }
    }

    /// Checks a saga. Returns false if it has begun, and the history does not show how it ended.
    pub(super) fn check_saga(&self, call: &Call, findings: &mut Findings) -> bool {
        let (id, steps) = (call.id, &call.steps);
        let Outcome { known, committed, compensated, unknown, .. } =
            self.outcomes.0.get(&id).copied().unwrap_or_default();
        self.check_order(call, findings);
        let shown = steps.iter().filter_map(|step| Some(self.ledgers.at(step.done.or(step.undone)?).1));
        let begun = shown
            .chain(call.acknowledged)
            .chain(known.map(|(answer, _)| answer))
            .min_by_key(|proof| proof.ended);
        if let Some((begun, unknown)) = begun.zip(unknown).filter(|(begun, unknown)| begun.precedes(*unknown))
        {
            report(findings, "lost", &[begun, unknown], || {
                format!("saga {id} had begun, and is unknown later")
            });
        }
        if let Some((one, other)) = committed.zip(compensated) {
            report(findings, "partial", &[one, other], || {
                format!("saga {id} is both committed and compensated")
            });
        }
        if let Some(end) =
            compensated.filter(|_| call.is_closing && steps.iter().all(|step| step.amount <= 0))
        {
            report(findings, "dropped", &[call.request(), end], || {
                format!("saga {id} was compensated, although there was no fault and it takes nothing")
            });
        }
        for (number, step) in steps.iter().enumerate() {
            let mut partial = |ops: &[Span], state: &str, problem: &str| {
                let backend = self.nodes.name(step.backend);
                report(findings, "partial", ops, || {
                    format!("saga {id} is {state}, but step {number} is {problem} at {backend}")
                });
            };
            if let Some(end) = committed {
                if let Some(read) = self.ledgers.lacks(step.backend, step.done, end) {
                    partial(&[call.request(), end, read], "committed", "not done");
                } else if let Some(undone) = step.undone {
                    partial(&[call.request(), end, self.ledgers.at(undone).1], "committed", "undone");
                }
            } else if let Some((end, done)) = compensated.zip(step.done)
                && let Some(read) = self.ledgers.lacks(step.backend, step.undone, end)
            {
                partial(
                    &[call.request(), end, self.ledgers.at(done).1, read],
                    "compensated",
                    "done and not undone",
                );
            } else if let Some(end) = compensated
                && let Some(later) = steps[number + 1..].iter().find_map(|later| later.done)
                && let Some(read) = self.ledgers.lacks(step.backend, step.done, end)
            {
                partial(&[call.request(), end, self.ledgers.at(later).1, read], "compensated", "skipped");
            }
        }
        let is_read_after =
            |end| steps.iter().all(|step| self.ledgers.lacks(step.backend, None, end).is_some());
        begun.is_none() || committed.or(compensated).is_some_and(is_read_after)
    }

    /// Reports the first ledger entry of a saga that is out of order. Steps must be applied in order, and
    /// then any compensations in reverse order.
    fn check_order(&self, call: &Call, findings: &mut Findings) {
        let steps = &call.steps;
        let reached =
            steps.iter().rposition(|step| step.done.or(step.undone).is_some()).map_or(0, |last| last + 1);
        let forward = (0..reached).map(|number| ("step", number, steps[number].done));
        let trace = forward
            .chain((0..reached).rev().map(|number| ("the undo of step", number, steps[number].undone)));
        for (position, (.., place)) in trace.clone().enumerate() {
            let Some(place) = place else { continue };
            let (entry, shown) = self.ledgers.at(place);
            for (what, number, before) in trace.clone().take(position) {
                let proof = if place.backend == steps[number].backend {
                    let is_after = before
                        .map_or(self.ledgers.is_read_up_to(place), |before| before.position > place.position);
                    is_after.then_some(shown)
                } else {
                    self.ledgers.lacks(steps[number].backend, before, shown)
                };
                if let Some(proof) = proof {
                    let because =
                        || format!("{} was applied before {what} {number}", self.calls.describe(entry));
                    return report(findings, "misordered", &[call.request(), shown, proof], because);
                }
            }
        }
    }
}
