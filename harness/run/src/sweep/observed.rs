//! What a profile means for a system that is observed from outside.
//!
//! A real run takes as long as a thousand simulated ones. So it has more kinds of fault, and a closed loop times them.

use std::num::NonZeroU64;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::FaultKind::{
    self, Bandwidth, Clock, Corrupt, Delay, Duplicate, FsyncError, FullDisk, Isolate, Jitter, Kill, Loss,
    Membership, Partition, Pause, PowerOff, Reorder, Restart, RollingRestart, RollingUpgrade, SlowDisk,
    SlowNode, Stop,
};
use rashomon_core::generator::KeySizes;

use super::{Feature, Profile, draw};
use crate::plan::{Capabilities, Environment, Nemesis, Plan, PlanFile, Random, is_possible};
use crate::registry;

/// A run has at most one kind of each family. Faults that destroy data are left out, since few systems promise to survive them.
const FAMILIES: [&[FaultKind]; 8] = [
    &[Partition],
    &[Kill],
    &[Pause],
    &[PowerOff],
    &[Clock],
    &[Delay, Jitter, Loss, Duplicate, Reorder, Corrupt, Bandwidth],
    &[SlowDisk, FullDisk, FsyncError, SlowNode, Isolate],
    &[Restart, Stop, RollingRestart, RollingUpgrade, Membership],
];
/// The least length of a run.
const LENGTH: Duration = Duration::from_secs(30);

/// The drawn plan of a seed, with a closed loop. `asked` is its plan if nothing is drawn.
pub(super) fn draw_observed(asked: &Plan, environment: Environment) -> PlanFile {
    let (system, profile) = (&asked.system, Profile::of(asked.seed.0));
    let drawn = draw(asked.seed.0, system, None);
    let rng = &mut asked.seed.split("observed").rng();
    let world = Capabilities::of(environment, asked.fabric, system.file.is_some());
    let own = registry::program_of(system)
        .map_or_else(|| system.extra_faults.to_vec(), registry::Program::custom_faults);
    let is_late = profile.has(Feature::DelayedMessages);
    let (mut kinds, mut spare) = (Vec::new(), Vec::new());
    for family in FAMILIES.into_iter().chain(own.chunks(1)) {
        let possible: Vec<FaultKind> =
            family.iter().copied().filter(|kind| is_possible(*kind, system, asked.nodes, &world)).collect();
        let Some(kind) = possible.choose(rng).copied() else { continue };
        let is_required = match family[0] {
            Delay => is_late,
            Clock => profile.has(Feature::UnevenClocks),
            Partition | Kill => profile.has(Feature::Failover),
            _ => false,
        };
        if is_required || rng.random_ratio(2, 3) { kinds.push(kind) } else { spare.push(kind) }
    }
    kinds = if kinds.is_empty() { spare } else { kinds };
    kinds.sort_unstable();
    kinds.dedup();
    let random = Random {
        kinds,
        clients: world.supports(Delay, true).is_ok() && rng.random_bool(0.5),
        late: Some(Duration::from_millis(if is_late { 2000 } else { 200 })),
        closed_loop: true,
        at_least: Some(if profile.has(Feature::LongRun) { LENGTH * 3 } else { LENGTH }),
        ..Random::default()
    };
    let is_busy = profile.has(Feature::HighLoad);
    let keys = KeySizes { ops: NonZeroU64::new(2000), length: None };
    PlanFile {
        version: 1,
        // An isolation level that was asked for belongs to a workload.
        workload: drawn.workload.filter(|_| {
            asked.isolation.is_none()
                || asked.isolation == system.isolation.and_then(|level| level.parse().ok())
        }),
        rate: if is_busy { Some(1000) } else { drawn.rate.max(Some(50)) },
        // Every node has clients that stay on its side, and others that do not.
        concurrency: Some(
            usize::from(asked.nodes.max(3)) * if is_busy { 8 } else { rng.random_range(2..=4) },
        ),
        keys: profile.has(Feature::LargeObjects).then_some(keys),
        // Nothing says which other settings a program works with. Its quorums may also depend on its number of nodes.
        options: if system.recovery.black_box || !asked.options.is_empty() || drawn.nodes != Some(asked.nodes)
        {
            rashomon_core::Map::new()
        } else {
            drawn.options
        },
        nemesis: Some(Nemesis::Random(random)),
        ..PlanFile::default()
    }
}
