//! Draws scenarios. Each choice shrinks towards the plainest one.

use std::fmt::Debug;
use std::ops::Range;
use std::time::Duration;

use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use crate::disturbance::Disturbance;
use crate::program::{Flaw, Layout, Program, Traits, Workload, millis, seconds};
use crate::scenario::Scenario;
use crate::system_file::{REQUEST_TIMEOUT, roles};

/// For each flaw, the sizes that can make a program invalid. Most are just beyond a limit.
pub(crate) fn harmful_flaws() -> Vec<Vec<Flaw>> {
    let mut flaws = vec![
        [seconds(22), seconds(24), seconds(27), Duration::MAX].map(Flaw::ReconnectsLate).to_vec(),
        [2, 4, 6, 8].map(|one_in| Flaw::BrokenPool { one_in }).to_vec(),
        [1010, 1100, 60_000].map(millis).map(Flaw::HangingRequests).to_vec(),
        [25, 50, 75, 100].map(|percent| Flaw::FlappingHealth { percent }).to_vec(),
        [3, 11, 21, 22, 25].map(seconds).map(Flaw::LateExit).to_vec(),
        [11, 15].map(seconds).map(Flaw::IdleExit).to_vec(),
        [150, 250].map(Flaw::CrashesAtRequest).to_vec(),
    ];
    let without_size = [
        Flaw::LosesWrites,
        Flaw::LockedKey,
        Flaw::StuckWorker,
        Flaw::StuckReplica,
        Flaw::StaleReads,
        Flaw::CrashesAtRestart,
        Flaw::HangsAtRestart,
        Flaw::NeedsMonotonicClock,
        Flaw::DropsJob,
    ];
    flaws.extend(without_size.map(|flaw| vec![flaw]));
    flaws
}

/// For each flaw with a size, the sizes that can be harmless. Most are just within a limit.
pub(crate) fn harmless_flaws() -> Vec<Vec<Flaw>> {
    vec![
        [12_000, 18_000, 19_500].map(millis).map(Flaw::ReconnectsLate).to_vec(),
        [100, 60, 50].map(|one_in| Flaw::BrokenPool { one_in }).to_vec(),
        [800, 990].map(millis).map(Flaw::HangingRequests).to_vec(),
        [1, 2].map(|percent| Flaw::FlappingHealth { percent }).to_vec(),
        [9, 18, 19, 20].map(seconds).map(Flaw::LateExit).to_vec(),
    ]
}

/// A scenario for a program with this flaw, or for a correct one.
pub(crate) fn scenario(flaw: Option<Flaw>) -> impl Strategy<Value = Scenario> {
    // A light load has hardly any bursts.
    let (rates, clients): (&[u64], _) =
        if flaw == Some(Flaw::FailsInBursts) { (&[20, 50], 6..10_u32) } else { (&[10, 5, 3, 20], 2..10) };
    (select(designs(flaw)), select(rates)).prop_flat_map(move |((layout, workload), rate)| {
        let load = (0..1000_u64, clients.clone());
        let command = (sometimes((20..120_u64).prop_map(|time| Some(seconds(time)))), sometimes(Just(true)));
        (traits(rate).boxed(), faults(layout, flaw).boxed(), load, command).prop_map(
            move |(traits, faults, (seed, clients), (budget, keep_going))| Scenario {
                program: Program {
                    layout,
                    workload,
                    traits: fit(without_overload(traits, clients), flaw),
                    flaw,
                },
                plan: format!("seed = {seed}\nrate = {rate}\nconcurrency = {clients}\n{faults}"),
                budget,
                keep_going,
                ..Scenario::default()
            },
        )
    })
}

/// Makes a program fast enough to answer all its clients at once within their timeout. A slower one has
/// bursts of timeouts without any fault, and so more errors than its file allows.
fn without_overload(traits: Traits, clients: u32) -> Traits {
    let available = REQUEST_TIMEOUT.saturating_sub(traits.latency + millis(25));
    // The harness reads the backlog as one more client.
    Traits { service_time: traits.service_time.min(available / (clients + 1)), ..traits }
}

/// Changes the traits that would keep a flaw with a size from reaching its limit.
fn fit(traits: Traits, flaw: Option<Flaw>) -> Traits {
    let stays_up = Traits { exits_without_database: false, ..traits };
    match flaw {
        Some(Flaw::ReconnectsLate(_) | Flaw::BrokenPool { .. } | Flaw::HangingRequests(_)) => stays_up,
        Some(Flaw::FlappingHealth { .. } | Flaw::AlwaysFlapping) => {
            Traits { health_checks: true, ..stays_up }
        }
        // Two slow starts so long after a fault would be a failed recovery.
        Some(Flaw::LateExit(_) | Flaw::IdleExit(_)) => Traits { slow_start: Duration::ZERO, ..traits },
        Some(Flaw::CrashesAtRequest(_)) => Traits { restart_policy: true, ..traits },
        Some(Flaw::FailsInBursts) => Traits { sheds_load: Duration::ZERO, error_percent: 0, ..traits },
        _ => traits,
    }
}

