//! A file store: text files with atomic transactions, which other nodes use over the network.
//!
//! Each node has [`Files`]: its own durable files, and its calls to those of other nodes. So the same code is
//! the shared store of a cluster, and the local disk from which a worker serves its output. A path that ends
//! with `/` is a folder.
//!
//! A call is repeated until it is answered, and a transaction takes effect at most once. Calls in flight have
//! no order among each other, and one may take effect after its caller has died. A [`Guard`] fences such
//! calls. A [`Candidate`] for master relies on that.

mod calls;
mod disk;
mod election;

#[cfg(test)]
mod tests;

pub use calls::{Answer, FileMessage, Files, UsesFiles};
pub use disk::{Change, Disk, FileRecord, Guard, from_lines, to_line};
pub use election::{Candidate, ElectionCall};
