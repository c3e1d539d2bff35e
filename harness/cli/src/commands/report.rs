//! `rashomon report`: writes the report of a run again.

use std::path::PathBuf;

use clap::Args;
use rashomon_results::RunFolder;

use crate::exit::{Exit, fail};

/// Write the report of a run again, from its files.
#[derive(Debug, Args)]
pub(crate) struct ReportArguments {
    /// The run's folder.
    #[arg(default_value = "runs/latest")]
    pub(crate) run: PathBuf,
}

pub(crate) fn run(arguments: &ReportArguments) -> Exit {
    match RunFolder::open(&arguments.run).and_then(|folder| folder.write_report()) {
        Ok(path) => {
            outln!("{}", path.display());
            Exit::Valid
        }
        Err(error) => fail(Exit::Usage, &error),
    }
}
