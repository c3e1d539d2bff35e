//! Decides which faults are injected when.
//!
//! A [`FaultScheduler`] does not know the world. It gets [`Observation`]s and the time, and returns
//! [`FaultCommand`]s, which the interpreter carries out. So its decisions can be tested without a process.
//! Behind it is one of four strategies: a timer, a script, a recording, or the adaptive nemesis.
//!
//! The modules in this folder use these terms:
//!
//! - A *trial* is one named step of a test: faults, their healing, and a recovery check.
//! - An *episode* is a trial with dozens of faults, between which the system gets no time to recover.
//! - A *search* is the series of runs that `rashomon explore` makes.
//! - A *point* is a class of file operations (a *crash point*) or of messages (a *message point*). A
//!   *breakpoint* holds the next such operation or message, so that a fault can happen exactly there.
//! - An *action* is a fault that stands for an operator's work: a change of membership, a rolling upgrade, or
//!   a custom fault from the system file.
//! - A *probe* is a trace event that a node emits, for example when it becomes the leader.

pub mod config;

mod checklist;
mod bag;
mod choices;
mod adaptive;
mod crashes;
mod episodes;
mod executor;
mod minority;
mod names;
mod outage;
mod patterns;
mod random;
mod recorded;
mod rounds;
mod script;
mod failover;
mod states;
mod step;
mod strategy;
mod trials;
mod triggers;

use std::time::Duration;

use random::RandomFaults;
pub use random::{REACTION, up_to};
use rashomon_core::{ActiveClock, Breakpoint, Cluster, Disruption, Fault, FaultId, Rng, Roles, Time};

use adaptive::AdaptiveNemesis;
pub use adaptive::{NewTrial, Timeouts};
use config::{MaxDown, Nemesis, Pacing, PlannedTime, TIME_TOLERANCE};
pub use crashes::CrashSearch;
pub use crashes::{Attempt, Moment, planned};
pub use executor::Reached;
pub use failover::Write;
pub use minority::leaves_majority;
pub use outage::hit;
use recorded::RecordedFaults;
use script::ScriptedFaults;
use strategy::Strategy;
pub use strategy::{Demand, Observation, Seen, TrialReport, TrialState};
pub use trials::selectable_trials;

/// The longest time by which a run is extended while a scripted or recorded fault waits for its point.
const POINT_WAIT: Duration = Duration::from_secs(10);
/// Polling interval of a scripted or recorded fault that waits for a leader.
const LEADER_POLL: Duration = Duration::from_millis(10);

/// A command for the interpreter.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "commands are few, and are carried out at once")]
pub enum FaultCommand {
    /// Inject a fault.
    Inject {
        /// The id of the fault.
        id: FaultId,
        /// The fault as the plan describes it, before its target is resolved to nodes.
        fault: Fault,
        /// The nodes and links that it targets.
        disruption: Disruption,
    },
    /// Record that the fault found no target.
    Skip {
        /// The id of the fault.
        id: FaultId,
        /// The fault as the plan describes it.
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
    strategy: Box<dyn Strategy>,
    /// How many nodes the faults may make unavailable at once.
    pub max_down: MaxDown,
    /// The clock of the plan's times. By default, it is the wall clock.
    clock: ActiveClock,
    /// Measures the stalls that `clock` counts.
    stalls: ActiveClock,
    /// When the latest command was due, or the plan was last postponed after one.
    latest_step: Option<Time>,
    /// The time from which the plan's times count. It is not zero, since a program may need seconds to start.
    start: Time,
    /// How far the plan was postponed. `start` includes this time.
    postponed: Duration,
}

impl FaultScheduler {
    /// A nemesis that follows the plan of a run of this length.
    ///
    /// # Panics
    ///
    /// If the plan has the adaptive nemesis, which needs [`Self::observing`].
    pub fn new(nemesis: &Nemesis, time_limit: Duration, rng: Rng) -> FaultScheduler {
        let strategy: Box<dyn Strategy> = match nemesis {
            Nemesis::Random(random) => {
                let Pacing::Timed(timed) = random.pacing else {
                    panic!("the adaptive nemesis needs the roles")
                };
                Box::new(RandomFaults::new(random, timed, time_limit))
            }
            Nemesis::Script(script) => Box::new(ScriptedFaults::new(script)),
            Nemesis::Recorded(faults) => Box::new(RecordedFaults::new(faults)),
        };
        FaultScheduler::with(strategy, nemesis, rng)
    }

