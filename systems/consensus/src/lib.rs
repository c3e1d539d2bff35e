//! Reference systems in which nodes agree: on a log, a value, a primary or a commit.

pub mod raft;
pub mod paxos;
pub mod synod;
pub mod zab;
pub mod primary_backup;
pub mod two_phase_commit;

use rashomon_core::AnySystem;

/// The systems of the public modules above, which `build.rs` lists.
pub fn systems() -> Vec<AnySystem> {
    include!(concat!(env!("OUT_DIR"), "/systems.rs"))
}
