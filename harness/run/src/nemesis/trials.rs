//! Decides which trial comes next. A trial is one fault at one target, a round, or one mixed pattern.
//!
//! Ordinary trouble comes first: each service alone is killed, cut off, paused and stopped. Rounds at
//! message points and power failures follow. After that, the least tried trial comes first. One table counts
//! the trials of all runs of a search.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use rand::RngExt;
use rand::seq::SliceRandom;
use rashomon_core::{FaultKind, Rng, Roles, Seed};

use super::patterns::{LONG_OUTAGE, Pattern, QUIET_TIME};
use crate::plan::Random;

/// The kinds that hit each service in turn, in this order.
const OF_EACH_SERVICE: [FaultKind; 7] = [
    FaultKind::Kill,
    FaultKind::Partition,
    FaultKind::Pause,
    FaultKind::Stop,
    FaultKind::Restart,
    FaultKind::Isolate,
    FaultKind::KillChild,
];
/// Minimum number of power failures. Each has about an even chance to show a lost last write. A single
/// node has few other trials, and gets twice as many.
const POWER_FAILURES: usize = 4;

/// What one trial does. Without a role, it aims at the system as a whole.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Trial {
    /// A fault at one node, which is the leader if possible.
    Alone(FaultKind, Option<String>),
    /// A crash of all nodes.
    Together(FaultKind, Option<String>),
    /// A partition between a service and one that it calls.
    Link(String, String),
    /// An outage of a service that outlasts the retries of most callers.
    Long(FaultKind, String),
    /// One kind of fault at many message points.
    Round(FaultKind),
    Mixed(Pattern),
    /// No fault, for damage that shows late, such as a lease that a dead thread no longer renews.
    Quiet,
}

impl Trial {
    fn kind(&self) -> Option<FaultKind> {
        match self {
            Trial::Alone(kind, _) | Trial::Together(kind, _) | Trial::Long(kind, _) | Trial::Round(kind) => {
                Some(*kind)
            }
            Trial::Link(..) => Some(FaultKind::Partition),
            Trial::Mixed(_) | Trial::Quiet => None,
        }
    }
}

/// The name in results, and in the table of a search.
impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trial::Alone(kind, None) => write!(f, "{kind}"),
            Trial::Alone(kind, Some(role)) => write!(f, "{kind} {role}"),
            Trial::Together(kind, None) => write!(f, "{kind} all"),
            Trial::Together(kind, Some(role)) => write!(f, "{kind} all of {role}"),
            Trial::Link(from, to) => write!(f, "partition {from} | {to}"),
            Trial::Long(kind, role) => write!(f, "long {kind} {role}"),
            Trial::Round(kind) => write!(f, "{kind} at messages"),
            Trial::Quiet => f.write_str("quiet minute"),
            Trial::Mixed(pattern) => f.write_str(match pattern {
                Pattern::Hold => "mixed: hold",
                Pattern::Burst => "mixed: burst",
                Pattern::DuringRecovery => "mixed: during recovery",
                Pattern::Escalation => "mixed: escalation",
                Pattern::Chase => "mixed: chase",
                Pattern::Dense => "mixed: dense",
            }),
        }
    }
}

#[derive(Debug)]
pub(super) struct Trials {
    kinds: Vec<FaultKind>,
    pub(super) is_search: bool,
    /// The kinds that have rounds.
    rounds: Vec<FaultKind>,
    /// Whether the run has time for more than the trials that it must have.
    is_long: bool,
    /// The trials of single targets.
    ordinary: Vec<Trial>,
    has_cluster: bool,
    /// The trials that this run must still have.
    agenda: Vec<Trial>,
    /// The kinds that have had no trial in this run.
    pub(super) pending: Vec<FaultKind>,
    /// Each role that needs another, with that role.
    pub(super) calls: BTreeSet<(String, String)>,
    /// How often each trial took place, in this run and in the earlier runs of its search.
    tries: BTreeMap<String, u32>,
}

