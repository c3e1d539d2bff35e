//! The trials that a plan can have, and their names.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use rand::seq::SliceRandom;
use rashomon_core::{FaultKind, Rng, Roles, Seed};

use super::episodes::Episode;
use super::patterns::{LONG_OUTAGE, QUIET_TIME};
use super::states::RareState;
use crate::config::{MaxDown, Random, round_name};

/// The most common kinds of fault, whose trials come first.
pub(super) const BASIC: &[FaultKind] = OF_EACH_SERVICE.split_at(4).0;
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
/// The number of early trials with crashes during actions. Each action has at least one.
pub(super) const ACTION_CRASHES: usize = 4;

/// What one trial does. A string names the role that the trial targets. Without a role, the trial targets the
/// system as a whole.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Trial {
    /// A fault at one node, which is the leader if possible.
    Alone(FaultKind, Option<String>),
    /// A crash of all nodes of the role or system at once.
    Together(FaultKind, Option<String>),
    /// A partition between a service and one that it calls.
    Link(String, String),
    /// A partition between the leader of a group and its followers. Other nodes, such as routers, reach both.
    Within(String),
    /// An outage of a service that outlasts the retries of most callers.
    Long(FaultKind, String),
    /// One kind of fault at many message points.
    Round(FaultKind),
    /// A kill, and a round of resets at the calls that the node makes when it restarts.
    ResetInRecovery,
    /// An outage of random nodes, often with another fault in the background.
    Mixed,
    CrashDuring(RareState),
    /// A fault at the leader while an action is in progress.
    FailoverDuring {
        fault: FaultKind,
        action: FaultKind,
    },
    /// An action, and then a restart of all nodes.
    RestartAfter(FaultKind),
    /// Many runs of an action while threads are held.
    HeldDuring(FaultKind),
    /// A restart after all keys were deleted, and after an action if there is one.
    WhenEmpty(Option<FaultKind>),
    Episode(Episode),
    /// A crash at a file operation, and more while the node recovers.
    CrashPoints,
    /// A minute without faults. It finds damage that shows late, such as a lease that a dead thread no longer
    /// renews.
    Quiet,
}

impl Trial {
    /// The kind of fault that the trial tests, unless it combines several.
    pub(super) fn kind(&self) -> Option<FaultKind> {
        match self {
            Trial::Alone(kind, _) | Trial::Together(kind, _) | Trial::Long(kind, _) | Trial::Round(kind) => {
                Some(*kind)
            }
            Trial::Link(..) | Trial::Within(_) => Some(FaultKind::Partition),
            Trial::HeldDuring(_) => Some(FaultKind::Preempt),
            Trial::Mixed
            | Trial::ResetInRecovery
            | Trial::CrashDuring(_)
            | Trial::FailoverDuring { .. }
            | Trial::RestartAfter(_)
            | Trial::WhenEmpty(_)
            | Trial::Episode(_)
            | Trial::CrashPoints
            | Trial::Quiet => None,
        }
    }

    /// The action that the trial runs.
    pub(super) fn action(&self) -> Option<FaultKind> {
        match self {
            Trial::CrashDuring(RareState::Action(action))
            | Trial::FailoverDuring { action, .. }
            | Trial::RestartAfter(action) => Some(*action),
            _ => self.kind().filter(|kind| kind.is_action()),
        }
    }

    /// Whether the action and the fault of this trial together leave a majority of the nodes available.
    pub(super) fn fits_minority(&self, nodes: usize) -> bool {
        match self {
            Trial::CrashDuring(RareState::Action(FaultKind::RollingUpgrade))
            | Trial::FailoverDuring { action: FaultKind::RollingUpgrade, .. } => false,
            Trial::FailoverDuring { action: FaultKind::Membership, .. } => nodes >= 5,
            _ => true,
        }
    }

    pub(super) fn is_basic(&self) -> bool {
        matches!(self, Trial::Alone(kind, _) if BASIC.contains(kind))
    }

    /// The minimum time that the trial needs to be useful. Zero for most trials, whose waits can be
    /// shortened.
    pub(super) fn least_time(&self) -> Duration {
        match self {
            Trial::Quiet => QUIET_TIME,
            Trial::Long(..) => LONG_OUTAGE,
            _ => Duration::ZERO,
        }
    }
}

