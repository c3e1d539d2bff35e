//! The log: opening, appending, syncing and checkpoints.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use thiserror::Error;

use super::segment::{self, HEADER, Role};
use super::synced::{SyncedEnd, SyncedFile};

/// The segment size at which the log starts a new segment.
const MAX_SEGMENT: u64 = 4 * 1024 * 1024;

/// Why a log cannot be used. Each of these ends the node.
#[derive(Debug, Error)]
pub enum WalError {
    /// A file operation failed.
    #[error("log {path}: {source}")]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The error.
        source: io::Error,
    },
    /// The synced part of the log is damaged.
    #[error("log {path} is corrupt at byte {offset}, which had been synced: {reason}")]
    Corrupt {
        /// The segment.
        path: PathBuf,
        /// Where the damage begins.
        offset: u64,
        /// What is wrong.
        reason: String,
    },
    /// The file that says how much was synced is missing or damaged.
    #[error("the file `synced` of log {path} cannot be used: {reason}")]
    Synced {
        /// The folder.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
}

/// The contents of a log when it was opened.
#[derive(Debug, Default)]
pub(crate) struct Restored {
    /// The payloads of its records, in order.
    pub(crate) records: Vec<Vec<u8>>,
    /// The size of the damaged end that was dropped.
    pub dropped: u64,
}

/// A log that is open for writing.
#[derive(Debug)]
pub(crate) struct Log {
    dir: PathBuf,
    folder: File,
    synced: SyncedFile,
    /// The current segment.
    file: File,
    number: u64,
    /// The size of the current segment, without `buffer`.
    length: u64,
    /// Records that were appended and not yet written.
    buffer: Vec<u8>,
    limit: u64,
}

/// Adds the path to a file error.
fn at(path: &Path) -> impl FnOnce(io::Error) -> WalError + '_ {
    |source| WalError::Io { path: path.to_owned(), source }
}

impl Log {
    /// Opens the log in `dir`, or creates one.
    ///
    /// A damaged end is dropped. The rest is synced, so that every returned record is durable.
    pub(crate) fn open(dir: &Path) -> Result<(Log, Restored), WalError> {
        Log::open_with_limit(dir, MAX_SEGMENT)
    }

    /// Like `open`, with a custom segment size limit.
    pub(super) fn open_with_limit(dir: &Path, limit: u64) -> Result<(Log, Restored), WalError> {
        std::fs::create_dir_all(dir).map_err(at(dir))?;
        let folder = File::open(dir).map_err(at(dir))?;
        let synced = SyncedEnd::read(dir).map_err(at(dir))?;
        let unusable = |reason: String| WalError::Synced { path: dir.to_owned(), reason };
        let synced = synced.map_err(unusable)?;
        let (numbers, unfinished) = segment::list(dir).map_err(at(dir))?;
        for path in &unfinished {
            std::fs::remove_file(path).map_err(at(path))?;
        }
        let synced = match (synced, numbers.as_slice()) {
            (None, []) => {
                create(dir, &folder, 1, &segment::header(1, Role::Replaces), &mut || {})?;
                SyncedEnd { segment: 1, length: 0 }
            }
            // The process was killed after it created the first segment and before it wrote `synced`.
            (None, [1]) => SyncedEnd { segment: 1, length: 0 },
            (None, _) => return Err(unusable("it is missing".to_owned())),
            (Some(end), numbers) if numbers.contains(&end.segment) => end,
            (Some(end), _) => {
                return Err(unusable(format!("it names segment {}, which is missing", end.segment)));
            }
        };
        let (last, restored) = restore(dir, &folder, synced)?;
        let path = segment::path(dir, last);
        let file = File::options().append(true).open(&path).map_err(at(&path))?;
        file.sync_all().map_err(at(&path))?;
        folder.sync_all().map_err(at(dir))?;
        let length = file.metadata().map_err(at(&path))?.len();
        let synced = SyncedFile::open(dir).map_err(at(dir))?;
        synced.write(SyncedEnd { segment: last, length }).map_err(at(dir))?;
        let log = Log {
            dir: dir.to_owned(),
            folder,
            synced,
            file,
            number: last,
            length,
            buffer: Vec::new(),
            limit,
        };
        Ok((log, restored))
    }

    /// Appends a record. [`write`](Log::write) gives it to the operating system, and [`sync`](Log::sync)
    /// makes it durable.
    pub(crate) fn append(&mut self, payload: &[u8]) {
        segment::push_record(&mut self.buffer, payload);
    }

