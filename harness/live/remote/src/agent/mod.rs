//! The *agent* injects faults in a pod or on a host. It is our executable, behind `kubectl exec` or `ssh`.
//!
//! The harness sends one order per line, and the agent answers each. A pause is a ptrace stop, and a
//! partition is a firewall that belongs to a socket. So the kernel ends both when the agent ends, however
//! that happens. The agent ends with its input, or when no line has renewed its *lease*.

mod protocol;
mod client;
mod server;
mod hold;
mod standby;

pub use client::Agent;
pub use protocol::{LEASE, Order, Target};
pub use server::serve;
pub use standby::stand_by;
