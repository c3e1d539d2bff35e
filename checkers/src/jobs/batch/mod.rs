//! Checks that batch jobs end, and that each has the same result as a *serial run*: the same computation,
//! done by the checker without any distribution.
//!
//! # Specification
//!
//! **Where a reply comes from.** A job exists only through a `submit` that was not refused and began before
//! the reply ended (`phantom`). An id has one content: a `submit` or `upload` that reuses the id for other
//! content is refused and has no effect (`reused`). A refused `upload` does not take its id (`phantom`).
//! Every id or word in an output occurs at least as often in the serial run of that content (`wrong-rows`,
//! `duplicate`).
//!
//! **Changes of state.** A job is `running`, and then `succeeded` or `failed` for ever (`changed`). Once it
//! succeeds, its counter and its output match the serial run exactly (`wrong-counter`, `lost`). Before that,
//! and after a failure, the output may be any part of that result, and the counter means nothing.
//!
//! **At the end.** Every job has ended (`stuck`), and every job submitted after the last fault has succeeded
//! (`failed`). The verdict is unknown unless the history shows the end of each job, and the output of each
//! one that succeeded.
//!
//! A `submit` may be refused after a reply that depends on it, so all checks wait for the end of the history.

mod functions;
mod job;
mod serial;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rashomon_core::history::Pair;
use rashomon_core::rpc::ErrorCode;
use rashomon_core::{Class, History, Kind, Op, Value, Verdict};

use super::claims::Claims;
use super::{Span, report};
use crate::anomalies::wrong;
use crate::archive::Archive;
use crate::describe::returned;
use crate::findings::Findings;
use crate::recorder::{self, Recorder, RecorderStream};
use crate::sort::OrderBy;
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};
pub use functions::BatchWith;
use job::{Job, State, Status};
use serial::{Inputs, Output, Program};

/// The anomaly names, worst first. The first two are about the user's functions, and the last two about
/// progress.
const ANOMALIES: [&str; 11] = [
    "bad-record",
    "nondeterministic",
    "reused",
    "lost",
    "duplicate",
    "wrong-rows",
    "wrong-counter",
    "changed",
    "phantom",
    "failed",
    "stuck",
];

/// Checks batch jobs, such as those of MapReduce and Spark. `docs/reference/checkers.md` has the operations
/// and anomalies.
#[derive(Clone, Copy, Debug, Default)]
pub struct Batch;

impl Checker for Batch {
    fn name(&self) -> &'static str {
        "batch"
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::<Jobs>::default(), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<Jobs>::default())))
    }
}

#[derive(Default)]
struct Jobs {
    functions: Option<BatchWith>,
    by_id: BTreeMap<u64, Job>,
    /// The texts of each file and part.
    parts: BTreeMap<(u64, u64), Claims<String>>,
    /// For each file and part, an upload that was refused because the part exists.
    taken: BTreeMap<(u64, u64), Span>,
    /// The ids of the jobs whose results other jobs read in a join.
    joined: BTreeSet<u64>,
    /// The distinct outputs. Each is stored once, because many jobs may count the words of the same large
    /// text.
    outputs: BTreeSet<Arc<Output>>,
    bytes: usize,
}

impl Jobs {
    fn upload(&mut self, pair: &Pair<'_>) -> Option<()> {
        let upload = &pair.invoke.value;
        let (name, text) = ((upload["file"].as_u64()?, upload["part"].as_u64()?), upload["text"].as_str()?);
        self.bytes += text.len();
        self.parts.entry(name).or_default().add(text.to_owned(), pair);
        if pair.completion.and_then(Op::error_code) == Some(ErrorCode::KeyAlreadyExists) {
            self.taken.insert(name, Span::of(pair));
        }
        Some(())
    }

    fn submit(&mut self, id: u64, pair: &Pair<'_>) -> Option<()> {
        let mut description = pair.invoke.value.clone();
        description.as_object_mut()?.remove("closing");
        let program = Program::parse(&description)?;
        self.joined.extend(program.joined());
        let description = description.to_string();
        self.bytes += 4 * description.len();
        self.by_id.entry(id).or_default().submits.add((description, program), pair);
        Some(())
    }

    fn status(&mut self, id: u64, pair: &Pair<'_>) -> Option<()> {
        let (job, span) = (self.by_id.entry(id).or_default(), Span::of(pair));
        let mut state = None;
        if let Some(status) = returned(pair) {
            let shown = *state.insert(State::parse(&status["state"])?);
            job.statuses.push(Status { state: shown, counter: status["counter"].as_u64()?, span });
        }
        if pair.invoke.value == "overdue" && pair.completion.is_some() {
            job.overdue.push((span, state));
        }
        self.bytes += 2 * size_of::<Status>();
        Some(())
    }

