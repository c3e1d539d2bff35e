//! The format of schedule files: a JSON object whose lists have one entry per line.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::Duration;

use rashomon_core::format::VERSION;
use rashomon_core::generator::{Invocation, Mix};
use rashomon_core::{Link, NodeId, Value, unknown_of};
use rashomon_results::Shrunk;
use rashomon_sim::Override;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::{Schedule, ScheduledOp};
use crate::file::{MAX_PLAN_BYTES, line_at, line_of, offset_of, upgrade};
use crate::{
    Environment, Machine, Nemesis, PlanError, PlanFile, RecordedFault, Request, check, exists, plain,
    registry,
};

/// Maximum number of operations, and of messages.
const MAX: usize = 200_000;
/// The highest number of a client.
const MAX_PROCESS: u64 = 1_000_000;
/// The latest allowed time of an event.
const LATEST: Duration = Duration::from_hours(24);

/// A file whose lists have not been parsed.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File<'a> {
    #[expect(dead_code, reason = "it is checked before the rest is parsed")]
    version: u64,
    #[serde(default)]
    shrunk: Option<Shrunk>,
    #[serde(default)]
    generated: bool,
    #[serde(borrow)]
    plan: &'a RawValue,
    #[serde(borrow, default)]
    faults: Vec<&'a RawValue>,
    #[serde(borrow, default)]
    ops: Vec<&'a RawValue>,
    #[serde(borrow, default)]
    messages: Vec<&'a RawValue>,
}

/// An op as written.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct OpLine {
    #[serde(with = "humantime_serde")]
    at: Duration,
    process: u64,
    node: NodeId,
    f: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(default, skip_serializing_if = "Value::is_null")]
    value: Value,
}

/// A message as written.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct MessageLine {
    from: NodeId,
    to: NodeId,
    sequence: u64,
    fate: Override,
}

/// Whether a file is a schedule, which contains a plan, and not a plan itself.
pub fn is_schedule(path: &Path) -> bool {
    // Look only at regular files. A pipe can be read only once, and the caller still needs its content.
    path.is_file()
        && read_text(path).is_ok_and(|text| {
            serde_json::from_str::<BTreeMap<String, &RawValue>>(&text)
                .map_or_else(|_| text.contains("\"plan\":"), |fields| fields.contains_key("plan"))
        })
}

fn read_text(path: &Path) -> std::io::Result<String> {
    rashomon_core::text::read(std::fs::File::open(path)?, MAX_PLAN_BYTES)
}

/// Reads a schedule, for a run on this machine.
pub fn read(path: &Path, machine: Machine) -> Result<Schedule, PlanError> {
    let origin = path.display().to_string();
    let wrong = |reason: String| PlanError { origin: origin.clone(), line: None, reason };
    let text = read_text(path).map_err(|error| wrong(error.to_string()))?;
    parse_for(&origin, &text, machine)
}

/// Parses the text of a schedule for a reference system.
pub fn parse(origin: &str, text: &str) -> Result<Schedule, PlanError> {
    parse_for(origin, text, Machine::default())
}

/// Parses the text of a schedule, for a run on this machine.
pub fn parse_for(origin: &str, text: &str, machine: Machine) -> Result<Schedule, PlanError> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u64,
    }
    let Versioned { version } =
        serde_json::from_str(text).map_err(|error| PlanError::of_json(origin, &error))?;
    match upgrade(origin, text, "schedule", Some(version))? {
        Some(current) => parse_current(origin, &current, machine).map_err(PlanError::without_line),
        None => parse_current(origin, text, machine),
    }
}

