//! Agreement between nodes: on a value, a commit, the holder of a lock, an id or the owner of a key.

pub mod atomic_commitment;
pub mod consensus;
pub mod critical_sections;
pub mod ephemeral_mutex;
pub mod free_locks;
pub mod lookups;
pub mod unique_ids;
pub mod znodes;
