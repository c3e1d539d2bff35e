//! A storm: many outages in a row, with one recovery check at the end.
//!
//! Most replication bugs need several faults, each while the system is still handling the previous one. A
//! fixed interval would be too long for one system, and leave another no time to accept writes. So each fault
//! lasts until a failover. Measure the effect of any change here with `cargo xtask nemeses`.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::{FaultKind, Rng, Target};
use rashomon_plan::MaxDown;

use super::Patterns;
use crate::bag::Bag;
use crate::step::{Step, pause};

/// A storm begins no further fault after this time, provided that it has injected every kind once.
const LENGTH: Duration = Duration::from_secs(20);
const MAX_FAULTS: usize = 100;

/// Selects the kinds of fault for a storm: the outages that take effect and heal immediately. If the plan has
/// none of those, the slower outages are used.
pub(super) fn kinds(all: &[FaultKind]) -> Vec<FaultKind> {
    let outages = all.iter().copied().filter(|kind| kind.is_outage());
    let (slow, quick): (Vec<_>, Vec<_>) = outages.partition(|kind| kind.is_operational());
    if quick.is_empty() { slow } else { quick }
}

impl Patterns {
    pub(super) fn storm(&mut self, rng: &mut Rng) -> Vec<Step> {
        let mut steps = Vec::new();
        if rng.random_bool(0.5)
            && let Some(other) = self.others.draw(rng)
            && !(other.is_operational() || other.is_disk_error() || other.is_action())
        {
            steps.push(Step::Background(self.choices.fault(other, rng)));
        }
        let mut kinds = Bag::new(self.storm_kinds.clone());
        let may_overlap = self.max_down == MaxDown::All;
        let mut is_overlapping = false;
        for number in 1..=MAX_FAULTS {
            let Some(kind) = kinds.draw(rng) else { break };
            steps.push(if rng.random_bool(0.5) {
                self.at(kind, Target::Leader, rng)
            } else {
                self.any(kind, rng)
            });
            // Heal the previous fault only now, so that its nodes rejoin a cluster that has just lost other
            // nodes.
            if is_overlapping {
                steps.push(Step::Heal);
            }
            steps.push(Step::Failover);
            steps.push(pause(200, rng));
            is_overlapping = may_overlap && rng.random_bool(0.5);
            if !is_overlapping {
                steps.push(Step::Heal);
                // A node that is still starting counts as down.
                if !may_overlap {
                    steps.push(Step::Serve);
                }
                steps.push(pause(100, rng));
            }
            if number >= self.storm_kinds.len() {
                steps.push(Step::EndAfter(LENGTH));
            }
        }
        steps
    }
}
