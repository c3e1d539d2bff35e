use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

pub(crate) mod fixtures;

mod scheduler;
mod script;
mod recorded;
mod random;
mod groups;
mod executor;

use rashomon_core::{
    AnyProbe, Disruption, FaultKind, NodeId, RoleInfo, Roles, Seed, Shape, Skew, SmallMap, SmallSet,
    SyncBegins, Target,
};
use serde::{Deserialize, Serialize};

use super::*;
use crate::config::{AdaptiveOptions, Random, Script, ScriptStep, Timed};

/// How long the runs are.
pub(super) const RUN: Duration = Duration::from_secs(15);
pub(super) const NODES: [NodeId; 5] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4), NodeId(5)];

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Report {
    Leader,
    Vote { candidate: NodeId },
}

pub(super) fn cluster() -> Cluster<'static> {
    static ROLES: LazyLock<Roles> =
        LazyLock::new(|| Roles::assign(&[RoleInfo::PEER], &NODES).expect("one role for all"));
    Cluster {
        nodes: &NODES,
        roles: &ROLES,
        running: &NODES,
        leader: Some(NodeId(2)),
        group_leaders: &[],
        source: None,
    }
}

/// Runs a nemesis to `until` and gives its commands with their times.
pub(super) fn commands(scheduler: &mut FaultScheduler, until: Duration) -> Vec<(Time, FaultCommand)> {
    let mut commands = Vec::new();
    while let Some(now) = scheduler.next_due().filter(|due| *due <= Time::ZERO + until) {
        commands.extend(scheduler.due(now, &cluster()).into_iter().map(|order| (now, order)));
        if scheduler.is(TrialState::AtRecoveryCheck) {
            scheduler.observe(now, Observation::Recovered);
        }
    }
    commands
}

pub(super) fn random(kinds: Vec<FaultKind>, seed: u64) -> FaultScheduler {
    let plan = Nemesis::Random(Random::timed(kinds, Timed::every(Duration::from_millis(1500))));
    FaultScheduler::new(&plan, RUN, Seed(seed).rng())
}

#[test]
fn suspended_faults_are_healed_and_begin_again() {
    let kinds = vec![FaultKind::Duplicate];
    let plan = Nemesis::Random(Random::timed(kinds, Timed { delayed_messages: true, ..Timed::default() }));
    let mut scheduler = FaultScheduler::new(&plan, RUN, Seed(1).rng());
    let at = Duration::from_secs(6);
    let length = Duration::from_secs(3);
    assert_eq!(commands(&mut scheduler, at).len(), 1);
    scheduler.observe(Time::ZERO + at, Observation::Backoff(&[FaultId(0)], length));
    let later = commands(&mut scheduler, RUN);
    let [(healed, FaultCommand::Heal { .. }), (injected, FaultCommand::Inject { .. })] = &later[..] else {
        panic!("expected one heal and one injection");
    };
    assert_eq!((healed.since(Time::ZERO), injected.since(*healed)), (at, length));
}

#[test]
fn half_of_the_faults_of_messages_affect_clients_if_the_plan_says_so() {
    let kinds = vec![FaultKind::Loss, FaultKind::Partition, FaultKind::Bandwidth];
    let injected = |clients| -> Vec<(FaultKind, bool)> {
        let plan =
            Random { clients, ..Random::timed(kinds.clone(), Timed::every(Duration::from_millis(100))) };
        let mut scheduler = FaultScheduler::new(&Nemesis::Random(plan), RUN, Seed(3).rng());
        let commands = commands(&mut scheduler, Duration::from_secs(14)).into_iter();
        let disruptions = commands.filter_map(|(_, command)| match command {
            FaultCommand::Inject { disruption: Disruption::Links { kind, links, .. }, .. } => {
                Some((kind, links.iter().any(|link| link.is_of_clients())))
            }
            _ => None,
        });
        disruptions.collect()
    };
    assert!(injected(false).iter().all(|(_, of_clients)| !of_clients));
    let faults = injected(true);
    let count = |wanted: bool| {
        let of_messages = faults.iter().filter(|(kind, _)| *kind != FaultKind::Partition);
        of_messages.filter(|(_, of_clients)| *of_clients == wanted).count()
    };
    assert!(count(true) > 10 && count(true).abs_diff(count(false)) <= 1, "{faults:?}");
    assert!(faults.iter().all(|(kind, of_clients)| *kind != FaultKind::Partition || !of_clients));
}

