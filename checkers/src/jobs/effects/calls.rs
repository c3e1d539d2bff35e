//! The calls of a history, and the entries that belong to each.

use std::ops::Range;

use rashomon_core::Kind;
use rashomon_core::history::Pair;
use rustc_hash::FxHashMap;

use super::ledgers::Place;
use super::{Recorded, Span, is_closing, number, report};
use crate::Budget;
use crate::describe::returned;
use crate::recorder::{Findings, Recorder};
use crate::undecided::Undecided;

/// The service of a call that any backend may apply.
const ANY: &str = "any";

#[derive(Debug)]
pub(super) struct Call {
    pub(super) id: u64,
    pub(super) span: Span,
    pub(super) outcome: Kind,
    /// Whether its steps name their backends.
    pub(super) is_saga: bool,
    pub(super) is_closing: bool,
    is_idempotent: bool,
    steps: Range<u32>,
}

#[derive(Debug)]
pub(super) struct Step {
    /// The backend that a saga names, or the one that has answered another call.
    pub(super) backend: u32,
    pub(super) amount: i64,
    pub(super) done: Option<Place>,
    pub(super) undone: Option<Place>,
}

#[derive(Debug, Default)]
pub(super) struct Calls {
    pub(super) list: Vec<Call>,
    by_id: FxHashMap<u64, u32>,
    steps: Vec<Step>,
}

impl Calls {
    pub(super) fn steps(&self, call: &Call) -> &[Step] {
        &self.steps[call.steps.start as usize..call.steps.end as usize]
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&self.list[..])
            + size_of_val(&self.steps[..])
            + self.by_id.capacity() * size_of::<(u64, u32)>()
    }
}

impl Recorded {
    /// Adds a call, and reports what is wrong with its reply.
    pub(super) fn add_call(&mut self, pair: &Pair<'_>) -> Result<(), String> {
        const EXPECTED: &str = "`steps` is not a list of 1 to 64 [service, amount]";
        let (asked, span, calls) = (&pair.invoke.value, Span::of(pair), &mut self.calls);
        let (id, is_closing, mut outcome) = (number(asked, "id")?, is_closing(pair.invoke), pair.outcome());
        if calls.by_id.insert(id, calls.list.len() as u32).is_some() {
            return Err(format!("two calls have the id {id}"));
        }
        let steps =
            asked["steps"].as_array().filter(|steps| (1..=64).contains(&steps.len())).ok_or(EXPECTED)?;
        let (is_saga, mut answered_by) = (steps[0][0] != ANY, None);
        if let Some(reply) = returned(pair) {
            let other = number(reply, "id")?;
            if other != id {
                report(&mut self.findings, "crossed", &[span], || {
                    format!("call {id} got the reply to call {other}")
                });
                outcome = Kind::Info;
            } else if !is_saga {
                answered_by = Some(reply["backend"].as_str().ok_or("`backend` is not a string")?);
            }
        } else if let Some(completion) = pair.completion.filter(|_| is_closing) {
            report(&mut self.findings, "dropped", &[span], || {
                let error = completion.error.as_deref().unwrap_or("no reply");
                format!("call {id} did not succeed, although there was no fault ({error})")
            });
        }
        let first = calls.steps.len() as u32;
        for step in steps {
            let (service, amount) = step[0].as_str().zip(step[1].as_i64()).ok_or(EXPECTED)?;
            let backend = self.backends.number(answered_by.unwrap_or(service));
            calls.steps.push(Step { backend, amount, done: None, undone: None });
        }
        let (steps, is_idempotent) = (first..calls.steps.len() as u32, asked["idempotent"] == true);
        calls.list.push(Call { id, span, outcome, is_saga, is_closing, is_idempotent, steps });
        Ok(())
    }

    /// Assigns each entry to its step. Reports those that have none, and those that are there twice.
    pub(super) fn match_entries(&mut self, budget: &Budget<'_>) -> Result<(), Undecided> {
        budget.check(0, self.bytes())?;
        let Recorded { calls: Calls { list, by_id, steps }, ledgers, backends, findings, .. } = self;
        for (place, entry) in ledgers.entries() {
            budget.check(place.position.into(), 0)?;
            let (read, backend) = (ledgers.at(place).1, backends.name(place.backend));
            let mut phantom = |ops: &[Span], reason: &str| {
                report(findings, "phantom", ops, || format!("{backend} applied {entry}, but {reason}"));
            };
            let call = by_id.get(&entry.id).map(|position| &list[*position as usize]);
            let Some(call) = call.filter(|call| call.span.invoked < read.ended) else {
                phantom(&[read], "no client had sent that call");
                continue;
            };
            if call.outcome == Kind::Fail {
                phantom(&[call.span, read], "the call was refused");
                continue;
            }
            let step = call.steps.clone().nth(entry.step as usize).map(|step| &mut steps[step as usize]);
            let fits =
                |step: &Step| if call.is_saga { step.backend == place.backend } else { !entry.is_undo };
            let Some(step) = step.filter(|step| step.amount == entry.amount && fits(step)) else {
                phantom(&[call.span, read], "the call asks for something else");
                continue;
            };
            let first = if entry.is_undo { &mut step.undone } else { &mut step.done };
            if let Some(first) = first.filter(|_| !call.is_idempotent) {
                report(findings, "duplicate", &[call.span, ledgers.at(first).1, read], || {
                    let other = backends.name(first.backend);
                    format!("{entry} is not idempotent, and was applied by {other} and again by {backend}")
                });
            }
            if first.is_none_or(|first| first.backend != step.backend) {
                *first = Some(place);
            }
        }
        Ok(())
    }

    /// Checks that the backend that has answered a call has applied it. Returns false if no read shows
    /// whether it has.
    pub(super) fn check_call(&self, call: &Call, findings: &mut Findings) -> bool {
        let mut is_verified = true;
        for step in self.calls.steps(call).iter().filter(|_| call.outcome == Kind::Ok) {
            if let Some(read) = self.ledgers.lacks(step.backend, step.done, call.span) {
                report(findings, "lost", &[call.span, read], || {
                    let (id, backend) = (call.id, self.backends.name(step.backend));
                    format!("{backend} answered call {id}, and a later read of its ledger lacks it")
                });
            }
            is_verified &= step.done.is_some_and(|place| place.backend == step.backend);
        }
        is_verified
    }
}
