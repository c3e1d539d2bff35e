//! A server: it replicates the shards of its group, and serves their clients if it leads the group.
//!
//! Groups do not know each other's leaders. A message to a group goes to all its nodes, and only the leader
//! handles it.

use rashomon_consensus::raft::{self, RaftNode};
use rashomon_core::rpc::RpcError;
use rashomon_core::{BootError, Node, NodeId, Ticket};
use rashomon_kit::kv::{Request, SnapshotChunk};
use serde_json::Value;
use tracing::info;

use super::bugs::{LATE_PART_ACCEPTED, NEXT_EPOCH_TOO_EARLY, SESSIONS_LEFT_BEHIND};
use super::config::{Config, Cx};
use super::configuration::Group;
use super::protocol::{
    ControllerMessage, Message, Move, Probe, Record, ServerMessage, ShardingProtocol, Timer,
};
use super::replica::Replica;
use super::shards::{Command, Shards};

/// A server of a group.
#[derive(Debug)]
pub(super) struct Server {
    config: Config,
    group: Group,
    /// Its position in the group.
    position: usize,
    replica: Replica<Shards>,
}

impl Server {
    /// Rebuilds a server from its records. Raft's configuration has the servers of its group.
    pub(super) fn boot(
        me: NodeId,
        config: Config,
        raft: impl FnOnce(&[NodeId]) -> Result<raft::Config, BootError>,
        records: Vec<Record>,
    ) -> Result<Server, BootError> {
        let own = |record| match record {
            Record::Server(record) => Ok(record),
            Record::Controller(_) => Err(BootError("a server has a record of a controller".to_owned())),
        };
        let records = records.into_iter().map(own).collect::<Result<_, _>>()?;
        let position = |group| Some((group, config.servers(group).iter().position(|server| *server == me)?));
        let (group, position) = config.groups().find_map(position).expect("every server is in a group");
        let replica = Replica::boot(group, raft(config.servers(group))?, records)?;
        Ok(Server { config, group, position, replica })
    }

    /// Lets Raft handle an input, and reports what the group has applied.
    fn step(
        &mut self,
        cx: &mut Cx<'_>,
        input: impl FnOnce(&mut RaftNode<Shards>, &mut raft::Cx<'_, Shards>),
    ) {
        self.replica.step(cx, input);
        let reports = std::mem::take(&mut self.replica.raft.machine.reports);
        let is_leaving = reports.iter().any(|report| matches!(report, Probe::Freeze { .. }));
        for report in reports {
            if self.replica.raft.leads() {
                log(&report);
            }
            cx.probe(report);
        }
        if is_leaving {
            self.hand_over(cx);
        }
    }

    fn submit(&mut self, command: Command, cx: &mut Cx<'_>) {
        self.step(cx, |raft, cx| raft.submit(command, cx));
    }

    /// Sends the shards that leave to their new owners, if it leads.
    fn hand_over(&self, cx: &mut Cx<'_>) {
        if !self.replica.raft.leads() {
            return;
        }
        for (owner, shard) in self.replica.raft.machine.leaving() {
            let shard = if cx.has(SESSIONS_LEFT_BEHIND) { shard.without_sessions() } else { shard };
            for part in (0..).map_while(|offset| shard.chunk(offset)) {
                let message = Message::Server(ServerMessage::Part(part));
                cx.broadcast(self.config.servers(owner), &message);
            }
        }
    }

    /// Puts a missing part of a shard into the log. If the group has the whole shard already, it says so.
    fn on_part(&mut self, from: NodeId, part: SnapshotChunk<Move>, cx: &mut Cx<'_>) {
        let shards = &self.replica.raft.machine;
        if shards.expects(part.id, cx.has(LATE_PART_ACCEPTED)) {
            if !shards.has_part(&part) {
                self.submit(Command::Receive(part), cx);
            }
        } else if part.id.epoch <= shards.epoch() {
            cx.send(from, Message::Server(ServerMessage::Taken(part.id)));
        }
        // Otherwise the group has not entered the epoch of the move. The former owner repeats it.
    }

    /// Repeats what other groups have not confirmed, or asks the controllers for the next configuration.
    ///
    /// It asks only after its moves. Otherwise a shard that moves slowly could leave again as soon as it has
    /// arrived.
    fn repeat(&mut self, cx: &mut Cx<'_>) {
        if self.replica.raft.leads() {
            let shards = &self.replica.raft.machine;
            if shards.is_ready(cx.has(NEXT_EPOCH_TOO_EARLY)) {
                let get = ControllerMessage::Get { group: self.group, epoch: shards.epoch().next() };
                cx.broadcast(&self.config.controllers, &Message::Controller(get));
            }
            self.hand_over(cx);
        }
        cx.set_timer(Timer::Repeat, self.config.repeat_after);
    }
}

/// Logs the steps of a reconfiguration.
fn log(report: &Probe) {
    match report {
        Probe::Configure { group, before, epoch, owners } => {
            info!("group {group} goes from epoch {before} to {epoch}, with the owners {owners:?}");
        }
        Probe::Freeze { shard, epoch, .. } => info!("froze shard {shard} in epoch {epoch}"),
        Probe::Install { shard, epoch, .. } => {
            info!("installed shard {shard} in epoch {epoch}");
        }
        Probe::Raft { .. } | Probe::Early { .. } | Probe::Run { .. } | Probe::Status { .. } => {}
    }
}

impl Node<ShardingProtocol> for Server {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.step(cx, Node::on_start);
        cx.set_timer(Timer::Repeat, self.config.repeat_after);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        let Message::Server(message) = message else { return };
        match message {
            ServerMessage::Raft(message) => self.step(cx, |raft, cx| raft.on_message(from, message, cx)),
            _ if !self.replica.raft.leads() => {}
            ServerMessage::Configuration(configuration) => {
                self.submit(Command::Configure { group: self.group, configuration }, cx);
            }
            ServerMessage::Part(part) => self.on_part(from, part, cx),
            ServerMessage::Taken(id) => self.submit(Command::Discard(id), cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Raft(timer) => self.step(cx, |raft, cx| raft.on_timer(timer, cx)),
            Timer::Repeat => self.repeat(cx),
            Timer::Rebalance => {}
        }
    }

    fn status(&self) -> Option<Probe> {
        self.replica.status(Some(self.replica.raft.machine.epoch()))
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        if let Some(owner) = self.replica.raft.machine.elsewhere(request.key()) {
            let servers = self.config.servers(owner);
            let hint = servers.get(self.position).or(servers.first()).copied();
            return cx.refuse(ticket, RpcError::unavailable("another group owns the shard", hint));
        }
        self.step(cx, |raft, cx| raft.on_request(ticket, raft::Request::Store(request), cx));
    }

    fn describe(&self) -> Option<Value> {
        let mut state = self.replica.describe()?;
        state["group"] = self.group.0.into();
        self.replica.raft.machine.describe_in(&mut state);
        Some(state)
    }
}
