//! Checks that the calls through a service mesh follow its rules.
//!
//! Each `apply` is a numbered *revision* of all rules. A call may follow any revision that was sent before
//! the call ended, but none older than the latest that a `rollout` had reported as applied when the call
//! began. Its route and its authorization may follow different revisions, since two sidecars decide them.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Value};

use super::shares::is_unlikely;
use super::{Recorded, number};
use crate::Budget;
use crate::describe::returned;
use crate::findings::Findings;
use crate::jobs::{Span, is_closing, report};
use crate::recorder::KeyTable;
use crate::undecided::Undecided;

/// The rules of an `apply` that was not refused.
#[derive(Debug)]
struct Revision {
    sent: Span,
    stable: Vec<u32>,
    canary: Vec<u32>,
    /// The canary's percentage of the calls.
    percent: u64,
    denied: Vec<u32>,
}

impl Revision {
    /// The instances of both versions, each with the version's share of the calls.
    fn versions(&self) -> [(&[u32], f64); 2] {
        let canary = self.percent as f64 / 100.0;
        [(&self.stable, 1.0 - canary), (&self.canary, canary)]
    }

    fn routes_to(&self, backend: u32) -> bool {
        self.versions().iter().any(|(instances, share)| *share > 0.0 && instances.contains(&backend))
    }
}

/// A `rollout` that succeeded.
#[derive(Clone, Copy, Debug)]
struct Poll {
    span: Span,
    revision: u64,
    applied: u64,
}

/// A call that the mesh has answered without passing it on.
#[derive(Clone, Copy, Debug)]
struct Refusal {
    span: Span,
    id: u64,
    caller: u32,
    /// Whether the reason is `denied`, and not `no-route`.
    is_denied: bool,
}

#[derive(Debug, Default)]
pub(super) struct Rules {
    revisions: BTreeMap<u64, Revision>,
    /// The acknowledged revisions. Like `applied`, this has only the operations that showed a higher revision
    /// than all before them, in the order of their ends.
    acknowledged: Vec<(u64, Span)>,
    /// The revisions that were reported as applied.
    applied: Vec<(u64, Span)>,
    polls: Vec<Poll>,
    refusals: Vec<Refusal>,
    /// Whether the history has any `apply`.
    pub(super) is_used: bool,
    bytes: usize,
}

/// Adds a revision to a list if it is the highest so far.
fn raise(list: &mut Vec<(u64, Span)>, revision: u64, span: Span) {
    if revision > list.last().map_or(0, |(highest, _)| *highest) {
        list.push((revision, span));
    }
}

/// The highest revision of a list whose operation ended before `later` began.
fn highest_before(list: &[(u64, Span)], later: Span) -> Option<(u64, Span)> {
    list[..list.partition_point(|(_, span)| span.precedes(later))].last().copied()
}

impl Rules {
    pub(super) fn add_apply(
        &mut self,
        pair: &Pair<'_>,
        nodes: &mut KeyTable,
        findings: &mut Findings,
    ) -> Result<(), String> {
        let (asked, sent) = (&pair.invoke.value, Span::of(pair));
        let (revision, percent) = (number(asked, "revision")?, number(asked, "percent")?);
        self.is_used = true;
        if is_closing(pair.invoke) && pair.completion.is_some() && pair.outcome() != Kind::Ok {
            report(findings, "dropped", &[sent], || {
                format!("revision {revision} was not accepted, although there was no fault")
            });
        }
        if pair.outcome() == Kind::Fail {
            return Ok(());
        }
        let mut list = |name: &str| {
            let node = |node: &Value| Some(nodes.number(node.as_str()?));
            let list =
                asked[name].as_array().and_then(|list| list.iter().map(node).collect::<Option<Vec<_>>>());
            list.ok_or_else(|| format!("`{name}` is not a list of nodes"))
        };
        let rules = Revision {
            sent,
            stable: list("stable")?,
            canary: list("canary")?,
            percent,
            denied: list("denied")?,
        };
        if percent > 100
            || rules.versions().iter().any(|(instances, share)| *share > 0.0 && instances.is_empty())
        {
            return Err("`percent` is above 100, or gives calls to a version without instances".to_owned());
        }
        self.bytes +=
            2 * size_of::<Revision>() + 4 * (rules.stable.len() + rules.canary.len() + rules.denied.len());
        if self.revisions.insert(revision, rules).is_some() {
            return Err(format!("two requests have the revision {revision}"));
        }
        if pair.outcome() == Kind::Ok {
            raise(&mut self.acknowledged, revision, sent);
        }
        Ok(())
    }

