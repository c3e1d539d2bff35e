//! Decides the verdict of a run of real processes, which may involve `[[known]]` entries and control runs.

use std::sync::atomic::AtomicBool;

use rashomon_core::{FaultKind, History, Time, Verdict};
use rashomon_plan::Avoidance;
use rashomon_results::{RunFolder, RunVerdict};
use rashomon_system_file::KnownEntry;
use rashomon_verdict::{Guarantees, InjectedFault, Triage, decide};

use super::evidence::RunEvidence;
use super::{Performed, RunError, Settings, control_run};
use crate::progress::Observer;

/// The results of the checkers of a run.
pub(super) struct Checked<'a> {
    pub(super) verdicts: Vec<Verdict>,
    pub(super) history: &'a History,
    /// Whether `history` is only a part of a long history.
    pub(super) is_excerpt: bool,
    pub(super) guarantees: Guarantees,
}

impl Checked<'_> {
    /// Returns the verdict. If a known failure has ended the run early, this also records in `run.learned`
    /// which fault the next runs should avoid.
    pub(super) fn decide(
        self,
        run: &mut Performed,
        folder: &RunFolder,
        settings: &Settings,
        observer: &mut dyn Observer,
        interrupted: &AtomicBool,
    ) -> Result<RunVerdict, RunError> {
        let Performed { plan, record, roles, rules, logs, repeats, .. } = &*run;
        let entries = settings.known(plan);
        let again = (!self.is_excerpt).then_some(settings.limits(plan));
        let triage = Triage {
            entries,
            faults: &record.faults,
            silent: &record.silent,
            recovery_checks: &record.recovery_checks,
            history: self.history,
            names: &plan.system.names(),
            roles,
            nodes: plan.nodes,
            start: (record.totals.tested > Time::ZERO).then_some(record.totals.start),
            is_complete: record.is_complete,
            evidence: &RunEvidence::new(folder.path(), plan, rules.as_ref(), logs, again),
        };
        let conclude = |control_run: Option<&RunVerdict>| {
            let verdict = decide(self.verdicts.clone(), record.clone(), self.guarantees, control_run);
            if plan.system.kind.is_program() { triage.apply(verdict, control_run) } else { verdict }
        };
        let mut verdict = conclude(None);
        if *repeats > 0
            && let Some(control) = control_run::plan(plan, &verdict, &record.trials, folder)?
        {
            match control_run::run(&control, *repeats, &verdict, folder, settings, observer, interrupted) {
                Ok(second) => verdict = conclude(Some(&second)),
                Err(note) => verdict.notes.push(note),
            }
        }
        if verdict.is_cut_short {
            let is_used =
                |entry: &&KnownEntry| verdict.unused_known.iter().all(|unused| unused.place != entry.place);
            let kinds: Vec<FaultKind> =
                entries.iter().filter(is_used).filter_map(|entry| entry.fault).collect();
            run.learned.avoided = to_avoid(&record.faults, &kinds);
        }
        Ok(verdict)
    }
}

/// Selects the fault to avoid after a known failure has ended a run. This is the last fault of a kind
/// that the matching entries of known failures have `named`, or else the last fault of the run.
fn to_avoid(faults: &[InjectedFault], named: &[FaultKind]) -> Avoidance {
    // Slow disks and restarts usually only prepare or follow another fault, so they are unlikely causes.
    let is_main = |fault: &&InjectedFault| !matches!(fault.kind, FaultKind::SlowDisk | FaultKind::Restart);
    let last = faults.iter().rfind(|fault| named.contains(&fault.kind));
    let fault = last.or(faults.iter().rfind(is_main)).or(faults.last());
    fault.map(|fault| Avoidance::of(fault.kind, fault.point.as_ref())).unwrap_or_default()
}
