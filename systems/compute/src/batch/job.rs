//! Jobs, and their files in the store.
//!
//! | path | content |
//! |---|---|
//! | `input/FILE/PART` | a part of an uploaded text |
//! | `jobs/JOB` | its [`Summary`] |
//! | `definitions/JOB/DEFINITION` | nothing; the name says what the job computes |
//! | `active/JOB/` | each [`Entry`] that a new master needs |
//! | `temporary/JOB/ATTEMPT/` | the output of an attempt, until it commits |
//! | `permits/JOB/PARTITION` | the attempt that may commit |
//! | `output/JOB/PARTITION/` | committed rows |

use rashomon_core::Value;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::functions::{Pipeline, Transformation};

/// Maximum number of ids in the input of a job, and in a result that it joins.
pub(super) const MAX_IDS: u64 = 10_000;
/// Limits on the size of a job, because the locations of all inputs of a task must fit into one message.
pub(super) const MAX_PARTS: usize = 80;
const MAX_PARTITIONS: usize = 16;
const MAX_STEPS: usize = 16;

/// A transformation of rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    /// Takes each key modulo this number.
    Key(u64),
    /// Concatenates the ids of each key. The number is the count of output partitions.
    Group(usize),
    /// Adds up the counts of each word. The number is the count of output partitions.
    Sum(usize),
    /// Distributes the rows round-robin over the given number of partitions.
    Repartition(usize),
    /// Keeps the rows in memory.
    Cache,
    /// Groups the rows with the result of this job, and keeps the keys that both have.
    Join(u64),
    /// Applies the user's function at this position of the pipeline.
    Call(usize),
}

impl Step {
    fn parse(step: &Value) -> Result<Step, String> {
        let length = step.as_array().map_or(0, Vec::len);
        let partitions = |count: u64| within("the number of partitions", count, MAX_PARTITIONS);
        match (step[0].as_str(), step[1].as_u64(), length) {
            (Some("key"), Some(modulus @ 1..), 2) => Ok(Step::Key(modulus)),
            (Some("group"), Some(count), 2) => partitions(count).map(Step::Group),
            (Some("sum"), Some(count), 2) => partitions(count).map(Step::Sum),
            (Some("repartition"), Some(count), 2) => partitions(count).map(Step::Repartition),
            (Some("cache"), _, 1) => Ok(Step::Cache),
            (Some("join"), Some(job), 2) => Ok(Step::Join(job)),
            _ => Err(format!(
                "unknown step {:.60}; there are key, group, sum and repartition with a positive number, join with a job, \
                 and cache",
                step.to_string()
            )),
        }
    }
}

fn within(name: &str, count: u64, most: usize) -> Result<usize, String> {
    let fitting = usize::try_from(count).ok().filter(|count| (1..=most).contains(count));
    fitting.ok_or_else(|| format!("{name} is {count}; it must be from 1 to {most}"))
}

/// What a job reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Origin {
    /// The given number of generated, numbered rows.
    Rows(u64),
    /// The words of this uploaded text.
    File(u64),
    /// The numbered lines of this uploaded text.
    Lines(u64),
}

/// A job as a client describes it.
#[derive(Clone, Debug, Deserialize)]
pub struct Submission {
    job: u64,
    rows: Option<u64>,
    file: Option<u64>,
    splits: u64,
    steps: Vec<Value>,
}

/// A valid job.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) id: u64,
    pub(crate) origin: Origin,
    pub(crate) splits: usize,
    pub(crate) steps: Vec<Step>,
    /// The number of output partitions of the job that this job joins.
    pub(crate) joined_partitions: usize,
}

impl Job {
    /// The job that runs the user's functions.
    pub(super) fn of_pipeline(submission: &Submission, pipeline: &Pipeline) -> Result<Job, String> {
        let count = match &submission.steps[..] {
            [step] if step[0] == "functions" && submission.rows.is_none() => step[1].as_u64(),
            _ => None,
        };
        let (file, count) = (submission.file.zip(count))
            .ok_or("a job has a `file`, and only the step `functions` with its number of partitions")?;
        let count = within("the number of partitions", count, MAX_PARTITIONS)?;
        let steps = pipeline.0.iter().enumerate().map(|(position, step)| match step {
            Transformation::Call(_) => Step::Call(position),
            Transformation::Group => Step::Group(count),
            Transformation::Repartition => Step::Repartition(count),
            Transformation::Cache => Step::Cache,
        });
        let (origin, splits) = (Origin::Lines(file), within("`splits`", submission.splits, MAX_PARTS)?);
        Ok(Job { id: submission.job, origin, splits, steps: steps.collect(), joined_partitions: 0 })
    }

    pub(super) fn parse(submission: &Submission) -> Result<Job, String> {
        let steps = submission.steps.iter().map(Step::parse).collect::<Result<Vec<_>, _>>()?;
        if steps.len() > MAX_STEPS || steps.iter().filter(|step| matches!(step, Step::Join(_))).count() > 1 {
            return Err(format!("a job has at most {MAX_STEPS} steps, and at most one join"));
        }
        let has_sum = steps.iter().any(|step| matches!(step, Step::Sum(_)));
        let (origin, most) = match (submission.rows, submission.file) {
            (Some(rows), None) if rows > MAX_IDS => return Err(format!("a job has at most {MAX_IDS} rows")),
            (Some(rows), None) if !has_sum => (Origin::Rows(rows), MAX_PARTITIONS),
            (None, Some(file)) if has_sum && steps.len() == 1 => (Origin::File(file), MAX_PARTS),
            _ => {
                return Err(
                    "a job has either `rows` and no step `sum`, or `file` and only that step".to_owned()
                );
            }
        };
        let splits = within("`splits`", submission.splits, most)?;
        Ok(Job { id: submission.job, origin, splits, steps, joined_partitions: 0 })
    }

    /// The number of partitions of the job's output.
    pub(crate) fn partitions(&self) -> usize {
        self.steps.iter().fold(self.splits, |before, step| match step {
            Step::Group(count) | Step::Sum(count) | Step::Repartition(count) => *count,
            Step::Key(_) | Step::Cache | Step::Join(_) | Step::Call(_) => before,
        })
    }

    /// The path of a marker file whose name contains the job's definition. It tells a repeated submission
    /// from a different job with the same id.
    pub(super) fn definition_path(&self) -> String {
        format!("definitions/{}/{}", self.id, json!([self.origin, self.splits, self.steps]))
    }

    /// The job that it joins.
    pub(super) fn joined(&self) -> Option<u64> {
        self.steps.iter().find_map(|step| if let Step::Join(job) = step { Some(*job) } else { None })
    }
}

/// The state of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    Running,
    Succeeded,
    Failed,
}

/// What the store keeps of every job.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Summary {
    pub(super) state: State,
    pub(super) counter: u64,
    pub(super) partitions: usize,
}

/// What a new master reads about a job.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Entry {
    Submitted(Job),
    Committed { job: u64, partition: usize, counter: u64 },
    Ended(u64),
}

pub(super) fn summary_path(job: u64) -> String {
    format!("jobs/{job}")
}

pub(super) fn input_path(file: u64, part: usize) -> String {
    format!("input/{file}/{part}")
}

pub(super) fn permit_path(job: u64, partition: usize) -> String {
    format!("permits/{job}/{partition}")
}

pub(super) fn commit_path(job: u64, partition: usize) -> String {
    format!("active/{job}/tasks/{partition}")
}

pub(super) fn output_path(job: u64, partition: usize) -> String {
    format!("output/{job}/{partition}/")
}
