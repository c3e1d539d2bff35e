//! Reference systems that spread data over nodes: file systems, rings and shards.

mod servers;

pub mod gfs;
pub mod hdfs;
pub mod ceph;
pub mod consistent_hashing;
pub mod chord;
pub mod sharding;

use rashomon_core::AnySystem;

/// The systems of the public modules above, which `build.rs` lists.
pub fn systems() -> Vec<AnySystem> {
    include!(concat!(env!("OUT_DIR"), "/systems.rs"))
}
