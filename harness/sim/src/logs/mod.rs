//! Captures the log output that nodes write through the crates `tracing` and `log`.

mod recorder;
mod subscriber;

pub(crate) use recorder::LogRecorder;
pub use subscriber::with_node_log;
