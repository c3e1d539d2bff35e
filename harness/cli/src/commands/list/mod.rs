//! `rashomon list`: lists systems, workloads, faults and other named items.

mod systems;

use clap::{Args, ValueEnum};
use rashomon_checkers::formats::Format;
use rashomon_checkers::generate::HistoryKind;
use rashomon_checkers::registry::{self, CheckerEntry};
use rashomon_core::generator::WorkloadOption;
use rashomon_core::{AnySystem, FaultKind, FoundIn, RoleInfo, Serves};
use rashomon_plan::registry::systems as all_systems;
use rashomon_results::terminal::{Align, Table};
use serde::Serialize;
use serde_json::{Value, json};

use crate::exit::{Exit, fail};
use crate::output::terminal;

/// List systems, bugs, faults, checkers and whatever else has a name.
#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// What to list.
    pub(crate) what: Listed,
    /// A system: show its details, or only its bugs, behaviours, invariants, scenarios, roles or probes.
    pub(crate) name: Option<String>,
    /// Print an array of JSON objects.
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Listed {
    /// The systems that can be tested.
    Systems,
    /// What clients can request.
    Workloads,
    /// The faults that can be injected.
    Faults,
    /// The seeded bugs of each system.
    Bugs,
    /// The allowed behaviour of each system that looks like a bug and must not be reported.
    Behaviours,
    /// The rules that the nodes of each system must follow, checked against the events that they report.
    Invariants,
    /// What each system must do after the faults of a run, for --scenario.
    Scenarios,
    /// The roles that the nodes of each system play.
    Roles,
    /// What the nodes of each system report about themselves: the names for scripted faults.
    Probes,
    /// The checkers: the names for `check --model`.
    Checkers,
    /// The formats of histories, for `check`, `convert` and `generate`.
    Formats,
    /// The kinds of histories that can be generated, and the violations that each can have.
    Generators,
}

/// A listing, as a table and as JSON.
struct Listing {
    table: Table,
    json: Vec<Value>,
}

pub(crate) fn run(arguments: &ListArguments) -> Exit {
    let of_systems = |listing: fn(&[AnySystem]) -> Listing| match &arguments.name {
        Some(name) => rashomon_plan::registry::system(name).map(|system| listing(&[system])),
        None => Ok(listing(&all_systems())),
    };
    let listing = match arguments.what {
        Listed::Systems => return systems::list(arguments),
        Listed::Bugs => of_systems(bugs),
        Listed::Behaviours => of_systems(behaviours),
        Listed::Invariants => of_systems(invariants),
        Listed::Scenarios => of_systems(scenarios),
        Listed::Roles => of_systems(roles),
        Listed::Probes => of_systems(probes),
        _ if arguments.name.is_some() => {
            return fail(Exit::Usage, &"this list does not depend on a system, and takes no name");
        }
        Listed::Workloads => Ok(workloads()),
        Listed::Faults => Ok(faults()),
        Listed::Checkers => Ok(checkers()),
        Listed::Formats => Ok(formats()),
        Listed::Generators => Ok(generators()),
    };
    let listing = match listing {
        Ok(listing) => listing,
        Err(error) => return fail(Exit::Usage, &error),
    };
    if arguments.json {
        outln!("{:#}", Value::Array(listing.json));
    } else {
        outln!("{}", listing.table.render(terminal::width()));
    }
    Exit::Valid
}

