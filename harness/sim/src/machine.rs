//! A node and the machine that it runs on, across restarts.

use std::collections::{BTreeMap, VecDeque};
use std::ops::AddAssign;

use rashomon_core::erased::{AnyNode, AnyTimer, AnyValue, StateChanges, VisibleEffect};
use rashomon_core::rpc::RpcError;
use rashomon_core::{
    DurationRange, Gate, MonotonicClock, NodeId, Rng, Skew, TRUE_RATE, Time, Timers, WallClock,
};

use crate::disk::Disk;

/// Maximum number of inputs that wait for a paused process. Further ones are dropped, as by a full socket
/// buffer.
const MAX_WAITING: usize = 4096;
/// Maximum number of messages that a node may receive per second without clients. More indicate a message
/// storm.
const MAX_MESSAGES: u64 = 50_000;
/// Each request that a client sends raises the limit [`MAX_MESSAGES`] by this many messages.
const MESSAGES_PER_ATTEMPT: u64 = 20;

/// A message in flight, with the fields of the live world's frame header.
#[derive(Clone, Debug)]
pub(crate) struct Envelope {
    /// The sender.
    pub(crate) from: NodeId,
    /// How often the sender had been started when it sent the message.
    pub(crate) incarnation: u32,
    /// The 0-based sequence number on the link.
    pub(crate) sequence: u64,
    pub(crate) message: AnyValue,
}

/// A client request in flight.
#[derive(Debug)]
pub(crate) struct ClientRequest {
    /// The id by which the node's reply refers to this request.
    pub(crate) ticket: u64,
    /// The parsed request, or the error to reply with.
    pub(crate) request: Result<AnyValue, RpcError>,
}

/// An input that waits until a paused process continues.
#[derive(Debug)]
pub(crate) enum Input {
    /// The process has started.
    Boot,
    /// A message arrived.
    Message(Envelope),
    /// A request arrived.
    Request(ClientRequest),
    /// A sync ended, and this many records are durable.
    Synced(u64),
}

/// The process of a node.
pub(crate) enum ProcessState {
    /// Serving, unless paused.
    Running(Box<dyn AnyNode>),
    /// A process of a program, which gets its first turn at the time `begins`.
    Program { begins: Time, is_ready: bool },
    /// Not serving yet.
    Starting,
    /// Killed by a fault.
    Killed,
    /// Exited by itself for this reason, and stays down.
    Crashed(String),
}

/// Counters of a node and its disk, summed over the node's restarts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeCounters {
    /// Inputs that the state machine handled: starts, messages, timers and requests.
    pub steps: u64,
    /// Messages that reached the state machine.
    pub received: u64,
    /// Messages that were damaged on the way and dropped because of their checksum.
    pub damaged: u64,
    /// Messages from before a restart of their sender that arrived after a message from its new process.
    pub stale: u64,
    /// Messages and requests that were addressed to the node while it was dead or paused.
    pub missed: u64,
    /// Messages dropped because too many were waiting.
    pub overflowed: u64,
    /// Records written.
    pub records: u64,
    /// Syncs.
    pub syncs: u64,
    /// Syncs that a slow disk delayed.
    pub slow_syncs: u64,
}

impl AddAssign for NodeCounters {
    fn add_assign(&mut self, other: NodeCounters) {
        self.steps += other.steps;
        self.received += other.received;
        self.damaged += other.damaged;
        self.stale += other.stale;
        self.missed += other.missed;
        self.overflowed += other.overflowed;
        self.records += other.records;
        self.syncs += other.syncs;
        self.slow_syncs += other.slow_syncs;
    }
}

/// A node, its process and its machine.
pub(crate) struct Machine {
    pub(crate) node: NodeId,
    /// Number of times the process was started.
    pub(crate) incarnation: u32,
    pub(crate) process: ProcessState,
    pub(crate) changes: StateChanges,
    /// Whether a fault pauses the process.
    pub(crate) paused: bool,
    /// Whether a fault made the process unavailable. Only then do messages and requests count as missed.
    pub(crate) absent: bool,
    /// Inputs that arrived while the process was paused.
    pub(crate) waiting: VecDeque<Input>,
    /// The requests that the current process has not answered, by ticket, with the time of their arrival.
    pub(crate) unanswered: BTreeMap<u64, (Time, AnyValue)>,
    /// The random number generator of the current process.
    pub(crate) rng: Rng,
    /// The wall clock of its machine.
    pub(crate) wall: WallClock,
    /// The clock that timers follow.
    pub(crate) monotonic: MonotonicClock,
    pub(crate) timers: Timers<AnyTimer>,
    /// The time of the queued wake-up event for the timers.
    wake_up: Option<Time>,
    /// Holds messages, replies and probes back until the records that were written before them are durable.
    pub(crate) gate: Gate<VisibleEffect>,
    pub(crate) disk: Disk<AnyValue>,
    /// The delay that a slow-disk fault adds to each sync.
    pub(crate) disk_delay: Option<DurationRange>,
    /// The factor by which the node's work is slowed.
    pub(crate) slowdown: u8,
    /// Number of records that will be durable when the current sync ends.
    pub(crate) syncing: u64,
    /// For each sender, the highest incarnation (number of starts) in the messages that this process has
    /// received.
    pub(crate) incarnations: Vec<u32>,
    pub(crate) counters: NodeCounters,
    last_steps: StepCount,
    last_messages: MessageCount,
}