/// The name of the trial in results. A search also counts trials by this name.
impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Trial::Alone(kind, None) => write!(f, "{kind}"),
            Trial::Alone(kind, Some(role)) => write!(f, "{kind} {role}"),
            Trial::Together(kind, None) => write!(f, "{kind} all"),
            Trial::Together(kind, Some(role)) => write!(f, "{kind} all of {role}"),
            Trial::Link(from, to) => write!(f, "partition {from} | {to}"),
            Trial::Within(role) => write!(f, "partition within {role}"),
            Trial::Long(kind, role) => write!(f, "long {kind} {role}"),
            Trial::Round(kind) => f.write_str(&round_name(*kind)),
            Trial::ResetInRecovery => f.write_str("reset during recovery"),
            Trial::CrashDuring(state) => write!(f, "crash during {state}"),
            Trial::FailoverDuring { fault, action } => write!(f, "{fault} leader during {action}"),
            Trial::RestartAfter(action) => write!(f, "restart after {action}"),
            Trial::HeldDuring(action) => write!(f, "preempt during {action}"),
            Trial::WhenEmpty(None) => f.write_str("restart when empty"),
            Trial::WhenEmpty(Some(action)) => write!(f, "{action} when empty"),
            Trial::Episode(episode) => write!(f, "{episode}"),
            Trial::CrashPoints => f.write_str("crash points"),
            Trial::Quiet => f.write_str("quiet minute"),
            Trial::Mixed => f.write_str("mixed"),
        }
    }
}

/// The trials that are known before a run, by their names.
pub fn selectable_trials(plan: &Random, roles: &Roles) -> BTreeMap<String, FaultKind> {
    // The seed decides only their order.
    let ordinary = ordinary(plan, roles, &mut Seed(0).rng());
    let all = ordinary.into_iter().chain(plan.round_kinds().into_iter().map(Trial::Round));
    all.filter_map(|trial| Some((trial.to_string(), trial.kind()?))).collect()
}

/// The trials that inject one kind of fault at one target, in the order in which they first run. Every kind
/// gets at least one, except faults of connections, which are injected in rounds.
pub(super) fn ordinary(plan: &Random, roles: &Roles, rng: &mut Rng) -> Vec<Trial> {
    let kinds = &plan.kinds;
    let mut services: Vec<(String, usize)> = Vec::new();
    if roles.iter().count() > 1 {
        let targets = roles.iter().filter(|(role, nodes)| role.faults && !nodes.is_empty());
        services.extend(targets.map(|(role, nodes)| (role.name.clone(), nodes.len())));
    }
    let mut trials = Vec::new();
    for kind in OF_EACH_SERVICE.into_iter().filter(|kind| kinds.contains(kind)) {
        services.shuffle(rng);
        trials.extend(services.iter().map(|(role, _)| Trial::Alone(kind, Some(role.clone()))));
        if services.is_empty() {
            trials.push(Trial::Alone(kind, None));
        }
    }
    let together = |kind, least| {
        let large = services.iter().filter(move |(_, nodes)| *nodes >= least);
        large.map(move |(role, _)| Trial::Together(kind, Some(role.clone())))
    };
    if kinds.contains(&FaultKind::Kill) {
        trials.extend(together(FaultKind::Kill, 2));
    }
    // Crash all nodes at once, since any surviving node would keep the data that the others lose.
    if kinds.contains(&FaultKind::PowerOff) {
        trials.push(Trial::Together(FaultKind::PowerOff, None));
        trials.extend(together(FaultKind::PowerOff, 1));
    } else if kinds.contains(&FaultKind::Kill) {
        trials.push(Trial::Together(FaultKind::Kill, None));
    }
    if plan.max_down == MaxDown::Minority {
        trials.retain(|trial| match trial {
            Trial::Together(_, Some(role)) => roles.nodes(role).len() == 1,
            Trial::Together(_, None) => roles.fault_targets().len() == 1,
            _ => true,
        });
    }
    let mut others = kinds.clone();
    others.retain(|kind| !kind.is_connection() && trials.iter().all(|trial| trial.kind() != Some(*kind)));
    others.shuffle(rng);
    trials.extend(others.into_iter().map(|kind| Trial::Alone(kind, None)));
    trials
}

/// The trials of all operator actions. Each action first runs without other faults, which reveals its crash
/// points. The actions alternate, so that even a short search tests all of them.
pub(super) fn of_actions(kinds: &[FaultKind], nodes: usize) -> Vec<Trial> {
    let actions = || kinds.iter().copied().filter(|kind| kind.is_action());
    let failovers = |fault| actions().map(move |action| Trial::FailoverDuring { fault, action });
    let mut trials: Vec<Trial> = actions().map(|action| Trial::Alone(action, None)).collect();
    if nodes > 1 && kinds.contains(&FaultKind::Kill) {
        trials.extend(failovers(FaultKind::Kill));
    }
    if kinds.iter().any(|kind| kind.is_crash()) {
        let crashes = actions().cycle().take(ACTION_CRASHES.max(actions().count()));
        trials.extend(crashes.map(|action| Trial::CrashDuring(RareState::Action(action))));
    }
    if kinds.contains(&FaultKind::Kill) {
        trials.extend(actions().map(Trial::RestartAfter));
    }
    if nodes > 1 && kinds.contains(&FaultKind::Partition) {
        trials.extend(failovers(FaultKind::Partition));
    }
    trials
}
