//! What clients and other threads report to the world.

use rashomon_core::client::{Outcome, Reason};
use rashomon_core::{NodeId, Point, ProbeRecord, Time};
pub use rashomon_user_text::beginning;
use tokio::sync::mpsc::Sender;

use crate::control::{ProbeLine, Report};

/// The sending end of the world's only channel.
///
/// The channel is bounded. If the world does not keep up, the nodes slow down and the memory does not fill
/// up.
pub type Notices = Sender<Notice>;

/// A message from a client or a background thread to the world.
#[derive(Debug)]
pub enum Notice {
    /// The call of this client process has ended. The last field is an error of an earlier attempt that a
    /// retry has hidden, if there was one.
    Completion(u64, Outcome, Option<Reason>),
    /// A node wrote a line to its standard output.
    Output {
        /// The node.
        node: NodeId,
        /// Which start of the node the line comes from, counted from 1.
        incarnation: u32,
        /// The line.
        line: OutputLine,
    },
    /// A message of this node, or for it, is lost because of a limit. The text names that limit.
    BeyondLimit(NodeId, String),
    /// A process of this node ended.
    Exit(NodeId),
    /// A node of a program has gained (`true`) or lost (`false`) leadership. The number says which start of
    /// the node this is about.
    Leads(NodeId, u32, bool),
    /// The health check of a node that began at this time has ended.
    Health(NodeId, Time, Result<(), Reason>),
    /// A line in the log of a program matches one of its `events`, or its SDK has sent an event.
    Event(NodeId, ProbeRecord),
    /// The FUSE disk of a node has got a sync.
    Sync {
        /// The node.
        node: NodeId,
        /// Whether a fault delays the sync.
        is_slow: bool,
        /// Whether a fault makes the sync fail.
        fails: bool,
    },
    /// A file operation or a message of this node is held at a breakpoint.
    Held(NodeId, Box<Point>),
    /// A program has violated this assertion.
    Assertion(NodeId, String),
}

/// A line that a node wrote to its standard output.
#[derive(Debug)]
pub enum OutputLine {
    /// A trace event of the state machine, with its time as a reading of `CLOCK_MONOTONIC`.
    Probe(u64, ProbeRecord),
    /// A control message, such as the report that the node is ready.
    Report(Report),
    /// Neither a probe, a report nor a message. The text has the beginning of the line.
    Invalid(String),
}

impl OutputLine {
    /// Parses a line.
    pub(crate) fn parse(line: &[u8]) -> OutputLine {
        serde_json::from_slice(line)
            .map(|ProbeLine { at, record }| OutputLine::Probe(at, record))
            .or_else(|_| serde_json::from_slice(line).map(OutputLine::Report))
            .unwrap_or_else(|_| OutputLine::Invalid(beginning(line)))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use random_lines::lines;

    #[test]
    fn a_line_is_a_probe_or_a_report_or_invalid() {
        assert!(matches!(
            OutputLine::parse(br#"{"at":5,"record":{"probe":"leader","at":3}}"#),
            OutputLine::Probe(5, probe) if probe == ProbeRecord::new("leader").with("at", 3)
        ));
        let ready = OutputLine::parse(br#"{"report":"ready"}"#);
        assert!(matches!(ready, OutputLine::Report(Report::Ready)));
        for line in [&b"hello"[..], b"[]", br#"{"probe":"x"}"#, br#"{"report":"y"}"#, b"\xff\xfe"] {
            assert!(matches!(OutputLine::parse(line), OutputLine::Invalid(_)));
        }
    }

    proptest! {
        #[test]
        fn no_line_panics(line in lines(&["at", "record", "probe", "report", "dropped"])) {
            if let OutputLine::Probe(at, _) = OutputLine::parse(&line) {
                let field = format!("\"at\":{at}");
                prop_assert!(String::from_utf8_lossy(&line).contains(&field));
            }
        }
    }
}
