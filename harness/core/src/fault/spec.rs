//! The properties of every kind of fault, in one table.
//!
//! Plans, nemeses, worlds, verdicts and reports read a [`FaultSpec`] instead of listing kinds themselves.

use super::{Counter, FaultKind, ToleranceRule};

/// The properties of a kind of fault.
#[derive(Clone, Copy, Debug)]
pub struct FaultSpec {
    /// The name of a built-in kind. See [`FaultKind::name`].
    name: &'static str,
    /// A one-line description.
    pub summary: &'static str,
    /// The part of a machine that the fault acts on.
    pub family: Family,
    /// The effect on the availability of a node.
    pub downtime: Downtime,
    /// The data on disk that the fault destroys.
    pub destroys: DataLoss,
    /// The capability that a world needs to inject the fault.
    pub needs: Need,
    /// The smallest cluster in which the fault can reveal a bug.
    pub min_nodes: u16,
    /// Whether the fault exists only for external programs, as `stop`, `bit-flip` and `reset` do. `--nemesis
    /// all` leaves these *operational* faults out.
    pub is_operational: bool,
    /// The group of similar faults from which a search may choose this kind. `None` if a search uses the kind
    /// only when the user asks for it.
    pub group: Option<SearchGroup>,
    /// The fault took effect if one of these counters is above zero.
    pub evidence: &'static [Counter],
    /// Why a correctly injected fault can have no effect on a program. `None` if it must take effect.
    pub idle_reason: Option<&'static str>,
    /// The rules that may tolerate a failure because of this fault, in the order that a verdict tries them.
    pub tolerances: &'static [ToleranceRule],
}

/// The part of a machine that a fault acts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// Network links.
    Link,
    /// Processes.
    Process,
    /// Disks and files.
    Disk,
    /// Clocks.
    Clock,
}

/// The effect of a fault on the availability of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Downtime {
    /// The node keeps working.
    None,
    /// The process survives, but other nodes may be unable to reach it.
    Unreachable,
    /// The process ends, and starts again when the fault is healed.
    UntilHealed,
    /// The process ends and starts again at once.
    Restart,
    /// The processes restart one after the other.
    Rolling,
    /// Writes or syncs fail. Many programs then stop serving until an operator restarts them.
    DiskError,
}

/// The data on disk that a fault destroys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataLoss {
    /// No data.
    None,
    /// Data that was not synced.
    Unsynced,
    /// A part of one file, even if it was synced.
    PartOfFile,
    /// The whole disk.
    Everything,
}

/// A capability that a world needs to inject a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Processes, which every world controls.
    Processes,
    /// The links that the fault targets.
    Links,
    /// The links between nodes, and also those of clients.
    AllLinks,
    /// A disk that can lose unsynced data.
    Power,
    /// A disk of limited size.
    Space,
    /// Calls of `fsync`.
    Syncs,
    /// Wall clocks.
    Clocks,
    /// Single threads, which ptrace can stop.
    Threads,
}

/// A group of similar faults. Each run of a search chooses at most one kind from each group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SearchGroup {
    /// `partition`.
    Partition,
    /// `kill`.
    Kill,
    /// `pause`.
    Pause,
    /// `power-off`.
    Power,
    /// `clock`.
    Clock,
    /// Faults of single messages.
    Messages,
    /// Faults that leave a node running, but slow or broken.
    Degradation,
    /// Routine work of an operator.
    Maintenance,
    /// Faults of single connections.
    Connection,
    /// `kill-child`.
    Child,
    /// `preempt`.
    Threads,
}

const MESSAGES: FaultSpec = FaultSpec {
    name: "",
    summary: "",
    family: Family::Link,
    downtime: Downtime::None,
    destroys: DataLoss::None,
    needs: Need::Links,
    min_nodes: 2,
    is_operational: false,
    group: Some(SearchGroup::Messages),
    evidence: &[Counter::Messages],
    // A fault that changes only some messages may have missed them all by chance.
    idle_reason: None,
    tolerances: &[],
};
const EVERY_MESSAGE: FaultSpec = FaultSpec { idle_reason: Some("no message used its links"), ..MESSAGES };
const KILL: FaultSpec = FaultSpec {
    family: Family::Process,
    downtime: Downtime::UntilHealed,
    needs: Need::Processes,
    min_nodes: 1,
    group: Some(SearchGroup::Kill),
    evidence: &[Counter::Processes],
    idle_reason: Some("no request or message needed its nodes"),
    ..MESSAGES
};
const SYNCS: FaultSpec = FaultSpec {
    family: Family::Disk,
    downtime: Downtime::None,
    needs: Need::Syncs,
    group: Some(SearchGroup::Degradation),
    evidence: &[Counter::SlowSyncs],
    idle_reason: Some("its nodes synced nothing"),
    ..KILL
};
const STOP: FaultSpec = FaultSpec {
    is_operational: true,
    group: Some(SearchGroup::Maintenance),
    evidence: &[Counter::Stops],
    idle_reason: None,
    tolerances: &[ToleranceRule::AskedToStop],
    ..KILL
};
const DAMAGE: FaultSpec = FaultSpec {
    family: Family::Disk,
    downtime: Downtime::Restart,
    destroys: DataLoss::PartOfFile,
    group: None,
    evidence: &[Counter::DamagedFiles],
    tolerances: &[ToleranceRule::RefusedDamagedFile, ToleranceRule::DamagedFile],
    ..STOP
};
const CONNECTION: FaultSpec = FaultSpec {
    is_operational: true,
    group: Some(SearchGroup::Connection),
    evidence: &[Counter::Connections],
    idle_reason: Some("no node or client program made a TCP call, and the fault does not apply to UDP"),
    tolerances: &[ToleranceRule::InterruptedStart],
    ..MESSAGES
};

