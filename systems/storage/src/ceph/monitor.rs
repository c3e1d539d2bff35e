//! A monitor. Each epoch is a register of Paxos, which is written once and contains the increment.

use rashomon_consensus::paxos::{self, PaxosNode, PaxosProtocol};
use rashomon_core::{BootError, Context, Effect, Node, NodeId, Setup, Ticket};
use rashomon_kit::FailureDetector;
use rashomon_kit::kv::{Ask, Command, Query, Reply, Request};
use serde_json::{Value, json};
use tracing::info;

use super::config::{Config, TICK};
use super::map::{ClusterMap, Increment, OsdState};
use super::protocol::{CephProtocol, Cx, Epoch, Message, Probe, Record, Timer};

/// The latest beacon of an OSD.
#[derive(Clone, Copy, Debug)]
struct Beacon {
    epoch: Epoch,
    incarnation: u64,
    up_thru: Epoch,
}

#[derive(Debug)]
pub(super) struct Monitor {
    paxos: PaxosNode,
    map: ClusterMap,
    beacons: Vec<Option<Beacon>>,
    /// Two failure detectors: an OSD is marked down when it expires in `up`, and out when it expires in
    /// `stays_in`.
    up: FailureDetector,
    stays_in: FailureDetector,
}

impl Monitor {
    pub(super) fn boot(setup: &Setup, config: Config, records: Vec<Record>) -> Result<Monitor, BootError> {
        let map = ClusterMap::restore(config, &records);
        let config = &map.config;
        let records = records
            .into_iter()
            .filter_map(|record| if let Record::Paxos(record) = record { Some(record) } else { None });
        let paxos =
            PaxosNode::boot(&Setup { nodes: config.monitors.clone(), ..setup.clone() }, records.collect())?;
        let [mut up, mut stays_in] =
            [config.grace_ticks, config.grace_ticks + config.down_out_ticks].map(FailureDetector::new);
        for osd in &config.osds {
            up.heartbeat(*osd);
            stays_in.heartbeat(*osd);
        }
        Ok(Monitor { paxos, beacons: vec![None; config.osds.len()], map, up, stays_in })
    }

    /// Lets Paxos handle an input, and carries out its effects.
    fn step(&mut self, cx: &mut Cx<'_>, input: impl FnOnce(&mut PaxosNode, &mut Context<'_, PaxosProtocol>)) {
        let effects = cx.inner(|cx| input(&mut self.paxos, cx));
        self.carry_out(effects, cx);
    }

    fn carry_out(&mut self, effects: Vec<Effect<PaxosProtocol>>, cx: &mut Cx<'_>) {
        let mut has_applied = false;
        for effect in effects {
            match effect {
                Effect::Persist(record) => cx.persist(Record::Paxos(record)),
                Effect::Checkpoint(records) => {
                    let records = records.into_iter().map(Record::Paxos);
                    cx.checkpoint(records.chain([self.map.record()]).collect());
                }
                Effect::Send(to, message) => cx.send(to, Message::Paxos(message)),
                Effect::SetTimer(timer, after) => cx.set_timer(Timer::Paxos(timer), after),
                Effect::CancelTimer(timer) => cx.cancel_timer(Timer::Paxos(timer)),
                Effect::Probe(paxos::Probe::Leader { ballot, .. }) => {
                    cx.probe(Probe::Leader { ballot: ballot.number() });
                }
                Effect::Probe(paxos::Probe::Apply { .. } | paxos::Probe::Restore { .. }) => {
                    has_applied = true;
                }
                // Replies can be ignored, since the monitor reads the outcome of a proposal from the
                // registers.
                Effect::Probe(_) | Effect::Reply(..) => {}
            }
        }
        if has_applied {
            self.learn(cx);
        }
    }

    fn next_key(&self) -> String {
        (self.map.epoch() + 1).to_string()
    }

    /// Applies the epochs that were chosen. The leader sends them to all OSDs and gateways.
    fn learn(&mut self, cx: &mut Cx<'_>) {
        let before = self.map.epoch();
        while let Reply::ReadOk { value: Some(increment) } =
            self.paxos.machine().answer(&Query::Read { key: self.next_key() })
        {
            self.map.apply(increment);
            if self.paxos.leads() {
                info!("map epoch {}: {}", self.map.epoch(), self.map.describe_increment(increment));
            }
            cx.probe(Probe::Map { epoch: self.map.epoch(), increment });
        }
        if let Some(record) = self.map.record_if_due(cx) {
            cx.persist(record);
        }
        if self.paxos.leads() {
            for node in self.map.config.osds.iter().chain(&self.map.config.gateways) {
                self.map.share(*node, before, cx);
            }
            self.propose(cx);
        }
    }

    /// The most urgent change that the map needs.
    fn needed(&self) -> Option<Increment> {
        let ClusterMap { osds, config, .. } = &self.map;
        // A beacon from before the OSD's last change may come from a former process.
        let beacon = |osd: usize| {
            self.beacons[osd]
                .filter(|beacon| beacon.epoch >= osds[osd].since && self.up.is_alive(config.osds[osd]))
        };
        let all = |which: &dyn Fn(usize, OsdState) -> bool| {
            (0..osds.len())
                .filter(|osd| which(*osd, osds[*osd]))
                .map(|osd| 1 << osd)
                .reduce(|set, osd| set | osd)
        };
        let boot = (0..osds.len()).find_map(|osd| {
            let Beacon { incarnation, .. } = beacon(osd)?;
            (!osds[osd].is_up || osds[osd].incarnation != incarnation)
                .then_some(Increment::Boot { osd, incarnation })
        });
        boot.or_else(|| {
            all(&|osd, state| state.is_up && !self.up.is_alive(config.osds[osd])).map(Increment::Down)
        })
        .or_else(|| {
            all(&|osd, state| !state.is_out && !self.stays_in.is_alive(config.osds[osd])).map(Increment::Out)
        })
        .or_else(|| {
            all(&|osd, state| beacon(osd).is_some_and(|beacon| beacon.up_thru > state.up_thru))
                .map(Increment::Alive)
        })
    }

    /// Proposes the next epoch, if this monitor leads and has no other proposal open.
    fn propose(&mut self, cx: &mut Cx<'_>) {
        if self.paxos.leads()
            && self.paxos.is_idle()
            && let Some(increment) = self.needed()
        {
            let ask = Ask::Command(Command::Cas { key: self.next_key(), from: None, to: increment.encode() });
            self.step(cx, |paxos, cx| paxos.on_request(Ticket(0), Request { id: None, ask }, cx));
        }
    }
}

