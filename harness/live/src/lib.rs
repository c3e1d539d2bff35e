//! The live world: every node is a real process, on this machine, on a host or in a pod.
//!
//! [`LiveWorld`] is the harness's side. It starts the nodes, forwards their messages through one
//! [`Switch`](rashomon_core::switch::Switch), runs the clients, and carries out the faults that the nemesis
//! injects. [`reference_node::run`] is the side of a node process, and [`run_subprocess`] runs the other
//! processes.
//!
//! The world consists of parts, each of which owns its state and does not know the world. The large ones are
//! crates: the network, the clients, and the backends that run the nodes. [`rashomon_process`] defines the
//! terms that they share. The small ones are the modules of this crate that come after `world`. The rest of
//! the harness reaches the parts only through this crate.
//!
//! [`SimulatedProgram`] uses some of the same parts to run a program in the simulated world. In a [`Guest`],
//! the whole live world runs in virtual time.

#![forbid(unsafe_code)]

mod world;

mod start;
mod checks;
mod disk_use;
mod leaders;
mod operations;
mod suite;
mod statistics;

mod simulated;

mod dispatch;

#[cfg(test)]
mod testing;

pub use dispatch::run_subprocess;
pub use simulated::{Guest, GuestError, SimulatedProgram};
pub use statistics::Statistics;
pub use world::LiveWorld;

pub use rashomon_backends::Config;
pub use rashomon_net::connections::fuzz_packets;
pub use rashomon_net::pipes;
pub use rashomon_net::tun::{MachineCounters, check as check_tun, try_out as try_tun};
pub use rashomon_node as reference_node;
pub use rashomon_process::control::NodeCounters;
pub use rashomon_process::privileges::{Access, acquire as acquire_tun};
pub use rashomon_process::subprocess::Subprocess;
pub use rashomon_process::trace::Tracer;
pub use rashomon_process::{Unsupported, doing, logging};
pub use rashomon_remote::kubectl;
pub use rashomon_remote::pods::{PodLease, set_agent_image, survey_pods};
pub use rashomon_sandbox::assertions::{FalseAssertion, SdkFindings};
pub use rashomon_sandbox::disk::{acquire_disk, best_disk, check_disk, check_fuse};
pub use rashomon_sandbox::log_watch::{LogFindings, LogMatches, is_of_detector};
pub use rashomon_sandbox::messages::Traps;
pub use rashomon_sandbox::supervisor::{check_clocks, check_slow_disks, check_threads, holdable_calls};
pub use rashomon_sandbox::{command, container, links};
pub use rashomon_virtual_time::check as check_virtual_time;
