//! The cycles of a closed loop: short lists of faults, and of things to wait for.
//!
//! First each kind of fault has a plain cycle, which targets the leader. Mixed cycles follow.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::{Fault, FaultKind, Rng, Shape, Target};

use super::bag::Bag;
use super::choices::Choices;
use super::crashes::Moment;
use super::{REACTION, up_to};
use crate::plan::{Random, SLOW_BEFORE_POWER_OFF};

/// A part of a cycle. When a cycle ends, all its faults are healed.
#[derive(Clone, Debug)]
pub(super) enum CycleStep {
    /// `source` is the node of the last event or fault.
    Inject(Fault),
    /// Injects a fault that lasts as long as the cycle.
    Background(Fault),
    /// Heals the oldest fault that is not in the background.
    Heal,
    HealAll,
    Sleep(Duration),
    /// Sleeps for this percentage of the system's usual time to react.
    Linger(u32),
    /// Waits until the system has reacted to the active faults.
    React {
        /// Whether the cycle is repeated with a longer timeout if the system does not react.
        may_repeat: bool,
    },
    /// Waits for an event of the kind that has triggered the fewest faults.
    Event,
    /// Waits until all nodes are ready and writes succeed.
    Recover,
    /// Leaves the system alone for a moment.
    Rest,
    /// Restarts the nodes whose disks have failed.
    Repair,
    /// Chooses a crash, and the points that it waits for.
    Arm(Moment),
    /// Waits for one of those points, and injects the crash.
    Point(Moment),
}

#[derive(Clone, Copy, Debug)]
enum Pattern {
    /// One fault, until the system has reacted.
    Hold,
    /// Short faults right after events.
    Burst,
    /// A second fault while the system recovers from the first.
    DuringRecovery,
    /// A node that is cut off or paused fails for good before it is back.
    Escalation,
    /// Each new leader fails while its predecessor recovers.
    Chase,
}

#[derive(Debug)]
pub(super) struct Cycles {
    choices: Choices,
    patterns: Bag<Pattern>,
    /// The fault kinds that make nodes unavailable.
    outages: Bag<FaultKind>,
    /// The outage kinds that end processes, and the remaining outage kinds.
    crashes: Bag<FaultKind>,
    cuts: Bag<FaultKind>,
    /// The kinds under which nodes go on working.
    others: Bag<FaultKind>,
    no_slow_disk: bool,
}

impl Cycles {
    pub(super) fn new(plan: &Random) -> Cycles {
        let bag = |fits: fn(FaultKind) -> bool| {
            Bag::new(plan.kinds.iter().copied().filter(|kind| fits(*kind)).collect())
        };
        Cycles {
            choices: Choices::new(plan),
            patterns: Bag::new(vec![
                Pattern::Hold,
                Pattern::Burst,
                Pattern::DuringRecovery,
                Pattern::Escalation,
                Pattern::Chase,
            ]),
            outages: bag(FaultKind::is_outage),
            crashes: bag(FaultKind::is_crash),
            cuts: bag(|kind| kind.is_outage() && !kind.is_crash()),
            no_slow_disk: plan.no_slow_disk,
            others: bag(|kind| !kind.is_outage()),
        }
    }

    /// The plain cycle of a kind.
    pub(super) fn plain(&mut self, kind: FaultKind, rng: &mut Rng) -> Vec<CycleStep> {
        let mut steps = match kind {
            // Power off all nodes, so that no survivor keeps the unsynced data that the others lose.
            FaultKind::PowerOff => {
                vec![CycleStep::Inject(Fault::PowerOff { target: Target::All }), linger(rng)]
            }
            // There is no feedback on whether a clock error was large enough, so try many.
            FaultKind::Clock => {
                (0..10).flat_map(|_| [self.any(kind, rng), pause(500, rng), CycleStep::Heal]).collect()
            }
            _ if kind.is_disk_error() => vec![
                self.any(kind, rng),
                CycleStep::Linger(100),
                CycleStep::Heal,
                CycleStep::Linger(50),
                CycleStep::Repair,
                pause(250, rng),
            ],
            _ if kind.is_outage() => {
                vec![self.at_leader(kind, rng), CycleStep::React { may_repeat: true }, linger(rng)]
            }
            _ => vec![self.any(kind, rng), CycleStep::Linger(100)],
        };
        if kind == FaultKind::Kill && !self.crashes.contains(&FaultKind::PowerOff) {
            steps.extend([
                CycleStep::HealAll,
                CycleStep::Recover,
                CycleStep::Inject(Fault::Kill { target: Target::All }),
                pause(300, rng),
            ]);
        }
        if self.no_slow_disk { steps } else { with_slow_disks(steps) }
    }

