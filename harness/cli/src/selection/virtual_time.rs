//! The first part of a search of a program, which runs in virtual time.
//!
//! It never makes a search fail by itself. If the program cannot be simulated, real time gets the rest.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rashomon_core::Time;
use rashomon_plan::{Environment, Mode, Plan, Request};
use rashomon_results::{Case, Note, NoteKind, RunInfo, Shard, Status};
use rashomon_run::progress::{Event, NoObserver, Observer};
use rashomon_run::{FinishedRun, RunError, Settings, TimeBudget};
use rashomon_search::sweep::{SeedResults, SeedRun, Stop, Sweep, SweepOutcome, Turn};

use super::Member;
use crate::commands::sim::shrink::shrink_and_keep;
use crate::driver::Driver;
use crate::input::plan;

/// The shares of the budget for virtual time. The first counts that leaves enough for a run in real time.
const SHARES: [f64; 3] = [2.0 / 3.0, 1.0 / 2.0, 1.0 / 3.0];

/// How far a run of servers may fall behind real time, as it does while they start.
const MAX_LAG: Duration = Duration::from_secs(5);

/// What virtual time has found.
#[derive(Default)]
pub(crate) struct Simulated {
    /// It is over if the search needs no real time.
    pub(crate) sweep: Sweep,
    /// A stored run of each violation.
    pub(crate) runs: Vec<FinishedRun>,
    pub(crate) notes: Vec<Note>,
}

/// The sweep of a whole search. `real_time` carries out its second part, if that is needed.
pub(crate) fn continue_in_real_time(simulated: Sweep, real_time: impl FnOnce() -> Sweep) -> Sweep {
    if simulated.is_over {
        simulated
    } else if simulated.cases.is_empty() && simulated.errors.is_empty() {
        real_time()
    } else {
        simulated.join(real_time())
    }
}

impl Member {
    /// Simulates seeds for a share of the driver's budget, on this many cores. `log` gets the progress.
    pub(crate) fn search_in_virtual_time(
        &self,
        driver: &Driver,
        cores: usize,
        stop: Stop,
        log: &(dyn Fn(&str) + Sync),
    ) -> Simulated {
        // A user who counts the seeds asks for these runs. Measured times need real time.
        if !self.first.system.kind.is_program() || self.seeds.count.is_some() || self.first.measure.is_some()
        {
            return Simulated::default();
        }
        let (mut simulated, obstacle) = match self.prepare_simulation(driver) {
            Ok((request, time)) => {
                log(&format!("simulating for {:.0}s from seed {}", time.as_secs_f64(), self.seeds.first));
                self.simulate(&request, &driver.simulating(TimeBudget::start(time), cores), stop, log)
            }
            Err(reason) => (Simulated::default(), Some(reason)),
        };
        if let Some(reason) = obstacle.filter(|_| !simulated.sweep.is_over) {
            let text =
                format!("the search went on in real time: {}", reason.lines().next().unwrap_or_default());
            log(&text);
            simulated.notes.push(Note::new(NoteKind::Scope, text));
        }
        simulated
    }

    /// The request for simulations, and their time. An error says why there are none.
    fn prepare_simulation(&self, driver: &Driver) -> Result<(Request, Duration), String> {
        let request = plan::read(&self.flags, None, Environment::Simulation, Mode::Sweep);
        let request = request.and_then(|request| request.resolve(self.seeds.first).map(|_| request));
        let request = request.map_err(|error| error.to_string())?;
        rashomon_run::check_simulation(&self.first)
            .map_err(|reason| format!("this machine has no virtual time: {reason}"))?;
        let left = driver.shared.budget.left().unwrap_or_default();
        let leaves_enough =
            |time: &Duration| TimeBudget::start(left.saturating_sub(*time)).check_run(&self.first).is_ok();
        let time = SHARES.map(|share| left.mul_f64(share)).into_iter().find(leaves_enough);
        Ok((request, time.ok_or("the --budget is too short for virtual time too")?))
    }