/// Such a scenario with a disturbance.
pub(crate) fn disturbed_scenario(flaw: Option<Flaw>) -> impl Strategy<Value = Scenario> {
    // Most commands take less than a minute, and the first seconds have the most phases.
    let moment = || prop_oneof![0..10_000_u64, 0..60_000_u64, 0..150_000_u64].prop_map(millis);
    let disturbance = prop_oneof![
        3 => (moment(), 1500..60_000_u64).prop_map(|(at, length)| Disturbance::Freeze { at, length: millis(length) }),
        4 => (prop_oneof![Just(Duration::ZERO), moment()], prop_oneof![2..60_u64, Just(900)], 3..12_u32)
            .prop_map(|(at, length, factor)| Disturbance::Busy { at, length: seconds(length), factor }),
        1 => (100..5000_u64).prop_map(|delay| Disturbance::SlowFaults(millis(delay))),
        3 => moment().prop_map(|at| Disturbance::Interrupt { at }),
        1 => (1..20_u64).prop_map(|length| Disturbance::ShortBudget(seconds(length))),
    ];
    // Boxed, since the strategies are too large for the stack of a debug build.
    (scenario(flaw).boxed(), disturbance.boxed())
        .prop_map(|(scenario, disturbance)| Scenario { disturbance: Some(disturbance), ..scenario })
}

/// A machine that is busy or frozen at some time of a short run, or slow to carry out faults.
pub(crate) fn stalls() -> impl Strategy<Value = Disturbance> {
    let span = || ((0..40_000_u64).prop_map(millis), (1500..60_000_u64).prop_map(millis));
    prop_oneof![
        span().prop_map(|(at, length)| Disturbance::Freeze { at, length }),
        (span(), 2..12_u32).prop_map(|((at, length), factor)| Disturbance::Busy { at, length, factor }),
        (50..3000_u64).prop_map(|delay| Disturbance::SlowFaults(millis(delay))),
    ]
}

/// The layouts and workloads in which a flaw can happen.
fn designs(flaw: Option<Flaw>) -> Vec<(Layout, Workload)> {
    use Layout::{Balanced, Queue, Replicas, Single, Tiers};
    use Workload::{HomePage, Records, Register, Set, TestsOnly};
    let layouts: &[Layout] = match flaw {
        Some(Flaw::StuckWorker | Flaw::DropsJob) => &[Queue],
        Some(Flaw::StuckReplica | Flaw::StaleReads) => &[Replicas],
        Some(
            Flaw::ReconnectsLate(_)
            | Flaw::BrokenPool { .. }
            | Flaw::HangingRequests(_)
            | Flaw::FlappingHealth { .. },
        ) => &[Tiers, Balanced, Replicas, Queue],
        // Most traits belong to queues.
        None => &[Single, Tiers, Balanced, Replicas, Queue, Queue, Queue],
        Some(_) => &[Single, Tiers, Balanced, Replicas, Queue],
    };
    let workloads: &[Workload] = match flaw {
        Some(Flaw::LockedKey) => &[Set, Register],
        Some(Flaw::LosesWrites | Flaw::DropsJob | Flaw::StaleReads) => &[Set, Records, Register],
        Some(
            Flaw::HangingRequests(_)
            | Flaw::CrashesAtRequest(_)
            | Flaw::AlwaysFailing { .. }
            | Flaw::FailsInBursts,
        ) => &[Set, Records, Register, HomePage],
        _ => &[Set, Set, Records, Records, Register, HomePage, TestsOnly],
    };
    let all = layouts.iter().flat_map(|layout| workloads.iter().map(|workload| (*layout, *workload)));
    // A register must be linearizable, so it would make asynchronous writes a flaw.
    all.filter(|(layout, workload)| !layout.is_asynchronous() || *workload != Register).collect()
}

/// One of the `values` in a third of the cases, and otherwise the default.
fn sometimes<T: Debug + Default>(values: impl Strategy<Value = T>) -> impl Strategy<Value = T> {
    proptest::option::weighted(1.0 / 3.0, values).prop_map(Option::unwrap_or_default)
}

/// Half of the delays are the longest possible, since wrong verdicts are likeliest at the limits.
fn delay(milliseconds: Range<u64>) -> impl Strategy<Value = Duration> {
    let longest = Just(milliseconds.end);
    sometimes(prop_oneof![milliseconds, longest].prop_map(millis))
}