    /// A cycle of any pattern and kinds.
    pub(super) fn mixed(&mut self, rng: &mut Rng) -> Vec<CycleStep> {
        let mut steps = Vec::new();
        let outage = self.outages.draw(rng);
        if (outage.is_none() || rng.random_ratio(2, 3))
            && let Some(other) = self.others.draw(rng)
        {
            // These faults take nodes down themselves, for as long as they need.
            if outage.is_none() || other.is_operational() || other.is_disk_error() {
                return self.plain(other, rng);
            }
            steps.extend([CycleStep::Background(self.choices.fault(other, rng)), pause(500, rng)]);
        }
        let (Some(kind), Some(pattern)) = (outage, self.patterns.draw(rng)) else { return steps };
        let react = || CycleStep::React { may_repeat: false };
        match pattern {
            Pattern::Hold => steps.extend([self.any(kind, rng), react(), linger(rng)]),
            Pattern::Burst => {
                for _ in 0..3 {
                    steps.extend(self.after_event(kind, rng));
                }
            }
            Pattern::DuringRecovery => {
                steps.extend([self.any(kind, rng), react(), linger(rng), CycleStep::Heal]);
                steps.push(if rng.random_bool(0.5) { CycleStep::Event } else { pause(200, rng) });
                let second = self.outages.draw(rng).unwrap_or(kind);
                steps.extend([self.at_leader(second, rng), react(), linger(rng)]);
            }
            Pattern::Escalation => {
                let (cut, crash) =
                    (self.cuts.draw(rng).unwrap_or(kind), self.crashes.draw(rng).unwrap_or(kind));
                steps.extend([self.at_leader(cut, rng), linger(rng)]);
                // A paused process cannot be targeted again.
                steps.extend((cut == FaultKind::Pause).then_some(CycleStep::Heal));
                steps.extend([
                    CycleStep::Inject(self.choices.fault(crash, rng).at(Target::Source)),
                    linger(rng),
                ]);
                steps.extend((cut != FaultKind::Pause).then_some(CycleStep::Heal));
                steps.extend([react(), linger(rng)]);
            }
            Pattern::Chase => {
                steps.extend([self.at_leader(kind, rng), react()]);
                for _ in 0..2 {
                    let next = self.outages.draw(rng).unwrap_or(kind);
                    steps.extend([pause(100, rng), self.at_leader(next, rng), CycleStep::Heal, react()]);
                }
                steps.push(linger(rng));
            }
        }
        if self.no_slow_disk { steps } else { with_slow_disks(steps) }
    }

    fn any(&mut self, kind: FaultKind, rng: &mut Rng) -> CycleStep {
        CycleStep::Inject(self.choices.fault(kind, rng))
    }

    fn at_leader(&mut self, kind: FaultKind, rng: &mut Rng) -> CycleStep {
        CycleStep::Inject(match kind {
            FaultKind::Partition => Fault::Partition {
                shape: if rng.random_ratio(1, 3) { Shape::Minority } else { Shape::Leader },
            },
            _ => self.choices.fault(kind, rng).at(Target::Leader),
        })
    }

    /// A short fault right after an event, usually at its node.
    fn after_event(&mut self, kind: FaultKind, rng: &mut Rng) -> [CycleStep; 6] {
        let fault = self.choices.fault(kind, rng);
        let fault = if rng.random_ratio(2, 3) { fault.at(Target::Source) } else { fault };
        let delay = if rng.random_bool(0.5) { Duration::ZERO } else { up_to(REACTION, rng) };
        [
            CycleStep::Event,
            CycleStep::Sleep(delay),
            CycleStep::Inject(fault),
            pause(300, rng),
            CycleStep::Heal,
            pause(300, rng),
        ]
    }
}

/// A sleep of up to `millis` milliseconds.
pub(super) fn pause(millis: u64, rng: &mut Rng) -> CycleStep {
    CycleStep::Sleep(Duration::from_millis(rng.random_range(millis / 5..=millis)))
}

/// Short enough for blocked requests to be answered afterwards, or long enough for leases to expire.
fn linger(rng: &mut Rng) -> CycleStep {
    CycleStep::Linger(rng.random_range(10..=150))
}

/// A power failure finds unsynced records only where syncing takes long.
fn with_slow_disks(mut steps: Vec<CycleStep>) -> Vec<CycleStep> {
    if steps.iter().any(|step| matches!(step, CycleStep::Inject(Fault::PowerOff { .. }))) {
        steps.splice(
            ..0,
            [
                CycleStep::Background(Fault::SlowDisk { target: Target::All }),
                CycleStep::Sleep(SLOW_BEFORE_POWER_OFF),
            ],
        );
    }
    steps
}
