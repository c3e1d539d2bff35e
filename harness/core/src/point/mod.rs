//! Points: the file operations and messages of a program at which a fault can begin.
//!
//! The world holds a file operation or a message at a [`Breakpoint`], and an ordinary fault follows.

mod armed;
mod file;
mod message;
mod name;
mod trap;

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{FaultKind, Map, NodeId, Value};
pub use armed::ArmedPoints;
pub use file::{CrashPoint, NodePhase};
pub use message::{CallEvent, MessagePoint, MessageRole, SilentConnection};
pub use name::MessageName;
pub use trap::{MessageTrap, Passage};

/// A kind of file operation or message at which a fault can begin.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged, try_from = "Map<String, Value>")]
pub enum Point {
    /// A crash point.
    File(CrashPoint),
    /// A message point.
    Message(MessagePoint),
}

impl Point {
    /// The crash point, if it is one.
    pub fn file(&self) -> Option<&CrashPoint> {
        if let Point::File(point) = self { Some(point) } else { None }
    }

    /// The message point, if it is one.
    pub fn message(&self) -> Option<&MessagePoint> {
        if let Point::Message(point) = self { Some(point) } else { None }
    }

    /// How many matching operations or messages are let through before the fault begins.
    pub fn skip(&self) -> u32 {
        let (Point::File(CrashPoint { skip, .. }) | Point::Message(MessagePoint { skip, .. })) = self;
        *skip
    }

    /// A copy of this point that lets `skip` matching operations or messages through first.
    pub fn skipping(&self, skip: u32) -> Point {
        match self.clone() {
            Point::File(point) => Point::File(CrashPoint { skip, ..point }),
            Point::Message(point) => Point::Message(MessagePoint { skip, ..point }),
        }
    }

    /// Whether a kind of fault can begin at this point.
    pub fn takes(&self, kind: FaultKind) -> bool {
        if self.message().is_some_and(|point| point.role == MessageRole::AfterReply) {
            return kind == FaultKind::Reset;
        }
        kind.takes_crash_point()
            || (kind.is_connection() || kind == FaultKind::Pause) && self.message().is_some()
    }

    /// The words that follow the name of a fault at this point: ``app -> bank at the reply to `charge` ``.
    pub fn place(&self, kind: FaultKind, targets: &str) -> String {
        match self {
            Point::Message(point) if kind.is_connection() => format!("{} at {}", point.ends(), point.label()),
            _ => format!("{targets} at {self}"),
        }
    }

    /// Whether the observed operation or message `seen` matches this point.
    pub fn matches(&self, seen: &Point) -> bool {
        match (self, seen) {
            (Point::File(own), Point::File(seen)) => own.matches(seen),
            (Point::Message(own), Point::Message(seen)) => own.matches(seen),
            _ => false,
        }
    }
}

/// Chooses the variant by its keys, so that an error can name the wrong key.
impl TryFrom<Map<String, Value>> for Point {
    type Error = serde_json::Error;

    fn try_from(fields: Map<String, Value>) -> Result<Point, serde_json::Error> {
        if MessagePoint::KEYS.iter().any(|key| fields.contains_key(*key)) {
            MessagePoint::deserialize(fields).map(Point::Message)
        } else {
            CrashPoint::deserialize(fields).map(Point::File)
        }
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Point::File(point) => point.fmt(f),
            Point::Message(point) => write!(f, "{} ({})", point.label(), point.ends()),
        }
    }
}

/// Asks the world to hold a node when it reaches one of these points, so that a fault can be injected at
/// exactly that moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Breakpoint {
    /// The nodes to hold. If both ends of a connection are listed, a message holds the node that opened the
    /// connection.
    pub nodes: Vec<NodeId>,
    /// The points.
    pub points: Vec<Point>,
    /// If set, only a *turn* reaches a point: a message of one of the nodes, which has sent none of that name
    /// for this long. A turn often shows that a node has taken a new role, such as that of a candidate.
    pub after_silence: Option<Duration>,
}

impl Breakpoint {
    /// A breakpoint that any matching operation or message of these nodes reaches.
    pub fn new(nodes: Vec<NodeId>, points: Vec<Point>) -> Breakpoint {
        Breakpoint { nodes, points, after_silence: None }
    }

    /// The point of this breakpoint that matches the operation or message `seen` of `node`, if there is one.
    pub fn matching(&self, node: NodeId, seen: &Point) -> Option<&Point> {
        let points = self.points.iter().filter(|point| self.nodes.contains(&node) && point.matches(seen));
        points.min_by_key(|point| point.skip())
    }
}