impl Trials {
    pub(super) fn new(plan: &Random, roles: &Roles, rng: &mut Rng) -> Trials {
        let mut trials = Trials {
            kinds: plan.kinds.clone(),
            is_search: plan.search,
            rounds: plan.round_kinds(),
            is_long: plan.search || plan.at_least.is_none(),
            ordinary: ordinary(&plan.kinds, roles, rng),
            has_cluster: roles.iter().any(|(role, nodes)| role.faults && nodes.len() > 1),
            agenda: Vec::new(),
            pending: plan.kinds.clone(),
            calls: BTreeSet::new(),
            tries: plan.learned.trials.clone(),
        };
        if !plan.only.is_empty() {
            trials.ordinary.retain(|trial| plan.only.contains(&trial.to_string()));
            trials.rounds.retain(|kind| plan.only.contains(&round_name(*kind)));
        }
        let is_power = |trial: &&Trial| trial.kind() == Some(FaultKind::PowerOff);
        let is_single = roles.iter().map(|(_, nodes)| nodes.len()).sum::<usize>() == 1;
        let failures = POWER_FAILURES * if is_single { 2 } else { 1 };
        let round = failures.div_ceil(trials.ordinary.iter().filter(is_power).count().max(1));
        for repetition in 0..round {
            let is_due = |trial: &&Trial| {
                trials.count(trial) as usize <= repetition && (repetition == 0 || is_power(trial))
            };
            let due: Vec<Trial> = trials.ordinary.iter().filter(is_due).cloned().collect();
            trials.agenda.extend(due);
        }
        for kind in &plan.kinds {
            if trials.agenda.iter().all(|trial| trial.kind() != Some(*kind)) {
                trials.retry(*kind);
            }
        }
        let is_first =
            |trial: &&Trial| matches!(trial, Trial::Alone(kind, _) if OF_EACH_SERVICE[..4].contains(kind));
        let position = trials.agenda.iter().take_while(is_first).count();
        // A later restart would repair a hang that only the final check can see, so `blackhole` ends the run.
        // It also comes early if findings have ended the earlier runs before it.
        let mut rounds: Vec<Trial> = trials.rounds.iter().copied().map(Trial::Round).collect();
        rounds.sort_by_key(|round| trials.count(round));
        let is_overdue = rounds.get(1).is_some_and(|round| trials.count(round) > 0);
        rounds.retain(|round| {
            round.kind() != Some(FaultKind::Blackhole) || is_overdue && trials.count(round) == 0
        });
        trials.agenda.splice(position..position, rounds);
        trials
    }

    pub(super) fn count(&self, trial: &Trial) -> u32 {
        self.tries.get(&trial.to_string()).copied().unwrap_or(0)
    }

    /// Adds the least tried trial of a kind to the agenda.
    pub(super) fn retry(&mut self, kind: FaultKind) {
        let own = self.ordinary.iter().filter(|trial| trial.kind() == Some(kind));
        let trial = own.min_by_key(|trial| self.count(trial)).cloned();
        self.agenda.extend(
            trial.or((kind.is_connection() && !self.pending.contains(&kind)).then_some(Trial::Round(kind))),
        );
    }

    /// Adds a trial to the agenda, unless it is there.
    pub(super) fn repeat(&mut self, trial: Trial) {
        if !self.agenda.contains(&trial) {
            self.agenda.push(trial);
        }
    }

    /// The names of the trials on the agenda, and of the round that ends the run.
    pub(super) fn remaining(&self) -> Vec<String> {
        let last = self.pending.contains(&FaultKind::Blackhole).then_some(Trial::Round(FaultKind::Blackhole));
        self.agenda.iter().chain(&last).map(Trial::to_string).collect()
    }

    /// Whether a trial of this kind is on the agenda.
    pub(super) fn plans(&self, kind: FaultKind) -> bool {
        self.agenda.iter().any(|trial| trial.kind() == Some(kind))
    }

