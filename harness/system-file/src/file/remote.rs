//! The keys of a role whose nodes run already: `hosts` and `pods`.

use std::collections::BTreeSet;

use rashomon_core::{FaultKind, SmallMap};
use rashomon_user_text::Template;
use rashomon_user_text::fields::{Field, ProgramError, Table};

use super::commands::CommandTemplate;
use super::keys::{CONTAINER, PROCESS};
use super::launch::{Common, Launch, LogPatterns, MAX_NODES, count};

/// The pods of a role.
#[derive(Clone, Debug)]
pub struct Pods {
    /// The label selector.
    pub selector: String,
    /// The container that is the node, if the file names one. Otherwise the whole pod is.
    pub container: Option<String>,
    /// The number of pods, if the file states it.
    pub count: Option<u16>,
    /// The file and line of `pods`.
    pub place: ProgramError,
    /// What the cluster allows. The parser leaves it empty.
    pub permissions: PodPermissions,
    pub(crate) log: LogPatterns,
}

/// What a cluster lets the harness do with the pods of a role.
#[derive(Clone, Debug, Default)]
pub struct PodPermissions {
    /// The faults that cannot be injected, each with the reason.
    pub refusals: SmallMap<FaultKind, String>,
    /// The objects whose rollouts restart exactly these pods, such as `StatefulSet/etcd`.
    pub rollouts: Vec<String>,
    /// The names of the Leases that a run must hold to use these pods.
    pub leases: BTreeSet<String>,
    /// Whether an agent may run as root with `SYS_PTRACE`.
    pub allows_ptrace: bool,
}

/// How the harness controls the process on a host.
#[derive(Clone, Debug)]
pub struct HostControl {
    /// The command that runs Rashomon on the host.
    pub agent: CommandTemplate,
    /// A script for the host that prints the ids of the node's processes.
    pub find: Template,
    /// A script for the host that starts the node.
    pub start: Template,
}

/// Reads a role with `hosts` or `pods`, and returns its number of nodes. `None` for any other role.
pub(super) fn read(table: &mut Table, common: &Common) -> Result<Option<(Launch, u16)>, ProgramError> {
    let (key, launch, nodes) = match (table.take("hosts"), table.take("pods")) {
        (Some(_), Some(field)) => return Err(field.error("a role has either `hosts` or `pods`")),
        (None, None) => return check_unused(table).map(|()| None),
        (Some(field), None) => {
            let hosts = hosts(&field)?;
            let nodes = hosts.len() as u16;
            if let Some(field) = table.take("count")
                && count(&field)? != nodes
            {
                return Err(field.error(format!("the role has {nodes} `hosts`")));
            }
            ("hosts", Launch::Hosts(hosts, host_control(table, &field)?), nodes)
        }
        (None, Some(field)) => {
            let pods = Pods {
                selector: field.checked_text()?,
                container: table.read("container", Field::checked_text)?,
                count: table.read("count", count)?,
                place: field.error(""),
                permissions: PodPermissions::default(),
                log: LogPatterns::read(table, common)?,
            };
            if pods.selector.trim().is_empty() {
                return Err(field.error("it must be a label selector, such as \"app=etcd\""));
            }
            let nodes = pods.count.unwrap_or(common.count);
            ("pods", Launch::Pods(Box::new(pods)), nodes)
        }
    };
    let names = PROCESS.own.iter().chain(CONTAINER.own).map(|key| key.name);
    let mut names = names.filter(|name| *name != "faults" || !launch.has_agent());
    if let Some(field) = names.find_map(|name| table.take(name)) {
        return Err(field.error(format!("a role with `{key}` runs already, so it cannot have this")));
    }
    check_unused(table).map(|()| Some((launch, nodes)))
}

/// Refuses the keys that belong to another kind of role.
fn check_unused(table: &mut Table) -> Result<(), ProgramError> {
    for (name, needed) in [("container", "pods"), ("find", "hosts"), ("start", "hosts"), ("agent", "hosts")] {
        if let Some(field) = table.take(name) {
            return Err(field.error(format!("only a role with `{needed}` can have this")));
        }
    }
    Ok(())
}

/// Reads `hosts`. An element may be a comma-separated list, so that one setting can name all hosts.
fn hosts(field: &Field) -> Result<Vec<String>, ProgramError> {
    let elements: Vec<String> = field.list()?.iter().map(Field::checked_text).collect::<Result<_, _>>()?;
    let hosts: Vec<String> = elements.join(",").split(',').map(|host| host.trim().to_owned()).collect();
    if hosts.iter().any(String::is_empty) || hosts.len() > MAX_NODES.into() {
        return Err(field.error(format!("it needs 1 to {MAX_NODES} names or addresses")));
    }
    Ok(hosts)
}

fn host_control(table: &mut Table, hosts: &Field) -> Result<Option<Box<HostControl>>, ProgramError> {
    if !["find", "start", "agent"].iter().any(|key| table.has(key)) {
        return Ok(None);
    }
    if !table.has("ready") {
        return Err(hosts.error("a role with `find` and `start` also needs `ready`"));
    }
    Ok(Some(Box::new(HostControl {
        find: table.need("find")?.template(&[])?,
        start: table.need("start")?.template(&[])?,
        agent: CommandTemplate::read(&table.need("agent")?)?,
    })))
}
