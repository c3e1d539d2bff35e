//! Repeats one stored schedule for each bug, known flaw and allowed behaviour, so no test has to search.
//!
//! The file `systems/FAMILY/zoo/SYSTEM.jsonl` has one schedule on each line. A change of a protocol can
//! invalidate a schedule. [`UPDATE`] then searches for a new one, and keeps all others.

use std::fs;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::{SystemInfo, Validity};
use rashomon_plan::schedule::{self, Schedule};
use rashomon_plan::{Plan, registry};
use rashomon_results::{CommandLine, RunVerdict};
use rashomon_run::progress::NoObserver;
use rashomon_run::{Source, simulate};
use rashomon_verdict::check::Limits;

use super::{Subject, Variant, is_find, is_problem};
use crate::shrink::sim::{Effort, shrink};
use crate::sweep::check;

const UPDATE: &str = "UPDATE_ZOO=1 cargo test --release -p rashomon-search --lib zoo::stored";
/// Maximum number of seeds in the search for a schedule.
const MAX_SEEDS: u64 = 2000;
/// Maximum number of attempts to shrink a run. Unlike a time limit, it does not depend on the machine.
const MAX_ATTEMPTS: u64 = 300;

#[test]
fn every_bug_and_allowed_behaviour_shows_in_its_stored_schedule() {
    crate::register_systems();
    let errors: Vec<String> = registry::systems().iter().flat_map(|system| errors(&system.info)).collect();
    assert!(errors.is_empty(), "{}\n\nTo replace these schedules, run: {UPDATE}", errors.join("\n"));
}

/// Checks the file of a system. With `UPDATE_ZOO`, repairs the file instead.
fn errors(system: &SystemInfo) -> Vec<String> {
    crate::register_systems();
    let is_update = std::env::var_os("UPDATE_ZOO").is_some();
    let file = format!("systems/{}/zoo/{}.jsonl", system.family, system.name);
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(&file);
    let old = fs::read_to_string(&path).unwrap_or_default();
    let mut unused: Vec<&str> = old.lines().collect();
    let mut new = String::new();
    let mut errors = Vec::new();
    for subject in Subject::all([*system]).iter().filter(|subject| subject.variant != Variant::Correct) {
        let line = unused.extract_if(.., |line| is_of(subject, line)).next();
        match line.ok_or("no schedule".to_owned()).and_then(|line| verify(subject, line).map(|()| line)) {
            Ok(line) => new.extend([line, "\n"]),
            Err(_) if is_update => new.extend([&search(subject), "\n"]),
            Err(reason) => errors.push(format!("{file}: {:?}: {reason}", subject.variant)),
        }
    }
    if !is_update {
        errors.extend(
            unused.iter().map(|line| format!("{file}: a schedule of no bug or behaviour: {line:.400}")),
        );
    } else if new != old {
        fs::write(path, new).unwrap();
    }
    errors
}

/// Whether the line is a schedule of this subject.
fn is_of(subject: &Subject, line: &str) -> bool {
    crate::register_systems();
    let flags = subject.flags();
    schedule::parse("", line).is_ok_and(|Schedule { plan, .. }| {
        plan.system.name == subject.system.name
            && plan.bugs == flags.bugs
            && plan.behaviour == flags.behaviour
    })
}

/// Requires the stored violation with the bug, and no violation without it. An allowed behaviour must occur,
/// and must not be reported.
fn verify(subject: &Subject, line: &str) -> Result<(), String> {
    crate::register_systems();
    let mut schedule = schedule::parse("", line).map_err(|error| error.to_string())?;
    let verdict = repeat(&schedule);
    let require = |holds: bool, expected: &str, verdict: &RunVerdict| {
        if holds { Ok(()) } else { Err(format!("expected {expected}, but got: {}", verdict.summary)) }
    };
    if let Variant::Allowed { behaviour } = subject.variant {
        let is_seen = verdict.allowed_behaviours.iter().any(|seen| seen.behaviour == behaviour);
        return require(is_seen && !is_problem(&verdict, false), "a valid run that shows it", &verdict);
    }
    let finding = schedule.shrunk.take().ok_or("the schedule names no finding")?.finding;
    let is_found = is_find(&verdict) && finding.among(&verdict.checkers).next().is_some();
    require(is_found && verdict.valid == Validity::Invalid, &finding.to_string(), &verdict)?;
    if schedule.plan.bugs.is_empty() {
        return Ok(());
    }
    schedule.plan = schedule.plan.forged_for_test(|plan| plan.bugs.clear());
    let verdict = repeat(&schedule);
    require(verdict.valid != Validity::Invalid, "no violation without the bug", &verdict)
}

fn repeat(schedule: &Schedule) -> RunVerdict {
    let never = AtomicBool::new(false);
    simulate(Source::Schedule(schedule), Limits::default(), false, &mut NoObserver, &never).unwrap().verdict
}

/// Tries the seeds of the zoo until one gives a line that passes [`verify`].
fn search(subject: &Subject) -> String {
    let candidate = |seed| {
        let plan = subject.plan(seed).unwrap();
        if subject.variant.is_faulty() {
            return if is_find(&check(&plan)) { shrunk(&plan) } else { None };
        }
        // This run is valid, so it cannot be shrunk. To keep it small, try short time limits first.
        let time_limit = plan.time_limit.min(Duration::from_secs(1 + seed / 8));
        Some(Schedule::generated(plan.with_scenarios(&[]).changed(|plan| plan.time_limit = time_limit).ok()?))
    };
    let lines = (0..MAX_SEEDS).filter_map(candidate);
    let mut lines = lines.map(|schedule| schedule.to_text().lines().map(str::trim).collect::<String>());
    let line = lines.find(|line| verify(subject, line).is_ok());
    line.unwrap_or_else(|| panic!("{}: no seed shows {:?}", subject.system.name, subject.variant))
}

fn shrunk(plan: &Plan) -> Option<Schedule> {
    let effort = Effort { jobs: 1, attempts: MAX_ATTEMPTS, time: None };
    shrink(plan, &CommandLine::default(), &effort, &AtomicBool::new(false), &|_| {}).ok()
}
