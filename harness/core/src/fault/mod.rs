//! Faults as data.
//!
//! Three things are kept apart: *what* (a [`Fault`], as a plan writes it), *where* (the [`Disruption`] it
//! resolves to at the moment of injection, with concrete nodes and links) and *how*
//! ([`crate::World::inject`]). So a schedule can be stored, replayed and shrunk. The [`crate::FaultRecord`]
//! tracks the active faults and their effects.

mod cluster;
mod disruption;
mod tolerance;
mod impact;
mod properties;
mod spec;
mod name;
mod target;
mod resolve;

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{NodeId, Skew};
pub use cluster::Cluster;
pub use disruption::Disruption;
pub use impact::{Counter, Counts, HeldCall, Impact};
pub use name::FaultName;
pub use properties::{DataLoss, Downtime, Family, FaultSpec, Interruption, Need, SearchGroup};
pub use spec::FaultKind;
pub use target::{Shape, Share, Target};
pub use tolerance::{ToleranceRule, ToleranceSpec};

/// Which messages of an isolated node are dropped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    /// Incoming and outgoing messages.
    #[default]
    Both,
    /// Incoming messages: the node can only send.
    Incoming,
    /// Outgoing messages: the node can only receive. It executes requests, and no client gets a reply.
    Outgoing,
}

/// How the membership changes. Every node is a member at the start, so each change begins with some nodes
/// leaving.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reconfiguration {
    /// At least one node leaves; a majority of all nodes stays.
    #[default]
    Shrink,
    /// Some nodes leave, and one of them comes back.
    Grow,
    /// Some nodes leave, and one of them comes back in the place of another.
    Replace,
    /// Exactly these memberships, one after the other.
    Members(Vec<Vec<NodeId>>),
}

