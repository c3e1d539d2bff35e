//! Whether batch jobs end, and have the result of a serial run.

mod serial;

use rashomon_core::history::Pair;
use rashomon_core::{Class, History, Kind, Op, Value, Verdict};
use rustc_hash::FxHashMap;
use serde::Deserialize;

use crate::anomalies::{completed, wrong};
use crate::archive::Archive;
use crate::describe::returned;
use crate::recorder::{self, Findings, Recorder, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};
use serial::{Counts, Program, Rows, Step};

/// The worst first. The last two are about progress.
const ANOMALIES: [&str; 8] =
    ["lost", "duplicate", "wrong-rows", "wrong-counter", "changed", "phantom", "failed", "stuck"];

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

/// The first status that showed the end of a job.
#[derive(Clone, Copy)]
struct End {
    state: &'static str,
    counter: u64,
    call: u64,
    known_at: u64,
}

struct Job {
    program: Program,
    /// Its first acknowledged `submit`, or else its first.
    submit: u64,
    /// How many of its submits have not failed.
    possible: usize,
    is_acknowledged: bool,
    is_closing: bool,
    end: Option<End>,
    /// A read of the right output.
    verified: Option<u64>,
    /// Its grouped result, if another job joins it.
    joined: Option<Rows>,
}

#[derive(Default)]
struct Jobs {
    by_id: FxHashMap<u64, Job>,
    /// The text of each file and part.
    parts: FxHashMap<(u64, u64), String>,
    /// The jobs that a client has given up on, each with its last status.
    overdue: Vec<(u64, u64)>,
    findings: Findings,
    outputs: usize,
    bytes: usize,
}

fn number(op: &Op) -> Option<u64> {
    op.key.as_ref()?.parse().ok()
}

fn part(upload: &Value) -> Option<((u64, u64), &str)> {
    Some(((upload["file"].as_u64()?, upload["part"].as_u64()?), upload["text"].as_str()?))
}

const NO_SERIAL_RUN: &str = "the input of the job is too large, or is not in the history";

impl Jobs {
    fn add(&mut self, submit: &Op) -> Option<()> {
        let (id, program) = (number(submit)?, Program::parse(&submit.value)?);
        if let Program::Rows(_, steps) = &program {
            self.bytes += size_of_val(&steps[..]);
            for step in steps {
                if let Step::Join(other) = step
                    && let Some(mut rows) = self
                        .by_id
                        .get(other)
                        .filter(|job| job.joined.is_none())
                        .and_then(|job| self.rows(job))
                {
                    serial::group(&mut rows);
                    rows.shrink_to_fit();
                    self.bytes += size_of_val(&rows[..]) + 16 * serial::count_ids(&rows) as usize;
                    self.by_id.get_mut(other)?.joined = Some(rows);
                }
            }
        }
        let job = Job {
            program,
            submit: submit.index,
            possible: 0,
            is_acknowledged: false,
            is_closing: submit.value["closing"] == true,
            end: None,
            verified: None,
            joined: None,
        };
        self.by_id.entry(id).or_insert(job).possible += 1;
        Some(())
    }

    fn rows(&self, job: &Job) -> Option<Rows> {
        let Program::Rows(count, steps) = &job.program else { return None };
        serial::run(*count, steps, &|other| self.by_id.get(&other)?.joined.as_ref())
    }

    fn counts(&self, job: &Job) -> Option<Counts> {
        let Program::Words { file, parts } = job.program else { return None };
        let parts: Option<Vec<&String>> = (0..parts).map(|part| self.parts.get(&(file, part))).collect();
        Some(serial::count_words(&parts?))
    }