fn parse_current(origin: &str, text: &str, machine: Machine) -> Result<Schedule, PlanError> {
    let wrong =
        |line: usize, reason: String| PlanError { origin: origin.to_owned(), line: Some(line), reason };
    let file: File<'_> = serde_json::from_str(text).map_err(|error| PlanError::of_json(origin, &error))?;
    if file.ops.len() > MAX || file.messages.len() > MAX {
        return Err(wrong(1, format!("more than {MAX} ops or messages")));
    }
    let line = |raw: &RawValue| line_at(text, offset_of(text, raw));
    let flags: PlanFile =
        entry(file.plan).map_err(|(below, reason)| wrong(line(file.plan) + below, reason))?;
    if file.generated
        && let Some(op) = file.ops.first()
    {
        return Err(wrong(
            line(op),
            "the operations of this schedule are `generated`, so it cannot list any".to_owned(),
        ));
    }
    if flags.nemesis.is_some() && !(file.generated && file.faults.is_empty()) {
        let reason = "the faults of a schedule stand in its `faults`, not in its plan".to_owned();
        return Err(wrong(line_of(text, &["plan", "nemesis"]).unwrap_or(1), reason));
    }
    let flags = PlanFile { nemesis: flags.nemesis.or(Some(Nemesis::Recorded(Vec::new()))), ..flags };
    let options = flags.options.clone();
    let simulation = flags.simulation.unwrap_or_default();
    let named = flags.workload_options.clone();
    // An error in the plan has its line in the whole file.
    let plan_text = "\n".repeat(line(file.plan) - 1) + file.plan.get();
    let request = Request::new(PlanFile::default()).with_file(flags, origin, &plan_text);
    let mut plan = request.on(Environment::Simulation, machine).resolve_or(0)?;
    // Fields that a schedule omits get their defaults, not the values from the bug's plan.
    let mix = Mix::try_from(named).map_err(|reason| wrong(1, reason))?;
    (plan.values.mix, plan.values.options, plan.values.simulation) = (mix, options, simulation);

    let mut faults: Vec<RecordedFault> = Vec::new();
    for raw in file.faults {
        let mut fault: RecordedFault = entry(raw).map_err(|(below, why)| wrong(line(raw) + below, why))?;
        check::recorded(&fault, plan.cluster()).map_err(|reason| wrong(line(raw), reason))?;
        let id = *fault.id.get_or_insert(faults.len() as u32);
        if faults.iter().any(|other| other.id == Some(id)) {
            return Err(wrong(line(raw), format!("another fault has the id {id}")));
        }
        faults.push(fault);
    }
    let mut ops: Vec<ScheduledOp> = Vec::new();
    let workload = registry::workload(&plan.workload).expect("a plan names a workload that exists");
    let asking = (workload.make)();
    for raw in file.ops {
        let op: OpLine = entry(raw).map_err(|(below, why)| wrong(line(raw) + below, why))?;
        let f = workload.ops.iter().find(|name| **name == op.f).ok_or_else(|| {
            let known = workload.ops.iter().copied();
            wrong(line(raw), unknown_of("op", &op.f, workload.name, known))
        })?;
        exists(op.node, &plan.node_ids()).map_err(|reason| wrong(line(raw), reason))?;
        if op.at > LATEST || ops.last().is_some_and(|last| last.at > op.at) {
            let reason = "operations must be in order of time, and none later than a day".to_owned();
            return Err(wrong(line(raw), reason));
        }
        if op.process > MAX_PROCESS {
            return Err(wrong(line(raw), format!("process {}; at most {MAX_PROCESS}", op.process)));
        }
        let invocation = Invocation { f: (*f).into(), key: op.key, value: op.value, node: None };
        // Only the workload knows which operations are valid, and it may panic on others.
        if catch_unwind(AssertUnwindSafe(|| asking.request(&invocation))).is_err() {
            return Err(wrong(line(raw), format!("the workload {} cannot ask this", workload.name)));
        }
        ops.push(ScheduledOp { at: op.at, process: op.process, node: op.node, invocation });
    }
    let mut messages = BTreeMap::new();
    for raw in file.messages {
        let message: MessageLine = entry(raw).map_err(|(below, why)| wrong(line(raw) + below, why))?;
        let MessageLine { from, to, sequence, fate } = message;
        if !plan.system.has_whole_messages() {
            return Err(wrong(line(raw), "the packets of a server have no fates of their own".to_owned()));
        }
        let mut ends = [from, to].into_iter().filter(|end| *end != NodeId::CLIENTS);
        let both = ends.try_for_each(|end| exists(end, &plan.node_ids()));
        both.map_err(|reason| wrong(line(raw), reason))?;
        if matches!(fate, Override::Deliver(after) if after > LATEST) {
            return Err(wrong(line(raw), "it arrives more than a day later".to_owned()));
        }
        if messages.insert((Link { from, to }, sequence), fate).is_some() {
            return Err(wrong(line(raw), "another entry has the same message".to_owned()));
        }
    }
    if !faults.is_empty() {
        plan.values.nemesis = Nemesis::Recorded(faults);
    }
    Ok(Schedule { plan, generated: file.generated, ops, messages, shrunk: file.shrunk })
}

/// Parses an entry of a list. An error has its line, counted from the start of the entry.
fn entry<'a, T: Deserialize<'a>>(raw: &'a RawValue) -> Result<T, (usize, String)> {
    serde_json::from_str(raw.get())
        .map_err(|error| (error.line().saturating_sub(1), plain(&error.to_string())))
}

impl Schedule {
    /// Formats the schedule as the text of a schedule file.
    pub fn to_text(&self) -> String {
        self.to_text_with(VERSION)
    }

    /// The same text, with this number as the version.
    pub(super) fn to_text_with(&self, version: u64) -> String {
        let mut plan = PlanFile { version, ..self.plan.to_file() };
        plan.nemesis.take_if(|nemesis| matches!(nemesis, Nemesis::Recorded(_)));
        let faults: Vec<String> = self.faults().iter().map(json).collect();
        let ops = self.ops.iter().map(|op| {
            json(&OpLine {
                at: op.at,
                process: op.process,
                node: op.node,
                f: op.invocation.f.to_string(),
                key: op.invocation.key.clone(),
                value: op.invocation.value.clone(),
            })
        });
        let messages = self.messages.iter().map(|((link, sequence), fate)| {
            json(&MessageLine { from: link.from, to: link.to, sequence: *sequence, fate: *fate })
        });
        let mut text = format!("{{\n  \"version\": {version},\n");
        if let Some(shrunk) = &self.shrunk {
            let _ = writeln!(text, "  \"shrunk\": {},", json(shrunk));
        }
        if self.generated {
            text.push_str("  \"generated\": true,\n");
        }
        let _ = writeln!(text, "  \"plan\": {},", json(&plan));
        let _ = writeln!(text, "  \"faults\": {},", list(&faults));
        let _ = writeln!(text, "  \"ops\": {},", list(&ops.collect::<Vec<_>>()));
        let _ = writeln!(text, "  \"messages\": {}\n}}", list(&messages.collect::<Vec<_>>()));
        text
    }
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("a schedule is plain data")
}

fn list(entries: &[String]) -> String {
    if entries.is_empty() { "[]".to_owned() } else { format!("[\n    {}\n  ]", entries.join(",\n    ")) }
}