impl FaultKind {
    /// The properties of this kind.
    #[expect(clippy::too_many_lines, reason = "it is one table")]
    pub const fn spec(self) -> FaultSpec {
        match self {
            FaultKind::Partition => FaultSpec {
                name: "partition",
                summary: "cut links between nodes, in one of several shapes",
                downtime: Downtime::Unreachable,
                group: Some(SearchGroup::Partition),
                ..EVERY_MESSAGE
            },
            FaultKind::Isolate => FaultSpec {
                name: "isolate",
                summary: "cut nodes off from the other nodes and from clients",
                downtime: Downtime::Unreachable,
                needs: Need::AllLinks,
                min_nodes: 1,
                group: Some(SearchGroup::Degradation),
                ..EVERY_MESSAGE
            },
            FaultKind::Delay => FaultSpec {
                name: "delay",
                summary: "hold every message back by a fixed time",
                ..EVERY_MESSAGE
            },
            FaultKind::Jitter => FaultSpec {
                name: "jitter",
                summary: "hold every message back by a random time",
                ..EVERY_MESSAGE
            },
            FaultKind::Loss => FaultSpec { name: "loss", summary: "drop some messages", ..MESSAGES },
            FaultKind::Duplicate => {
                FaultSpec { name: "duplicate", summary: "deliver some messages twice", ..MESSAGES }
            }
            FaultKind::Reorder => {
                FaultSpec { name: "reorder", summary: "let some messages be overtaken", ..MESSAGES }
            }
            FaultKind::Corrupt => {
                FaultSpec { name: "corrupt", summary: "flip bits in some messages", ..MESSAGES }
            }
            FaultKind::Bandwidth => FaultSpec {
                name: "bandwidth",
                summary: "let links carry few bytes per second: messages wait, or are dropped",
                ..MESSAGES
            },
            FaultKind::Kill => {
                FaultSpec { name: "kill", summary: "SIGKILL processes, start them again later", ..KILL }
            }
            FaultKind::PowerOff => FaultSpec {
                name: "power-off",
                summary: "kill processes and lose or tear what they had not synced",
                destroys: DataLoss::Unsynced,
                needs: Need::Power,
                group: Some(SearchGroup::Power),
                ..KILL
            },
            FaultKind::Pause => FaultSpec {
                name: "pause",
                summary: "SIGSTOP processes, SIGCONT them later",
                downtime: Downtime::Unreachable,
                group: Some(SearchGroup::Pause),
                ..KILL
            },
            FaultKind::Restart => FaultSpec {
                name: "restart",
                summary: "SIGKILL processes and start them again at once",
                downtime: Downtime::Restart,
                group: Some(SearchGroup::Maintenance),
                ..KILL
            },
            FaultKind::SlowDisk => {
                FaultSpec { name: "slow-disk", summary: "delay every fsync by 5 to 50 ms", ..SYNCS }
            }
            FaultKind::FullDisk => FaultSpec {
                name: "full-disk",
                summary: "leave no space on disks of programs",
                downtime: Downtime::DiskError,
                needs: Need::Space,
                evidence: &[Counter::FullDisks],
                idle_reason: Some("its nodes needed no more space"),
                tolerances: &[ToleranceRule::FullDisk],
                ..SYNCS
            },
            FaultKind::Clock => FaultSpec {
                name: "clock",
                summary: "set clocks of nodes wrong, or let them run fast or slow",
                family: Family::Clock,
                downtime: Downtime::None,
                needs: Need::Clocks,
                group: Some(SearchGroup::Clock),
                evidence: &[Counter::Clocks],
                idle_reason: Some("its nodes were not seen to read the wall clock"),
                tolerances: &[ToleranceRule::ClockSetBack],
                ..KILL
            },
            FaultKind::Membership => FaultSpec {
                name: "membership",
                summary: "have nodes leave the cluster, join it again, replace each other",
                downtime: Downtime::None,
                min_nodes: 3,
                is_operational: false,
                evidence: &[Counter::Changes],
                tolerances: &[ToleranceRule::LeftCluster],
                ..STOP
            },
            FaultKind::SlowNode => FaultSpec {
                name: "slow-node",
                summary: "make a node a straggler: its work takes several times as long",
                family: Family::Process,
                needs: Need::Processes,
                group: Some(SearchGroup::Degradation),
                evidence: &[Counter::Messages, Counter::Processes],
                ..EVERY_MESSAGE
            },
            FaultKind::Wipe => FaultSpec {
                name: "wipe",
                summary: "kill processes, start them again later with empty disks",
                family: Family::Disk,
                destroys: DataLoss::Everything,
                group: None,
                ..KILL
            },
            FaultKind::Stop => FaultSpec {
                name: "stop",
                summary: "SIGTERM programs, SIGKILL them if they stay, start them again later",
                ..STOP
            },
            FaultKind::RollingRestart => FaultSpec {
                name: "rolling-restart",
                summary: "stop and start programs, one after the other",
                downtime: Downtime::Rolling,
                ..STOP
            },
            FaultKind::RollingUpgrade => FaultSpec {
                name: "rolling-upgrade",
                summary: "restart programs in turn as the variant in `upgrade-to`",
                downtime: Downtime::Rolling,
                ..STOP
            },
            FaultKind::BitFlip => FaultSpec {
                name: "bit-flip",
                summary: "kill programs and flip bits in a data file",
                ..DAMAGE
            },
            FaultKind::Truncate => FaultSpec {
                name: "truncate",
                summary: "kill programs and cut off the end of a data file",
                ..DAMAGE
            },
            FaultKind::FsyncError => FaultSpec {
                name: "fsync-error",
                summary: "let syncs of programs fail with EIO, and drop their data",
                downtime: Downtime::DiskError,
                destroys: DataLoss::Unsynced,
                is_operational: true,
                evidence: &[Counter::FailedSyncs],
                tolerances: &[ToleranceRule::FailedSync],
                ..SYNCS
            },
            FaultKind::KillChild => FaultSpec {
                name: "kill-child",
                summary: "SIGKILL one process of a program, as the OOM killer does",
                downtime: Downtime::Restart,
                group: Some(SearchGroup::Child),
                evidence: &[Counter::Children],
                idle_reason: Some("its nodes had no process left"),
                tolerances: &[ToleranceRule::ChildKilled],
                ..STOP
            },
            FaultKind::Reset => FaultSpec {
                name: "reset",
                summary: "reset one TCP connection before or after a reply arrives",
                ..CONNECTION
            },
            FaultKind::Stall => FaultSpec {
                name: "stall",
                summary: "hold one TCP connection back, while all others go on",
                ..CONNECTION
            },
            FaultKind::Blackhole => FaultSpec {
                name: "blackhole",
                summary: "silence one TCP connection for good; new ones work",
                ..CONNECTION
            },
            FaultKind::Preempt => FaultSpec {
                name: "preempt",
                summary: "hold single threads of programs for up to 200 ms before system calls",
                downtime: Downtime::None,
                needs: Need::Threads,
                group: Some(SearchGroup::Threads),
                evidence: &[Counter::HeldCalls],
                tolerances: &[],
                ..STOP
            },
            FaultKind::Custom(_) => FaultSpec {
                name: "custom",
                summary: "run commands of the system file",
                downtime: Downtime::Unreachable,
                group: None,
                evidence: &[Counter::Commands],
                tolerances: &[ToleranceRule::FailedHeal],
                ..STOP
            },
        }
    }

