//! Batch jobs: clients submit them, poll their status, and read their output.

mod info;
pub(crate) mod jobs;
mod typed;

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, ParseError, Rng, Time, Value};
use serde_json::json;

use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, Workload, expect_type, is_integers, list};

/// The time between two requests for one job.
const POLL: Duration = Duration::from_millis(80);
/// Maximum number of job outputs that are read again at the end of a run.
const FINAL_READS: usize = 100;
/// Other jobs may join with a job only if it has at most this many ids, so that chains of joins stay small.
const MAX_JOINED: u64 = 100;
/// A job over a longer text gets more time: one timeout for each this many parts.
const PARTS_PER_TIMEOUT: usize = 8;

/// Computes the keys and values of the user's job from the parts of a text, each as JSON text.
pub type SerialRun = fn(&[&str]) -> Result<Vec<(String, String)>, String>;

/// The workload `batch` and its variants. Few jobs run at a time, whatever the rate is.
#[derive(Debug, Default)]
pub struct Batch {
    shape: Shape,
    /// The parts of the input text. Empty if the jobs process generated rows instead.
    text: Vec<String>,
    /// The user's functions that process the text. `None` if the jobs count its words.
    functions: Option<SerialRun>,
    uploaded: usize,
    /// The number of uploads to files that no job reads.
    spare_uploads: usize,
    open: Vec<Job>,
    submitted: usize,
    succeeded: Vec<usize>,
    joinable: Vec<usize>,
    /// The last counts or pairs of a job that had succeeded.
    counts: Option<Value>,
    closing: Option<Closing>,
    typed: typed::Typed,
}

/// The kind of the jobs that process generated rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Shape {
    #[default]
    MapAndReduce,
    Dag,
    Iteration,
}

#[derive(Debug)]
struct Job {
    id: usize,
    description: Value,
    phase: Phase,
    /// The client thread that has a request for this job in progress.
    thread: Option<usize>,
    due: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    New,
    /// The system has refused the job. The next request asks for its status, which must not exist.
    Refused,
    Running,
    Succeeded,
    /// The job has missed its deadline, and the last request for its status is in progress.
    Overdue,
    Ended,
}

/// The state of the closing phase, after all faults are healed. The phase waits for the unfinished jobs, and
/// then submits one last job, which must succeed.
#[derive(Debug)]
struct Closing {
    timeout: Duration,
    deadline: Option<Time>,
    has_last_job: bool,
}

impl Batch {
    /// Jobs that run the user's functions on the lines of a text.
    pub fn of_lines(functions: SerialRun) -> Batch {
        let text = jobs::split_lines(&jobs::sample_text().concat()).expect("the sample is small");
        Batch { text, functions: Some(functions), ..Batch::default() }
    }

    fn has_dags(&self) -> bool {
        self.shape != Shape::MapAndReduce
    }

    /// The only step of a job that reads the text.
    fn text_step(&self) -> &'static str {
        if self.functions.is_some() { "functions" } else { "sum" }
    }

    fn add_job(&mut self, rng: &mut Rng) {
        let mut description = if !self.text.is_empty() {
            jobs::of_text(self.text_step(), self.text.len(), rng)
        } else if self.shape == Shape::Iteration {
            jobs::iteration(self.succeeded.first().copied())
        } else if self.shape == Shape::Dag && self.closing.is_none() {
            jobs::dag(latest(&self.joinable, 4), rng)
        } else {
            jobs::map_and_reduce(rng)
        };
        if let Some(closing) = &mut self.closing {
            (closing.has_last_job, closing.deadline) = (true, None);
            description["closing"] = true.into();
        }
        self.submitted += 1;
        self.open.push(Job {
            id: self.submitted,
            description,
            phase: Phase::New,
            thread: None,
            due: Time::ZERO,
        });
    }

    fn read(&self, job: usize) -> Invocation {
        let f = match self.functions {
            Some(_) => "pairs",
            None if self.text.is_empty() => "output",
            None => "counts",
        };
        Invocation::new(f, job.to_string(), Value::Null)
    }

    /// An upload to a file that no job reads. Each such file gets two different texts. The second shows
    /// whether the first was stored.
    fn spare_upload(&mut self) -> Invocation {
        let (file, text) = (1 + self.spare_uploads / 2, ["1\tso", "1\tbe"][self.spare_uploads % 2]);
        self.spare_uploads += 1;
        upload(file, 0, text)
    }

    fn next_request(&mut self, position: usize, rng: &mut Rng) -> Invocation {
        let job = &self.open[position];
        match job.phase {
            Phase::New => match self.text.get(self.uploaded) {
                Some(text) => upload(0, self.uploaded, text),
                None => Invocation::new("submit", job.id.to_string(), job.description.clone()),
            },
            Phase::Refused => status(job.id, Value::Null),
            Phase::Succeeded => self.read(job.id),
            Phase::Overdue | Phase::Ended => status(job.id, "overdue".into()),
            Phase::Running if self.spare_uploads % 2 == 1 => self.spare_upload(),
            // Some requests look for partial output, for results that change, and for a submit that is not
            // idempotent. Others look for an upload whose reply is wrong.
            Phase::Running => match (rng.random_range(0..16), latest(&self.succeeded, 8).choose(rng)) {
                (0, _) if self.text.is_empty() => self.read(job.id),
                (1, Some(ended)) if self.text.is_empty() => self.read(*ended),
                (0 | 1, _) if !self.text.is_empty() && self.closing.is_none() => self.spare_upload(),
                (2, _) if job.id > 2 => status(job.id - 2, Value::Null),
                (3, _) => Invocation::new("submit", job.id.to_string(), job.description.clone()),
                _ => status(job.id, Value::Null),
            },
        }
    }
}

