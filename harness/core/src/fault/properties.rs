//! The properties that a kind of fault can have, and the questions that follow from them.

use super::{Counter, FaultKind, ToleranceRule};

/// The properties of a kind of fault.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the properties are independent")]
pub struct FaultSpec {
    /// The name of a built-in kind. See [`FaultKind::name`].
    pub(super) name: &'static str,
    /// A one-line description.
    pub summary: &'static str,
    /// The part of a machine that the fault acts on.
    pub family: Family,
    /// The effect on the availability of a node.
    pub downtime: Downtime,
    /// How the fault stops the processes of a node.
    pub interruption: Interruption,
    /// The data on disk that the fault destroys.
    pub destroys: DataLoss,
    /// The capability that a world needs to inject the fault.
    pub needs: Need,
    /// The smallest cluster in which the fault can reveal a bug.
    pub min_nodes: u16,
    /// Whether the fault exists only for external programs, as `stop`, `bit-flip` and `reset` do. `--nemesis
    /// all` leaves these *operational* faults out.
    pub is_operational: bool,
    /// Whether the fault is an operator's action that the system defines, such as an upgrade.
    pub is_action: bool,
    /// Whether the fault is over as soon as it is injected.
    pub is_instant: bool,
    /// Whether a sweep of simulations uses the fault only if the system lists it in `extra_faults`.
    pub is_extra: bool,
    /// Whether the fault can wait for a crash point. It can then also wait for a message point.
    pub takes_crash_point: bool,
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

/// How a fault stops the processes of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interruption {
    /// The harness stops no process.
    None,
    /// All processes are suspended, and keep their memory.
    Pause,
    /// The program is asked to stop, and may serve for a while longer.
    Stop,
    /// One process is killed. The other processes may go on.
    KillOne,
    /// All processes are killed at once.
    KillAll,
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

impl FaultKind {
    /// See [`FaultSpec::is_operational`].
    pub fn is_operational(self) -> bool {
        self.spec().is_operational
    }

    /// See [`FaultSpec::is_action`].
    pub fn is_action(self) -> bool {
        self.spec().is_action
    }

    /// See [`FaultSpec::is_instant`].
    pub fn is_instant(self) -> bool {
        self.spec().is_instant
    }

    /// See [`FaultSpec::takes_crash_point`].
    pub fn takes_crash_point(self) -> bool {
        self.spec().takes_crash_point
    }

    /// Whether a system file defines the fault, so that its effect is unknown.
    pub fn is_custom(self) -> bool {
        matches!(self, FaultKind::Custom(_))
    }

    /// Whether the fault acts on network links.
    pub fn is_link(self) -> bool {
        self.spec().family == Family::Link
    }

    /// Whether the fault cuts links, so that they carry no message.
    pub fn cuts_links(self) -> bool {
        self.is_link() && self.is_outage()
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

    /// Whether a node loses its whole disk.
    pub fn wipes_disk(self) -> bool {
        self.spec().destroys == DataLoss::Everything
    }

    /// Whether a node loses data that it has synced.
    pub fn destroys_synced_data(self) -> bool {
        self.damages_files() || self.wipes_disk()
    }

    /// Whether the fault works only on a disk that the harness provides. It then affects all users of that
    /// disk.
    pub fn needs_own_disk(self) -> bool {
        matches!(self.spec().needs, Need::Power | Need::Space)
    }

    /// Whether writes or syncs fail.
    pub fn is_disk_error(self) -> bool {
        self.spec().downtime == Downtime::DiskError
    }

    /// Whether the fault suspends the processes of a node.
    pub fn pauses(self) -> bool {
        self.spec().interruption == Interruption::Pause
    }

    /// Whether all processes of a node have ended once the fault is injected.
    pub fn kills_node(self) -> bool {
        self.spec().interruption == Interruption::KillAll
    }

    /// Whether the fault kills only one process of a node, which may or may not end the node.
    pub fn kills_one_process(self) -> bool {
        self.spec().interruption == Interruption::KillOne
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

#[cfg(test)]
mod tests {
    use super::*;

    /// A row inherits from a similar fault, so it can get a property by accident.
    #[test]
    fn the_properties_of_a_kind_agree() {
        for kind in FaultKind::builtin() {
            let spec = kind.spec();
            let ends_process = !matches!(spec.interruption, Interruption::None | Interruption::Pause);
            assert_eq!(ends_process, kind.ends_process() && !kind.is_disk_error(), "{kind}");
            assert!(!kind.pauses() || spec.downtime == Downtime::Unreachable, "{kind}");
            assert!(spec.downtime != Downtime::Restart || kind.is_instant(), "{kind}");
            assert!(spec.downtime != Downtime::UntilHealed || !kind.is_instant(), "{kind}");
            assert!(!kind.takes_crash_point() || kind.kills_node(), "{kind}");
        }
    }
}
