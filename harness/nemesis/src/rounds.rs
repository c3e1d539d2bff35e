//! A round is a trial that injects one kind of fault at many message points, the least tried point first. A
//! message point is a class of messages between two services.
//!
//! Faults of different kinds can hide each other's damage: a kill closes a stalled connection, and repairs a
//! hanging process. So a round has only one kind of fault, and ends with a recovery check.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::{
    Breakpoint, Fault, FaultKind, MessagePoint, MessageRole, Point, Rng, Roles, Target, Time,
};

use super::crashes::{Attempt, CrashSearch};
use super::step::{Step, pause};

/// The usual length of a round in a test, or in a search of a system with one role.
pub(super) const SHORT_ROUND: Duration = Duration::from_secs(3);
/// The longest wait for a point.
pub(super) const WAIT: Duration = Duration::from_millis(1500);
/// A round ends after this many waits that have timed out.
const MAX_MISSES: u32 = 3;
/// Maximum number of matching messages that pass before the fault is injected.
const MAX_SKIP: u64 = 5;
/// The minimum lengths of stalls in milliseconds, of which each round uses one. They outlast the usual
/// timeouts of 1, 5, 10 and 30 s. The shortest is listed several times to make it more likely.
const STALLS: [u64; 7] = [1500, 1500, 1500, 1500, 5500, 10_500, 30_500];

/// How often a round may inject its fault at one point. Stalls get the most turns, because a stall shows a
/// race only if a conflicting request arrives at the right time.
fn turns(kind: FaultKind) -> u32 {
    match kind {
        FaultKind::Stall => 8,
        FaultKind::Reset => 2,
        _ => 1,
    }
}

#[derive(Debug)]
pub(super) struct Round {
    pub(super) kind: FaultKind,
    end: Time,
    /// A later end, which applies while some points have had fewer faults than [`turns`] allows.
    pub(super) first_pass: Time,
    /// How many more faults each point may get.
    turns: BTreeMap<Point, u32>,
    /// The points for which a wait has timed out. They keep their breakpoints, but the round may end without
    /// them.
    missed: Vec<Point>,
    misses: u32,
    pub(super) hits: u32,
    stall: Duration,
}

