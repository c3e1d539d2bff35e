//! Decides which faults are injected when.
//!
//! A [`FaultScheduler`] does not know the world. It gets probes and the time, and returns [`FaultCommand`]s,
//! which the interpreter carries out. So its decisions can be tested without a process.

mod avoidance;
mod bag;
mod choices;
mod closed_loop;
mod crashes;
mod learned;
mod names;
mod outage;
mod patterns;
mod random;
mod recorded;
mod rounds;
mod script;
mod stalls;
mod trials;

use std::time::Duration;

use rashomon_core::{
    AnyProbe, Breakpoint, Cluster, Disruption, Fault, FaultId, NodeId, Point, Rng, Roles, SyncBegins, Time,
};

use crate::plan::{Nemesis, ProbeMatch};
pub use avoidance::Avoidance;
use closed_loop::NewTrial;
pub use closed_loop::{ClosedLoop, Reached, Timeouts};
pub(crate) use crashes::{Attempt, CrashSearch, Moment, planned};
pub use learned::{Learned, Reaction};
pub(crate) use outage::hit;
use random::RandomFaults;
pub(crate) use random::{REACTION, up_to};
use recorded::RecordedFaults;
pub(crate) use rounds::LONG_ROUND;
use script::ScriptedFaults;
pub use stalls::Write;
pub(crate) use trials::{round_name, selectable_trials};

/// The longest time by which the wait for a crash point that a plan names extends the run.
const POINT_WAIT: Duration = Duration::from_secs(10);

/// A command for the interpreter.
#[derive(Clone, Debug, PartialEq)]
pub enum FaultCommand {
    /// Inject a fault.
    Inject {
        /// The id of the fault.
        id: FaultId,
        /// The fault as the plan has it.
        fault: Fault,
        /// The nodes and links that it targets.
        disruption: Disruption,
    },
    /// Record that the fault found no target.
    Skip {
        /// The id of the fault.
        id: FaultId,
        /// The fault as the plan has it.
        fault: Fault,
    },
    /// Heal a fault.
    Heal {
        /// The id of the fault.
        id: FaultId,
    },
}

/// The nemesis of a run.
#[derive(Debug)]
pub struct FaultScheduler {
    rng: Rng,
    kind: Kind,
    /// When the run began: a program may have needed seconds to start.
    start: Time,
    /// How far the plan was postponed. `start` includes this time.
    postponed: Duration,
}

#[derive(Debug)]
enum Kind {
    ClosedLoop(Box<ClosedLoop>),
    Random(Box<RandomFaults>),
    Script(ScriptedFaults),
    Recorded(RecordedFaults),
}

impl FaultScheduler {
    /// A nemesis that follows the plan of a run of this length.
    pub fn new(nemesis: &Nemesis, time_limit: Duration, rng: Rng) -> FaultScheduler {
        let kind = match nemesis {
            Nemesis::Random(random) => Kind::Random(Box::new(RandomFaults::new(random, time_limit))),
            Nemesis::Script(script) => Kind::Script(ScriptedFaults::new(script)),
            Nemesis::Recorded(faults) => Kind::Recorded(RecordedFaults::new(faults)),
        };
        FaultScheduler { rng, kind, start: Time::ZERO, postponed: Duration::ZERO }
    }

    /// Like [`Self::new`], but also supports a plan with a closed loop.
    pub fn observing(nemesis: &Nemesis, roles: &Roles, timeouts: Timeouts, mut rng: Rng) -> FaultScheduler {
        let Some(random) = nemesis.closed_loop() else {
            return FaultScheduler::new(nemesis, timeouts.run, rng);
        };
        let kind = Kind::ClosedLoop(Box::new(ClosedLoop::new(random, roles, timeouts, &mut rng)));
        FaultScheduler { rng, kind, start: Time::ZERO, postponed: Duration::ZERO }
    }

    /// The state of the closed loop, if the nemesis has one.
    pub fn closed_loop(&self) -> Option<&ClosedLoop> {
        if let Kind::ClosedLoop(closed) = &self.kind { Some(closed) } else { None }
    }

    /// Records which nodes are ready, and whether healed faults have ended completely, for a closed loop.
    pub fn observe_ready(&mut self, is_settled: bool, ready: impl FnOnce() -> Vec<NodeId>) {
        if let Kind::ClosedLoop(closed) = &mut self.kind {
            closed.ready = if is_settled { ready() } else { Vec::new() };
        }
    }