fn upload(file: usize, part: usize, text: &str) -> Invocation {
    let value = json!({"file": file, "part": part, "text": text});
    Invocation { f: "upload".into(), key: None, value, node: None }
}

fn status(job: usize, value: Value) -> Invocation {
    Invocation::new("status", job.to_string(), value)
}

fn latest(jobs: &[usize], count: usize) -> &[usize] {
    &jobs[jobs.len().saturating_sub(count)..]
}

fn job_of(key: Option<&String>) -> Option<usize> {
    key?.parse().ok()
}

impl Generator<Invocation> for Batch {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let may_overlap = self.text.is_empty() && self.shape != Shape::Iteration;
        let at_a_time = if may_overlap && self.closing.is_none() { 2 } else { 1 };
        if self.open.len() < at_a_time {
            if self.closing.as_ref().is_some_and(|closing| closing.has_last_job) {
                return Next::Done;
            }
            self.add_job(context.rng);
        }
        let idle = self.open.iter().enumerate().filter(|(_, job)| job.thread.is_none());
        let position = match idle.map(|(position, job)| (job.due, position)).min() {
            Some((due, position)) if due <= context.now => position,
            next => return Next::Wait(next.map(|(due, _)| due)),
        };
        let (thread, job) = (context.thread(), &mut self.open[position]);
        (job.thread, job.due) = (Some(thread), context.now + POLL);
        if let Some(Closing { timeout, deadline, .. }) = &mut self.closing
            && context.active_now() >= *deadline.get_or_insert(context.active_now() + *timeout)
        {
            job.phase = Phase::Overdue;
        }
        Next::Do(thread, self.next_request(position, context.rng))
    }

    fn update(&mut self, thread: usize, op: &Op) {
        self.update_typed(thread, op);
        let job = self.open.iter_mut().find(|job| job.thread == Some(thread));
        let Some(job) = job.filter(|_| op.kind != Kind::Invoke) else { return };
        job.thread = None;
        if job.phase == Phase::Overdue {
            job.phase = Phase::Ended;
        }
        match (job.phase, op.value["state"].as_str()) {
            (Phase::New, _) if op.kind == Kind::Fail && op.f == "submit" => job.phase = Phase::Refused,
            (Phase::Refused, _) => job.phase = Phase::New,
            _ if op.kind != Kind::Ok => {}
            (Phase::New, _) if op.f == "upload" => (self.uploaded, job.due) = (self.uploaded + 1, Time::ZERO),
            _ if job_of(op.key.as_ref()) != Some(job.id) => {}
            (Phase::New, _) => job.phase = Phase::Running,
            (Phase::Running, Some("failed")) => job.phase = Phase::Ended,
            (Phase::Running, Some("succeeded")) => {
                (job.phase, job.due) = (Phase::Succeeded, Time::ZERO);
                self.succeeded.push(job.id);
                self.joinable.extend((op.value["counter"].as_u64() <= Some(MAX_JOINED)).then_some(job.id));
            }
            // The final reads verify a job that has succeeded at the last moment.
            (Phase::Ended, Some("succeeded")) if !self.succeeded.contains(&job.id) => {
                self.succeeded.push(job.id);
            }
            (Phase::Succeeded, _) => {
                job.phase = Phase::Ended;
                self.counts = matches!(&*op.f, "counts" | "pairs").then(|| op.value.clone());
            }
            (Phase::Running | Phase::Overdue | Phase::Ended, _) => {}
        }
        self.open.retain(|job| job.phase != Phase::Ended);
    }
}

