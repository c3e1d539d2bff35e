//! Nodes that run elsewhere: pods, and hosts.
//!
//! Kubernetes starts and restarts a pod's containers, so the world only follows what a watch reports. A node
//! outlasts its pods: it moves on to the pod that replaces its last one.

mod pods;
mod exits;
mod evictions;
mod agents;
mod faults;
mod witness;

pub(super) use agents::Agents;
pub(super) use faults::Partition;
pub(super) use pods::{PodNode, WatchedPods};
pub(super) use witness::Witnesses;
