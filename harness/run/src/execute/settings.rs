//! What a command passes to its runs, apart from their plans.

use std::path::PathBuf;

use rashomon_core::Shown;
use rashomon_plan::{KnownEntry, Plan, can_select};
use rashomon_results::{CommandLine, Note, RunFolder};
use rashomon_verdict::check::Limits;
use rashomon_verdict::{MAX_TRIES, Retry};

use crate::{Host, SearchRun, TimeBudget};

/// The settings of a run that are not stored in its plan.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct Settings {
    /// The folder in which the run's folder is created.
    pub out: PathBuf,
    /// The program that runs a node when called with `node SYSTEM --config FILE`.
    pub executable: PathBuf,
    /// The command that repeats the run, shown in the report.
    pub command: CommandLine,
    /// The version of the system under test, shown in the report.
    pub system_version: String,
    /// What the command adds to the notes of the verdict.
    pub notes: Vec<Note>,
    /// Whether every packet on the `tun` network is written to `packets.pcapng`.
    pub keep_packets: bool,
    /// Whether the run records no trace.
    pub no_trace: bool,
    /// What is printed of a program for Maelstrom while it runs.
    pub shown: Shown,
    /// Whether a run against real processes goes on after its first violation.
    pub full_length: bool,
    /// Whether the `[[known]]` entries of a system file apply.
    pub use_known: bool,
    /// Limits on the checkers' time and memory.
    pub limits: Limits,
    /// Whether the data of real nodes is kept after a valid run.
    pub keep_data: bool,
    /// Whether a fresh cluster runs the remaining trials after a failure.
    pub keep_going: bool,
    /// Whether `command` accepts `--only`, so that a report can show the command for a single trial.
    pub selects_trials: bool,
    /// The machine that runs the nodes.
    pub host: Host,
    /// The time that the whole command may take.
    pub budget: TimeBudget,
    /// The search that the run belongs to, if any.
    pub search: Option<SearchRun>,
    /// Whether this is the control run of an inconclusive run.
    pub is_control_run: bool,
}

impl Settings {
    /// The command that runs only these trials. `None` if the command cannot select any.
    pub(super) fn command_for(&self, trials: &[String]) -> Option<CommandLine> {
        self.selects_trials.then(|| self.command.clone().with_each("--only", trials))
    }

    /// The command that repeats only this trial of the run in `folder`, if the trial can be selected.
    /// It tries several seeds, because a failure may depend on the target and the timing of the fault.
    ///
    /// For a search, the command names the stored plan. The seed is not enough, since the earlier runs of a
    /// search decide which trials a run has.
    pub(super) fn trial_command(&self, plan: &Plan, folder: &RunFolder, trial: &str) -> Option<String> {
        // A simulation has a command that repeats it exactly.
        if !can_select(plan, trial) || self.command.verb() == Some("sim") {
            return None;
        }
        let of_plan = || self.command.test_of(["--plan", folder.plan_file().to_str()?, "--only", trial]);
        let once = self.command_for(&[trial.to_owned()]).or_else(of_plan)?;
        Some(once.with_flag("--seeds", MAX_TRIES).with(["--until-failure"]).to_string())
    }

    /// How to repeat a violation of a test or a search. Other commands offer only themselves.
    pub(super) fn retry(&self, plan: &Plan) -> Option<Retry> {
        let has_random_faults = plan.nemesis.random().is_some() && !plan.kinds().is_empty();
        if self.search.is_some() || self.selects_trials && has_random_faults {
            Some(Retry::Replay)
        } else {
            self.selects_trials.then_some(Retry::SameCommand)
        }
    }

    /// The `[[known]]` entries that apply to a run.
    pub(super) fn known(&self, plan: &Plan) -> Vec<KnownEntry> {
        if self.use_known { plan.system.declared.known.clone() } else { Vec::new() }
    }
}
