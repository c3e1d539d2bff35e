//! A round is a trial that injects one kind of fault at many message points, the least tried point first. A
//! message point is a class of messages between two services.
//!
//! Faults of different kinds can hide each other's damage: a kill closes a stalled connection, and repairs a
//! hanging process. So a round has only one kind of fault, and ends with a recovery check.
//!
//! A round of resets can also begin with a kill, to break the calls that the node makes when it restarts. It
//! has only one restart, because the next one would finish the work that this one has skipped.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::{
    Breakpoint, Fault, FaultKind, MessagePoint, MessageRole, NodeId, NodePhase, Point, Rng, Roles, Target,
    Time,
};
use rashomon_results::Tries;

use super::crashes::{Attempt, CrashSearch, least_tried};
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
/// The turns of a stall, and of a reset after a reply. They show a race only if a conflicting request arrives
/// at the right time.
const RACE_TURNS: u32 = 8;
/// How long a node is down before the restart whose calls are reset.
const DOWNTIME: Duration = Duration::from_millis(300);
/// Maximum number of such restarts for each ordinary round of resets.
const MAX_RESTARTS: u32 = 3;

/// How often a round may inject its fault at one message.
fn turns(kind: FaultKind) -> u32 {
    match kind {
        FaultKind::Stall => RACE_TURNS,
        FaultKind::Reset => 2,
        _ => 1,
    }
}

fn is_after_reply(point: &Point) -> bool {
    point.message().is_some_and(|point| point.role == MessageRole::AfterReply)
}

pub(super) fn is_target(name: Option<&String>, roles: &Roles) -> bool {
    roles.iter().any(|(role, _)| role.faults && Some(&role.name) == name)
}

/// The message points of this run that are worth a fault of this kind.
fn useful_points<'a>(
    kind: FaultKind,
    search: &'a CrashSearch,
    roles: &Roles,
) -> impl Iterator<Item = (&'a Point, &'a MessagePoint, Tries)> {
    let seen = search.known.iter().filter(|(point, _)| search.messages.contains_key(point));
    let seen = seen.filter_map(|(point, tries)| Some((point, point.message()?, tries)));
    seen.filter(move |&(point, message, _)| {
        let reply = Point::Message(MessagePoint { role: MessageRole::Reply, ..message.clone() });
        // Stall requests, since a late reply changes nothing at the server. For the other kinds prefer
        // replies, since a lost request simply has no effect.
        let is_useful = match (kind, message.role) {
            (FaultKind::Stall, role) => role != MessageRole::Reply,
            // Keepalive cannot help a caller that goes on sending.
            (FaultKind::Blackhole, role) => role != MessageRole::Request,
            (_, role) => role != MessageRole::Request || !search.messages.contains_key(&reply),
        };
        let has_target = is_target(message.from.as_ref(), roles)
            || kind.is_connection() && is_target(message.to.as_ref(), roles);
        is_useful && has_target && point.takes(kind) && !search.avoided.has_point(kind, point)
    })
}

/// The calls that nodes may make when they restart, each with the role of its caller.
fn restart_points<'a>(
    search: &'a CrashSearch,
    roles: &Roles,
) -> impl Iterator<Item = (&'a Point, &'a String, Tries)> {
    useful_points(FaultKind::Reset, search, roles).filter_map(move |(point, message, tries)| {
        let role = message.from.as_ref().filter(|role| is_target(Some(role), roles))?;
        // A node may recover in the background once it is ready. Ordinary rounds then miss those calls.
        let early = Point::Message(MessagePoint { during: Some(NodePhase::Recovery), ..message.clone() });
        let is_late = tries.misses > tries.resets && !search.messages.contains_key(&early);
        (message.is_of_recovery() || is_late).then_some((point, role, tries))
    })
}

