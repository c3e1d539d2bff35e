//! The calls that clients made, and the entries that each call left in the ledgers of the backends.

use std::collections::BTreeMap;

use rashomon_core::Kind;
use rashomon_core::history::Pair;

use super::ledgers::{Entry, Ledgers, Place};
use super::{Recorded, number};
use crate::Budget;
use crate::describe::returned;
use crate::findings::Findings;
use crate::jobs::claims::{Claim, Claims};
use crate::jobs::{Span, is_closing, report};
use crate::recorder::KeyTable;
use crate::undecided::Undecided;

/// The service name with which a call says that any backend may handle it.
const ANY: &str = "any";

/// The backend and the amount of each step.
type Steps = Vec<(u32, i64)>;

/// A call that was not refused. All requests for one saga are one call.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) id: u64,
    /// Its first request.
    pub(super) sent: Span,
    pub(super) acknowledged: Option<Span>,
    /// Whether the call is a saga, whose steps name their backends, and not a plain call through a load
    /// balancer.
    pub(super) is_saga: bool,
    pub(super) is_closing: bool,
    is_idempotent: bool,
    /// The balancer that has answered, or else the first one that was tried.
    pub(super) balancer: Option<u32>,
    pub(super) steps: Box<[Step]>,
}

impl Call {
    /// The request to cite in an anomaly: the acknowledged one if there is one, or else the first.
    pub(super) fn request(&self) -> Span {
        self.acknowledged.unwrap_or(self.sent)
    }
}

#[derive(Debug)]
pub(super) struct Step {
    /// For a saga, the backend that the step names. For a plain call, the backend that answered.
    pub(super) backend: u32,
    pub(super) amount: i64,
    pub(super) done: Option<Place>,
    pub(super) undone: Option<Place>,
}

impl Step {
    fn new((backend, amount): (u32, i64)) -> Step {
        Step { backend, amount, done: None, undone: None }
    }
}

#[derive(Debug, Default)]
pub(super) struct Calls {
    /// All calls. It has only the plain calls until `finish` adds the sagas.
    pub(super) list: Vec<Call>,
    /// The index in `list` of each id. `None` for a saga whose ledger entries match several different
    /// requests.
    by_id: BTreeMap<u64, Option<u32>>,
    /// The backends and amounts that were requested for each id.
    sagas: BTreeMap<u64, Claims<Steps>>,
    refused: BTreeMap<u64, Span>,
    /// The calls that did not succeed although all faults were healed, each with its id, steps, operation and
    /// error.
    dropped: Vec<(u64, Steps, Span, String)>,
    bytes: usize,
}

impl Calls {
    /// Adds a call. Reports a reply that belongs to another call.
    pub(super) fn add(
        &mut self,
        balancer: u32,
        pair: &Pair<'_>,
        nodes: &mut KeyTable,
        findings: &mut Findings,
    ) -> Result<(), String> {
        const EXPECTED: &str = "`steps` is not a list of 1 to 64 [service, amount]";
        let (asked, sent, is_closing) = (&pair.invoke.value, Span::of(pair), is_closing(pair.invoke));
        let (id, reply) = (number(asked, "id")?, returned(pair));
        let mut steps_at = |backend: Option<&str>| -> Option<Steps> {
            let steps = asked["steps"].as_array().filter(|steps| (1..=64).contains(&steps.len()))?;
            steps
                .iter()
                .map(|step| Some((nodes.number(backend.unwrap_or(step[0].as_str()?)), step[1].as_i64()?)))
                .collect()
        };
        if let Some(completion) = pair.completion.filter(|_| is_closing && reply.is_none()) {
            let error = completion.error.clone().unwrap_or("no reply".to_owned());
            self.dropped.push((id, steps_at(None).ok_or(EXPECTED)?, sent, error));
        }
        self.bytes += 2 * size_of::<Call>();
        if pair.outcome() == Kind::Fail {
            self.refused.insert(id, sent);
            return Ok(());
        }
        let is_saga = asked["steps"][0][0] != ANY;
        let other = reply.map(|reply| number(reply, "id")).transpose()?.filter(|other| *other != id);
        if let Some(other) = other {
            report(findings, "crossed", &[sent], || format!("call {id} got the reply to call {other}"));
        }
        let reply = reply.filter(|_| other.is_none());
        if reply.is_some_and(|reply| reply.get("refused").is_some()) {
            self.refused.insert(id, sent);
            return Ok(());
        }
        let backend = reply
            .filter(|_| !is_saga)
            .map(|reply| reply["backend"].as_str().ok_or("`backend` is not a string"));
        let steps = steps_at(backend.transpose()?).ok_or(EXPECTED)?;
        self.bytes += steps.len() * size_of::<Step>();
        if self.by_id.contains_key(&id) || !is_saga && self.sagas.contains_key(&id) {
            return Err(format!("two calls have the id {id}"));
        } else if is_saga {
            self.sagas
                .entry(id)
                .or_default()
                .add(steps, &Pair { completion: pair.completion.filter(|_| other.is_none()), ..*pair });
        } else {
            self.push(Call {
                id,
                sent,
                acknowledged: reply.map(|_| sent),
                is_saga,
                is_closing,
                is_idempotent: asked["idempotent"] == true,
                balancer: Some(balancer),
                steps: steps.into_iter().map(Step::new).collect(),
            });
        }
        Ok(())
    }