    pub(super) fn add_rollout(&mut self, pair: &Pair<'_>, findings: &mut Findings) -> Result<(), String> {
        let (span, is_overdue) = (Span::of(pair), pair.invoke.value["overdue"] == true);
        let Some(reply) = returned(pair) else {
            if is_overdue && pair.completion.is_some() {
                report(findings, "stuck", &[span], || {
                    "the control plane does not answer, although there is no fault".to_owned()
                });
            }
            return Ok(());
        };
        let (revision, applied) = (number(reply, "revision")?, number(reply, "applied")?);
        if is_overdue && applied < revision {
            report(findings, "stuck", &[span], || {
                format!("revision {revision} does not reach every sidecar, although there is no fault")
            });
        }
        self.polls.push(Poll { span, revision, applied });
        self.bytes += 2 * size_of::<Poll>();
        raise(&mut self.applied, applied, span);
        Ok(())
    }

    /// Records a call if its reply is a refusal.
    pub(super) fn add_call(&mut self, caller: u32, pair: &Pair<'_>) -> Result<(), String> {
        let Some(reason) = returned(pair).and_then(|reply| reply.get("refused")) else { return Ok(()) };
        if reason != "denied" && reason != "no-route" {
            return Err("`refused` is not denied or no-route".to_owned());
        }
        let id = number(&pair.invoke.value, "id")?;
        self.refusals.push(Refusal { span: Span::of(pair), id, caller, is_denied: reason == "denied" });
        self.bytes += 2 * size_of::<Refusal>();
        Ok(())
    }

    /// The revisions that a call in this time may follow. `None` if no revision was applied before, since
    /// the rules of a new mesh are unknown.
    fn in_effect(&self, time: Span) -> Option<InEffect<'_>> {
        let (applied, poll) = highest_before(&self.applied, time)?;
        // An unknown revision is an anomaly of its own.
        let sent = self.revisions.get(&applied).filter(|rules| !poll.precedes(rules.sent))?.sent;
        Some(InEffect { rules: self, applied, evidence: [sent, poll], time })
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

/// The revisions that a call may follow.
struct InEffect<'r> {
    rules: &'r Rules,
    /// The oldest of them.
    applied: u64,
    /// Its `apply`, and the `rollout` that reported it.
    evidence: [Span; 2],
    time: Span,
}

impl InEffect<'_> {
    fn revisions(&self) -> impl Iterator<Item = &Revision> {
        let later = self.rules.revisions.range(self.applied..).map(|(_, revision)| revision);
        later.filter(|revision| !self.time.precedes(revision.sent))
    }

    /// Reports the anomaly `name` unless one of the revisions `allows` what the operations show.
    fn require(
        &self,
        allows: impl Fn(&Revision) -> bool,
        (name, ops): (&'static str, &[Span]),
        findings: &mut Findings,
        what: impl FnOnce() -> String,
    ) {
        if !self.revisions().any(allows) {
            report(findings, name, &[&self.evidence, ops].concat(), || {
                format!(
                    "{}; neither the applied revision {} nor a later one allows that",
                    what(),
                    self.applied
                )
            });
        }
    }
}

/// The closing calls of one caller that can follow only one revision.
#[derive(Default)]
struct Sample {
    /// The number of calls that each backend has answered.
    answered: BTreeMap<u32, usize>,
    /// The evidence for the revision, and the last call.
    ops: Vec<Span>,
}

impl Recorded {
    /// Checks the operator's requests and all calls. Returns how many calls were compared with rules.
    pub(super) fn check_rules(
        &self,
        findings: &mut Findings,
        budget: &Budget<'_>,
    ) -> Result<usize, Undecided> {
        if !self.rules.is_used && self.rules.polls.is_empty() {
            return Ok(0);
        }
        self.check_polls(findings);
        let refused = self.check_refusals(findings, budget)?;
        let passed = self.check_passed_calls(findings, budget)?;
        self.check_splits(findings, budget)?;
        Ok(refused + passed)
    }

    /// Checks that the control plane reports only revisions that it was sent, and loses none.
    fn check_polls(&self, findings: &mut Findings) {
        for &Poll { span, revision, applied } in &self.rules.polls {
            let was_sent = |number| {
                number == 0 || self.rules.revisions.get(&number).is_some_and(|one| !span.precedes(one.sent))
            };
            if let Some(unknown) = [revision, applied].into_iter().find(|number| !was_sent(*number)) {
                report(findings, "phantom", &[span], || {
                    format!("the control plane reports revision {unknown}, which was refused or not yet sent")
                });
            }
            let known =
                [&self.rules.acknowledged, &self.rules.applied].map(|list| highest_before(list, span));
            let known =
                known.into_iter().flatten().chain([(applied, span)]).find(|(known, _)| *known > revision);
            if let Some((known, earlier)) = known {
                let mut ops = vec![earlier, span];
                ops.dedup();
                report(findings, "lost", &ops, || {
                    format!("the control plane had revision {known}, and reports {revision} as its latest")
                });
            }
        }
    }