/// How many rounds [with a restart](Round::with_restart) are due for each ordinary round of resets. Only a
/// long run goes on when each call of a recovery has been tried.
pub(super) fn restarts(search: &CrashSearch, roles: &Roles, is_long: bool) -> u32 {
    match restart_points(search, roles).map(|(.., tries)| tries.score(FaultKind::Reset)).min() {
        Some(level) if level == 0 || is_long => MAX_RESTARTS,
        _ => 0,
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
    /// The node that the round restarts first.
    pub(super) restarted: Option<NodeId>,
    /// Whether the round ends after its first fault.
    has_one_fault: bool,
}

impl Round {
    /// Creates a round that lasts until `end`, over the message points that this run has seen.
    pub(super) fn new(kind: FaultKind, end: Time, search: &CrashSearch, roles: &Roles) -> Round {
        let points = useful_points(kind, search, roles).filter(|(_, message, _)| !message.is_of_recovery());
        let turns = points
            .map(|(point, ..)| (point.clone(), if is_after_reply(point) { RACE_TURNS } else { turns(kind) }));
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
            restarted: None,
            has_one_fault: false,
        }
    }

    /// Creates a round that restarts one node, and resets each untried call of its recovery once.
    ///
    /// When all calls have been tried, a round resets only one. A second reset may end the process, whose
    /// next start would repair the damage of the first.
    pub(super) fn with_restart(search: &CrashSearch, roles: &Roles, rng: &mut Rng) -> Option<Round> {
        let kind = FaultKind::Reset;
        let points = || restart_points(search, roles);
        let (level, least) = least_tried(kind, points().map(|(point, _, tries)| (point, tries)))?;
        let role = least.choose(rng)?.message()?.from.as_ref()?;
        let own = points().filter(|(_, caller, tries)| *caller == role && u64::from(tries.resets) <= level);
        Some(Round {
            turns: own.map(|(point, ..)| (point.clone(), 1)).collect(),
            restarted: Some(*roles.nodes(role).choose(rng)?),
            has_one_fault: level > 0,
            // The first miss shows that the recovery is over.
            misses: MAX_MISSES - 1,
            ..Round::new(kind, Time::MAX, search, roles)
        })
    }

    /// The steps before [`Step::Round`]. The kill ends during that step, when the breakpoints are set.
    pub(super) fn first_steps(&self) -> Vec<Step> {
        let Some(node) = self.restarted else { return Vec::new() };
        vec![Step::Inject(Fault::Kill { target: Target::Nodes(vec![node]) }), Step::HealAfter(DOWNTIME)]
    }

    /// Whether some points are calls of a client program.
    pub(super) fn has_clients(&self) -> bool {
        self.turns.keys().filter_map(Point::message).any(MessagePoint::is_of_clients)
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
        // Lost replies show more bugs, so the moments after replies wait for their turns. Between services,
        // they wait for all, so that they do not extend the first pass at the cost of later rounds.
        let delay = if self.has_clients() { 1 } else { turns(FaultKind::Reset) };
        let open = || {
            let open = search.known.iter().filter(|(point, _)| self.turns.get(point) > Some(&0));
            open.map(|(point, tries)| {
                let waits = is_after_reply(point) && self.restarted.is_none();
                let resets = tries.resets.saturating_add(if waits { delay } else { 0 });
                (point, Tries { resets, ..tries })
            })
        };
        let (level, expected) =
            least_tried(self.kind, open().filter(|(point, _)| !self.missed.contains(point)))?;
        // Several messages of one request may match the same point, especially under TLS. A fault reaches the
        // later messages only by skipping the earlier ones.
        let points =
            open().filter(|(_, tries)| u64::from(tries.of(self.kind)) <= level).map(|(point, tries)| {
                let frequency = if self.restarted.is_some() { MAX_SKIP } else { search.messages[point] / 2 };
                let most = frequency.min(MAX_SKIP).min(tries.of(self.kind).into());
                point.skipping(rng.random_range(0..=most) as u32)
            });
        let nodes = self.restarted.map_or_else(|| roles.fault_targets(), |node| vec![node]);
        let breakpoint = Breakpoint::new(nodes, points.collect());
        let fault = self.fault(Target::Source);
        let end = if level < turns(self.kind).into() { self.first_pass } else { self.end };
        (now < end && self.misses < MAX_MISSES).then_some(Attempt { fault, breakpoint, expected })
    }

    pub(super) fn fault(&self, target: Target) -> Fault {
        match self.kind {
            FaultKind::Kill => Fault::Kill { target },
            FaultKind::Pause => Fault::Pause { target },
            kind => Fault::operational(kind, target),
        }
    }

    /// Counts a fault at `point`, and returns the steps to run before the next fault of the round.
    pub(super) fn hit(&mut self, point: &Point, rng: &mut Rng) -> Vec<Step> {
        self.hits += 1;
        for (_, turns) in self.turns.iter_mut().filter(|(own, _)| own.matches(point)) {
            *turns = turns.saturating_sub(1);
        }
        if self.has_one_fault {
            self.turns.clear();
        }
        match self.kind {
            FaultKind::Kill => vec![pause(100, rng), Step::Heal, Step::Recover],
            FaultKind::Pause => vec![Step::Failover, Step::Heal, Step::Recover],
            FaultKind::Stall => {
                let length = self.stall + Duration::from_millis(rng.random_range(0..=2000));
                vec![Step::HealAfter(length), pause(250, rng)]
            }
            FaultKind::Blackhole if point.message().is_some_and(MessagePoint::is_of_clients) => {
                vec![Step::HealAfter(self.stall), pause(200, rng)]
            }
            _ if self.restarted.is_some() => vec![Step::Heal],
            _ if is_after_reply(point) => vec![Step::Heal, pause(80, rng)],
            _ => vec![Step::Heal, pause(200, rng)],
        }
    }

    /// Records that a wait has timed out. Returns whether that shows that its points are rare: an earlier
    /// reset may have ended a recovery before their turn.
    pub(super) fn miss(&mut self, attempt: &Attempt) -> bool {
        self.misses += 1;
        self.missed.extend_from_slice(&attempt.expected);
        self.restarted.is_none() || self.hits == 0
    }
}

#[cfg(test)]
mod tests;