    /// Gives the appended records to the operating system.
    pub(crate) fn write(&mut self) -> Result<(), WalError> {
        let path = segment::path(&self.dir, self.number);
        self.file.write_all(&self.buffer).map_err(at(&path))?;
        self.length += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    /// Makes all records durable and updates the `synced` file. `before` runs just before the sync.
    pub(crate) fn sync(&mut self, before: &mut dyn FnMut()) -> Result<(), WalError> {
        self.write()?;
        before();
        self.file.sync_data().map_err(at(&segment::path(&self.dir, self.number)))?;
        self.record_synced()?;
        if self.length > self.limit {
            let next = self.number + 1;
            self.continue_in(next, &segment::header(next, Role::Continues), &mut || {})?;
        }
        Ok(())
    }

    /// Replaces the whole log by these records and makes them durable. `before` runs just before the sync.
    pub(crate) fn checkpoint(
        &mut self,
        payloads: &[Vec<u8>],
        before: &mut dyn FnMut(),
    ) -> Result<(), WalError> {
        // Records that were not written yet are replaced as well.
        self.buffer.clear();
        let next = self.number + 1;
        let mut content = segment::header(next, Role::Replaces);
        for payload in payloads {
            segment::push_record(&mut content, payload);
        }
        self.continue_in(next, &content, before)?;
        delete_before(&self.dir, next)
    }

    /// Creates the segment `number` with this content, and makes it the segment that records are appended to.
    fn continue_in(&mut self, number: u64, content: &[u8], before: &mut dyn FnMut()) -> Result<(), WalError> {
        create(&self.dir, &self.folder, number, content, before)?;
        let path = segment::path(&self.dir, number);
        self.file = File::options().append(true).open(&path).map_err(at(&path))?;
        self.number = number;
        self.length = content.len() as u64;
        self.record_synced()
    }

    fn record_synced(&self) -> Result<(), WalError> {
        self.synced.write(SyncedEnd { segment: self.number, length: self.length }).map_err(at(&self.dir))
    }
}

/// Creates a segment atomically.
fn create(
    dir: &Path,
    folder: &File,
    number: u64,
    content: &[u8],
    before: &mut dyn FnMut(),
) -> Result<(), WalError> {
    let path = segment::path(dir, number);
    let unfinished = path.with_extension("tmp");
    let mut file = File::create(&unfinished).map_err(at(&unfinished))?;
    file.write_all(content).map_err(at(&unfinished))?;
    before();
    file.sync_all().map_err(at(&unfinished))?;
    std::fs::rename(&unfinished, &path).map_err(at(&path))?;
    folder.sync_all().map_err(at(dir))
}

/// Deletes the segments before `number`.
fn delete_before(dir: &Path, number: u64) -> Result<(), WalError> {
    let (numbers, _) = segment::list(dir).map_err(at(dir))?;
    for old in numbers.into_iter().filter(|old| *old < number) {
        let path = segment::path(dir, old);
        std::fs::remove_file(&path).map_err(at(&path))?;
    }
    Ok(())
}

/// Reads the segments and drops a damaged end that was not synced. Returns the number of the last segment.
fn restore(dir: &Path, folder: &File, synced: SyncedEnd) -> Result<(u64, Restored), WalError> {
    let (numbers, _) = segment::list(dir).map_err(at(dir))?;
    let mut restored = Restored::default();
    let mut last = synced.segment;
    let mut expected = None;
    // Whether a segment after the synced part was dropped. Then all later ones are dropped too.
    let mut dropping = false;
    for number in numbers {
        let path = segment::path(dir, number);
        let corrupt = |offset: usize, reason: String| WalError::Corrupt {
            path: path.clone(),
            offset: offset as u64,
            reason,
        };
        let bytes = std::fs::read(&path).map_err(at(&path))?;
        let synced_bytes = match number.cmp(&synced.segment) {
            std::cmp::Ordering::Less => bytes.len(),
            std::cmp::Ordering::Equal => synced.length as usize,
            std::cmp::Ordering::Greater => 0,
        };
        if bytes.len() < synced_bytes {
            return Err(corrupt(bytes.len(), format!("{synced_bytes} bytes had been synced")));
        }
        let role = segment::read_header(&bytes, number);
        let whole = role.as_ref().is_ok_and(|_| first_damage(&bytes).is_none());
        if number > synced.segment && (dropping || !whole) {
            // A segment is synced before it is renamed to its final name, so only a power failure can have
            // damaged it. Dropping it is safe, because the node has sent nothing that depends on its records.
            dropping = true;
            restored.dropped += bytes.len() as u64;
            std::fs::remove_file(&path).map_err(at(&path))?;
            continue;
        }
        let role = role.map_err(|reason| corrupt(0, reason))?;
        match role {
            Role::Replaces => restored.records.clear(),
            Role::Continues if expected == Some(number) => {}
            Role::Continues => return Err(corrupt(0, "the segment before it is missing".to_owned())),
        }
        expected = Some(number + 1);
        last = number;
        let mut offset = HEADER;
        while let Some(next) = segment::record(&bytes, offset) {
            match next {
                Ok((payload, end)) if end <= synced_bytes || offset >= synced_bytes => {
                    restored.records.push(payload.to_owned());
                    offset = end;
                }
                Ok(_) => return Err(corrupt(offset, format!("a record crosses the end at {synced_bytes}"))),
                Err(reason) if offset < synced_bytes => return Err(corrupt(offset, reason)),
                Err(_) => break,
            }
        }
        if offset < bytes.len() {
            restored.dropped += (bytes.len() - offset) as u64;
            let file = File::options().write(true).open(&path).map_err(at(&path))?;
            file.set_len(offset as u64).map_err(at(&path))?;
            file.sync_all().map_err(at(&path))?;
        }
    }
    folder.sync_all().map_err(at(dir))?;
    Ok((last, restored))
}

/// The offset of the first damaged record.
fn first_damage(bytes: &[u8]) -> Option<usize> {
    let mut offset = HEADER;
    while let Some(next) = segment::record(bytes, offset) {
        match next {
            Ok((_, end)) => offset = end,
            Err(_) => return Some(offset),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_an_error_and_nothing_counts_as_synced() {
        let dir = tempfile::tempdir().unwrap();
        let (mut log, _) = Log::open(dir.path()).unwrap();
        let before = SyncedEnd::read(dir.path()).unwrap();
        log.file = File::options().write(true).open("/dev/full").unwrap();
        log.append(b"1");
        let error = log.sync(&mut || {}).unwrap_err();
        assert!(error.to_string().contains("No space left"), "{error}");
        assert_eq!(SyncedEnd::read(dir.path()).unwrap(), before);
    }
}
