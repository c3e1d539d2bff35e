//! `rashomon exec` and `rashomon heal`: the cluster of another command.

use std::os::unix::process::ExitStatusExt;
use std::path::Path;

use rashomon_live::program::{exec, ledger};

use crate::args::{ExecArguments, HealArguments};
use crate::exit::{Exit, fail};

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