    /// Gives a search one [`Trial::Quiet`], if `spare` time is enough. It follows the first trials of the
    /// services that others call. A restart repairs a caller, so callers have their trials before the
    /// services that they call, or after the quiet minute.
    pub(super) fn plan_quiet_minute(&mut self, spare: Duration) {
        if spare < QUIET_TIME {
            return self.agenda.retain(|trial| *trial != Trial::Quiet);
        }
        let has_begun = self.pending.len() < self.kinds.len();
        if !self.is_search
            || has_begun
            || self.count(&Trial::Quiet) > 0
            || self.agenda.contains(&Trial::Quiet)
        {
            return;
        }
        let callers = |trial: &Trial| match trial {
            Trial::Alone(kind, Some(role)) if OF_EACH_SERVICE[..4].contains(kind) => {
                count_callers(&self.calls, role)
            }
            _ => 0,
        };
        let mut first: Vec<Trial> = self.agenda.extract_if(.., |trial| callers(trial) > 0).collect();
        if !first.is_empty() {
            first.sort_by_key(callers);
            first.push(Trial::Quiet);
            self.agenda.splice(..0, first);
        }
    }

    /// Makes the first long outage of a search the next trial, if the agenda is about to use up its time. The
    /// rounds still come first.
    pub(super) fn plan_long_outage(&mut self, spare: Duration) {
        let is_last_chance = (LONG_OUTAGE..LONG_OUTAGE * 2).contains(&spare);
        let has_rounds_left = self.agenda.iter().any(|trial| matches!(trial, Trial::Round(_)));
        if self.is_search
            && is_last_chance
            && !has_rounds_left
            && self.long_outages().all(|trial| self.count(&trial) == 0)
        {
            let first = self.long_outages().next();
            self.agenda.splice(..0, first);
        }
    }

    /// A long outage of each role that another one needs.
    fn long_outages(&self) -> impl Iterator<Item = Trial> {
        let kind = OF_EACH_SERVICE[..4].iter().find(|kind| self.kinds.contains(kind));
        self.calls.iter().filter_map(move |(_, callee)| Some(Trial::Long(*kind?, callee.clone())))
    }

    /// The next trial of the agenda. If time is short, the kinds without a trial come first.
    pub(super) fn required(&mut self, is_short: bool) -> Option<Trial> {
        let is_pending = |trial: &Trial| trial.kind().is_some_and(|kind| self.pending.contains(&kind));
        let position = self.agenda.iter().position(is_pending).filter(|_| is_short).unwrap_or(0);
        (!self.agenda.is_empty()).then(|| self.agenda.remove(position))
    }

    /// The least tried round, if it is the turn of rounds. Most bugs between services need one.
    pub(super) fn further_round(&self, has_messages: bool, rng: &mut Rng) -> Option<Trial> {
        let is_due = self.kinds.iter().all(|kind| kind.is_connection())
            || has_messages && self.is_long && rng.random_ratio(1, if self.calls.is_empty() { 6 } else { 3 });
        let kinds = self.rounds.iter().filter(|kind| **kind != FaultKind::Blackhole || self.kinds.len() == 1);
        // Stalls have many lengths and outcomes, so they get twice as many rounds.
        let rank = |trial: &Trial| {
            self.count(trial).saturating_mul(if trial.kind() == Some(FaultKind::Stall) { 1 } else { 2 })
        };
        kinds.copied().map(Trial::Round).min_by_key(rank).filter(|_| is_due)
    }

    /// A trial for the time that is left after the agenda.
    pub(super) fn further(&self, left: Duration, rng: &mut Rng) -> Trial {
        let has_time = self.is_long && left > LONG_OUTAGE * 3 / 2;
        if has_time && let Some(trial) = self.long_outages().find(|trial| self.count(trial) == 0) {
            return trial;
        }
        let mut pool: Vec<Trial> = Pattern::CLOSED.into_iter().map(Trial::Mixed).collect();
        if self.is_search && self.has_cluster {
            pool.push(Trial::Mixed(Pattern::Dense));
        }
        if rng.random_ratio(1, 4) {
            // A crash of all nodes and the kinds that are no outage also occur in mixed trials.
            let is_of_service =
                |trial: &&Trial| matches!(trial, Trial::Alone(_, Some(_)) | Trial::Together(_, Some(_)));
            let cuts = self.calls.iter().filter(|_| self.kinds.contains(&FaultKind::Partition));
            let cuts = cuts.map(|(from, to)| Trial::Link(from.clone(), to.clone()));
            let own: Vec<Trial> = self.ordinary.iter().filter(is_of_service).cloned().chain(cuts).collect();
            pool = if own.is_empty() { pool } else { own };
        }
        pool.shuffle(rng);
        pool.into_iter().min_by_key(|trial| self.count(trial)).expect("there are always mixed trials")
    }

