use rashomon_core::FaultKind::{Blackhole, Kill, Reset, Stall};
use rashomon_core::{RoleInfo, Seed};
use serde_json::{from_value, json};

use super::*;
use crate::checklist::fixtures::*;
use crate::config::Random;

#[test]
fn each_round_gets_the_points_that_fit_it() {
    let role = RoleInfo::PEER.name;
    let points = [
        json!({"from": "clients", "to": role, "reply-to": "get"}),
        json!({"from": role, "to": role, "after-reply-to": "begin"}),
        json!({"from": role, "to": role, "reply-to": "resume", "during": "recovery"}),
    ];
    let points = points.map(|point| from_value::<Point>(point).unwrap());
    let mut search = CrashSearch::new(&Random::default());
    search.observe(points.clone().map(|point| (point, 1)).into(), SHORT_ROUND, 0);
    let roles = &Roles::assign(&[RoleInfo::PEER], &NodeId::first(2)).unwrap();
    let rng = &mut Seed(1).rng();
    let turns = |round: Round| points.each_ref().map(|point| round.turns.get(point).copied());
    let round = |kind| Round::new(kind, Time(1), &search, roles);
    assert!(round(Kill).is_empty());
    assert_eq!(turns(round(Reset)), [Some(2), Some(RACE_TURNS), None]);
    assert_eq!(round(Reset).choose(Time(0), &search, roles, rng).unwrap().expected, points[..1]);
    assert_eq!(turns(Round::with_restart(&search, roles, rng).unwrap()), [None, None, Some(1)]);
    assert_eq!(restarts(&search, roles, false), MAX_RESTARTS);
    search.hit(&points[2], Reset);
    assert_eq!([false, true].map(|is_long| restarts(&search, roles, is_long)), [0, MAX_RESTARTS]);
}

#[test]
fn a_restart_resets_all_new_calls_and_later_only_one() {
    let role = RoleInfo::PEER.name;
    let points = ["load", "register"].map(|name| {
        let point = json!({"from": role, "to": role, "reply-to": name, "during": "recovery"});
        from_value::<Point>(point).unwrap()
    });
    let mut search = CrashSearch::new(&Random::default());
    search.observe(points.clone().map(|point| (point, 1)).into(), SHORT_ROUND, 0);
    let roles = &Roles::assign(&[RoleInfo::PEER], &NodeId::first(2)).unwrap();
    let rng = &mut Seed(1).rng();
    let mut resets_second_call = |search: &CrashSearch| {
        let mut round = Round::with_restart(search, roles, rng).unwrap();
        round.hit(&points[0], rng);
        round.choose(Time(0), search, roles, rng).is_some()
    };
    assert!(resets_second_call(&search));
    for point in &points {
        search.hit(point, Reset);
    }
    assert!(!resets_second_call(&search));
}

#[test]
fn the_least_tried_point_comes_first_and_a_missed_one_blocks_no_other() {
    let role = RoleInfo::PEER.name;
    let point =
        |key: &str, name: &str| from_value::<Point>(json!({"from": role, "to": role, key: name})).unwrap();
    let common = point("reply-to", "get");
    let rare = point("reply-to", "pay");
    let one_way = point("request", "log");
    let mut search = CrashSearch::new(&Random::default());
    let seen = [common.clone(), rare.clone(), one_way.clone(), point("request", "pay")];
    search.observe(seen.map(|point| (point, 1)).into(), crate::config::LONG_ROUND, 0);
    search.hit(&common, Kill);
    let roles = &Roles::assign(&[RoleInfo::PEER], &NodeId::first(2)).unwrap();
    let rng = &mut Seed(1).rng();
    let mut round = Round::new(Kill, Time(1), &search, roles);
    assert_eq!(round.choose(Time(0), &search, roles, rng).unwrap().expected, [one_way.clone(), rare.clone()]);
    round.hit(&one_way, rng);
    round.miss(&round.choose(Time(0), &search, roles, rng).unwrap());
    assert_eq!(round.choose(Time(0), &search, roles, rng).unwrap().breakpoint.points, [common.clone(), rare]);
    round.hit(&common, rng);
    assert!(round.choose(Time(0), &search, roles, rng).is_none());
}

fn reply(name: &str) -> Point {
    message("worker", "reply-to", name)
}

fn seeing(points: &[Point]) -> CrashSearch {
    crash_search(&Random::default(), points)
}

fn resets(resets: u32) -> Tries {
    Tries { resets, ..Tries::default() }
}

fn round(kind: FaultKind, search: &CrashSearch) -> Round {
    Round::new(kind, at(3), search, &System::services().roles)
}

fn restart(search: &CrashSearch) -> Option<Round> {
    Round::with_restart(search, &System::services().roles, &mut Seed(1).rng())
}

fn choose(round: &Round, search: &CrashSearch, second: u64) -> Option<Attempt> {
    round.choose(at(second), search, &System::services().roles, &mut Seed(1).rng())
}

#[test]
fn stalls_hold_requests_and_the_other_faults_prefer_replies() {
    let [request, one_way] = ["pay", "log"].map(|name| message("worker", "request", name));
    let points = [request, reply("pay"), one_way];
    let search = &seeing(&points);
    for (kind, expected) in
        [(Stall, [8, 0, 8]), (Reset, [0, 2, 2]), (Kill, [0, 1, 1]), (Blackhole, [0, 1, 0])]
    {
        let round = round(kind, search);
        assert_eq!(points.each_ref().map(|point| round.turns.get(point).map_or(0, |turns| *turns)), expected);
        assert!(!round.is_empty());
        let fault = choose(&round, search, 0).unwrap().fault;
        assert_eq!((fault.kind(), fault.target()), (kind, Some(Target::Source)));
    }
}

