//! The tables in `[roles]`, and `[node]` as the shorthand for a single role.

use std::time::Duration;

use rashomon_adapters::ClientProtocol;
use rashomon_core::{Value, unknown};
use rashomon_user_text::Template;
use rashomon_user_text::fields::{Field, ProgramError, Table};

use super::Folder;
use super::commands::{CommandTemplate, NodeCondition, Pattern};
use super::launch::{Common, Launch, MAX_NODES, ProcessSpec, count, restart};
use crate::definition::WorkloadRequests;
use crate::image::ExportImage;
use crate::image::container::{Container, Options};
use crate::image::mount::Mount;
use crate::templates::FileTemplate;
use crate::user::User;
use crate::{Service, sources};

/// A role. Its fields are the keys in `keys.rs`.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the fields are keys of the file")]
#[expect(clippy::struct_excessive_bools, reason = "the keys are independent")]
pub struct Role {
    pub name: String,
    pub count: u16,
    pub launch: Launch,
    pub clients: bool,
    /// The request types that the role serves; `None` for all.
    pub serves: Option<Vec<String>>,
    pub faults: bool,
    pub first_start_faults: bool,
    /// Whether a key or a file of the role names `{shared}`.
    pub uses_shared: bool,
    /// The positions of the roles that must be ready before this role starts.
    pub after: Vec<usize>,
    /// The positions of the roles that must have started before this role, but need not be ready.
    pub after_start: Vec<usize>,
    pub host_name: Option<Template>,
    pub(crate) aliases: Vec<Template>,
    pub env: Vec<(String, Template)>,
    pub(crate) peer: Option<Template>,
    pub ready: Option<NodeCondition>,
    pub timeout: Duration,
    /// Whether the file sets no `timeout`. The first start may then take longer, as long as the node makes
    /// progress.
    pub has_default_timeout: bool,
    pub leader: Option<NodeCondition>,
}

