//! `rashomon report`: writes the report of a run again.

use std::path::PathBuf;

use clap::Args;
use rashomon_results::RunFolder;
use rashomon_results::store::OwnFile;
use rashomon_verdict::stored::{JudgedRun, Options, judge_folder};

use crate::exit::{Exit, fail};

/// Write the report of a run again, from its files.
///
/// The verdict is computed again. If the folder is damaged or unfinished, the report says so.
#[derive(Debug, Args)]
pub(crate) struct ReportArguments {
    /// The run's folder.
    #[arg(default_value = "runs/latest")]
    pub(crate) run: PathBuf,
}

pub(crate) fn run(arguments: &ReportArguments) -> Exit {
    let written = RunFolder::open(&arguments.run).and_then(|folder| {
        OwnFile::Report.check(folder.path())?;
        let run = judge_folder(&folder, Options::default()).unwrap_or_else(|error| {
            errln!("warning: {error}");
            JudgedRun::unknown(&folder, &error)
        });
        if let Err(error) = run.folder.trace() {
            errln!("warning: {error}");
        }
        rashomon_report::write_with(&run.folder, &run.verdict, run.history.as_ref())?;
        Ok(run.folder.report_file())
    });
    match written {
        Ok(path) => {
            outln!("{}", path.display());
            Exit::Valid
        }
        Err(error) => fail(Exit::Usage, &error),
    }
}
