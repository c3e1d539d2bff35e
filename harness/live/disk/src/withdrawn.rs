//! Finds the writes that are in the kernel's cache, but never reached the server.
//!
//! The kernel withdraws a queued request when its process dies, and may keep the written page as a clean one.
//! On a shared disk, other processes can then read and sync that page. The server cannot see the cache, so
//! the harness compares the two before a power failure.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

use rashomon_linux::below::{open_below, walk};
use rustix::fs::OFlags;

use crate::model::PAGE;

/// The number of bytes that are read at once.
const CHUNK: u64 = 32 * PAGE;
/// How many bytes of a sparse file are compared beyond its allocated size. Its length can be terabytes.
const MAX_HOLES: u64 = 16 << 20;

/// Makes each cached page durable that differs from the server's. A real disk may do that to any page,
/// whether it was synced or not. No process may use the disk any more.
pub fn keep_withdrawn_writes(root: &Path) -> io::Result<()> {
    let folder = File::open(root)?;
    for found in walk(&folder) {
        let found = found?;
        if found.kind.is_file() {
            keep_pages(&folder, &found.path)?;
        }
    }
    Ok(())
}

fn keep_pages(folder: &File, path: &Path) -> io::Result<()> {
    let cache = open_below(folder, path, OFlags::RDONLY)?;
    let server = open_below(folder, path, OFlags::RDWR | OFlags::DIRECT | OFlags::DSYNC)?;
    let metadata = cache.metadata()?;
    let end = metadata.len().min(metadata.blocks() * 512 + MAX_HOLES);
    for start in (0..end).step_by(CHUNK as usize) {
        let read = |file: &File| {
            let mut bytes = vec![0; CHUNK.min(end - start) as usize];
            file.read_exact_at(&mut bytes, start).map(|()| bytes)
        };
        let (cached, stored) = (read(&cache)?, read(&server)?);
        let pages = cached.chunks(PAGE as usize).zip(stored.chunks(PAGE as usize));
        for (index, (cached, stored)) in (0..).zip(pages) {
            if cached != stored {
                server.write_all_at(cached, start + index * PAGE)?;
            }
        }
    }
    Ok(())
}
