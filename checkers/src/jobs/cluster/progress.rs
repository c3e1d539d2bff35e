//! What must happen in the closing phase, when all faults are healed.
//!
//! The phase consists of *steps*. Each step applies some apps, and then repeatedly reads all lists and
//! workers; one such pass is a *round*. A step passes in the first round that meets its goal. It fails if a
//! round that the client marked as overdue does not. The operations of the phase are numbered, and if one is
//! missing, all later ones are ignored.

use std::cmp::Reverse;

use rashomon_core::Kind;
use rashomon_core::history::Pair;

use super::apps::Apps;
use super::instances::Instances;
use super::round::{Round, Shortfall};
use super::usage::Usage;
use super::values::{Inspection, List, Reply, number, word};
use super::{Report, Subject};

const STEPS: [&str; 5] = ["settle", "roll", "fill", "claim", "share"];

#[derive(Default)]
struct Step {
    name: &'static str,
    is_open: bool,
    usage: Usage,
    /// For each check of a round, how often it has failed.
    failures: Vec<usize>,
}

impl Step {
    /// Counts the failed checks of a round, and returns the one that has failed most often. That check is the
    /// likely cause, because in a livelock the others fail only intermittently.
    fn add(&mut self, results: Vec<Result<(), Shortfall>>) -> Result<(), Shortfall> {
        self.failures.resize(results.len(), 0);
        let failed = results.into_iter().zip(&mut self.failures).filter_map(|(result, failures)| {
            let shortfall = result.err()?;
            *failures += 1;
            Some((*failures, shortfall))
        });
        failed.min_by_key(|(failures, _)| Reverse(*failures)).map_or(Ok(()), |(_, shortfall)| Err(shortfall))
    }
}

#[derive(Default)]
pub(super) struct Progress {
    pub(super) passed: Vec<&'static str>,
    pub(super) lacks_preemption: bool,
    pub(super) bytes: usize,
    /// The number of the next closing operation.
    next: u32,
    has_abandoned_step: bool,
    step: Step,
    /// The reads of the current round.
    lists: Vec<List>,
    inspections: Vec<Inspection>,
}

impl Progress {
    /// Whether a step has neither passed nor failed.
    pub(super) fn is_undecided(&self) -> bool {
        self.has_abandoned_step || self.step.is_open
    }

    pub(super) fn add(
        &mut self,
        pair: &Pair<'_>,
        reply: Option<Reply>,
        apps: &Apps,
        instances: &Instances,
        report: &mut Report,
    ) -> Result<(), String> {
        let mark = &pair.invoke.value["closing"];
        if mark.is_null() || number(mark, "number")? != self.next || pair.completion.is_none() {
            return Ok(());
        }
        self.next += 1;
        let name = word(mark, "step", &[&STEPS])?;
        if name != self.step.name {
            self.has_abandoned_step |= self.step.is_open;
            self.step = Step { name, is_open: true, ..Step::default() };
        }
        let (is_ok, is_overdue) = (pair.outcome() == Kind::Ok, mark["overdue"] == true);
        let subject = Subject::Step(self.passed.len());
        match reply {
            Some(Reply::List(list)) => {
                self.bytes += size_of::<List>() + size_of_val(&*list.instances);
                self.lacks_preemption |= !list.preempts;
                self.lists.push(list);
            }
            Some(Reply::Inspection(inspection)) => {
                self.bytes += size_of::<Inspection>() + size_of_val(&*inspection.runs);
                self.inspections.push(inspection);
            }
            None if is_overdue && !is_ok => report.add("stuck", subject, &[pair.invoke.index as u32], |_| {
                format!("`{}` still does not succeed, although all faults are healed", pair.invoke.f)
            }),
            None => {}
        }
        if mark["ends_round"] != true || !is_ok {
            return Ok(());
        }
        let Progress { step, lists, inspections, .. } = self;
        let round = Round { lists, inspections, desired: apps.desired(), names: &report.names };
        let shown = match name {
            "share" => step.usage.add(&round),
            _ => Some(step.add(round.check(if name == "fill" { "leak" } else { "stuck" }, apps, instances))),
        };
        match shown.filter(|_| step.is_open) {
            Some(Ok(())) => {
                step.is_open = false;
                self.passed.push(name);
            }
            Some(Err(Shortfall { name, calls, because })) if is_overdue => {
                report
                    .add(name, subject, &calls, |_| format!("long after all faults were healed, {because}"));
            }
            Some(Err(_)) | None => {}
        }
        (self.lists, self.inspections, self.bytes) = Default::default();
        Ok(())
    }
}
