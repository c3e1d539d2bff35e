//! Finds the services that the commands of `[tests]` reach.
//!
//! `verify` never runs during a fault, so it cannot notice the absence of a service. Instead, a command
//! observes a service if each of its runs causes much more traffic there than the idle system has.

use std::time::Duration;

use rashomon_core::{Link, NodeId, Roles, SmallMap, TestCommand};
use rashomon_verdict::thresholds::{HEARTBEAT_PACKETS, NOTICED_FACTOR};

/// The traffic of the idle system is measured for as long as `verify` takes, within these bounds.
pub(crate) const MIN_IDLE_TIME: Duration = Duration::from_secs(2);
pub(crate) const MAX_IDLE_TIME: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(crate) struct TestTraffic {
    /// The packets that each link had delivered when the current measurement began.
    packets: SmallMap<Link, u64>,
    /// The traffic of the idle system.
    idle: Traffic,
    /// The lowest traffic on each link in any run of `load`.
    load: Option<Traffic>,
    /// The lowest traffic on each link in any run of `verify`.
    verify: Option<Traffic>,
}

impl TestTraffic {
    /// Begins a measurement. `delivered` has the number of packets on each link so far.
    pub(crate) fn begin(&mut self, delivered: Vec<(Link, u64)>) {
        self.packets = delivered.into_iter().collect();
    }

    /// Ends the measurement of a command that has run without a fault for this long, or else of the idle
    /// system.
    pub(crate) fn end(
        &mut self,
        command: Option<TestCommand>,
        time: Duration,
        delivered: Vec<(Link, u64)>,
        roles: &Roles,
    ) {
        // Count per pair of roles, since a balancer may send each run of a command to another node.
        let first_of_role = |node| roles.of(node).map_or(node, |role| roles.nodes(&role.name)[0]);
        let mut traffic = Traffic { rates: SmallMap::new(), time };
        for (link, packets) in delivered {
            let new = packets.saturating_sub(self.packets.get(&link).copied().unwrap_or(0));
            let between_roles = Link { from: first_of_role(link.from), to: first_of_role(link.to) };
            *traffic.rates.entry(between_roles).or_default() += new as f64 / time.as_secs_f64();
        }
        match command {
            None => self.idle = traffic,
            Some(TestCommand::Load) => self.load.get_or_insert(traffic.clone()).lower_to(&traffic),
            Some(TestCommand::Verify) => self.verify.get_or_insert(traffic.clone()).lower_to(&traffic),
        }
    }

    /// Whether a command reaches one of these nodes.
    pub(super) fn reaches(&self, nodes: &[NodeId]) -> bool {
        self.load.iter().chain(&self.verify).any(|traffic| traffic.reaches(nodes, &self.idle))
    }
}

#[derive(Clone, Debug, Default)]
struct Traffic {
    /// Packets per second.
    rates: SmallMap<Link, f64>,
    /// For how long the packets were counted.
    time: Duration,
}

impl Traffic {
    fn rate(&self, link: Link) -> f64 {
        self.rates.get(&link).copied().unwrap_or(0.0)
    }

    fn lower_to(&mut self, other: &Traffic) {
        self.time = self.time.min(other.time);
        for (link, rate) in &mut self.rates {
            *rate = rate.min(other.rate(*link));
        }
    }

    /// Whether these nodes have sent much more than in the `idle` system.
    fn reaches(&self, nodes: &[NodeId], idle: &Traffic) -> bool {
        let unseen = if self.time > idle.time { HEARTBEAT_PACKETS / idle.time.as_secs_f64() } else { 0.0 };
        self.rates.iter().any(|(link, rate)| {
            nodes.contains(&link.from) && *rate > idle.rate(*link) * NOTICED_FACTOR + unseen
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heartbeat_is_no_traffic_of_a_test() {
        let link = Link { from: NodeId(1), to: NodeId(2) };
        let traffic =
            |rate, seconds| Traffic { rates: [(link, rate)].into(), time: Duration::from_secs(seconds) };
        let reaches = |test: Traffic, idle| test.reaches(&[NodeId(1)], &idle);
        assert!(reaches(traffic(0.5, 20), traffic(0.0, 20)) && reaches(traffic(50.0, 20), traffic(5.0, 2)));
        assert!(!reaches(traffic(0.7, 20), traffic(0.5, 20)) && !reaches(traffic(0.5, 20), traffic(0.0, 2)));
        assert!(
            reaches(traffic(10.1, 20), traffic(5.0, 20)) && !reaches(traffic(10.0, 20), traffic(5.0, 20))
        );
        assert!(reaches(traffic(5.1, 20), traffic(0.0, 2)) && !reaches(traffic(5.0, 20), traffic(0.0, 2)));
    }
}
