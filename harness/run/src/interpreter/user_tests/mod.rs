//! Decides when the commands of `[tests]` run, and what their results mean.
//!
//! `load` is repeated during the trials. `verify` runs alone, since most suites assume that nothing else
//! changes the data. Before the first fault, both run twice: a suite that passes only on a fresh system must
//! not turn into a finding.

mod command;
mod load;
mod verify;

use std::ops::Range;
use std::time::Duration;

use rashomon_core::TestCommand::{self, Load, Verify};
use rashomon_core::{Op, Time};
use rashomon_plan::Plan;
use rashomon_results::{Note, NoteKind};
use rashomon_verdict::Incident;

use super::{Fallible, InterpreterError, Report, Step};
use command::{Activity, shortened};
use load::LoadLength;
pub(crate) use verify::VerifyResults;

/// The pause before `verify` is repeated. An endless `load` also runs this long before the next fault.
const PAUSE: Duration = Duration::from_millis(500);
/// How often `verify` must pass before the first fault.
pub(super) const WARM_UP_PASSES: u64 = 2;

/// All that the user's tests can do with a run.
pub(crate) trait TestRunner {
    fn now(&self) -> Time;

    /// The active time within this span.
    fn active(&self, span: Range<Time>) -> Duration;

    fn wait(&mut self, duration: Duration) -> Step;

    /// Fails after a crash or a violation.
    fn check_system(&self) -> Step;

    /// Starts, interrupts and polls the commands.
    fn commands(&mut self) -> Fallible<&mut dyn rashomon_core::UserTests>;

    /// How many replies the nodes have sent to clients, if the network can count them.
    fn replies(&self) -> Option<u64>;

    /// Announces that a command is about to start, and returns its process in the history.
    fn begin_command(&mut self) -> u64;

    /// Announces that a command has worked, after running for this much active time.
    fn command_worked(&mut self, command: TestCommand, time: Duration);

    /// Adds an event to the history.
    fn append(&mut self, op: Op) -> Fallible;

    /// The description of the latest fault since the warm-up.
    fn last_fault(&self) -> Option<&str>;

    fn report(&mut self, report: Report);

    fn incident(&mut self, incident: Incident);
}

pub(crate) struct Suite<'a> {
    plan: &'a Plan,
    /// Where the system file defines `verify`, or else `load`.
    place: &'a str,
    activity: Activity,
    /// When the last command started.
    started: Time,
    /// How many replies the nodes had sent to clients by then, if the network can count them.
    replies_at_start: Option<u64>,
    /// The commands that have had a reply from a node.
    answered: Vec<TestCommand>,
    /// The start time of the latest `load` that got a reply.
    last_load: Time,
    load: LoadLength,
    verify: VerifyResults,
}

impl<'a> Suite<'a> {
    /// `None` if the plan's system has no `[tests]`.
    pub(crate) fn new(plan: &'a Plan) -> Option<Suite<'a>> {
        Some(Suite {
            plan,
            place: plan.test_command(Verify).or(plan.test_command(Load))?,
            activity: Activity::Idle,
            started: Time::ZERO,
            replies_at_start: None,
            answered: Vec::new(),
            last_load: Time::ZERO,
            load: LoadLength::Unknown,
            verify: VerifyResults::default(),
        })
    }

    pub(crate) fn verify_results(&self) -> &VerifyResults {
        &self.verify
    }

    /// Checks that the suite works without a fault.
    pub(crate) fn warm_up(&mut self, run: &mut dyn TestRunner, timeout: Duration) -> Step {
        let load = self.plan.test_command(Load);
        let verify = self.plan.test_command(Verify);
        let place = self.place;
        let wrong = |reason: String| Err(InterpreterError::NoService(format!("{place} {reason}")).into());
        let mut last_load = Ok(());
        for when in
            ["before any fault", "before any fault when it runs again, so it seems to need a fresh system"]
        {
            last_load = self.load_once(run)?;
            if verify.is_some()
                && let Err(failure) = self.await_first_pass(run, timeout)?
            {
                return wrong(format!("fails {when}: it {}", shortened(Verify, &failure)));
            }
        }
        let last_load =
            last_load.err().map_or_default(|failure| format!(". It {}", shortened(Load, &failure)));
        if run.replies().is_none() {
            run.incident(Incident::TestsUnobserved);
        } else if !self.answered.contains(&if verify.is_some() { Verify } else { Load }) {
            return wrong(format!(
                "got no reply from any node, so it proves nothing. Nodes have the names of their roles, and published \
                 ports are at 127.0.0.1{}",
                if verify.is_some() { "" } else { &last_load }
            ));
        } else if load.is_some() && !self.answered.contains(&Load) {
            run.incident(Incident::LoadUnanswered);
        }
        if verify.is_none() && !self.plan.has_clients() {
            note(
                run,
                "without `verify`, only crashes, restarts and assertions were checked, and no reply or data",
            );
        }
        Ok(())
    }
}

fn note(run: &mut dyn TestRunner, text: &str) {
    run.report(Report::Note(Note::new(NoteKind::Scope, text.to_owned())));
}
