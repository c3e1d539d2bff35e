//! `rashomon heal`: heals the faults that a killed test has left on other machines.

use std::path::{Path, PathBuf};

use clap::Args;
use rashomon_live::command::ledger;

use crate::exit::{Exit, fail};

/// Heal the faults that a killed test has left on other machines.
///
/// This executes the `heal` commands that the run's folder records, so use it only on runs that you trust.
#[derive(Debug, Args)]
pub(crate) struct HealArguments {
    /// The run's folder.
    #[arg(default_value = "runs/latest")]
    pub(crate) run: PathBuf,
}

pub(crate) fn run(HealArguments { run }: &HealArguments) -> Exit {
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