#[test]
fn messages_can_be_later_than_any_timeout() {
    let kinds = vec![FaultKind::Delay, FaultKind::Jitter, FaultKind::Duplicate, FaultKind::Reorder];
    let late = Duration::from_secs(2);
    let plan = Random { late: Some(late), ..Random::timed(kinds, Timed::every(Duration::from_millis(50))) };
    let mut scheduler = FaultScheduler::new(&Nemesis::Random(plan), RUN, Seed(5).rng());
    let mut held = SmallMap::<FaultKind, Vec<Duration>>::new();
    for (_, command) in commands(&mut scheduler, Duration::from_secs(14)) {
        if let FaultCommand::Inject { disruption: Disruption::Links { kind, rule, .. }, .. } = command {
            held.entry(kind).or_default().push(rule.delay.max(rule.jitter).max(rule.hold));
        }
    }
    assert_eq!(held.len(), 4);
    for (kind, times) in held {
        let long = times.iter().filter(|time| **time > Duration::from_millis(600)).count();
        assert!(long * 5 > times.len() && long * 5 < times.len() * 4, "{kind}: {times:?}");
        assert!(times.iter().all(|time| *time <= late), "{kind}: {times:?}");
    }
}

#[test]
fn delayed_messages_last_while_other_faults_come_and_go() {
    let kinds = vec![FaultKind::Kill, FaultKind::Duplicate, FaultKind::Reorder];
    let plan = Random::timed(kinds, Timed { delayed_messages: true, at_once: Some(1), ..Timed::default() });
    let mut scheduler = FaultScheduler::new(&Nemesis::Random(plan), RUN, Seed(5).rng());
    let mut active = std::collections::BTreeMap::new();
    let mut kills = 0;
    for (_, command) in commands(&mut scheduler, RUN) {
        if let FaultCommand::Inject { id, disruption, .. } = command {
            active.insert(id, disruption.kind());
        } else if let FaultCommand::Heal { id } = command {
            assert_eq!(active.remove(&id), Some(FaultKind::Kill));
            assert!(active.values().eq(&[FaultKind::Duplicate, FaultKind::Reorder]));
            kills += 1;
        }
    }
    assert!(kills > 2);
}

#[test]
fn with_delayed_messages_each_clock_keeps_its_own_rate() {
    let plan = Random::timed(vec![FaultKind::Clock], Timed { delayed_messages: true, ..Timed::default() });
    let mut scheduler = FaultScheduler::new(&Nemesis::Random(plan), RUN, Seed(5).rng());
    let mut targets = Vec::new();
    let mut skews = Vec::new();
    for (_, command) in commands(&mut scheduler, RUN) {
        let FaultCommand::Inject { disruption: Disruption::Clock { nodes, skew }, .. } = command else {
            panic!("{command:?}")
        };
        targets.extend(nodes);
        skews.push(skew);
    }
    assert_eq!(targets, NODES);
    assert!(skews.iter().any(|skew| matches!(skew, Skew::Fast(21..) | Skew::Slow(21..))), "{skews:?}");
}

#[test]
fn triggered_faults_follow_probes_and_meet_their_nodes() {
    let triggered = |triggered| {
        let plan = Random::timed(
            vec![FaultKind::Kill],
            Timed { triggered, at_once: Some(4), ..Timed::every(Duration::from_millis(400)) },
        );
        let mut scheduler = FaultScheduler::new(&Nemesis::Random(plan), RUN, Seed(5).rng());
        let mut at_source = 0;
        let mut kills = 0;
        // Every 100 ms another node votes.
        for tick in 0..1400_u64 {
            let now = Time::ZERO + Duration::from_millis(10 * tick);
            let voter = NodeId((tick / 10 % 5 + 1) as u16);
            if tick.is_multiple_of(10) {
                scheduler.observe(
                    now,
                    Observation::Probe(voter, &AnyProbe::new(Report::Vote { candidate: NodeId(1) })),
                );
            }
            for command in scheduler.due(now, &cluster()) {
                if let FaultCommand::Inject { fault, disruption, .. } = command {
                    kills += 1;
                    at_source += u32::from(fault == Fault::Kill { target: Target::Source });
                    let hits_voter = disruption.nodes() == [voter];
                    assert!(fault != Fault::Kill { target: Target::Source } || hits_voter, "{disruption}");
                }
            }
        }
        (at_source, kills)
    };
    let (at_source, kills) = triggered(true);
    assert!(at_source > 5 && at_source < kills, "{at_source} of {kills}");
    assert_eq!(triggered(false).0, 0);
}

