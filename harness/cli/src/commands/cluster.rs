//! `rashomon exec`, `rashomon heal` and `--hold`: a cluster after its test.

use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rashomon_core::Event;
use rashomon_live::program::{exec, ledger};
use rashomon_run::RunWorld;

use super::plan::{program, quoted};
use crate::args::{ExecArguments, HealArguments};
use crate::exit::{Exit, fail};

/// Keeps the nodes of a run up until Ctrl-C.
pub(super) fn hold(mut world: Box<dyn RunWorld>, run: &Path, interrupted: &AtomicBool) {
    let run = quoted(&run.display().to_string());
    errln!(
        "The nodes keep running until Ctrl-C. To look at one: {} exec n1 --run {run} -- COMMAND",
        program()
    );
    while !interrupted.load(Ordering::Relaxed) {
        match world.poll(world.now() + Duration::from_millis(100)) {
            Some(Event::Crash { node, report }) => errln!("{node} {report}"),
            Some(Event::Exit { exit, report }) => errln!("{} {report}", exit.node),
            _ => {}
        }
    }
}

pub(crate) fn exec(ExecArguments { node, run, command }: &ExecArguments) -> Exit {
    let folder = run.join(format!("nodes/{node}"));
    if !folder.is_dir() {
        return fail(Exit::Usage, &format!("{} is no run with a node {node}", run.display()));
    }
    match exec::run(&folder, command) {
        Ok(status) => std::process::exit(status.code().unwrap_or(128 + status.signal().unwrap_or(0))),
        Err(error) => fail(Exit::Usage, &format!("{node}: {error}")),
    }
}

pub(crate) fn heal(HealArguments { run }: &HealArguments) -> Exit {
    let active = match run.join("plan.json").metadata().and_then(|_| ledger::active(run)) {
        Ok(active) => active,
        Err(error) => {
            return fail(Exit::Usage, &format!("{} is not the folder of a run: {error}", run.display()));
        }
    };
    let mut exit = Exit::Valid;
    for fault in &active {
        match ledger::heal(fault, Path::new("/proc/self/exe")) {
            Ok(command) => outln!("healed: {command}"),
            Err(reason) => exit = fail(Exit::Harness, &reason),
        }
    }
    if exit == Exit::Valid {
        outln!("no fault of this run is active");
    }
    exit
}
