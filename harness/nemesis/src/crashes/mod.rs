//! The search for crash points: the adaptive nemesis crashes nodes at particular file operations.
//!
//! Each crash sets breakpoints at several of the least tried points, and happens at the first point that a
//! node reaches. Common points therefore cost almost no waiting, and the rare points remain for later
//! crashes. A wait that times out is a *miss*. A missed point keeps its breakpoint, but the search waits for
//! it less and less often.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::{
    Breakpoint, Cluster, Fault, FaultKind, NodeId, NodePhase, Point, Rng, Share, Target, Time,
};
use rashomon_results::{PointCoverage, Tries};

use super::states::{Origin, RarePoints, RareState};
use super::step::{Step, pause};
use super::trials::Trial;
use crate::config::{Avoidance, MaxDown, Random, is_first_start, is_removal};

/// The usual timeout of a wait for a point. The search also begins by observing the system for up to this
/// long without a crash, to discover rare points.
const LONG_WAIT: Duration = Duration::from_secs(3);
/// The timeout of a wait for a point, once misses have taken more than a quarter of the search's time.
const SHORT_WAIT: Duration = Duration::from_millis(300);
/// One crash in this many happens at a random time instead of at a point. A point stands for a whole class of
/// similar operations, and a bug may need a particular one of them.
const RANDOM_ONE_IN: u32 = 6;
/// Maximum number of times that a node may pass a point before the crash happens there.
const MAX_SKIP: u64 = 31;

/// The moment at which a crash begins to wait for a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// While a node starts from an empty folder.
    FirstStart,
    /// The nodes are down, and about to start.
    Restart,
    /// While a node serves clients.
    Serving,
    /// A rare state is about to begin.
    During(RareState),
}

/// A fault that waits for a point.
#[derive(Clone, Debug)]
pub struct Attempt {
    /// The fault to inject.
    pub fault: Fault,
    /// The point at which the fault is injected.
    pub breakpoint: Breakpoint,
    /// The points that count as missed if the wait times out.
    pub(super) expected: Vec<Point>,
}

/// The points that a run has seen, and the choice of the next one to try.
#[derive(Debug)]
pub struct CrashSearch {
    /// The kinds of crash to choose from. A power failure has many possible outcomes, so it is listed twice.
    kinds: Vec<FaultKind>,
    has_other_kinds: bool,
    max_down: MaxDown,
    /// The points that were seen only in rare states.
    pub rare: RarePoints,
    /// The points of this run and of the earlier runs of its search.
    pub known: PointCoverage,
    /// How often each message point occurs in this run, per second.
    pub(super) messages: BTreeMap<Point, u64>,
    pub(super) avoided: Avoidance,
    /// How often a wait for each point has timed out in this run.
    pub misses: PointCoverage,
    /// For each point of this run, the largest number of occurrences that a crash may skip.
    max_skips: BTreeMap<Point, u32>,
    pub(super) attempt: Option<Attempt>,
    /// Whether the remaining crashes of this trial must be kills. Set by the first kill at a point: a power
    /// failure before the next read could discard the unsynced, damaged data that the kill has left.
    only_kills: bool,
    /// When the current trial began, if it is a [`Trial::CrashPoints`].
    trial: Option<Time>,
    /// The total time of all such trials.
    spent: Duration,
    /// The total time of the waits for points that timed out.
    wasted: Duration,
}

impl CrashSearch {
    pub(super) fn new(plan: &Random) -> CrashSearch {
        let mut kinds = vec![FaultKind::Kill, FaultKind::PowerOff, FaultKind::PowerOff];
        let is_wanted = plan.adaptive().is_some_and(|options| options.crash_points);
        kinds.retain(|kind| is_wanted && plan.kinds.contains(kind));
        CrashSearch {
            has_other_kinds: plan.kinds.iter().any(|kind| !kinds.contains(kind)),
            kinds,
            max_down: plan.max_down,
            rare: RarePoints::new(plan.learned.rare_points.clone()),
            known: plan.learned.points.clone(),
            messages: BTreeMap::new(),
            avoided: plan.learned.avoided.clone(),
            misses: PointCoverage::default(),
            max_skips: BTreeMap::new(),
            attempt: None,
            only_kills: false,
            trial: None,
            spent: Duration::ZERO,
            wasted: Duration::ZERO,
        }
    }

