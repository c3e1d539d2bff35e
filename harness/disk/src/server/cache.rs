//! Keeps the kernel's page cache equal to the model.
//!
//! The kernel copies a write into its cache before it sends the write. Recent versions keep that copy even if
//! the write fails. A process could then read and sync data that the model never had.
//!
//! Evicting a page waits for the page's lock, which an unanswered request may hold. A server that is killed
//! during that wait hangs forever. So the server evicts only pages that no request can have locked.
//! Besides, each `open` empties the cache of its file: the server never sees a write whose process is killed
//! while the request is still in the kernel's queue.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::mpsc::channel;
use std::time::Duration;

use fuser::{Errno, INodeNo};

use super::session::Session;
use crate::model::{InodeId, PAGE};

/// Linux before 5.12 locks all pages of a write until the reply, and then drops them by itself.
const EVICTION_TIMEOUT: Duration = Duration::from_millis(200);

/// What the page cache of a mount may contain.
#[derive(Default)]
pub(super) struct Cache {
    /// The end of the last page that the kernel has read, for each file.
    read_until: BTreeMap<InodeId, u64>,
}

impl Cache {
    pub(super) fn add_read(&mut self, id: InodeId, end: u64) {
        let until = self.read_until.entry(id).or_default();
        *until = end.next_multiple_of(PAGE).max(*until);
    }

    pub(super) fn forget(&mut self, id: InodeId) {
        self.read_until.remove(&id);
    }
}

impl Session {
    /// The number of bytes of a write that the disk accepts; an error if there are none.
    ///
    /// Even a full disk accepts a write if the refused part could not be evicted. That happens only in a
    /// sparse file.
    pub(super) fn room(&self, id: InodeId, range: Range<u64>) -> Result<u64, Errno> {
        let read_until = self.mount().cache.read_until.get(&id).copied().unwrap_or(0);
        let mut refused = range.end..range.end;
        let room = self.with(|model| {
            refused.start = range.start + model.room(id, range.clone())?;
            let contents = &model.inode(id)?.contents;
            let may_be_cached = refused.start < read_until.min(contents.size().next_multiple_of(PAGE));
            if refused.is_empty() || may_be_cached || contents.has_pages(&refused) {
                refused.start = range.end;
                return Ok(range.end - range.start);
            }
            let error = model.no_space();
            if refused.start == range.start { Err(error) } else { Ok(refused.start - range.start) }
        });
        // The kernel keeps only the pages that the write has filled. It has locked any other.
        let filled = refused.start.next_multiple_of(PAGE)..refused.end / PAGE * PAGE;
        if !filled.is_empty() {
            self.evict(id, filled);
        }
        room
    }

    fn evict(&self, id: InodeId, range: Range<u64>) {
        let (running, done) = channel::<()>();
        self.in_background(move |session| {
            let (start, length) = (range.start.cast_signed(), (range.end - range.start).cast_signed());
            // An error means that the file or the mount is gone.
            let _ = session.notifier.wait().inval_inode(INodeNo(id), start, length);
            drop(running);
        });
        let _ = done.recv_timeout(EVICTION_TIMEOUT);
    }
}
