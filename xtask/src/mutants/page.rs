//! `docs/development/mutants.md`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail};

use super::Results;
use super::check::{Outcome, Trial};
use super::source::Kind;

/// The file with the explanations.
const FILE: &str = "systems/mutants.toml";

const HEAD: &str = "# Which mutants are found

How good is the search for bugs that were not seeded? `cargo xtask mutants` makes mutants of the reference systems, one at
a time, and runs a sweep with each. A parser finds the places, in the files with the protocol, and a fixed shuffle draws some of
them for each system that the release build of `rashomon` lists. The mutants resemble real bugs:
";

/// What a person says about a mutant that was not found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    /// The system keeps its promises.
    Harmless,
    /// It is only slower, or less available.
    Slower,
    /// It gives no wrong answer, but it can stop making progress.
    Liveness,
    /// It breaks a promise of safety.
    Missed,
}

/// What people say about the mutants that were not found, by system and name.
pub(super) struct Explanations(BTreeMap<String, BTreeMap<String, String>>);

impl Explanations {
    pub(super) fn read(root: &Path) -> Result<Explanations> {
        let text = fs::read_to_string(root.join(FILE)).with_context(|| FILE.to_owned())?;
        let explanations = Explanations(toml::from_str(&text).with_context(|| FILE.to_owned())?);
        for (name, text) in explanations.0.values().flatten() {
            if class(text).is_none() {
                bail!(
                    "{FILE}: `{name}` begins with none of `harmless:`, `slower:`, `liveness:` and `missed:`"
                );
            }
        }
        Ok(explanations)
    }

    fn of(&self, system: &str, name: &str) -> Option<&str> {
        self.0.get(system)?.get(name).map(String::as_str)
    }
}

fn class(text: &str) -> Option<(Class, &str)> {
    let (class, why) = text.split_once(": ")?;
    let class = match class {
        "harmless" => Class::Harmless,
        "slower" => Class::Slower,
        "liveness" => Class::Liveness,
        "missed" => Class::Missed,
        _ => return None,
    };
    Some((class, why))
}

/// How many mutants had each result.
#[derive(Clone, Copy, Debug, Default)]
struct Count {
    history: u32,
    stopped: u32,
    invariant: u32,
    missed: u32,
    liveness: u32,
    slower: u32,
    harmless: u32,
    unexplained: u32,
}

impl Count {
    fn add(&mut self, trial: &Trial, explanation: Option<&str>) {
        let counter = match (&trial.outcome, explanation.and_then(class)) {
            (Outcome::History { .. }, _) => &mut self.history,
            (Outcome::Stopped { .. }, _) => &mut self.stopped,
            (Outcome::Invariant { .. }, _) => &mut self.invariant,
            (_, Some((Class::Missed, _))) => &mut self.missed,
            (_, Some((Class::Liveness, _))) => &mut self.liveness,
            (_, Some((Class::Slower, _))) | (Outcome::LessAvailable(_), None) => &mut self.slower,
            (_, Some((Class::Harmless, _))) => &mut self.harmless,
            (
                Outcome::Survived | Outcome::NotReached | Outcome::NoDifference | Outcome::OutOfTime(_),
                None,
            ) => &mut self.unexplained,
        };
        *counter += 1;
    }

    /// The shares that were found, with and without invariants, if so many were not.
    fn shares(&self, not_found: u32) -> String {
        let by_clients = self.history + self.stopped;
        let found = by_clients + self.invariant;
        let all = found + not_found;
        let share = |part: u32| {
            let permille = (1000 * part + all / 2).checked_div(all);
            permille
                .map_or_else(|| "-".to_owned(), |permille| format!("{}.{}%", permille / 10, permille % 10))
        };
        format!("{} ({})", share(found), share(by_clients))
    }

    /// A row of the table. What is not explained counts as missed.
    fn row(&self, name: &str) -> String {
        let Count { history, stopped, invariant, liveness, slower, harmless, .. } = *self;
        let missed = self.missed + self.unexplained;
        let mutated = history + stopped + invariant + missed + liveness + slower + harmless;
        format!(
            "| {name} | {mutated} | {history} | {stopped} | {invariant} | {missed} | {liveness} | {slower} | {harmless} | {} | {} |\n",
            self.shares(missed),
            self.shares(missed + liveness),
        )
    }
}

const COLUMNS: &str = "| | mutants | found by histories | stopped | found by invariants only | missed | liveness only | only slower | harmless | found (without invariants) | the same, with liveness |
|---|---|---|---|---|---|---|---|---|---|---|
";

