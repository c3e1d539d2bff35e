//! A node's write-ahead log, in segments with checksums.
//!
//! A record is first written and then synced. Then the file `synced` is updated: it says up to which segment
//! and length the log is durable. Only now may effects that follow the record become visible. The file itself
//! is overwritten in place and not synced. A kill does not lose it, and after a simulated power failure it
//! separates the bytes that survived from those that were only in the page cache: see [`lose_unsynced`].
//!
//! ```text
//! 0000000000000001.wal   segment: header, then records (length, CRC-32C, JSON)
//! 0000000000000002.wal   next segment, or a checkpoint that replaces all segments before it
//! synced                 segment and length up to which the log is durable
//! ```

mod log;
mod segment;
mod synced;
#[cfg(test)]
mod tests;

pub use log::WalError;
pub(crate) use log::{Log, Restored};
pub use synced::lose_unsynced;
