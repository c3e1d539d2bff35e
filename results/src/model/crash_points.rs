//! The crash points that runs have seen, and how often they tried each.

use std::collections::BTreeMap;

use rashomon_core::{CrashPoint, FaultKind};
use serde::{Deserialize, Serialize};

use crate::counted;

/// Maximum number of points. A program with random file names has no end of them.
const MAX_POINTS: usize = 2000;

/// The attempts to crash at one point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tries {
    /// Kills at the point.
    pub kills: u32,
    /// Power failures at the point.
    pub power_offs: u32,
    /// Waits for the point that timed out.
    pub misses: u32,
}

impl Tries {
    /// One wait that timed out.
    pub const MISS: Tries = Tries { kills: 0, power_offs: 0, misses: 1 };

    /// One crash of this kind.
    pub fn crash(kind: FaultKind) -> Tries {
        let is_kill = kind == FaultKind::Kill;
        Tries { kills: is_kill.into(), power_offs: (!is_kill).into(), misses: 0 }
    }

    /// The crashes of both kinds.
    pub fn crashes(self) -> u64 {
        u64::from(self.kills) + u64::from(self.power_offs)
    }
}

/// The crash points of one or more runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Listing", into = "Listing")]
pub struct CrashCoverage(BTreeMap<CrashPoint, Tries>);

impl CrashCoverage {
    /// Adds attempts at the class of a point. Without any, the point was only seen.
    pub fn record(&mut self, point: &CrashPoint, more: Tries) {
        let class = point.skipping(0);
        if let Some(tries) = self.0.get_mut(&class) {
            tries.kills = tries.kills.saturating_add(more.kills);
            tries.power_offs = tries.power_offs.saturating_add(more.power_offs);
            tries.misses = tries.misses.saturating_add(more.misses);
        } else if self.0.len() < MAX_POINTS {
            self.0.insert(class, more);
        }
    }

    /// Adds the points of another run.
    pub fn add(&mut self, other: &CrashCoverage) {
        other.iter().for_each(|(point, tries)| self.record(point, tries));
    }

    /// The points, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&CrashPoint, Tries)> {
        self.0.iter().map(|(point, tries)| (point, *tries))
    }

    /// Whether no point was seen.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn tried(&self) -> usize {
        self.0.values().filter(|tries| tries.crashes() > 0).count()
    }

    fn crashes(&self) -> u64 {
        self.0.values().map(|tries| tries.crashes()).sum()
    }

    /// The counts in one line. `None` if no point was seen.
    pub fn summary(&self) -> Option<String> {
        let seen = counted(self.0.len() as u64, "crash point", "crash points");
        let crashes = counted(self.crashes(), "crash", "crashes");
        (!self.is_empty()).then(|| format!("{seen} seen, {} tried in {crashes}", self.tried()))
    }
}

impl<'a> FromIterator<&'a CrashCoverage> for CrashCoverage {
    fn from_iter<I: IntoIterator<Item = &'a CrashCoverage>>(runs: I) -> CrashCoverage {
        let mut all = CrashCoverage::default();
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
    crashes: u64,
    points: Vec<Row>,
}

#[derive(Serialize, Deserialize)]
struct Row {
    point: CrashPoint,
    #[serde(flatten)]
    tries: Tries,
}

impl From<Listing> for CrashCoverage {
    fn from(listing: Listing) -> CrashCoverage {
        CrashCoverage(listing.points.into_iter().map(|row| (row.point, row.tries)).collect())
    }
}

impl From<CrashCoverage> for Listing {
    fn from(all: CrashCoverage) -> Listing {
        let (seen, tried, crashes) = (all.0.len(), all.tried(), all.crashes());
        let points = all.0.into_iter().map(|(point, tries)| Row { point, tries }).collect();
        Listing { seen, tried, crashes, points }
    }
}