impl Node<CephProtocol> for Monitor {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.step(cx, PaxosNode::on_start);
        cx.set_timer(Timer::Tick, TICK);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Paxos(message) => self.step(cx, |paxos, cx| paxos.on_message(from, message, cx)),
            Message::GetMap(after) => self.map.share(from, after, cx),
            Message::Beacon { epoch, incarnation, up_thru } => {
                let Some(osd) = self.map.number_of(from) else { return };
                self.map.share(from, epoch, cx);
                if self.beacons[osd].is_none_or(|latest| epoch >= latest.epoch) {
                    self.beacons[osd] = Some(Beacon { epoch, incarnation, up_thru });
                }
                let state = self.map.osds[osd];
                if epoch >= state.since || state.is_up && incarnation == state.incarnation {
                    self.up.heartbeat(from);
                    self.stays_in.heartbeat(from);
                    self.propose(cx);
                }
            }
            Message::Ping(_) | Message::Map { .. } | Message::Group { .. } | Message::Done { .. } => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        if let Timer::Paxos(timer) = timer {
            return self.step(cx, |paxos, cx| paxos.on_timer(timer, cx));
        }
        let ClusterMap { config, osds, .. } = &self.map;
        if self.paxos.leads() {
            // The monitor asks for each beacon, so that an OSD with a slow clock does not look dead.
            cx.broadcast(&config.osds, &Message::Ping(self.map.epoch()));
            cx.broadcast(&config.gateways, &Message::Ping(self.map.epoch()));
        } else {
            // Only the leader tracks beacons. Other monitors keep their detectors in line with the map, in
            // case they become leader.
            for (node, _) in config.osds.iter().zip(osds).filter(|(_, osd)| osd.is_up || osd.since == 0) {
                self.up.heartbeat(*node);
                self.stays_in.heartbeat(*node);
            }
        }
        self.up.tick();
        self.stays_in.tick();
        self.propose(cx);
        cx.set_timer(Timer::Tick, TICK);
    }

    fn describe(&self) -> Option<Value> {
        let paxos = self.paxos.describe()?;
        Some(json!({
            "role": paxos["role"],
            "promised ballot": paxos["promised"],
            "map epoch": self.map.epoch(),
            "up": self.map.osds_with(|osd| osd.is_up),
            "down": self.map.osds_with(|osd| !osd.is_up),
            "out": self.map.osds_with(|osd| osd.is_out),
            "acting sets": self.map.describe_acting_sets(),
        }))
    }
}
