//! The content of the diagram: lanes, arrows, marks and bars.

use std::fmt;

use rashomon_core::{NodeId, Time};

use super::repeats::SteadyPeriod;
use crate::text::describe;

/// A vertical line of the diagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lane {
    Client(u64),
    Node(NodeId),
}

impl fmt::Display for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Lane::Client(process) => write!(f, "client {process}"),
            Lane::Node(node) => node.fmt(f),
        }
    }
}

/// How a message ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// Delivered at this time.
    Received(Time),
    /// Arrives at this time but is not delivered, for example because the receiver is down.
    Undelivered(Time),
    /// Dropped by the network, or the connection is refused.
    Dropped,
    /// Arrives after the end of the diagram.
    Later,
}

/// A message between nodes, or a request or reply between a client and a node.
#[derive(Debug)]
pub(super) struct Arrow {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) at: Time,
    pub(super) end: End,
    pub(super) class: &'static str,
    /// The label, which is truncated to fit.
    pub(super) text: String,
    pub(super) tip: String,
}

/// The meaning of a mark on a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MarkKind {
    /// A timer fired.
    Timer,
    /// Records became durable.
    Durable,
    /// A probe (an event that a node reports) of a kind so frequent that it is drawn only as a dot.
    Dot,
    /// Nodes refused the requests of a client, which sent them again.
    Refused,
    /// A process started or continued.
    Up,
    /// A process ended or was paused.
    Down(Stop),
    /// A node emitted a probe.
    Report,
    /// A probe of a kind that is too frequent for the list of steps.
    FrequentReport,
    /// The probe that shows the anomaly.
    Anomaly,
}

/// Why a process has stopped running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Killed,
    PowerFailed,
    Crashed,
    Paused,
}

impl Stop {
    /// The label in the diagram.
    pub(super) fn label(self) -> &'static str {
        match self {
            Stop::Killed => "killed",
            Stop::PowerFailed => "power failed",
            Stop::Crashed => "crashes",
            Stop::Paused => "paused",
        }
    }

    /// The words that follow the name of the node in the list of steps.
    pub(super) fn verb(self) -> &'static str {
        match self {
            Stop::Killed => "is killed",
            Stop::PowerFailed => "loses power",
            Stop::Crashed => "crashes",
            Stop::Paused => "is paused",
        }
    }
}

/// An event on one lane.
#[derive(Debug)]
pub(super) struct Mark {
    pub(super) lane: usize,
    pub(super) at: Time,
    pub(super) kind: MarkKind,
    pub(super) text: String,
    pub(super) tip: String,
}

/// A part of a lane during which the process is down or paused.
#[derive(Debug)]
pub(super) struct Downtime {
    pub(super) lane: usize,
    /// The index of the mark at which the downtime begins; `None` if it begins before the diagram.
    pub(super) from: Option<usize>,
    pub(super) to: Option<usize>,
    pub(super) class: &'static str,
}

/// An operation of a client.
#[derive(Debug)]
pub(super) struct Bar {
    /// The index of its invocation.
    pub(super) index: u64,
    pub(super) lane: usize,
    pub(super) from: Time,
    pub(super) to: Option<Time>,
    pub(super) class: &'static str,
    pub(super) is_impossible: bool,
    /// Whether the operation is part of the anomaly.
    pub(super) is_core: bool,
    /// The key of the operation as a phrase, such as ` on job 19`; empty without a key.
    pub(super) on_key: String,
    pub(super) action: String,
    pub(super) result: String,
    pub(super) tip: String,
}

/// A horizontal line across all lanes: a fault begins or ends, or the anomaly shows.
#[derive(Debug)]
pub(super) struct Line {
    pub(super) at: Time,
    pub(super) class: &'static str,
    pub(super) text: String,
    /// The HTML anchor for links.
    pub(super) anchor: Option<String>,
}

/// The active period of a fault, given by the lines at its ends; `None` where an end is outside the diagram.
#[derive(Debug)]
pub(super) struct Band {
    pub(super) from: Option<usize>,
    pub(super) to: Option<usize>,
    pub(super) class: &'static str,
    pub(super) text: String,
}

/// Everything that is drawn.
#[derive(Debug)]
pub(super) struct Diagram {
    pub(super) lanes: Vec<Lane>,
    /// The role of each lane's node, where nodes have different roles.
    pub(super) roles: Vec<Option<String>>,
    pub(super) start: Time,
    pub(super) end: Time,
    pub(super) arrows: Vec<Arrow>,
    pub(super) marks: Vec<Mark>,
    pub(super) downtimes: Vec<Downtime>,
    pub(super) bars: Vec<Bar>,
    pub(super) lines: Vec<Line>,
    pub(super) bands: Vec<Band>,
    pub(super) steady: Vec<SteadyPeriod>,
    /// Notes about omitted content.
    pub(super) left_out: Vec<String>,
}

impl Diagram {
    pub(super) fn lane(&self, lane: Lane) -> Option<usize> {
        self.lanes.iter().position(|known| *known == lane)
    }

    /// Adds a mark, if its lane is drawn. Timers that fire at the same time share a mark.
    pub(super) fn mark(&mut self, lane: Lane, at: Time, kind: MarkKind, text: &str, tip: String) {
        let Some(lane) = self.lane(lane) else { return };
        match self.marks.iter_mut().rfind(|mark| mark.lane == lane) {
            Some(last) if kind == MarkKind::Timer && last.kind == kind && last.at == at => {
                last.tip = format!("{}\n{tip}", last.tip);
            }
            _ => self.marks.push(Mark { lane, at, kind, text: describe::clean(text, 40), tip }),
        }
    }
}

/// A time to the microsecond.
pub(super) fn precise(time: Time) -> String {
    format!("{:.6} s", time.as_secs_f64())
}

/// A time as the margin of the diagram shows it.
pub(super) fn milliseconds(time: Time) -> String {
    format!("{:.2} ms", time.as_secs_f64() * 1e3)
}
