//! `rashomon explore`: a sweep of real processes, for as long as a budget lasts.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use rashomon_core::{FaultKind, Validity};
use rashomon_results::{Case, RunInfo, RunVerdict, Suite, counted};
use rashomon_run::check::Limits;
use rashomon_run::plan::Environment;
use rashomon_run::progress::NoObserver;
use rashomon_run::sweep::{describe, not_run, sweep};
use rashomon_run::{Afterwards, FabricKind, Outcome, Plan, RunError, Settings, acquire_tun};

use super::plan::{self, Request};
use super::results::{conclude_suite, interruption, print, print_paragraph, swept_case};
use crate::args::{ExploreArguments, PlanArguments};
use crate::exit::{Exit, fail};
use crate::progress;

/// A shorter run has no time for its faults.
const SHORTEST_RUN: Duration = Duration::from_secs(15);

struct Search<'a> {
    arguments: &'a ExploreArguments,
    interrupted: &'a AtomicBool,
    begun: Instant,
    bar: ProgressBar,
    results: Mutex<Results>,
}

#[derive(Default)]
struct Results {
    cases: Vec<Case>,
    has_shown_violation: bool,
    /// What ends the search: the harness has failed, or the system has never started.
    error: Option<(Exit, String)>,
    failovers: u64,
    restarts: u64,
    /// The kinds of fault that have taken effect.
    kinds: Vec<FaultKind>,
}

pub(crate) fn run(arguments: &ExploreArguments) -> Exit {
    let planned = Request::read(&arguments.plan, None, Environment::Processes).and_then(|request| {
        let request = request.on(arguments.fabric);
        Ok((request.drawn(request.seed().unwrap_or(0))?, request))
    });
    let (first, request) = match planned {
        Ok(planned) => planned,
        Err(error) => return fail(Exit::Usage, &error),
    };
    // This must come before anything that starts a thread.
    if first.fabric == FabricKind::Tun
        && let Err(error) = acquire_tun()
    {
        return fail(Exit::Harness, &format!("--fabric tun does not work here: {error}"));
    }
    let interrupted = &match interruption() {
        Ok(interrupted) => interrupted,
        Err(error) => return fail(Exit::Harness, &error),
    };
    let budget = humantime::format_duration(arguments.budget).to_string().replace(' ', "");
    let is_limited = first.fabric == FabricKind::Loopback && first.system.kind.is_program();
    let limits = if is_limited { " (without network faults)" } else { "" };
    errln!("exploring {} for {budget}, fabric {}{limits}", first.system.name, first.fabric);
    let bar = progress::spinner(&format!("{{spinner}} {{elapsed}} of {budget}, {{pos}} runs done"));
    let search = Search { arguments, interrupted, begun: Instant::now(), bar, results: Mutex::default() };
    let positions = arguments.shard.positions(arguments.seeds.unwrap_or(u64::MAX)).enumerate();
    let seeds = positions
        .take_while(|(count, _)| {
            search.results().error.is_none() && (*count == 0 || search.time_left() >= SHORTEST_RUN)
        })
        .map(|(_, position)| first.seed.0.wrapping_add(position));
    let is_last = |verdict: &RunVerdict| verdict.valid == Validity::Invalid && !arguments.keep_going;
    // Runs that wait for their turn would overrun the budget.
    let jobs = if first.is_exclusive() { 1 } else { arguments.jobs.into() };
    sweep(seeds, jobs, is_last, interrupted, |seed| match request.drawn(seed) {
        Ok(plan) => search.run(plan),
        Err(error) => {
            search.results().error = Some((Exit::Usage, format!("seed {seed}: {error}")));
            not_run(&first, error.to_string())
        }
    });
    search.bar.finish_and_clear();
    search.conclude(&first, &budget)
}