prop_compose! {
    /// Traits with which a program keeps the promises of its system file, and carries this rate.
    fn traits(rate: u64)(
        slow_start in delay(100..6000),
        cold_start in delay(500..8000),
        latency in delay(10..300),
        service_time in delay(1..700 / rate),
        error_percent in sometimes(1..4_u32),
        unanswered_request in sometimes(1..300_u64),
        refuses_cleanly in any::<bool>(),
        lag in delay(100..3000),
        // `load` adds up to three jobs per second.
        job_time in delay(1..800 / (rate + 3)),
        jobs_per_worker in sometimes(2 * rate..8 * rate),
        breaker in delay(100..7000),
        sheds_load in delay(100..4000),
        exits_without_database in sometimes(Just(true)),
        lease in delay(2000..10_000),
        has_short_timeouts in sometimes(Just(true)),
        restart_policy in sometimes(Just(true)),
        health_checks in sometimes(Just(true)),
        own_tests in sometimes(Just(true)),
    ) -> Traits {
        // A worker that spent most of its time starting would not carry the rate.
        let jobs_per_worker = jobs_per_worker * (1 + slow_start.as_secs());
        Traits {
            slow_start, cold_start, latency, service_time, error_percent, unanswered_request, refuses_cleanly,
            lag, job_time, jobs_per_worker, breaker, sheds_load, exits_without_database, lease,
            has_short_timeouts, restart_policy, health_checks, own_tests,
        }
    }
}

/// The lines of a plan that describe its faults.
fn faults(layout: Layout, flaw: Option<Flaw>) -> impl Strategy<Value = String> {
    let mut pool = vec!["kill", "power-off", "pause", "stop", "restart", "clock"];
    if layout != Layout::Single {
        pool.extend(["partition", "isolate"]);
    }
    // Most plans have a kind of fault that can trigger the flaw.
    let trigger = if flaw == Some(Flaw::NeedsMonotonicClock) { "clock" } else { "kill" };
    let kinds =
        (subsequence(pool, 1..3), proptest::bool::weighted(0.6)).prop_map(move |(mut kinds, has_trigger)| {
            if has_trigger && !kinds.contains(&trigger) {
                kinds[0] = trigger;
            }
            kinds
        });
    let timed = (kinds.clone(), 2..12_u64).prop_map(|(kinds, interval)| {
        format!(
            "time-limit = '{}s'\nnemesis = {{ kinds = {kinds:?}, interval = '{interval}s' }}",
            interval * 6
        )
    });
    let trials = (kinds.clone(), any::<bool>(), sometimes((10..40_u64).prop_map(Some))).prop_map(
        |(kinds, search, limit)| {
            let limit = limit.map_or_default(|limit| format!("time-limit = '{limit}s'\n"));
            format!("{limit}nemesis = {{ kinds = {kinds:?}, adaptive = true, search = {search} }}")
        },
    );
    // Much is tolerated after a fault, so some wrong verdicts need a long run without any. It must also
    // outlast a cold start by far, or else a large share of its requests really fails.
    let calm = (40..90_u64).prop_map(|limit| format!("time-limit = '{limit}s'\nnemesis.kinds = []"));
    let needs_fault = !matches!(flaw, None | Some(Flaw::DropsJob | Flaw::IdleExit(_) | Flaw::FailsInBursts));
    let one_fault = (kinds.clone(), select(roles(layout)))
        .prop_map(|(kinds, (role, _))| script_text(&[step(1, 2, kinds[0], role)], 32));
    let needs_long_calm = matches!(flaw, Some(Flaw::LateExit(_)));
    prop_oneof![
        if needs_fault { 1 } else { 8 } => calm,
        if needs_long_calm { 30 } else { 1 } => one_fault,
        3 => outage_and_repair(layout, trigger),
        5 => kinds.prop_flat_map(move |kinds| script(layout, kinds)),
        3 => timed,
        5 => trials,
    ]
}

/// A fault at the store, and later a restart of the last role. That restart repairs most flaws, so the
/// harness must notice them before it.
fn outage_and_repair(layout: Layout, kind: &'static str) -> impl Strategy<Value = String> {
    let (store, _) = roles(layout)[0];
    let (last, _) = roles(layout).last().unwrap();
    (1..6_u64, 12..30_u64).prop_map(move |(length, calm)| {
        let repair = 2 + length + calm;
        script_text(&[step(2, length, kind, store), step(repair, 2, "kill", last)], repair + 5)
    })
}

/// Up to three faults, which may overlap. The last may still be active at the time limit.
fn script(layout: Layout, kinds: Vec<&'static str>) -> impl Strategy<Value = String> {
    let choice = (select(kinds), select(roles(layout)), 1..20_u64, 1..8_u64);
    (proptest::collection::vec(choice, 1..4), 2..12_u64).prop_map(|(choices, rest)| {
        let mut at = 0;
        let mut steps = Vec::new();
        for (kind, (role, _), gap, length) in choices {
            at += gap;
            steps.push(step(at, length, kind, role));
        }
        script_text(&steps, at + rest)
    })
}

/// One step of a script. Its times are in seconds.
pub(crate) fn step(at: u64, length: u64, kind: &str, role: &str) -> String {
    let details = match kind {
        "partition" => "shape = 'halves'".to_owned(),
        "clock" => format!("target = '{role}', skew.ahead = '1m'"),
        _ => format!("target = '{role}'"),
    };
    format!("{{ at = '{at}s', for = '{length}s', do = {{ fault = '{kind}', {details} }} }}")
}

/// The lines of a plan with these steps.
pub(crate) fn script_text(steps: &[String], time_limit: u64) -> String {
    format!("time-limit = '{time_limit}s'\nnemesis.script = [{}]", steps.join(", "))
}
