//! A controller: one of the nodes that store the configurations.
//!
//! The configuration service is the unchanged system `raft`: registers with compare-and-set. The register `7`
//! has the configuration of epoch 7. It is set only if it was never set before. So there is one configuration
//! for each epoch, also if two leaders make one at the same time.

use rashomon_consensus::raft;
use rashomon_core::{BootError, Node, NodeId, SmallMap};
use rashomon_kit::few;
use rashomon_kit::kv::{Command, Machine, Proposal, Query, Reply};
use serde_json::Value;
use tracing::info;

use super::bugs::CONFIGURATION_OVERWRITTEN;
use super::config::{Config, Cx};
use super::configuration::{CONTROLLERS, Configuration, Epoch, Group};
use super::protocol::{ControllerMessage, Message, Probe, Record, ServerMessage, ShardingProtocol, Timer};
use super::replica::Replica;

/// A controller.
#[derive(Debug)]
pub(super) struct Controller {
    config: Config,
    replica: Replica<Machine>,
    /// The last epoch whose moves each group has finished, as far as this node knows.
    reached: SmallMap<Group, Epoch>,
}

impl Controller {
    /// Rebuilds a controller from its records.
    pub(super) fn boot(
        config: Config,
        raft: raft::Config,
        records: Vec<Record>,
    ) -> Result<Controller, BootError> {
        let own = |record| match record {
            Record::Controller(record) => Ok(record),
            Record::Server(_) => Err(BootError("a controller has a record of a server".to_owned())),
        };
        let records = records.into_iter().map(own).collect::<Result<_, _>>()?;
        let replica = Replica::boot(CONTROLLERS, raft, records)?;
        Ok(Controller { config, replica, reached: SmallMap::new() })
    }

    /// The configuration of an epoch, if it is committed and this node knows it. It never changes.
    fn configuration(&self, epoch: Epoch) -> Option<Configuration> {
        match self.replica.raft.machine.answer(&Query::Read { key: epoch.to_string() }) {
            Reply::ReadOk { value } => value.map(|number| Configuration::from_number(epoch, number)),
            _ => None,
        }
    }

    /// The next configuration, if every group has finished the moves of the latest one. So no group can fall
    /// far behind.
    fn next(&self, cx: &mut Cx<'_>) -> Option<Configuration> {
        let reached = self.config.groups().map(|group| self.reached.get(&group)).min()??;
        if self.configuration(reached.next()).is_some() {
            return None;
        }
        let groups = self.config.groups().len();
        if *reached == Epoch::default() {
            return Some(Configuration::first(self.config.shards, groups));
        }
        Some(self.configuration(*reached)?.rebalanced(groups, cx.rng()))
    }

    /// Makes the next configuration if it leads.
    fn rebalance(&mut self, cx: &mut Cx<'_>) {
        let next = if self.replica.raft.leads() { self.next(cx) } else { None };
        let pause = if next.is_some() { self.config.rebalance_every } else { self.config.repeat_after };
        if let Some(next) = next {
            info!("proposing epoch {}, with the shards in the groups {:?}", next.epoch, next.owners);
            let (key, number) = (next.epoch.to_string(), next.to_number());
            let command = if cx.has(CONFIGURATION_OVERWRITTEN) {
                Command::Write { key, value: number }
            } else {
                Command::Cas { key, from: None, to: number }
            };
            self.replica.step(cx, |raft, cx| raft.submit(Proposal { id: None, command }, cx));
        }
        cx.set_timer(Timer::Rebalance, pause);
    }
}

impl Node<ShardingProtocol> for Controller {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.replica.step(cx, Node::on_start);
        cx.set_timer(Timer::Rebalance, self.config.repeat_after);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Controller(ControllerMessage::Raft(message)) => {
                self.replica.step(cx, |raft, cx| raft.on_message(from, message, cx));
            }
            Message::Controller(ControllerMessage::Get { group, epoch }) => {
                let reached = self.reached.entry(group).or_default();
                *reached = (*reached).max(Epoch(epoch.0.saturating_sub(1)));
                if self.replica.raft.leads()
                    && let Some(configuration) = self.configuration(epoch)
                {
                    cx.send(from, Message::Server(ServerMessage::Configuration(configuration)));
                }
            }
            Message::Server(_) => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Raft(timer) => self.replica.step(cx, |raft, cx| raft.on_timer(timer, cx)),
            Timer::Rebalance => self.rebalance(cx),
            Timer::Repeat => {}
        }
    }

    fn status(&self) -> Option<Probe> {
        self.replica.status(None)
    }

    fn describe(&self) -> Option<Value> {
        let reached = self.reached.values().max().copied().unwrap_or_default();
        let latest = [reached, reached.next()].into_iter().filter_map(|epoch| self.configuration(epoch));
        let mut state = self.replica.describe()?;
        state["owners"] =
            few(latest.map(|Configuration { epoch, owners }| format!("epoch {epoch}: {owners:?}")));
        state["finished moves"] =
            few(self.reached.iter().map(|(group, epoch)| format!("group {group}: epoch {epoch}")));
        Some(state)
    }
}
