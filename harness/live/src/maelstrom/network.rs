//! The network between programs: latency and faults.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rashomon_core::switch::{Fate, Switch};
use rashomon_core::{Link, NodeId, Seed, Time};
use rashomon_process::trace::{Label, Tracer};

/// How long messages between nodes take when no fault is active. Messages of clients take no time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Latency {
    /// The mean.
    pub mean: Duration,
    /// How the latencies are distributed around the mean.
    pub distribution: LatencyDistribution,
}

/// A distribution of latencies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LatencyDistribution {
    /// Always the mean.
    #[default]
    Constant,
    /// Uniform between zero and twice the mean.
    Uniform,
    /// Most are short, and a few very long.
    Exponential,
}

impl Latency {
    fn draw(self, seed: Seed) -> Duration {
        match self.distribution {
            _ if self.mean.is_zero() => Duration::ZERO,
            LatencyDistribution::Constant => self.mean,
            LatencyDistribution::Uniform => self.mean.mul_f64(seed.rng().random_range(0.0..2.0)),
            LatencyDistribution::Exponential => {
                self.mean.mul_f64(-(1.0 - seed.rng().random_range(0.0..1.0_f64)).ln())
            }
        }
    }
}

/// A line that is delivered later.
#[derive(Debug)]
pub(super) struct Delivery {
    /// The receiver: a node, or a client.
    pub(super) to: NodeId,
    /// The message's link and sequence number; `None` if no fault can affect the message.
    pub(super) origin: Option<(Link, u64)>,
    /// The message.
    pub(super) line: Vec<u8>,
}

/// The messages in flight.
#[derive(Debug)]
pub(super) struct Messages {
    pub(super) switch: Switch,
    tracer: Tracer,
    latency: Latency,
    seed: Seed,
    /// The pending deliveries, ordered by their time and then by the order in which they were sent.
    deliveries: BTreeMap<(Time, u64), Delivery>,
    sent: u64,
}

impl Messages {
    pub(super) fn new(seed: Seed, latency: Latency, tracer: Tracer) -> Messages {
        Messages {
            switch: Switch::new(seed.split("switch")),
            tracer,
            latency,
            seed: seed.split("latency"),
            deliveries: BTreeMap::new(),
            sent: 0,
        }
    }

    /// Asks the switch whether and when a message is delivered, and records the decision in the trace.
    /// `kind` is the message's name there.
    pub(super) fn route(
        &mut self,
        now: Time,
        link: Link,
        bytes: usize,
        kind: impl FnOnce() -> String,
    ) -> Fate {
        let mut fate = self.switch.route(now, link, bytes);
        if !link.is_of_clients() {
            // The nth message of a link always takes the same time, whatever happens elsewhere.
            let seed = self.seed.split_number(u64::from(link.from.0) << 16 | u64::from(link.to.0));
            let latency = self.latency.draw(seed.split_number(fate.sequence));
            fate.deliveries.iter_mut().for_each(|delivery| delivery.at = delivery.at + latency);
        }
        self.tracer.message(now, link, &fate, || Label { kind: kind(), ..Label::default() });
        fate
    }

    /// Schedules the deliveries that the switch has decided on for a message.
    pub(super) fn forward(&mut self, link: Link, fate: &Fate, message: &[u8]) {
        // A network drops a damaged message, because its checksum is wrong.
        for at in fate.arrivals() {
            let origin = Some((link, fate.sequence));
            self.deliver_at(at, Delivery { to: link.to, origin, line: message.to_vec() });
        }
    }

    /// Sends a message that no fault can affect, such as the reply of a service.
    pub(super) fn deliver(&mut self, now: Time, to: NodeId, line: Vec<u8>) {
        let latency = self.latency.draw(self.seed.split_number(self.sent + 1));
        self.deliver_at(now + latency, Delivery { to, origin: None, line });
    }

    fn deliver_at(&mut self, at: Time, delivery: Delivery) {
        self.sent += 1;
        self.deliveries.insert((at, self.sent), delivery);
    }

    /// When the next message arrives.
    pub(super) fn next_due(&self) -> Option<Time> {
        self.deliveries.first_key_value().map(|((at, _), _)| *at)
    }

    /// The next message that has arrived by now.
    pub(super) fn arrived(&mut self, now: Time) -> Option<Delivery> {
        let first = self.deliveries.first_entry()?;
        (first.key().0 <= now).then(|| first.remove())
    }
}
