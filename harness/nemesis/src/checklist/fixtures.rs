//! Systems, plans and points for the tests of the adaptive nemesis.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::{Cluster, Fault, FaultKind, NodeId, Point, Rng, Role, RoleInfo, Roles, Seed, Time};
use serde_json::{from_value, json};

use crate::config::{AdaptiveOptions, MaxDown, Pacing, Random};
use crate::crashes::CrashSearch;
use crate::step::Step;
use crate::trials::Trial;

#[derive(Clone)]
pub(crate) struct System {
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) roles: Roles,
    pub(crate) leader: Option<NodeId>,
    pub(crate) group_leaders: Vec<NodeId>,
    pub(crate) calls: BTreeSet<(String, String)>,
}

impl System {
    /// A system whose targets support every kind of fault.
    pub(crate) fn of(roles: &[RoleInfo]) -> System {
        let nodes = NodeId::first(roles.iter().map(|role| role.at_most).sum());
        let operational = FaultKind::builtin().chain([compact()]).filter(|kind| kind.is_operational());
        let operational: Vec<FaultKind> = operational.collect();
        let with_faults = |info: &RoleInfo| {
            let mut role: Role = (*info).into();
            role.operational_faults.extend(operational.iter().filter(|_| info.faults));
            role
        };
        let roles = Roles::assign(&roles.iter().map(with_faults).collect::<Vec<_>>(), &nodes).unwrap();
        System { nodes, roles, leader: None, group_leaders: Vec::new(), calls: BTreeSet::new() }
    }

    pub(crate) fn peers(count: u16) -> System {
        System::of(&[role("peer", count)])
    }

    /// The app n1, a spared store n2, and the workers n3 and n4, which call the app.
    pub(crate) fn services() -> System {
        let store = RoleInfo { faults: false, ..role("store", 1) };
        System::of(&[role("app", 1), store, role("worker", 2)]).calling(&[("worker", "app")])
    }

    /// The router n1, and the groups `a` and `b` of three nodes, which n2 and n5 lead.
    pub(crate) fn groups() -> System {
        let system = System::of(&[role("router", 1), role("a", 3), role("b", 3)]);
        System { group_leaders: vec![NodeId(2), NodeId(5)], ..system }
    }

    pub(crate) fn led_by(self, node: u16) -> System {
        System { leader: Some(NodeId(node)), ..self }
    }

    pub(crate) fn calling(self, calls: &[(&str, &str)]) -> System {
        System { calls: calls.iter().map(|&(from, to)| (from.into(), to.into())).collect(), ..self }
    }

    pub(crate) fn cluster(&self) -> Cluster<'_> {
        let System { nodes, roles, leader, group_leaders, .. } = self;
        Cluster { nodes, roles, running: nodes, leader: *leader, group_leaders, source: None }
    }
}

pub(crate) fn role(name: &'static str, nodes: u16) -> RoleInfo {
    RoleInfo { at_least: nodes, at_most: nodes, ..RoleInfo::new(name, "") }
}

/// The plan of a test that lasts until its time limit.
pub(crate) fn test(kinds: &[FaultKind]) -> Random {
    Random::new_adaptive(kinds.to_vec(), AdaptiveOptions::default())
}

/// The plan of a run of a search that lasts until its time limit.
pub(crate) fn search(kinds: &[FaultKind]) -> Random {
    with_options(test(kinds), |options| options.search = true)
}

/// Lets the run end after its required trials, but not before this time.
pub(crate) fn at_least(seconds: u64, plan: Random) -> Random {
    with_options(plan, |options| options.at_least = Some(secs(seconds)))
}

pub(crate) fn with_crash_points(plan: Random) -> Random {
    with_options(plan, |options| options.crash_points = true)
}

pub(crate) fn only(names: &[&str], plan: Random) -> Random {
    with_options(plan, |options| options.only = names.iter().map(ToString::to_string).collect())
}

pub(crate) fn minority(plan: Random) -> Random {
    Random { max_down: MaxDown::Minority, ..plan }
}

fn with_options(mut plan: Random, change: impl FnOnce(&mut AdaptiveOptions)) -> Random {
    let Pacing::Adaptive(options) = &mut plan.pacing else { panic!("the plan is not adaptive") };
    change(options);
    plan
}

