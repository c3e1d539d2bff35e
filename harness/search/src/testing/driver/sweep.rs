//! Runs a test of async code with many seeds, and finds out whether a failure repeats.

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::channel;
use std::time::Instant;

use rashomon_core::{Seed, Validity};
use rashomon_report::index;
use rashomon_results::{Case, Note, NoteKind, RunInfo, Shard, StoreError};
use rashomon_run::{FinishedRun, RunError, seeded};

use super::Driver;
use super::panics::PanicWatch;
use crate::shrink::sim::{Kept, NotShrunk};
use crate::sweep::{Difference, Sweep, SweepOutcome, seed_name};
use crate::testing::{TestError, TestOutcome, environment};

/// Number of further runs of a seed that has failed.
const RERUNS: usize = 3;

type Test<'a> = dyn Fn(Driver, u64) -> Result<TestOutcome, TestError> + Sync + 'a;

impl Driver {
    /// Calls `test` for one seed after the other, until a run fails. `RASHOMON_SEED` replaces the seeds.
    ///
    /// `test` creates a runtime and an empty system, and [runs](Driver::run) the driver that it gets. With
    /// the feature `seeded-entropy`, each call has a fresh thread whose entropy follows the seed. A failed
    /// seed runs three more times, and the outcome says how often the failure repeated.
    ///
    /// ```
    /// # use rashomon_search::testing::{self as rashomon, Service, TestError};
    /// # async fn start_cluster(seed: u64) -> impl Service { Cluster }
    /// # fn block_on<T>(future: impl Future<Output = T>) -> T { unimplemented!() }
    /// # struct Cluster;
    /// # impl Service for Cluster {
    /// #     async fn request(&self, _: rashomon_core::NodeId, request: rashomon_core::Value)
    /// #         -> Result<rashomon_core::Value, rashomon::RequestError> { Ok(request) }
    /// #     fn now(&self) -> std::time::Duration { unimplemented!() }
    /// #     async fn sleep(&self, _: std::time::Duration) {}
    /// # }
    /// fn is_linearizable() -> Result<(), TestError> {
    ///     let outcome = rashomon::drive("register").nodes(3).sweep(0..50, |driver, seed| {
    ///         // `block_on` creates a runtime with one thread and a virtual clock.
    ///         block_on(async { driver.run(&start_cluster(seed).await).await })
    ///     })?;
    ///     outcome.assert_valid();
    ///     Ok(())
    /// }
    /// ```
    pub fn sweep(
        self,
        seeds: Range<u64>,
        test: impl Fn(Driver, u64) -> Result<TestOutcome, TestError> + Sync,
    ) -> Result<TestOutcome, TestError> {
        let begun = Instant::now();
        let mut sweep = Sweep::default();
        // The latest run with each verdict.
        let mut latest = BTreeMap::new();
        let mut difference = None;
        for seed in environment::seeds(&seeds)? {
            let mut run = self.run_seed(seed, &test)?;
            sweep.is_over = run.verdict.valid != Validity::Valid && !run.verdict.is_vacuous();
            if sweep.is_over {
                difference = self.repeat(seed, &test, &mut run).map_err(RunError::from)?;
            }
            sweep.cases.push(case(seed, &run));
            if let Some(previous) = latest.insert(run.verdict.valid, run) {
                previous.folder.remove().map_err(RunError::from)?;
            }
            if sweep.is_over {
                break;
            }
        }
        let (_, worst) = latest.last_key_value().expect("a sweep has a seed");
        let info = RunInfo { run: None, ..worst.verdict.info.clone() }.timed(begun.elapsed());
        let mut suite = sweep.into_suite("drive", info, Shard::WHOLE);
        // A vacuous run does not end the sweep, so the last run may have another verdict than the sweep.
        let shown = if suite.valid == Validity::Valid { latest.pop_first() } else { latest.pop_last() };
        let (_, shown) = shown.expect("a sweep has a seed");
        latest.into_values().try_for_each(|run| run.folder.remove()).map_err(RunError::from)?;
        shown.folder.make_latest().map_err(RunError::from)?;
        index::write(&self.test.out).map_err(RunError::from)?;
        let notes = shown.verdict.notes.iter().filter(|note| note.kind == NoteKind::Reproduction);
        suite.notes.extend(notes.cloned());
        let kept = vec![Kept::unshrunk(shown, NotShrunk::Disabled)];
        Ok(TestOutcome::of_sweep(&SweepOutcome { suite, kept, difference })?)
    }

    fn run_seed(&self, seed: u64, test: &Test<'_>) -> Result<FinishedRun, TestError> {
        let (sender, runs) = channel();
        let run = || {
            let panics = Some(PanicWatch::start());
            test(Driver { seed, sweep: Some(sender), panics, ..self.clone() }, seed)
        };
        let command = self.test.settings(seed).command.to_string();
        match catch_unwind(AssertUnwindSafe(|| seeded(Seed(seed), run))) {
            Ok(Ok(_)) => {}
            Ok(Err(TestError::Run(reason))) => {
                return Err(TestError::Run(format!("{reason}\nTo repeat it: {command}")));
            }
            Ok(Err(error)) => return Err(error),
            Err(_) => return Err(TestError::Panic(command)),
        }
        match (runs.try_recv(), runs.try_recv()) {
            (Ok(run), Err(_)) => Ok(run),
            _ => Err(TestError::Usage("the function of a sweep must run its driver exactly once".to_owned())),
        }
    }

    /// Runs a failed seed again, and notes the result in its report. A run with a worse verdict replaces
    /// `failed`. Returns the first difference between the runs.
    fn repeat(
        &self,
        seed: u64,
        test: &Test<'_>,
        failed: &mut FinishedRun,
    ) -> Result<Option<Difference>, StoreError> {
        let mut reruns = Vec::new();
        let mut excerpt = Vec::new();
        for _ in 0..RERUNS {
            match self.run_seed(seed, test) {
                Ok(run) if run.verdict.valid > failed.verdict.valid => {
                    reruns.push(std::mem::replace(failed, run));
                }
                Ok(run) => reruns.push(run),
                // An error must not hide the failure.
                Err(error) => excerpt.push(format!("one run has no verdict: {error}")),
            }
        }
        let symptom = |run: &FinishedRun| {
            let Case { valid, findings, .. } = case(seed, run);
            (valid, findings.into_iter().next().map(|finding| finding.symptom))
        };
        let repeated = reruns.iter().filter(|run| symptom(run) == symptom(failed)).count();
        let summary = match repeated {
            0 => format!("the failure did not repeat in {RERUNS} other runs of seed {seed}"),
            _ => format!("the failure repeated in {repeated} of {RERUNS} other runs of seed {seed}"),
        };
        failed.add_note(Note { kind: NoteKind::Reproduction, text: summary, excerpt })?;
        let difference = reruns.iter().find_map(|run| Difference::of_service(seed, [failed, run]));
        if let Some(difference) = &difference {
            failed.add_note(difference.note())?;
        }
        reruns.into_iter().try_for_each(|run| run.folder.remove())?;
        Ok(difference)
    }
}

fn case(seed: u64, run: &FinishedRun) -> Case {
    Case { vacuous: run.verdict.is_vacuous(), ..Case::new(seed_name(seed), &run.verdict) }
}
