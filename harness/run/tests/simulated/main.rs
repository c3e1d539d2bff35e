//! Simulated runs of small systems that exist only for these tests.

#[path = "../../../../checkers/tests/checkers/cases.rs"]
mod cases;
mod evidence;
mod gossip;
mod mutants;
mod retries;
mod store;

use std::sync::Once;

use rashomon_plan::registry::{Extensions, extend};

fn register_systems() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let systems = Extensions::default()
            .systems(rashomon_systems::systems())
            .system::<evidence::Registers>()
            .system::<gossip::Gossip<true>>()
            .system::<gossip::Gossip<false>>()
            .system::<store::Store>();
        extend(systems).unwrap();
    });
}
