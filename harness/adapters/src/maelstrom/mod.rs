//! `[client.maelstrom]`: nodes that exchange all their messages as JSON lines on standard input and output.
//!
//! The harness is their network, so this table also says how that network behaves without a fault.

mod latency;
mod schemas;
mod topology;

use std::time::Duration;

use rashomon_user_text::fields::{Field, ProgramError, Table};

pub use latency::{Distribution, Latency};
pub use schemas::Schemas;
pub use topology::Topology;

/// The contents of `[client.maelstrom]`.
#[derive(Clone, Copy, Debug)]
pub struct Maelstrom {
    timeout: Option<Duration>,
    /// How long messages between nodes take.
    pub latency: Latency,
    /// The neighbours that nodes get in the workload `broadcast`.
    pub topology: Topology,
    /// Whether replies must fit Maelstrom's schemas, and final reads get only its time.
    pub is_strict: bool,
}

impl Maelstrom {
    pub(crate) fn read(mut table: Table) -> Result<Maelstrom, ProgramError> {
        let maelstrom = Maelstrom {
            timeout: table.read("timeout", Field::duration)?,
            latency: Latency {
                mean: table.need("latency")?.duration()?,
                distribution: table.need("latency-dist")?.choice("distribution", Distribution::NAMES)?,
            },
            topology: table.need("topology")?.choice("topology", Topology::NAMES)?,
            is_strict: table.need("strict")?.flag()?,
        };
        table.end().map(|()| maelstrom)
    }

    /// How long a client of this workload waits for a reply. The defaults are those of Maelstrom.
    pub fn timeout(&self, workload: &str) -> Duration {
        let usual = Duration::from_secs(if workload == "register" { 1 } else { 5 });
        self.timeout.unwrap_or(usual.max(10 * self.latency.mean))
    }
}
