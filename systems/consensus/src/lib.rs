//! Reference systems in which nodes agree: on a log, a value, a primary or a commit.

pub mod raft;
pub mod paxos;
pub mod synod;
pub mod zab;
pub mod primary_backup;
pub mod two_phase_commit;

use rashomon_core::AnySystem;

/// The systems of this family.
pub fn systems() -> Vec<AnySystem> {
    vec![
        AnySystem::of::<raft::Raft>(),
        AnySystem::of::<paxos::Paxos>(),
        AnySystem::of::<synod::Synod>(),
        AnySystem::of::<zab::Zab>(),
        AnySystem::of::<primary_backup::PrimaryBackup>(),
        AnySystem::of::<two_phase_commit::TwoPhaseCommit>(),
    ]
}