#[test]
fn triggered_power_failures_begin_while_a_node_syncs() {
    // How many power failures begin while a record of a rare kind is synced, and how many there are.
    let in_rare_syncs = |triggered| {
        let kinds = vec![FaultKind::PowerOff];
        let interval = Some(Duration::from_millis(400));
        let plan = Random::timed(kinds, Timed { interval, triggered, ..Timed::default() });
        let mut scheduler = FaultScheduler::new(&Nemesis::Random(plan), RUN, Seed(5).rng());
        assert_eq!(scheduler.triggers_on_syncs(), triggered);
        let mut rare = 0;
        let mut all = 0;
        // Every 20 ms another node syncs for 4 ms. One of ten syncs has a record of the rare kind.
        for tick in 0..14_000_u64 {
            let number = tick / 20;
            let phase = tick % 20;
            let now = Time::ZERO + Duration::from_millis(tick);
            let is_rare = number.is_multiple_of(10);
            if phase == 0 && triggered {
                let node = NodeId((number / 10 % 5 + 1) as u16);
                let records = if is_rare { 1 } else { 2 };
                let takes = Duration::from_millis(4);
                scheduler
                    .observe(now, Observation::Sync(node, SyncBegins { records, has_sent: false, takes }));
            }
            for command in scheduler.due(now, &cluster()) {
                let is_power_off =
                    matches!(command, FaultCommand::Inject { fault: Fault::PowerOff { .. }, .. });
                all += u32::from(is_power_off);
                rare += u32::from(is_power_off && is_rare && phase <= 4);
            }
        }
        (rare, all)
    };
    let (rare, all) = in_rare_syncs(true);
    assert!(rare > 2 && rare * 10 > all, "{rare} of {all}");
    let (rare, all) = in_rare_syncs(false);
    assert!(all > 5 && rare * 10 <= all, "{rare} of {all}");
}

/// In how many of 200 runs an event causes a fault at once, after `before` such events.
fn struck(before: u32, event: impl Fn(&mut FaultScheduler, Time)) -> usize {
    let is_struck = |seed: &u64| {
        let plan = Random::timed(vec![FaultKind::PowerOff], Timed { triggered: true, ..Timed::default() });
        let mut scheduler = FaultScheduler::new(&Nemesis::Random(plan), RUN, Seed(*seed).rng());
        (0..before).for_each(|_| event(&mut scheduler, Time::ZERO));
        scheduler.resume(secs(0), FaultId(0));
        event(&mut scheduler, Time::ZERO);
        let commands = scheduler.due(Time::ZERO + REACTION, &cluster());
        commands
            .iter()
            .any(|command| matches!(command, FaultCommand::Inject { fault: Fault::PowerOff { .. }, .. }))
    };
    (0..200).filter(is_struck).count()
}

#[test]
fn rare_events_cause_triggered_faults() {
    let probe = |scheduler: &mut FaultScheduler, now| {
        scheduler.observe(now, Observation::Probe(NODES[0], &AnyProbe::new(Report::Leader)));
    };
    assert!((30..70).contains(&struck(0, probe)) && struck(100, probe) < 6);
    for (has_sent, expected) in [(false, 30..70), (true, 80..120)] {
        let sync = SyncBegins { records: 1, has_sent, takes: Duration::from_millis(1) };
        let sync =
            |scheduler: &mut FaultScheduler, now| scheduler.observe(now, Observation::Sync(NODES[0], sync));
        assert!(expected.contains(&struck(0, sync)) && struck(100, sync) < 6);
    }
}

pub(super) fn script(steps: &str) -> FaultScheduler {
    let steps: Vec<ScriptStep> = serde_json::from_str(steps).unwrap();
    FaultScheduler::new(&Nemesis::Script(Script { steps }), RUN, Seed(1).rng())
}

pub(super) fn secs(secs: u64) -> Time {
    Time::ZERO + Duration::from_secs(secs)
}

