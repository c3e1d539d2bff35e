//! A snapshot of a disk's files, which the harness can read while the program keeps writing.
//!
//! Pages are immutable, so a snapshot only holds references to them. The server sends the entries as one line
//! of JSON, and then the bytes of all their extents.

use std::ffi::OsString;
use std::io::{self, BufRead, BufReader, Read};
use std::ops::Range;
use std::os::unix::net::UnixStream;

use serde::{Deserialize, Serialize};

/// A file, folder or link.
#[derive(Debug, Serialize, Deserialize)]
pub struct Entry {
    /// The path below the root of the disk, whose own path is empty.
    pub path: OsString,
    /// The kind and the permissions, as in `stat`.
    pub mode: u32,
    /// The size of a file in bytes.
    pub size: u64,
    /// The parts of a file that are not holes, in order.
    pub extents: Vec<Range<u64>>,
    /// The target of a symbolic link.
    pub target: OsString,
}

/// The result of [`Control::snapshot`](crate::Control::snapshot). Dropping it frees its pages.
#[derive(Debug)]
pub struct Snapshot(pub(crate) UnixStream);

impl Snapshot {
    /// Returns the entries, parents first, and the bytes of their extents in the same order.
    pub fn open(self) -> io::Result<(Vec<Entry>, impl Read)> {
        let mut stream = BufReader::with_capacity(BUFFER, self.0);
        let mut line = String::new();
        stream.read_line(&mut line)?;
        Ok((serde_json::from_str(&line)?, stream))
    }
}

/// Buffer size in bytes, at both ends of the stream.
pub(crate) const BUFFER: usize = 128 * 1024;
