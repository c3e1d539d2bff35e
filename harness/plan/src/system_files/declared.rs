//! Collects what a parsed system file declares.

use rashomon_core::{FaultKind, SmallMap, TestCommand, Value};
use rashomon_results::UsedImage;
use rashomon_system_file::{
    ClientProtocol, CustomOperation, CustomWorkload, Domain, Durable, KnownTable, Program, Role,
};
use rashomon_workloads::{Field, Syntax};
use serde_json::json;

use super::defaults;
use crate::{CustomWorkloadInfo, KnownEntry, ProgramInfo};

pub(super) fn of(program: &Program) -> ProgramInfo {
    let (roles, capabilities) = (&program.roles, program.capabilities());
    let services =
        || roles.iter().filter(|role| role.launch.process().is_none_or(|process| !process.runs_once));
    let name = |role: &Role| role.name.clone();
    let dependencies = dependencies(roles);
    let has_queue = program.has_jobs() || !program.settle.is_zero();
    let is_worker = |role: &&Role| {
        has_queue && !role.clients && dependencies.iter().all(|(_, needed)| *needed != role.name)
    };
    let refusal = |kind| Some((kind, program.refusal(kind)?.to_owned()));
    let test_command = |command| Some((command, program.tests.as_ref()?.command(command)?.place.clone()));
    ProgramInfo {
        defaults: defaults::of(program),
        images: program.images().into_iter().map(|(role, name, id)| UsedImage { role, name, id }).collect(),
        lists_workloads: program.lists_workloads,
        lacks_size: program.lacks_size,
        describes_requests: program.describes_requests,
        defines_delete: program.defines_delete,
        delete_obstacle: program.client.delete_obstacle(),
        reuses_versions: program.client.reuses_versions(),
        has_user: program.has_user(),
        needs_tun: !capabilities.loopback,
        needs_loopback: !capabilities.tun,
        speaks_maelstrom: program.client.maelstrom().is_some(),
        is_strict: program.client.maelstrom().is_some_and(|client| client.is_strict),
        has_settle: program.has_settle,
        has_hosts: roles.iter().any(|role| !role.launch.addresses().is_empty()),
        has_pods: program.has_pods(),
        refusals: program.has_agents().then(|| FaultKind::builtin().filter_map(refusal).collect()),
        is_exclusive: capabilities.exclusive,
        explored_settings: program.explored_settings.clone(),
        services: services().map(name).collect(),
        sharing_services: services().filter(|role| role.uses_shared).map(name).collect(),
        has_client_program: matches!(program.client, ClientProtocol::Command(_)),
        has_jobs: program.has_jobs(),
        workers: services().filter(is_worker).map(|role| (name(role), role.ready.is_some())).collect(),
        dependencies,
        start_timeout: program.start_timeout,
        expected_errors: program.expected_errors,
        spares_first_starts: program.has_start_order() || roles.iter().any(|role| !role.first_start_faults),
        events: events(roles),
        known: program.known.iter().cloned().map(known_entry).collect(),
        custom_faults: program.custom_faults(),
        custom_workloads: program.custom_workloads.iter().map(custom_workload).collect(),
        allows_lost_writes: matches!(program.durable, Durable::ProcessCrash(_)),
        locks_end_with_node: program.locks_end_with_node,
        test_commands: [TestCommand::Load, TestCommand::Verify]
            .into_iter()
            .filter_map(test_command)
            .collect(),
        test_timeout: program.tests.as_ref().map(|tests| tests.timeout),
        new_command: program.new_command.clone(),
    }
}

fn dependencies(roles: &[Role]) -> Vec<(String, String)> {
    let pairs = roles.iter().flat_map(|role| {
        let earlier = role.after.iter().chain(&role.after_start);
        earlier.map(|earlier| (role.name.clone(), roles[*earlier].name.clone()))
    });
    pairs.collect()
}

/// If several roles define an event, the first one gives its fields.
fn events(roles: &[Role]) -> SmallMap<String, Vec<String>> {
    let mut events = SmallMap::new();
    for (name, pattern) in roles.iter().filter_map(|role| role.launch.log()).flat_map(|log| &log.events) {
        let fields = pattern.groups().map(str::to_owned);
        events.entry(name.clone()).or_insert_with(|| fields.collect());
    }
    events
}

fn known_entry(table: KnownTable) -> KnownEntry {
    let KnownTable { anomalies, fault, target, role, during, log, reason, place } = table;
    KnownEntry { anomalies, fault, target, role, during, log, reason, place }
}

fn custom_workload(workload: &CustomWorkload) -> CustomWorkloadInfo {
    CustomWorkloadInfo {
        name: workload.name.clone(),
        has_rules: workload.has_rules(),
        has_operations: !workload.operations.is_empty(),
        syntax: syntax(workload),
    }
}

/// How the operations are typed in a shell.
fn syntax(workload: &CustomWorkload) -> Vec<Syntax> {
    let syntax = |operation: &CustomOperation| {
        let fields = operation.fields.iter().map(|(name, domain)| match domain {
            Domain::Range(range) => {
                (name.clone(), json!(0), Field::required("").within(*range.start(), *range.end()))
            }
            Domain::Unique if workload.reads.contains(&operation.name) => {
                (name.clone(), json!(0), Field::required(""))
            }
            Domain::Unique => (name.clone(), json!(0), Field::unique("")),
            Domain::Choice(_) => (name.clone(), Value::Null, Field::required("")),
        });
        Syntax::object(&operation.name, fields)
    };
    workload.operations.iter().map(syntax).collect()
}