    /// The name in flags, plans and results.
    pub fn name(&self) -> &str {
        if let FaultKind::Custom(name) = self { name.as_str() } else { self.spec().name }
    }

    /// See [`FaultSpec::is_operational`].
    pub fn is_operational(self) -> bool {
        self.spec().is_operational
    }

    /// Whether the fault is an operator's action that the system defines: a custom fault, a change of
    /// membership or an upgrade.
    pub fn is_action(self) -> bool {
        matches!(self, FaultKind::Custom(_) | FaultKind::Membership | FaultKind::RollingUpgrade)
    }

    /// Whether the fault acts on network links.
    pub fn is_link(self) -> bool {
        self.spec().family == Family::Link
    }

    /// Whether the fault hits one TCP connection.
    pub fn is_connection(self) -> bool {
        self.spec().group == Some(SearchGroup::Connection)
    }

    /// Whether the fault changes single messages instead of cutting links.
    pub fn changes_messages(self) -> bool {
        self.spec().group == Some(SearchGroup::Messages)
    }

    /// Whether the fault restarts one node after the other.
    pub fn is_rolling(self) -> bool {
        self.spec().downtime == Downtime::Rolling
    }

    /// Whether the fault damages synced data in a file.
    pub fn damages_files(self) -> bool {
        self.spec().destroys == DataLoss::PartOfFile
    }

    /// Whether writes or syncs fail.
    pub fn is_disk_error(self) -> bool {
        self.spec().downtime == Downtime::DiskError
    }

    /// Whether a node may lose its memory.
    pub fn ends_process(self) -> bool {
        !matches!(self.spec().downtime, Downtime::None | Downtime::Unreachable)
    }

    /// Whether the fault ends processes at once, and they are expected to start again without a repair.
    pub fn is_crash(self) -> bool {
        matches!(self.spec().downtime, Downtime::UntilHealed | Downtime::Restart) && !self.damages_files()
    }

    /// Whether the other nodes have to continue without the target nodes.
    pub fn is_outage(self) -> bool {
        self.is_crash() || self.spec().downtime == Downtime::Unreachable
    }
}
