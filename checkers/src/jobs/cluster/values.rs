//! The replies of `list` and `inspect`, parsed.

use std::fmt;
use std::iter::Sum;
use std::ops::{Add, Sub};

use rashomon_core::{Op, Value};

use crate::jobs::span::Span;
use crate::recorder::KeyTable;
use crate::sort::OrderBy;
use crate::values::{ValueId, ValueTable};

const LIVE: [&str; 4] = ["running", "pending", "terminating", "unreachable"];
/// The final states of a run that has started on its worker.
const ENDED: [&str; 3] = ["finished", "killed", "failed"];
/// The final states of a run that has not started.
const NEVER_STARTED: [&str; 3] = ["lost", "rejected", "conflict"];
pub(super) const KINDS: [&str; 4] = ["service", "stateful", "task", "master"];

/// The ids of instances and the names of nodes, as numbers.
#[derive(Default)]
pub(super) struct Names {
    ids: ValueTable,
    nodes: KeyTable,
}

impl Names {
    pub(super) fn id(&self, row: &Row) -> String {
        self.ids.get(row.id).to_string()
    }

    pub(super) fn instance(&self, row: &Row) -> String {
        format!("instance {} of app {}", self.id(row), row.app)
    }

    pub(super) fn node(&self, node: u32) -> &str {
        self.nodes.name(node)
    }

    pub(super) fn bytes(&self) -> usize {
        self.ids.bytes()
    }
}

/// CPUs, and gigabytes of memory.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Resources {
    pub(super) cpu: u64,
    pub(super) mem: u64,
}

impl Resources {
    pub(super) fn parse(object: &Value) -> Result<Resources, String> {
        Ok(Resources { cpu: number(object, "cpu")?.into(), mem: number(object, "mem")?.into() })
    }

    pub(super) fn fits(self, room: Resources) -> bool {
        self.cpu <= room.cpu && self.mem <= room.mem
    }

    /// The dominant share: the largest fraction of any resource in `total`. Returns the numerator; the
    /// denominator is `total.load(total)`.
    pub(super) fn load(self, total: Resources) -> u128 {
        (u128::from(self.cpu) * u128::from(total.mem)).max(u128::from(self.mem) * u128::from(total.cpu))
    }
}

impl Add for Resources {
    type Output = Resources;

    fn add(self, other: Resources) -> Resources {
        Resources { cpu: self.cpu + other.cpu, mem: self.mem + other.mem }
    }
}

impl Sub for Resources {
    type Output = Resources;

    fn sub(self, other: Resources) -> Resources {
        Resources { cpu: self.cpu.saturating_sub(other.cpu), mem: self.mem.saturating_sub(other.mem) }
    }
}

impl Sum for Resources {
    fn sum<I: Iterator<Item = Resources>>(amounts: I) -> Resources {
        amounts.fold(Resources::default(), Add::add)
    }
}

impl fmt::Display for Resources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} CPU{} and {} GB", self.cpu, if self.cpu == 1 { "" } else { "s" }, self.mem)
    }
}

/// Parses a field as a `u32`, so that sums cannot overflow.
pub(super) fn number(object: &Value, field: &str) -> Result<u32, String> {
    let number = object[field].as_u64().and_then(|number| number.try_into().ok());
    number.ok_or_else(|| format!("`{field}` is not an integer from 0 to {}", u32::MAX))
}

/// Like `number`, for a field that may be absent.
pub(super) fn optional(object: &Value, field: &str) -> Result<Option<u32>, String> {
    (!object[field].is_null()).then(|| number(object, field)).transpose()
}

