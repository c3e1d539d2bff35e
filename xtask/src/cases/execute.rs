//! Runs the steps of one case.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::assertions::{check, check_secrets, read_text};
use super::format::{Step, Stop};
use super::judge_again::judge_again;
use super::load::Test;
use super::sandbox::{Paths, Process, Sandbox};
use super::variables::expand;
use crate::leftovers;
use crate::retry::Outcome;

/// How long a process may outlive a `rashomon` command that has ended by itself.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the kernel may take to remove the processes and disks of a case, also after SIGKILL.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Runs a case. With `keep_failed`, the folder of a failed case stays for inspection.
pub(super) fn execute(test: &Test, paths: &Paths, keep_failed: bool) -> Result<()> {
    test.validate()?;
    let mut execution = Execution { test, paths, sandbox: Sandbox::create(test, paths)?, background: None };
    let mut result = Ok(());
    for (place, step) in &test.steps {
        if result.is_ok() || step.always {
            result = result.and(execution.step(step).with_context(|| place.clone()));
        }
    }
    if let Some(mut process) = execution.background.take() {
        println!("The command in the background printed:\n{}", process.outcome()?.output);
    }

    let work = &mut execution.sandbox.work;
    let all_leftovers = || [leftovers::processes(work.path()), leftovers::disks(work.path())].concat();
    if let Err(leak) = await_none(CLEANUP_TIMEOUT, all_leftovers) {
        // A leak is final, so it replaces an error that would allow another attempt.
        if let Err(error) = result {
            println!("{error:#}");
        }
        result = Err(leak);
    }
    if result.is_err() && keep_failed {
        work.disable_cleanup(true);
        println!("The files of this case are in {}", work.path().display());
    }
    result
}

/// A case that is running.
struct Execution<'a> {
    test: &'a Test,
    paths: &'a Paths,
    sandbox: Sandbox,
    /// The command between its `start` and its `stop`.
    background: Option<Process>,
}

impl Execution<'_> {
    fn step(&mut self, step: &Step) -> Result<()> {
        let step = expand(step, &self.sandbox.variables)?;
        self.sandbox.write(&step.write)?;
        if let Some(line) = step.run.as_ref().or(step.start.as_ref()) {
            println!("$ {line}");
        }
        if let Some(line) = &step.start {
            ensure!(self.background.is_none(), "another command still runs in the background");
            let process = self.sandbox.spawn(line, &step.env)?;
            self.sandbox.variables.insert("pid".to_owned(), process.child.id().to_string());
            self.background = Some(process);
        }
        if step.run.is_none() && !step.input.is_empty() {
            self.background.as_mut().context("no command runs in the background")?.send(&step.input)?;
        }
        poll(step.wait_up_to.unwrap_or_default(), || self.act_and_check(&step))
    }

    fn act_and_check(&mut self, step: &Step) -> Result<()> {
        if let Some(line) = &step.run {
            let mut process = self.sandbox.spawn(line, &step.env)?;
            process.send(&step.input)?;
            self.finish(step, process, Stop::CloseInput)
        } else if let Some(stop) = step.stop {
            let process = self.background.take().context("no command runs in the background")?;
            self.finish(step, process, stop)
        } else {
            let outcome = match &mut self.background {
                Some(process) => process.outcome()?,
                None => Outcome::default(),
            };
            check(step, &outcome, self.sandbox.work.path(), Path::new("runs"))
        }
    }

    /// Waits for the end of a command, and checks its results.
    fn finish(&mut self, step: &Step, mut process: Process, ending: Stop) -> Result<()> {
        let work = self.sandbox.work.path();
        process.stop(ending)?;
        let outcome = process.outcome()?;
        print!("{}", outcome.output);
        if let Some(name) = &step.save_stdout {
            fs::copy(&process.stdout, work.join(name))?;
        }
        if let Some(name) = &step.capture {
            let value = read_text(process.stdout.path())?.trim().to_owned();
            ensure!(!value.is_empty(), "the command printed no value for `{name}`");
            self.sandbox.variables.insert(name.clone(), value);
        }
        let out = process.words.iter().skip_while(|word| *word != "--out").nth(1);
        let out = Path::new(out.map_or("runs", String::as_str));
        // A harness that still runs, or that was killed a moment ago, has not cleaned up yet.
        if step.run.is_some() && self.background.is_none() {
            check_secrets(&self.test.fixture.secrets, &outcome.output, &work.join(out))?;
            if process.words[0] == "rashomon" {
                await_none(EXIT_TIMEOUT, || leftovers::processes(work))?;
            }
        }
        for (file, verdict) in &outcome.verdicts {
            // A program under test may write a file of that name too.
            if self.background.is_none() && file.with_file_name("plan.json").exists() {
                let own = work.join("bin/rashomon");
                let rashomon = if self.test.fixture.own_binary { &own } else { &self.paths.rashomon };
                judge_again(rashomon, &file.with_file_name(""), verdict)?;
            }
        }
        check(step, &outcome, work, out).map_err(|error| outcome.classify(error, step.may_miss))
    }
}

fn await_none(timeout: Duration, leftovers: impl Fn() -> Vec<String>) -> Result<()> {
    poll(timeout, || {
        let left = leftovers();
        ensure!(left.is_empty(), "left behind:\n{}", left.join("\n"));
        Ok(())
    })
}

/// Calls a function at least once, until it succeeds or the time is over. Returns its last result.
fn poll(timeout: Duration, mut function: impl FnMut() -> Result<()>) -> Result<()> {
    let start = Instant::now();
    loop {
        let result = function();
        if result.is_ok() || start.elapsed() >= timeout {
            return result;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
