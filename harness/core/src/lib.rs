//! The vocabulary of Rashomon.
//!
//! All other crates use these types: what a client did ([`Op`], [`History`]), what a node is ([`Node`],
//! [`Protocol`], [`System`]), what can go wrong ([`Fault`], [`switch`]), what happens next ([`Generator`]),
//! where it happens ([`World`]), and the result of a check ([`Verdict`]).
//!
//! Invariant: nothing in this crate reads a clock, opens a socket or a file, or starts a thread. Time is an
//! argument, and all random numbers descend from the run's [`Seed`]. So the same code works with real
//! processes and in virtual time.
//!
//! Only the items that the crate `rashomon` re-exports are stable. Their members that only our own crates
//! need are marked `#[doc(hidden)]`.

mod id;
mod seed;
mod time;
mod stalls;
mod share;
mod percentile;
mod small;

mod clock;
mod op;

pub mod format;
pub mod history;
mod labels;
mod origin;
mod verdict;

pub mod figure;

pub mod json;
pub mod shell;
pub mod text;

pub mod rpc;

pub mod client;
mod membership;
mod probe;

mod assertion;
mod invariant;
mod protocol;
mod role;
mod names;
mod scenario;
mod state_view;
mod system;

pub mod erased;
mod gate;
mod links;
mod timers;

pub mod switch;

mod point;
mod fault;

pub mod generator;
pub mod recovery;
mod machine;
mod trace;
mod world;

mod backtrace;
mod errors;
mod excerpt;
mod exit;
mod inert;
mod panic;
mod parse_error;
mod plain;
#[cfg(feature = "schema")]
mod schema;
mod suggestion;

mod fault_record;

/// The version of `rand` that [`Rng`] belongs to.
pub use rand;
pub use serde_json::{Map, Value};

pub use assertion::{Assertion, AssertionKind, AssertionStatus};
pub use backtrace::{HARNESS_LOG_PREFIX, is_backtrace};
pub use client::{Fallback, Outcome, Reason, ReasonKind};
pub use clock::{MonotonicClock, Skew, SkewError, TRUE_RATE, WallClock};
pub use erased::AnySystem;
pub use errors::{ErrorCount, ErrorTally};
pub use excerpt::excerpt;
pub use exit::{JobsDone, ProcessExit};
pub use fault::{
    Cluster, Counter, Counts, DataLoss, Direction, Disruption, Downtime, Family, Fault, FaultKind, FaultName,
    FaultSpec, HeldCall, Impact, Interruption, Need, Reconfiguration, SearchGroup, Shape, Share, Target,
    ToleranceRule, ToleranceSpec,
};
pub use fault_record::{FaultActions, FaultRecord, Killed};
pub use gate::Gate;
pub use generator::{Generator, Next};
pub use history::{History, HistoryError};
pub use id::{FaultId, Link, NodeId, Process, RunId};
pub use inert::{inert, is_control};
pub use invariant::{Invariant, Violation};
#[doc(hidden)]
pub use labels::Labels;
pub use links::{Links, is_transport};
pub use machine::{DiskKind, FabricKind, Shown};
pub use membership::MembershipChange;
pub use names::NodeNames;
pub use op::{Kind, Op, Phase};
pub use origin::Origin;
pub use panic::panic_message;
pub use parse_error::ParseError;
pub use percentile::{median, percentile};
pub use plain::{plain, plain_debug, variant_name};
pub use point::{
    ArmedPoints, Breakpoint, CallEvent, CrashPoint, MessageName, MessagePoint, MessageRole, MessageTrap,
    NodePhase, Passage, Point, SilentConnection,
};
pub use probe::{AnyProbe, Probe, ProbeKind, ProbeRecord};
pub use protocol::{Context, Effect, Node, Protocol, Ticket};
pub use role::{Role, RoleInfo, Roles, Serves, Wipes};
pub use scenario::{CustomScenario, Recovery, Scenario, ScenarioStep};
pub use seed::{Rng, Seed};
pub use small::{Gather, OrderBy, SmallMap, SmallSet};
pub use stalls::{ActiveClock, Deadline, Stall, StallSource, Stalls};
pub use state_view::{Lane, LaneState, Lanes, RecordedView, StateView};
pub use suggestion::{closest_name, unknown, unknown_of};
pub use system::{
    AllowedBehaviour, BootError, BugInfo, FoundIn, KnownFlaw, OptionInfo, RuledOut, RulesOut, Setup, System,
    SystemInfo, Tolerance, Tolerates, Unit,
};
pub use time::{DurationRange, Time};
pub use timers::Timers;
pub use trace::{AnswerKind, EndCause, Trace, TraceEvent};
pub use verdict::{Anomaly, Cause, Class, Problem, Validity, Verdict};
pub use world::{
    Background, Breakpoints, Call, ClientConnection, Connections, Diagnostics, Event, Exchange, Inspection,
    Instrumentation, Supervision, SyncBegins, TestCommand, TestFailure, Usage, UserTests, World, WorldError,
};