impl Round {
    /// Creates a round that lasts until `end`, over the message points that this run has seen.
    pub(super) fn new(kind: FaultKind, end: Time, search: &CrashSearch, roles: &Roles) -> Round {
        let is_target = |name: &Option<String>| {
            roles.iter().any(|(role, _)| role.faults && Some(&role.name) == name.as_ref())
        };
        let fits = |point: &MessagePoint| {
            let reply = Point::Message(MessagePoint { role: MessageRole::Reply, ..point.clone() });
            // Stall requests, since a late reply changes nothing at the server. For the other kinds prefer
            // replies, since a lost request simply has no effect.
            let is_useful = match (kind, point.role) {
                (FaultKind::Stall, role) => role != MessageRole::Reply,
                // Keepalive cannot help a caller that goes on sending.
                (FaultKind::Blackhole, role) => role != MessageRole::Request,
                (_, role) => role != MessageRole::Request || !search.messages.contains_key(&reply),
            };
            is_useful && (is_target(&point.from) || kind.is_connection() && is_target(&point.to))
        };
        let points = search.messages.keys().filter(|point| point.message().is_some_and(fits));
        let turns = points
            .filter(|point| !search.avoided.has_point(kind, point))
            .map(|point| (point.clone(), turns(kind)));
        let stall = Duration::from_millis(STALLS[0]);
        Round {
            kind,
            end,
            first_pass: end,
            turns: turns.collect(),
            missed: Vec::new(),
            misses: 0,
            hits: 0,
            stall,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.turns.is_empty()
    }

    /// Chooses the length of the stalls randomly, since the program's timeouts and leases are unknown.
    pub(super) fn draw_length(&mut self, at_most: Duration, rng: &mut Rng) {
        let drawn = STALLS.choose(rng).map(|millis| Duration::from_millis(*millis));
        self.stall = drawn.filter(|drawn| *drawn <= at_most).unwrap_or(self.stall);
    }

    /// Chooses the next fault, with breakpoints at all the least tried points. `None` if the round is over.
    pub(super) fn choose(
        &self,
        now: Time,
        search: &CrashSearch,
        roles: &Roles,
        rng: &mut Rng,
    ) -> Option<Attempt> {
        let open = || search.known.iter().filter(|(point, _)| self.turns.get(point) > Some(&0));
        let awaited = || open().filter(|(point, _)| !self.missed.contains(point));
        let level = awaited().map(|(_, tries)| tries.score(self.kind)).min()?;
        let expected = awaited().filter(|(_, tries)| tries.score(self.kind) == level);
        let expected = expected.map(|(point, _)| point.clone()).collect();
        // Several messages of one request may match the same point, especially under TLS. A fault reaches the
        // later messages only by skipping the earlier ones.
        let points =
            open().filter(|(_, tries)| u64::from(tries.of(self.kind)) <= level).map(|(point, tries)| {
                let most = (search.messages[point] / 2).min(MAX_SKIP).min(tries.of(self.kind).into());
                point.skipping(rng.random_range(0..=most) as u32)
            });
        let breakpoint = Breakpoint { nodes: roles.fault_targets(), points: points.collect() };
        let fault = self.fault(Target::Source);
        let end = if level < turns(self.kind).into() { self.first_pass } else { self.end };
        (now < end && self.misses < MAX_MISSES).then_some(Attempt { fault, breakpoint, expected })
    }

    pub(super) fn fault(&self, target: Target) -> Fault {
        if self.kind == FaultKind::Kill {
            Fault::Kill { target }
        } else {
            Fault::operational(self.kind, target)
        }
    }

    /// Counts a fault at `point`, and returns the steps to run before the next fault of the round.
    pub(super) fn hit(&mut self, point: &Point, rng: &mut Rng) -> Vec<Step> {
        self.hits += 1;
        self.turns.entry(point.skipping(0)).and_modify(|turns| *turns = turns.saturating_sub(1));
        match self.kind {
            FaultKind::Kill => vec![pause(100, rng), Step::Heal, Step::Recover],
            FaultKind::Stall => {
                let length = self.stall + Duration::from_millis(rng.random_range(0..=2000));
                vec![Step::HealAfter(length), pause(250, rng)]
            }
            _ => vec![Step::Heal, pause(200, rng)],
        }
    }

    pub(super) fn miss(&mut self, attempt: &Attempt) {
        self.misses += 1;
        self.missed.extend_from_slice(&attempt.expected);
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{NodeId, RoleInfo, Seed};
    use rashomon_plan::Random;
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_least_tried_point_comes_first_and_a_missed_one_blocks_no_other() {
        let role = RoleInfo::PEER.name;
        let point = |key: &str, name: &str| {
            from_value::<Point>(json!({"from": role, "to": role, key: name})).unwrap()
        };
        let common = point("reply-to", "get");
        let rare = point("reply-to", "pay");
        let one_way = point("request", "log");
        let mut search = CrashSearch::new(&Random::default());
        let seen = [common.clone(), rare.clone(), one_way.clone(), point("request", "pay")];
        search.observe(seen.map(|point| (point, 1)).into(), rashomon_plan::LONG_ROUND, 0);
        search.hit(&common, FaultKind::Kill);
        let roles = &Roles::assign(&[RoleInfo::PEER], &NodeId::first(2)).unwrap();
        let rng = &mut Seed(1).rng();
        let mut round = Round::new(FaultKind::Kill, Time(1), &search, roles);
        assert_eq!(
            round.choose(Time(0), &search, roles, rng).unwrap().expected,
            [one_way.clone(), rare.clone()]
        );
        round.hit(&one_way, rng);
        round.miss(&round.choose(Time(0), &search, roles, rng).unwrap());
        assert_eq!(
            round.choose(Time(0), &search, roles, rng).unwrap().breakpoint.points,
            [common.clone(), rare]
        );
        round.hit(&common, rng);
        assert!(round.choose(Time(0), &search, roles, rng).is_none());
    }
}
