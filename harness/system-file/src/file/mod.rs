//! Reads a system file.

mod authors;
pub(crate) mod commands;
mod credentials;
pub(crate) mod keys;
pub(super) mod known;
pub(crate) mod launch;
mod layers;
pub(crate) mod remote;
mod role_bases;
pub(crate) mod roles;
pub(super) mod schema;
pub(super) mod suite;
pub(super) mod workload;

use std::sync::Arc;
use std::time::Duration;

use rashomon_adapters::{CLIENT, ClientProtocol, ValueSize};
use rashomon_core::recovery::Share;
use rashomon_core::rpc::RequestExample;
use rashomon_core::unknown;
use rashomon_user_text::fields::{Field, ProgramError, Table};

use super::definition::{Durable, PlanDefault, Program, WorkloadRequests};
use super::image::ExportImage;
use super::installation::Installation;
use super::templates;
use authors::Written;
use commands::{CommandTemplate, CustomFault};
use layers::Selected;
pub use layers::{Folder, Selection};
use workload::CustomWorkload;

/// Parses a system file, and the variant to which it upgrades.
pub(super) fn parse(
    folder: &Folder,
    name: &str,
    selection: &Selection,
    known: &[WorkloadRequests<'_>],
    export: ExportImage,
) -> Result<Program, ProgramError> {
    let (mut program, upgrade) = parse_variant(folder, name, selection, known, export)?;
    if let Some(field) = upgrade {
        let selection = Selection { variant: Some(field.checked_text()?), ..selection.clone() };
        let (upgrade, _) = parse_variant(folder, name, &selection, known, export)
            .map_err(|error| if error.line.is_none() { field.error(error.reason) } else { error })?;
        let shape = |role: &roles::Role| (role.name.clone(), role.count, role.launch.addresses().to_vec());
        if !program.roles.iter().map(shape).eq(upgrade.roles.iter().map(shape)) {
            return Err(field.error("that variant has other roles or nodes"));
        }
        for (role, upgraded) in program.roles.iter_mut().zip(&upgrade.roles) {
            role.uses_shared |= upgraded.uses_shared;
        }
        program.upgrade = Some(Arc::new(upgrade));
    }
    Ok(program)
}

fn parse_variant(
    folder: &Folder,
    name: &str,
    selection: &Selection,
    known: &[WorkloadRequests<'_>],
    export: ExportImage,
) -> Result<(Program, Option<Field>), ProgramError> {
    let system_files = folder.with_base_names(name);
    credentials::declare_written(folder, &system_files);
    let Selected { table: mut file, suffix, scalars } = layers::select(folder, name, selection)?;
    let strings = file.clone().rest().flat_map(|field| super::sources::strings(&field)).collect();
    file.check_names()?;
    let text: String =
        system_files.iter().flat_map(|name| folder.read(name)).map(|(_, text)| text + "\n").collect();
    credentials::publish_names(file.clone())?;
    let project = super::compose::merge(&mut file, &text, export)?;
    let scope = file.scope.clone();
    let name = file.need("name")?;
    let name = name_with(&name, &public(&name)?, char::is_alphanumeric)? + &suffix;
    let (written, merged) = (Written::read(folder, &system_files), file.clone());
    let implied = CustomWorkload::implied(file.clone())?;
    let mut custom: Vec<_> =
        file.entries("workload")?.iter().map(CustomWorkload::read).collect::<Result<_, _>>()?;
    custom.extend(implied);
    let listed = if custom.is_empty() { Some(file.need("workloads")?) } else { file.take("workloads") };
    let examples: Vec<_> = custom.iter().map(CustomWorkload::requests).collect();
    let own = custom.iter().zip(&examples).map(|(own, requests)| WorkloadRequests {
        name: &own.name,
        requests,
        needs_settle: None,
    });
    let workloads = read_workloads(listed.as_ref(), own.collect(), known)?;
    let settle = read_settle(&mut file, listed.as_ref(), &workloads)?;
    let Client { timeout, protocol: client, place: client_place, missing, value_size } =
        Client::read(&mut file, listed.as_ref(), &workloads, &custom, known)?;
    let roles = roles::read(
        &mut file,
        folder,
        &client,
        &workloads,
        project.as_ref().map_or(&[], |project| &project.services),
        export,
    )?;
    let missing =
        roles.iter().flat_map(roles::Role::commands).find_map(|command| command.missing.clone()).or(missing);
    let (setup, setup_timeout) = file.read("cluster", read_cluster)?.unwrap_or_default();
    let tests = file.read("tests", |field| suite::TestSuite::read(field, &roles))?;
    let notes = project.iter().flat_map(super::Project::notes);
    let mut program = Program {
        name,
        known: Vec::new(),
        notes: notes.chain(suite::unused_templates(&roles, tests.as_ref())).collect(),
        tests,
        new_command: None,
        executable: None,
        summary: file
            .read("summary", public)?
            .unwrap_or_else(|| "a program that a system file describes".to_owned()),
        installation: Installation::read(missing, file.take("version"), file.read("install", public)?)?,
        nodes: roles.iter().map(|role| role.count).sum(),
        workloads: workloads.iter().map(|workload| workload.name.to_owned()).collect(),
        lacks_size: written.lacks_size(merged.clone(), &roles),
        describes_requests: written.describes_requests(&client),
        lists_workloads: written.lists_workloads(merged.clone())?,
        defines_delete: written.defines_delete(merged, &client)
            && !custom.iter().any(|own| own.redefines(&RequestExample::DELETE)),
        custom_workloads: custom,
        value_size,
        explored_settings: file.read("explore", read_explore)?.unwrap_or_default(),
        durable: file.read("durable", durable)?.unwrap_or_else(|| usual_durability(&client)),
        locks_end_with_node: file.need("locks-end-with-node")?.flag()?,
        isolation: file.read("isolation", Field::text)?,
        settle: settle.unwrap_or_default(),
        has_settle: settle.is_some(),
        tcp_retries: file.read("tcp-retries", |field| field.number(1..256))?,
        recovery_timeout: file.read("recovery-timeout", Field::duration)?,
        expected_errors: file.read("expected-errors", expected_errors)?,
        start_timeout: roles.iter().map(|role| role.timeout).max().unwrap_or_default(),
        timeout,
        defaults: read_defaults(&file.entries("defaults")?, &written)?,
        faults: file
            .entries("faults")?
            .iter()
            .map(|fault| CustomFault::read(fault, &roles).map(Arc::new))
            .collect::<Result<_, _>>()?,
        selection: selection.clone(),
        folder: folder.clone(),
        system_files,
        strings,
        path: scope.path.clone(),
        settings: templates::settings(&scope, &scalars),
        in_requests: scope.in_requests.take().into_iter().collect(),
        upgrade: None,
        roles,
        setup,
        setup_timeout,
        client,
        client_place,
    };
    let read_known = |field: &Field| known::KnownTable::read_all(field, &program);
    program.known = file.read("known", read_known)?.unwrap_or_default();
    templates::try_out(&mut program)?;
    let upgrade = file.take("upgrade-to");
    file.end()?;
    Ok((program, upgrade))
}

/// Reads `settle`, which some of the `listed` workloads need.
fn read_settle(
    file: &mut Table,
    listed: Option<&Field>,
    workloads: &[WorkloadRequests<'_>],
) -> Result<Option<Duration>, ProgramError> {
    let settle = file.read("settle", Field::duration)?;
    if let (None, Some(listed)) = (settle, listed)
        && let Some((name, meaning)) = workloads.iter().find_map(|one| Some((one.name, one.needs_settle?)))
    {
        return Err(listed.error(format!("{name} needs `settle`: {meaning}")));
    }
    Ok(settle)
}

fn durable(field: &Field) -> Result<Durable, ProgramError> {
    match field.flag() {
        Ok(true) => Ok(Durable::Yes),
        Ok(false) => Ok(Durable::No),
        Err(_) if field.text().is_ok_and(|text| text == "process-crash") => {
            Ok(Durable::ProcessCrash(field.error("")))
        }
        Err(_) => Err(field.error("it must be true, false or \"process-crash\"")),
    }
}

fn expected_errors(field: &Field) -> Result<Share, ProgramError> {
    match field.text()?.parse() {
        Ok(share) if share <= Share::percent(90) => Ok(share),
        Ok(_) => Err(field.error("it must be at most 90%, or else a test could not notice an outage")),
        Err(reason) => Err(field.error(reason)),
    }
}

/// Reads a string that will appear in results, and redacts its secrets.
fn public(field: &Field) -> Result<String, ProgramError> {
    field.text().map(|text| rashomon_user_text::secrets::redact_known(&text))
}

/// Reads `[defaults]`. Each option of the workload is a default of its own, since the options may come from
/// several files, and an error must name the right one.
fn read_defaults(fields: &[Field], written: &Written) -> Result<Vec<PlanDefault>, ProgramError> {
    let mut defaults = Vec::new();
    for field in fields {
        let default = |value, place: &Field| PlanDefault {
            name: field.name.clone(),
            value,
            place: place.error(""),
            is_from_user: written.is_from_user(place),
        };
        if field.name == "workload-options" {
            for option in field.table("`workload-options`")?.rest() {
                defaults.push(default(serde_json::json!({ &option.name: plan_value(&option)? }), &option));
            }
        } else {
            defaults.push(default(plan_value(field)?, field));
        }
    }
    Ok(defaults)
}

/// Reads a value of `[defaults]`. A string such as `"{rate}"` becomes a number if the setting is a number.
fn plan_value(field: &Field) -> Result<rashomon_core::Value, ProgramError> {
    let scalar = field.scalar()?;
    if scalar.is_null() { field.json() } else { Ok(scalar) }
}

/// Checks that a name is safe to use in file names and commands.
fn plain_name(field: &Field, name: &str) -> Result<String, ProgramError> {
    name_with(field, name, |c| c.is_ascii_alphanumeric())
}

/// A name of the letters and digits that `is_allowed` accepts, and of `-`, `_` and `.`.
fn name_with(field: &Field, name: &str, is_allowed: fn(char) -> bool) -> Result<String, ProgramError> {
    let is_plain = |c: char| is_allowed(c) || "-_.".contains(c);
    if name.is_empty() || name.starts_with(['-', '.']) || !name.chars().all(is_plain) {
        return Err(field.error(format!("`{name}` is not a name of letters, digits, `-`, `_` and `.`")));
    }
    Ok(name.to_owned())
}

/// Reads `[explore]`, and returns the values of each setting.
fn read_explore(field: &Field) -> Result<Vec<(String, Vec<String>)>, ProgramError> {
    // Merging normally consumes `explore = false`. It is left over if the base is a built-in program, whose
    // `[explore]` is not inherited.
    if field.flag().is_ok_and(|flag| !flag) {
        return Ok(Vec::new());
    }
    let mut table = field.table("[explore]")?.with(&keys::EXPLORE);
    let mut settings = Vec::new();
    for setting in table.entries("settings")? {
        if !table.scope.settings.contains_key(&setting.name) {
            return Err(setting.error("it also needs a value in [settings], for runs outside a search"));
        }
        let values: Vec<String> = setting.list()?.iter().map(Field::word).collect::<Result<_, _>>()?;
        if values.is_empty() {
            return Err(setting.error("it is empty"));
        }
        settings.push((setting.name, values));
    }
    table.end().map(|()| settings)
}

fn read_cluster(field: &Field) -> Result<(Vec<CommandTemplate>, Option<Duration>), ProgramError> {
    let mut table = field.table("[cluster]")?.with(&keys::CLUSTER);
    let cluster = (
        table.read("setup", CommandTemplate::read_list)?.unwrap_or_default(),
        table.read("timeout", Field::duration)?,
    );
    table.end().map(|()| cluster)
}

/// By Maelstrom's rules, no node crashes.
fn usual_durability(client: &ClientProtocol) -> Durable {
    if client.maelstrom().is_some() { Durable::No } else { Durable::Yes }
}

/// The contents of `[client]`.
struct Client {
    timeout: Duration,
    protocol: ClientProtocol,
    place: Option<String>,
    /// The error to report if the client program is not installed.
    missing: Option<ProgramError>,
    value_size: Option<(ValueSize, ProgramError)>,
}

impl Client {
    fn read(
        file: &mut Table,
        listed: Option<&Field>,
        workloads: &[WorkloadRequests<'_>],
        custom: &[CustomWorkload],
        known: &[WorkloadRequests<'_>],
    ) -> Result<Client, ProgramError> {
        if file.has("tests") && !file.has("client") {
            return Ok(Client {
                timeout: Duration::ZERO,
                protocol: ClientProtocol::None,
                place: None,
                missing: None,
                value_size: None,
            });
        }
        let field = file.need("client")?;
        let mut table = field.table("[client]")?.with(&CLIENT);
        let size = table.need("value-size")?;
        let value_size = ValueSize::read(&size)?.map(|value| (value, size.error("")));
        let place = table.clone().rest().next().map(|protocol| protocol.place());
        let (timeout, protocol, missing) = read_client(table, workloads, custom, known)?;
        for WorkloadRequests { name, requests, .. } in workloads {
            let wrong = |reason| listed.unwrap_or(&field).error(format!("`{name}`: {reason}"));
            requests.iter().try_for_each(|example| protocol.expresses(example)).map_err(wrong)?;
        }
        Ok(Client { timeout, protocol, place, missing, value_size })
    }
}

/// Reads the one table in `[client]`.
fn read_client(
    mut table: Table,
    listed: &[WorkloadRequests<'_>],
    custom: &[CustomWorkload],
    known: &[WorkloadRequests<'_>],
) -> Result<(Duration, ClientProtocol, Option<ProgramError>), ProgramError> {
    let nothing = table.error("[client] needs one table, such as [client.http] or [client.command]");
    if let Some(field) = table.clone().rest().find(|field| field.name.starts_with("value")) {
        return Err(field.unknown_in("[client]", &["value-size"]));
    }
    let mut protocols = table.rest();
    let protocol = protocols.next().ok_or(nothing)?;
    if let Some(second) = protocols.next() {
        return Err(
            second.error(format!("there is a [client.{}] already, and a system has one", protocol.name))
        );
    }

    // The client may also define requests of workloads that the file does not list, unless a custom workload
    // has an operation of the same name.
    // `delete` is that of registers, unless a listed workload has its own.
    let is_delete = |example: &&RequestExample<'_>| example.request.starts_with(r#"{"type":"delete""#);
    let others = known
        .iter()
        .flat_map(|workload| workload.requests)
        .filter(|example| !is_delete(example))
        .chain([&RequestExample::DELETE])
        .filter(|example| !custom.iter().any(|own| own.redefines(example)));
    let own: Vec<_> = custom.iter().flat_map(CustomWorkload::requests).collect();
    ClientProtocol::read(
        &protocol,
        others.chain(&own).chain(listed.iter().flat_map(|workload| workload.requests)),
    )
}

/// The workloads that the file lists, or else those that it defines.
fn read_workloads<'a>(
    listed: Option<&Field>,
    mut all: Vec<WorkloadRequests<'a>>,
    known: &[WorkloadRequests<'a>],
) -> Result<Vec<WorkloadRequests<'a>>, ProgramError> {
    let Some(field) = listed else { return Ok(all) };
    all.extend(known);
    let find = |element: &Field| {
        let name = element.text()?;
        let found = all.iter().find(|workload| workload.name == name).copied();
        found.ok_or_else(|| {
            element.error(unknown("workload", &name, all.iter().map(|workload| workload.name)))
        })
    };
    let list = field.list()?;
    if list.is_empty() { Err(field.error("it is empty")) } else { list.iter().map(find).collect() }
}