#[test]
fn a_time_in_a_script_begins_with_the_run() {
    let steps = r#"[{"at": "1s", "do": {"fault": "kill"}, "for": "2s"}]"#;
    let mut scheduler = script(steps);
    scheduler.start(secs(5));
    assert_eq!(scheduler.next_due(), Some(secs(6)));
    let times: Vec<Time> =
        commands(&mut scheduler, Duration::from_secs(20)).into_iter().map(|(at, _)| at).collect();
    assert_eq!(times, [secs(6), secs(8)]);
}

#[test]
fn every_kind_occurs_within_fifteen_seconds() {
    let kinds = crate::config::DEFAULT_KINDS.to_vec();
    for seed in 0..200 {
        let seen: SmallSet<FaultKind> = commands(&mut random(kinds.clone(), seed), Duration::from_secs(14))
            .into_iter()
            .filter_map(|(_, order)| match order {
                FaultCommand::Inject { disruption, .. } => Some(disruption.kind()),
                FaultCommand::Skip { .. } | FaultCommand::Heal { .. } => None,
            })
            .collect();
        assert!(kinds.iter().all(|kind| seen.contains(kind)), "seed {seed}: {seen:?}");
        assert!(seen.contains(&FaultKind::SlowDisk), "seed {seed}: power-off comes with slow-disk");
    }
}

#[test]
fn what_is_injected_is_healed_and_never_twice() {
    let mut open = BTreeSet::new();
    let all = FaultKind::general().collect();
    for (at, order) in commands(&mut random(all, 3), Duration::from_mins(2)) {
        match order {
            FaultCommand::Inject { id, .. } => assert!(open.insert(id), "{id:?} twice at {at}"),
            FaultCommand::Heal { id } => assert!(open.remove(&id), "{id:?} healed but not active at {at}"),
            FaultCommand::Skip { .. } => {}
        }
        assert!(open.len() <= 3, "too much at once: {open:?}");
    }
}

#[test]
fn every_kind_of_clock_error_occurs_within_its_limits() {
    let mut forms = BTreeSet::new();
    for (_, order) in commands(&mut random(vec![FaultKind::Clock], 4), Duration::from_mins(2)) {
        if let FaultCommand::Inject { disruption: Disruption::Clock { nodes, skew }, .. } = order {
            assert!(!nodes.is_empty() && skew.validate().is_ok(), "{nodes:?} {skew:?}");
            forms.insert(match skew {
                Skew::Ahead(_) => "ahead",
                Skew::Behind(_) => "behind",
                Skew::Strobe { .. } => "strobe",
                Skew::Fast(_) => "fast",
                Skew::Slow(_) => "slow",
            });
        }
    }
    assert_eq!(forms.len(), 5, "{forms:?}");
}

#[test]
fn the_same_seed_makes_the_same_nemesis() {
    let kinds = crate::config::DEFAULT_KINDS.to_vec();
    let run = |seed| commands(&mut random(kinds.clone(), seed), Duration::from_mins(1));
    assert_eq!(run(5), run(5));
    assert_ne!(run(5), run(6));
}

#[test]
fn no_kinds_no_faults() {
    assert_eq!(random(vec![], 1).next_due(), None);
}

#[test]
fn a_step_is_injected_at_its_time_and_healed_at_its_end() {
    let mut scheduler = script(r#"[{"at":"2s","do":{"fault":"kill","target":"leader"},"for":"3s"}]"#);
    let commands = commands(&mut scheduler, Duration::from_mins(1));
    let disruption = Disruption::Kill { nodes: vec![NodeId(2)] };
    let fault = Fault::Kill { target: Target::Leader };
    assert_eq!(
        commands,
        [
            (secs(2), FaultCommand::Inject { id: FaultId(0), fault, disruption }),
            (secs(5), FaultCommand::Heal { id: FaultId(0) })
        ]
    );
}

#[test]
fn a_probe_triggers_the_step_that_waits_for_it() {
    let mut scheduler = script(
        r#"[{"on":{"probe":"vote","node":"n3","fields":{"candidate":["n1","n2"]}},
             "do":{"fault":"kill","target":"source"},"for":"1s","repeat":true}]"#,
    );
    assert_eq!(scheduler.next_due(), None);
    let vote = |candidate: u16| AnyProbe::new(Report::Vote { candidate: NodeId(candidate) });
    scheduler.observe(secs(1), Observation::Probe(NodeId(3), &vote(5)));
    scheduler.observe(secs(1), Observation::Probe(NodeId(4), &vote(1)));
    scheduler.observe(secs(1), Observation::Probe(NodeId(3), &AnyProbe::new(Report::Leader)));
    assert_eq!(scheduler.next_due(), None, "another candidate, another node, another probe");
    scheduler.observe(secs(1), Observation::Probe(NodeId(3), &vote(2)));
    let commands = scheduler.due(secs(1), &cluster());
    assert!(
        matches!(&commands[..], [FaultCommand::Inject { disruption: Disruption::Kill { nodes }, .. }] if nodes == &[NodeId(3)])
    );
    assert_eq!(scheduler.due(secs(2), &cluster()), [FaultCommand::Heal { id: FaultId(0) }]);
    scheduler.observe(secs(3), Observation::Probe(NodeId(3), &vote(1)));
    assert_eq!(scheduler.due(secs(3), &cluster()).len(), 1, "it repeats");
}