/// Builds a listing of `items`. For each item, `show` returns its table row and its JSON value.
fn list<T>(
    columns: &[&'static str],
    items: impl IntoIterator<Item = T>,
    show: impl Fn(&T) -> (Vec<String>, Value),
) -> Listing {
    let columns: Vec<_> = columns.iter().map(|name| (*name, Align::Left)).collect();
    let mut listing = Listing { table: Table::new(&columns), json: Vec::new() };
    for item in items {
        let (cells, json) = show(&item);
        listing.table.row(cells);
        listing.json.push(json);
    }
    listing
}

/// Lists items grouped by system. The JSON of each item also names its system.
fn by_system<T: Serialize>(
    systems: &[AnySystem],
    columns: &[&'static str],
    items: impl Fn(&AnySystem) -> Vec<T>,
    show: impl Fn(&T) -> Vec<String>,
) -> Listing {
    let mut listing = list(columns, [], |()| unreachable!("there is no item yet"));
    for system in systems {
        let items = items(system);
        if !items.is_empty() {
            listing.table.heading(system.info.name);
        }
        for item in items {
            let mut cells = show(&item);
            cells[0].insert_str(0, "  ");
            listing.table.row(cells);
            let mut json = json!(item);
            json["system"] = system.info.name.into();
            listing.json.push(json);
        }
    }
    listing
}

fn workloads() -> Listing {
    let head = ["workload", "what clients request; options with default and range"];
    list(&head, &rashomon_plan::registry::workloads(), |info| {
        let options = info.options.iter().map(|one| format!("{} {}", one.option.name(), one.describe()));
        let (checkers, options) = (info.checkers.join(", "), options.collect::<Vec<_>>().join(", "));
        let cells =
            vec![info.name.into(), format!("{} (checked by {checkers}). Options: {options}", info.summary)];
        let options = info.options.iter().map(|&WorkloadOption { option, default, range }| {
            let range = [range.0, range.1].map(|number| option.text(number));
            json!({
                "name": option.name(), "summary": option.summary(), "default": option.text(default),
                "range": range, "allowed": option.allowed(),
            })
        });
        let json = json!({
            "workload": info.name, "summary": info.summary, "checkers": info.checkers,
            "requests": info.requests, "options": options.collect::<Vec<_>>(),
        });
        (cells, json)
    })
}

fn faults() -> Listing {
    list(&["fault", "what it does"], FaultKind::builtin(), |kind| {
        let (name, summary) = (kind.name(), kind.spec().summary);
        (vec![name.into(), summary.into()], json!({"fault": name, "summary": summary}))
    })
}

fn bugs(systems: &[AnySystem]) -> Listing {
    by_system(
        systems,
        &["bug", "found in", "the mistake, and what it causes"],
        |system| system.info.bugs.to_vec(),
        |bug| {
            let found_in = match bug.found_in {
                FoundIn::Live => "live, sim",
                FoundIn::Sim => "sim",
            };
            vec![bug.name.into(), found_in.into(), format!("{}. Causes: {}", bug.summary, bug.anomaly)]
        },
    )
}

fn behaviours(systems: &[AnySystem]) -> Listing {
    #[derive(Serialize)]
    struct Row {
        behaviour: &'static str,
        summary: &'static str,
        /// The property that the behaviour deliberately violates.
        violates: &'static str,
    }
    let rows = |system: &AnySystem| {
        let behaviours = system.info.allowed_behaviours.iter();
        let row = |behaviour: &rashomon_core::AllowedBehaviour| Row {
            behaviour: behaviour.name,
            summary: behaviour.summary,
            violates: (behaviour.violates)().promise,
        };
        behaviours.map(row).collect()
    };
    by_system(systems, &["behaviour", "what does not hold, and why that is allowed"], rows, |row: &Row| {
        vec![row.behaviour.into(), format!("Does not hold: {}. Allowed: {}", row.violates, row.summary)]
    })
}

fn invariants(systems: &[AnySystem]) -> Listing {
    #[derive(Serialize)]
    struct Row {
        invariant: &'static str,
        promise: &'static str,
    }
    let rows = |system: &AnySystem| {
        let invariants = (system.invariants)();
        invariants.iter().map(|held| Row { invariant: held.name, promise: held.promise }).collect()
    };
    by_system(systems, &["invariant", "what it promises"], rows, |row: &Row| {
        vec![row.invariant.into(), row.promise.into()]
    })
}

fn scenarios(systems: &[AnySystem]) -> Listing {
    #[derive(Serialize)]
    struct Row {
        scenario: &'static str,
        summary: &'static str,
    }
    let rows = |system: &AnySystem| {
        let scenarios = rashomon_plan::scenarios::supported(&(*system).into()).into_iter();
        scenarios.map(|scenario| Row { scenario: scenario.name(), summary: scenario.summary() }).collect()
    };
    by_system(systems, &["scenario", "the system"], rows, |row: &Row| {
        vec![row.scenario.into(), row.summary.into()]
    })
}

fn roles(systems: &[AnySystem]) -> Listing {
    by_system(
        systems,
        &["role", "nodes", "requests", "what its nodes do"],
        |system| system.info.roles.to_vec(),
        |role: &RoleInfo| {
            let nodes = match (role.at_least, role.at_most) {
                (least, most) if least == most => least.to_string(),
                (least, u16::MAX) => format!("{least} or more"),
                (least, most) => format!("{least} to {most}"),
            };
            let requests = match role.serves {
                Serves::Everything => "all".to_owned(),
                Serves::Nothing => "none".to_owned(),
                Serves::Only(types) => types.join(" "),
            };
            vec![role.name.into(), nodes, requests, role.summary.into()]
        },
    )
}

fn probes(systems: &[AnySystem]) -> Listing {
    by_system(
        systems,
        &["probe", "fields"],
        |system| (system.probes)(),
        |probe| vec![probe.name.into(), probe.fields.join(" ")],
    )
}

fn checkers() -> Listing {
    list(&["checker", "what it decides"], registry::checkers(), |entry: &&CheckerEntry| {
        let text = entry.description();
        let json = json!({
            "checker": entry.name, "summary": text.summary, "notes": text.notes,
            "operations": text.operations, "indeterminate": text.indeterminate,
            "anomalies": text.anomalies, "source": text.source,
        });
        (vec![entry.name.into(), text.summary.into()], json)
    })
}

fn formats() -> Listing {
    list(&["format", "written", "what it is"], Format::ALL, |format| {
        let (name, summary, can_write) = (format.name(), format.summary(), format.can_write());
        let json = json!({"format": name, "summary": summary, "read": true, "written": can_write});
        (vec![name.into(), if can_write { "yes" } else { "no" }.into(), summary.into()], json)
    })
}

fn generators() -> Listing {
    list(&["kind", "what clients do, and the possible violations"], HistoryKind::ALL, |kind| {
        let violations: Vec<_> = kind.violations().iter().map(|violation| violation.name()).collect();
        let json = json!({"kind": kind.name(), "summary": kind.summary(), "violations": violations});
        let cell = format!("{}. Violations: {}", kind.summary(), violations.join(", "));
        (vec![kind.name().into(), cell], json)
    })
}