    /// Lets a closed loop go on, since the system has recovered at its checkpoint.
    pub fn pass_checkpoint(&mut self, now: Time) {
        let now = self.elapsed(now);
        if let Kind::ClosedLoop(closed) = &mut self.kind {
            closed.pass_checkpoint(now);
        }
    }

    /// Makes the faults of a closed loop end at this time. The last run of a budget goes on until then.
    pub(crate) fn set_deadline(&mut self, deadline: Time, is_last_run: bool) {
        let deadline = self.elapsed(deadline);
        if let Kind::ClosedLoop(closed) = &mut self.kind {
            closed.set_deadline(deadline, is_last_run);
        }
    }

    /// The names of the trials that a closed loop must still have.
    pub(crate) fn remaining_trials(&self) -> Vec<String> {
        self.closed_loop().map(|closed| closed.trials.remaining()).unwrap_or_default()
    }

    /// Records which roles need which others, for a closed loop.
    pub fn observe_calls(&mut self, calls: impl IntoIterator<Item = (String, String)>) {
        if let Kind::ClosedLoop(closed) = &mut self.kind {
            closed.trials.calls.extend(calls);
        }
    }

    /// The trial that a closed loop has begun since the last call.
    pub(crate) fn take_new_trial(&mut self) -> Option<NewTrial> {
        if let Kind::ClosedLoop(closed) = &mut self.kind { closed.new_trial.take() } else { None }
    }

    /// Ends a closed loop early. Returns false for other faults.
    pub fn end_trials(&mut self) -> bool {
        let Kind::ClosedLoop(closed) = &mut self.kind else { return false };
        closed.wake.take().is_some()
    }

    /// Records that the system has served a request that was invoked at this time, for a closed loop.
    pub fn observe_progress(&mut self, invoked: Time) {
        let invoked = self.elapsed(invoked);
        if let Kind::ClosedLoop(closed) = &mut self.kind {
            closed.progress = closed.progress.max(invoked);
        }
    }

    /// Records that a client has sent a write, for a closed loop.
    pub fn observe_write(&mut self, write: Write<'_>) {
        let invoked = self.elapsed(write.invoked);
        if let Kind::ClosedLoop(closed) = &mut self.kind {
            closed.stalls.sent(Write { invoked, ..write });
        }
    }

    /// Records that a node has acknowledged a write, for a closed loop.
    pub fn observe_ack(&mut self, now: Time, write: Write<'_>, node: NodeId) {
        let (now, invoked) = (self.elapsed(now), self.elapsed(write.invoked));
        if let Kind::ClosedLoop(closed) = &mut self.kind {
            closed.observe_ack(now, Write { invoked, ..write }, node);
        }
    }

    /// Counts the times of the plan from `now`.
    pub fn start(&mut self, now: Time) {
        self.start = now;
    }

    /// Shifts the rest of the plan, and extends the run by as much.
    pub(crate) fn postpone(&mut self, time: Duration) {
        self.start = self.start + time;
        self.postponed += time;
    }

    /// Describes the faults of the plan that were never injected. `seen` and `passed` describe the events and
    /// crash points that did occur.
    pub fn unfired(
        &self,
        time_limit: Duration,
        seen: impl Fn(&ProbeMatch) -> String,
        passed: impl Fn(&Point) -> String,
    ) -> Vec<String> {
        match &self.kind {
            Kind::Script(script) => script.unfired(seen, passed),
            Kind::Recorded(recorded) => recorded.unfired(time_limit),
            Kind::ClosedLoop(_) | Kind::Random(_) => Vec::new(),
        }
    }

    /// Lets random faults begin again at `now`, after all were healed. Returns false for other faults.
    pub fn resume(&mut self, now: Time, unused: FaultId) -> bool {
        let now = self.elapsed(now);
        let Kind::Random(random) = &mut self.kind else { return false };
        random.resume(now, unused);
        random.next_due().is_some()
    }

    /// Heals the `active` random faults at `now`, and begins no fault for `length`. Other faults keep their
    /// times.
    pub(crate) fn suspend(&mut self, now: Time, length: Duration, active: Vec<FaultId>) {
        let now = self.elapsed(now);
        if let Kind::Random(random) = &mut self.kind {
            random.suspend(now, length, active);
        }
    }

    /// Gives a kind of random fault an extra turn.
    pub fn retry(&mut self, kind: rashomon_core::FaultKind) {
        match &mut self.kind {
            Kind::ClosedLoop(closed) => closed.retry(kind),
            Kind::Random(random) => random.retry(kind),
            Kind::Script(_) | Kind::Recorded(_) => {}
        }
    }

