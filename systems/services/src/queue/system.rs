//! The system `queue`: its roles and options, and how its nodes boot.

use std::time::Duration;

use rashomon_core::{
    BootError, Context, Invariant, Node, NodeId, OptionInfo, RoleInfo, RuledOut, Scenario, Serves, Setup,
    StateView, System, SystemInfo, Tolerance, Unit,
};

use super::broker::Broker;
use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::controller::Controller;
use super::invariants;
use super::protocol::{BrokerEpoch, PartitionId, Probe, QueueProtocol, Record};
use super::views;

pub(super) type Cx<'a> = Context<'a, QueueProtocol>;

const CONTROLLER: RoleInfo = RoleInfo {
    at_most: 1,
    serves: Serves::Nothing,
    ..RoleInfo::new("controller", "elects the leaders of partitions")
};
const BROKER: RoleInfo = RoleInfo::new("broker", "keeps a replica of every partition, and serves clients");

const PARTITIONS: OptionInfo = OptionInfo {
    name: "partitions",
    summary: "partitions for messages; the coordinator has one more",
    unit: Unit::Count,
    default: 4,
    // The workload `consumer-group` has four logs.
    range: (4, 8),
};
const HEARTBEAT: OptionInfo = OptionInfo {
    name: "heartbeat",
    summary: "milliseconds between two heartbeats of a broker",
    unit: Unit::Milliseconds,
    default: 100,
    range: (20, 200),
};
const BROKER_TIMEOUT: OptionInfo = OptionInfo {
    name: "broker-timeout",
    summary: "milliseconds without a heartbeat after which a broker counts as dead",
    unit: Unit::Milliseconds,
    default: 400,
    range: (250, 1500),
};
const REPLICA_LAG: OptionInfo = OptionInfo {
    name: "replica-lag",
    summary: "milliseconds after which a replica that has not caught up is no longer in sync",
    unit: Unit::Milliseconds,
    default: 500,
    range: (200, 1500),
};
const FETCH_WAIT: OptionInfo = OptionInfo {
    name: "fetch-wait",
    summary: "milliseconds after which a follower repeats a fetch that was not answered",
    unit: Unit::Milliseconds,
    default: 100,
    range: (20, 150),
};
const MEMBER_TIMEOUT: OptionInfo = OptionInfo {
    name: "member-timeout",
    summary: "milliseconds without a request after which a consumer leaves the group",
    unit: Unit::Milliseconds,
    default: 2000,
    range: (200, 2000),
};
const IDEMPOTENCE: OptionInfo = OptionInfo::choice(
    "idempotence",
    "whether a record is appended once if its producer sends it again",
    &["on", "off"],
);

/// The configuration of a node, which is fixed when it starts.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) controller: NodeId,
    /// The brokers, each of which has a replica of every partition.
    pub(super) brokers: Vec<NodeId>,
    /// The process of this node, if it is a broker.
    pub(super) broker_epoch: BrokerEpoch,
    /// The partition of the coordinator. Those before it are for messages.
    pub(super) coordinator: PartitionId,
    pub(super) heartbeat: Duration,
    pub(super) broker_timeout: Duration,
    pub(super) replica_lag: Duration,
    pub(super) fetch_wait: Duration,
    pub(super) member_timeout: Duration,
    pub(super) idempotence: bool,
}

impl Config {
    fn new(setup: &Setup) -> Result<Config, BootError> {
        setup.require_below(&HEARTBEAT, &BROKER_TIMEOUT)?;
        setup.require_below(&FETCH_WAIT, &REPLICA_LAG)?;
        let partitions = setup.positive(&PARTITIONS)?;
        // The states of all partitions have to fit into a message.
        let partitions = u16::try_from(partitions).ok().filter(|partitions| *partitions <= 16);
        Ok(Config {
            controller: setup.roles.nodes(CONTROLLER.name)[0],
            brokers: setup.roles.nodes(BROKER.name).to_vec(),
            broker_epoch: BrokerEpoch::default(),
            coordinator: PartitionId(
                partitions.ok_or_else(|| BootError("at most 16 partitions".to_owned()))?,
            ),
            heartbeat: setup.milliseconds(&HEARTBEAT)?,
            broker_timeout: setup.milliseconds(&BROKER_TIMEOUT)?,
            replica_lag: setup.milliseconds(&REPLICA_LAG)?,
            fetch_wait: setup.milliseconds(&FETCH_WAIT)?,
            member_timeout: setup.milliseconds(&MEMBER_TIMEOUT)?,
            idempotence: setup.choice(&IDEMPOTENCE)? == "on",
        })
    }
}

const SCENARIOS: &[Scenario] = &[
    Scenario::SlowNetwork(Duration::from_millis(40)),
    Scenario::SlowDisks(Duration::from_millis(150)),
    Scenario::Quiescence,
];

/// The queue, under the name `queue`.
#[derive(Clone, Copy, Debug)]
pub struct Queue;

impl System for Queue {
    type Protocol = QueueProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "queue",
            summary: "a partitioned, replicated log with consumers, as in Kafka",
            paper: "Kreps, Narkhede and Rao, Kafka: a Distributed Messaging System for Log Processing, 2011; KIP-101, KIP-98",
            nodes: 4,
            roles: &[CONTROLLER, BROKER],
            workloads: &["kafka", "consumer-group"],
            sessions: true,
            // Each partition has its own leader, but the harness tracks only one: that of the first
            // partition.
            leads: Some(|probe| match probe.get() {
                Some(Probe::Leader { partition: PartitionId(0), epoch, .. }) => Some(epoch.0),
                _ => None,
            }),
            // A follower learns from its next fetch what is committed, and serves polls from that.
            settle: Duration::from_secs(1),
            tolerates: Some(|setup| Ok(vec![Tolerance::up_to(usize::MAX, setup.roles.nodes(BROKER.name))])),
            rules_out: |setup| {
                let reason = "without idempotence, a message that its producer repeats has two offsets";
                let is_off = setup.choice(&IDEMPOTENCE)? == "off";
                Ok(is_off.then_some((RuledOut::Workload("kafka"), reason)).into_iter().collect())
            },
            options: &[
                PARTITIONS,
                HEARTBEAT,
                BROKER_TIMEOUT,
                REPLICA_LAG,
                FETCH_WAIT,
                MEMBER_TIMEOUT,
                IDEMPOTENCE,
            ],
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<QueueProtocol>>, BootError> {
        let config = Config::new(setup)?;
        Ok(match setup.role() {
            "controller" => Box::new(Controller::boot(config, records)?),
            _ => Box::new(Broker::boot(config, records)?),
        })
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(setup: &Setup) -> Vec<StateView<Probe>> {
        let figures = Config::new(setup).map(|config| super::figures::view(config.coordinator));
        views::all().into_iter().chain(figures).collect()
    }
}