    /// Learns how often each node has passed each point, in a run with this length and number of faults.
    ///
    /// A wait usually begins between two requests. If a request passes the same point several times, a crash
    /// reaches the later occurrences only by skipping the earlier ones. To avoid timeouts, a crash skips at
    /// most the average number of occurrences in a short wait, and never skips a point that occurs only
    /// once per start.
    pub fn observe(&mut self, counts: Vec<(Point, u64)>, elapsed: Duration, faults: usize) {
        let waits = elapsed.as_millis().div_ceil(SHORT_WAIT.as_millis()) as u64;
        let starts = faults as u64 + 1;
        self.rare.observe(&counts);
        self.max_skips.clear();
        for (point, count) in counts {
            self.known.record(&point, Tries::default());
            if point.message().is_some() {
                self.messages.insert(point, count / elapsed.as_secs().max(1));
                continue;
            }
            let skip = (count / waits.max(2 * starts)).min(MAX_SKIP) as u32;
            self.max_skips.entry(point).and_modify(|other| *other = skip.min(*other)).or_insert(skip);
        }
    }

    fn with_skip(&self, point: &Point, rng: &mut Rng) -> Point {
        point.skipping(self.max_skips.get(point).map_or(0, |max| rng.random_range(0..=*max)))
    }

    /// Whether mixed trials would add nothing, because the plan only crashes a single node.
    pub(super) fn replaces_mixed_trials(&self, nodes: usize) -> bool {
        nodes == 1 && !self.has_other_kinds && self.has_points()
    }

    fn has_points(&self) -> bool {
        self.known.iter().any(|(point, _)| point.file().is_some())
    }

    pub(super) fn has_points_during(&self, state: RareState) -> bool {
        !self.kinds.is_empty() && self.known.iter().any(|(point, _)| self.rare.is_of(state, point))
    }

    pub(super) fn begin_trial(&mut self, now: Time, trial: &Trial, steps: &[Step]) {
        assert!(self.trial.is_none(), "the time of the previous trial was not accounted for");
        self.trial = (*trial == Trial::CrashPoints).then_some(now);
        self.rare.origin = match trial {
            Trial::Alone(kind, _) if kind.is_action() => Origin::Rare(RareState::Action(*kind)),
            Trial::CrashDuring(RareState::CatchUp) => Origin::Rare(RareState::CatchUp),
            _ if steps.iter().filter_map(Step::kind).any(FaultKind::is_action) => Origin::Unclear,
            _ => Origin::Ordinary,
        };
    }

    pub(super) fn end_trial(&mut self, now: Time) {
        self.only_kills = false;
        self.spent += self.trial.take().map_or(Duration::ZERO, |start| now.since(start));
    }

    /// The percentage of a run that goes to [`Trial::CrashPoints`].
    fn share(&self, nodes: usize) -> u32 {
        match (nodes, self.has_other_kinds) {
            (1, false) => 100,
            (1, true) | (_, false) => 40,
            (_, true) => 20,
        }
    }

    /// Whether the search has points to try, and has not had its share of the time.
    pub(super) fn is_due(&self, now: Time, nodes: usize) -> bool {
        !self.kinds.is_empty()
            && self.has_points()
            && self.spent * 100 <= now.since(Time::ZERO) * self.share(nodes)
    }

