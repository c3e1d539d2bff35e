//! The flags that say where results go.

use std::path::PathBuf;

use clap::Args;

/// The folder of runs without `--out`.
pub(super) const DEFAULT_OUT: &str = "runs";

/// Where results go.
#[derive(Clone, Debug, Args)]
pub(crate) struct OutputArguments {
    /// The folder for the runs, with a link `latest` to the last one and an index of all.
    #[arg(long, value_name = "DIR", default_value = DEFAULT_OUT)]
    pub(crate) out: PathBuf,
    /// Print the results as JSON; see `rashomon docs formats`.
    #[arg(long)]
    pub(crate) json: bool,
    /// The version of the system under test, such as a commit, for results and index [default: what the
    /// program itself says, or that of Rashomon].
    #[arg(long, value_name = "TEXT")]
    pub(crate) system_version: Option<String>,
    #[command(flatten)]
    pub(crate) files: FileArguments,
}

impl OutputArguments {
    /// Whether a command with several runs prints the verdict of each.
    pub(crate) fn prints_each_run(&self) -> bool {
        rashomon_live::logging::is_verbose() && !self.json
    }
}

/// Files for a CI system.
#[derive(Clone, Debug, Args)]
pub(crate) struct FileArguments {
    /// Write the results to this file as JUnit XML: a case for each seed, with the command that repeats it.
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Append the results to this file in Markdown, for the page of a CI job.
    #[arg(long, value_name = "FILE")]
    pub(crate) summary: Option<PathBuf>,
}