    /// Counts a trial that begins.
    pub(super) fn begin(&mut self, trial: &Trial) {
        let count = self.count(trial).saturating_add(1);
        self.tries.insert(trial.to_string(), count);
        self.pending.retain(|kind| Some(*kind) != trial.kind());
    }
}

/// The name of the trial with a round of this kind.
pub(crate) fn round_name(kind: FaultKind) -> String {
    Trial::Round(kind).to_string()
}

/// The trials that are known before a run, by their names.
pub(crate) fn selectable_trials(plan: &Random, roles: &Roles) -> BTreeMap<String, FaultKind> {
    // The seed decides only their order.
    let ordinary = ordinary(&plan.kinds, roles, &mut Seed(0).rng());
    let all = ordinary.into_iter().chain(plan.round_kinds().into_iter().map(Trial::Round));
    all.filter_map(|trial| Some((trial.to_string(), trial.kind()?))).collect()
}

/// The number of roles that need a role, directly or through others.
fn count_callers(calls: &BTreeSet<(String, String)>, role: &String) -> usize {
    let mut found = BTreeSet::from([role]);
    while let Some((caller, _)) = calls.iter().find(|(from, to)| found.contains(to) && !found.contains(from))
    {
        found.insert(caller);
    }
    found.len() - 1
}

/// The trials of single targets, in the order of their first turn. Every kind without rounds has at least
/// one.
fn ordinary(kinds: &[FaultKind], roles: &Roles, rng: &mut Rng) -> Vec<Trial> {
    let mut services: Vec<(String, usize)> = Vec::new();
    if roles.iter().count() > 1 {
        let targets = roles.iter().filter(|(role, nodes)| role.faults && !nodes.is_empty());
        services.extend(targets.map(|(role, nodes)| (role.name.clone(), nodes.len())));
    }
    let mut trials = Vec::new();
    for kind in OF_EACH_SERVICE.into_iter().filter(|kind| kinds.contains(kind)) {
        services.shuffle(rng);
        trials.extend(services.iter().map(|(role, _)| Trial::Alone(kind, Some(role.clone()))));
        trials.extend(services.is_empty().then_some(Trial::Alone(kind, None)));
    }
    let together = |kind, least| {
        let large = services.iter().filter(move |(_, nodes)| *nodes >= least);
        large.map(move |(role, _)| Trial::Together(kind, Some(role.clone())))
    };
    if kinds.contains(&FaultKind::Kill) {
        trials.extend(together(FaultKind::Kill, 2));
    }
    // Only if all nodes fail does no survivor keep the data that the others lose.
    if kinds.contains(&FaultKind::PowerOff) {
        trials.push(Trial::Together(FaultKind::PowerOff, None));
        trials.extend(together(FaultKind::PowerOff, 1));
    } else if kinds.contains(&FaultKind::Kill) {
        trials.push(Trial::Together(FaultKind::Kill, None));
    }
    let mut others = kinds.to_vec();
    others.retain(|kind| !kind.is_connection() && trials.iter().all(|trial| trial.kind() != Some(*kind)));
    others.shuffle(rng);
    trials.extend(others.into_iter().map(|kind| Trial::Alone(kind, None)));
    trials
}

#[cfg(test)]
mod tests {
    use rashomon_core::FaultKind::{Clock, Kill, Pause, PowerOff};
    use rashomon_core::{NodeId, RoleInfo};

    use super::*;