    fn push(&mut self, call: Call) {
        self.by_id.insert(call.id, Some(self.list.len() as u32));
        self.list.push(call);
    }

    /// Determines which request started each saga. Returns the number of sagas for which that is ambiguous.
    pub(super) fn finish(&mut self, ledgers: &Ledgers, findings: &mut Findings) -> usize {
        self.check_dropped(findings);
        let contested = self.sagas.iter().filter(|(_, requests)| requests.candidates().count() > 1);
        let mut applied: BTreeMap<u64, Vec<_>> = contested.map(|(id, _)| (*id, Vec::new())).collect();
        for (place, entry) in ledgers.entries() {
            applied.entry(entry.id).and_modify(|entries| entries.push((place, entry)));
        }
        for (id, requests) in std::mem::take(&mut self.sagas) {
            if let Some(both) = requests.conflict() {
                report(findings, "reused", &both, || {
                    format!("saga {id} was accepted again, with other steps")
                });
            }
            let misfits = |request: &&Claim<Steps>| {
                let fits = |(place, entry): &(Place, Entry)| {
                    request.content.get(entry.step as usize) == Some(&(place.backend, entry.amount))
                };
                applied.get(&id).into_iter().flatten().filter(|entry| !fits(entry)).count()
            };
            let mut fitting: Vec<_> = requests.candidates().filter(|request| misfits(request) == 0).collect();
            if fitting.is_empty() {
                // Use the closest request. Its mismatched entries are reported later.
                fitting.extend(requests.candidates().min_by_key(misfits));
            }
            match fitting[..] {
                [request] if requests.conflict().is_none() => self.push(Call {
                    id,
                    sent: request.sent,
                    acknowledged: request.acknowledged,
                    is_saga: true,
                    is_closing: request.is_closing,
                    is_idempotent: false,
                    balancer: None,
                    steps: request.content.iter().copied().map(Step::new).collect(),
                }),
                _ => drop(self.by_id.insert(id, None)),
            }
        }
        self.by_id.len() - self.list.len()
    }

    /// Reports calls that did not succeed although all faults were healed. A refusal is correct, and is not
    /// reported, if a saga with other steps may already have had the same id.
    fn check_dropped(&self, findings: &mut Findings) {
        for (id, steps, span, error) in &self.dropped {
            let mut others = self.sagas.get(id).into_iter().flat_map(Claims::candidates);
            if !others.any(|other| other.content != *steps && !span.precedes(other.sent)) {
                report(findings, "dropped", &[*span], || {
                    format!("call {id} did not succeed, although there was no fault ({error})")
                });
            }
        }
    }

    pub(super) fn get(&self, id: u64) -> Option<&Call> {
        Some(&self.list[(*self.by_id.get(&id)?)? as usize])
    }