    /// Checks that only denied callers are refused. Returns how many refusals were compared with rules.
    fn check_refusals(&self, findings: &mut Findings, budget: &Budget<'_>) -> Result<usize, Undecided> {
        let mut compared = 0;
        for &Refusal { span, id, caller, is_denied } in &self.rules.refusals {
            let Some(rules) = self.rules.in_effect(span) else { continue };
            budget.check(compared as u64, 0)?;
            compared += 1;
            let name = self.nodes.name(caller);
            if is_denied {
                let denies = |revision: &Revision| revision.denied.contains(&caller);
                rules.require(denies, ("blocked", &[span]), findings, || {
                    format!("call {id} of {name} was denied")
                });
            } else {
                report(findings, "unrouted", &[span], || {
                    format!("{name} had no route for call {id}, although every revision has one")
                });
            }
        }
        Ok(compared)
    }

    /// Checks the caller and the backend of each call that a backend has answered or applied. Returns how
    /// many answered calls were compared with rules.
    fn check_passed_calls(&self, findings: &mut Findings, budget: &Budget<'_>) -> Result<usize, Undecided> {
        let answers =
            self.calls.list.iter().filter_map(|call| Some((call, call.steps[0].backend, call.acknowledged?)));
        // A retry or a lost reply leaves an entry that no answer names. It was applied before its read ended.
        let other_entries = self.ledgers.entries().filter_map(|(place, entry)| {
            let call = self.calls.get(entry.id)?;
            let is_answer = call.acknowledged.is_some() && call.steps[0].backend == place.backend;
            (!is_answer).then(|| (call, place.backend, self.ledgers.at(place).1))
        });
        let mut compared = 0;
        for ((call, backend, shown), step) in answers.chain(other_entries).zip(0..) {
            budget.check(step, 0)?;
            let time = Span { ended: shown.ended, ..call.sent };
            let Some((caller, rules)) = call.balancer.zip(self.rules.in_effect(time)) else { continue };
            compared += usize::from(shown == call.sent);
            let mut ops = vec![call.sent, shown];
            ops.dedup();
            let what = || {
                format!(
                    "call {} of {} reached {}",
                    call.id,
                    self.nodes.name(caller),
                    self.nodes.name(backend)
                )
            };
            rules.require(
                |revision| !revision.denied.contains(&caller),
                ("unauthorized", &ops),
                findings,
                what,
            );
            rules.require(|revision| revision.routes_to(backend), ("misrouted", &ops), findings, what);
        }
        Ok(compared)
    }

    /// Checks that each caller gives each version its share of the closing calls, and leaves out no instance.
    fn check_splits(&self, findings: &mut Findings, budget: &Budget<'_>) -> Result<(), Undecided> {
        let mut samples: BTreeMap<(u64, u32), Sample> = BTreeMap::new();
        for (call, step) in self.calls.list.iter().filter(|call| call.is_closing).zip(0..) {
            budget.check(step, 0)?;
            if let Some((caller, answer)) = call.balancer.zip(call.acknowledged)
                && let Some(rules) = self.rules.in_effect(answer)
                && rules.revisions().nth(1).is_none()
            {
                let sample = samples.entry((rules.applied, caller)).or_default();
                *sample.answered.entry(call.steps[0].backend).or_default() += 1;
                sample.ops = [&rules.evidence[..], &[answer]].concat();
            }
        }
        // Each sample tests the split, and each of its instances.
        let tests_of = |revision: &Revision| 1 + revision.stable.len() + revision.canary.len();
        let tests = samples.keys().map(|(number, _)| tests_of(&self.rules.revisions[number])).sum();
        for (&(number, caller), Sample { answered, ops }) in &samples {
            let (revision, caller) = (&self.rules.revisions[&number], self.nodes.name(caller));
            let count =
                |instances: &[u32]| instances.iter().filter_map(|node| answered.get(node)).sum::<usize>();
            let (canary, all) = (count(&revision.canary), count(&revision.stable) + count(&revision.canary));
            let is_off =
                |calls: usize, due| all > 0 && is_unlikely(calls as f64 / all as f64, due, all as f64, tests);
            let percent = revision.percent;
            // A call to a version without a share is an anomaly of its own.
            if (1..100).contains(&percent) && is_off(canary, percent as f64 / 100.0) {
                report(findings, "skew", ops, || {
                    format!(
                        "{caller} sent {canary} of {all} calls to the canary; revision {number} gives it {percent}%"
                    )
                });
                continue;
            }
            for (instances, share) in revision.versions() {
                let due = share / instances.len() as f64;
                for unused in instances.iter().filter(|node| !answered.contains_key(node) && is_off(0, due)) {
                    report(findings, "skew", ops, || {
                        let backend = self.nodes.name(*unused);
                        format!(
                            "{caller} sent none of {all} calls to {backend}, an instance of revision {number}"
                        )
                    });
                }
            }
        }
        Ok(())
    }
}
