//! One run, from creating its folder to writing its report, against processes or simulated.

mod error;
mod finished_run;
mod notes;
mod outside;
mod perform;
#[cfg(feature = "live")]
pub(crate) mod processes;
mod scripted;
mod settings;
mod simulated;
mod source;
mod subject;
mod watchdog;
mod world;

#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::atomic::AtomicBool;

use rashomon_core::WorldError;
use rashomon_plan::Plan;
use rashomon_results::trials::TrialStatus;
use rashomon_results::{RunFolder, RunInfo, RunVerdict};
use rashomon_verdict::{CheckedRun, judge, without_facts};

use crate::progress::{Event, Observer, Phase};
use crate::trace::RunTrace;
pub use error::RunError;
pub use finished_run::FinishedRun;
pub use notes::{no_first_start_crash, only_in_real_time};
use perform::{Performed, perform, write_plan};
pub use scripted::{ScriptedRun, Transcript, simulate_script};
pub use settings::Settings;
pub use simulated::{
    SimulatedRun, in_memory, in_wrapped_simulation, scheduled, scheduled_in, seeded, simulate, simulated,
    start_simulation,
};
pub use source::Source;
use subject::Subject;
pub use watchdog::before_stuck_exit;
pub use world::{Finished, RunWorld};

/// Runs `source` in the world that `start` creates, checks the history, and writes the results to `folder`.
fn execute(
    source: Source<'_>,
    mut subject: Subject,
    folder: RunFolder,
    settings: &Settings,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
    start: impl FnOnce(&Path, &RunTrace) -> Result<Box<dyn RunWorld>, WorldError>,
) -> Result<FinishedRun, RunError> {
    let begun = settings.host.stopwatch();
    let commands = subject.commands.take();
    #[cfg(feature = "live")]
    let repeats = subject.repeats;
    let Performed { plan, stored_plan, facts, failure, trace } =
        perform(source, subject, &folder, settings, observer, interrupted, start).inspect_err(|error| {
            // The caller reports the error, also if the disk is full.
            let _ = folder.write_error(error.to_string());
        })?;

    observer.event(&Event::Phase(Phase::Checking));
    let run = CheckedRun::in_folder(&folder, facts, &plan.system.own_checkers, commands, settings.limits)?;
    let verdict = judge(&run, None);
    #[cfg(feature = "live")]
    let (run, verdict) = {
        use processes::control_run;
        match control_run::plan(&plan, &verdict, &run.facts.record.trials, &folder)? {
            Some(control) if repeats > 0 => {
                let mut run = run;
                let control = control_run::run(
                    control,
                    repeats,
                    &mut run.facts,
                    &folder,
                    settings,
                    observer,
                    interrupted,
                );
                let verdict = judge(&run, control.as_ref());
                (run, verdict)
            }
            _ => (run, verdict),
        }
    };
    let verdict = RunVerdict { info: verdict.info.timed(begun.elapsed()), ..verdict };
    let (mut facts, history) = run.into_parts();
    trace.finish(&verdict, &history, &facts.record.faults);
    facts.info = RunInfo { run: None, retry: None, ..verdict.info.clone() };
    // The observer has already seen the trials that passed.
    for (span, trial) in facts.record.trials.iter().zip(&verdict.trials) {
        if !span.has_passed || matches!(trial.status, TrialStatus::Failed | TrialStatus::Known) {
            observer.event(&Event::Trial(trial));
        }
    }

    observer.event(&Event::Phase(Phase::Reporting));
    let run = FinishedRun { folder, plan: stored_plan, verdict, history, failure, facts };
    run.publish(settings)?;
    Ok(run)
}

/// Runs the plan in a world that has already started.
pub fn in_world(
    plan: &Plan,
    world: Box<dyn RunWorld>,
    settings: &Settings,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
) -> Result<FinishedRun, RunError> {
    let folder = RunFolder::create_fresh(&settings.out, &plan.system.name)?;
    let subject = Subject::of(plan, false);
    execute(Source::Plan(plan), subject, folder, settings, observer, interrupted, |_, _| Ok(world))
}

/// The parts of a run's description that follow from its plan.
pub fn info(plan: &Plan) -> RunInfo {
    RunInfo {
        system: Some(plan.system.name.clone()),
        argument: Some(plan.system.argument().to_owned()).filter(|argument| *argument != plan.system.name),
        plan_hash: Some(plan.hash()),
        workload: Some(plan.workload.clone()),
        seed: Some(plan.seed.0),
        bugs: plan.bugs.clone(),
        flaw: plan.system.flaw.map(|flaw| flaw.summary.to_owned()),
        images: plan.system.declared.images.clone(),
        ..RunInfo::default()
    }
}

/// The verdict on a run that could not take place: `unknown`, with the reason.
pub fn not_run(plan: &Plan, reason: String) -> RunVerdict {
    without_facts(info(plan), reason)
}