/// An operator action.
pub(crate) fn compact() -> FaultKind {
    FaultKind::custom("compact").unwrap()
}

pub(crate) fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(crate) fn at(second: u64) -> Time {
    secs(second).into()
}

pub(crate) fn file(operation: &str) -> Point {
    file_during("serving", operation)
}

pub(crate) fn file_during(phase: &str, operation: &str) -> Point {
    from_value(json!({"operation": operation, "during": phase})).unwrap()
}

/// A message on a connection from `caller` to the app. `key` is its role, such as `reply-to`.
pub(crate) fn message(caller: &str, key: &str, name: &str) -> Point {
    from_value(json!({"from": caller, "to": "app", key: name})).unwrap()
}

/// The reply to a call that `caller` makes while it recovers.
pub(crate) fn recovery_call(caller: &str, name: &str) -> Point {
    from_value(json!({"from": caller, "to": "app", "reply-to": name, "during": "recovery"})).unwrap()
}

/// The search for points of a run that has passed each of these points once.
pub(crate) fn crash_search(plan: &Random, points: &[Point]) -> CrashSearch {
    let mut search = CrashSearch::new(plan);
    see(&mut search, points);
    search
}

pub(crate) fn see(search: &mut CrashSearch, points: &[Point]) {
    search.observe(points.iter().map(|point| (point.clone(), 1)).collect(), secs(1), 0);
}

/// Lets a node pass these points for the first time, during `trial`.
pub(crate) fn see_during(search: &mut CrashSearch, trial: &Trial, points: &[Point]) {
    search.begin_trial(Time::ZERO, trial, &[]);
    see(search, points);
    search.end_trial(Time::ZERO);
}

/// The different results of a random choice over 100 seeds, in ascending order.
pub(crate) fn outcomes<T: Ord>(mut choose: impl FnMut(&mut Rng) -> T) -> Vec<T> {
    let all: BTreeSet<T> = (0..100).map(|seed| choose(&mut Seed(seed).rng())).collect();
    all.into_iter().collect()
}

/// The steps in words, with the targets of their faults. Waits that may be random have no length.
pub(crate) fn describe(steps: &[Step]) -> String {
    in_words(steps, |fault| match fault {
        Fault::Partition { shape } => format!("partition {}", json!(shape).as_str().unwrap()),
        _ => format!("{} {}", fault.kind(), fault.target().unwrap()),
    })
}

/// Like [`describe`], without targets.
pub(crate) fn outline(steps: &[Step]) -> String {
    in_words(steps, |fault| fault.kind().to_string())
}

fn in_words(steps: &[Step], name: impl Fn(&Fault) -> String) -> String {
    let words = steps.iter().map(|step| match step {
        Step::Inject(fault) => name(fault),
        Step::Background(fault) => format!("{} in the background", name(fault)),
        Step::Select(message, fault) => format!("{} of {message}", name(fault)),
        Step::Cut(cut) => format!("cut by {}", cut.kind()),
        Step::Units(_) => "wait".into(),
        Step::Turn(_) => "turn".into(),
        Step::Await(_) => "trigger".into(),
        Step::Meet => "meet".into(),
        Step::Empty => "empty".into(),
        Step::Refill => "refill".into(),
        Step::Heal => "heal".into(),
        Step::HealAll => "heal all".into(),
        Step::HealAfter(_) => "heal later".into(),
        Step::Sleep(time) if *time > secs(5) => format!("sleep {time:?}"),
        Step::Sleep(_) => "sleep".into(),
        Step::Linger(_) => "linger".into(),
        Step::PartOfStart(_) => "part of start".into(),
        Step::Writes { count, limit } => format!("{count} writes in {limit:?}"),
        Step::EndAfter(time) => format!("end after {time:?}"),
        Step::React { may_repeat: true } => "react or repeat".into(),
        Step::React { may_repeat: false } => "react".into(),
        Step::Failover => "failover".into(),
        Step::Recover => "recover".into(),
        Step::Serve => "serve".into(),
        Step::RecoveryCheck => "recovery check".into(),
        Step::Rest => "rest".into(),
        Step::Repair => "repair".into(),
        Step::Arm(_) => "arm".into(),
        Step::Watch => "watch".into(),
        Step::Point(_) => "crash at point".into(),
        Step::Round => "round".into(),
    });
    words.collect::<Vec<String>>().join(", ")
}
