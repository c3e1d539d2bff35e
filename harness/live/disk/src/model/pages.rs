//! Immutable pages of file data. The data is in a file on the host, and only page numbers are in memory.

use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Page size in bytes.
pub(crate) const PAGE: u64 = 4096;
/// Disk size in pages. It bounds the memory for page numbers.
pub(crate) const CAPACITY: u64 = (8 << 30) / PAGE;

/// One version of a page of a file. Dropping the last reference frees its space.
pub(super) type Page = Arc<Slot>;

pub(super) struct Slot {
    number: u64,
    free: Arc<FreeList>,
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.free.lock().push(self.number);
    }
}

#[derive(Default)]
struct FreeList(Mutex<Vec<u64>>);

impl FreeList {
    fn lock(&self) -> MutexGuard<'_, Vec<u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct Pages {
    store: Box<dyn FileExt + Send>,
    length: u64,
    free: Arc<FreeList>,
}

impl Pages {
    pub(super) fn new(store: Box<dyn FileExt + Send>) -> Pages {
        Pages { store, length: 0, free: Arc::default() }
    }

    pub(super) fn used(&self) -> u64 {
        self.length - self.free.lock().len() as u64
    }

    /// Reads a part of a page into a buffer of zeros. `None` is a hole.
    pub(super) fn read(&self, page: Option<&Page>, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let Some(page) = page else { return Ok(()) };
        self.store.read_exact_at(buffer, page.number * PAGE + offset).map_err(|error| failed(&error))
    }

    /// Returns a copy of a page in which `bytes` are at `offset`.
    pub(super) fn patch(&mut self, page: Option<&Page>, offset: u64, bytes: &[u8]) -> io::Result<Page> {
        let mut buffer = [0; PAGE as usize];
        if bytes.len() < buffer.len() {
            self.read(page, 0, &mut buffer)?;
        }
        buffer[offset as usize..][..bytes.len()].copy_from_slice(bytes);
        let number = self.free.lock().pop().unwrap_or(self.length);
        if number == CAPACITY {
            return Err(super::unsupported(&format!("more than {} GiB of data", (CAPACITY * PAGE) >> 30)));
        }
        self.length = self.length.max(number + 1);
        let page = Arc::new(Slot { number, free: Arc::clone(&self.free) });
        self.store.write_all_at(&buffer, number * PAGE).map_err(|error| failed(&error))?;
        Ok(page)
    }
}

/// Wraps an error of the host's disk without its `errno`, so that it counts as a failure of the harness and
/// not as a result for the program.
fn failed(error: &io::Error) -> io::Error {
    io::Error::other(format!("the host's disk failed: {error}"))
}
