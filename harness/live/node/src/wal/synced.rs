//! How much of a log is durable, and what a power failure does to the rest.
//!
//! A node records in a file next to its log how much of the log is synced. The fault `power-off` kills the
//! node, and then removes or damages the unsynced part. This needs no privileges.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rand::{Rng as _, RngExt};
use rashomon_core::Rng;

use super::segment;

const NAME: &str = "synced";
const MAGIC: &[u8; 7] = b"RSHMNOT";
const VERSION: u8 = 1;
const SIZE: usize = 8 + 8 + 8 + 4;

/// The end of the durable part of a log: all earlier segments, and `length` bytes of `segment`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SyncedEnd {
    /// The segment.
    pub(super) segment: u64,
    /// Its durable bytes.
    pub(super) length: u64,
}

impl SyncedEnd {
    /// Reads the `synced` file of a log. `None` if it was never written, an error text if it is damaged.
    pub(super) fn read(dir: &Path) -> io::Result<Result<Option<SyncedEnd>, String>> {
        let bytes = match std::fs::read(dir.join(NAME)) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Ok(None)),
            Err(error) => return Err(error),
        };
        // The file is empty if the process was killed between creating and writing it.
        Ok(if bytes.is_empty() { Ok(None) } else { SyncedEnd::decode(&bytes).map(Some) })
    }

    fn encode(self) -> [u8; SIZE] {
        let mut bytes = [0; SIZE];
        bytes[..7].copy_from_slice(MAGIC);
        bytes[7] = VERSION;
        bytes[8..16].copy_from_slice(&self.segment.to_be_bytes());
        bytes[16..24].copy_from_slice(&self.length.to_be_bytes());
        let checksum = crc32c::crc32c(&bytes[..24]);
        bytes[24..].copy_from_slice(&checksum.to_be_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Result<SyncedEnd, String> {
        let bytes: &[u8; SIZE] =
            bytes.try_into().map_err(|_| format!("it has {} bytes instead of {SIZE}", bytes.len()))?;
        let number =
            |at: usize| u64::from_be_bytes(bytes[at..at + 8].try_into().expect("the slice has eight bytes"));
        if crc32c::crc32c(&bytes[..24]).to_be_bytes() != bytes[24..] {
            return Err("its checksum does not match".to_owned());
        }
        if &bytes[..7] != MAGIC {
            return Err("it does not begin like such a file".to_owned());
        }
        if bytes[7] != VERSION {
            return Err(format!("its version {} is unknown", bytes[7]));
        }
        Ok(SyncedEnd { segment: number(8), length: number(16) })
    }
}

/// The file `synced`, open for writing.
#[derive(Debug)]
pub(super) struct SyncedFile(File);

impl SyncedFile {
    /// Opens or creates the file.
    pub(super) fn open(dir: &Path) -> io::Result<SyncedFile> {
        let file = OpenOptions::new().write(true).create(true).truncate(false).open(dir.join(NAME))?;
        Ok(SyncedFile(file))
    }

    /// Replaces the content, in one write and in place.
    pub(super) fn write(&self, end: SyncedEnd) -> io::Result<()> {
        self.0.write_all_at(&end.encode(), 0)
    }
}

/// Simulates a power failure: loses or damages the part of the log in `dir` that was not synced. Returns the
/// lost bytes.
///
/// The process must be dead. The operating system writes its page cache to the disk in any order. So the rest
/// of the last synced segment may be missing, end anywhere, or contain random bytes from anywhere on. A later
/// segment either exists as a whole or not at all. The synced part never changes.
pub fn lose_unsynced(dir: &Path, rng: &mut Rng) -> io::Result<u64> {
    let (numbers, unfinished) = match segment::list(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
        listed => listed?,
    };
    // Without the file, nothing was ever synced. If it is damaged, the node reports that at its next start.
    let Ok(Some(synced)) = SyncedEnd::read(dir)? else { return Ok(0) };
    let mut lost = 0;
    let later = numbers.into_iter().filter(|number| *number > synced.segment);
    for path in unfinished.into_iter().chain(later.map(|number| segment::path(dir, number))) {
        if rng.random_bool(0.5) {
            lost += std::fs::metadata(&path)?.len();
            std::fs::remove_file(&path)?;
        }
    }
    let path = segment::path(dir, synced.segment);
    let length = std::fs::metadata(&path)?.len();
    if length <= synced.length {
        return Ok(lost);
    }
    let file = File::options().write(true).open(&path)?;
    let kept = match rng.random_range(0..4) {
        0 | 1 => synced.length,
        _ => rng.random_range(synced.length..length),
    };
    if rng.random_range(0..4) == 0 {
        let mut garbage = vec![0; (length - kept) as usize];
        rng.fill_bytes(&mut garbage);
        file.write_all_at(&garbage, kept)?;
    } else {
        file.set_len(kept)?;
    }
    Ok(lost + (length - kept))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_is_read_as_written_and_damage_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(SyncedEnd::read(dir.path()).unwrap(), Ok(None));
        let file = SyncedFile::open(dir.path()).unwrap();
        assert_eq!(SyncedEnd::read(dir.path()).unwrap(), Ok(None), "created, but not yet written");
        let end = SyncedEnd { segment: 3, length: 0x0102_0304_0506 };
        file.write(SyncedEnd { segment: 9, length: 9 }).unwrap();
        file.write(end).unwrap();
        assert_eq!(SyncedEnd::read(dir.path()).unwrap(), Ok(Some(end)));
        for bit in 0..SIZE * 8 {
            let mut bytes = end.encode();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(SyncedEnd::decode(&bytes).is_err(), "bit {bit}");
        }
        assert!(SyncedEnd::decode(&end.encode()[1..]).is_err());
    }
}
