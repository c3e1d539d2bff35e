//! Sends the steps of a rehearsal, and repeats those that do not work.
//!
//! A *pass* goes through the steps with a client and a key of its own. A step *works* if any node serves it.
//! A pass may be stuck for good, as when its write is lost or a cache has evicted it. So from time to time a
//! new pass begins beside the first, which goes on waiting for a write that only lags.

use std::time::Duration;

use rashomon_core::generator::{Invocation, Keys};
use rashomon_core::{Fallback, Kind, NodeId, Time};
use rashomon_verdict::thresholds::SAMPLING_TIME;
use rashomon_workloads::{Goal, Rehearsal, StepSource};

use super::miss::{Miss, Sent};
use crate::interpreter::{Completed, Interpreter, Meanwhile, Step, TICK, Watcher, serving};

/// The bounds of the pause after a step that has not worked. It doubles each time.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(640);
/// For how long one attempt watches the load.
const LOAD_TIME: Duration = TICK.saturating_mul(5);
/// The bounds of the age at which a pass that is stuck gets another beside it. It doubles with each new pass.
const FIRST_PASS_TIME: Duration = Duration::from_millis(250);
const MAX_PASS_TIME: Duration = Duration::from_secs(2);

/// What a rehearsal is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// It finds out which steps work.
    First,
    /// It reads each write at another node than the one that took it.
    AcrossNodes,
    /// It repeats the steps after a fault, while the load goes on.
    Again,
}

/// The result of going on with each pass until it is stuck.
pub(super) enum Round {
    /// A pass has done all steps.
    Complete,
    /// The pass that is furthest has stopped at this step.
    Missed(Box<Miss>),
}

pub(super) struct Passes {
    purpose: Purpose,
    /// What the workload's clients do while a step is open.
    meanwhile: Meanwhile,
    /// The most steps of a pass.
    limit: usize,
    /// The first pass that is still open, and the latest.
    open: Vec<Pass>,
    /// When the latest pass gives way to a new one, and how long that one gets.
    next_pass: (Time, Duration),
    /// The most steps that a pass has done.
    pub(super) worked: usize,
    /// The attempts since that number last grew.
    pub(super) retries: Retries,
    /// The keys whose first request was refused because of its precondition.
    pub(super) refused_keys: Vec<String>,
}

/// The attempts at one step.
pub(super) struct Retries {
    pub(super) since: Time,
    pub(super) count: u32,
    pause: Duration,
    is_shown: bool,
}

impl Retries {
    pub(super) fn new(now: Time) -> Retries {
        Retries { since: now, count: 0, pause: MIN_PAUSE, is_shown: false }
    }

    /// The time to wait before the next attempt.
    pub(super) fn next_pause(&mut self) -> Duration {
        let next = MAX_PAUSE.min(self.pause * 2);
        std::mem::replace(&mut self.pause, next)
    }

    /// Returns true once, when the attempts have gone on for so long that the user should see why.
    pub(super) fn is_due_for_message(&mut self, run: &Interpreter<'_>) -> bool {
        let is_long = self.pause == MAX_PAUSE || run.elapsed(self.since) >= SAMPLING_TIME;
        is_long && !std::mem::replace(&mut self.is_shown, true)
    }
}

struct Pass {
    rehearsal: Rehearsal,
    /// The node that has served the latest step.
    node: NodeId,
    /// How often the current step has not worked. Each attempt begins at another node.
    misses: usize,
    /// The latest step that has worked.
    earlier: Option<Sent>,
}

impl Passes {
    pub(super) fn new(run: &Interpreter<'_>, purpose: Purpose, limit: usize) -> Passes {
        Passes {
            purpose,
            meanwhile: Meanwhile::ClientsRun,
            limit,
            open: Vec::new(),
            next_pass: (Time::ZERO, FIRST_PASS_TIME),
            worked: 0,
            retries: Retries::new(run.now()),
            refused_keys: Vec::new(),
        }
    }

    /// Goes on with each pass, until one is complete or all are stuck.
    pub(super) fn round(&mut self, run: &mut Interpreter<'_>) -> Step<Round> {
        let is_stuck = self.open.last().is_some_and(|pass| !pass.rehearsal.done.is_empty());
        if self.open.is_empty() || is_stuck && run.now() >= self.next_pass.0 {
            self.begin_pass(run);
        }
        let mut furthest: Option<Box<Miss>> = None;
        let mut passes = std::mem::take(&mut self.open).into_iter();
        while let Some(mut pass) = passes.next() {
            let miss = self.advance(run, &mut pass)?;
            let Some(miss) = miss else {
                self.open.extend([pass].into_iter().chain(passes));
                return Ok(Round::Complete);
            };
            // After an unknown outcome, the key may change at any time, and the client has lost its state.
            if miss.sent.as_ref().is_some_and(|sent| sent.completed.op.kind == Kind::Info) {
                run.end_client(pass.rehearsal.thread);
            } else {
                self.open.push(pass);
            }
            furthest = furthest.filter(|other| other.step >= miss.step).or(Some(Box::new(miss)));
        }
        let miss = furthest.expect("a round has a pass");
        self.retries.count += u32::from(miss.step == self.worked);
        Ok(Round::Missed(miss))
    }

    /// Waits before the next round.
    pub(super) fn pause(&mut self, run: &mut Interpreter<'_>) -> Step {
        let pause = self.retries.next_pause();
        if self.purpose == Purpose::Again { run.run_steps(pause, &mut ()) } else { run.wait(pause) }
    }

    /// Ends the clients of the open passes.
    pub(super) fn end(&mut self, run: &mut Interpreter<'_>) {
        for pass in self.open.drain(..) {
            run.end_client(pass.rehearsal.thread);
        }
    }

