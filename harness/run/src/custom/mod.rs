//! Workloads that a system file defines, with the programs that check their histories.

mod clients;
mod redactions;

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use rashomon_checkers::Budget;
use rashomon_checkers::custom::{self, CHECK, MODEL};
use rashomon_core::{History, Verdict};
use rashomon_live::command::{LineProtocol, Task, TaskError};
use rashomon_system_file::{CommandTemplate, CustomWorkload, PlainPaths, Program};
use rashomon_user_text::secrets;
use rashomon_verdict::Commands;
use rashomon_verdict::check::Limits;
use rashomon_workloads::Workload;

use redactions::Redactions;

/// How long a model or a generator may take for one answer, unless the file says otherwise.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The rules of a custom workload, in one run.
pub struct CustomTest {
    workload: Arc<CustomWorkload>,
    check: Option<Task>,
    model: Option<Task>,
    generator: Option<Task>,
    /// The generator's error, if it failed.
    failure: Arc<OnceLock<String>>,
    redactions: Redactions,
    history_file: PathBuf,
}

impl CustomTest {
    /// The rules of the run in this folder, if its workload is custom.
    pub fn new(
        program: &Program,
        workload: &str,
        run: &Path,
        plain: &PlainPaths,
        executable: &Path,
    ) -> Option<CustomTest> {
        let workload = program.custom_workloads.iter().find(|own| own.name == workload)?;
        let run = &std::env::current_dir().unwrap_or_default().join(run);
        let task = |command: &Option<CommandTemplate>| {
            command.as_ref().map(|command| Task::of_workload(program, command, run, plain, executable))
        };
        let check = task(&workload.check);
        let model = task(&workload.model);
        let generator = task(&workload.generator);
        let history_file = plain.of(run).join("history.jsonl");
        Some(CustomTest {
            workload: Arc::new(workload.clone()),
            check,
            model,
            generator,
            failure: Arc::default(),
            redactions: Redactions::default(),
            history_file,
        })
    }

    /// The built-in checkers that apply. There are none if the system file has only `[tests]`, since the
    /// history then has no requests.
    pub(crate) fn checkers(&self) -> &'static [&'static str] {
        if self.workload.operations.is_empty() { &[] } else { &["stats", "availability"] }
    }

    pub(crate) fn clients(&self) -> Box<dyn Workload> {
        Box::new(clients::Clients::new(
            Arc::clone(&self.workload),
            self.generator.clone(),
            Arc::clone(&self.failure),
            self.redactions.clone(),
        ))
    }

    /// Runs the check on the history as it was before secrets were redacted. Returns its output.
    fn run_check(&self, task: &Task, history: &History, timeout: Duration) -> Result<String, TaskError> {
        if self.redactions.is_empty() {
            return task.run(timeout, &AtomicBool::new(false));
        }
        let events =
            history.ops().iter().map(|op| self.redactions.restore(serde_json::json!(op)).to_string());
        let lines = [rashomon_core::history::HEADER.to_owned()].into_iter().chain(events);
        task.run_with_file(&self.history_file, &lines.map(|line| line + "\n").collect::<String>(), timeout)
    }
}

impl Commands for CustomTest {
    /// If a checking program fails, its verdict is `unknown`.
    fn verdicts(&self, history: &History, limits: Limits) -> Vec<Verdict> {
        let generator = self.failure.get().map(|reason| failed("generator", reason));
        let check = self.check.as_ref().map(|task| {
            let output = self
                .run_check(task, history, self.workload.timeout.unwrap_or(limits.time))
                .map_err(|error| error.to_string());
            let verdict = output.and_then(|output| {
                custom::verdict_of_check(&output, history, limits.described)
                    .map_err(|reason| format!("{} {reason}", task.place))
            });
            verdict.unwrap_or_else(|reason| failed(CHECK, &reason))
        });
        [generator, check, self.model_verdict(history, limits)].into_iter().flatten().collect()
    }

    fn model_verdict(&self, history: &History, limits: Limits) -> Option<Verdict> {
        self.model.as_ref().map(|task| {
            let start = Instant::now();
            let expired = || start.elapsed() >= limits.time;
            let timeout = self.workload.timeout.unwrap_or(ANSWER_TIMEOUT);
            let budget = Budget::new(limits.bytes, &expired);
            check_redacted(task, timeout, &self.workload.reads, history, &budget, self.redactions.clone())
        })
    }
}

/// Checks a history against the model that a command computes. `reads` names operations that have no effect.
pub fn check_model(
    task: &Task,
    timeout: Duration,
    reads: &[String],
    history: &History,
    budget: &Budget<'_>,
) -> Verdict {
    check_redacted(task, timeout, reads, history, budget, Redactions::default())
}

/// Like [`check_model`], for a history with redacted values. The model receives the original values.
fn check_redacted(
    task: &Task,
    timeout: Duration,
    reads: &[String],
    history: &History,
    budget: &Budget<'_>,
    redactions: Redactions,
) -> Verdict {
    let model = LineProtocol::start(task, timeout).map_err(|error| error.to_string());
    model
        .and_then(|mut model| {
            let ask = move |question: &str| {
                let restored = (!redactions.is_empty())
                    .then(|| redactions.restore(question.parse().expect("a question is JSON")).to_string());
                let line = model.ask(restored.as_deref().unwrap_or(question));
                Ok(redactions.redact_answer(line.map_err(|error| error.to_string())?))
            };
            custom::check_model(Box::new(ask), reads, history, budget).map_err(|error| error.to_string())
        })
        .unwrap_or_else(|reason| failed(MODEL, &format!("{} {reason}", task.place)))
}

/// The `unknown` verdict for a check, model or generator program that has failed. The first line of `reason`
/// becomes the summary.
fn failed(checker: &str, reason: &str) -> Verdict {
    let unknown: Vec<String> = secrets::redact(reason).lines().map(str::to_owned).collect();
    Verdict { unknown: unknown.clone(), ..Verdict::unknown(checker, &unknown[0]) }
}
