//! What both libraries need around their log: a state machine, waiting clients, and two invariants.

use std::collections::BTreeMap;

use rashomon::core::rand::RngExt;
use rashomon::core::rpc::{ErrorCode, RpcError};
use rashomon::core::{Context, Invariant, NodeId, Protocol, SystemInfo, Ticket, Tolerance};
use serde::{Deserialize, Serialize};

/// The requests of the workload `register`, and of the fault `membership`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Request {
    Read { key: String },
    Write { key: String, value: i64 },
    // `from` is `None` if the client expects a register that was never written.
    Cas { key: String, from: Option<i64>, to: i64 },
    Membership { add: Option<NodeId>, remove: Option<NodeId> },
}

#[derive(Clone, Debug, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Reply {
    ReadOk { value: Option<i64> },
    WriteOk,
    CasOk,
    MembershipOk,
}

/// An entry of the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    /// A random number, by which the proposing node finds the waiting client.
    pub id: u64,
    pub request: Request,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Probe {
    Leader { term: u64 },
    Applied { index: u64, id: u64 },
}

/// A protocol with the replies and probes of this module.
pub trait RegisterProtocol: Protocol<Reply = Reply, Probe = Probe> {}

impl<P: Protocol<Reply = Reply, Probe = Probe>> RegisterProtocol for P {}

#[derive(Default)]
pub struct Registers {
    pub values: BTreeMap<String, i64>,
    /// The clients of this node, by the id of their command.
    pub waiting: BTreeMap<u64, Ticket>,
    announced_term: u64,
}

impl Registers {
    /// Makes a command whose client gets its reply when this node applies the command.
    pub fn submit(
        &mut self,
        ticket: Ticket,
        request: Request,
        cx: &mut Context<impl RegisterProtocol>,
    ) -> Command {
        let id = cx.rng().random();
        self.waiting.insert(id, ticket);
        Command { id, request }
    }

    pub fn apply(&mut self, index: u64, command: &Command, cx: &mut Context<impl RegisterProtocol>) {
        cx.probe(Probe::Applied { index, id: command.id });
        let result = self.execute(&command.request);
        let Some(ticket) = self.waiting.remove(&command.id) else { return };
        match result {
            Ok(reply) => cx.reply(ticket, reply),
            Err(error) => cx.refuse(ticket, error),
        }
    }

    pub fn read(&self, key: &str) -> Reply {
        Reply::ReadOk { value: self.values.get(key).copied() }
    }

    /// Reports that this node leads `term`, once per term. Faults can then target the leader.
    pub fn announce_leader(&mut self, term: u64, cx: &mut Context<impl RegisterProtocol>) {
        if self.announced_term != term {
            self.announced_term = term;
            cx.probe(Probe::Leader { term });
        }
    }

    fn execute(&mut self, request: &Request) -> Result<Reply, RpcError> {
        match request {
            Request::Read { key } => Ok(self.read(key)),
            Request::Write { key, value } => {
                self.values.insert(key.clone(), *value);
                Ok(Reply::WriteOk)
            }
            Request::Cas { key, from, to } if self.values.get(key) == from.as_ref() => {
                self.values.insert(key.clone(), *to);
                Ok(Reply::CasOk)
            }
            Request::Cas { .. } => Err(RpcError::new(ErrorCode::PreconditionFailed, "another value")),
            Request::Membership { .. } => Ok(Reply::MembershipOk),
        }
    }
}

/// A refusal that sends the client to `leader`. Both libraries use 0 for an unknown leader.
pub fn not_leader(leader: u64) -> RpcError {
    RpcError::unavailable("not the leader", (leader != 0).then_some(NodeId(leader as u16)))
}

/// What all systems of this crate have in common.
pub const INFO: SystemInfo = SystemInfo {
    workloads: &["register"],
    leads: Some(|probe| match probe.get() {
        Some(Probe::Leader { term }) => Some(*term),
        _ => None,
    }),
    tolerates: Some(|setup| Ok(vec![Tolerance::minority(&setup.nodes)])),
    ..SystemInfo::DEFAULT
};

pub fn invariants() -> Vec<Invariant<Probe>> {
    let mut leaders = BTreeMap::new();
    let mut log = BTreeMap::new();
    vec![
        Invariant::new("one-leader", "a term has one leader", move |_, node, probe| {
            let Probe::Leader { term } = *probe else { return Ok(()) };
            let first = *leaders.entry(term).or_insert(node);
            if first == node { Ok(()) } else { Err(format!("{first} and {node} lead term {term}")) }
        }),
        Invariant::new("same-log", "all nodes apply the same commands", move |_, node, probe| {
            let Probe::Applied { index, id } = *probe else { return Ok(()) };
            let (first, known) = *log.entry(index).or_insert((node, id));
            if known == id { Ok(()) } else { Err(format!("{first} and {node} differ at index {index}")) }
        }),
    ]
}