/// A fault as a plan writes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "fault", rename_all = "kebab-case", rename_all_fields = "kebab-case", deny_unknown_fields)]
pub enum Fault {
    /// See [`FaultKind::Partition`].
    Partition {
        /// Which links are cut.
        #[serde(default)]
        shape: Shape,
    },
    /// See [`FaultKind::Isolate`].
    Isolate {
        /// The nodes to isolate. They still reach each other.
        #[serde(default)]
        target: Target,
        /// Which of their messages are dropped.
        #[serde(default, skip_serializing_if = "is_default")]
        direction: Direction,
    },
    /// See [`FaultKind::Delay`].
    Delay {
        /// The nodes whose links are slow, in both directions.
        #[serde(default = "all")]
        target: Target,
        /// The added delay.
        #[serde(default = "fifty_ms", with = "humantime_serde")]
        by: Duration,
    },
    /// See [`FaultKind::Jitter`].
    Jitter {
        /// The nodes whose links have jitter, in both directions.
        #[serde(default = "all")]
        target: Target,
        /// Maximum added delay.
        #[serde(default = "fifty_ms", with = "humantime_serde")]
        up_to: Duration,
    },
    /// See [`FaultKind::Loss`].
    Loss {
        /// The nodes whose links lose messages, in both directions.
        #[serde(default = "all")]
        target: Target,
        /// The percentage of messages.
        #[serde(default = "twenty")]
        percent: u8,
    },
    /// See [`FaultKind::Duplicate`].
    Duplicate {
        /// The nodes whose links repeat messages, in both directions.
        #[serde(default = "all")]
        target: Target,
        /// The percentage of messages.
        #[serde(default = "twenty")]
        percent: u8,
        /// The second copy arrives at most this much later.
        #[serde(default = "thirty_ms", with = "humantime_serde", skip_serializing_if = "is_thirty_ms")]
        up_to: Duration,
    },
    /// See [`FaultKind::Reorder`].
    Reorder {
        /// The nodes whose links reorder messages, in both directions.
        #[serde(default = "all")]
        target: Target,
        /// The percentage of messages that are held back.
        #[serde(default = "twenty")]
        percent: u8,
        /// Maximum delay. If it exceeds the system's longest timeout, messages can outlive an election.
        #[serde(default = "thirty_ms", with = "humantime_serde", skip_serializing_if = "is_thirty_ms")]
        up_to: Duration,
    },
    /// See [`FaultKind::Corrupt`].
    Corrupt {
        /// The nodes whose links damage messages, in both directions.
        #[serde(default = "all")]
        target: Target,
        /// The percentage of messages.
        #[serde(default = "twenty")]
        percent: u8,
    },
    /// See [`FaultKind::Bandwidth`].
    Bandwidth {
        /// The nodes whose links are slow, in both directions.
        #[serde(default = "all")]
        target: Target,
        /// The bandwidth of each link.
        #[serde(default = "twenty_kilobytes")]
        bytes_per_second: u32,
        /// Maximum queueing delay. Messages that would wait longer are dropped.
        #[serde(default = "half_a_second", with = "humantime_serde")]
        queue: Duration,
    },
    /// See [`FaultKind::Kill`].
    Kill {
        /// The nodes to kill.
        #[serde(default)]
        target: Target,
    },
    /// See [`FaultKind::PowerOff`].
    PowerOff {
        /// The nodes that lose power.
        #[serde(default)]
        target: Target,
    },
    /// See [`FaultKind::Pause`].
    Pause {
        /// The nodes to pause.
        #[serde(default)]
        target: Target,
    },
    /// See [`FaultKind::Restart`].
    Restart {
        /// The nodes to restart.
        #[serde(default)]
        target: Target,
    },
    /// See [`FaultKind::SlowDisk`].
    SlowDisk {
        /// The nodes with a slow disk.
        #[serde(default = "all")]
        target: Target,
    },
    /// See [`FaultKind::FullDisk`].
    FullDisk {
        /// The nodes with a full disk.
        #[serde(default)]
        target: Target,
    },
    /// See [`FaultKind::Clock`].
    Clock {
        /// The nodes with a wrong clock.
        #[serde(default)]
        target: Target,
        /// The skew to apply.
        #[serde(default = "two_seconds_ahead")]
        skew: Skew,
    },
    /// See [`FaultKind::Membership`].
    Membership {
        /// How the membership changes.
        #[serde(default)]
        change: Reconfiguration,
    },
    /// See [`FaultKind::SlowNode`].
    SlowNode {
        /// The slow nodes.
        #[serde(default)]
        target: Target,
        /// The slowdown factor: 2 to 100.
        #[serde(default = "ten")]
        factor: u8,
    },
    /// See [`FaultKind::Wipe`].
    Wipe {
        /// The nodes that lose their disks, as far as the system [survives
        /// that](crate::Roles::may_lose_data).
        #[serde(default)]
        target: Target,
    },
    /// See [`FaultKind::Stop`].
    Stop {
        /// The nodes.
        #[serde(default)]
        target: Target,
    },
    /// See [`FaultKind::RollingRestart`].
    RollingRestart {
        /// The nodes.
        #[serde(default = "all")]
        target: Target,
    },
    /// See [`FaultKind::RollingUpgrade`].
    RollingUpgrade {
        /// The nodes.
        #[serde(default = "all")]
        target: Target,
    },
    /// See [`FaultKind::BitFlip`].
    BitFlip {
        /// The nodes.
        #[serde(default)]
        target: Target,
    },
    /// See [`FaultKind::Truncate`].
    Truncate {
        /// The nodes.
        #[serde(default)]
        target: Target,
    },
    /// See [`FaultKind::FsyncError`].
    FsyncError {
        /// The nodes.
        #[serde(default)]
        target: Target,
    },
    /// See [`FaultKind::KillChild`].
    KillChild {
        /// The nodes.
        #[serde(default)]
        target: Target,
    },
    /// See [`FaultKind::Reset`].
    Reset {
        /// The fault hits one connection of these nodes.
        #[serde(default = "all")]
        target: Target,
    },
    /// See [`FaultKind::Stall`].
    Stall {
        /// The fault hits one connection of these nodes.
        #[serde(default = "all")]
        target: Target,
    },
    /// See [`FaultKind::Blackhole`].
    Blackhole {
        /// The fault hits one connection of these nodes.
        #[serde(default = "all")]
        target: Target,
    },
    /// See [`FaultKind::Preempt`].
    Preempt {
        /// The nodes whose threads are held.
        #[serde(default = "all")]
        target: Target,
        /// The system calls before which a thread may be held, such as `openat`. Empty for all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        calls: Vec<String>,
    },
    /// See [`FaultKind::Custom`].
    Custom {
        /// The name in the system file.
        name: FaultName,
        /// The target, among the nodes of the fault's role.
        #[serde(default)]
        target: Target,
    },
}

fn all() -> Target {
    Target::All
}

fn fifty_ms() -> Duration {
    Duration::from_millis(50)
}

fn thirty_ms() -> Duration {
    Duration::from_millis(30)
}

fn is_thirty_ms(duration: &Duration) -> bool {
    *duration == thirty_ms()
}

fn ten() -> u8 {
    10
}

fn twenty() -> u8 {
    20
}

fn twenty_kilobytes() -> u32 {
    20_000
}