    /// Like [`Self::new`], but also supports a plan with the adaptive nemesis.
    pub fn observing(nemesis: &Nemesis, roles: &Roles, timeouts: Timeouts, mut rng: Rng) -> FaultScheduler {
        let Some((random, options)) = nemesis.random().zip(nemesis.adaptive()) else {
            return FaultScheduler::new(nemesis, timeouts.run, rng);
        };
        let adaptive = AdaptiveNemesis::new(random, options, roles, timeouts, &mut rng);
        FaultScheduler::with(Box::new(adaptive), nemesis, rng)
    }

    fn with(strategy: Box<dyn Strategy>, nemesis: &Nemesis, rng: Rng) -> FaultScheduler {
        let max_down = nemesis.random().map_or(MaxDown::All, |random| random.max_down);
        FaultScheduler {
            rng,
            strategy,
            max_down,
            clock: ActiveClock::default(),
            stalls: ActiveClock::default(),
            latest_step: None,
            start: Time::ZERO,
            postponed: Duration::ZERO,
        }
    }

    /// Leaves the stalls of this clock out of the plan's times.
    pub fn with_clock(self, clock: ActiveClock) -> FaultScheduler {
        FaultScheduler { clock, ..self }
    }

    /// Keeps the plan on the wall clock, but lets a fault wait for the time in which this clock stood still.
    pub fn with_stalls(self, stalls: ActiveClock) -> FaultScheduler {
        FaultScheduler { stalls, ..self }
    }

    /// Counts the times of the plan from `now`.
    pub fn start(&mut self, now: Time) {
        self.start = now;
    }

    /// If a command is overdue, shifts the rest of the plan so that it is due `now`, and extends the run by
    /// as much.
    pub fn postpone(&mut self, now: Time) {
        if let Some(due) = self.next_due() {
            self.postpone_by(self.clock.active(due..now), now);
        }
    }

    /// Postpones the rest of a script or a recording if its next step is late. Otherwise the later steps
    /// would catch up, so a fault would be too short, or the next would come before the system could recover.
    ///
    /// For the same reason, a fault waits for the time since the previous step in which nothing ran at all.
    fn keep_intervals(&mut self, now: Time) {
        let elapsed = self.elapsed(now);
        let Some(step) = self.strategy.next_step().filter(|step| step.at <= elapsed) else { return };
        let mut time = elapsed.since(step.at);
        if step.injects
            && let Some(since) = self.latest_step
        {
            let stalls = self.stalls.stalls();
            let freezes = stalls.within(since..now).filter(|stall| stall.is_long());
            time = time.max(freezes.map(|stall| stall.until.min(now).since(stall.from.max(since))).sum());
        }
        if time > TIME_TOLERANCE {
            self.postpone_by(time, now);
            self.latest_step = self.latest_step.and(Some(now));
        }
    }

    fn postpone_by(&mut self, time: Duration, now: Time) {
        self.start = self.clock.deadline(self.start, time).time();
        self.postponed += time;
        self.observe(now, Observation::Postponed(time));
    }

    /// The time since the start of the plan.
    fn elapsed(&self, now: Time) -> Time {
        self.clock.active(self.start..now).into()
    }