/// The page. `exists` says whether the code of a mutant still exists.
pub(super) fn write(results: &Results, explanations: &Explanations, exists: impl Fn(&str) -> bool) -> String {
    let (mut systems, mut kinds, mut total) = (Vec::new(), BTreeMap::<Kind, Count>::new(), Count::default());
    let mut survivors = String::new();
    for (system, trials) in &results.systems {
        let mut count = Count::default();
        let mut rows = String::new();
        let mut trials: Vec<&Trial> = trials.iter().collect();
        trials.sort_by_key(|trial| &trial.name);
        for trial in trials {
            let explanation = explanations.of(system, &trial.name);
            for count in [&mut count, &mut total, kinds.entry(trial.kind).or_default()] {
                count.add(trial, explanation);
            }
            if let Some(result) = result(trial, explanation) {
                let name = trial.name.replace('|', "\\|");
                let _ = writeln!(rows, "| {name} | {result} |");
            }
        }
        if !rows.is_empty() {
            let _ = write!(survivors, "\n### {system}\n\n| place and change | result |\n|---|---|\n{rows}");
        }
        systems.push((system, count));
    }
    let mut page = HEAD.to_owned();
    for kind in kinds.keys() {
        let _ = write!(page, "\n- {}", kind.name());
    }
    let _ =
        write!(page, "\n\nEach sweep has {} seeds, like `rashomon sim SYSTEM --seeds {0}`.", results.seeds);
    page.push_str(MEANING);
    page.push_str(COLUMNS);
    for (system, count) in &systems {
        page.push_str(&count.row(&format!("`{system}`")));
    }
    page.push_str(&total.row("all"));
    page.push_str("\nThe same by kind:\n\n");
    page.push_str(COLUMNS);
    for (kind, count) in &kinds {
        page.push_str(&count.row(kind.name()));
    }
    page.push_str("\n## What was not found\n");
    page.push_str(&survivors);
    let stale = explanations.0.values().flat_map(BTreeMap::keys).filter(|name| !exists(name));
    let stale: Vec<&String> = stale.collect();
    if !stale.is_empty() {
        let _ = write!(
            page,
            "\n## Explanations without a place\n\nThe code has changed. Remove them from `{FILE}`:\n\n"
        );
        for name in stale {
            eprintln!("{FILE} explains a change that is no longer possible: {name}");
            let _ = writeln!(page, "- {name}");
        }
    }
    page
}

const MEANING: &str = "\n\n- *Stopped*: a node crashed, the system did not recover, it failed a liveness check or a failover, or too many runs proved nothing.
  Such a sweep fails with exit code 2 and needs no invariant. So *without invariants* counts these, and those that histories show.
- *Missed*: not found, and some execution breaks a promise of safety. That includes executions that no sweep draws, such as those
  with a malformed request.
- *Liveness only*: not found, and no answer is wrong, but in some execution the system stops making progress.
- *Only slower*: not found, and the system makes progress, but needs more time, messages or space.
- *Harmless*: not found, and the system keeps its promises all the same.

The last four classes come from reading the code, and `systems/mutants.toml` has the reasons. *Found* is the share of all that were found
or missed. The last column also counts *liveness only* as missed. That is the stricter measurement, since many that were found
break only liveness, too.

A mutant that is not found is tried again in a system with the same code: those of `consistent_hashing` in `dynamo`, those of `raft`
in `sharding`, and those of `lock` in `redlock`, which gets only lost, duplicated and reordered messages.
The command fails if the sweep of a correct system has a false positive.
[benchmarks.md](benchmarks.md#mutants) says how sure these shares are.

";

/// What the page says about a mutant that was not found.
fn result(trial: &Trial, explanation: Option<&str>) -> Option<String> {
    if trial.outcome.is_found() {
        return None;
    }
    if let Some((class, why)) = explanation.and_then(class) {
        return Some(match class {
            Class::Harmless => format!("harmless: {why}"),
            Class::Slower => format!("only slower: {why}"),
            Class::Liveness => format!("**liveness only**: {why}"),
            Class::Missed => format!("**missed**: {why}"),
        });
    }
    Some(match &trial.outcome {
        Outcome::NotReached => "**missed**: never reached".to_owned(),
        Outcome::NoDifference => {
            "**missed**: as many operations succeeded as usual, and it is not explained yet".to_owned()
        }
        Outcome::LessAvailable(share) => {
            format!("only slower: {:.0}% of the operations succeeded", share * 100.0)
        }
        _ => "**missed**: not explained yet".to_owned(),
    })
}
