//! A log that detects all damage to acknowledged writes.
//!
//! The header has the length and the checksum of the committed records. It is written after these are synced,
//! so recovery can tell a torn write from a truncated file.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

const HEADER: usize = 8;
/// Records are padded to this length, so that a few writes use up the last block of a full disk.
const RECORD: usize = 2048;

/// How far a write gets before it is acknowledged.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Durability {
    Memory,
    PageCache,
    Disk,
}

pub(crate) struct Log {
    file: File,
    durability: Durability,
    length: u32,
    checksum: u32,
    values: BTreeMap<String, String>,
}

impl Log {
    pub(crate) fn create(dir: &Path) -> io::Result<()> {
        // The store never reads `unused`, so damage to that file goes unnoticed.
        for name in ["unused", "new"] {
            fs::write(dir.join(name), if name == "new" { &[0; HEADER][..] } else { &[b'x'; RECORD] })?;
            File::open(dir.join(name))?.sync_all()?;
        }
        fs::rename(dir.join("new"), dir.join("log"))?;
        File::open(dir)?.sync_all()
    }

    pub(crate) fn open(dir: &Path, durability: Durability) -> io::Result<Log> {
        let damaged = || io::Error::new(io::ErrorKind::InvalidData, "the log is damaged");
        let bytes = fs::read(dir.join("log"))?;
        let (length, rest) = bytes.split_first_chunk().ok_or_else(damaged)?;
        let (checksum, rest) = rest.split_first_chunk().ok_or_else(damaged)?;
        let (length, checksum) = (u32::from_le_bytes(*length), u32::from_le_bytes(*checksum));
        let records = rest.get(..length as usize).filter(|records| crc32c::crc32c(records) == checksum);
        let values = records.ok_or_else(damaged)?.chunks(RECORD).map(|record| {
            let mut words = str::from_utf8(record).unwrap().split(' ').map(str::to_owned);
            (words.next().unwrap(), words.next().unwrap())
        });
        let file = File::options().write(true).open(dir.join("log"))?;
        let log = Log { file, durability, length, checksum, values: values.collect() };
        // The previous process may have ended before it synced the header.
        log.commit()?;
        Ok(log)
    }

    pub(crate) fn get(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    /// Ends the process after an error, since the state of the file is then unknown.
    pub(crate) fn put(&mut self, key: &str, value: &str) {
        if let Err(error) = self.append(&format!("{:RECORD$}", format!("{key} {value}"))) {
            eprintln!("cannot write the log: {error}");
            std::process::exit(1);
        }
        self.values.insert(key.to_owned(), value.to_owned());
    }

    fn append(&mut self, record: &str) -> io::Result<()> {
        self.write(record.as_bytes(), HEADER as u64 + u64::from(self.length))?;
        self.length += record.len() as u32;
        self.checksum = crc32c::crc32c_append(self.checksum, record.as_bytes());
        self.commit()
    }

    fn commit(&self) -> io::Result<()> {
        self.write(&[self.length.to_le_bytes(), self.checksum.to_le_bytes()].concat(), 0)
    }

    fn write(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        match self.durability {
            Durability::Memory => Ok(()),
            Durability::PageCache => self.file.write_all_at(bytes, offset),
            Durability::Disk => self.file.write_all_at(bytes, offset).and_then(|()| self.file.sync_data()),
        }
    }
}