fn half_a_second() -> Duration {
    Duration::from_millis(500)
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn two_seconds_ahead() -> Skew {
    Skew::Ahead(Duration::from_secs(2))
}

impl Fault {
    /// The fault of an [operational](FaultKind::is_operational) kind. Any other kind stands for the custom
    /// fault of the same name.
    pub fn operational(kind: FaultKind, target: Target) -> Fault {
        match kind {
            FaultKind::Stop => Fault::Stop { target },
            FaultKind::RollingRestart => Fault::RollingRestart { target },
            FaultKind::RollingUpgrade => Fault::RollingUpgrade { target },
            FaultKind::BitFlip => Fault::BitFlip { target },
            FaultKind::Truncate => Fault::Truncate { target },
            FaultKind::FsyncError => Fault::FsyncError { target },
            FaultKind::KillChild => Fault::KillChild { target },
            FaultKind::Reset => Fault::Reset { target },
            FaultKind::Stall => Fault::Stall { target },
            FaultKind::Blackhole => Fault::Blackhole { target },
            FaultKind::Preempt => Fault::Preempt { target, calls: Vec::new() },
            FaultKind::Custom(_)
            | FaultKind::Partition
            | FaultKind::Isolate
            | FaultKind::Delay
            | FaultKind::Jitter
            | FaultKind::Loss
            | FaultKind::Duplicate
            | FaultKind::Reorder
            | FaultKind::Corrupt
            | FaultKind::Bandwidth
            | FaultKind::Kill
            | FaultKind::PowerOff
            | FaultKind::Pause
            | FaultKind::Restart
            | FaultKind::SlowDisk
            | FaultKind::FullDisk
            | FaultKind::Clock
            | FaultKind::Membership
            | FaultKind::SlowNode
            | FaultKind::Wipe => {
                Fault::Custom { name: kind.name().parse().expect("the name of a kind fits"), target }
            }
        }
    }

    /// The kind of fault.
    pub fn kind(&self) -> FaultKind {
        match self {
            Fault::Partition { .. } => FaultKind::Partition,
            Fault::Isolate { .. } => FaultKind::Isolate,
            Fault::Delay { .. } => FaultKind::Delay,
            Fault::Jitter { .. } => FaultKind::Jitter,
            Fault::Loss { .. } => FaultKind::Loss,
            Fault::Duplicate { .. } => FaultKind::Duplicate,
            Fault::Reorder { .. } => FaultKind::Reorder,
            Fault::Corrupt { .. } => FaultKind::Corrupt,
            Fault::Bandwidth { .. } => FaultKind::Bandwidth,
            Fault::Kill { .. } => FaultKind::Kill,
            Fault::PowerOff { .. } => FaultKind::PowerOff,
            Fault::Pause { .. } => FaultKind::Pause,
            Fault::Restart { .. } => FaultKind::Restart,
            Fault::SlowDisk { .. } => FaultKind::SlowDisk,
            Fault::FullDisk { .. } => FaultKind::FullDisk,
            Fault::Clock { .. } => FaultKind::Clock,
            Fault::Membership { .. } => FaultKind::Membership,
            Fault::SlowNode { .. } => FaultKind::SlowNode,
            Fault::Wipe { .. } => FaultKind::Wipe,
            Fault::Stop { .. } => FaultKind::Stop,
            Fault::RollingRestart { .. } => FaultKind::RollingRestart,
            Fault::RollingUpgrade { .. } => FaultKind::RollingUpgrade,
            Fault::BitFlip { .. } => FaultKind::BitFlip,
            Fault::Truncate { .. } => FaultKind::Truncate,
            Fault::FsyncError { .. } => FaultKind::FsyncError,
            Fault::KillChild { .. } => FaultKind::KillChild,
            Fault::Reset { .. } => FaultKind::Reset,
            Fault::Stall { .. } => FaultKind::Stall,
            Fault::Blackhole { .. } => FaultKind::Blackhole,
            Fault::Preempt { .. } => FaultKind::Preempt,
            Fault::Custom { name, .. } => FaultKind::Custom(*name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_written_plainly() {
        let fault: Fault = serde_json::from_str(r#"{"fault":"kill","target":"leader"}"#).unwrap();
        assert_eq!(fault, Fault::Kill { target: Target::Leader });
        let fault: Fault = serde_json::from_str(r#"{"fault":"delay","by":"80ms"}"#).unwrap();
        assert_eq!(fault, Fault::Delay { target: Target::All, by: Duration::from_millis(80) });
        let groups: Fault = serde_json::from_str(r#"{"fault":"partition","shape":"n1 n2 | n3"}"#).unwrap();
        assert_eq!(groups.kind(), FaultKind::Partition);
        let clock: Fault =
            serde_json::from_str(r#"{"fault":"clock","target":"leader","skew":{"fast":5}}"#).unwrap();
        assert_eq!(clock, Fault::Clock { target: Target::Leader, skew: Skew::Fast(5) });
        let error = serde_json::from_str::<Fault>(r#"{"fault":"kill","tarjet":"leader"}"#).unwrap_err();
        assert!(error.to_string().contains("unknown field `tarjet`"), "{error}");
    }
}
