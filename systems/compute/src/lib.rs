//! Reference systems that run jobs and schedule clusters.

mod batch;
pub mod mapreduce;
pub mod spark;
pub mod flink;
pub mod functions;

mod cluster;
pub mod kubernetes;
pub mod mesos;
pub mod yarn;

#[cfg(test)]
mod simulation;

use rashomon_core::AnySystem;

/// The systems of this family.
pub fn systems() -> Vec<AnySystem> {
    vec![
        AnySystem::of::<mapreduce::MapReduce>(),
        AnySystem::of::<spark::Spark>(),
        AnySystem::of::<flink::Flink>(),
        AnySystem::of::<kubernetes::Kubernetes>(),
        AnySystem::of::<mesos::Mesos>(),
        AnySystem::of::<yarn::Yarn>(),
    ]
}
