//! Reference systems that run jobs and schedule clusters.

mod batch;
pub mod mapreduce;
pub mod spark;
pub mod flink;

mod cluster;
pub mod kubernetes;
pub mod mesos;
pub mod yarn;

#[cfg(test)]
mod simulation;

use rashomon_core::AnySystem;

/// The systems of the public modules above, which `build.rs` lists.
pub fn systems() -> Vec<AnySystem> {
    include!(concat!(env!("OUT_DIR"), "/systems.rs"))
}
