//! Makes mutants of the reference systems, and measures which of them a sweep finds.
//!
//! All mutants are compiled into one binary, each behind a switch. So a mutant costs a sweep and no build.

mod build;
mod check;
mod mutate;
mod page;
mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;

use anyhow::{Context, Result, bail};
use clap::{Args, ValueEnum};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::runs;
use build::Workspace;
use check::{Correct, Outcome, Sweeps, Trial};
use source::{Effects, Mutant};

/// The key-value store is shared code. It counts as a part of the protocols of these systems.
const KV: (&str, [&str; 3]) = ("systems/kit/src/kv", ["raft", "paxos", "primary_backup"]);

/// Systems that share their code with another. A mutant that is not found in the first is tried in the
/// second.
const VARIANTS: [(&str, &str); 3] =
    [("consistent_hashing", "dynamo"), ("lock", "redlock"), ("raft", "sharding")];

/// Files that describe a system, check it, or parse requests.
const NO_PROTOCOL: [&str; 9] = [
    "bugs.rs",
    "digest.rs",
    "golden.rs",
    "invariants.rs",
    "mod.rs",
    "request.rs",
    "system.rs",
    "tests.rs",
    "views.rs",
];

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Only these systems [default: all].
    systems: Vec<String>,
    /// The number of mutants for each system.
    #[arg(long, default_value_t = 20)]
    sample: usize,
    /// Draws the mutants. Take a new one after the search was improved with the results of this one.
    #[arg(long, default_value_t = 15)]
    seed: u64,
    /// The seeds of each sweep.
    #[arg(long, default_value_t = 300)]
    seeds: u64,
    /// Sweeps at a time.
    #[arg(long, default_value_t = 2)]
    jobs: usize,
    /// Which results of the last time are measured again.
    #[arg(long, value_enum, default_value_t)]
    again: Again,
    /// Write the page again from the last results.
    #[arg(long)]
    page: bool,
}

/// Which mutants are checked again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Again {
    /// All.
    #[default]
    All,
    /// Those that clients did not notice. So a sweep of few seeds can come first.
    Unnoticed,
    /// None: only mutants that are new in the sample.
    None,
}

impl Again {
    fn includes(self, known: &Trial) -> bool {
        match self {
            Again::All => true,
            Again::Unnoticed => {
                !known.outcome.is_found() || matches!(known.outcome, Outcome::Invariant { .. })
            }
            Again::None => false,
        }
    }
}

/// A system with everything that can go wrong in it.
struct Subject {
    name: String,
    /// The paths of the files of its protocol.
    files: Vec<String>,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").canonicalize()?;
    let mut subjects = subjects(&root)?;
    let mut files = BTreeMap::new();
    for subject in &subjects {
        plan(&root, subject, &mut files)?;
    }
    let wanted = &arguments.systems;
    if let Some(unknown) = wanted.iter().find(|name| !subjects.iter().any(|subject| subject.name == **name)) {
        bail!("there is no system `{unknown}`");
    }
    subjects.retain(|subject| wanted.is_empty() || wanted.contains(&subject.name));
    let names: BTreeSet<String> = files.values().flatten().map(|(_, mutant)| mutant.name.clone()).collect();
    let results_file = root.join("target/mutants/results.json");
    let mut results: Results = match fs::read(&results_file) {
        Ok(text) => serde_json::from_slice(&text).context("reading the last results")?,
        Err(_) => Results::default(),
    };
    if !arguments.page {
        results = measure(&root, &subjects, files, results, &results_file, arguments)?;
    }
    let explanations = page::Explanations::read(&root)?;
    let text = page::write(&results, &explanations, |name| names.contains(name));
    fs::write(root.join("docs/development/mutants.md"), text).context("writing docs/development/mutants.md")
}

