//! Two consensus libraries as systems of Rashomon. Each replicates the same registers.

mod registers;

mod raft_rs;
mod omni_paxos;

pub use omni_paxos::{Omnipaxos, OmnipaxosWithSnapshots};
pub use raft_rs::{RaftRs, RaftRsOverDatagrams};
