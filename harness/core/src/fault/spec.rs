//! Every kind of fault, and its properties in one table.
//!
//! Plans, nemeses, worlds, verdicts and reports ask for a [property](FaultSpec) instead of listing kinds
//! themselves.

use super::{
    Counter, DataLoss, Downtime, Family, FaultName, FaultSpec, Interruption, Need, SearchGroup, ToleranceRule,
};

/// Defines the enum together with its list, so that the list cannot miss a kind.
macro_rules! fault_kinds {
    ($($(#[$doc:meta])* $kind:ident,)*) => {
        /// A kind of fault. [`FaultKind::spec`] has its properties.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum FaultKind {
            $($(#[$doc])* $kind,)*
            /// A fault that a system file defines by commands.
            Custom(FaultName),
        }

        const BUILTIN: &[FaultKind] = &[$(FaultKind::$kind),*];
    };
}

fault_kinds! {
    /// Some links between nodes carry nothing. Clients still reach every node.
    Partition,
    /// Some nodes are cut off from the other nodes and from clients.
    Isolate,
    /// Messages take longer.
    Delay,
    /// Messages take longer by amounts that vary.
    Jitter,
    /// Some messages are dropped.
    Loss,
    /// Some messages arrive twice.
    Duplicate,
    /// Some messages are overtaken by later ones.
    Reorder,
    /// Some messages arrive damaged.
    Corrupt,
    /// Links have limited bandwidth.
    Bandwidth,
    /// A process is killed, and stays down until healed.
    Kill,
    /// The power fails: like a kill, and unsynced data is lost or torn.
    PowerOff,
    /// A process is suspended, and later resumes with its state intact.
    Pause,
    /// A process is killed and started again at once.
    Restart,
    /// A disk takes long to sync.
    SlowDisk,
    /// A disk has no space left.
    FullDisk,
    /// A clock is wrong.
    Clock,
    /// Nodes leave the cluster and come back.
    Membership,
    /// A node is a straggler: it stays up, but its work and its messages take longer.
    SlowNode,
    /// A process is killed, and comes back with an empty disk.
    Wipe,
    /// A program is asked to stop, and killed if it does not. It stays down until healed.
    Stop,
    /// Programs restart one at a time, each after the previous program is ready.
    RollingRestart,
    /// A rolling restart into another variant of the system file.
    RollingUpgrade,
    /// A program is killed, and comes back with flipped bits in a data file.
    BitFlip,
    /// A program is killed, and restarts with a truncated data file.
    Truncate,
    /// The syncs of a program fail.
    FsyncError,
    /// One process of a program is killed, as by the OOM killer.
    KillChild,
    /// Both ends of one TCP connection get a reset instead of a message.
    Reset,
    /// The data of one TCP connection is held back until the fault is healed. Other connections keep working.
    Stall,
    /// One TCP connection drops all packets from now on, and neither end is notified. New connections work.
    Blackhole,
    /// Single threads of a program are held before system calls, while its other threads go on.
    Preempt,
}

const MESSAGES: FaultSpec = FaultSpec {
    name: "",
    summary: "",
    family: Family::Link,
    downtime: Downtime::None,
    interruption: Interruption::None,
    destroys: DataLoss::None,
    needs: Need::Links,
    min_nodes: 2,
    is_operational: false,
    is_action: false,
    is_instant: false,
    is_extra: false,
    takes_crash_point: false,
    group: Some(SearchGroup::Messages),
    evidence: &[Counter::Messages],
    // A fault that changes only some messages may have missed them all by chance.
    idle_reason: None,
    tolerances: &[],
};
const EVERY_MESSAGE: FaultSpec = FaultSpec { idle_reason: Some("no message used its links"), ..MESSAGES };
const NODE: FaultSpec = FaultSpec {
    family: Family::Process,
    needs: Need::Processes,
    min_nodes: 1,
    group: None,
    evidence: &[Counter::Processes],
    idle_reason: Some("no request or message needed its nodes"),
    ..MESSAGES
};
const KILL: FaultSpec =
    FaultSpec { downtime: Downtime::UntilHealed, interruption: Interruption::KillAll, ..NODE };
const SYNCS: FaultSpec = FaultSpec {
    family: Family::Disk,
    needs: Need::Syncs,
    group: Some(SearchGroup::Degradation),
    evidence: &[Counter::SlowSyncs],
    idle_reason: Some("its nodes synced nothing"),
    ..NODE
};
const PROGRAM: FaultSpec = FaultSpec { is_operational: true, idle_reason: None, ..NODE };
const STOP: FaultSpec = FaultSpec {
    downtime: Downtime::UntilHealed,
    interruption: Interruption::Stop,
    group: Some(SearchGroup::Maintenance),
    evidence: &[Counter::Stops],
    tolerances: &[ToleranceRule::AskedToStop],
    ..PROGRAM
};
const DAMAGE: FaultSpec = FaultSpec {
    family: Family::Disk,
    downtime: Downtime::Restart,
    interruption: Interruption::KillAll,
    destroys: DataLoss::PartOfFile,
    is_instant: true,
    evidence: &[Counter::DamagedFiles],
    tolerances: &[ToleranceRule::RefusedDamagedFile, ToleranceRule::DamagedFile],
    ..PROGRAM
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
            FaultKind::Kill => FaultSpec {
                name: "kill",
                summary: "SIGKILL processes, start them again later",
                takes_crash_point: true,
                group: Some(SearchGroup::Kill),
                ..KILL
            },
            FaultKind::PowerOff => FaultSpec {
                name: "power-off",
                summary: "kill processes and lose or tear what they had not synced",
                destroys: DataLoss::Unsynced,
                needs: Need::Power,
                takes_crash_point: true,
                group: Some(SearchGroup::Power),
                ..KILL
            },
            FaultKind::Pause => FaultSpec {
                name: "pause",
                summary: "SIGSTOP processes, SIGCONT them later",
                downtime: Downtime::Unreachable,
                interruption: Interruption::Pause,
                group: Some(SearchGroup::Pause),
                ..NODE
            },
            FaultKind::Restart => FaultSpec {
                name: "restart",
                summary: "SIGKILL processes and start them again at once",
                downtime: Downtime::Restart,
                is_instant: true,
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
                is_extra: true,
                evidence: &[Counter::FullDisks],
                idle_reason: Some("its nodes needed no more space"),
                tolerances: &[ToleranceRule::FullDisk],
                ..SYNCS
            },
            FaultKind::Clock => FaultSpec {
                name: "clock",
                summary: "set clocks of nodes wrong, or let them run fast or slow",
                family: Family::Clock,
                needs: Need::Clocks,
                group: Some(SearchGroup::Clock),
                evidence: &[Counter::Clocks],
                idle_reason: Some("its nodes were not seen to read the wall clock"),
                tolerances: &[ToleranceRule::ClockSetBack],
                ..NODE
            },
            FaultKind::Membership => FaultSpec {
                name: "membership",
                summary: "have nodes leave the cluster, join it again, replace each other",
                min_nodes: 3,
                is_action: true,
                group: Some(SearchGroup::Maintenance),
                evidence: &[Counter::Changes],
                idle_reason: None,
                tolerances: &[ToleranceRule::LeftCluster],
                ..NODE
            },
            FaultKind::SlowNode => FaultSpec {
                name: "slow-node",
                summary: "make a node a straggler: its work takes several times as long",
                family: Family::Process,
                needs: Need::Processes,
                is_extra: true,
                group: Some(SearchGroup::Degradation),
                evidence: &[Counter::Messages, Counter::Processes],
                ..EVERY_MESSAGE
            },
            FaultKind::Wipe => FaultSpec {
                name: "wipe",
                summary: "kill processes, start them again later with empty disks",
                family: Family::Disk,
                destroys: DataLoss::Everything,
                is_extra: true,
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
                is_action: true,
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
                interruption: Interruption::KillOne,
                is_instant: true,
                group: Some(SearchGroup::Child),
                evidence: &[Counter::Children],
                idle_reason: Some("its nodes had no process left"),
                tolerances: &[ToleranceRule::ChildKilled],
                ..PROGRAM
            },
            FaultKind::Reset => FaultSpec {
                name: "reset",
                summary: "reset one TCP connection before or after a reply arrives",
                is_instant: true,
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
                is_instant: true,
                ..CONNECTION
            },
            FaultKind::Preempt => FaultSpec {
                name: "preempt",
                summary: "hold single threads of programs for up to 200 ms before system calls",
                needs: Need::Threads,
                group: Some(SearchGroup::Threads),
                evidence: &[Counter::HeldCalls],
                ..PROGRAM
            },
            FaultKind::Custom(_) => FaultSpec {
                name: "custom",
                summary: "run commands of the system file",
                downtime: Downtime::Unreachable,
                is_action: true,
                evidence: &[Counter::Commands],
                tolerances: &[ToleranceRule::FailedHeal],
                ..PROGRAM
            },
        }
    }

    /// The name in flags, plans and results.
    pub fn name(&self) -> &str {
        if let FaultKind::Custom(name) = self { name.as_str() } else { self.spec().name }
    }

    /// Every kind that is not custom.
    pub fn builtin() -> impl Iterator<Item = FaultKind> {
        BUILTIN.iter().copied()
    }

    /// The names of the built-in kinds.
    pub fn builtin_names<'a>() -> impl Iterator<Item = &'a str> {
        BUILTIN.iter().map(FaultKind::name)
    }

    /// The kinds that `--nemesis all` selects: all built-in kinds except the
    /// [operational](Self::is_operational) kinds.
    pub fn general() -> impl Iterator<Item = FaultKind> {
        FaultKind::builtin().filter(|kind| !kind.is_operational())
    }
}
