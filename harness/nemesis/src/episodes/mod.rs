//! An episode keeps a cluster under faults for dozens of failovers, and has one recovery check at its end.
//!
//! A system that may recover after each fault repairs the damage that the next failover would have exposed.
//! So each [`Cut`] replaces the previous one. Times are percentages of a *unit*, the time that this system
//! takes to fail over. No setting is best for all bugs, so each episode draws its own.
//!
//! Measure the effect of any change here with `cargo xtask search`.

mod cut;
mod messages;
#[cfg(test)]
mod tests;

use std::fmt;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::{Fault, FaultKind, Point, Rng, Target, Time};

pub(crate) use self::cut::{Cut, Leak, Victim};
use self::messages::MessageFaults;
use crate::bag::Bag;
use crate::checklist::Opening;
use crate::choices::Choices;
use crate::config::{MaxDown, Random};
use crate::step::Step;
use crate::triggers::Triggers;

/// The usual length of an episode, in units.
const UNITS: u32 = 30;
/// The bounds of that length.
const SHORTEST: Duration = Duration::from_secs(5);
const LONGEST: Duration = Duration::from_mins(1);
/// An episode has steps for this many changes of its faults, and skips those for which it has no time.
const MAX_CHANGES: usize = 150;

/// A kind of episode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Episode {
    /// Each new leader is cut off.
    Churn,
    /// A node is cut off just after its [turn](rashomon_core::Breakpoint::after_silence).
    Turns,
    /// Churn, while some messages arrive several failovers late.
    Late,
    /// Some kinds of message are lost or slow on some links, and no node is cut off.
    Swarm,
}

impl Episode {
    pub(crate) const ALL: [Episode; 4] = [Episode::Churn, Episode::Turns, Episode::Late, Episode::Swarm];
}

impl fmt::Display for Episode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Episode::Churn => "churn",
            Episode::Turns => "cuts at turns",
            Episode::Late => "late messages",
            Episode::Swarm => "swarm",
        })
    }
}

/// What the run has found out about the system.
pub(crate) struct View {
    pub(crate) unit: Duration,
    pub(crate) has_failed_over: bool,
    /// The kinds of message that nodes which faults may hit have sent to other nodes.
    pub(crate) messages: Vec<Point>,
    pub(crate) triggers: Triggers,
}

/// Chooses the episodes of a run.
#[derive(Debug)]
pub(crate) struct Episodes {
    choices: Choices,
    max_down: MaxDown,
    /// The start of the current trial, if it is an episode.
    since: Option<Time>,
    /// The total time of the earlier episodes, with their recovery checks.
    spent: Duration,
}

/// The settings of one episode with cuts. Shares are percentages of its cuts.
struct Churn {
    /// The mean time between two cuts, in percent of a unit.
    interval: u32,
    /// The share of cuts at the leader, or at the node whose turn it is.
    aimed: u32,
    /// The share of partitions that leave one direction open, and of those that leave one link.
    one_way: u32,
    bridged: u32,
    /// The share of the outages that are no partitions, and their kinds.
    other_outages: u32,
    outages: Bag<FaultKind>,
    /// The share of cuts that hold messages back instead of dropping them.
    delayed: u32,
}

impl Episodes {
    pub(crate) fn new(plan: &Random) -> Episodes {
        Episodes { choices: Choices::new(plan), max_down: plan.max_down, since: None, spent: Duration::ZERO }
    }

    pub(crate) fn is_running(&self) -> bool {
        self.since.is_some()
    }

    pub(crate) fn end_trial(&mut self, now: Time) {
        self.spent += self.since.take().map_or_default(|since| now.since(since));
    }

