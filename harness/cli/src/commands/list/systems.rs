//! `rashomon list systems`: one line for each system, or the details of one.

use std::collections::BTreeMap;

use rashomon_core::{OptionInfo, Unit};
use rashomon_plan::System;
use rashomon_plan::{registry, system_files};
use rashomon_results::terminal::{Align, Table};
use rashomon_run::{LOCAL_MACHINE, read_program};
use rashomon_system_file::Program;
use serde_json::{Value, json};

use super::ListArguments;
use crate::exit::{Exit, fail};
use crate::output::terminal;

pub(super) fn list(arguments: &ListArguments) -> Exit {
    let mut systems: Vec<System> =
        registry::systems().into_iter().map(System::from).chain(registry::programs(LOCAL_MACHINE)).collect();
    if let Some(name) = &arguments.name {
        systems.retain(|system| system.name == *name);
        if registry::is_program(name) {
            match read_program(name, &BTreeMap::new()) {
                Ok(program) => systems = vec![program],
                Err(error) => return fail(Exit::Usage, &error),
            }
        } else if systems.is_empty() {
            return fail(Exit::Usage, &registry::unknown("system", name, registry::names()));
        }
    }
    if arguments.json {
        outln!("{:#}", systems.iter().map(to_json).collect::<Value>());
    } else if arguments.name.is_some() {
        details(&systems[0]);
    } else {
        overview(&systems);
    }
    Exit::Valid
}

fn overview(systems: &[System]) {
    for family in systems.chunk_by(|one, next| one.family == next.family) {
        outln!("{}", family[0].family);
        let width = family.iter().map(|system| system.name.len()).max().unwrap_or(0);
        for system in family {
            outln!("  {:width$}  {}", system.name, system.summary);
        }
        outln!();
    }
    outln!("`rashomon list systems NAME` has the details, and the variants of a program.");
}

fn details(system: &System) {
    let (version, missing) = installation(system);
    let facts = [
        ("family", system.family.to_owned()),
        ("paper", system.paper.to_owned()),
        ("version", version.unwrap_or_default().to_owned()),
        ("missing", missing.unwrap_or_default()),
        ("nodes", system.nodes.to_string()),
        ("workloads", system.workloads.join(", ")),
        ("fails by design", system.flaw.map_or("", |flaw| flaw.summary).to_owned()),
        ("expected anomalies", system.flaw.map_or_default(|flaw| flaw.anomalies.join(", "))),
    ];
    table([&system.name, &system.summary], facts);
    let variant =
        |name: String| read_program(&format!("{}:{name}", system.argument()), &BTreeMap::new()).ok();
    let variants: Vec<_> =
        system_files::variants(system.argument()).into_iter().filter_map(variant).collect();
    table(
        ["variant", "what it is"],
        variants.iter().map(|variant| (variant.argument(), variant.summary.clone())),
    );
    table(["role", "what its nodes do"], system.roles.iter().map(|role| (&*role.name, role.summary.into())));
    table(
        ["option", "what it sets [default]"],
        system.options.iter().map(|option| (option.name, describe(option))),
    );
    table(["bug", "the mistake"], system.bugs.iter().map(|bug| (bug.name, bug.summary.into())));
    table(
        ["allowed behaviour", "why it is allowed"],
        system.allowed_behaviours.iter().map(|behaviour| (behaviour.name, behaviour.summary.into())),
    );
}

fn describe(option: &OptionInfo) -> String {
    let OptionInfo { summary, default, .. } = option;
    match option.unit {
        Unit::Names(names) => format!("{summary}: {} [{}]", names.join(", "), names[*default as usize]),
        _ => format!("{summary} [{default}]"),
    }
}

/// Prints the rows that have a value, if there are any.
fn table<'a>(head: [&str; 2], rows: impl IntoIterator<Item = (&'a str, String)>) {
    let mut rows = rows.into_iter().filter(|(_, value)| !value.is_empty()).peekable();
    if rows.peek().is_some() {
        let mut table = Table::new(&head.map(|name| (name, Align::Left)));
        rows.for_each(|(name, value)| table.row(vec![format!("  {name}"), value]));
        outln!("{}\n", table.render(terminal::width()));
    }
}

fn to_json(system: &System) -> Value {
    let (version, missing) = installation(system);
    let mut json = json!(system);
    json["file"] = system.kind.is_program().then(|| system.argument()).into();
    json["version"] = version.into();
    json["missing"] = missing.into();
    json
}

/// The version of an external program, and the reason if it cannot run.
fn installation(system: &System) -> (Option<&str>, Option<String>) {
    match system.kind.program().map_or(Ok(None), Program::installed) {
        Ok(version) => (version, None),
        Err(error) => (None, Some(error.reason)),
    }
}
