//! Chooses the target, shape and size of a random fault.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::{Direction, Fault, FaultKind, NodeId, Reconfiguration, Rng, Shape, Skew, Target};

use super::bag::Bag;
use super::up_to;
use crate::config::{LEAST_LATE, MaxDown, Random};

/// The longest delay of a duplicated or reordered message, unless the fault uses the plan's `late` delay.
const SHORT_HOLD: Duration = Duration::from_millis(30);

/// A kind of clock error. Its size is chosen randomly for each fault.
#[derive(Clone, Copy, Debug)]
enum ClockError {
    Ahead,
    Behind,
    Strobe,
    Fast,
    Slow,
}

impl ClockError {
    const ALL: [ClockError; 5] =
        [ClockError::Ahead, ClockError::Behind, ClockError::Strobe, ClockError::Fast, ClockError::Slow];

    fn draw(self, doublings: u32, rng: &mut Rng) -> Skew {
        // Each power of two is equally likely.
        let by = Duration::from_millis(50) * (1 << rng.random_range(0..=doublings));
        let percent = rng.random_range(1..=20);
        match self {
            ClockError::Ahead => Skew::Ahead(by),
            ClockError::Behind => Skew::Behind(by),
            ClockError::Strobe => {
                Skew::Strobe { by, every: Duration::from_millis(1 << rng.random_range(0..=8_u32)) }
            }
            ClockError::Fast => Skew::Fast(percent),
            ClockError::Slow => Skew::Slow(percent),
        }
    }
}

#[derive(Debug)]
pub(super) struct Choices {
    /// Whether a message fault targets node or client traffic. Empty if it always targets node traffic.
    messages: Bag<Target>,
    shapes: Bag<Shape>,
    directions: Bag<Direction>,
    targets: Bag<Target>,
    power_targets: Bag<Target>,
    clock_errors: Bag<ClockError>,
    changes: Bag<Reconfiguration>,
    /// The longest delay of a message, if the plan allows delays that outlast the timeouts of the system.
    late: Option<Duration>,
    /// The largest clock jump is 50 ms times 2 to this power.
    doublings: u32,
    /// The previous targets, which a third of the faults reuse.
    pub(super) last: Vec<NodeId>,
}

impl Choices {
    pub(super) fn new(plan: &Random) -> Choices {
        let choices = Choices {
            messages: Bag::new(if plan.clients { vec![Target::All, Target::Clients] } else { Vec::new() }),
            shapes: Bag::new(Shape::NAMED.iter().map(|(shape, _)| shape.clone()).collect()),
            directions: Bag::new(vec![
                Direction::Both,
                Direction::Both,
                Direction::Incoming,
                Direction::Outgoing,
            ]),
            targets: Bag::new(vec![
                Target::Leader,
                Target::One,
                Target::Minority,
                Target::Leader,
                Target::Majority,
                Target::All,
            ]),
            // Power failures mostly hit a majority. If only a minority loses unsynced records, the other
            // nodes still have the data, and clients see no loss.
            power_targets: Bag::new(vec![Target::All, Target::Majority, Target::All, Target::Leader]),
            clock_errors: Bag::new(ClockError::ALL.to_vec()),
            changes: Bag::new(vec![Reconfiguration::Shrink, Reconfiguration::Grow, Reconfiguration::Replace]),
            late: plan.late,
            // The leases of our own systems last seconds. Those of an unknown program may last many minutes.
            doublings: if plan.adaptive().is_some() { 16 } else { 8 },
            last: Vec::new(),
        };
        if plan.max_down == MaxDown::All {
            return choices;
        }
        let few = || Bag::new(vec![Target::Leader, Target::One, Target::Minority]);
        let shapes = Bag::new(vec![Shape::One, Shape::Minority, Shape::Leader, Shape::OneWay]);
        // `Replace` is left out: it removes one node while the new node may still be starting, so two are
        // down.
        let changes = Bag::new(vec![Reconfiguration::Shrink, Reconfiguration::Grow]);
        Choices { shapes, changes, targets: few(), power_targets: few(), ..choices }
    }