    /// Begins an episode, unless they have had their share of the run. Returns its steps up to the healing.
    pub(crate) fn next(
        &mut self,
        now: Time,
        opening: &Opening,
        view: &View,
        rng: &mut Rng,
    ) -> Option<(Episode, Vec<Step>)> {
        if self.spent * 100 > now.since(Time::ZERO) * opening.share || opening.time < SHORTEST / 2 {
            return None;
        }
        let episode = choose(opening, view)?;
        self.since = Some(now);
        let end = Step::EndAfter((view.unit * UNITS).clamp(SHORTEST, LONGEST).min(opening.time));
        let kinds = &opening.kinds;
        let mut messages = MessageFaults::new(kinds, view);
        let mut churn = self.draw_churn(episode, kinds, rng);
        let turns = some_of(&view.messages, rng);
        let mut steps = match episode {
            Episode::Churn | Episode::Turns => Vec::from_iter(self.background(kinds, rng)),
            Episode::Late => messages.late(rng),
            Episode::Swarm => Vec::new(),
        };
        for _ in 0..MAX_CHANGES {
            if episode == Episode::Turns && kinds.contains(&FaultKind::PowerOff) {
                steps.extend(self.power_off_in_sync(view, rng));
            }
            match episode {
                Episode::Churn | Episode::Late => {
                    let wait = Step::Units(rng.random_range(churn.interval / 2..=churn.interval * 3 / 2));
                    steps.extend(self.cut(&mut churn, Victim::Leader, [wait], view.unit, rng));
                }
                Episode::Turns => {
                    let waits = await_turn(&turns, view, rng);
                    steps.extend(self.cut(&mut churn, Victim::Source, waits, view.unit, rng));
                }
                Episode::Swarm => steps.extend(messages.swarm(&mut self.choices, rng)),
            }
            steps.push(end.clone());
        }
        Some((episode, steps))
    }

    fn draw_churn(&self, episode: Episode, kinds: &[FaultKind], rng: &mut Rng) -> Churn {
        let mut draw = |values: &[u32]| *values.choose(rng).expect("each setting has values");
        let mut outages = outages(kinds);
        let has_partition = outages.contains(&FaultKind::Partition);
        outages.retain(|kind| *kind != FaultKind::Partition);
        let has_delay = episode == Episode::Late && kinds.contains(&FaultKind::Delay);
        Churn {
            interval: draw(&[80, 110, 140, 180]),
            aimed: draw(&[100, 70]),
            one_way: draw(&[0, 20, 40]),
            // Two nodes that cannot reach each other may both be unavailable.
            bridged: if self.max_down == MaxDown::All { draw(&[0, 20, 40]) } else { 0 },
            other_outages: if has_partition { draw(&[10, 30, 60]) } else { 100 },
            outages: Bag::new(outages),
            delayed: if has_delay { draw(&[20, 50]) } else { 0 },
        }
    }

    /// Half of the episodes have a fault throughout, under which all nodes keep working.
    fn background(&mut self, kinds: &[FaultKind], rng: &mut Rng) -> Option<Step> {
        let mut mild = kinds.to_vec();
        mild.retain(|kind| {
            !(kind.is_outage() || kind.is_operational() || kind.is_disk_error() || kind.is_action())
        });
        let kind = *mild.choose(rng).filter(|_| rng.random_bool(0.5))?;
        Some(Step::Background(self.choices.fault(kind, rng)))
    }

    /// Now and then, the steps of a short power failure in the middle of a sync.
    fn power_off_in_sync(&self, view: &View, rng: &mut Rng) -> Vec<Step> {
        let Some(sync) = view.triggers.sometimes_sync(rng) else { return Vec::new() };
        let cut = Cut::Fault(Some(Victim::Source), Fault::PowerOff { target: Target::One });
        let mut steps = vec![Step::Await(sync), Step::Cut(cut), Step::Units(rng.random_range(0..=50))];
        if self.max_down == MaxDown::Minority {
            steps.extend([Step::Heal, Step::Serve]);
        }
        steps
    }