    /// Also returns why the simulations have ended early, if a seed could not be judged.
    fn simulate(
        &self,
        request: &Request,
        driver: &Driver,
        stop: Stop,
        log: &(dyn Fn(&str) + Sync),
    ) -> (Simulated, Option<String>) {
        let (mut results, mut obstacle) = (SeedResults::default(), None);
        let is_slow = AtomicBool::new(false);
        let mut sweeps = driver.with_alarm(|is_late| {
            let begin = |_| (!is_late.load(Ordering::Relaxed)).then_some(());
            let execute = |turn: Turn, ()| {
                let plan = request.resolve(turn.seed).expect("what is right for one seed is right for all");
                let plan = plan.with_known(driver.shared.use_known);
                // With a plan file, only another sweep draws the same values.
                let command = plan::command("sim", &plan, &self.flags)
                    .with_each("--seeds", self.flags.plan.as_ref().map(|_| 1));
                let settings = driver.settings(&plan, &command);
                let is_server = !plan.system.conventions().uses_pipes;
                let mut pace = Pace { begun: Instant::now(), is_slow: &is_slow, is_late };
                let observer = if is_server { &mut pace as _ } else { &mut NoObserver as _ };
                SeedRun::unless(is_late, &driver.shared.budget, plan, settings, false, observer)
            };
            let record = |_, sweep: &mut Sweep, run: Option<SeedRun>| {
                let Some(run) = run.filter(|run| !run.case.vacuous) else { return };
                if run.case.status == Status::Unknown {
                    obstacle.get_or_insert_with(|| format!("{}: {}", name(&run.case), run.case.summary));
                    is_late.store(true, Ordering::Relaxed);
                    return;
                }
                if run.case.status == Status::Invalid {
                    log(&format!("{}: invalid", name(&run.case)));
                    is_late.fetch_or(stop != Stop::Never, Ordering::Relaxed);
                }
                results.add(sweep, run);
            };
            driver.campaign(vec![self.seeds], stop).run(begin, execute, record)
        });
        let sweep = sweeps.remove(0);
        let is_over = sweep.is_over;
        log(&format!("seeds in virtual time: {}", sweep.cases.len()));
        let keep =
            |plan: &Plan, settings: &Settings, run| shrink_and_keep(false, plan, run, settings, driver);
        let outcome = results.conclude(sweep, RunInfo::default(), Shard::WHOLE, true, &keep);
        let slowness =
            is_slow.into_inner().then(|| "virtual time is slower than real time for it".to_owned());
        (Simulated::of(outcome, is_over), obstacle.or(slowness))
    }
}

/// Ends the simulations if a run of servers falls behind real time.
struct Pace<'a> {
    begun: Instant,
    is_slow: &'a AtomicBool,
    is_late: &'a AtomicBool,
}

impl Observer for Pace<'_> {
    fn event(&mut self, event: &Event<'_>) {
        if matches!(event, Event::Tick(now) if self.begun.elapsed() > now.since(Time::ZERO) + MAX_LAG)
            && !self.is_late.swap(true, Ordering::Relaxed)
        {
            self.is_slow.store(true, Ordering::Relaxed);
        }
    }
}

impl Simulated {
    fn of(outcome: Result<SweepOutcome, RunError>, is_over: bool) -> Simulated {
        let SweepOutcome { suite, kept, .. } = match outcome {
            Ok(outcome) => outcome,
            Err(error) => {
                let sweep = Sweep { errors: vec![error.to_string()], is_over, ..Sweep::default() };
                return Simulated { sweep, ..Simulated::default() };
            }
        };
        let cases = suite.cases.into_iter().map(|case| Case { name: name(&case), ..case }).collect();
        Simulated {
            sweep: Sweep { cases, is_over, ..Sweep::default() },
            runs: kept.into_iter().map(|kept| kept.outcome).collect(),
            // The other notes say what real time adds.
            notes: suite.notes.into_iter().filter(|note| note.kind == NoteKind::Nondeterminism).collect(),
        }
    }
}

fn name(case: &Case) -> String {
    format!("{} in virtual time", case.name)
}