#[test]
fn steps_wait_for_each_other_and_heal_each_other() {
    let mut scheduler = script(
        r#"[{"name":"cut","at":"1s","do":{"fault":"partition","shape":"leader"}},
            {"name":"late","once-after":["cut"],"after":"2s","heal":["cut"]},
            {"once-after":["late"],"do":{"fault":"pause","target":"one"}}]"#,
    );
    let commands = commands(&mut scheduler, Duration::from_mins(1));
    assert_eq!(commands.len(), 3);
    assert!(matches!(
        &commands[0],
        (at, FaultCommand::Inject { fault: Fault::Partition { shape: Shape::Leader }, .. }) if *at == secs(1)
    ));
    assert_eq!(commands[1], (secs(3), FaultCommand::Heal { id: FaultId(0) }));
    assert!(
        matches!(&commands[2], (at, FaultCommand::Inject { fault: Fault::Pause { .. }, .. }) if *at == secs(3))
    );
}

#[test]
fn a_fault_without_a_target_is_recorded_as_skipped() {
    let mut scheduler = script(r#"[{"at":"1s","do":{"fault":"kill"}}]"#);
    let stopped = Cluster { running: &[], ..cluster() };
    assert!(matches!(scheduler.due(secs(1), &stopped)[..], [FaultCommand::Skip { .. }]));
}

#[test]
fn a_step_waits_for_the_next_probe_if_the_source_has_died() {
    let mut scheduler = script(
        r#"[{"name":"slow","on":{"probe":"leader"},"do":{"fault":"slow-disk","target":"source"},"for":"1s"},
            {"once-after":["slow"],"do":{"fault":"partition"}}]"#,
    );
    let mut probe = |at, running| {
        scheduler.observe(secs(at), Observation::Probe(NodeId(1), &AnyProbe::new(Report::Leader)));
        scheduler.due(secs(at), &Cluster { running, ..cluster() })
    };
    assert!(matches!(probe(1, &NODES[1..])[..], [FaultCommand::Skip { .. }]), "the next step waits too");
    assert!(matches!(probe(2, &NODES)[..], [FaultCommand::Inject { .. }, FaultCommand::Inject { .. }]));
    assert!(matches!(probe(3, &NODES)[..], [FaultCommand::Heal { .. }]));
    assert_eq!(probe(4, &NODES), [], "it does not repeat");
}

#[test]
fn recorded_faults_target_the_same_nodes_at_the_same_times() {
    let kill =
        |node| (Fault::Kill { target: Target::Leader }, Disruption::Kill { nodes: vec![NodeId(node)] });
    let recorded = |at, until: Option<u64>, (fault, disruption)| crate::config::RecordedFault {
        point: None,
        leader: None,
        id: None,
        at: Duration::from_secs(at),
        until: until.map(Duration::from_secs),
        fault,
        disruption,
    };
    let plan = Nemesis::Recorded(vec![recorded(2, Some(4), kill(3)), recorded(1, None, kill(5))]);
    let mut scheduler = FaultScheduler::new(&plan, RUN, Seed(1).rng());
    let done: Vec<(Time, u32)> = commands(&mut scheduler, Duration::from_mins(1))
        .into_iter()
        .map(|(at, order)| match order {
            FaultCommand::Inject { id, .. } | FaultCommand::Heal { id } | FaultCommand::Skip { id, .. } => {
                (at, id.0)
            }
        })
        .collect();
    assert_eq!(done, [(secs(1), 1), (secs(2), 0), (secs(4), 0)]);
}

