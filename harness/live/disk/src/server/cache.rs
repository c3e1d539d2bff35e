//! Keeps the kernel's page cache consistent with the model.
//!
//! The kernel copies a write into its cache before it sends the write to the server. Recent kernels keep that
//! copy even if the write fails. A process could then read and sync data that the model never had, so the
//! server evicts such pages.
//!
//! Evicting a page waits for the page's lock, which an unanswered request may hold. A server that is killed
//! during that wait hangs forever. So the server evicts only pages that no request can have locked.
//!
//! Each `open` also empties the cache of its file. That covers writes that the server never sees, because
//! their process was killed while the request was still in the kernel's queue.
//!
//! A shared disk keeps its cache instead. If one process emptied it while another wrote, a read could
//! overtake the write and cache the old data. So the harness stops a user before it kills that user, which
//! lets all its requests reach the server. For a process that dies in another way, see `withdrawn`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::mpsc::channel;
use std::time::Duration;

use fuser::{Errno, FopenFlags, INodeNo};

use super::session::Session;
use crate::model::{InodeId, PAGE};

/// How long to wait for an eviction. Before Linux 5.12 it cannot finish, since all pages of a write stay
/// locked until the reply. Those kernels drop the pages by themselves.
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
    pub(super) fn open_flags(&self) -> FopenFlags {
        if self.shared.lock().users.is_shared { FopenFlags::FOPEN_KEEP_CACHE } else { FopenFlags::empty() }
    }

    /// Whether other users may see a write to this file in the cache, even if the server refuses it.
    pub(super) fn may_be_seen(&self, id: InodeId) -> Result<bool, Errno> {
        let state = self.state()?;
        Ok(state.users.is_shared && state.model.inode(id)?.contents.size() > 0)
    }

    /// How many bytes of a write fit on the disk. Returns an error if no byte fits.
    ///
    /// Even a full disk accepts a write if the refused part could not be evicted from the page cache. That
    /// happens only in a sparse file.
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
        // Evict only the pages that the write fills completely. The kernel does not keep partly written
        // pages, and holds their locks.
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