    /// Checks a reply that mentions the call `id`. If that call was refused or not yet sent, returns the
    /// reason and the operations that show it.
    pub(super) fn lacks(&self, id: u64, reply: Span) -> Option<(&'static str, Vec<Span>)> {
        if self.by_id.contains_key(&id) && self.get(id).is_none_or(|call| !reply.precedes(call.sent)) {
            return None;
        }
        Some(self.refused.get(&id).map_or(("no client had sent it", vec![reply]), |refused| {
            ("it was refused", vec![*refused, reply])
        }))
    }

    /// An entry in words: `call 7`, or `the undo of step 1 of saga 7`.
    pub(super) fn describe(&self, Entry { id, step, is_undo, .. }: Entry) -> String {
        let undo = if is_undo { "the undo of " } else { "" };
        match self.get(id) {
            Some(call) if call.is_saga => format!("{undo}step {step} of saga {id}"),
            _ if step == 0 => format!("{undo}call {id}"),
            _ => format!("{undo}step {step} of call {id}"),
        }
    }

    /// The number of distinct call ids that clients have sent, including refused ones.
    pub(super) fn sent(&self) -> usize {
        self.by_id.len() + self.refused.keys().filter(|id| !self.by_id.contains_key(id)).count()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Recorded {
    /// Assigns each ledger entry to its step. Reports unmatched and duplicate entries.
    pub(super) fn match_entries(
        &mut self,
        findings: &mut Findings,
        budget: &Budget<'_>,
    ) -> Result<(), Undecided> {
        let Recorded { calls, ledgers, nodes, .. } = self;
        for ((place, entry), count) in ledgers.entries().zip(0..) {
            budget.check(count, 0)?;
            let (read, backend) = (ledgers.at(place).1, nodes.name(place.backend));
            if let Some((reason, ops)) = calls.lacks(entry.id, read) {
                report(findings, "phantom", &ops, || {
                    format!("{backend} applied {}, but {reason}", calls.describe(entry))
                });
                continue;
            }
            let Some(position) = calls.by_id[&entry.id] else { continue };
            let call = &calls.list[position as usize];
            let fits =
                |step: &&Step| if call.is_saga { step.backend == place.backend } else { !entry.is_undo };
            let Some(step) =
                call.steps.get(entry.step as usize).filter(fits).filter(|step| step.amount == entry.amount)
            else {
                report(findings, "phantom", &[call.request(), read], || {
                    let (what, amount) = (calls.describe(entry), entry.amount);
                    format!(
                        "{backend} applied {what} with the amount {amount}, but the client did not ask for that"
                    )
                });
                continue;
            };
            let first = if entry.is_undo { step.undone } else { step.done };
            if let Some(first) = first.filter(|_| !call.is_idempotent) {
                report(findings, "duplicate", &[call.request(), ledgers.at(first).1, read], || {
                    let (what, other) = (calls.describe(entry), nodes.name(first.backend));
                    format!("{what} is not idempotent, and was applied by {other} and again by {backend}")
                });
            }
            if first.is_none_or(|first| first.backend != step.backend) {
                let step = &mut calls.list[position as usize].steps[entry.step as usize];
                *(if entry.is_undo { &mut step.undone } else { &mut step.done }) = Some(place);
            }
        }
        Ok(())
    }

    /// Checks that the backend that answered a call also applied it. Returns false if no read confirms that.
    pub(super) fn check_call(&self, call: &Call, findings: &mut Findings) -> bool {
        let (Some(answer), id) = (call.acknowledged, call.id) else { return true };
        let mut is_verified = true;
        for step in &call.steps {
            let backend = self.nodes.name(step.backend);
            if let Some(read) = self.ledgers.lacks(step.backend, step.done, answer) {
                report(findings, "lost", &[answer, read], || {
                    format!("{backend} answered call {id}, and a later read of its ledger lacks it")
                });
            } else if let Some(place) =
                step.done.filter(|place| place.backend != step.backend && !call.is_idempotent)
            {
                report(findings, "duplicate", &[answer, self.ledgers.at(place).1], || {
                    let other = self.nodes.name(place.backend);
                    format!(
                        "call {id} is not idempotent, and was answered by {backend} but applied by {other}"
                    )
                });
            }
            is_verified &= step.done.is_some_and(|place| place.backend == step.backend);
        }
        is_verified
    }
}