/// Replays faults of a run that n1 has led. Each has its start and end in seconds, and its disruption.
/// `leader` gives the leader of the replay at each time. Returns the injections, and the deviations.
pub(super) fn replay(
    faults: &[(u64, u64, &str)],
    leader: impl Fn(Time) -> Option<u16>,
) -> (Vec<(Time, Disruption)>, Vec<String>) {
    let recorded = |(at, until, fault): &(u64, u64, &str)| {
        let fault: Fault = serde_json::from_str(fault).unwrap();
        let mut roles = cluster().roles.clone();
        roles.allow_any_loss();
        crate::config::RecordedFault {
            id: None,
            at: Duration::from_secs(*at),
            until: Some(Duration::from_secs(*until)),
            point: None,
            leader: Some(NodeId(1)),
            disruption: fault.resolve(&Cluster { roles: &roles, ..cluster() }, &mut Seed(1).rng()).unwrap(),
            fault,
        }
    };
    let plan = Nemesis::Recorded(faults.iter().map(recorded).collect());
    let mut scheduler = FaultScheduler::new(&plan, RUN, Seed(1).rng());
    let mut injected = Vec::new();
    while let Some(now) = scheduler.next_due() {
        for command in scheduler.due(now, &Cluster { leader: leader(now).map(NodeId), ..cluster() }) {
            if let FaultCommand::Inject { disruption, .. } = command {
                injected.push((now, disruption));
            }
        }
    }
    (injected, scheduler.deviations().to_vec())
}

pub(super) const KILL_LEADER: &str = r#"{"fault": "kill", "target": "n1"}"#;
const KILL_FOLLOWER: &str = r#"{"fault": "kill", "target": "n4"}"#;

#[test]
fn a_replay_hits_the_same_roles_under_another_leader() {
    let others = r#"{"fault": "pause", "target": "n3"}"#;
    let side = r#"{"fault": "partition", "shape": "n1 n2"}"#;
    let faults = [(1, 2, KILL_LEADER), (3, 4, KILL_FOLLOWER), (5, 6, others), (7, 8, side)];
    let (injected, deviations) = replay(&faults, |_| Some(4));
    let targets: Vec<_> = injected.iter().map(|(_, disruption)| hit(disruption, &cluster())).collect();
    assert_eq!(format!("{targets:?}"), "[[n4], [n1], [n3], [n2, n4]]");
    assert_eq!(deviations, [""; 0]);
}

#[test]
fn a_replay_waits_for_a_leader_and_says_if_none_comes() {
    let faults = [(1, 2, KILL_LEADER), (3, 4, KILL_LEADER)];
    let (injected, deviations) = replay(&faults, |now| (now >= secs(2)).then_some(3));
    assert_eq!(
        format!("{injected:?}"),
        format!("{:?}", [2, 4].map(|at| (secs(at), Disruption::Kill { nodes: vec![NodeId(3)] })))
    );
    assert_eq!(deviations, [""; 0]);
    let (injected, deviations) = replay(&faults, |_| None);
    assert_eq!([injected[0].0, injected[1].0], [secs(4), secs(6)], "it waits only once");
    assert!(deviations.len() == 2 && deviations[0].contains("found none"), "{deviations:?}");
}

#[test]
fn a_replay_takes_down_and_destroys_no_more_nodes_than_its_recording() {
    let wipe = r#"{"fault": "wipe", "target": "n4"}"#;
    let slow = r#"{"fault": "pause", "target": "n4"}"#;
    for faults in [[(1, 2, wipe), (3, 4, wipe)], [(1, 9, slow), (3, 4, KILL_FOLLOWER)]] {
        let (injected, deviations) = replay(&faults, |now| Some(if now < secs(2) { 1 } else { 4 }));
        assert!(injected.iter().all(|(_, disruption)| disruption.nodes() == [NodeId(4)]), "{injected:?}");
        assert!(deviations.len() == 1 && deviations[0].contains("had spared the leader"), "{deviations:?}");
    }
}

