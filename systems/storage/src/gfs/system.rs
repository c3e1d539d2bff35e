//! The system `gfs`: its roles and options, and how its nodes boot.

use std::time::Duration;

use rashomon_core::{
    BootError, Context, Invariant, Node, NodeId, OptionInfo, RoleInfo, RuledOut, Scenario, Serves, Setup,
    StateView, System, SystemInfo, Tolerance, Unit,
};

use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::chunkserver::Chunkserver;
use super::client::Client;
use super::invariants;
use super::master::Master;
use super::protocol::{GfsProtocol, Probe, Record};
use super::views;
use crate::servers::{CHECKPOINT_EVERY, COPIES, HEARTBEAT, RETRY, SERVER_TIMEOUT};

pub(super) type Cx<'a> = Context<'a, GfsProtocol>;

const MASTER: RoleInfo = RoleInfo {
    at_most: 1,
    serves: Serves::Nothing,
    ..RoleInfo::new("master", "knows the files, and gives out leases")
};
const CLIENT: RoleInfo =
    RoleInfo { at_most: 2, ..RoleInfo::new("client", "runs the client library for applications") };
const CHUNKSERVER: RoleInfo =
    RoleInfo { serves: Serves::Nothing, ..RoleInfo::new("chunkserver", "keeps replicas of chunks") };

const CHUNK_SIZE: OptionInfo = OptionInfo {
    name: "chunk-size",
    summary: "blocks in a chunk; 64 MB in the paper",
    unit: Unit::Count,
    default: 8,
    range: (4, 16),
};
const LEASE: OptionInfo = OptionInfo {
    name: "lease",
    summary: "length of a lease in milliseconds; 60 s in the paper",
    unit: Unit::Milliseconds,
    default: 400,
    // The first write under a lease needs nine messages in a row. In a slow network, they outlast 200 ms.
    range: (300, 800),
};
const CACHE: OptionInfo = OptionInfo {
    name: "cache",
    summary: "milliseconds for which a client remembers where a chunk is",
    unit: Unit::Milliseconds,
    default: 500,
    range: (100, 800),
};
/// The configuration of a node, which is fixed when it starts.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) master: NodeId,
    pub(super) copies: usize,
    pub(super) chunk_size: u32,
    pub(super) lease: Duration,
    pub(super) heartbeat: Duration,
    pub(super) server_timeout: Duration,
    pub(super) retry: Duration,
    pub(super) cache: Duration,
    pub(super) checkpoint_every: u64,
}

impl Config {
    fn new(setup: &Setup) -> Result<Config, BootError> {
        setup.require_below(&HEARTBEAT, &SERVER_TIMEOUT)?;
        // The longest record of the workload has to fit into a chunk, and a chunk into a message.
        let chunk_size = setup.option(&CHUNK_SIZE)?;
        if !(3..=256).contains(&chunk_size) {
            return Err(BootError(format!("`chunk-size` must be from 3 to 256 blocks, not {chunk_size}")));
        }
        Ok(Config {
            master: setup.roles.nodes(MASTER.name)[0],
            copies: setup.positive(&COPIES)? as usize,
            chunk_size: chunk_size as u32,
            lease: setup.milliseconds(&LEASE)?,
            heartbeat: setup.milliseconds(&HEARTBEAT)?,
            server_timeout: setup.milliseconds(&SERVER_TIMEOUT)?,
            retry: setup.milliseconds(&RETRY)?,
            cache: setup.milliseconds(&CACHE)?,
            checkpoint_every: setup.positive(&CHECKPOINT_EVERY)?,
        })
    }
}

const SCENARIOS: &[Scenario] = &[
    Scenario::Outage,
    Scenario::EveryNodeServes,
    Scenario::SlowDisks(Duration::from_millis(70)),
    Scenario::Quiescence,
];

/// The file system, under the name `gfs`.
#[derive(Clone, Copy, Debug)]
pub struct Gfs;

impl System for Gfs {
    type Protocol = GfsProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "gfs",
            summary: "the Google File System: a master and replicated chunks",
            paper: "Ghemawat, Gobioff and Leung, The Google File System, 2003",
            nodes: 7,
            roles: &[MASTER, CLIENT, CHUNKSERVER],
            workloads: &["files"],
            // Time for leases to end, for chunks to get new replicas, and for the caches of clients to
            // expire.
            settle: Duration::from_secs(3),
            tolerates: Some(|setup| {
                let copies = setup.positive(&COPIES)? as usize;
                Ok(vec![Tolerance::up_to(copies - 1, setup.roles.nodes(CHUNKSERVER.name))])
            }),
            options: &[COPIES, CHUNK_SIZE, LEASE, HEARTBEAT, SERVER_TIMEOUT, RETRY, CACHE, CHECKPOINT_EVERY],
            rules_out: |setup| {
                let reason = "with `chunk-size` below 4, since a write then needs many leases in a row";
                let load = (setup.option(&CHUNK_SIZE)? < 4).then_some((RuledOut::Load, reason));
                let copies = setup.rule_out_above(&COPIES, setup.roles.nodes(CHUNKSERVER.name))?;
                Ok(load.into_iter().chain(copies).collect())
            },
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<GfsProtocol>>, BootError> {
        let config = Config::new(setup)?;
        Ok(match setup.role() {
            "master" => Box::new(Master::boot(config, records)?),
            "client" => Box::new(Client::new(config)),
            _ => Box::new(Chunkserver::boot(config, records)?),
        })
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(setup: &Setup) -> Vec<StateView<Probe>> {
        Config::new(setup).map_or_default(|config| vec![views::chunks(), views::figures(config.copies)])
    }
}
