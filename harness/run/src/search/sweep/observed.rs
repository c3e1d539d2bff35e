//! The random plan of a seed for real processes, or for a system that is tested as a black box.
//!
//! A real run takes as long as a thousand simulated runs, so a search has few of them. Each therefore gets
//! more kinds of fault, and uses the adaptive nemesis.

use std::num::NonZeroU64;
use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rashomon_core::generator::KeySizes;
use rashomon_core::{FaultKind, SearchGroup, Seed};

use super::{Feature, Profile, draw};
use crate::System;
use crate::plan::{
    AdaptiveOptions, Capabilities, DEFAULT_KINDS, Environment, ExternalProgram, Nemesis, Plan, PlanFile,
    Random, is_possible,
};

/// Minimum length of a run.
const LENGTH: Duration = Duration::from_secs(30);

/// Chooses the random plan of a seed, with the adaptive nemesis. `asked` is the plan without random choices.
pub(super) fn draw_observed(asked: &Plan, environment: Environment) -> PlanFile {
    let system = &asked.system;
    let profile = Profile::of(asked.seed.0);
    let drawn = draw(asked.seed.0, system, None);
    let rng = &mut asked.seed.split("observed").rng();
    let world = Capabilities::of(environment, asked.fabric, system.kind.is_program().then_some(asked.disk));
    let own =
        system.kind.external().map_or_else(|| system.extra_faults.clone(), ExternalProgram::custom_faults);
    let is_late = profile.has(Feature::DelayedMessages);
    let pool = FaultKind::builtin().filter(|kind| kind.spec().group.is_some()).chain(own);
    let pool = pool.filter(|kind| is_possible(*kind, system, asked.nodes, &world)).collect();
    let crash_points = system.durable && world.crash_points.is_ok();
    let at_least = Some(if profile.has(Feature::LongRun) { LENGTH * 3 } else { LENGTH });
    let options = AdaptiveOptions { at_least, search: true, crash_points, ..AdaptiveOptions::default() };
    let random = Random {
        clients: world.supports(FaultKind::Delay, true).is_ok() && rng.random_bool(0.5),
        late: Some(Duration::from_millis(if is_late { 2000 } else { 200 })),
        ..Random::new_adaptive(draw_kinds(asked.seed, system, pool), options)
    };
    // Rare file operations, such as those of a snapshot, need many writes between two crashes.
    let least_rate = if crash_points && asked.nodes == 1 { 500 } else { 50 };
    let is_busy = profile.has(Feature::HighLoad);
    let keys = KeySizes { ops: NonZeroU64::new(2000), length: None };
    let has_default_isolation = asked.isolation.is_none()
        || asked.isolation == system.isolation.as_ref().and_then(|level| level.parse().ok());
    PlanFile {
        version: 1,
        // A requested isolation level is tied to the workload.
        workload: if has_default_isolation { drawn.workload } else { None },
        rate: if is_busy { Some(1000) } else { drawn.rate.max(Some(least_rate)) },
        // At least two clients per node: one that stays with the node during a fault, and one that moves on.
        concurrency: Some(
            usize::from(asked.nodes.max(3)) * if is_busy { 8 } else { rng.random_range(2..=4) },
        ),
        keys: profile.has(Feature::LargeObjects).then_some(keys),
        // Options are not varied for a black box, whose valid values are unknown. Nor are they if the number
        // of nodes differs from the one that they were chosen for, since quorums may depend on it.
        options: if system.kind.is_black_box()
            || !asked.options.is_empty()
            || drawn.nodes != Some(asked.nodes)
        {
            rashomon_core::Map::new()
        } else {
            drawn.options
        },
        nemesis: Some(Nemesis::Random(random)),
        ..PlanFile::default()
    }
}

/// Chooses the kinds of fault for a seed from `pool`: one kind each from at least half of the
/// [`SearchGroup`]s.
///
/// A short search may have only one run. So every run also gets the kinds that its first trials need: the
/// default faults, the operator actions of the system file, and faults of connections if there are several
/// services.
pub(crate) fn draw_kinds(seed: Seed, system: &System, mut pool: Vec<FaultKind>) -> Vec<FaultKind> {
    let rng = &mut seed.split("kinds").rng();
    let profile = Profile::of(seed.0);
    pool.sort_by_key(|kind| (kind.spec().group, *kind));
    pool.dedup();
    let mut kinds = Vec::new();
    let mut spare = Vec::new();
    for group in
        pool.chunk_by(|one, other| one.spec().group.is_some() && one.spec().group == other.spec().group)
    {
        let Some(kind) = group.choose(rng).copied() else { continue };
        let is_required = match kind.spec().group {
            Some(SearchGroup::Messages) => profile.has(Feature::DelayedMessages),
            Some(SearchGroup::Clock) => profile.has(Feature::UnevenClocks),
            _ => false,
        };
        // Clock faults are chosen less often, because a failed recovery after one costs a control run to find
        // its cause.
        if is_required || rng.random_ratio(if kind == FaultKind::Clock { 1 } else { 2 }, 3) {
            kinds.push(kind);
        } else {
            spare.push(kind);
        }
    }
    spare.shuffle(rng);
    while kinds.len() < spare.len() {
        kinds.extend(spare.pop());
    }
    let has_services = system.kind.is_program() && system.roles.len() > 1;
    kinds.extend(pool.into_iter().filter(|kind| {
        let is_of_services = *kind == FaultKind::Stop || kind.is_connection();
        DEFAULT_KINDS.contains(kind) || kind.is_action() || has_services && is_of_services
    }));
    kinds.sort_unstable();
    kinds.dedup();
    kinds
}

