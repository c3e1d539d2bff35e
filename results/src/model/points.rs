//! Counts the points at which faults can begin, and how often runs have injected a fault at each. A *crash
//! point* is a kind of file operation, and a *message point* is a kind of message.

use std::collections::BTreeMap;

use rashomon_core::{FaultKind, Point};
use serde::{Deserialize, Serialize};

use crate::counted;

/// Maximum number of recorded crash points, since a program with random file names produces new ones forever.
/// Message points are recorded until the total is twice this number.
const MAX_POINTS: usize = 2000;

/// How many faults of each kind were injected at one crash point or message point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tries {
    /// Kills at the point.
    pub kills: u32,
    /// Power failures at the point.
    pub power_offs: u32,
    /// Resets at the point.
    pub resets: u32,
    /// Stalls at the point.
    pub stalls: u32,
    /// Blackholes at the point.
    pub blackholes: u32,
    /// Pauses at the point.
    pub pauses: u32,
    /// How often the harness waited for a node to reach the point, and timed out.
    pub misses: u32,
}

impl Tries {
    /// The counts for a single timeout while waiting for a node to reach the point.
    pub const MISS: Tries =
        Tries { kills: 0, power_offs: 0, resets: 0, stalls: 0, blackholes: 0, pauses: 0, misses: 1 };
    /// The kinds of fault that can begin at a point.
    pub const KINDS: [FaultKind; 6] = [
        FaultKind::Kill,
        FaultKind::PowerOff,
        FaultKind::Reset,
        FaultKind::Stall,
        FaultKind::Blackhole,
        FaultKind::Pause,
    ];

    /// The counts for a single injected fault of this kind.
    pub fn one(kind: FaultKind) -> Tries {
        Tries::new(Tries::KINDS.map(|own| (own == kind).into()), 0)
    }

    fn new([kills, power_offs, resets, stalls, blackholes, pauses]: [u32; 6], misses: u32) -> Tries {
        Tries { kills, power_offs, resets, stalls, blackholes, pauses, misses }
    }

    /// The number of injected faults of this kind.
    pub fn of(self, kind: FaultKind) -> u32 {
        let counts = [self.kills, self.power_offs, self.resets, self.stalls, self.blackholes, self.pauses];
        Tries::KINDS.iter().position(|own| *own == kind).map_or(0, |position| counts[position])
    }

    /// The total number of injected faults.
    pub fn faults(self) -> u64 {
        Tries::KINDS.into_iter().map(|kind| u64::from(self.of(kind))).sum()
    }

    /// The priority of the point for the next fault of this kind; a search tries the lowest score first. The
    /// score grows with each such fault, and faster with each timeout while waiting for the point.
    pub fn score(self, kind: FaultKind) -> u64 {
        u64::from(self.of(kind)) + u64::from(self.misses).pow(2)
    }
}

/// The crash points and message points that one or more runs have seen, with the faults injected at each.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Listing", into = "Listing")]
pub struct PointCoverage(BTreeMap<Point, Tries>);

impl PointCoverage {
    /// Adds `more` to the counts of a point. All occurrences of the same point share their counts. Adding
    /// zero counts records only that the point was seen.
    pub fn record(&mut self, point: &Point, more: Tries) {
        let class = point.skipping(0);
        if let Some(tries) = self.0.get_mut(&class) {
            let counts = Tries::KINDS.map(|kind| tries.of(kind).saturating_add(more.of(kind)));
            *tries = Tries::new(counts, tries.misses.saturating_add(more.misses));
        } else if self.0.len() < MAX_POINTS * if class.file().is_some() { 1 } else { 2 } {
            self.0.insert(class, more);
        }
    }

    /// Adds the points of another run.
    pub fn add(&mut self, other: &PointCoverage) {
        other.iter().for_each(|(point, tries)| self.record(point, tries));
    }

    /// Keeps only the points that `is_kept` accepts.
    pub fn retain(&mut self, is_kept: impl Fn(&Point) -> bool) {
        self.0.retain(|point, _| is_kept(point));
    }

    /// The points, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&Point, Tries)> {
        self.0.iter().map(|(point, tries)| (point, *tries))
    }

    /// Whether no point was seen.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn tried(&self) -> usize {
        self.0.values().filter(|tries| tries.faults() > 0).count()
    }

    fn faults(&self) -> u64 {
        self.0.values().map(|tries| tries.faults()).sum()
    }

    /// The crash points, and the message points.
    pub fn split(&self) -> [PointCoverage; 2] {
        let (files, messages) = self.0.clone().into_iter().partition(|(point, _)| point.file().is_some());
        [files, messages].map(PointCoverage)
    }

    /// Formats one summary line for crash points and one for message points. Omits a line if there are no
    /// such points.
    pub fn summaries(&self) -> impl Iterator<Item = String> + use<> {
        let words = [("crash", "crash", "crashes"), ("message", "fault", "faults")];
        self.split().into_iter().zip(words).filter(|(own, _)| !own.is_empty()).map(
            |(own, (sort, one, many))| {
                let seen = counted(own.0.len() as u64, &format!("{sort} point"), &format!("{sort} points"));
                format!("{seen} seen, {} tried in {}", own.tried(), counted(own.faults(), one, many))
            },
        )
    }
}

impl<'a> FromIterator<&'a PointCoverage> for PointCoverage {
    fn from_iter<I: IntoIterator<Item = &'a PointCoverage>>(runs: I) -> PointCoverage {
        let mut all = PointCoverage::default();
        runs.into_iter().for_each(|run| all.add(run));
        all
    }
}

/// The JSON form of the coverage. Deserializing ignores its totals, which follow from the list of points.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Listing {
    seen: usize,
    tried: usize,
    faults: u64,
    points: Vec<Row>,
}

#[derive(Serialize, Deserialize)]
struct Row {
    point: Point,
    #[serde(flatten)]
    tries: Tries,
}

impl From<Listing> for PointCoverage {
    fn from(listing: Listing) -> PointCoverage {
        PointCoverage(listing.points.into_iter().map(|row| (row.point, row.tries)).collect())
    }
}

impl From<PointCoverage> for Listing {
    fn from(all: PointCoverage) -> Listing {
        let (seen, tried, faults) = (all.0.len(), all.tried(), all.faults());
        let points = all.0.into_iter().map(|(point, tries)| Row { point, tries }).collect();
        Listing { seen, tried, faults, points }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_that_can_begin_at_a_point_is_counted() {
        let kinds = FaultKind::builtin().filter(|kind| kind.takes_crash_point() || kind.is_connection());
        // A program for Maelstrom can be paused at a message.
        assert_eq!(kinds.chain([FaultKind::Pause]).collect::<Vec<_>>(), Tries::KINDS);
    }
}
