//! The crash points and message points that runs have seen, and how often they tried each.

use std::collections::BTreeMap;

use rashomon_core::{FaultKind, Point};
use serde::{Deserialize, Serialize};

use crate::counted;

/// Maximum number of crash points, since random file names have no end. Message points get as much room
/// again.
const MAX_POINTS: usize = 2000;

/// The faults at one point.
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
    /// Waits for the point that timed out.
    pub misses: u32,
}

impl Tries {
    /// One wait that timed out.
    pub const MISS: Tries = Tries { kills: 0, power_offs: 0, resets: 0, stalls: 0, blackholes: 0, misses: 1 };
    /// The kinds of fault that can begin at a point.
    pub const KINDS: [FaultKind; 5] =
        [FaultKind::Kill, FaultKind::PowerOff, FaultKind::Reset, FaultKind::Stall, FaultKind::Blackhole];

    /// One fault of this kind.
    pub fn one(kind: FaultKind) -> Tries {
        Tries::new(Tries::KINDS.map(|own| (own == kind).into()), 0)
    }

    fn new([kills, power_offs, resets, stalls, blackholes]: [u32; 5], misses: u32) -> Tries {
        Tries { kills, power_offs, resets, stalls, blackholes, misses }
    }

    /// The faults of one kind.
    pub fn of(self, kind: FaultKind) -> u32 {
        let counts = [self.kills, self.power_offs, self.resets, self.stalls, self.blackholes];
        Tries::KINDS.iter().position(|own| *own == kind).map_or(0, |position| counts[position])
    }

    /// The faults of all kinds.
    pub fn faults(self) -> u64 {
        Tries::KINDS.into_iter().map(|kind| u64::from(self.of(kind))).sum()
    }

    /// The rank of the point in a search with this kind; the lowest comes first.
    pub fn score(self, kind: FaultKind) -> u64 {
        u64::from(self.of(kind)) + u64::from(self.misses).pow(2)
    }
}

/// The points of one or more runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Listing", into = "Listing")]
pub struct PointCoverage(BTreeMap<Point, Tries>);

impl PointCoverage {
    /// Adds attempts at the class of a point. Without any, the point was only seen.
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

    /// The counts, in one line for each sort of point that was seen.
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

/// The form in JSON. A reader derives the counts from the points.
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