    /// The steps of a cut, and of the `waits` before the next one.
    fn cut(
        &mut self,
        churn: &mut Churn,
        aim: Victim,
        waits: impl IntoIterator<Item = Step>,
        unit: Duration,
        rng: &mut Rng,
    ) -> Vec<Step> {
        let victim = if rng.random_ratio(churn.aimed, 100) { aim } else { Victim::Any };
        let outage = if rng.random_ratio(churn.other_outages, 100) { churn.outages.draw(rng) } else { None };
        let step = match outage {
            // Only a crash of most nodes shows what they have not saved.
            Some(kind) if kind.is_crash() && rng.random_ratio(1, 4) => {
                Cut::Fault(None, self.choices.fault(kind, rng))
            }
            Some(kind) => Cut::Fault(Some(victim), self.choices.fault(kind, rng)),
            None if rng.random_ratio(churn.delayed, 100) => {
                let by = unit * rng.random_range(150..=400) / 100;
                Cut::Fault(Some(victim), Fault::Delay { target: Target::One, by })
            }
            None if rng.random_ratio(churn.bridged, 100) => Cut::Partition(victim, Some(Leak::OneNode)),
            None if rng.random_ratio(churn.one_way, 100) => {
                Cut::Partition(victim, [Leak::Incoming, Leak::Outgoing].choose(rng).copied())
            }
            None => Cut::Partition(victim, None),
        };
        let mut steps = vec![Step::Cut(step)];
        steps.extend(waits);
        // A node that is still starting counts as down.
        if self.max_down == MaxDown::Minority && outage.is_some_and(FaultKind::ends_process) {
            steps.extend([Step::Heal, Step::Serve]);
        }
        steps
    }
}

/// The least tried kind of episode that the plan's faults and the system's messages allow. One kind gets
/// several times as many tries as each other.
fn choose(opening: &Opening, view: &View) -> Option<Episode> {
    let has_cuts = !outages(&opening.kinds).is_empty();
    let messages = MessageFaults::new(&opening.kinds, view);
    let is_possible = |episode: &Episode| match episode {
        Episode::Churn => has_cuts,
        Episode::Turns => has_cuts && !view.messages.is_empty(),
        Episode::Late => has_cuts && messages.can_be_late(),
        Episode::Swarm => messages.can_swarm(),
    };
    // Cuts suit a system that fails over, and faults of messages the others.
    let (favourite, weight) = if view.has_failed_over { (Episode::Churn, 2) } else { (Episode::Swarm, 4) };
    let tries = Episode::ALL.into_iter().zip(opening.tries).filter(|(episode, _)| is_possible(episode));
    let rank = |&(episode, tries): &(Episode, u32)| {
        let is_favourite = episode == favourite;
        ((u64::from(tries) + 1) * if is_favourite { 1 } else { weight }, is_favourite)
    };
    tries.min_by_key(rank).map(|(episode, _)| episode)
}

/// The kinds of cut: the outages that take effect and heal immediately, or else the slower ones.
fn outages(kinds: &[FaultKind]) -> Vec<FaultKind> {
    let outages = kinds.iter().copied().filter(|kind| kind.is_outage());
    let (slow, quick): (Vec<_>, Vec<_>) = outages.partition(|kind| kind.is_operational());
    if quick.is_empty() { slow } else { quick }
}

/// About half of the points, and at least one if there is any.
fn some_of(points: &[Point], rng: &mut Rng) -> Vec<Point> {
    points.sample(rng, points.len().div_ceil(2)).cloned().collect()
}

/// Waits for a turn or a probe, and then lets its node send a few messages, or acknowledge a write.
fn await_turn(points: &[Point], view: &View, rng: &mut Rng) -> [Step; 3] {
    let delay = if rng.random_ratio(1, 3) {
        Step::Writes { count: 1, limit: view.unit / 2 }
    } else {
        Step::Units(*[0, 0, 1, 10].choose(rng).expect("the list has values"))
    };
    let probe = view.triggers.any_probe(rng).filter(|_| rng.random_ratio(1, 3));
    let turn = probe.map_or_else(|| Step::Turn(points.to_vec()), Step::Await);
    [Step::Units(rng.random_range(10..=80)), turn, delay]
}
