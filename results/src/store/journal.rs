//! Files that grow by whole lines during a run.

use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, Read, Write};
use std::path::{Path, PathBuf};

use rashomon_core::format;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::redaction::write_redacted;
use super::{StoreError, migration};

/// Number of buffered bytes that triggers a write.
const BATCH: usize = 256 << 10;

/// Writes complete JSON lines.
///
/// After an error, such as a full disk, nothing more is written. So the file stays a readable prefix without
/// gaps.
#[derive(Debug)]
pub(crate) struct Journal<W: Write> {
    file: PathBuf,
    out: W,
    waiting: Vec<u8>,
    has_failed: bool,
}

impl Journal<File> {
    /// Creates a file and writes its first line.
    pub(crate) fn create(file: &Path, header: &str) -> Result<Journal<File>, StoreError> {
        let out = OpenOptions::new()
            .write(true)
            .create_new(true)
            .open(file)
            .map_err(StoreError::io(file, "creating"))?;
        Journal::new(file, out, header)
    }
}

impl<W: Write> Journal<W> {
    /// Writes a journal to `out`. Errors name `file`.
    pub(crate) fn new(file: &Path, out: W, header: &str) -> Result<Journal<W>, StoreError> {
        let mut waiting = Vec::with_capacity(BATCH + (4 << 10));
        waiting.extend_from_slice(header.as_bytes());
        waiting.push(b'\n');
        let mut journal = Journal { file: file.to_owned(), out, waiting, has_failed: false };
        journal.flush()?;
        Ok(journal)
    }

    /// Adds a line. It is written with its batch, or at the next flush.
    pub(crate) fn push(&mut self, line: &impl Serialize) -> Result<(), StoreError> {
        serde_json::to_writer(&mut self.waiting, line)
            .map_err(|error| StoreError::json(&self.file, 1, &error))?;
        self.waiting.push(b'\n');
        if self.waiting.len() >= BATCH { self.flush() } else { Ok(()) }
    }

    /// Writes everything that was added.
    pub(crate) fn flush(&mut self) -> Result<(), StoreError> {
        let outcome = if self.has_failed {
            Err(io::Error::other("not tried again after an earlier error"))
        } else {
            write_redacted(&mut self.out, &self.waiting).and_then(|()| self.out.flush())
        };
        self.waiting.clear();
        outcome.map_err(|source| {
            self.has_failed = true;
            StoreError::io(&self.file, "writing")(source)
        })
    }
}

impl<W: Write> Drop for Journal<W> {
    fn drop(&mut self) {
        if !self.has_failed {
            // Callers that need to know about errors have flushed before.
            let _ = self.flush();
        }
    }
}

/// Passes each entry of a journal to `visit`, in its current form. `kind` is the name in its header, and
/// errors name `file`. Returns whether the last line is incomplete, as a killed run may leave it.
pub(crate) fn read<T: DeserializeOwned>(
    file: &Path,
    source: impl BufRead,
    kind: &str,
    longest_line: u64,
    mut visit: impl FnMut(T),
) -> Result<bool, StoreError> {
    read_lines(file, source, kind, longest_line, |line| serde_json::from_slice(line).map(&mut visit))
}

/// Like [`read`], for a caller that parses the lines itself.
pub(crate) fn read_lines(
    file: &Path,
    mut source: impl BufRead,
    kind: &str,
    longest_line: u64,
    mut visit: impl FnMut(&[u8]) -> serde_json::Result<()>,
) -> Result<bool, StoreError> {
    let mut line = Vec::new();
    let mut version = format::VERSION;
    for number in 1.. {
        line.clear();
        let length = Read::take(&mut source, longest_line)
            .read_until(b'\n', &mut line)
            .map_err(StoreError::io(file, "reading"))?;
        if length == 0 && number == 1 {
            let reason = format!("the file is empty; a {kind} begins with its header");
            return Err(StoreError::malformed(file, 1, reason));
        }
        if length == 0 {
            break;
        }
        if line.pop_if(|byte| *byte == b'\n').is_none() {
            if length as u64 == longest_line {
                let reason = format!("a line of more than {longest_line} bytes");
                return Err(StoreError::malformed(file, number, reason));
            }
            return Ok(true);
        }
        if number == 1 {
            version = read_header(&line, kind).map_err(|reason| StoreError::malformed(file, 1, reason))?;
        } else if !line.iter().all(u8::is_ascii_whitespace) {
            migration::upgrade(file, kind, version, &line)
                .and_then(|current| visit(current.as_ref().map_or(&line, String::as_bytes)))
                .map_err(|error| StoreError::json(file, number, &error))?;
        }
    }
    Ok(false)
}

/// The version in the first line of a journal.
fn read_header(line: &[u8], kind: &str) -> Result<u64, String> {
    #[derive(Deserialize)]
    struct Header {
        rashomon: String,
        version: u64,
    }
    let Header { rashomon, version } = serde_json::from_slice(line)
        .map_err(|_| format!("not the header of a {kind}, which reads {}", format::header(kind)))?;
    if rashomon != kind {
        return Err(format!("this is a `{rashomon}` file, not a {kind}"));
    }
    format::check_version(kind, version).map(|()| version)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A disk with a capacity of `room` bytes.
    struct Disk<'a> {
        content: &'a mut Vec<u8>,
        room: usize,
    }

    impl Write for Disk<'_> {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let taken = bytes.len().min(self.room - self.content.len());
            if taken == 0 && !bytes.is_empty() {
                return Err(io::Error::from(io::ErrorKind::StorageFull));
            }
            self.content.extend_from_slice(&bytes[..taken]);
            Ok(taken)
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn a_full_disk_is_said_and_nothing_follows_the_gap() {
        let mut content = Vec::new();
        let mut journal =
            Journal::new(Path::new("x.jsonl"), Disk { content: &mut content, room: 10 }, "head").unwrap();
        journal.push(&1234).unwrap();
        journal.push(&5678).unwrap();
        let error = journal.flush().unwrap_err().to_string();
        assert!(error.starts_with("x.jsonl: writing: "), "{error}");
        journal.out.room = 1000;
        journal.push(&9).unwrap();
        assert!(journal.flush().is_err());
        drop(journal);
        assert_eq!(String::from_utf8(content).unwrap(), "head\n1234\n");
    }

    #[test]
    fn what_waits_is_written_when_it_is_dropped() {
        let mut content = Vec::new();
        let mut journal = Journal::new(Path::new("x.jsonl"), &mut content, "head").unwrap();
        journal.push(&1).unwrap();
        drop(journal);
        assert_eq!(content, b"head\n1\n");
    }
}
