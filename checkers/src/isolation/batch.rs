//! Batches of parsed events, between the parser and the checker's data structures.

use rashomon_core::{Kind, Op, Process, Value};

use super::micro_ops::{Argument, Interner, MicroOp, MicroOps, ObjectKind, Renumbering, Verb};
use super::parser::Parser;
use crate::scan::{self, Notation};
use crate::{EventBatch, EventSink, ParsedEvent};

/// A consecutive range of client events, with the reads and writes (*micro-ops*) of their transactions.
///
/// Several batches are filled in parallel, so each interns keys and values by itself: see
/// [`Batch::renumber`].
#[derive(Debug)]
pub(super) struct Batch {
    parser: Parser,
    /// Maps the ids of the parser's interner to the ids of the whole history.
    renumbering: Renumbering,
    list: Vec<Event>,
    /// The operation names (`f`) of the events. Consecutive events with the same name share an entry.
    names: Vec<String>,
    /// Whether an event could not be understood. The micro-ops of later events do not matter then.
    has_error: bool,
}

/// Clearing a batch also resets its interner if it has more entries than this, since they may not recur.
const MAX_NAMES: usize = 512;

/// One event of a batch.
#[derive(Debug)]
pub(super) struct Event {
    /// The line of the file that it comes from.
    pub(super) line: usize,
    pub(super) index: u64,
    pub(super) kind: Kind,
    pub(super) process: u64,
    /// The index of its `f` in `names`.
    f: usize,
    /// The index after the event's last micro-op in the batch. Its micro-ops start where those of the
    /// previous event end.
    end: usize,
    /// Why its micro-ops could not be understood.
    pub(super) error: Option<String>,
}

impl Batch {
    /// An empty batch.
    pub(super) fn new(objects: ObjectKind) -> Batch {
        Batch {
            parser: Parser::new(objects),
            renumbering: Renumbering::default(),
            list: Vec::new(),
            names: Vec::new(),
            has_error: false,
        }
    }

    /// Each batch numbers its keys and values independently. This replaces those numbers by the ones that
    /// `interner` uses for the whole history.
    pub(super) fn renumber(&mut self, interner: &mut Interner) {
        self.renumbering.update(&self.parser.interner, interner);
        self.renumbering.apply(&mut self.parser.micro_ops);
        if let Some(initial) = interner.initial {
            self.begin_with(initial, interner.value(&Value::Null));
        }
    }

    /// Treats a read of `initial` as a read of the unwritten state. Null becomes a value that no transaction
    /// wrote.
    fn begin_with(&mut self, initial: u32, null: u32) {
        let mut next = 0;
        for event in &mut self.list {
            let start = std::mem::replace(&mut next, event.end);
            for MicroOp { verb, argument, .. } in &mut self.parser.micro_ops.list[start..next] {
                match (*verb, *argument) {
                    (Verb::Read, Argument::Nothing) if event.kind == Kind::Ok => {
                        *argument = Argument::Value(null);
                    }
                    (Verb::Read, Argument::Value(value)) if value == initial => *argument = Argument::Nothing,
                    (_, Argument::Value(value)) if value == initial => {
                        event.error = Some(
                            "the initial value is written, but values must be unique per key".to_owned(),
                        );
                    }
                    _ => {}
                }
            }
        }
    }

    /// The number of events.
    pub(super) fn len(&self) -> usize {
        self.list.len()
    }

    /// The events, each with its `f` and its micro-ops.
    pub(super) fn events(&self) -> impl Iterator<Item = (&Event, &str, MicroOps<'_>)> {
        let mut next = 0;
        self.list.iter().map(move |event| {
            let start = std::mem::replace(&mut next, event.end);
            (event, self.names[event.f].as_str(), self.parser.micro_ops.slice(start..event.end))
        })
    }

    /// Approximate memory use.
    pub(super) fn bytes(&self) -> usize {
        self.list.capacity() * size_of::<Event>()
            + self.parser.micro_ops.bytes()
            + self.parser.interner.bytes()
    }

    /// Adds the next event, from this line of its file. Events of the nemesis are skipped.
    pub(super) fn add(&mut self, line: usize, op: &Op) {
        let Process::Client(process) = op.process else { return };
        let mut error = None;
        if !self.has_error && matches!(op.kind, Kind::Invoke | Kind::Ok) {
            error = self.parser.parse_value(&op.value, op.kind == Kind::Invoke).err();
            self.has_error = error.is_some();
        }
        self.push(line, op.index, (op.kind, process, &op.f), error);
    }

    fn push(&mut self, line: usize, index: u64, event: (Kind, u64, &str), error: Option<String>) {
        let (kind, process, f) = event;
        if self.names.last().is_none_or(|last| last != f) {
            self.names.push(f.to_owned());
        }
        let (f, end) = (self.names.len() - 1, self.parser.micro_ops.list.len());
        self.list.push(Event { line, index, kind, process, f, end, error });
    }
}

impl EventSink for Batch {
    fn push(&mut self, line: usize, op: &mut Op) {
        self.add(line, op);
    }

    fn push_text(
        &mut self,
        line: usize,
        text: &[u8],
        index: Option<u64>,
        notation: Notation,
    ) -> Option<ParsedEvent> {
        let scan::Event { header: event, keys, .. } =
            self.parser.parse_text(text, notation, index.is_none())?;
        let kind = event.kind?;
        self.push(line, index.or(event.index)?, (kind, event.process?, event.f?), None);
        Some(ParsedEvent { index: event.index, time: event.time, kind, keys })
    }
}

impl EventBatch for Batch {
    fn clear(&mut self) {
        self.list.clear();
        self.parser.micro_ops.clear();
        self.names.clear();
        self.has_error = false;
        if self.parser.interner.len() > MAX_NAMES {
            self.parser.interner = Interner::default();
            self.renumbering = Renumbering::default();
        }
    }
}