    /// The time since the start of the run.
    fn elapsed(&self, now: Time) -> Time {
        Time::ZERO + now.since(self.start)
    }

    /// When the next command is due; `None` if it waits for a probe.
    pub fn next_due(&self) -> Option<Time> {
        let due = match &self.kind {
            Kind::ClosedLoop(closed) => closed.next_due(),
            Kind::Random(random) => random.next_due(),
            Kind::Script(script) => script.next_due(),
            Kind::Recorded(recorded) => recorded.next_due(),
        };
        due.map(|due| self.start + due.since(Time::ZERO))
    }

    /// The commands that are due at `now`, in order.
    pub fn due(&mut self, now: Time, cluster: &Cluster<'_>) -> Vec<FaultCommand> {
        let now = self.elapsed(now);
        match &mut self.kind {
            Kind::ClosedLoop(closed) => closed.due(now, cluster, &mut self.rng),
            Kind::Random(random) => random.due(now, cluster, &mut self.rng),
            Kind::Script(script) => script.due(now, cluster, &mut self.rng),
            Kind::Recorded(recorded) => recorded.due(now),
        }
    }

    /// The search for crash points, if the nemesis has a closed loop.
    pub(crate) fn crash_search(&mut self) -> Option<&mut CrashSearch> {
        if let Kind::ClosedLoop(closed) = &mut self.kind { Some(&mut closed.crashes) } else { None }
    }

    /// The points that faults wait for now.
    pub(crate) fn breakpoints(&self) -> Vec<Breakpoint> {
        match &self.kind {
            Kind::ClosedLoop(closed) => {
                closed.crashes.attempt.iter().map(|attempt| attempt.breakpoint.clone()).collect()
            }
            Kind::Script(script) => script.breakpoints(),
            Kind::Recorded(recorded) => recorded.breakpoint().into_iter().collect(),
            Kind::Random(_) => Vec::new(),
        }
    }

    /// Handles a node that has reached one of the breakpoints.
    pub(crate) fn observe_point(&mut self, now: Time, node: NodeId, point: &Point) {
        let now = self.elapsed(now);
        match &mut self.kind {
            Kind::ClosedLoop(closed) => closed.observe_point(now, node, point, &mut self.rng),
            Kind::Script(script) => script.observe_point(now, node, point),
            Kind::Recorded(recorded) => recorded.end_wait(now),
            Kind::Random(_) => {}
        }
    }

    /// The time by which waits for crash points and recoveries extend the run.
    pub(crate) fn waited(&self, now: Time) -> Duration {
        let for_points = match &self.kind {
            Kind::Script(script) => script.waited(self.elapsed(now)),
            Kind::Recorded(recorded) => recorded.waited(self.elapsed(now)),
            Kind::ClosedLoop(_) | Kind::Random(_) => Duration::ZERO,
        };
        for_points + self.postponed
    }

    /// Reserves an id for a crash in the first start.
    pub(crate) fn take_id(&mut self) -> FaultId {
        let next = match &mut self.kind {
            Kind::ClosedLoop(closed) => &mut closed.next_id,
            Kind::Script(script) => &mut script.next_id,
            Kind::Random(_) | Kind::Recorded(_) => unreachable!("these have no crash without an id"),
        };
        *next += 1;
        FaultId(*next - 1)
    }

    /// Whether a fault may wait for a sync.
    pub fn triggers_on_syncs(&self) -> bool {
        matches!(&self.kind, Kind::Random(random) if random.triggers_on_syncs())
    }

    /// Handles the beginning of a sync.
    pub fn observe_sync(&mut self, now: Time, node: NodeId, sync: SyncBegins) {
        let now = self.elapsed(now);
        if let Kind::Random(random) = &mut self.kind {
            random.observe_sync(now, node, sync, &mut self.rng);
        }
    }

    /// Handles a probe of a node.
    pub fn observe(&mut self, now: Time, node: NodeId, probe: &AnyProbe) {
        let now = self.elapsed(now);
        match &mut self.kind {
            Kind::ClosedLoop(closed) => closed.observe(now, node, probe),
            Kind::Random(random) => random.observe(now, node, probe, &mut self.rng),
            Kind::Recorded(_) => {}
            Kind::Script(script) => script.observe(now, node, probe),
        }
    }
}

#[cfg(test)]
mod tests;
