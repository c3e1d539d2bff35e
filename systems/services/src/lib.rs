//! Reference systems that applications build on: locks, queues, load balancers and sagas.

pub mod lock;
pub mod queue;
pub mod load_balancer;
pub mod saga;
pub mod echo;

use rashomon_core::AnySystem;

/// The systems of the public modules above, which `build.rs` lists.
pub fn systems() -> Vec<AnySystem> {
    include!(concat!(env!("OUT_DIR"), "/systems.rs"))
}
