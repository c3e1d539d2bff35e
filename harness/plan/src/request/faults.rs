//! Makes the nemesis of a plan from its layers, and blames the right layer for a wrong one.

use std::time::Duration;

use rashomon_core::{FaultKind, Map, Roles, Seed, Value};
use rashomon_results::UntestedFault;

use super::Mode;
use crate::kinds::default_kinds;
use crate::layers::{Layers, Sourced};
use crate::support::Cluster;
use crate::{
    AdaptiveOptions, DEFAULT_KINDS, KindList, LEAST_LATE, LONG_ROUND, Nemesis, Pacing, PlanError, Random,
    System, Timed, Timetable, check,
};

const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(15);

/// The list of faults. In a search, it is the pool from which each seed chooses.
fn list(layers: &Layers, mode: Mode) -> Option<KindList> {
    let mut list = layers.kinds().value?.clone();
    if mode == Mode::Search {
        list.make_pool();
    }
    Some(list)
}

/// The kinds that the plan would have on a machine without limits, although no layer names them.
pub(super) fn wanted(layers: &Layers, system: &System, mode: Mode) -> Vec<FaultKind> {
    match list(layers, mode) {
        Some(list) => list.implied,
        // A plan that names an impossible fault is refused.
        None if layers.nemesis().origin.is_fixed() => Vec::new(),
        None if mode == Mode::Test => [&DEFAULT_KINDS[..], &system.extra_faults].concat(),
        None => FaultKind::builtin().filter(|kind| kind.spec().group.is_some()).collect(),
    }
}

/// Like Maelstrom, a test of one node accepts a fault of links.
fn has_nothing_to_cut(kind: FaultKind, cluster: Cluster<'_>) -> bool {
    cluster.system.conventions().may_avoid_faults && kind.is_link() && cluster.nodes < kind.spec().min_nodes
}

/// The faults that a program for Maelstrom does not get by Maelstrom's rules, and that its user may expect.
pub(super) fn left_out_for_maelstrom(
    nemesis: &Nemesis,
    layers: &Layers,
    cluster: Cluster<'_>,
) -> Vec<UntestedFault> {
    let named = layers.kinds().value.map_or_default(KindList::named).into_iter();
    let of_links = named.filter(|kind| has_nothing_to_cut(*kind, cluster));
    let of_links = of_links.map(|kind| (kind, "it needs at least two nodes"));
    let has_no_crash = cluster.system.conventions().has_gentle_defaults
        && !cluster.system.durable
        && nemesis.kinds().iter().all(|kind| !kind.ends_process());
    let reason = "Maelstrom's rules have no crashes; name it in --nemesis, or set `durable = true`";
    let untested = |(kind, reason): (FaultKind, &str)| UntestedFault {
        possible: false,
        ..UntestedFault::new(kind, reason.to_owned())
    };
    of_links.chain(has_no_crash.then_some((FaultKind::Kill, reason))).map(untested).collect()
}