    fn read(&mut self, id: u64, pair: &Pair<'_>, result: &Value) -> Option<()> {
        let output = Arc::new(Output::parse(&pair.invoke.f, result)?);
        if self.outputs.insert(output.clone()) {
            self.bytes += output.bytes();
        }
        self.bytes += 2 * size_of::<(Arc<Output>, Span)>();
        self.by_id.entry(id).or_default().reads.push((self.outputs.get(&output)?.clone(), Span::of(pair)));
        Some(())
    }

    /// Determines the text of each uploaded part of a file, where the history leaves no doubt about it.
    /// Reports parts for which two different uploads were acknowledged, and those that exist although all
    /// uploads were refused.
    fn inputs(&self, findings: &mut Findings) -> Inputs<'_> {
        let mut inputs = Inputs::default();
        for ((file, part), uploads) in &self.parts {
            let first = uploads.all().iter().min_by_key(|upload| (upload.is_refused, upload.sent.invoked));
            inputs.uploads.extend(first.map(|upload| ((*file, *part), (upload.sent, upload.is_refused))));
            if let Some((first, taken)) = first.zip(self.taken.get(&(*file, *part)))
                && first.is_refused
                && first.sent.precedes(*taken)
            {
                report(findings, "phantom", &[first.sent, *taken], || {
                    format!("part {part} of file {file} exists, but its upload was refused")
                });
            }
            if let Some(both) = uploads.conflict() {
                report(findings, "reused", &both, || {
                    format!("part {part} of file {file} was accepted again, with another text")
                });
            } else if let [upload] = uploads.candidates().collect::<Vec<_>>()[..] {
                inputs.parts.insert((*file, *part), &upload.content);
            }
        }
        if let Some(functions) = self.functions {
            functions.run_all(self, &mut inputs, findings);
        }
        inputs
    }
}

impl Recorder for Jobs {
    fn name(&self) -> &'static str {
        self.functions.map_or(Batch.name(), |functions| functions.name)
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        // A malformed request is acceptable if the system refused it.
        let refused = (pair.outcome() == Kind::Fail).then_some(());
        let id = pair.invoke.key.as_ref().and_then(|key| key.parse().ok());
        let result = match (pair.invoke.f.as_str(), id) {
            ("upload", _) => self.upload(pair).or(refused).ok_or("an upload needs `file`, `part` and `text`"),
            ("submit", Some(id)) => {
                self.submit(id, pair).or(refused).ok_or("the job is malformed or too large")
            }
            ("status", Some(id)) => self.status(id, pair).ok_or("a status needs a `state` and a `counter`"),
            ("output" | "counts" | "pairs", Some(id)) => returned(pair)
                .map_or(Some(()), |result| self.read(id, pair, result))
                .ok_or("an output is a list of [key, ids], counts are a list of [word, count], and pairs one of [key, value]"),
            _ => Err(
                "expected `upload`, or `submit`, `status`, `output`, `counts` or `pairs` with the number of a job as its key",
            ),
        };
        result.map_err(|reason| wrong(pair, reason))
    }

    fn bytes(&self) -> usize {
        self.bytes + 2 * self.by_id.len() * size_of::<Job>()
    }

    fn check(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let (mut findings, mut bytes) = (Findings::within(budget), self.bytes());
        let (mut inputs, mut unverified, mut outputs) = (self.inputs(&mut findings), None, 0);
        // A job that is joined comes before the one that joins it.
        let mut in_order: Vec<(&u64, &Job)> = self.by_id.iter().collect();
        in_order.order_by(|(_, job)| job.submits.candidates().map(|submit| submit.sent.invoked).min());
        for (id, job) in in_order {
            budget.check(0, bytes)?;
            let checked = job.check(*id, &inputs);
            for (name, ops, because) in checked.anomalies {
                report(&mut findings, name, &ops, || because);
            }
            (unverified, outputs) = (unverified.or(checked.unverified), outputs + checked.outputs);
            if let Some(result) = checked.result.filter(|_| self.joined.contains(id)) {
                bytes += result.bytes();
                inputs.add_result(*id, result);
            }
        }
        let ended =
            |state| self.by_id.values().filter(|job| job.end().is_some_and(|end| end.state == state)).count();
        let jobs = self.by_id.values().filter(|job| !job.submits.all().is_empty()).count();
        let (succeeded, failed) = (ended(State::Succeeded), ended(State::Failed));
        let facts = format!("{jobs} jobs, {succeeded} succeeded, {failed} failed; {outputs} outputs read");
        let tested = match &unverified {
            Some(reason) => Err(reason.as_str()),
            None if outputs == 0 => Err("no output was read after a success"),
            None => Ok(", all as in a serial run"),
        };
        let counts = [("jobs", jobs), ("succeeded", succeeded), ("failed", failed), ("outputs", outputs)];
        let mut verdict =
            findings.read_operations(archive)?.conclude(self.name(), &ANOMALIES, &facts, tested, &counts);
        if verdict.anomalies.first().is_some_and(|worst| matches!(worst.name.as_str(), "failed" | "stuck")) {
            verdict.class = Class::Liveness;
        }
        Ok(verdict)
    }
}
