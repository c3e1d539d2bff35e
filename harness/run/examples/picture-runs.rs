//! Simulates the scripts of the files in `systems/pictures` that the arguments name.
//!
//! It prints a line of JSON for each picture, which `xtask/pictures/main.js` draws. To see all the steps that
//! a picture can show, pipe the output into `node xtask/pictures/main.js --steps`.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::Path;

use rashomon_core::{DurationRange, Map, NodeId, Validity, Value};
use rashomon_plan::registry::{Extensions, extend};
use rashomon_plan::{Mode, PlanFile, Request, Simulation};
use rashomon_run::{ScriptedRun, simulate_script};
use rashomon_sim::Timing;
use serde::Deserialize;
use serde_json::json;

/// One table of a file. The table `normal` is the first picture of the system's page.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Picture {
    /// The heading, which is also the alternative text in the page.
    title: String,
    /// What to notice, in a sentence or two.
    caption: String,
    /// As in a plan file.
    nodes: Option<u16>,
    /// As in a plan file.
    workload: Option<String>,
    /// As in a plan file.
    #[serde(default)]
    options: Map<String, Value>,
    /// Lines of the shell that run before the picture begins.
    #[serde(default)]
    setup: String,
    /// The lines of the shell that the picture shows.
    script: String,
    /// The steps to draw, apart from faults:
    ///
    /// - A kind of message (`vote`), a request (`Write`) or a reply (`write_ok`). After a colon come the
    ///   fields, variants and positions that its label keeps: `vote: term, last`. Without a colon, it keeps
    ///   all.
    /// - `state: role, term` for the changes of these fields of a node's state.
    /// - `log: is blocked` for the lines of a node's log that contain these words.
    /// - `durable` for the syncs of disks.
    show: Vec<String>,
    /// Nodes to leave out, and words of steps to leave out, such as `entries: []` or `n1 → n2 Ping`.
    #[serde(default)]
    hide: Vec<String>,
    /// Words of the label with which the picture begins, if that is after the start of the script.
    first: Option<String>,
    /// Words of the label with which the picture ends, if that is before the end of the script.
    last: Option<String>,
}

fn main() -> Result<(), Box<dyn Error>> {
    extend(Extensions::default().systems(rashomon_systems::systems()))?;
    for file in std::env::args().skip(1) {
        let system = Path::new(&file).file_stem().unwrap_or_default().to_string_lossy();
        let pictures: BTreeMap<String, Picture> =
            toml::from_str(&std::fs::read_to_string(&file)?).map_err(|error| format!("{file}: {error}"))?;
        for (name, picture) in pictures {
            match simulate(&system, &format!("{system}-{name}"), picture) {
                Ok(run) => println!("{run}"),
                Err(error) => {
                    eprintln!("{file}, picture `{name}`: {error}");
                    std::process::exit(1);
                }
            }
        }
    }
    Ok(())
}

fn simulate(system: &str, name: &str, picture: Picture) -> Result<Value, Box<dyn Error>> {
    let Picture { title, caption, nodes, workload, options, setup, script, show, hide, first, last } =
        picture;
    // With fixed latencies, nodes that do the same do it at the same time, and so share a row. A round
    // trip takes more than the 2 ms within which the report counts equal messages as one broadcast.
    let fixed = |micros| DurationRange::micros(micros, micros);
    let timing = Timing { message: fixed(1500), client: fixed(1000), sync: fixed(200), boot: fixed(5000) };
    let file = PlanFile {
        version: 1,
        system: Some(system.to_owned()),
        nodes,
        workload,
        options,
        simulation: Some(Simulation { timing, ..Simulation::default() }),
        ..PlanFile::default()
    };
    let plan = Request::new(file).in_mode(Mode::Shell).resolve(1)?;

    let lines = setup.lines().chain(script.lines()).map(str::to_owned).collect();
    let ScriptedRun { verdict, is_complete, transcript } = simulate_script(&plan, lines)?;
    let output = transcript.output.join("\n");
    if !is_complete {
        return Err(format!("the script has failed:\n{output}").into());
    }
    let has_flaw =
        rashomon_systems::systems().iter().any(|one| one.info.name == system && one.info.flaw.is_some());
    if verdict.valid == Validity::Invalid && !has_flaw {
        return Err(format!("the run is invalid: {}\n{output}", verdict.summary).into());
    }

    let start = transcript.line_starts.get(setup.lines().count()).ok_or("the script did not begin")?;
    let roles = plan.roles();
    let describe = |node| (node, json!({ "name": node, "role": roles.of(node).map(|role| &role.name) }));
    let nodes: BTreeMap<NodeId, Value> = NodeId::first(plan.nodes).into_iter().map(describe).collect();
    Ok(json!({
        "name": name, "title": title, "caption": caption, "show": show, "hide": hide,
        "first": first, "last": last, "nodes": nodes, "events": transcript.events, "start": start,
    }))
}