#[test]
fn a_recorded_fault_that_comes_late_keeps_its_length() {
    let text = r#"[{"at": "1s", "until": "2s", "fault": {"fault": "kill"}, "disruption": {"do": "kill", "nodes": ["n1"]}}]"#;
    let plan = Nemesis::Recorded(serde_json::from_str(text).unwrap());
    let mut scheduler = FaultScheduler::new(&plan, RUN, Seed(1).rng());
    assert!(matches!(scheduler.due(secs(5), &cluster())[..], [FaultCommand::Inject { .. }]));
    assert_eq!(scheduler.next_due(), Some(secs(6)));
}

#[test]
fn a_step_can_target_a_side_of_the_partition_before_it() {
    let mut scheduler = script(
        r#"[{"at": "1s", "do": {"fault": "partition", "shape": "leader n5"}},
            {"at": "1s", "do": {"fault": "kill", "target": "smaller-side"}}]"#,
    );
    let (_, FaultCommand::Inject { disruption, .. }) = &commands(&mut scheduler, RUN)[1] else { panic!() };
    assert_eq!(disruption.to_string(), "kill n2 n5");
}

#[test]
fn the_adaptive_nemesis_restarts_every_node_whose_disk_has_failed_before_the_run_ends() {
    let kinds = vec![FaultKind::FullDisk, FaultKind::FsyncError];
    let plan = Nemesis::Random(Random::new_adaptive(kinds, AdaptiveOptions::default()));
    for seconds in 11..40 {
        let run = Duration::from_secs(seconds);
        let timeouts =
            Timeouts { run, recovery: RUN, request: Duration::from_secs(1), longest_wait: Duration::MAX };
        let roles = Roles::assign(&[RoleInfo::PEER], &NODES).unwrap();
        let mut scheduler = FaultScheduler::observing(&plan, &roles, timeouts, Seed(seconds).rng());
        scheduler.observe(Time::ZERO, Observation::Ready(&NODES));
        scheduler.observe(Time::ZERO, Observation::Progress(Time::ZERO + run));
        let mut broken = Vec::new();
        let mut failures = 0;
        for (_, command) in commands(&mut scheduler, run) {
            let FaultCommand::Inject { disruption, .. } = command else { continue };
            if disruption.kind() == FaultKind::Restart {
                broken.retain(|node| !disruption.nodes().contains(node));
            } else {
                broken.extend_from_slice(disruption.nodes());
                failures += 1;
            }
        }
        assert!(failures >= 2 && broken.is_empty(), "{seconds} s: {failures} failures left {broken:?}");
    }
}

#[test]
fn a_step_that_misses_its_heal_while_it_waits_for_a_leader_keeps_its_length() {
    let mut scheduler = script(
        r#"[{"name": "cut", "at": "1s", "do": {"fault": "partition", "shape": "leader"}},
            {"at": "2s", "heal": ["cut"]}]"#,
    );
    while let Some(now) = scheduler.next_due().filter(|due| *due < secs(3)) {
        assert!(scheduler.due(now, &Cluster { leader: None, ..cluster() }).is_empty());
    }
    let times: Vec<Time> = commands(&mut scheduler, RUN).iter().map(|(time, _)| *time).collect();
    assert_eq!(times, [secs(3), secs(4)]);
}

#[test]
fn the_smaller_side_has_no_node_that_reaches_all_others() {
    for (shape, size) in [("n1 | n2", 1), ("bridge", 2), ("majority-ring", 1), ("one | leader", 1)] {
        let mut scheduler = script(&format!(
            r#"[{{"at": "1s", "do": {{"fault": "partition", "shape": "{shape}"}}}},
                {{"at": "1s", "do": {{"fault": "kill", "target": "smaller-side"}}}}]"#
        ));
        let (_, FaultCommand::Inject { disruption, .. }) = &commands(&mut scheduler, RUN)[1] else {
            panic!()
        };
        assert_eq!(disruption.nodes().len(), size, "{shape}");
    }
}

#[test]
fn a_step_says_if_it_finds_fewer_nodes_than_it_asks_for() {
    let mut scheduler = script(
        r#"[{"at": "1s", "do": {"fault": "pause", "target": "majority one leader"}},
            {"at": "1s", "do": {"fault": "kill", "target": "majority majority"}}]"#,
    );
    commands(&mut scheduler, RUN);
    assert_eq!(
        scheduler.deviations(),
        ["step 2 of the script, `kill majority majority`, found only 5 of its 6 nodes"]
    );
}