/// Takes the roles out of a file.
pub(super) fn read(
    file: &mut Table,
    folder: &Folder,
    client: &ClientProtocol,
    workloads: &[WorkloadRequests<'_>],
    services: &[Service],
    export: ExportImage,
) -> Result<Vec<Role>, ProgramError> {
    let mut fields = file.entries("roles")?;
    let is_short = fields.is_empty();
    if is_short {
        fields.push(file.need("node")?);
    } else if let Some(node) = file.take("node") {
        return Err(node.error("a file has either [node] or [roles]"));
    }
    let nodes = file.take("nodes");
    let total = nodes.as_ref().map(count).transpose()?;
    let common = Common {
        count: total.filter(|_| fields.len() == 1).unwrap_or(if is_short { 3 } else { 1 }),
        restart: restart(&file.need("restart")?)?,
        fatal_log: file.read("fatal-log", Pattern::read)?,
        export,
        is_ready_after_init: client.maelstrom().is_some(),
    };
    let (mut roles, mut orders, mut sum) = (Vec::new(), Vec::new(), 0);
    let names: Vec<&str> = fields.iter().map(|field| field.name.as_str()).collect();
    let requests = request_types(workloads);
    for field in &fields {
        let name = super::plain_name(field, &field.name)?;
        if name.contains('.') || name == "env" {
            return Err(field.error("placeholders could not refer to a role of this name"));
        }
        let mut table = field
            .table(if is_short { "[node]".to_owned() } else { format!("[roles.{name}]") })?
            .with(&super::keys::ROLE);
        let order = table.read("after", Field::list)?.unwrap_or_default();
        let after = order.iter().map(|role| position(role, &names)).collect::<Result<_, _>>()?;
        let serves = table.read("serves", |field| served(field, &requests))?;
        let service = services.iter().find(|service| service.role == name).cloned().unwrap_or_default();
        let mut role =
            Role { name, serves, after, ..Role::read(table, &common, folder, client, service.options)? };
        // A dependency on a service that the system file has left out is skipped.
        for (other, is_ready) in service.dependencies {
            let awaited = if is_ready { &mut role.after } else { &mut role.after_start };
            awaited.extend(names.iter().position(|name| *name == other));
        }
        if !role.clients && role.serves.is_some() {
            return Err(field.error("it has both `serves` and `clients = false`"));
        }
        if role.clients && matches!(client, ClientProtocol::Stdio) && role.launch.process().is_none() {
            return Err(field.error("[client.stdio] needs nodes that the harness starts"));
        }
        if client.maelstrom().is_some()
            && !matches!(&role.launch, Launch::Command(process) if !process.runs_once)
        {
            return Err(field
                .error("[client.maelstrom] needs nodes that keep running, with a `command` and no `image`"));
        }
        if client.maelstrom().is_some() && role.uses_shared {
            return Err(
                field.error("programs for Maelstrom share data through its services, and have no `{shared}`")
            );
        }
        if role.clients && client.needs_http_port() && role.launch.container().is_none() {
            return Err(field.error("`{http-port}` needs an `image` in each role that gets requests"));
        }
        sum += role.count;
        if sum > MAX_NODES {
            return Err(field.error(format!("the roles have more than {MAX_NODES} nodes")));
        }
        roles.push(role);
        orders.push(order);
    }
    if let Some(nodes) = nodes.filter(|_| total != Some(sum)) {
        return Err(nodes.error(format!("the roles have {sum} nodes")));
    }
    if let Some(cycle) = cycle(&roles) {
        let names: Vec<&str> = cycle.iter().map(|role| names[*role]).collect();
        return Err(orders[cycle[0]]
            .first()
            .unwrap_or(&fields[cycle[0]])
            .error(format!("the roles wait in a cycle: {}", names.join(" after "))));
    }
    if !roles.iter().any(|role| role.clients) {
        return Err(fields[0].error("every role has `clients = false`, so no node gets a request"));
    }
    if let Some(request) = requests.iter().find(|request| !roles.iter().any(|role| role.gets(request))) {
        return Err(fields[0].error(format!("no role serves the request `{request}`")));
    }
    if roles.iter().any(|role| !role.faults) && !roles.iter().any(Role::gets_faults) {
        return Err(fields[0].error("`faults = false` leaves no node for faults"));
    }
    if let Some(position) = roles.iter().position(|role| !role.launch.capabilities().tun)
        && roles.iter().any(|role| !role.launch.capabilities().loopback)
    {
        return Err(fields[position].error("`hosts` cannot be reached from the network in which images run"));
    }
    if let Some(position) = roles.iter().position(|role| role.launch.has_agent())
        && roles.iter().any(|role| role.launch.process().is_some())
    {
        return Err(fields[position].error("with `pods` or `find`, all roles need `pods` or `hosts`"));
    }
    Ok(roles)
}

fn request_types(workloads: &[WorkloadRequests<'_>]) -> Vec<String> {
    let examples = workloads.iter().flat_map(|workload| workload.requests);
    let requests = examples.filter_map(|example| example.request.parse::<Value>().ok());
    requests.filter_map(|request| request["type"].as_str().map(str::to_owned)).collect()
}

fn served(field: &Field, requests: &[String]) -> Result<Vec<String>, ProgramError> {
    let request = |element: &Field| match element.text()? {
        name if requests.contains(&name) => Ok(name),
        name => Err(element.error(unknown("request", &name, requests.iter().map(String::as_str)))),
    };
    field.list()?.iter().map(request).collect()
}

/// Finds a cycle of roles in which each waits for the next. The first role is repeated at the end.
fn cycle(roles: &[Role]) -> Option<Vec<usize>> {
    let mut waiting: Vec<usize> = (0..roles.len()).collect();
    let awaited = |role: usize, waiting: &[usize]| {
        roles[role]
            .after
            .iter()
            .chain(&roles[role].after_start)
            .copied()
            .find(|other| waiting.contains(other))
    };
    while let Some(free) = waiting.iter().position(|role| awaited(*role, &waiting).is_none()) {
        waiting.remove(free);
    }
    let mut path = vec![*waiting.first()?];
    loop {
        let next = awaited(*path.last()?, &waiting)?;
        let seen = path.iter().position(|role| *role == next);
        path.push(next);
        if let Some(start) = seen {
            return Some(path.split_off(start));
        }
    }
}

/// The position of the role that a field names.
pub(super) fn position(field: &Field, names: &[&str]) -> Result<usize, ProgramError> {
    let name = field.text()?;
    names
        .iter()
        .position(|known| *known == name)
        .ok_or_else(|| field.error(unknown("role", &name, names.iter().copied())))
}

impl Role {
    fn read(
        mut table: Table,
        common: &Common,
        folder: &Folder,
        client: &ClientProtocol,
        service: Options,
    ) -> Result<Role, ProgramError> {
        let shared = table.clone().rest().find(|field| sources::names_shared(&sources::strings(field)));
        let (launch, count) = Launch::read(&mut table, common, folder, service)?;
        if let (Some(field), None) = (&shared, launch.process()) {
            return Err(field.error("only nodes that the harness starts have `{shared}`"));
        }
        let stays = launch.process().is_none_or(|process| !process.runs_once);
        // Maelstrom waits this long for the answer to `init`.
        let usual = Duration::from_secs(if common.is_ready_after_init { 10 } else { 30 });
        let timeout = launch.container().map_or(usual, Container::timeout);
        let mut flag = |key| match table.take(key) {
            Some(field) if !stays && field.flag()? => {
                Err(field.error("a role that runs `once` has ended when the test begins"))
            }
            field => field.map_or(Ok(stays), |field| field.flag()),
        };
        let (faults, clients) = (flag("faults")?, flag("clients")?);
        let condition = |field: &Field| match NodeCondition::read(field, client)? {
            NodeCondition::Log(_) if !launch.capabilities().supervised => {
                Err(field.error("a node that runs already may have printed this line before the test"))
            }
            condition => Ok(condition),
        };
        let role = Role {
            name: String::new(),
            after: Vec::new(),
            serves: None,
            after_start: Vec::new(),
            faults,
            uses_shared: shared.is_some(),
            first_start_faults: table
                .read("first-start-faults", Field::flag)?
                .unwrap_or(launch.container().is_none()),
            clients,
            host_name: table.read("hostname", host_name)?,
            aliases: table
                .read("aliases", Field::list)?
                .unwrap_or_default()
                .iter()
                .map(host_name)
                .collect::<Result<_, _>>()?,
            env: table.entries("env")?.iter().map(variable).collect::<Result<_, _>>()?,
            peer: table.read("peer", peer)?,
            ready: table.read("ready", condition)?,
            has_default_timeout: !table.has("timeout") && !common.is_ready_after_init,
            timeout: table.read("timeout", Field::duration)?.unwrap_or(timeout),
            leader: table.read("leader", condition)?,
            count,
            launch,
        };
        table.end().map(|()| role)
    }

    /// The user of the role's commands, if it is an account of this machine.
    pub fn user(&self) -> Option<&User> {
        self.launch.process()?.user.as_ref()
    }

    /// The templates of its files.
    pub fn files(&self) -> &[FileTemplate] {
        self.launch.process().map_or(&[], |process| &process.files)
    }

    /// The mounts of its container.
    pub fn mounts(&self) -> &[Mount] {
        self.launch.container().map_or(&[], |container| &container.options.mounts)
    }

    /// Whether built-in faults target the role's nodes.
    pub(crate) fn gets_faults(&self) -> bool {
        self.faults && (self.launch.capabilities().supervised || self.launch.has_agent())
    }

    fn gets(&self, request: &String) -> bool {
        self.clients && self.serves.as_ref().is_none_or(|types| types.contains(request))
    }

    /// The role's commands whose programs can be checked before a run. Empty if the role has an image or its
    /// own `PATH`, since the programs are then looked up elsewhere.
    pub(crate) fn commands(&self) -> impl Iterator<Item = &CommandTemplate> {
        let all = self.launch.process().into_iter().flat_map(ProcessSpec::commands);
        all.filter(|_| self.launch.container().is_none() && self.env.iter().all(|(name, _)| name != "PATH"))
    }
}

fn variable(field: &Field) -> Result<(String, Template), ProgramError> {
    if field.name.is_empty() || field.name.contains(['=', '\0']) {
        return Err(field.error("no variable can have this name"));
    }
    Ok((field.name.clone(), field.parse_template(&field.word()?, &[])?))
}

fn host_name(field: &Field) -> Result<Template, ProgramError> {
    let name = field.template(&[])?;
    let allowed = ["index", "node", "role", "role-index", "role-index0"];
    let example = name.expand(|name| if allowed.contains(&name) { "1" } else { "?" });
    if example.is_empty() || !example.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c)) {
        return Err(field.error(format!("`{}` is not a host name", field.raw()?)));
    }
    Ok(name)
}

fn peer(field: &Field) -> Result<Template, ProgramError> {
    let peer = field.template(&[])?;
    if let Some(name) =
        peer.placeholders().find(|name| ["all", "peers", "first"].iter().any(|list| name.ends_with(list)))
    {
        return Err(field.error(format!("it describes one node, so it cannot contain `{{{name}}}`")));
    }
    Ok(peer)
}
