//! Tests of the live world with real processes.
//!
//! A node is this program again, run as `PROGRAM node SYSTEM --config FILE`. The standard test harness does
//! not accept such arguments, so this file has its own `main`.

/// Defines `TESTS`, the tests of a module with their names. In `NAME: CHECK...`, each function `CHECK` of
/// this file says whether the test can run here.
macro_rules! tests {
    ($($name:ident $(: $($check:ident)+)?),* $(,)?) => {
        pub(crate) const TESTS: &[crate::Test] = &[$((stringify!($name), $name, &[$($(crate::$check),+)?])),*];
    };
}

mod bench;
mod support;
mod test_system;

mod client_programs;
mod clients;
mod clocks;
mod crashes;
mod disk;
mod network;
mod processes;
mod programs;
mod start;
mod virtual_time;

use std::io::Read;
use std::path::Path;
use std::process::ExitCode;

use libtest_mimic::{Arguments, Trial};
use rashomon_core::{AnySystem, FabricKind};
use rashomon_live::{Subprocess, check_virtual_time};

/// The name of a test, a function that panics if it fails, and the checks of its requirements.
type Test = (&'static str, fn(), &'static [fn() -> Result<(), String>]);

fn main() -> ExitCode {
    if let Some(subprocess) = Subprocess::requested() {
        let result = rashomon_live::run_subprocess(&subprocess).inspect_err(|error| eprintln!("{error}"));
        return result.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS);
    }
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["node", system, "--config", config] => run_node(system, Path::new(config)),
        ["program-harness", dir] => programs::run_harness(Path::new(dir)),
        ["client-harness", dir] => client_programs::run_harness(Path::new(dir)),
        ["harness", dir] => support::run_harness(Path::new(dir)),
        ["bench", rest @ ..] => bench::run(rest),
        _ => run_tests(),
    }
}

/// Runs a node process, or a program that does not behave like one.
fn run_node(system: &str, config: &Path) -> ExitCode {
    let wait_for_harness = || {
        std::io::stdin().read_to_end(&mut Vec::new()).expect("standard input can be read");
        ExitCode::SUCCESS
    };
    let serve = |system: AnySystem| match rashomon_live::reference_node::run(&system, config) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(101)
        }
    };
    match system {
        "test" => serve(AnySystem::of::<test_system::TestSystem>()),
        "tcp" => serve(AnySystem::of::<test_system::TcpSystem>()),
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
fn run_tests() -> ExitCode {
    let all = [
        start::TESTS,
        processes::TESTS,
        network::TESTS,
        clients::TESTS,
        disk::TESTS,
        clocks::TESTS,
        programs::TESTS,
        crashes::TESTS,
        client_programs::TESTS,
        virtual_time::TESTS,
    ];
    let mut arguments = Arguments::from_args();
    // Each test starts a cluster, which needs the cores.
    arguments.test_threads.get_or_insert(1);
    libtest_mimic::run(&arguments, all.concat().into_iter().map(trial).collect()).exit_code()
}

/// A test that cannot run here is ignored, or fails if `RASHOMON_NO_SKIPS` is set.
fn trial((name, test, checks): Test) -> Trial {
    let possible = checks.iter().try_for_each(|check| check());
    let possible = possible.inspect_err(|reason| eprintln!("SKIPPED {name}: {reason}"));
    let is_ignored = possible.is_err() && std::env::var_os("RASHOMON_NO_SKIPS").is_none();
    Trial::test(name, move || Ok(possible.map(|()| test())?)).with_ignored_flag(is_ignored)
}

fn check_clocks() -> Result<(), String> {
    rashomon_live::check_clocks().map_err(|error| error.to_string())
}

fn check_own_disks() -> Result<(), String> {
    let kind = rashomon_live::best_disk();
    rashomon_live::check_disk(kind).map_err(|error| error.to_string())?;
    rashomon_live::acquire_disk(kind).map_err(|error| error.to_string())
}

fn check_loopback() -> Result<(), String> {
    match support::fabric() {
        FabricKind::Loopback => Ok(()),
        FabricKind::Tun => Err("it looks at the nodes from outside their namespaces".to_owned()),
    }
}
