//! A file store: text files with atomic transactions, which other nodes use over the network.
//!
//! Each node has [`Files`]: its own durable files, and its calls to those of other nodes. So the same code is
//! the shared store of a cluster, and the local disk from which a worker serves its output. A path that ends
//! with `/` is a folder.
//!
//! A call is repeated until it is answered, and a transaction takes effect at most once. Concurrent calls can
//! take effect in any order, even after their caller has died. To make such a late transaction fail, give it
//! a [`Guard`], a condition on the content of a file. A [`Candidate`] uses guards to keep a replaced master
//! from writing.

mod calls;
mod disk;
mod election;

#[cfg(test)]
mod tests;

pub use calls::{Answer, FileMessage, Files, UsesFiles};
pub use disk::{Change, Disk, FileRecord, Guard, from_lines, to_line};
pub use election::{Candidate, ElectionCall};