    fn submit(&mut self, id: u64, pair: &Pair<'_>) -> Result<(), &'static str> {
        let program = Program::parse(&pair.invoke.value).ok_or("the job is malformed or too large")?;
        let job = self
            .by_id
            .get_mut(&id)
            .filter(|job| job.program == program)
            .ok_or("two different jobs have one id")?;
        job.possible -= usize::from(pair.outcome() == Kind::Fail);
        if pair.outcome() == Kind::Ok && !job.is_acknowledged {
            (job.is_acknowledged, job.submit) = (true, pair.invoke.index);
        }
        Ok(())
    }

    fn status(&mut self, id: u64, pair: &Pair<'_>) -> Result<(), &'static str> {
        let call = pair.invoke.index;
        if pair.invoke.value == "overdue" && pair.completion.is_some() {
            self.overdue.push((id, call));
        }
        let Some(status) = returned(pair) else { return Ok(()) };
        let state = ["running", "succeeded", "failed"].into_iter().find(|state| status["state"] == *state);
        let (state, counter) =
            state.zip(status["counter"].as_u64()).ok_or("a status needs a `state` and a `counter`")?;
        let Some(job) = self.by_id.get(&id).filter(|job| job.possible > 0) else {
            self.findings.report("phantom", &[call], || {
                format!("job {id} has the state `{state}`, but no submit can have started it")
            });
            return Ok(());
        };
        if let Some(end) = job.end {
            let differs = state != end.state || state == "succeeded" && counter != end.counter;
            if differs && (state != "running" || end.known_at < call) {
                self.findings.report("changed", &[end.call, call], || {
                    format!("job {id} had {} with counter {}, and then its state was `{state}` with counter {counter}", end.state, end.counter)
                });
            }
            return Ok(());
        }
        if state == "succeeded" {
            let expected = self
                .rows(job)
                .as_ref()
                .map(serial::count_ids)
                .or_else(|| Some(self.counts(job)?.values().sum()));
            let expected = expected.ok_or(NO_SERIAL_RUN)?;
            if counter != expected {
                let because =
                    || format!("job {id} succeeded with counter {counter}; a serial run counts {expected}");
                self.findings.report("wrong-counter", &[job.submit, call], because);
            }
        } else if state == "failed" && job.is_closing {
            let because =
                || format!("job {id} failed, although it was submitted after all faults were healed");
            self.findings.report("failed", &[job.submit, call], because);
        }
        let end = (state != "running").then(|| End { state, counter, call, known_at: completed(pair) });
        self.by_id.entry(id).and_modify(|job| job.end = end);
        Ok(())
    }

    /// Only a read that begins after a success claims anything.
    fn output(&mut self, id: u64, pair: &Pair<'_>) -> Result<(), &'static str> {
        let call = pair.invoke.index;
        let (Some(job), Some(output)) = (self.by_id.get(&id), returned(pair)) else { return Ok(()) };
        let Some(end) = job.end.filter(|end| end.state == "succeeded" && end.known_at < call) else {
            return Ok(());
        };
        let differences = if pair.invoke.f == "output" {
            let found = Rows::deserialize(output).map_err(|_| "an output is a list of [key, ids]")?;
            serial::compare_rows(self.rows(job).ok_or(NO_SERIAL_RUN)?, found)
        } else {
            let found = Vec::deserialize(output).map_err(|_| "counts are a list of [word, count]")?;
            serial::compare_counts(&self.counts(job).ok_or(NO_SERIAL_RUN)?, found)
        };
        self.outputs += 1;
        match (differences.first(), job.verified) {
            (None, _) => drop(self.by_id.entry(id).and_modify(|job| job.verified = Some(call))),
            (Some((_, what)), Some(right)) => {
                let because = || {
                    format!(
                        "job {id} succeeded and had the right output in op {right}, but another read {what}"
                    )
                };
                self.findings.report("changed", &[end.call, right, call], because);
            }
            (Some(_), None) => {
                for (name, what) in differences {
                    self.findings.report(name, &[job.submit, end.call, call], || {
                        format!("job {id} succeeded, but its output {what}")
                    });
                }
            }
        }
        Ok(())
    }
}

impl Recorder for Jobs {
    fn name(&self) -> &'static str {
        Batch.name()
    }

    fn invoke(&mut self, invoke: &Op) -> usize {
        if invoke.f == "submit" {
            self.add(invoke);
        } else if let Some((name, text)) = part(&invoke.value) {
            self.bytes += text.len();
            self.parts.entry(name).or_insert_with(|| text.to_owned());
        }
        0
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        let result = match (pair.invoke.f.as_str(), number(pair.invoke)) {
            ("upload", _) => match part(&pair.invoke.value) {
                Some((name, text)) if self.parts[&name] == text => Ok(()),
                _ => Err("an upload needs `file`, `part`, and always the same `text` for them"),
            },
            ("submit", Some(id)) => self.submit(id, pair),
            ("status", Some(id)) => self.status(id, pair),
            ("output" | "counts", Some(id)) => self.output(id, pair),
            _ => Err(
                "expected `upload`, or `submit`, `status`, `output` or `counts` with the number of a job as its key",
            ),
        };
        result.map_err(|reason| wrong(pair, reason))
    }

    fn bytes(&self) -> usize {
        self.bytes + self.by_id.capacity() * size_of::<(u64, Job)>()
    }

    fn check(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        budget.check(0, self.bytes())?;
        let Jobs { by_id, overdue, mut findings, outputs, .. } = *self;
        for (id, call) in overdue {
            if let Some(job) =
                by_id.get(&id).filter(|job| job.end.is_none() && (job.is_acknowledged || job.is_closing))
            {
                findings.report("stuck", &[job.submit, call], || {
                    format!("job {id} did not end in time after all faults were healed")
                });
            }
        }
        let ended =
            |state| by_id.values().filter(|job| job.end.is_some_and(|end| end.state == state)).count();
        let (jobs, succeeded, failed) = (by_id.len(), ended("succeeded"), ended("failed"));
        let facts = format!("{jobs} jobs, {succeeded} succeeded, {failed} failed; {outputs} outputs read");
        let tested = if outputs == 0 {
            Err("no output was read after a success")
        } else {
            Ok(", all as in a serial run")
        };
        let counts = [("jobs", jobs), ("succeeded", succeeded), ("failed", failed), ("outputs", outputs)];
        let mut verdict =
            findings.read_operations(archive)?.conclude(Batch.name(), &ANOMALIES, &facts, tested, &counts);
        if verdict.anomalies.first().is_some_and(|worst| matches!(worst.name.as_str(), "failed" | "stuck")) {
            verdict.class = Class::Liveness;
        }
        Ok(verdict)
    }
}
