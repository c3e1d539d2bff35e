//! The controller: it decides which brokers are alive, and who leads each partition.
//!
//! A new leader comes from the in-sync replicas, which have every committed record. The controller removes a
//! dead broker from them. The leader proposes all other changes, and the controller accepts a proposal only
//! if it is based on the latest state of the partition.

use rashomon_core::{BootError, Node, NodeId, SmallMap, SmallSet};
use rashomon_kit::{few_entries, names};
use serde_json::{Value, json};
use tracing::{info, warn};

use super::bugs::UNCLEAN_LEADER_ELECTION;
use super::protocol::{
    BrokerEpoch, LeaderEpoch, Message, PartitionId, PartitionState, Probe, QueueProtocol, Record, Timer,
};
use super::system::{Config, Cx};

/// The controller. It persists a state before it sends it.
#[derive(Debug)]
pub(super) struct Controller {
    config: Config,
    /// The latest process of each broker.
    brokers: SmallMap<NodeId, BrokerEpoch>,
    partitions: Vec<PartitionState>,
    alive: SmallSet<NodeId>,
}

impl Controller {
    /// Rebuilds a controller from its disk. At first all replicas are in sync, since their logs are empty.
    pub(super) fn boot(config: Config, records: Vec<Record>) -> Result<Controller, BootError> {
        let replicas = config.brokers.clone();
        let first = |number: usize| PartitionState {
            leader: Some(replicas[number % replicas.len()]),
            epoch: LeaderEpoch(1),
            isr: replicas.iter().copied().collect(),
            version: 1,
        };
        let (brokers, partitions) = match records.into_iter().last() {
            None => (SmallMap::new(), (0..=usize::from(config.coordinator.0)).map(first).collect()),
            Some(Record::Cluster { brokers, partitions }) => (brokers, partitions),
            Some(_) => return Err(BootError("the controller's disk has a record of a broker".to_owned())),
        };
        Ok(Controller { config, brokers, partitions, alive: SmallSet::new() })
    }

    fn persist(&self, cx: &mut Cx<'_>) {
        let (brokers, partitions) = (self.brokers.clone(), self.partitions.clone());
        cx.checkpoint(vec![Record::Cluster { brokers, partitions }]);
    }

    fn send_metadata(&self, broker: NodeId, cx: &mut Cx<'_>) {
        let Some(broker_epoch) = self.brokers.get(&broker).copied() else { return };
        cx.send(broker, Message::Metadata { broker_epoch, partitions: self.partitions.clone() });
    }

    fn mark_alive(&mut self, broker: NodeId, cx: &mut Cx<'_>) {
        self.alive.insert(broker);
        cx.set_timer(Timer::Dead(broker), self.config.broker_timeout);
    }

    /// Handles a broker's heartbeat. The answer has the states of all partitions, so a broker that missed an
    /// update gets it with its next heartbeat.
    fn on_heartbeat(&mut self, from: NodeId, epoch: BrokerEpoch, cx: &mut Cx<'_>) {
        let latest = self.brokers.entry(from).or_default();
        if epoch < *latest {
            return;
        }
        if epoch > *latest {
            let before = std::mem::replace(latest, epoch);
            self.persist(cx);
            info!("registers {from} with broker epoch {epoch}");
            cx.probe(Probe::Registered { broker: from, before, epoch });
        }
        self.mark_alive(from, cx);
        if !self.elect_leaders(cx) {
            self.send_metadata(from, cx);
        }
    }

    /// Replaces dead leaders, and removes dead brokers from the in-sync replicas. Returns whether anything
    /// changed.
    fn elect_leaders(&mut self, cx: &mut Cx<'_>) -> bool {
        let mut changed = false;
        for (partition, state) in self.partitions.iter_mut().enumerate() {
            let before = state.clone();
            let alive: SmallSet<NodeId> = state.isr.intersection(&self.alive).copied().collect();
            let next = match alive.first() {
                // Without an in-sync replica the partition has to wait for one.
                None if cx.has(UNCLEAN_LEADER_ELECTION) => self.alive.first().copied(),
                first => first.copied(),
            };
            let Some(next) = next else { continue };
            state.isr = if alive.is_empty() { SmallSet::from([next]) } else { alive };
            if state.leader.is_none_or(|leader| !state.isr.contains(&leader)) {
                state.leader = Some(next);
                state.epoch = LeaderEpoch(state.epoch.0 + 1);
            }
            if *state != before {
                state.version += 1;
                info!("partition {partition}: {state}; in sync before: {}", names(&before.isr));
                changed = true;
            }
        }
        if changed {
            self.publish(cx);
        }
        changed
    }

    fn publish(&self, cx: &mut Cx<'_>) {
        self.persist(cx);
        cx.probe(Probe::Cluster { partitions: self.partitions.clone() });
        self.config.brokers.iter().for_each(|broker| self.send_metadata(*broker, cx));
    }

    /// Accepts other in-sync replicas if the leader knows the latest state, and if those that join are alive
    /// (KIP-841).
    fn on_alter_partition(
        &mut self,
        (from, broker_epoch): (NodeId, BrokerEpoch),
        partition: PartitionId,
        version: u64,
        isr: SmallSet<NodeId>,
        cx: &mut Cx<'_>,
    ) {
        let Some(state) = self.partitions.get_mut(usize::from(partition.0)) else { return };
        let is_latest = state.version == version && self.brokers.get(&from) == Some(&broker_epoch);
        if is_latest && isr.difference(&state.isr).all(|joining| self.alive.contains(joining)) {
            cx.probe(Probe::Accepted { partition, leader: from, basis: (broker_epoch, version) });
            state.isr = isr;
            state.version += 1;
            info!("partition {partition}, at the request of {from}: {state}");
            self.publish(cx);
        }
    }
}

impl Node<QueueProtocol> for Controller {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        // Every broker gets time to send a heartbeat.
        for broker in self.config.brokers.clone() {
            self.mark_alive(broker, cx);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Heartbeat(epoch) => self.on_heartbeat(from, epoch, cx),
            Message::AlterPartition { broker_epoch, partition, version, isr } => {
                self.on_alter_partition((from, broker_epoch), partition, version, isr, cx);
            }
            Message::Metadata { .. } | Message::Fetch { .. } | Message::Fetched { .. } => {}
        }
    }

    fn status(&self) -> Option<Probe> {
        Some(Probe::Cluster { partitions: self.partitions.clone() })
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        if let Timer::Dead(broker) = timer {
            warn!("{broker} counts as dead: it has sent no heartbeat for {:?}", self.config.broker_timeout);
            self.alive.remove(&broker);
            self.elect_leaders(cx);
        }
    }

    fn describe(&self) -> Option<Value> {
        Some(json!({
            "role": "controller",
            "alive": names(&self.alive),
            "broker epochs": few_entries(self.brokers.iter().map(|(broker, epoch)| (broker, epoch.0))),
            "partitions": few_entries(self.partitions.iter().map(PartitionState::to_string).enumerate()),
        }))
    }
}