    /// An app, two workers, and a spared store. `earlier` are the trials of earlier runs.
    fn trials(search: bool, earlier: &[String]) -> Trials {
        let one = |name| RoleInfo { at_most: 1, ..RoleInfo::new(name, "") };
        let roles = [one("app"), RoleInfo { faults: false, ..one("store") }, RoleInfo::new("worker", "")];
        let roles = Roles::assign(&roles, &NodeId::first(4)).unwrap();
        let (kinds, at_least) = (vec![Kill, PowerOff, Pause, Clock], Some(LONG_OUTAGE));
        let mut plan = Random { kinds, at_least, search, ..Random::default() };
        for name in earlier {
            *plan.learned.trials.entry(name.clone()).or_default() += 1;
        }
        let mut trials = Trials::new(&plan, &roles, &mut Seed(1).rng());
        trials.calls.insert(("worker".into(), "app".into()));
        trials
    }

    fn take(trials: &mut Trials, mut next: impl FnMut(&mut Trials) -> Option<Trial>) -> Vec<String> {
        let begin = || next(trials).inspect(|trial| trials.begin(trial)).map(|trial| trial.to_string());
        std::iter::from_fn(begin).take(40).collect()
    }

    #[test]
    fn each_service_has_its_ordinary_trials_once_in_a_search() {
        let first = take(&mut trials(true, &[]), |trials| trials.required(false));
        let mut sorted = first.clone();
        sorted[..2].sort();
        sorted[2..4].sort();
        let expected = [
            "kill app",
            "kill worker",
            "pause app",
            "pause worker",
            "kill at messages",
            "kill all of worker",
            "power-off all",
        ];
        assert_eq!(sorted[..7], expected);
        assert_eq!(first.iter().filter(|name| name.starts_with("power-off")).count(), 6);
        assert!(first.iter().all(|name| !name.contains("store")));
        assert_eq!(
            take(&mut trials(true, &first), |trials| trials.required(false)).len(),
            5,
            "one of each kind, and the round"
        );
    }

    #[test]
    fn a_search_has_one_quiet_minute_before_it_restarts_the_callers() {
        let agenda = |search, earlier: &[String], spare| {
            take(&mut trials(search, earlier), |trials| {
                trials.plan_quiet_minute(Duration::from_secs(spare));
                trials.required(false)
            })
        };
        let first = agenda(true, &[], 100);
        assert_eq!(first[..4], ["kill app", "pause app", "quiet minute", "kill worker"]);
        for others in
            [&first[3..], &agenda(true, &first, 100), &agenda(true, &[], 50), &agenda(false, &[], 100)]
        {
            assert!(!others.contains(&first[2]), "{others:?}");
        }
    }

    #[test]
    fn a_long_agenda_does_not_crowd_out_the_long_outage() {
        let position = |spare| {
            let names = take(&mut trials(true, &[]), |trials| {
                trials.plan_long_outage(Duration::from_secs(spare));
                trials.required(false)
            });
            names.iter().rposition(|name| name == "long kill app")
        };
        assert_eq!([200, 50, 20].map(position), [None, Some(5), None]);
    }

    #[test]
    fn a_short_run_has_each_kind_before_it_has_each_service() {
        let names = take(&mut trials(false, &[]), |trials| trials.required(true));
        let kinds: Vec<&str> = names[..4].iter().filter_map(|name| name.split(' ').next()).collect();
        assert_eq!(kinds, ["kill", "pause", "power-off", "clock"]);
    }

    #[test]
    fn a_search_with_time_has_one_long_outage_and_dense_trials() {
        let count = |search, left, name: &str| {
            let (left, rng) = (Duration::from_secs(left), &mut Seed(1).rng());
            let names = take(&mut trials(search, &[]), |trials| Some(trials.further(left, rng)));
            names.iter().filter(|other| *other == name).count()
        };
        let long = "long kill app";
        assert_eq!([count(true, 100, long), count(true, 40, long), count(false, 100, long)], [1, 0, 0]);
        assert!(count(true, 100, "mixed: dense") >= 4 && count(false, 100, "mixed: dense") == 0);
    }
}
