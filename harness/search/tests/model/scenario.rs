//! Runs a model program as `rashomon test` and `rashomon explore` would.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rashomon_core::{DiskKind, FabricKind, Time};
use rashomon_plan::{Environment, Plan, PlanFile, Request};
use rashomon_results::{CommandLine, RunInfo, Shard, Status};
use rashomon_run::progress::{Event, Observer};
use rashomon_run::{
    Experience, FinishedRun, Host, LOCAL_MACHINE, RunError, SearchRun, Settings, TimeBudget, VirtualHost,
};
use rashomon_search::sweep::{Campaign, Exploration, PlanRunner, Seeds, Stop, Turn};

use crate::cluster::interceptor::Interceptor;
use crate::disturbance::Disturbance;
use crate::outcome::Outcome;
use crate::program::Program;
use crate::system_file;
use crate::world::ModelHost;

const DEFAULT_RATE: u32 = 10;

/// A program, a plan and a command. The same scenario always has the same outcome.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scenario {
    pub(crate) program: Program,
    pub(crate) interceptor: Option<Interceptor>,
    /// A plan file in TOML, without `version` and `system`.
    pub(crate) plan: String,
    /// Further lines of the system file, such as `[[known]]` entries.
    pub(crate) system_file: &'static str,
    /// With a budget, the command is `explore`, and runs the plan with one seed after another.
    pub(crate) budget: Option<Duration>,
    pub(crate) keep_going: bool,
    /// Whether the system file leaves out its `recovery-timeout`.
    pub(crate) has_default_timeout: bool,
    pub(crate) disturbance: Option<Disturbance>,
}

impl Scenario {
    pub(crate) fn new(program: Program, plan: &str) -> Scenario {
        Scenario { program, plan: plan.to_owned(), ..Scenario::default() }
    }

    pub(crate) fn run(&self) -> Outcome {
        // Results are synced, which takes no time in memory.
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let plan = self.assemble(folder.path());
        let model = Arc::new(ModelHost::new(self.program, self.interceptor, self.disturbance));
        let budget = match self.disturbance {
            Some(Disturbance::ShortBudget(length)) => Some(length),
            _ => self.budget,
        };
        let host = Host::Virtual(model.clone());
        let settings = Settings {
            out: folder.path().to_owned(),
            command: CommandLine::new("rashomon", if budget.is_some() { "explore" } else { "test" }),
            no_trace: true,
            use_known: true,
            keep_going: self.keep_going && budget.is_none(),
            budget: budget.map_or_default(|length| TimeBudget::start_on(&host, length)),
            host,
            ..Settings::default()
        };
        let runner = Runner { model: &model, settings };
        let mut runs = Vec::new();
        let (status, summary) = if budget.is_some() {
            let search = Exploration {
                runner: &runner,
                campaign: Campaign {
                    systems: vec![Seeds::new(plan.seed.0, None)],
                    budget: runner.settings.budget.clone(),
                    jobs: 1,
                    stop: if self.keep_going { Stop::Never } else { Stop::AtViolation },
                    interrupted: &model.machine.interrupted,
                },
                capacity: None,
                experience: Experience::default(),
            };
            let plans = |turn: Turn| Ok(plan.with_seed(rashomon_core::Seed(turn.seed)));
            let (mut sweep, error) = search.run(&plan, plans, |run| runs.extend(run));
            sweep.errors.extend(error.map(|error| error.text));
            let suite = sweep.into_suite("explore", RunInfo::default(), Shard::WHOLE);
            (suite.status, suite.summary)
        } else {
            match runner.test(&plan, None) {
                Ok(run) => {
                    runs.push(run);
                    (runs[0].verdict.status, runs[0].verdict.summary.clone())
                }
                // The machine may be too busy for the warm-up. Such a command has no verdict.
                Err(RunError::NoService { reason, .. }) if self.disturbance.is_some() => {
                    (Status::Unknown, reason)
                }
                Err(error) => panic!("{error}"),
            }
        };
        let oracle = std::mem::take(&mut *model.oracle.lock().unwrap());
        let clusters = model.clusters.load(Ordering::Relaxed);
        Outcome {
            status,
            summary,
            runs,
            plan,
            oracle,
            clusters,
            elapsed: model.now().since(Time::ZERO),
            folder,
        }
    }

    fn assemble(&self, folder: &Path) -> Plan {
        let path = folder.join("model.toml");
        let mut text = system_file::text(&self.program) + self.system_file;
        if self.has_default_timeout {
            text = text.replace("recovery-timeout =", "#");
        }
        std::fs::write(&path, text).unwrap();
        let file: PlanFile =
            rashomon_plan::parse("plan.toml", &format!("version = 1\n{}", self.plan)).unwrap();
        let flags = PlanFile {
            system: Some(path.display().to_string()),
            rate: file.rate.or(Some(DEFAULT_RATE)),
            // The defaults of these two depend on the machine.
            fabric: Some(FabricKind::Tun),
            disk: Some(DiskKind::default()),
            ..file
        };
        Request::new(flags).on(Environment::VirtualHost, LOCAL_MACHINE).resolve_or(1).unwrap()
    }
}

struct Runner<'a> {
    model: &'a ModelHost,
    settings: Settings,
}

impl Runner<'_> {
    fn test(&self, plan: &Plan, search: Option<SearchRun>) -> Result<FinishedRun, RunError> {
        let settings = Settings { search, ..self.settings.clone() };
        rashomon_run::live(plan, &settings, &mut OracleObserver(self.model), &self.model.machine.interrupted)
    }
}

impl PlanRunner for Runner<'_> {
    fn run(&self, plan: &Plan, link: &SearchRun) -> Result<FinishedRun, RunError> {
        self.test(plan, Some(link.clone()))
    }

    fn log(&self, _plan: &Plan, _text: &str) {}
}

/// Reports the end of each trial to the oracle, but not its result.
struct OracleObserver<'a>(&'a ModelHost);

impl Observer for OracleObserver<'_> {
    fn event(&mut self, event: &Event<'_>) {
        if let Event::Trial(_) = event {
            self.0.oracle.lock().unwrap().record_end_of_test();
        }
    }
}