#[test]
fn a_round_lasts_longer_while_a_point_has_not_had_its_turns() {
    for (count, end) in [(1, 10), (2, 3)] {
        let mut search = seeing(&[reply("get")]);
        search.known.record(&reply("get"), resets(count));
        let round = Round { first_pass: at(10), ..round(Reset, &search) };
        assert_eq!((0..20).find(|second| choose(&round, &search, *second).is_none()), Some(end));
    }
}

#[test]
fn a_fault_skips_at_most_five_messages_half_a_second_of_them_or_one_for_each_earlier_fault() {
    let roles = &System::services().roles;
    for (per_second, count, most) in [(100, 9, 5), (6, 9, 3), (100, 1, 1), (100, 0, 0)] {
        let mut search = seeing(&[]);
        search.observe(vec![(reply("get"), per_second * 10)], secs(10), 0);
        search.known.record(&reply("get"), resets(count));
        let round = round(Reset, &search);
        let skips =
            outcomes(|rng| round.choose(at(0), &search, roles, rng).unwrap().breakpoint.points[0].skip());
        assert_eq!(skips, (0..=most).collect::<Vec<_>>());
    }
}

#[test]
fn a_round_ends_after_three_misses_or_after_one_if_it_has_restarted_a_node() {
    let mut search = seeing(&[]);
    for (misses, name) in (0..).zip(["a", "b", "c", "d"]) {
        let points = [reply(name), recovery_call("worker", name)];
        see(&mut search, &points);
        for point in &points {
            search.known.record(point, Tries { misses, ..Tries::default() });
        }
    }
    let misses = |mut round: Round| {
        (0..9).map_while(|_| choose(&round, &search, 0).map(|attempt| round.miss(&attempt))).count()
    };
    assert_eq!([round(Reset, &search), restart(&search).unwrap()].map(misses), [3, 1]);
}

#[test]
fn a_miss_shows_that_a_point_is_rare_unless_a_reset_has_ended_the_recovery() {
    let points = [reply("get"), recovery_call("worker", "load")];
    let search = &seeing(&points);
    let before_and_after_hit = |mut round: Round| {
        let attempt = choose(&round, search, 0).unwrap();
        let before = round.miss(&attempt);
        round.hit(&attempt.expected[0], &mut Seed(1).rng());
        [before, round.miss(&attempt)]
    };
    assert_eq!(before_and_after_hit(round(Reset, search)), [true, true]);
    assert_eq!(before_and_after_hit(restart(search).unwrap()), [true, false]);
}

#[test]
fn a_restart_kills_one_caller_and_resets_only_the_calls_of_that_node() {
    let search = &seeing(&[recovery_call("app", "load"), recovery_call("worker", "join")]);
    let roles = &System::services().roles;
    let restarts = outcomes(|rng| {
        let round = Round::with_restart(search, roles, rng).unwrap();
        let Breakpoint { nodes, points, .. } = choose(&round, search, 0).unwrap().breakpoint;
        let names: Vec<&str> = points.iter().map(|point| &*point.message().unwrap().name).collect();
        format!("{}, reset {nodes:?} at {}", describe(&round.first_steps()), names.join(" "))
    });
    assert_eq!(
        restarts,
        [
            "kill n1, heal later, reset [n1] at load",
            "kill n3, heal later, reset [n3] at join",
            "kill n4, heal later, reset [n4] at join",
        ]
    );
}

#[test]
fn a_call_that_rounds_mostly_miss_is_awaited_after_a_restart_unless_the_recovery_is_known_to_make_it() {
    let [late, early] = [reply("load"), recovery_call("worker", "load")];
    let mut search = seeing(&[reply("load")]);
    let points =
        |search: &CrashSearch| restart(search).map(|round| round.turns.into_keys().collect::<Vec<_>>());
    search.known.record(&late, Tries { misses: 1, ..resets(1) });
    assert_eq!(points(&search), None);
    search.known.record(&late, Tries::MISS);
    assert_eq!(points(&search), Some(vec![late]));
    see(&mut search, &[recovery_call("worker", "load")]);
    search.known.record(&early, resets(1));
    assert_eq!(points(&search), Some(vec![early]));
}

#[test]
fn the_next_fault_of_a_round_waits_as_long_as_the_last_one_needs() {
    let search = &seeing(&[recovery_call("worker", "load")]);
    let of_clients = message("clients", "reply-to", "get");
    for (mut round, point, expected) in [
        (round(Kill, search), reply("get"), "sleep, heal, recover"),
        (round(Stall, search), reply("get"), "heal later, sleep"),
        (round(Blackhole, search), of_clients, "heal later, sleep"),
        (round(Blackhole, search), reply("get"), "heal, sleep"),
        (round(Reset, search), reply("get"), "heal, sleep"),
        (restart(search).unwrap(), recovery_call("worker", "load"), "heal"),
    ] {
        assert_eq!(describe(&round.hit(&point, &mut Seed(1).rng())), expected);
    }
}

#[test]
fn resets_after_a_reply_follow_each_other_more_closely() {
    let mut round = round(Reset, &seeing(&[]));
    let is_always_short = |key| {
        let point = message("worker", key, "begin");
        let is_short = |step: &Step| matches!(step, Step::Sleep(time) if time.as_millis() <= 80);
        outcomes(|rng| round.hit(&point, rng).iter().any(is_short)) == [true]
    };
    assert_eq!(["after-reply-to", "reply-to"].map(is_always_short), [true, false]);
}