#[cfg(test)]
mod tests {
    use rashomon_core::Validity;
    use rashomon_results::{Ended, NoteKind, RunVerdict};

    use super::*;
    use crate::plan::{Faults, parse};
    use crate::search::sweep::{check, plan_of};

    fn file(fields: &str) -> PlanFile {
        parse(
            "plan",
            &format!(r#"{{"version": 1, "system": "raft", "black-box": true, "rate": 30, {fields}}}"#),
        )
        .unwrap()
    }

    fn plan(fields: &str) -> Plan {
        Plan::assemble(file(fields), None, None, Faults::default(), 1).unwrap()
    }

    fn stored_run(plan: &Plan) -> (tempfile::TempDir, crate::FinishedRun) {
        let out = tempfile::tempdir().unwrap();
        let stop = std::sync::atomic::AtomicBool::new(false);
        let settings = crate::Settings { out: out.path().to_owned(), ..Default::default() };
        let run =
            crate::execute::simulated(plan, &settings, &mut crate::progress::NoObserver, &stop).unwrap();
        (out, run)
    }

    fn note(verdict: &RunVerdict, kind: NoteKind) -> &str {
        verdict.notes.iter().find(|note| note.kind == kind).map_or("", |note| &note.text)
    }

    #[test]
    fn a_run_ends_when_each_kind_has_had_its_trial() {
        let verdict = check(&plan(r#""nodes": 3"#));
        assert_eq!(
            (verdict.valid, verdict.ended),
            (Validity::Valid, Ended::FaultsDone),
            "{}",
            verdict.summary
        );
        assert!(verdict.totals.failovers >= Some(3) && verdict.totals.restarts >= Some(4));
        assert!(note(&verdict, NoteKind::Reached).ends_with("the node that acknowledges writes"));
        assert!(verdict.checkers.iter().all(|checker| checker.checker != "invariants"));
    }

    #[test]
    fn each_role_is_hit_alone_and_no_failover_is_awaited_where_there_is_none() {
        let text = r#"{"version": 1, "system": "gfs", "black-box": true, "rate": 30,
            "nemesis": {"kinds": ["kill", "pause"]}}"#;
        let plan = Plan::assemble(parse("plan", text).unwrap(), None, None, Faults::default(), 1).unwrap();
        let (_out, run) = stored_run(&plan);
        assert_eq!(run.verdict.valid, Validity::Valid, "{}", run.verdict.summary);
        let entries = run.folder.schedule().unwrap().unwrap().entries;
        let roles = plan.system.setup(plan.nodes, &plan.options).unwrap().roles;
        assert!(roles.iter().count() > 1);
        for (role, nodes) in roles.iter().filter(|(role, _)| role.faults) {
            for kind in [FaultKind::Kill, FaultKind::Pause] {
                // A mixed trial may hit the role by chance.
                assert!(run.learned.trials.contains_key(&format!("{kind} {}", role.name)));
                let hits = |entry: &&rashomon_results::ScheduleEntry| {
                    let own = entry.disruption.as_ref().filter(|fault| fault.kind() == kind);
                    own.is_some_and(|fault| matches!(fault.nodes(), [node] if nodes.contains(node)))
                };
                let first = entries.iter().find(hits).unwrap_or_else(|| panic!("{kind} {}", role.name));
                let end = entries.iter().rfind(|entry| entry.id == first.id).unwrap().time;
                assert!(nodes.len() > 1 || end.since(first.time) < Duration::from_secs(5), "{}", role.name);
            }
        }
    }

    #[test]
    fn the_wait_grows_until_a_slow_system_reacts() {
        let slow = |more: &str| {
            let options = r#""nodes": 3, "options": {"election-min": 7000, "election-max": 9000}"#;
            check(&plan(&format!(
                r#"{options}, "bugs": ["local-read"], "nemesis": {{"kinds": ["partition"]{more}}}"#
            )))
        };
        assert_eq!(slow(r#", "interval": "1500ms""#).totals.leader_changes, Some(0));
        assert!(slow("").totals.failovers >= Some(1));
    }

    #[test]
    fn the_verdict_says_what_was_not_reached() {
        // One of two nodes is not a majority.
        let verdict = check(&plan(r#""nodes": 2, "nemesis": {"kinds": ["pause"]}"#));
        let note = note(&verdict, NoteKind::NotReached);
        assert!(note.contains("a restart from disk, a reaction to pause within 30.0 s"), "{note}");
    }

    #[test]
    fn a_single_node_waits_for_no_failover_and_counts_each_restart() {
        let verdict =
            check(&plan(r#""nodes": 1, "time-limit": "30s", "nemesis": {"kinds": ["isolate", "kill"]}"#));
        let totals = verdict.totals;
        assert!(totals.served.0 * 10 > totals.tested.0 * 7, "{totals:?}");
        let kills = verdict.coverage.iter().find(|fault| fault.kind == FaultKind::Kill).unwrap().injected;
        assert_eq!((totals.failovers, totals.restarts), (Some(0), Some(kills)));
    }

    #[test]
    fn faults_of_a_minority_never_take_a_quorum_away() {
        let most_down = |max_down, pacing| {
            let (_out, run) = stored_run(&plan(&format!(
                r#""nodes": 3, "time-limit": "40s", "max-down": "{max_down}",
                "nemesis": {{"kinds": ["kill", "pause", "power-off"], "no-slow-disk": true, {pacing}}}"#
            )));
            let mut down = std::collections::BTreeMap::new();
            let mut most = 0;
            for entry in run.folder.schedule().unwrap().unwrap().entries {
                if let Some(fault) = entry.disruption {
                    down.insert(entry.id, fault.nodes().len());
                } else if entry.impact.is_some() {
                    down.remove(&entry.id);
                }
                most = down.values().sum::<usize>().max(most);
            }
            most
        };
        for pacing in [r#""interval": "1s""#, r#""adaptive": true, "search": true"#] {
            assert_eq!(["minority", "all"].map(|max_down| most_down(max_down, pacing)), [1, 3], "{pacing}");
        }
    }

    #[test]
    fn a_list_is_the_pool_of_a_search() {
        let drawn = |list, seed| {
            let faults = Faults { kinds: crate::plan::parse_kinds(list, &[]).ok(), ..Faults::default() };
            let plan =
                |base| Plan::assemble(file(r#""nodes": 3"#), None, base, faults.clone(), seed).unwrap();
            plan(Some(draw_observed(&plan(None), Environment::Simulation)))
        };
        let sets: std::collections::BTreeSet<_> =
            (0..30).map(|seed| drawn("loss,kill", seed).kinds()).collect();
        let kill = FaultKind::Kill;
        let power_off = FaultKind::PowerOff;
        assert_eq!(sets, [[kill].into(), [kill, FaultKind::Loss].into()].into());
        assert!((0..30).all(|seed| !drawn("all,-clock", seed).kinds().contains(&FaultKind::Clock)));
        assert!((0..30).all(|seed| drawn("all", seed).kinds().contains(&FaultKind::Membership)));
        let injected: Vec<_> =
            check(&drawn("power-off", 1)).coverage.iter().map(|fault| fault.kind).collect();
        assert_eq!(injected, [power_off]);
    }

    #[test]
    fn every_kind_has_its_turn_before_the_time_limit() {
        let verdict = check(&plan(r#""nodes": 2, "time-limit": "12s""#));
        assert_eq!(
            (verdict.valid, verdict.ended),
            (Validity::Valid, Ended::TimeLimit),
            "{}",
            verdict.summary
        );
    }

    #[test]
    fn readers_reach_a_replaced_leader_while_its_writers_are_blocked() {
        let finds = |both_sides: bool| {
            let plan = plan(&format!(
                r#""bugs": ["local-read"], "both-sides": {both_sides}, "concurrency": 5, "time-limit": "4s",
                "nemesis": {{"script": [{{"at": "2s", "do": {{"fault": "partition", "shape": "leader"}}}}]}}"#
            ));
            (0..10)
                .filter(|seed| check(&Plan { seed: Seed(*seed), ..plan.clone() }).valid == Validity::Invalid)
                .count()
        };
        let with = finds(true);
        let without = finds(false);
        assert!(with > without, "{with} and {without} of 10");
    }

    #[test]
    fn seeds_draw_every_supported_kind_and_nothing_from_the_plan_of_a_bug() {
        let flags = file(r#""bugs": ["commit-earlier-term"]"#);
        let plans: Vec<Plan> = (0..100).map(|seed| plan_of(seed, &flags).unwrap()).collect();
        for kind in FaultKind::general() {
            let is_drawn = plans.iter().any(|plan| plan.kinds().contains(&kind));
            assert_eq!(is_drawn, !matches!(kind, FaultKind::FullDisk | FaultKind::Wipe), "{kind}");
        }
        for plan in plans {
            assert!(plan.options.is_empty() && plan.nemesis.adaptive().is_some());
            let stored = Plan::assemble(plan.to_file(), None, None, Faults::default(), 0).unwrap();
            assert_eq!((stored.nemesis, stored.time_limit), (plan.nemesis, plan.time_limit));
        }
    }
}
