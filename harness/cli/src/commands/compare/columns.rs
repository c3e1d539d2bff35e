//! The columns of a comparison: each system, with one value of each `--vary` list.

use std::fmt::Display;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use rashomon_core::{DiskKind, Map, Value};
use rashomon_plan::{Environment, Mode, PlanError, Request};

use super::flags::CompareArguments;
use super::wrong;
use crate::input::flags::PlanArguments;
use crate::input::plan;

/// A system, and what the command line asks of it.
pub(super) struct Column {
    /// The system, as the command line names it.
    pub(super) system: String,
    /// The values that this column takes from the lists of `--vary`, if there are any: `1/2`.
    pub(super) value: Option<String>,
    /// Each name of `--vary` with the value that this column has.
    pub(super) varied: Vec<(String, String)>,
    /// The flags of its plans.
    pub(super) flags: PlanArguments,
    /// The number of nodes that it would have without the other columns, if that is another one.
    pub(super) usual_nodes: Option<u16>,
    pub(super) fault_time: Option<Duration>,
    /// The varied parameters of the fault, such as `percent` for `--vary fault.percent`.
    pub(super) parameters: Map<String, Value>,
    /// The varied bug. It is not in `flags`, which would also apply the plan of the bug.
    pub(super) bug: Option<String>,
    environment: Environment,
}

impl Column {
    /// All systems with the first values, then all with the second values, and so on.
    pub(super) fn all(arguments: &CompareArguments) -> Result<Vec<Column>, PlanError> {
        let systems = arguments.systems();
        if systems.is_empty() {
            return Err(wrong("command line", "name the systems, such as `rashomon compare raft paxos`"));
        }
        named_once("command line", &systems)?;
        let length = arguments.vary.first().map_or(1, |(_, values)| values.len());
        if arguments.vary.iter().any(|(_, values)| values.len() != length) {
            return Err(wrong("--vary", "the lists advance together, so they need the same length"));
        }
        named_once("--vary", &arguments.vary.iter().map(|(name, _)| name).collect::<Vec<_>>())?;
        let lists = distinct_lists(arguments);
        let label = |position: usize| {
            lists.iter().map(|(_, values)| values[position].as_str()).collect::<Vec<_>>().join("/")
        };
        let labels: Vec<String> = (0..length).map(label).collect();
        named_once("--vary", &labels)?;
        let mut columns = Vec::new();
        for (position, label) in labels.iter().enumerate() {
            for system in &systems {
                let mut column = Column::new(system, arguments);
                column.value = (!lists.is_empty()).then(|| label.clone());
                for (name, values) in &arguments.vary {
                    column.set(name, &values[position])?;
                    column.varied.push((name.clone(), values[position].clone()));
                }
                column.keep_own_settings(&systems);
                columns.push(column);
            }
        }
        Ok(columns)
    }

    fn new(system: &str, arguments: &CompareArguments) -> Column {
        let mut flags = arguments.plan.clone();
        flags.fields.system = Some(system.to_owned());
        // FUSE would falsify the measurements: its writes are slower, and its syncs are faster.
        flags.fields.disk.get_or_insert(DiskKind::Ext4);
        if let Some(measure) = flags.fields.measure.as_mut().filter(|_| arguments.baseline.is_some()) {
            measure.take_relative_limits();
        }
        Column {
            system: system.to_owned(),
            value: None,
            varied: Vec::new(),
            flags,
            usual_nodes: None,
            fault_time: arguments.fault_time,
            parameters: Map::new(),
            bug: None,
            environment: arguments.environment(),
        }
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), PlanError> {
        match name {
            "nodes" => self.flags.fields.nodes = Some(parse(name, value)?),
            "rate" => self.flags.fields.rate = Some(parse(name, value)?),
            "concurrency" => self.flags.fields.concurrency = Some(parse(name, value)?),
            "bug" => self.bug = (value != "none").then(|| value.to_owned()),
            "fault-time" => self.fault_time = Some(parse::<humantime::Duration>(name, value)?.into()),
            _ if let Some(field) = name.strip_prefix("fault.") => {
                self.parameters
                    .insert(field.to_owned(), serde_json::from_str(value).unwrap_or_else(|_| value.into()));
            }
            _ => self.flags.set.push(format!("{name}={value}")),
        }
        Ok(())
    }

    /// Of the settings `SYSTEM.NAME=VALUE`, keeps those of this system.
    fn keep_own_settings(&mut self, systems: &[&String]) {
        let set = &mut self.flags.set;
        let own: Vec<String> =
            set.iter().filter_map(|text| setting_of(&self.system, text)).map(str::to_owned).collect();
        set.retain(|text| !is_for_one_system(systems, text));
        // The last value counts, so a system's own setting overrides one for all systems.
        set.extend(own);
    }

    /// Reads the flags of this column, after a change. Its plans may go beyond the promises of the system.
    pub(super) fn request(&self, change: impl FnOnce(&mut PlanArguments)) -> Result<Request, PlanError> {
        let mut flags = self.flags.clone();
        flags.fields.measure.get_or_insert_default().experiment = true;
        change(&mut flags);
        plan::read(&flags, None, self.environment, Mode::Test)
    }
}

/// The lists of `--vary` with their names. Equal lists count as one: `read-quorum and write-quorum`.
pub(super) fn distinct_lists(arguments: &CompareArguments) -> Vec<(String, &[String])> {
    let mut lists: Vec<(String, &[String])> = Vec::new();
    for (name, values) in &arguments.vary {
        match lists.iter_mut().find(|(_, other)| other == values) {
            Some((names, _)) => names.extend([" and ", name]),
            None => lists.push((name.clone(), values)),
        }
    }
    lists
}

/// Whether a value of `--set` has the form `SYSTEM.NAME=VALUE`.
pub(super) fn is_for_one_system(systems: &[&String], text: &str) -> bool {
    systems.iter().any(|system| setting_of(system, text).is_some())
}

/// The `NAME=VALUE` of `SYSTEM.NAME=VALUE`, if that names this system. A system file can be named without its
/// folder and its extension.
fn setting_of<'t>(system: &str, text: &'t str) -> Option<&'t str> {
    let path = Path::new(system);
    let names = [Some(path.as_os_str()), path.file_name(), path.file_stem()];
    names.into_iter().find_map(|name| text.strip_prefix(name?.to_str()?)?.strip_prefix('.'))
}

fn parse<T: FromStr<Err: Display>>(name: &str, value: &str) -> Result<T, PlanError> {
    value.parse().map_err(|error| wrong("--vary", format!("`{value}` is no value of {name}: {error}")))
}

/// Rejects duplicate names. Runs are grouped by name, so a duplicate would count a seed twice.
pub(super) fn named_once<T: PartialEq + Display>(flag: &str, names: &[T]) -> Result<(), PlanError> {
    match names.iter().enumerate().find(|(position, name)| names[..*position].contains(name)) {
        Some((_, name)) => Err(wrong(flag, format!("`{name}` is named twice"))),
        None => Ok(()),
    }
}
