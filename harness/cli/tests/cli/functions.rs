//! The user's own functions: follows `docs/guide/functions.md`, and runs its examples as real processes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use macro_rules_attribute::apply;
use tempfile::TempDir;

use crate::live_test;
use crate::support::{Ended, command_of, example, wait};

const PAGE: &str = include_str!("../../../../docs/guide/functions.md");
const LICENSE: &str = include_str!("../../../../LICENSE");
const SOURCES: [&str; 2] = [
    include_str!("../../../../examples/functions/inverted-index.rs"),
    include_str!("../../../../examples/functions/transformations.rs"),
];

fn folder() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("LICENSE"), LICENSE).unwrap();
    folder
}

fn run(folder: &Path, command: &str) -> Ended {
    wait(prepare(folder, command).spawn().unwrap())
}

/// Parses a command of the page. The examples are built already.
fn prepare(folder: &Path, command: &str) -> Command {
    let (program, arguments) = match command.strip_prefix("cargo run --example ") {
        Some(rest) => rest.split_once(" -- ").map(|(name, arguments)| (example(name), arguments)).unwrap(),
        None => command.split_once(' ').map(|(program, arguments)| (program.into(), arguments)).unwrap(),
    };
    command_of(&program, folder, arguments)
}

/// The code blocks of the page in this language.
fn blocks(language: &str) -> impl Iterator<Item = &'static str> {
    PAGE.split("```").filter_map(move |block| block.strip_prefix(language)?.strip_prefix('\n'))
}

#[test]
fn the_page_shows_the_examples_and_their_output() {
    assert_eq!(
        blocks("rust,ignore").filter(|code| SOURCES.iter().any(|source| source.contains(code))).count(),
        3
    );
    let folder = folder();
    for step in blocks("console").flat_map(|block| block.split("$ ").skip(1)) {
        let (command, shown) = step.split_once('\n').unwrap();
        let (command, code) = command.split_once("# exit code ").unwrap_or((command, "0"));
        let output = run(folder.path(), command).exits(code.parse().unwrap()).stdout;
        let flat = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        for piece in shown.split("...").flat_map(str::lines) {
            assert!(flat(&output).contains(&flat(piece)), "`{command}` does not print `{piece}`: {output}");
        }
    }
}

#[test]
fn a_simulation_with_a_global_counter_does_not_repeat_and_keeps_its_failure() {
    for seeds in ["", "--seeds 1"] {
        let folder = folder();
        let flags = format!("--seed 1 {seeds} --time-limit 3s --scenario none");
        let ended =
            run(folder.path(), &format!("cargo run --example mistakes -- sim numbered-lines {flags}"));
        ended.exits(1).prints("two runs of seed 1 differ").prints("not shrunk");
        let verdict = fs::read_to_string(folder.path().join("runs/latest/verdict.json")).unwrap();
        assert_eq!(verdict.parse::<serde_json::Value>().unwrap()["status"], "invalid");
    }
}

#[test]
fn jobs_can_be_typed() {
    let scripts = blocks("sh").filter(|block| block.contains("<<END"));
    for (block, result) in scripts.zip(["[be,[1,2]]", "[be,sleep]"]) {
        let (command, script) = block.trim_end_matches("END\n").split_once("<<END\n").unwrap();
        let (folder, name) = (folder(), "script");
        fs::write(folder.path().join(name), script).unwrap();
        let input = fs::File::open(folder.path().join(name)).unwrap();
        let ended = wait(prepare(folder.path(), command).stdin(input).spawn().unwrap()).exits(0);
        assert!(
            ended.stdout.lines().any(|line| line.starts_with("ok") && line.contains(result)),
            "{ended:?}"
        );
    }
}

/// Runs a job with real processes, and returns its output.
fn output_of(example: &str, job: &str) -> String {
    let (folder, flags) = (folder(), "--input LICENSE --seed 1 --time-limit 3s --nemesis kill,partition");
    let ended = run(folder.path(), &format!("cargo run --example {example} -- test {job} {flags}"));
    // In so short a run a fault may miss, which makes it unknown.
    assert!(matches!(ended.code, Some(0 | 2)), "{ended:?}");
    assert!(ended.stdout.contains(&format!("valid    {job}")), "{ended:?}");
    fs::read_to_string(folder.path().join("runs/latest/output.txt")).unwrap()
}

#[apply(live_test!)]
fn real_processes_build_the_inverted_index() {
    let mut index: BTreeMap<String, BTreeSet<usize>> = BTreeMap::new();
    for (line, number) in LICENSE.to_lowercase().lines().zip(1..) {
        for word in line.replace(|c: char| !c.is_alphabetic(), " ").split_whitespace() {
            index.entry(word.to_owned()).or_default().insert(number);
        }
    }
    let expected: Vec<_> =
        index.iter().map(|(word, lines)| format!("\"{word}\"\t{}", serde_json::json!(lines))).collect();
    assert_eq!(output_of("inverted-index", "inverted-index").lines().collect::<Vec<_>>(), expected);
}

#[apply(live_test!)]
fn real_processes_run_transformations() {
    assert!(output_of("transformations", "common-words").contains("11\t[10,\"contributor\"]\n"));
    assert!(output_of("transformations", "predictions").contains("\"apache\"\t[null,"));
}

#[test]
fn a_function_that_differs_between_processes_is_caught() {
    let command = "cargo run --example mistakes -- test process-ids --time-limit 3s --nemesis none";
    run(folder().path(), command).exits(1).prints("wrong-rows");
}

#[test]
fn a_panic_is_reported_with_its_message() {
    let run = |flags| run(folder().path(), &format!("cargo run --example mistakes -- sim numbers {flags}"));
    run("--input LICENSE").exits(254).logs("the input LICENSE: a function panicked: each line is a number");
    run("--seed 1 --time-limit 1s --no-shrink").exits(1).prints("bad-record");
}