impl Workload for Batch {
    fn request(&self, invocation: &Invocation) -> Request {
        let field = |name: &'static str| (name, invocation.value[name].clone());
        let job = ("job", job_of(invocation.key.as_ref()).into());
        let input = if self.text.is_empty() { "rows" } else { "file" };
        match &*invocation.f {
            "upload" => Request::new("upload", ["file", "part", "text"].map(field)),
            "submit" => Request::new("submit", [job, field(input), field("splits"), field("steps")]),
            read => Request::new(read, [job]).read_only(),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        expect_type(reply, &format!("{}_ok", invocation.f))?;
        match &*invocation.f {
            "output" => list(reply, "rows", "[key, ids]", |row| {
                row[0].is_u64() && is_integers(&row[1]) && row.get(2).is_none()
            }),
            "counts" => list(reply, "counts", "[word, count]", |row| {
                row[0].is_string() && row[1].is_u64() && row.get(2).is_none()
            }),
            "pairs" => list(reply, "pairs", "[key, value]", |pair| {
                pair[0].is_string() && pair[1].is_string() && pair.get(2).is_none()
            }),
            "status" => {
                let state = reply.get("state").and_then(Value::as_str);
                let Some(state @ ("running" | "succeeded" | "failed")) = state else {
                    return Err("`state` is not running, succeeded or failed".to_owned());
                };
                let counter = match reply.get("counter") {
                    // Only a job that has succeeded needs a counter.
                    None | Some(Value::Null) if state != "succeeded" => 0,
                    counter => counter.and_then(Value::as_u64).ok_or("`counter` is not an integer")?,
                };
                Ok(json!({"state": state, "counter": counter}))
            }
            _ => Ok(Value::Null),
        }
    }

    fn set_input(&mut self, text: &str) -> Option<Result<(), ParseError>> {
        let parts = match self.functions {
            Some(run) => {
                jobs::split_lines(text).and_then(|parts| jobs::try_functions(run, &parts).map(|()| parts))
            }
            None if self.text.is_empty() => return None,
            None => jobs::split_words(text),
        };
        Some(parts.map(|parts| self.text = parts).map_err(ParseError))
    }

    fn result_file(&self) -> Option<(&'static str, String)> {
        let result = self.counts.as_ref()?;
        Some(match self.functions {
            Some(_) => ("output.txt", jobs::format_pairs(result)),
            None => ("counts.txt", jobs::format_counts(result)),
        })
    }

    fn close(&mut self, timeout: Duration) -> bool {
        let timeout = timeout * self.text.len().div_ceil(PARTS_PER_TIMEOUT).max(1) as u32;
        self.closing = Some(Closing { timeout, deadline: None, has_last_job: false });
        true
    }

    /// Removes the marks that tell the checker that an operation belongs to the closing phase. A replayed
    /// schedule waits neither for jobs nor for the end of faults, so the guarantees of that phase do not
    /// apply.
    fn repeat(&mut self, _thread: usize, mut invocation: Invocation) -> Invocation {
        match &mut invocation.value {
            Value::Object(fields) => drop(fields.remove("closing")),
            mark => *mark = Value::Null,
        }
        invocation
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        ["submit", "status"].get(rehearsal.done.len()).copied().map(Step::of_load)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let outputs = latest(&self.succeeded, if self.text.is_empty() { FINAL_READS } else { 1 })
            .iter()
            .map(|job| self.read(*job));
        outputs.chain(self.succeeded.last().map(|job| status(*job, Value::Null))).collect()
    }

    fn adopt(&mut self, thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        self.adopt_typed(thread, invocation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_success_needs_a_counter() {
        let (batch, status) = ((Batch::INFO.make)(), Invocation::new("status", "1", Value::Null));
        for (state, is_complete) in [("running", true), ("failed", true), ("succeeded", false)] {
            let reply = serde_json::from_value(json!({"type": "status_ok", "state": state})).unwrap();
            assert_eq!(batch.response(&status, &reply).is_ok(), is_complete, "{state}");
        }
    }
}