    /// The steps of [`Trial::CrashPoints`], up to its healing.
    pub(super) fn steps(&self, nodes: usize, rng: &mut Rng) -> Vec<Step> {
        let random = Step::Inject(self.fault(Target::One, rng).expect("a search that is due has kinds"));
        let mut steps = if self.spent.is_zero() {
            vec![Step::Sleep(LONG_WAIT * self.share(nodes) / 100), random]
        } else if rng.random_ratio(1, RANDOM_ONE_IN) {
            vec![pause(500, rng), random]
        } else {
            vec![pause(200, rng), Step::Arm(Moment::Serving), Step::Point(Moment::Serving)]
        };
        for _ in 0..=u8::from(rng.random_ratio(1, 4)) {
            let arm = Step::Arm(Moment::Restart);
            let point = Step::Point(Moment::Restart);
            steps.extend([pause(30, rng), arm, Step::HealAll, point]);
        }
        steps
    }

    /// Chooses a kill or a power failure. Its target is either `one` or all nodes.
    fn fault(&self, one: Target, rng: &mut Rng) -> Option<Fault> {
        let is_kill = *self.kinds.choose(rng)? == FaultKind::Kill || self.only_kills;
        let target =
            if self.max_down == MaxDown::Minority || rng.random_bool(0.5) { one } else { Target::All };
        Some(if is_kill { Fault::Kill { target } } else { Fault::PowerOff { target } })
    }

    /// Chooses the next crash. `None` if this moment has no point that is worth a crash now.
    pub fn choose(&self, moment: Moment, cluster: &Cluster<'_>, rng: &mut Rng) -> Option<Attempt> {
        let mut fault = self.fault(Target::Source, rng)?;
        if let Moment::During(_) = moment {
            // Only the node at the point is known to be in the rare state.
            fault = fault.at(Target::Source);
        }
        let kind = fault.kind();
        let crashes = |tries: Tries| u64::from(tries.of(kind));
        let score = |tries: Tries| tries.score(kind);
        let candidates = |moment| {
            let all = self.known.iter().filter(move |(point, _)| !self.avoided.has_point(kind, point));
            all.filter(move |(point, tries)| match moment {
                Moment::During(state) => self.rare.is_of(state, point),
                _ => is_candidate(moment, point, *tries) && !self.rare.contains(point),
            })
        };
        let (level, mut due) = least_tried(kind, candidates(moment))?;
        let mut nodes = cluster.roles.fault_targets();
        if moment == Moment::Restart {
            let is_ahead = candidates(Moment::Serving).any(|(_, tries)| score(tries) < level);
            nodes.retain(|node| !cluster.running.contains(node));
            if nodes.is_empty() || is_ahead && !rng.random_ratio(1, 4) {
                return None;
            }
        } else if moment == Moment::During(RareState::CatchUp) {
            nodes.retain(|node| !cluster.running.contains(node));
        } else if moment == Moment::Serving && rng.random_bool(0.5) {
            // Otherwise the fastest node, usually the leader, would reach every point first.
            nodes = skip_one(nodes, cluster.leader);
        }
        if matches!(moment, Moment::During(_)) && due.iter().any(|point| self.rare.has_new_operation(point)) {
            due.retain(|point| self.rare.has_new_operation(point));
        }
        let expected = break_tie(due, moment, rng);
        let missed =
            candidates(moment).filter(|(_, tries)| score(*tries) > level && crashes(*tries) <= level);
        let points = expected.iter().chain(missed.map(|(point, _)| point));
        let points = points.map(|point| self.with_skip(point, rng)).collect();
        Some(Attempt { fault, breakpoint: Breakpoint::new(nodes, points), expected })
    }

    /// The timeout of a wait for a point while the nodes serve requests.
    pub(super) fn timeout(&self) -> Duration {
        if self.wasted * 4 > self.spent { SHORT_WAIT } else { LONG_WAIT }
    }

    /// Whether most points of the first start have had no crash.
    pub fn is_new_to_first_start(&self) -> bool {
        let points = || self.known.iter().filter(|(point, _)| is_first_start(Some(point)));
        points().filter(|(_, tries)| tries.faults() > 0).count() * 2 < points().count()
    }

