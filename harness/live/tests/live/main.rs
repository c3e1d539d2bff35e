//! Tests of the live world with real processes.
//!
//! A node is this program again, run as `PROGRAM node SYSTEM --config FILE`. The standard test harness does not accept such
//! arguments, so this file is a small harness of its own. Words on the command line select the tests whose names contain them.

/// Defines `TESTS`, the tests of a module with their names. `NAME: Loopback` marks one that looks at processes from outside, and
/// so does not work if these have namespaces of their own.
macro_rules! tests {
    ($($name:ident $(: $fabric:ident)?),* $(,)?) => {
        pub(crate) const TESTS: &[crate::Test] = &[$((stringify!($name), $name, &[$(crate::FabricKind::$fabric)?])),*];
    };
}

mod bench;
mod support;
mod test_system;

mod client_programs;
mod clients;
mod clocks;
mod disk;
mod network;
mod processes;
mod programs;
mod start;

use std::io::Read;
use std::path::Path;
use std::process::ExitCode;

use rashomon_live::FabricKind;
use rashomon_live::program::host::{self, HOST, PIPES};

/// The name of a test, a function that panics if it fails, and the fabric that it needs, if any.
type Test = (&'static str, fn(), &'static [FabricKind]);

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["node", HOST, "--config", config] => {
            let Err(error) = host::run(Path::new(config));
            eprintln!("{error}");
            ExitCode::FAILURE
        }
        ["node", PIPES, "--config", config] => {
            let Err(error) = host::run_piped(Path::new(config));
            eprintln!("{error}");
            ExitCode::FAILURE
        }
        ["node", system, "--config", config] => run_node(system, Path::new(config)),
        ["program-harness", dir] => programs::run_harness(Path::new(dir)),
        ["client-harness", dir] => client_programs::run_harness(Path::new(dir)),
        ["harness", dir] => support::run_harness(Path::new(dir)),
        ["bench", rest @ ..] => bench::run(rest),
        words => run_tests(&words.iter().copied().filter(|word| !word.starts_with('-')).collect::<Vec<_>>()),
    }
}

/// Runs a node process, or a program that does not behave like one.
fn run_node(system: &str, config: &Path) -> ExitCode {
    let wait_for_harness = || {
        std::io::stdin().read_to_end(&mut Vec::new()).expect("standard input can be read");
        ExitCode::SUCCESS
    };
    match system {
        "test" => {
            match rashomon_live::node::run(&rashomon_core::AnySystem::of::<test_system::TestSystem>(), config)
            {
                Ok(()) => ExitCode::SUCCESS,
                Err(error) => {
                    eprintln!("{error}");
                    ExitCode::from(101)
                }
            }
        }
        "exits" => {
            eprintln!("the disk is missing");
            ExitCode::from(3)
        }
        "prints-text" => {
            println!("hello, world");
            wait_for_harness()
        }
        "never-ready" => {
            eprintln!("still starting");
            wait_for_harness()
        }
        other => {
            eprintln!("unknown system `{other}`");
            ExitCode::from(254)
        }
    }
}

/// Runs the selected tests and prints their results.
fn run_tests(words: &[&str]) -> ExitCode {
    let all = [
        start::TESTS,
        processes::TESTS,
        network::TESTS,
        clients::TESTS,
        disk::TESTS,
        clocks::TESTS,
        programs::TESTS,
        client_programs::TESTS,
    ];
    let selected = |name: &str| words.is_empty() || words.iter().any(|word| name.contains(word));
    let tests: Vec<Test> = all.concat().into_iter().filter(|(name, ..)| selected(name)).collect();
    println!("\nrunning {} tests", tests.len());
    let mut failed = 0;
    for (name, test, needs) in &tests {
        if needs.iter().any(|fabric| *fabric != support::fabric()) {
            println!("test {name} ... SKIPPED: it looks at the nodes from outside their namespaces");
            continue;
        }
        let passed = std::panic::catch_unwind(test).is_ok();
        println!("test {name} ... {}", if passed { "ok" } else { "FAILED" });
        failed += usize::from(!passed);
    }
    println!("\n{} passed, {failed} failed\n", tests.len() - failed);
    if failed == 0 && !(tests.is_empty() && words.is_empty()) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
