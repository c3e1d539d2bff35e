//! Writing histories in the formats of other tools.

use std::io::{self, Write};

use rashomon_core::{History, Kind, Op, Origin, Process, Value};
use serde::Serialize;
use serde_json::ser::{Formatter, Serializer};

use super::format::{Format, counted};
use super::jepsen::{TUPLE, is_ambiguous};
use super::plume;
use super::recording::Recording;
use crate::named_enum;

named_enum! {
    /// A format in which a history can be written event by event.
    pub enum EventFormat: "a format that can be written event by event" {
        Jsonl = "jsonl", "Rashomon's own: JSON lines after a header.";
        JepsenEdn = "jepsen-edn", "Jepsen's: one map a line.";
    }
}

impl EventFormat {
    /// Converts this to the general [`Format`].
    pub fn format(self) -> Format {
        match self {
            EventFormat::Jsonl => Format::Jsonl,
            EventFormat::JepsenEdn => Format::JepsenEdn,
        }
    }
}

/// Writes a history event by event.
#[derive(Debug)]
pub struct EventWriter<W> {
    sink: W,
    format: EventFormat,
}

impl<W: Write> EventWriter<W> {
    /// Creates the writer, and writes the header if the format has one.
    pub fn new(sink: W, format: EventFormat) -> io::Result<EventWriter<W>> {
        EventWriter::with_origin(sink, format, &Origin::default())
    }

    fn with_origin(mut sink: W, format: EventFormat, origin: &Origin) -> io::Result<EventWriter<W>> {
        if format == EventFormat::Jsonl {
            writeln!(sink, "{}", origin.header())?;
        }
        Ok(EventWriter { sink, format })
    }

    /// Writes the next event, whose index must be one above that of the event before.
    pub fn write(&mut self, op: &Op) -> io::Result<()> {
        match self.format {
            EventFormat::Jsonl => serde_json::to_writer(&mut self.sink, op)?,
            EventFormat::JepsenEdn => edn(&mut self.sink, op)?,
        }
        self.sink.write_all(b"\n")
    }

    /// Flushes the sink and returns it.
    pub fn finish(mut self) -> io::Result<W> {
        self.sink.flush()?;
        Ok(self.sink)
    }
}

/// Writes a recording in another format. Returns what that format cannot express, in sentences.
///
/// Operations keep their meaning. If the target format would interpret an operation differently, it is
/// rewritten as an equivalent one; the notes list the cases without an equivalent. An operation that the
/// format cannot express at all is an error of kind [`InvalidData`](io::ErrorKind::InvalidData). A format
/// that cannot be written is an error of kind [`Unsupported`](io::ErrorKind::Unsupported).
pub fn convert<W: Write>(recording: &Recording, to: Format, mut sink: W) -> io::Result<(W, Vec<String>)> {
    let left_out = recording.left_out.iter().map(|what| format!("left out: {what}"));
    let (sink, notes) = match to {
        Format::Jsonl => convert_events(recording, EventFormat::Jsonl, sink)?,
        Format::JepsenEdn => convert_events(recording, EventFormat::JepsenEdn, sink)?,
        Format::Plume => {
            let notes = plume::write(&recording.history, &mut sink)?;
            sink.flush()?;
            (sink, notes)
        }
        Format::JepsenJson
        | Format::JepsenText
        | Format::JepsenLog
        | Format::PorcupineEtcd
        | Format::PorcupineKv
        | Format::Dbcop
        | Format::Cobra => {
            let reason = format!("histories can be read but not written in the format {to}");
            return Err(io::Error::new(io::ErrorKind::Unsupported, reason));
        }
    };
    let checkers = recording.origin.checkers.as_ref().filter(|_| to != Format::Jsonl);
    let checkers = checkers.map(|names| format!("left out: the checkers of the run: {}", names.join(", ")));
    Ok((sink, left_out.chain(checkers).chain(recording.doubt.clone()).chain(notes).collect()))
}

fn convert_events<W: Write>(recording: &Recording, to: EventFormat, sink: W) -> io::Result<(W, Vec<String>)> {
    let mut writer = EventWriter::with_origin(sink, to, &recording.origin)?;
    let nil_reads_anything = recording.format.nil_reads_anything();
    let (mut unknown_reads, mut null_reads, mut refused) = (0, 0, 0);
    // A set or a counter that is null is empty, in every format.
    let has_registers = !recording.history.ops().iter().any(|op| op.f == "add" || op.f == "broadcast");
    let mut whole_floats = 0;
    for op in recording.history.ops() {
        let is_null_read = has_registers && op.kind == Kind::Ok && op.f == "read" && op.value.is_null();
        whole_floats += u64::from(to == EventFormat::Jsonl && has_whole_float(&op.value));
        match to {
            EventFormat::Jsonl if is_null_read && nil_reads_anything => {
                unknown_reads += 1;
                writer.write(&Op { kind: Kind::Info, ..op.clone() })?;
            }
            EventFormat::JepsenEdn => {
                null_reads += u64::from(is_null_read && !nil_reads_anything);
                let is_refused = op.kind == Kind::Ok && op.f == "cas" && op.value == Value::Bool(false);
                refused += u64::from(is_refused);
                writer.write(op)?;
            }
            EventFormat::Jsonl => writer.write(op)?,
        }
    }
    let notes = [
        counted(whole_floats, "events have a number such as 1.0, which equals 1 in JSON, but not in EDN"),
        counted(
            unknown_reads,
            "reads that answered nil may have read anything, which Rashomon's format cannot express; they became info, \
             which claims as little",
        ),
        counted(
            null_reads,
            "reads that answered null saw that nothing was there; in Jepsen's format such a read may have read anything, \
             so they prove less",
        ),
        counted(
            refused,
            "cas that found another value are ok with the answer false; Jepsen's own checkers know only cas that are ok \
             and swapped, or that failed",
        ),
    ];
    Ok((writer.finish()?, notes.into_iter().flatten().collect()))
}