    /// A fault of this kind. Targets and shapes come from shuffled bags.
    pub(super) fn fault(&mut self, kind: FaultKind, rng: &mut Rng) -> Fault {
        let clients = if kind.changes_messages() { self.messages.draw(rng) } else { None };
        let of_clients = clients == Some(Target::Clients);
        let all = clients.unwrap_or(Target::All);
        // Half of the faults that hold messages back do so for longer than any timeout of the system.
        let late = match self.late {
            Some(longest) if kind.changes_messages() && rng.random_bool(0.5) => {
                Some(LEAST_LATE + up_to(longest.saturating_sub(LEAST_LATE), rng))
            }
            _ => None,
        };
        let mut target = || {
            if !self.last.is_empty() && rng.random_range(0..3_u8) == 0 {
                return Target::Nodes(self.last.clone());
            }
            self.targets.draw(rng).unwrap_or_default()
        };
        match kind {
            FaultKind::Partition => Fault::Partition { shape: self.shapes.draw(rng).unwrap_or_default() },
            FaultKind::Isolate => {
                Fault::Isolate { target: target(), direction: self.directions.draw(rng).unwrap_or_default() }
            }
            // A long delay gets a random target instead of all nodes. If every message were that late, no
            // leader could be elected.
            FaultKind::Delay => match late {
                Some(by) => Fault::Delay { target: if of_clients { all } else { target() }, by },
                None => Fault::Delay { target: all, by: Duration::from_millis(rng.random_range(20..=100)) },
            },
            FaultKind::Jitter => match late {
                Some(up_to) => Fault::Jitter { target: if of_clients { all } else { target() }, up_to },
                None => {
                    Fault::Jitter { target: all, up_to: Duration::from_millis(rng.random_range(20..=100)) }
                }
            },
            FaultKind::Loss => Fault::Loss { target: all, percent: rng.random_range(10..=40) },
            FaultKind::Duplicate => Fault::Duplicate {
                target: all,
                percent: rng.random_range(10..=50),
                up_to: late.unwrap_or(SHORT_HOLD),
            },
            FaultKind::Reorder => Fault::Reorder {
                target: all,
                percent: if late.is_some() { rng.random_range(2..=20) } else { rng.random_range(10..=50) },
                up_to: late.unwrap_or(SHORT_HOLD),
            },
            FaultKind::Corrupt => Fault::Corrupt { target: all, percent: rng.random_range(10..=40) },
            FaultKind::Bandwidth => Fault::Bandwidth {
                target: all,
                // From 4 to 64 kB/s, each power of two equally likely.
                bytes_per_second: 4_000 << rng.random_range(0..=4_u32),
                queue: Duration::from_millis(rng.random_range(50..=1000)),
            },
            FaultKind::Kill => Fault::Kill { target: target() },
            FaultKind::Pause => Fault::Pause { target: target() },
            FaultKind::Restart => Fault::Restart { target: target() },
            FaultKind::PowerOff => {
                Fault::PowerOff { target: self.power_targets.draw(rng).unwrap_or_default() }
            }
            FaultKind::SlowDisk => Fault::SlowDisk { target: all },
            FaultKind::FullDisk => Fault::FullDisk { target: target() },
            FaultKind::SlowNode => Fault::SlowNode { target: Target::One, factor: rng.random_range(3..=20) },
            FaultKind::Wipe => Fault::Wipe { target: Target::One },
            FaultKind::Stop | FaultKind::FsyncError => Fault::operational(kind, target()),
            FaultKind::RollingRestart
            | FaultKind::RollingUpgrade
            | FaultKind::Preempt
            | FaultKind::Reset
            | FaultKind::Stall
            | FaultKind::Blackhole => Fault::operational(kind, Target::All),
            FaultKind::KillChild | FaultKind::BitFlip | FaultKind::Truncate | FaultKind::Custom(_) => {
                Fault::operational(kind, Target::One)
            }
            FaultKind::Membership => Fault::Membership { change: self.changes.draw(rng).unwrap_or_default() },
            FaultKind::Clock => {
                let target = target();
                let skew = self
                    .clock_errors
                    .draw(rng)
                    .expect("the bag of clock errors is never empty")
                    .draw(self.doublings, rng);
                Fault::Clock { target, skew }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rashomon_core::Seed;

    use super::*;

    /// 600 faults of this kind.
    fn faults(choices: &mut Choices, kind: FaultKind) -> Vec<Fault> {
        let rng = &mut Seed(1).rng();
        (0..600).map(|_| choices.fault(kind, rng)).collect()
    }

    #[test]
    fn clock_jumps_and_bandwidths_take_every_power_of_two_within_their_limits() {
        let choices = &mut Choices::new(&Random::default());
        let sizes = |faults: Vec<Fault>| -> Vec<u128> {
            let sizes = faults.into_iter().filter_map(|fault| match fault {
                Fault::Clock { skew: Skew::Ahead(by) | Skew::Behind(by), .. } => Some(by.as_millis()),
                Fault::Bandwidth { bytes_per_second, .. } => Some(bytes_per_second.into()),
                _ => None,
            });
            sizes.collect::<BTreeSet<_>>().into_iter().collect()
        };
        let jumps = sizes(faults(choices, FaultKind::Clock));
        assert_eq!(jumps, [50, 100, 200, 400, 800, 1600, 3200, 6400, 12_800]);
        assert_eq!(sizes(faults(choices, FaultKind::Bandwidth)), [4000, 8000, 16_000, 32_000, 64_000]);
    }

    #[test]
    fn a_long_delay_hits_the_clients_or_a_random_target() {
        let plan = Random { clients: true, late: Some(Duration::from_secs(9)), ..Random::default() };
        let mut delays = faults(&mut Choices::new(&plan), FaultKind::Delay);
        delays.retain(|fault| matches!(fault, Fault::Delay { by, .. } if *by > LEAST_LATE));
        let targets: BTreeSet<_> = delays.iter().map(|fault| fault.target().unwrap().to_string()).collect();
        assert_eq!(
            targets.into_iter().collect::<Vec<_>>(),
            ["all", "clients", "leader", "majority", "minority", "one"]
        );
    }

    #[test]
    fn a_third_of_the_faults_reuse_the_previous_targets() {
        let mut choices = Choices { last: vec![NodeId(4)], ..Choices::new(&Random::default()) };
        let mut kills = faults(&mut choices, FaultKind::Kill);
        kills.retain(|fault| fault.target() == Some(Target::Nodes(vec![NodeId(4)])));
        assert!((160..240).contains(&kills.len()), "{} of 600", kills.len());
    }
}