pub(super) fn word(object: &Value, field: &str, words: &[&[&'static str]]) -> Result<&'static str, String> {
    let text = object[field].as_str();
    let word = words.iter().copied().flatten().find(|word| Some(**word) == text);
    word.copied().ok_or_else(|| format!("`{field}` is none of {}", words.concat().join(", ")))
}

impl Span {
    /// Whichever of the two spans began later.
    pub(super) fn or_later(self, other: Option<Span>) -> Span {
        other.filter(|other| other.invoked > self.invoked).unwrap_or(self)
    }
}

/// One entry of a reply: an instance in a `list`, or one start of an instance (a *run*) in an `inspect`.
#[derive(Clone, Copy)]
pub(super) struct Row {
    pub(super) id: ValueId,
    pub(super) app: u32,
    pub(super) ordinal: u32,
    pub(super) node: Option<u32>,
    pub(super) state: &'static str,
}

impl Row {
    fn parse(object: &Value, node: Option<&str>, names: &mut Names) -> Result<Row, String> {
        let id = Some(&object["id"])
            .filter(|id| id.is_u64() || id.is_string())
            .ok_or("`id` is no integer and no string")?;
        Ok(Row {
            id: names.ids.intern(id),
            app: number(object, "app")?,
            ordinal: number(object, "ordinal")?,
            node: node.map(|node| names.nodes.number(node)),
            state: word(object, "state", &[&LIVE, &ENDED, &NEVER_STARTED])?,
        })
    }

    pub(super) fn is_running(&self) -> bool {
        self.state == "running"
    }

    pub(super) fn is_final(&self) -> bool {
        !LIVE.contains(&self.state)
    }

    /// Whether a run in this state has certainly started.
    pub(super) fn has_started(&self) -> bool {
        self.is_running() || ENDED.contains(&self.state)
    }

    pub(super) fn never_starts(&self) -> bool {
        NEVER_STARTED.contains(&self.state)
    }
}

/// The properties that an instance inherits from its app.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Template {
    pub(super) kind: &'static str,
    pub(super) resources: Resources,
    pub(super) version: Option<u32>,
}

impl fmt::Display for Template {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "kind {} with {}", self.kind, self.resources)?;
        self.version.map_or(Ok(()), |version| write!(f, " in version {version}"))
    }
}

#[derive(Clone, Copy)]
pub(super) struct Run {
    pub(super) row: Row,
    pub(super) number: u32,
    pub(super) template: Template,
}

pub(super) struct List {
    pub(super) read: Span,
    pub(super) tenant: u32,
    /// The percentage of the cluster that the tenant is promised.
    pub(super) share: Option<u32>,
    /// Whether the control plane stops replicas to make room for others.
    pub(super) preempts: bool,
    pub(super) instances: Vec<Row>,
}

pub(super) struct Inspection {
    pub(super) read: Span,
    pub(super) node: u32,
    /// The reply has all runs with this number or a higher one.
    pub(super) from: u32,
    pub(super) capacity: Resources,
    /// The runs in the reply, sorted by number.
    pub(super) runs: Vec<Run>,
}

impl Inspection {
    pub(super) fn running(&self) -> impl Iterator<Item = &Run> {
        self.runs.iter().filter(|run| run.row.is_running())
    }

    pub(super) fn used(&self) -> Resources {
        self.running().map(|run| run.template.resources).sum()
    }

    pub(super) fn has_room(&self, needed: Resources) -> bool {
        (self.used() + needed).fits(self.capacity)
    }
}

/// The result of a read that succeeded.
pub(super) enum Reply {
    List(List),
    Inspection(Inspection),
}

impl Reply {
    pub(super) fn parse(invoke: &Op, answer: &Op, names: &mut Names) -> Result<Reply, String> {
        let (read, value) =
            (Span { invoked: invoke.index as u32, ended: answer.index as u32 }, &answer.value);
        let rows = |field: &str| value[field].as_array().ok_or_else(|| format!("`{field}` is not a list"));
        if invoke.f == "list" {
            let instances =
                rows("instances")?.iter().map(|object| Row::parse(object, object["node"].as_str(), names));
            return Ok(Reply::List(List {
                read,
                tenant: number(&invoke.value, "tenant")?,
                share: optional(value, "share")?,
                preempts: value["preempts"] != false,
                instances: instances.collect::<Result<_, _>>()?,
            }));
        }
        let node = answer.node.as_deref().or(invoke.node.as_deref()).ok_or("an `inspect` needs a node")?;
        let run = |object| {
            // The other live states exist only in the control plane.
            word(object, "state", &[&["running"], &ENDED, &NEVER_STARTED])?;
            Ok(Run {
                row: Row::parse(object, Some(node), names)?,
                number: number(object, "run")?,
                template: Template {
                    kind: word(object, "kind", &[&KINDS])?,
                    resources: Resources::parse(object)?,
                    version: optional(object, "version")?,
                },
            })
        };
        let mut runs: Vec<Run> = rows("runs")?.iter().map(run).collect::<Result<_, String>>()?;
        runs.order_by(|run| run.number);
        Ok(Reply::Inspection(Inspection {
            read,
            node: names.nodes.number(node),
            from: optional(&invoke.value, "from")?.unwrap_or(u32::MAX),
            capacity: Resources::parse(&value["capacity"])?,
            runs,
        }))
    }
}
