//! Reference systems that applications build on: locks, queues, load balancers, sagas and a service mesh.

pub mod lock;
pub mod queue;
pub mod load_balancer;
pub mod saga;
pub mod mesh;
pub mod echo;

use rashomon_core::AnySystem;

/// The systems of this family.
pub fn systems() -> Vec<AnySystem> {
    vec![
        AnySystem::of::<lock::Lock>(),
        AnySystem::of::<lock::Redlock>(),
        AnySystem::of::<queue::Queue>(),
        AnySystem::of::<load_balancer::LoadBalancer>(),
        AnySystem::of::<saga::Saga>(),
        AnySystem::of::<mesh::Mesh>(),
        AnySystem::of::<echo::Echo>(),
    ]
}
