//! TiKV's raft-rs, with snapshots, ReadIndex and membership changes.

mod proto;
mod storage;

mod mutants;
mod replica;

use rashomon::core::{BootError, Invariant, Links, Node, OptionInfo, Protocol, Setup, System, SystemInfo};

use crate::registers::{self, Probe, Reply, Request};
use proto::RaftMessage;
use replica::Replica;
use storage::Record;

const TIMEOUTS: OptionInfo =
    OptionInfo::choice("timeouts", "the source of election timeouts", &["seeded", "thread-rng"]);
const REMOVED_LEADER: OptionInfo =
    OptionInfo::choice("removed-leader", "what a leader does once it is removed", &["steps-down", "stays"]);
const SNAPSHOT_EVERY: OptionInfo = OptionInfo {
    name: "snapshot-every",
    summary: "entries between snapshots",
    default: 256,
    range: (8, 512),
    ..OptionInfo::DEFAULT
};

/// raft-rs over connections, as TiKV runs it.
pub struct RaftRs;

impl Protocol for RaftRs {
    type Message = RaftMessage;
    type Timer = ();
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;
}

impl System for RaftRs {
    type Protocol = RaftRs;

    const LINKS: Links = Links::Tcp;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "raft-rs",
            summary: "the crate raft 0.7.0",
            membership: true,
            options: &[TIMEOUTS, REMOVED_LEADER, SNAPSHOT_EVERY],
            bugs: mutants::ALL,
            ..registers::INFO
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<RaftRs>>, BootError> {
        Ok(Box::new(Replica::boot(setup, records)?))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        registers::invariants()
    }
}

/// The same nodes, on links that reorder and duplicate messages. Use a low rate, since a snapshot of many
/// registers does not fit into a datagram.
pub struct RaftRsOverDatagrams;

impl System for RaftRsOverDatagrams {
    type Protocol = RaftRs;

    fn info() -> SystemInfo {
        SystemInfo { name: "raft-rs-datagrams", ..RaftRs::info() }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<RaftRs>>, BootError> {
        RaftRs::boot(setup, records)
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        registers::invariants()
    }
}
