use rashomon_core::FaultKind::{
    Delay, FullDisk, Kill, Loss, Membership, Partition, Pause, Reorder, RollingRestart,
};
use rashomon_core::{NodeId, Seed};

use super::*;
use crate::checklist::fixtures::*;

fn opening(kinds: &[FaultKind]) -> Opening {
    Opening { share: 60, time: secs(100), kinds: kinds.to_vec(), tries: [0; 4] }
}

fn view(has_failed_over: bool) -> View {
    let messages = ["vote", "append"].map(|name| message("app", "request", name)).into();
    View { unit: secs(1), has_failed_over, messages, triggers: Triggers::default() }
}

/// The names of the first episodes of a search.
fn order(kinds: &[FaultKind], view: &View) -> String {
    let mut opening = opening(kinds);
    let next = || {
        let episode = choose(&opening, view)?;
        opening.tries[episode as usize] += 1;
        Some(episode.to_string())
    };
    std::iter::from_fn(next).take(5).collect::<Vec<_>>().join(", ")
}

/// The steps of an episode of this kind.
fn steps(episode: Episode, plan: &Random, rng: &mut Rng) -> Vec<Step> {
    let tries = Episode::ALL.map(|other| if other == episode { 0 } else { 9 });
    let next =
        Episodes::new(plan).next(Time::ZERO, &Opening { tries, ..opening(&plan.kinds) }, &view(true), rng);
    next.filter(|(chosen, _)| *chosen == episode).unwrap().1
}

#[test]
fn the_kinds_of_episode_follow_from_the_faults_the_messages_and_the_failovers() {
    let all = &[Partition, Reorder];
    assert_eq!(order(all, &view(true)), "churn, cuts at turns, late messages, swarm, churn");
    assert_eq!(order(all, &view(false)), "swarm, swarm, swarm, churn, cuts at turns");
    assert_eq!(order(&[Kill], &View { messages: Vec::new(), ..view(true) }), ["churn"; 5].join(", "));
    assert_eq!(order(&[Loss], &view(true)), ["swarm"; 5].join(", "));
    assert_eq!(order(&[Membership], &view(true)), "");
}

#[test]
fn episodes_take_their_share_of_the_time_and_thirty_units_each() {
    let (mut episodes, rng) = (Episodes::new(&search(&[Kill])), &mut Seed(1).rng());
    let mut begin = |second, time| {
        episodes.end_trial(at(second));
        let opening = Opening { time: secs(time), ..opening(&[Kill]) };
        Some(outline(&[episodes.next(at(second), &opening, &view(true), rng)?.1.pop()?]))
    };
    assert_eq!(begin(10, 100).unwrap(), "end after 30s");
    assert_eq!([begin(40, 100), begin(49, 100), begin(50, 2)], [None, None, None]);
    assert_eq!(begin(50, 7).unwrap(), "end after 7s");
}

#[test]
fn an_episode_has_the_faults_of_its_plan_that_take_effect_at_once() {
    let plan = &search(&[Partition, Pause, Delay, Reorder, Loss, RollingRestart, FullDisk, Membership]);
    let kinds = |episode| {
        let kinds =
            |seed| steps(episode, plan, &mut Seed(seed).rng()).into_iter().filter_map(|step| step.kind());
        let mut all: Vec<String> = (0..30).flat_map(kinds).map(|kind| kind.to_string()).collect();
        all.sort_unstable();
        all.dedup();
        all.join(" ")
    };
    let with_cuts = "delay loss partition pause reorder";
    assert_eq!(
        Episode::ALL.map(kinds),
        [with_cuts, with_cuts, "delay partition pause reorder", "delay loss reorder"]
    );
}

#[test]
fn nothing_is_healed_between_cuts_unless_max_down_needs_a_crashed_node_back() {
    let first = |episode, plan: &Random, count| outcomes(|rng| outline(&steps(episode, plan, rng)[..count]));
    let (plan, end) = (search(&[Kill]), "end after 30s, cut by kill");
    assert_eq!(first(Episode::Churn, &plan, 4), [format!("cut by kill, wait, {end}")]);
    assert!(first(Episode::Turns, &plan, 6).contains(&format!("cut by kill, wait, turn, wait, {end}")));
    assert_eq!(first(Episode::Churn, &minority(plan), 6), [format!("cut by kill, wait, heal, serve, {end}")]);
}

#[test]
fn a_partition_leaves_its_victim_in_a_minority_of_its_role() {
    let shapes = |system: System, leak| {
        outcomes(|rng| {
            let fault = Cut::Partition(Victim::Leader, leak).at(NodeId(2), &system.cluster(), rng);
            let cut = fault.resolve(&system.cluster(), rng).unwrap();
            let own = cut.cut_links().iter().filter(|link| link.from == NodeId(2)).count();
            (own, cut.cut_links().len())
        })
    };
    assert_eq!(shapes(System::peers(3), None), [(2, 4)]);
    assert_eq!(shapes(System::peers(5), None), [(3, 12), (4, 8)]);
    assert_eq!(shapes(System::peers(3), Some(Leak::Incoming)), [(2, 2)]);
    assert_eq!(shapes(System::peers(3), Some(Leak::Outgoing)), [(0, 2)]);
    assert_eq!(shapes(System::peers(3), Some(Leak::OneNode)), [(1, 2)]);
    assert_eq!(shapes(System::groups(), None), [(2, 4), (6, 12)], "a router may reach both sides");
}
