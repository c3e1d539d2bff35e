//! The reference systems, written as pure state machines. The folder of a system is called its *chapter*.
//!
//! A chapter follows its paper, lists what must hold, and has seeded bugs: mistakes of real implementations
//! that `--bug` switches on. Nothing here reads a clock, opens a socket or a file, starts a thread, or sees a
//! history: nodes only request effects, such as sending a message, and the simulator or the live harness
//! carries them out.
//!
//! Each family of systems is a crate. This one joins them, and adds the [files](FILES) that describe external
//! programs.

use rashomon_core::{AnySystem, SystemInfo};

pub use rashomon_compute::*;
pub use rashomon_consensus::*;
pub use rashomon_services::*;
pub use rashomon_storage::*;

/// All reference systems, family by family.
pub fn systems() -> Vec<AnySystem> {
    let families = [
        ("consensus", rashomon_consensus::systems()),
        ("storage", rashomon_storage::systems()),
        ("compute", rashomon_compute::systems()),
        ("services", rashomon_services::systems()),
    ];
    let members = |(family, systems): (_, Vec<AnySystem>)| {
        systems
            .into_iter()
            .map(move |system| AnySystem { info: SystemInfo { family, ..system.info }, ..system })
    };
    families.into_iter().flat_map(members).collect()
}

/// The path and the text of each file in `systems/programs`, which has a folder for each external program.
///
/// A TOML file is a system file, and a JSON file is a plan. `findings.json` is left out: only
/// `cargo xtask findings` reads it.
pub const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/files.rs"));