/// Checks the sample, the first mutant of each system first. The file always has the results so far.
fn measure(
    root: &Path,
    subjects: &[Subject],
    mut files: Files,
    mut results: Results,
    results_file: &Path,
    arguments: &Arguments,
) -> Result<Results> {
    let mut sample = Vec::new();
    for subject in subjects {
        let drawn = draw(subject, &files, arguments);
        let known = results.systems.entry(subject.name.clone()).or_default();
        known.retain(|known| {
            !arguments.again.includes(known) && drawn.iter().any(|(_, name)| *name == known.name)
        });
        sample
            .extend(drawn.into_iter().enumerate().map(|(rank, (switch, _))| (rank, &*subject.name, switch)));
    }
    sample.sort_unstable();
    for mutants in files.values_mut() {
        mutants.retain(|(switch, _)| sample.iter().any(|(.., drawn)| drawn == switch));
    }
    let binary = Workspace::new(root).build(&mut files)?;
    results.seeds = arguments.seeds;
    let variant =
        |system: &str| VARIANTS.iter().find(|(first, _)| *first == system).map(|(_, second)| *second);
    let systems =
        subjects.iter().flat_map(|subject| [Some(&*subject.name), variant(&subject.name)]).flatten();
    let correct: BTreeMap<&str, Correct> = systems.map(|system| (system, Correct::default())).collect();
    let sweeps = |system| Sweeps { binary: &binary, system, seeds: arguments.seeds };
    let results = Mutex::new(results);
    runs::in_parallel(sample, arguments.jobs, |(_, system, switch)| {
        let mutant = files.values().flatten().find(|(number, _)| *number == switch);
        // It does not compile.
        let Some((_, Mutant { name, kind, .. })) = mutant else { return Ok(()) };
        if results.lock().expect("no job panics").systems[system].iter().any(|known| known.name == *name) {
            return Ok(());
        }
        let mut outcome = sweeps(system).check(switch, &correct[system])?;
        if let Some(variant) = variant(system).filter(|_| !outcome.is_found()) {
            let second = sweeps(variant).check(switch, &correct[variant])?;
            if second.is_found() || matches!(outcome, Outcome::NotReached) {
                outcome = second;
            }
        }
        eprintln!("{system}, {name}\n    {outcome:?}");
        let mut results = results.lock().expect("no job panics");
        let trial = Trial { name: name.clone(), kind: *kind, outcome };
        results.systems.get_mut(system).expect("every system has an entry").push(trial);
        Ok(fs::write(results_file, serde_json::to_vec_pretty(&*results)?)?)
    })?;
    for (system, correct) in &correct {
        sweeps(system).totals(correct)?;
    }
    Ok(results.into_inner().expect("no job panicked"))
}

/// What came of the mutants, kept below `target`.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Results {
    /// The number of seeds of each sweep.
    seeds: u64,
    systems: BTreeMap<String, Vec<Trial>>,
}

/// The mutants of each file, with the numbers of their switches.
type Files = BTreeMap<String, Vec<(usize, Mutant)>>;

/// Every system of the registry that has seeded bugs and a folder of its own, `systems/FAMILY/src/NAME`.
fn subjects(root: &Path) -> Result<Vec<Subject>> {
    let sources = build::sources(root)?;
    let in_folder = |folder: &str| -> Vec<String> {
        let is_protocol = |(parent, name): (&str, &str)| parent == folder && !NO_PROTOCOL.contains(&name);
        let code = sources.iter().filter(|path| Path::new(path).extension() == Some("rs".as_ref()));
        code.filter(|path| path.rsplit_once('/').is_some_and(is_protocol)).cloned().collect()
    };
    let subject = |system: &Value| {
        let (family, name) = (system["family"].as_str()?, system["name"].as_str()?);
        let mut files = in_folder(&format!("systems/{family}/src/{name}"));
        if KV.1.contains(&name) {
            files.extend(in_folder(KV.0));
        }
        (system["bugs"][0].is_object() && !files.is_empty()).then(|| Subject { name: name.to_owned(), files })
    };
    let listed = Command::new(runs::binary()?).args(["list", "systems", "--json"]).output()?;
    let systems: Vec<Value> = serde_json::from_slice(&listed.stdout).context("listing the systems")?;
    Ok(systems.iter().filter_map(subject).collect())
}

/// Adds the mutants in the files of a system.
fn plan(root: &Path, subject: &Subject, files: &mut Files) -> Result<()> {
    let mut texts = Vec::new();
    for file in &subject.files {
        texts.push((fs::read_to_string(root.join(file))?, file.clone()));
    }
    let effects = Effects::new(texts.iter().map(|(text, _)| text.as_str()))?;
    for (text, file) in &texts {
        if !files.contains_key(file) {
            let first = 1 + files.values().map(Vec::len).sum::<usize>();
            let (_, name) = file.split_once("/src/").context("a system is in a crate")?;
            let found = source::mutants(name, text, &effects).with_context(|| format!("parsing {file}"))?;
            files.insert(file.clone(), (first..).zip(found).collect());
        }
    }
    Ok(())
}

/// The first mutants of a system in an order that depends on their names and the seed, and on nothing else.
/// Each comes with the number of its switch.
fn draw(subject: &Subject, files: &Files, arguments: &Arguments) -> Vec<(usize, String)> {
    let mutants = subject.files.iter().filter_map(|file| files.get(file)).flatten();
    let mut drawn: Vec<(usize, String)> =
        mutants.map(|(switch, mutant)| (*switch, mutant.name.clone())).collect();
    eprintln!("{}: {} of {} mutants", subject.name, arguments.sample.min(drawn.len()), drawn.len());
    // FNV-1a, mixed once more.
    let rank = |name: &str| {
        let start = arguments.seed ^ 0xcbf2_9ce4_8422_2325;
        let hash =
            name.bytes().fold(start, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
        (hash ^ hash >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    };
    drawn.sort_by_key(|(_, name)| rank(name));
    drawn.truncate(arguments.sample);
    drawn
}
