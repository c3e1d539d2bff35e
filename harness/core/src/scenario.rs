//! What a system must do after the faults of a run: recover, and pass the scenarios that it supports.

use std::time::Duration;

use serde::{Serialize, Serializer};

use crate::rpc::Body;
use crate::{NodeId, Rng};

/// How a run checks that a system is healthy at the end.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Recovery {
    /// How long the system may take to recover from a fault.
    #[serde(with = "humantime_serde")]
    pub timeout: Duration,
    /// Whether `timeout` is only a default, which grows if the first start is slow.
    #[serde(skip)]
    #[doc(hidden)]
    pub is_adaptive: bool,
    /// How often each key is read through each node. One pass cannot prove that replicas differ, because a
    /// write with unknown outcome may take effect between two reads.
    #[doc(hidden)]
    pub passes: usize,
}

impl Recovery {
    /// The settings for a system written in Rust. One pass is enough, because its invariants compare the
    /// replicas.
    pub const DEFAULT: Recovery =
        Recovery { timeout: Duration::from_secs(10), is_adaptive: false, passes: 1 };
    /// The settings for a program that is only observed from outside. A system file has a longer default
    /// timeout.
    #[doc(hidden)]
    pub const PROGRAM: Recovery =
        Recovery { timeout: Duration::from_secs(30), is_adaptive: false, passes: 2 };
}

/// Faults with an expectation. A scenario follows the faults of the plan, and has its own row in the verdict.
///
/// A system lists its scenarios in [`SystemInfo::scenarios`](crate::SystemInfo::scenarios).
/// [`Scenario::summary`] says what each expects.
#[derive(Clone, Copy, Debug)]
pub enum Scenario {
    /// Supported by every system.
    RepeatedFaults,
    /// For every system that tolerates a failure.
    FailoverUnderLoad,
    /// For a system that also tolerates nodes that go on sending, but receive nothing.
    InboundPartition,
    /// For a system that can remove a node that is down, other than the first.
    DeadNodeRemoval,
    /// A system-specific scenario.
    Custom(&'static CustomScenario),
    /// For a system whose other nodes serve their clients while the nodes of this role are down.
    ControlPlaneOutage(&'static str),
    /// For a system whose nodes answer, if only with an error, while others are down.
    Outage,
    /// Supported by every system.
    Liveness,
    /// For a system in which nodes other than the leader also serve clients.
    EveryNodeServes,
    /// The system must keep working when every message is delayed by this much. The delay assumes its default
    /// options.
    SlowNetwork(Duration),
    /// The system must keep working when every sync takes this long. The time assumes its default options.
    SlowDisks(Duration),
    /// For every system that tolerates a failure and supports membership changes.
    Decommission,
    /// For every system that tolerates a failure.
    Failover,
    /// For every system that supports membership changes.
    ShrinkAndGrow,
    /// For a system that quiesces when it is idle.
    Quiescence,
    /// For every system that always answers.
    BadRequests,
}

/// A scenario that a system defines itself. It needs a cluster that tolerates a failure.
#[derive(Clone, Copy, Debug)]
pub struct CustomScenario {
    /// The name that `--scenario` takes.
    pub name: &'static str,
    /// The faults and the expectation, in one line.
    pub summary: &'static str,
    /// Returns the steps for a cluster of these nodes, with random choices. All faults are healed after the
    /// last step.
    pub steps: fn(&[NodeId], &mut Rng) -> Vec<ScenarioStep>,
}

/// A fault or an expectation of a [`CustomScenario`].
#[derive(Clone, Debug)]
pub enum ScenarioStep {
    /// Kills these nodes.
    Kill(Vec<NodeId>),
    /// The system must remove these members while clients continue.
    Remove(Vec<NodeId>),
    /// The system must answer this request, and not with a success.
    Refuse(Body),
}

impl Scenario {
    /// The name that `--scenario` takes.
    pub fn name(self) -> &'static str {
        self.describe().0
    }

    /// The faults and the expectation, in one line.
    pub fn summary(self) -> &'static str {
        self.describe().1
    }

    fn describe(self) -> (&'static str, &'static str) {
        match self {
            Scenario::RepeatedFaults => {
                ("repeated-faults", "recovers after each burst of the plan's random faults")
            }
            Scenario::FailoverUnderLoad => {
                ("failover-under-load", "serves clients while killed nodes stay down")
            }
            Scenario::InboundPartition => {
                ("inbound-partition", "serves clients while some nodes send but receive nothing")
            }
            Scenario::DeadNodeRemoval => {
                ("dead-node-removal", "removes a dead node, and is not disturbed by its return")
            }
            Scenario::Custom(custom) => (custom.name, custom.summary),
            Scenario::ControlPlaneOutage(_) => {
                ("control-plane-outage", "serves every call while the control plane is down")
            }
            Scenario::Outage => ("outage", "answers every request while up to a majority is down"),
            Scenario::Liveness => {
                ("liveness", "serves every kind of operation without faults, under one leader")
            }
            Scenario::EveryNodeServes => ("every-node-serves", "serves clients at every node"),
            Scenario::SlowNetwork(_) => ("slow-network", "serves a client while every message is delayed"),
            Scenario::SlowDisks(_) => ("slow-disks", "serves a client while every sync is slow"),
            Scenario::Decommission => {
                ("decommission", "serves all keys after members were removed and switched off")
            }
            Scenario::Failover => ("failover", "serves all keys with as many nodes down as it tolerates"),
            Scenario::ShrinkAndGrow => {
                ("shrink-and-grow", "serves all keys after it shrank to one member and grew again")
            }
            Scenario::Quiescence => {
                ("quiescence", "stops electing leaders and writing to disk without clients")
            }
            Scenario::BadRequests => ("bad-requests", "survives requests with extreme values"),
        }
    }
}

impl Serialize for Scenario {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}