/// The steps of a node within one millisecond. Too many steps show an endless loop.
#[derive(Debug, Default)]
struct StepCount {
    millisecond: u64,
    steps: u32,
}

/// The messages to a node within one second. Too many messages show a message storm.
#[derive(Debug, Default)]
struct MessageCount {
    second: u64,
    messages: u64,
    /// The number of client attempts before the first of these messages.
    earlier_attempts: u64,
}

impl Machine {
    /// A machine in a cluster of `nodes`, on which no process was ever started.
    pub(crate) fn new(node: NodeId, nodes: usize, rng: Rng) -> Machine {
        Machine {
            node,
            incarnation: 0,
            process: ProcessState::Killed,
            changes: StateChanges::default(),
            paused: false,
            absent: false,
            waiting: VecDeque::new(),
            unanswered: BTreeMap::new(),
            rng,
            wall: WallClock::default(),
            monotonic: MonotonicClock::new(Time::ZERO, TRUE_RATE),
            timers: Timers::default(),
            wake_up: None,
            gate: Gate::default(),
            disk: Disk::new(),
            disk_delay: None,
            slowdown: 1,
            syncing: 0,
            incarnations: vec![0; nodes],
            counters: NodeCounters::default(),
            last_steps: StepCount::default(),
            last_messages: MessageCount::default(),
        }
    }

    /// Whether there is a process.
    pub(crate) fn is_alive(&self) -> bool {
        match self.process {
            ProcessState::Running(_) | ProcessState::Program { .. } | ProcessState::Starting => true,
            ProcessState::Killed | ProcessState::Crashed(_) => false,
        }
    }

    /// Whether there is a process that has started, even if it is paused.
    pub(crate) fn has_started(&self) -> bool {
        match self.process {
            ProcessState::Running(_) => true,
            ProcessState::Program { is_ready, .. } => is_ready,
            ProcessState::Starting | ProcessState::Killed | ProcessState::Crashed(_) => false,
        }
    }

    /// Whether there is a process of a program. Its pipe takes input even while it starts or is paused.
    pub(crate) fn runs_program(&self) -> bool {
        matches!(self.process, ProcessState::Program { .. })
    }

    /// Why the node does not serve; `None` if it does.
    pub(crate) fn problem(&self) -> Option<String> {
        match &self.process {
            ProcessState::Killed => Some("is not running".to_owned()),
            ProcessState::Crashed(reason) => Some(reason.clone()),
            _ if self.paused => Some("is paused".to_owned()),
            _ => (!self.has_started()).then(|| "is not ready".to_owned()),
        }
    }

    /// Buffers an input until the process resumes. Returns false if the buffer is full.
    pub(crate) fn keep(&mut self, input: Input) -> bool {
        let fits = match input {
            Input::Message(_) | Input::Request(_) => self.waiting.len() < MAX_WAITING,
            // These inputs are never dropped, because at most one of each can be waiting.
            Input::Boot | Input::Synced(_) => true,
        };
        if fits {
            self.waiting.push_back(input);
        }
        fits
    }

    /// Discards the in-memory state of the process.
    pub(crate) fn clear(&mut self) {
        self.timers = Timers::default();
        self.changes = StateChanges::default();
        self.wake_up = None;
        self.gate = Gate::default();
        self.incarnations.fill(0);
        self.waiting.clear();
        self.unanswered.clear();
        // A pause ends with the process.
        self.paused = false;
    }

    /// Whether the event queue needs a new wake-up for a timer that is due at `at`, because no wake-up is
    /// scheduled by then. If so, the caller must add the event.
    pub(crate) fn needs_wake_up(&mut self, at: Time) -> bool {
        let needed = self.wake_up.is_none_or(|earlier| at < earlier);
        if needed {
            self.wake_up = Some(at);
        }
        needed
    }

    /// Whether the wake-up event at `now` is still current. An earlier wake-up may have replaced it.
    pub(crate) fn expects_wake_up(&mut self, now: Time) -> bool {
        let expected = self.wake_up == Some(now);
        if expected {
            self.wake_up = None;
        }
        expected
    }

    /// Sets the clock skews, which changes when pending timers are due in world time.
    pub(crate) fn set_clock(&mut self, now: Time, skews: Vec<Skew>) {
        self.wall.set(now, skews);
        self.monotonic.set_rate(now, self.wall.rate());
        self.wake_up = None;
    }

    /// Counts a message. `attempts` is the total of client attempts so far. Returns false if there are far
    /// more messages in this second than timers and clients can cause.
    pub(crate) fn count_message(&mut self, now: Time, attempts: u64) -> bool {
        const SECOND: u64 = 1_000_000_000;
        let MessageCount { second, messages, earlier_attempts } = &mut self.last_messages;
        if *second != now.0 / SECOND {
            *second = now.0 / SECOND;
            *messages = 0;
            *earlier_attempts = attempts;
        }
        *messages += 1;
        self.counters.received += 1;
        *messages <= MAX_MESSAGES + MESSAGES_PER_ATTEMPT * (attempts - *earlier_attempts)
    }

    /// Counts a step. Returns false if there are more than `limit` in this millisecond.
    pub(crate) fn count_step(&mut self, now: Time, limit: u32) -> bool {
        const MILLISECOND: u64 = 1_000_000;
        let millisecond = now.0 / MILLISECOND;
        if self.last_steps.millisecond != millisecond {
            self.last_steps = StepCount { millisecond, steps: 0 };
        }
        self.last_steps.steps += 1;
        self.counters.steps += 1;
        self.last_steps.steps <= limit
    }
}