    /// Handles something that has happened at `now`.
    pub fn observe(&mut self, now: Time, mut observation: Observation<'_>) {
        if let Observation::Progress(invoked)
        | Observation::Sent(Write { invoked, .. })
        | Observation::Acknowledged(_, Write { invoked, .. }) = &mut observation
        {
            *invoked = self.elapsed(*invoked);
        }
        self.strategy.observe(self.elapsed(now), observation, &mut self.rng);
    }

    /// When the next command is due; `None` if it waits for a probe.
    pub fn next_due(&self) -> Option<Time> {
        self.strategy.next_due().map(|due| self.clock.deadline(self.start, due.since(Time::ZERO)).time())
    }

    /// The commands that are due at `now`, in order.
    pub fn due(&mut self, now: Time, cluster: &Cluster<'_>) -> Vec<FaultCommand> {
        self.keep_intervals(now);
        let commands = self.strategy.due(self.elapsed(now), cluster, &mut self.rng);
        if !commands.is_empty() {
            self.latest_step = Some(now);
        }
        commands
    }

    /// The points that faults wait for now.
    pub fn breakpoints(&self) -> Vec<Breakpoint> {
        self.strategy.breakpoints()
    }

    /// The time by which waits for crash points and recoveries extend the run.
    pub fn waited(&self, now: Time) -> Duration {
        self.strategy.waited(self.elapsed(now)) + self.postponed
    }

    /// Reserves an id for a crash that the interpreter injects while the nodes start for the first time.
    pub fn take_id(&mut self) -> FaultId {
        self.strategy.take_id().expect("a recorded crash has its id")
    }

    /// Describes the faults of the plan that were never injected.
    pub fn unfired(&self, seen: &Seen<'_>) -> Vec<String> {
        self.strategy.unfired(seen)
    }

    /// The times that a script or a recording gives the faults which were injected so far.
    pub fn planned_times(&self) -> &[(FaultId, PlannedTime)] {
        self.strategy.planned_times()
    }

    /// Describes the recorded faults that could not treat the leader as they had in their own run.
    pub fn deviations(&self) -> &[String] {
        self.strategy.deviations()
    }

    /// Whether faults wait for the successor of a dead leader, and must not mistake an earlier leader for it.
    pub fn awaits_new_leaders(&self) -> bool {
        self.strategy.awaits_new_leaders()
    }

    /// Whether the nemesis groups its faults into trials.
    pub fn has_trials(&self) -> bool {
        self.strategy.trial_state().is_some()
    }

    /// Whether the nemesis has trials, and they are in this state.
    pub fn is(&self, state: TrialState) -> bool {
        self.strategy.trial_state() == Some(state)
    }

    /// The results of the trials so far. The report is empty if the nemesis has no trials.
    pub fn trial_report(&self) -> TrialReport {
        self.strategy.trial_report()
    }

    /// The trial that has begun since the last call.
    pub fn take_new_trial(&mut self) -> Option<NewTrial> {
        self.strategy.take_new_trial()
    }

    /// Drops all further trials. Returns false if they were already over, or if the nemesis has none.
    pub fn end_trials(&mut self) -> bool {
        let was_running = self.has_trials() && !self.is(TrialState::Done);
        self.observe(self.start, Observation::TrialsCancelled);
        was_running
    }

    /// The search for crash points, if the nemesis has one.
    pub fn crash_search(&mut self) -> Option<&mut CrashSearch> {
        self.strategy.crash_search()
    }

    /// Resumes random faults on a timer at `now`, after all faults were healed. Returns false if the plan has
    /// no such faults.
    pub fn resume(&mut self, now: Time, unused: FaultId) -> bool {
        self.strategy.resume(self.elapsed(now), unused)
    }

    /// What the current trial needs from the clients.
    pub fn demand(&self) -> Demand {
        self.strategy.demand()
    }

    /// Whether a fault may wait for a sync.
    pub fn triggers_on_syncs(&self) -> bool {
        self.strategy.triggers_on_syncs()
    }
}

#[cfg(test)]
mod tests;