    /// Records a crash at a point. A point with a skip always counts as new.
    pub fn hit(&mut self, point: &Point, kind: FaultKind) {
        let is_new = !self.known.iter().any(|(known, tries)| known == point && tries.kills > 0);
        self.only_kills |= kind == FaultKind::Kill && is_new && self.trial.is_some();
        self.known.record(point, Tries::one(kind));
    }

    /// Records that no node reached a point of `attempt`, and that the wait has `wasted` this much time.
    pub fn miss(&mut self, attempt: &Attempt, wasted: Duration) {
        self.wasted += wasted;
        for point in &attempt.expected {
            self.known.record(point, Tries::MISS);
            self.misses.record(point, Tries::MISS);
        }
    }
}

/// The lowest [score](Tries::score) for a kind of fault among some points, and the points that have it.
pub(super) fn least_tried<'a>(
    kind: FaultKind,
    points: impl Iterator<Item = (&'a Point, Tries)>,
) -> Option<(u64, Vec<Point>)> {
    let scores: Vec<(&Point, u64)> = points.map(|(point, tries)| (point, tries.score(kind))).collect();
    let level = scores.iter().map(|(_, score)| *score).min()?;
    let least = scores.into_iter().filter(|(_, score)| *score == level);
    Some((level, least.map(|(point, _)| point.clone()).collect()))
}

/// Selects some of the points that were tried equally often. If all had breakpoints, a short search would try
/// only the points that a node reaches first.
fn break_tie(mut points: Vec<Point>, moment: Moment, rng: &mut Rng) -> Vec<Point> {
    // Data is most at risk right after an older copy was destroyed.
    let follows_removal = |point: &Point| {
        point.file().and_then(|point| point.after.last()).is_some_and(|last| is_removal(last))
    };
    if moment == Moment::FirstStart {
        return points.sample(rng, 2).cloned().collect();
    }
    if points.iter().any(follows_removal) && rng.random_ratio(2, 3) {
        points.retain(follows_removal);
    }
    points
}

fn skip_one(mut nodes: Vec<NodeId>, skipped: Option<NodeId>) -> Vec<NodeId> {
    if nodes.len() > 1 {
        nodes.retain(|node| Some(*node) != skipped);
    }
    nodes
}

fn is_candidate(moment: Moment, point: &Point, tries: Tries) -> bool {
    let Some(point) = point.file() else { return false };
    match point.during {
        NodePhase::FirstStart => moment == Moment::FirstStart,
        NodePhase::Recovery => moment == Moment::Restart,
        // A point that was missed may belong to the first request of a process, which often creates files.
        NodePhase::Serving => moment == Moment::Serving || moment == Moment::Restart && tries.misses > 0,
    }
}

/// Prepares a fault that a plan places at `point`. Returns the breakpoint to set, and the fault to inject
/// when a node reaches it.
pub fn planned(fault: Fault, point: &Point, cluster: &Cluster<'_>, rng: &mut Rng) -> Attempt {
    let (fault, nodes) = match fault.target() {
        Some(Target::One) => (fault.at(Target::Source), cluster.roles.fault_targets()),
        Some(Target::Part(Share::Count(1), role)) => {
            (fault.at(Target::Source), cluster.roles.nodes(&role).to_vec())
        }
        Some(Target::All) if fault.kind().is_connection() => {
            (fault.at(Target::Source), cluster.roles.fault_targets())
        }
        Some(Target::All) => (fault, cluster.roles.fault_targets()),
        _ => {
            // A node that is down now may reach the point when it recovers.
            let disruption = fault.resolve(&Cluster { running: cluster.nodes, ..cluster.clone() }, rng);
            let nodes = disruption.map_or_default(|disruption| disruption.nodes().to_vec());
            (fault.at(Target::Nodes(nodes.clone())), nodes)
        }
    };
    Attempt { fault, breakpoint: Breakpoint::new(nodes, vec![point.clone()]), expected: Vec::new() }
}

#[cfg(test)]
mod tests;