impl Search<'_> {
    fn results(&self) -> MutexGuard<'_, Results> {
        self.results.lock().expect("no thread panics while it counts")
    }

    fn time_left(&self) -> Duration {
        self.arguments.budget.saturating_sub(self.begun.elapsed())
    }

    fn command(&self, plan: &Plan, flags: &PlanArguments, more: &str) -> String {
        let fabric = self.arguments.fabric.map(|fabric| format!(" --fabric {fabric}")).unwrap_or_default();
        plan::command(
            "explore",
            plan.system.argument(),
            flags,
            None,
            &format!("--seed {}{fabric} {more}", plan.seed),
        )
    }

    fn run(&self, mut plan: Plan) -> RunVerdict {
        let mut flags = self.arguments.plan.clone();
        let left = Duration::from_secs(self.time_left().as_secs()).max(SHORTEST_RUN);
        if left < plan.time_limit && plan.nemesis.closed_loop().is_some() {
            (plan.time_limit, flags.time_limit) = (left, Some(left));
        }
        let settings = Settings {
            out: self.arguments.output.out.clone(),
            executable: PathBuf::from("/proc/self/exe"),
            command: self.command(&plan, &flags, "--seeds 1"),
            system_version: self.arguments.output.version(plan.system.version()),
            keep_packets: false,
            afterwards: Afterwards::default(),
            keep_going: false,
            limits: Limits::default(),
        };
        let log = |text: &str| {
            self.bar.suspend(|| errln!("{:4} s  seed {}: {text}", self.begun.elapsed().as_secs(), plan.seed));
        };
        log(&describe(&plan));
        let outcome = rashomon_run::live(&plan, &settings, &mut NoObserver, self.interrupted);
        let verdict = self.results().add(&plan, outcome.as_ref(), self.interrupted.load(Ordering::Relaxed));
        log(&match verdict.valid {
            Validity::Valid => "valid".to_owned(),
            other => format!("{other}: {}", verdict.summary.lines().next().unwrap_or_default()),
        });
        if let (Ok(outcome), Validity::Invalid, false) = (outcome, verdict.valid, self.arguments.output.json)
            && !std::mem::replace(&mut self.results().has_shown_violation, true)
        {
            self.bar.suspend(|| {
                print(&outcome);
                outln!();
            });
        }
        self.bar.inc(1);
        verdict
    }

    fn conclude(&self, first: &Plan, budget: &str) -> Exit {
        let Results { mut cases, error, failovers, restarts, kinds, .. } =
            std::mem::take(&mut *self.results());
        let ExploreArguments { output, plan: flags, seeds, shard, .. } = self.arguments;
        let failed = error.as_ref().map_or(Exit::Valid, |(exit, text)| fail(*exit, text));
        if cases.is_empty() && error.is_some() {
            return failed;
        }
        cases.sort_by_key(|case| case.info.seed);
        let mut problems: Vec<String> = error.into_iter().map(|(_, text)| text).collect();
        problems.extend(
            self.interrupted
                .load(Ordering::Relaxed)
                .then(|| "interrupted before the end of the budget".to_owned()),
        );
        let seeds = seeds.map(|seeds| format!(" --seeds {seeds}")).unwrap_or_default();
        let info = RunInfo {
            run: Some(output.out.display().to_string()),
            command: Some(self.command(first, flags, &format!("--budget {budget}{seeds}"))),
            system_version: Some(output.version(first.system.version())),
            workload: flags.workload.clone(),
            ..rashomon_run::info(first)
        };
        let (name, count) = (format!("explore {}", first.system.name), cases.len().max(1) as u64);
        let suite = Suite {
            shard: shard.part(),
            ..Suite::new(name, info.timed(self.begun.elapsed()), count, cases, problems)
        };
        let exit = conclude_suite(&suite, output);
        if !output.json {
            let kinds: Vec<&str> = kinds.iter().map(FaultKind::name).collect();
            print_paragraph(
                "faults  ",
                &if kinds.is_empty() { "none took effect".to_owned() } else { kinds.join(", ") },
            );
            outln!(
                "  reached {}, {}",
                counted(failovers, "failover", "failovers"),
                counted(restarts, "restart", "restarts")
            );
            outln!("  report  {}", output.out.join("index.html").display());
            let violations =
                suite.findings().into_iter().filter(|(_, cases)| cases[0].valid == Validity::Invalid);
            for run in violations.filter_map(|(_, cases)| cases[0].info.run.as_ref()) {
                outln!("  next    {} shrink {}", plan::program(), plan::quoted(run));
            }
        }
        exit.max(failed)
    }
}

impl Results {
    fn add(&mut self, plan: &Plan, outcome: Result<&Outcome, &RunError>, is_interrupted: bool) -> RunVerdict {
        let outcome = match outcome {
            Ok(outcome) => outcome,
            Err(error) => {
                let verdict = not_run(plan, error.to_string());
                // A description that has worked before is not wrong.
                if error.is_usage() && !self.cases.is_empty() || is_interrupted {
                    self.cases.push(swept_case(plan, &verdict));
                } else {
                    self.error = Some((error.into(), error.to_string()));
                }
                return verdict;
            }
        };
        let verdict = outcome.verdict.clone();
        if let Some(error) = &outcome.failure {
            self.error = Some((Exit::Harness, error.to_string()));
        }
        self.failovers += verdict.totals.failovers.unwrap_or(0);
        self.restarts += verdict.totals.restarts.unwrap_or(0);
        self.kinds
            .extend(verdict.coverage.iter().filter(|fault| fault.took_effect > 0).map(|fault| fault.kind));
        self.kinds.sort_unstable();
        self.kinds.dedup();
        self.cases.push(swept_case(plan, &verdict));
        verdict
    }
}
