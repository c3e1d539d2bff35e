//! The system `hdfs`: its roles and options, and how its nodes boot.

use std::time::Duration;

use rashomon_core::{
    BootError, Context, Invariant, Node, NodeId, OptionInfo, RoleInfo, Scenario, Serves, Setup, StateView,
    System, SystemInfo, Tolerance, Unit,
};

use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::client::Client;
use super::datanode::DataNode;
use super::invariants;
use super::namenode::NameNode;
use super::protocol::{HdfsProtocol, Probe, Record};
use super::views;
use crate::servers::{CHECKPOINT_EVERY, COPIES, HEARTBEAT, RETRY, SERVER_TIMEOUT};

pub(super) type Cx<'a> = Context<'a, HdfsProtocol>;

const NAMENODE: RoleInfo = RoleInfo {
    at_most: 1,
    serves: Serves::Nothing,
    ..RoleInfo::new("namenode", "knows the files and their blocks, and gives out leases")
};
const CLIENT: RoleInfo =
    RoleInfo { at_most: 2, ..RoleInfo::new("client", "runs the client library for applications") };
const DATANODE: RoleInfo =
    RoleInfo { serves: Serves::Nothing, ..RoleInfo::new("datanode", "keeps replicas of blocks") };

const BLOCK_SIZE: OptionInfo = OptionInfo {
    name: "block-size",
    summary: "values in a block; 128 MB in the paper",
    unit: Unit::Count,
    default: 8,
    range: (4, 32),
};
const SOFT_LIMIT: OptionInfo = OptionInfo {
    name: "soft-limit",
    summary: "milliseconds without renewal after which another client can get the lease; 1 min in HDFS",
    unit: Unit::Milliseconds,
    default: 400,
    range: (200, 600),
};
const HARD_LIMIT: OptionInfo = OptionInfo {
    name: "hard-limit",
    summary: "milliseconds without renewal after which the lease ends; 1 h in HDFS",
    unit: Unit::Milliseconds,
    default: 1000,
    range: (700, 1200),
};

/// The configuration of a node, which is fixed when it starts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Config {
    pub(super) namenode: NodeId,
    pub(super) copies: usize,
    pub(super) block_size: u32,
    pub(super) soft_limit: Duration,
    pub(super) hard_limit: Duration,
    pub(super) heartbeat: Duration,
    pub(super) server_timeout: Duration,
    pub(super) retry: Duration,
    pub(super) checkpoint_every: u64,
}

impl Config {
    fn new(setup: &Setup) -> Result<Config, BootError> {
        setup.require_below(&HEARTBEAT, &SERVER_TIMEOUT)?;
        setup.require_below(&SOFT_LIMIT, &HARD_LIMIT)?;
        Ok(Config {
            namenode: setup.roles.nodes(NAMENODE.name)[0],
            copies: setup.positive(&COPIES)? as usize,
            // A block has to fit into a message.
            block_size: setup.count(&BLOCK_SIZE, 256)? as u32,
            soft_limit: setup.milliseconds(&SOFT_LIMIT)?,
            hard_limit: setup.milliseconds(&HARD_LIMIT)?,
            heartbeat: setup.milliseconds(&HEARTBEAT)?,
            server_timeout: setup.milliseconds(&SERVER_TIMEOUT)?,
            retry: setup.milliseconds(&RETRY)?,
            checkpoint_every: setup.positive(&CHECKPOINT_EVERY)?,
        })
    }
}

const SCENARIOS: &[Scenario] = &[
    Scenario::Outage,
    Scenario::EveryNodeServes,
    Scenario::SlowNetwork(Duration::from_millis(12)),
    Scenario::SlowDisks(Duration::from_millis(60)),
    Scenario::Quiescence,
];

/// The file system, under the name `hdfs`.
#[derive(Clone, Copy, Debug)]
pub struct Hdfs;

impl System for Hdfs {
    type Protocol = HdfsProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "hdfs",
            summary: "Hadoop's file system: one writer appends to each file",
            paper: "Shvachko, Kuang, Radia and Chansler, The Hadoop Distributed File System, 2010",
            nodes: 7,
            roles: &[NAMENODE, CLIENT, DATANODE],
            workloads: &["append-only"],
            // Time for leases to end, and for blocks to be recovered and get new replicas.
            settle: Duration::from_secs(4),
            tolerates: Some(|setup| {
                let copies = setup.positive(&COPIES)? as usize;
                let datanodes = Tolerance::up_to(copies - 1, setup.roles.nodes(DATANODE.name));
                Ok(vec![datanodes, Tolerance::up_to(1, setup.roles.nodes(CLIENT.name))])
            }),
            options: &[
                COPIES,
                BLOCK_SIZE,
                SOFT_LIMIT,
                HARD_LIMIT,
                HEARTBEAT,
                SERVER_TIMEOUT,
                RETRY,
                CHECKPOINT_EVERY,
            ],
            rules_out: |setup| {
                Ok(Vec::from_iter(setup.rule_out_above(&COPIES, setup.roles.nodes(DATANODE.name))?))
            },
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<HdfsProtocol>>, BootError> {
        let config = Config::new(setup)?;
        Ok(match setup.role() {
            "namenode" => Box::new(NameNode::boot(config, records)?),
            "client" => Box::new(Client::new(config)),
            _ => Box::new(DataNode::boot(config, records)?),
        })
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(setup: &Setup) -> Vec<StateView<Probe>> {
        Config::new(setup).map_or_default(|config| vec![views::blocks(), views::figures(config.copies)])
    }
}