/// The highest nemesis, with the kinds and the interval of the short forms, and with all defaults.
pub(super) fn nemesis(
    layers: &Layers,
    cluster: Cluster<'_>,
    options: &Map<String, Value>,
    seed: Seed,
    mode: Mode,
) -> Result<Nemesis, PlanError> {
    let system = cluster.system;
    let mut nemesis = layers.nemesis().value.cloned();
    if let Some(nemesis) = &mut nemesis {
        nemesis.prefer_custom(&system.declared.custom_faults);
    }
    if let Some(mut list) = list(layers, mode) {
        list.restrict(cluster);
        list.kinds.retain(|kind| !has_nothing_to_cut(*kind, cluster));
        if mode == Mode::Search {
            list.draw(seed, system);
        }
        let lower = nemesis.as_ref().and_then(Nemesis::random).cloned().unwrap_or_default();
        nemesis = Some(Nemesis::Random(with_kinds(lower, list)));
    }
    let time_limit = layers.get(|fields| fields.time_limit).value;
    let Sourced { value: interval, origin } = layers.interval();
    let interval = interval.or_else(|| nemesis.as_ref()?.random()?.interval());
    let timetable = Timetable::new(time_limit.unwrap_or(DEFAULT_TIME_LIMIT), interval);
    let mut random = match nemesis {
        Some(Nemesis::Random(random)) => random,
        Some(_) if interval.is_some() => {
            let reason = "an interval is for random faults; this plan sets the time of each fault";
            return Err(origin.error("nemesis-interval", reason.to_owned()));
        }
        Some(scheduled) => {
            let roles = Roles::assign(&system.roles, &cluster.ids());
            return Ok(scheduled.with_node_ids(&roles.expect("the size of the cluster was checked")));
        }
        None => {
            let is_long = time_limit.is_none_or(|limit| limit > DEFAULT_TIME_LIMIT * 2);
            let kinds = default_kinds(cluster, &timetable, interval.is_none() && is_long);
            Random::timed(kinds, Timed { retries: !system.kind.is_black_box(), ..Timed::default() })
        }
    };
    if system.kind.is_black_box() && random.names_only_kinds() {
        random.pacing = Pacing::Adaptive(AdaptiveOptions::default());
    }
    match &mut random.pacing {
        Pacing::Timed(timed) => timed.interval = Some(timetable.interval),
        Pacing::Adaptive(_) if interval.is_some() || random.kinds.is_empty() => {
            random.pacing = Pacing::Timed(Timed::every(timetable.interval));
        }
        Pacing::Adaptive(options) if time_limit.is_none() => {
            options.at_least.get_or_insert(DEFAULT_TIME_LIMIT);
        }
        Pacing::Adaptive(_) => {}
    }
    let usual_late = system.longest_timeout(options).map(|timeout| (timeout * 3).max(LEAST_LATE));
    // A program for Maelstrom has no connections, and may get no crash. No other fault could use its
    // messages.
    let pauses_at_messages = system.conventions().uses_pipes;
    Ok(Nemesis::Random(Random { late: random.late.or(usual_late), pauses_at_messages, ..random }))
}

/// Replaces the kinds of a nemesis. Its interval was meant for the old kinds.
fn with_kinds(mut random: Random, list: KindList) -> Random {
    if let Pacing::Timed(timed) = &mut random.pacing {
        timed.interval = None;
    }
    let no_slow_disk = list.excluded.contains(&FaultKind::SlowDisk);
    Random { named: list.named(), kinds: list.kinds, no_slow_disk, ..random }
}

/// Checks the nemesis, whose interval, kinds and other options may come from three layers.
pub(super) fn check(nemesis: &Nemesis, layers: &Layers, cluster: Cluster<'_>) -> Result<(), PlanError> {
    let whole = layers.nemesis().origin;
    let Nemesis::Random(random) = nemesis else {
        return check::nemesis(nemesis, cluster)
            .map_err(|mistake| whole.error_in_nemesis("--nemesis", mistake));
    };
    let interval = layers.interval();
    let origin = if interval.value.is_some() { interval.origin } else { whole };
    check::interval(random).map_err(|mistake| origin.error_in_nemesis("--nemesis-interval", mistake))?;
    check::random_options(nemesis, random, cluster)
        .map_err(|mistake| whole.error_in_nemesis("--nemesis", mistake))?;
    check::kinds(random, cluster)
        .map_err(|mistake| layers.kinds().origin.error_in_nemesis("--nemesis", mistake))
}

/// The default time limit. For the adaptive nemesis, this is a generous upper bound that lets every trial
/// wait for a slow system. Such a run usually ends much earlier.
pub(super) fn default_time_limit(nemesis: &Nemesis, system: &System) -> Duration {
    nemesis.random().zip(nemesis.adaptive()).map_or(DEFAULT_TIME_LIMIT, |(random, options)| {
        let timeout = system.recovery.timeout.min(Duration::from_hours(1));
        let settle = system.settle.min(Duration::from_hours(1));
        let services = system.roles.iter().filter(|role| role.faults).count().max(1);
        let tests = system.declared.test_timeout;
        let trial = settle
            + tests.unwrap_or_default()
            + if services > 1 { timeout / 2 } else { Duration::ZERO }.max(Duration::from_secs(10));
        let trials = (random.kinds.len() * services) as u32;
        let rounds = random.kinds.iter().filter(|kind| kind.is_connection()).count() as u32;
        options
            .at_least
            .unwrap_or_default()
            .saturating_add(LONG_ROUND * rounds + timeout * 2 + (trial * trials).min(Duration::from_hours(2)))
    })
}