fn has_whole_float(value: &Value) -> bool {
    match value {
        Value::Number(number) => number.is_f64() && number.as_f64().is_some_and(|float| float.fract() == 0.0),
        Value::Array(list) => list.iter().any(has_whole_float),
        Value::Object(fields) => fields.values().any(has_whole_float),
        Value::Null | Value::Bool(_) | Value::String(_) => false,
    }
}

/// The history in Jepsen's EDN, one op a line. Keys become tuples.
pub fn write_edn(history: &History) -> String {
    let mut text = Vec::new();
    for op in history.ops() {
        edn(&mut text, op).expect("writing to a vector never fails");
        text.push(b'\n');
    }
    String::from_utf8(text).expect("an op is text")
}

fn edn(sink: &mut impl Write, op: &Op) -> io::Result<()> {
    let (index, time, kind) = (op.index, op.time.0, op.kind);
    write!(sink, "{{:index {index}, :time {time}, :type :{kind}, :process ")?;
    match op.process {
        Process::Client(number) => write!(sink, "{number}, :f ")?,
        Process::Nemesis => write!(sink, ":nemesis, :f ")?,
    }
    let simple = |next: char| next.is_ascii_alphanumeric() || "-_.?!*+<>=".contains(next);
    if op.f.chars().all(simple) && op.f.chars().next().is_some_and(char::is_alphabetic) {
        write!(sink, ":{}, :value ", op.f)?;
    } else {
        value(sink, &op.f)?;
        write!(sink, ", :value ")?;
    }
    if let Some(key) = &op.key {
        write!(sink, "#{TUPLE} [")?;
        value(sink, key)?;
        write!(sink, " ")?;
    }
    op_value(sink, &op.value)?;
    if op.key.is_some() {
        write!(sink, "]")?;
    }
    if is_ambiguous(op) {
        write!(sink, ", :verbatim? true")?;
    }
    for (name, extra) in [("error", &op.error), ("node", &op.node)] {
        if let Some(extra) = extra {
            write!(sink, ", :{name} ")?;
            value(sink, extra)?;
        }
    }
    write!(sink, "}}")
}

/// The value of an op. The verbs of micro-ops become keywords, since Elle accepts no others.
fn op_value(sink: &mut impl Write, of: &Value) -> io::Result<()> {
    let verb = |micro_op: &Value| match micro_op.as_array().map(Vec::as_slice) {
        Some([Value::String(verb), _, _]) => ["append", "r", "w"].contains(&verb.as_str()),
        _ => false,
    };
    let Some(micro_ops) = of.as_array().filter(|list| !list.is_empty() && list.iter().all(verb)) else {
        return value(sink, of);
    };
    for (place, micro_op) in micro_ops.iter().enumerate() {
        let verb = micro_op[0].as_str().unwrap_or_default();
        write!(sink, "{}[:{verb} ", if place > 0 { " " } else { "[" })?;
        value(sink, &micro_op[1])?;
        write!(sink, " ")?;
        value(sink, &micro_op[2])?;
        write!(sink, "]")?;
    }
    write!(sink, "]")
}

/// Writes a value in EDN. That is JSON with another null, and with spaces in place of colons and commas.
fn value(sink: &mut impl Write, of: &impl Serialize) -> io::Result<()> {
    Ok(of.serialize(&mut Serializer::with_formatter(sink, EdnFormatter))?)
}

struct EdnFormatter;

impl Formatter for EdnFormatter {
    fn write_null<W: ?Sized + Write>(&mut self, sink: &mut W) -> io::Result<()> {
        sink.write_all(b"nil")
    }

    fn begin_array_value<W: ?Sized + Write>(&mut self, sink: &mut W, first: bool) -> io::Result<()> {
        if first { Ok(()) } else { sink.write_all(b" ") }
    }

    fn begin_object_key<W: ?Sized + Write>(&mut self, sink: &mut W, first: bool) -> io::Result<()> {
        if first { Ok(()) } else { sink.write_all(b", ") }
    }

    fn begin_object_value<W: ?Sized + Write>(&mut self, sink: &mut W) -> io::Result<()> {
        sink.write_all(b" ")
    }
}
