//! What a balancer knows about one backend: its weight, its health, and the idle connections to it.

use rashomon_core::NodeId;
use rashomon_kit::balancing::Candidate;
use tracing::{info, warn};

use super::bugs::RECOVERED_WITH_WEIGHT_ONE;
use super::protocol::{Cx, Message, Probe};
use super::system::Config;

/// The rounds of health checks after which an idle connection is closed.
const IDLE_ROUNDS: u32 = 4;

#[derive(Clone, Copy, Debug)]
pub(super) struct Connection {
    pub(super) name: u64,
    /// How many calls were sent on it, and how many responses were received.
    pub(super) sent: u64,
    pub(super) received: u64,
}

/// The backends as a policy sees them.
pub(super) fn candidates(upstreams: &[Upstream]) -> Vec<Candidate> {
    upstreams
        .iter()
        .map(|upstream| Candidate { weight: upstream.effective_weight(), load: upstream.load })
        .collect()
}

#[derive(Debug)]
pub(super) struct Upstream {
    pub(super) backend: NodeId,
    pub(super) weight: u32,
    pub(super) is_up: bool,
    /// Whether it has answered the current health check.
    pub(super) has_answered: bool,
    /// The checks in a row that contradict `is_up`.
    streak: usize,
    /// The calls in progress.
    pub(super) load: usize,
    /// The idle connections, each with the rounds since its last use.
    pub(super) pool: Vec<(Connection, u32)>,
}

impl Upstream {
    pub(super) fn new(backend: NodeId, weight: u32) -> Upstream {
        Upstream { backend, weight, is_up: true, has_answered: true, streak: 0, load: 0, pool: Vec::new() }
    }

    /// Its weight, or 0 while it is down.
    fn effective_weight(&self) -> u32 {
        if self.is_up { self.weight } else { 0 }
    }

    pub(super) fn report(&self, cx: &mut Cx<'_>) {
        cx.probe(Probe::Backend { backend: self.backend, weight: self.weight, up: self.is_up });
    }

    pub(super) fn close(&self, connection: Connection, cx: &mut Cx<'_>) {
        cx.send(self.backend, Message::Close { connection: connection.name });
    }

    /// Returns a connection to the pool, if there is room.
    pub(super) fn release(&mut self, connection: Connection, cx: &mut Cx<'_>) {
        if self.pool.len() < cx.limit(32, 1) {
            self.pool.push((connection, 0));
        } else {
            self.close(connection, cx);
        }
    }

    /// Ends a round of health checks. Returns whether the backend has gone up or down.
    pub(super) fn end_round(&mut self, config: &Config, cx: &mut Cx<'_>) -> bool {
        for (connection, idle) in std::mem::take(&mut self.pool) {
            if idle < IDLE_ROUNDS && self.effective_weight() > 0 {
                self.pool.push((connection, idle + 1));
            } else {
                self.close(connection, cx);
            }
        }
        self.streak = if std::mem::take(&mut self.has_answered) == self.is_up { 0 } else { self.streak + 1 };
        if self.streak < if self.is_up { config.fall } else { config.rise } {
            return false;
        }
        (self.is_up, self.streak) = (!self.is_up, 0);
        if self.is_up && cx.has(RECOVERED_WITH_WEIGHT_ONE) {
            self.weight = 1;
        }
        if self.is_up {
            info!("{} is up again, with weight {}", self.backend, self.weight);
        } else {
            warn!("{} is down after {} missed health checks", self.backend, config.fall);
        }
        self.report(cx);
        true
    }
}