    fn begin_pass(&mut self, run: &mut Interpreter<'_>) {
        if self.open.len() > 1
            && let Some(latest) = self.open.pop()
        {
            run.end_client(latest.rehearsal.thread);
        }
        let (_, time) = self.next_pass;
        self.next_pass =
            (run.now() + time, if self.open.is_empty() { time } else { MAX_PASS_TIME.min(time * 2) });
        let node = run.nodes()[self.retries.count as usize % run.nodes().len()];
        let key = run.workload_mut().keys().map_or_default(Keys::spare);
        let rehearsal = Rehearsal { thread: run.new_client(node), key, done: Vec::new() };
        self.open.push(Pass { rehearsal, node, misses: 0, earlier: None });
    }

    /// Sends the steps of a pass, and returns the first that does not work.
    fn advance(&mut self, run: &mut Interpreter<'_>, pass: &mut Pass) -> Step<Option<Miss>> {
        while pass.rehearsal.done.len() < self.limit
            && let Some(mut step) = run.next_rehearsed(&pass.rehearsal)
        {
            // After a fault, a write may wait behind a backlog. The recovery check follows that by itself.
            if self.purpose == Purpose::Again && run.workload_mut().backlog().is_some() {
                step.goal = None;
            }
            let (operation, goal) = (step.operation().to_owned(), step.goal);
            let completed = match step.source {
                StepSource::Own(invocation) => self.send(run, pass, invocation, goal.is_some())?,
                StepSource::Load(f) => await_load(run, f, goal.as_ref(), LOAD_TIME)?,
            };
            let sent = completed.map(|completed| Sent::new(run, completed));
            let mut success = sent.clone().filter(|sent| has_worked(&sent.completed, goal.as_ref()));
            if success.is_none()
                && self.purpose != Purpose::AcrossNodes
                && goal.as_ref().is_some_and(|goal| goal.may_be_of_load)
            {
                let other = await_load(run, &operation, goal.as_ref(), self.retries.pause)?;
                let other =
                    other.filter(|other| other.op.f == *operation && has_worked(other, goal.as_ref()));
                success = other.map(|other| Sent::new(run, other));
            }
            let Some(sent) = success else {
                let step = pass.rehearsal.done.len();
                if step == 0
                    && pass.misses == 0
                    && sent.as_ref().is_some_and(|sent| sent.completed.mismatch.is_some())
                {
                    self.refused_keys.push(pass.rehearsal.key.clone());
                }
                pass.misses += 1;
                return Ok(Some(Miss { step, operation, goal, sent, earlier: pass.earlier.clone() }));
            };
            let Completed { open, op, answered, .. } = &sent.completed;
            pass.rehearsal.done.push((open.invocation.clone(), op.clone()));
            if self.purpose != Purpose::AcrossNodes || goal.is_none() {
                pass.node = answered.unwrap_or(pass.node);
            }
            pass.misses = 0;
            if pass.rehearsal.done.len() > self.worked {
                self.worked = pass.rehearsal.done.len();
                self.retries = Retries::new(run.now());
                if self.purpose == Purpose::Again {
                    run.sample_rehearsal(&sent.completed, None);
                }
            }
            pass.earlier = Some(sent);
        }
        Ok(None)
    }

    fn send(
        &mut self,
        run: &mut Interpreter<'_>,
        pass: &Pass,
        mut invocation: Invocation,
        is_read_back: bool,
    ) -> Step<Option<Completed>> {
        let servers = serving(run.roles(), &run.workload().request(&invocation).body);
        let first = if servers.contains(&pass.node) { pass.node } else { servers[0] };
        let mut nodes = NodeId::starting_at(first, &servers);
        if self.purpose == Purpose::AcrossNodes && is_read_back && nodes.len() > 1 {
            nodes.remove(0);
        }
        invocation.node.get_or_insert(nodes[pass.misses % nodes.len()]);
        // One more client could make the requests of a system time out that barely carries its load.
        if self.purpose != Purpose::Again || run.is_busy_with_load() {
            self.meanwhile = Meanwhile::ClientsWait;
        }
        if self.meanwhile == Meanwhile::ClientsWait {
            run.drain(&mut ())?;
        }
        run.ask(pass.rehearsal.thread, invocation, Fallback::Always, self.meanwhile)
    }
}

fn has_worked(completed: &Completed, goal: Option<&Goal>) -> bool {
    completed.is_success
        && completed.op.kind == Kind::Ok
        && goal.is_none_or(|goal| (goal.is_met)(&completed.op.value))
}

/// Lets the workload's clients run for this time, or until their operation `f` has worked. Returns the latest
/// such operation, or else another that has failed.
fn await_load(
    run: &mut Interpreter<'_>,
    f: &str,
    goal: Option<&Goal>,
    time: Duration,
) -> Step<Option<Completed>> {
    let mut watcher = OfLoad { f, goal, own: None, failed: None };
    run.run_steps(time, &mut watcher)?;
    Ok(watcher.own.or(watcher.failed))
}

struct OfLoad<'a> {
    f: &'a str,
    goal: Option<&'a Goal>,
    own: Option<Completed>,
    failed: Option<Completed>,
}

impl OfLoad<'_> {
    fn has_worked(&self) -> bool {
        self.own.as_ref().is_some_and(|own| has_worked(own, self.goal))
    }
}

impl Watcher for OfLoad<'_> {
    fn completed(&mut self, completed: &Completed) {
        if completed.op.f == self.f && !self.has_worked() {
            self.own = Some(completed.clone());
        } else if completed.op.kind != Kind::Ok {
            self.failed = Some(completed.clone());
        }
    }

    fn is_done(&self, _run: &Interpreter<'_>) -> bool {
        self.has_worked()
    }
}
