//! The persistence model: files and folders, and what a power failure may do to them.
//!
//! Every operation takes effect at once, and is also recorded as a list of atomic changes. A sync applies
//! some of these changes to a second, durable state. A power failure applies a random selection of the
//! remaining changes, and continues from the durable state. The caller provides the time, the randomness and
//! the storage for pages.
//!
//! An error with an `errno` is an ordinary result, which is passed on to the program. Any other error means
//! that the simulated disk itself has failed.

mod pages;

mod contents;
mod names;
mod tree;

mod journal;
mod loss;
mod snapshot;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::time::SystemTime;

use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use contents::Contents;
use journal::Journal;
pub(crate) use journal::Scope;
pub(crate) use loss::Outcome;
pub(crate) use names::Name;
use names::{Entries, Names};
use pages::Pages;
pub(crate) use pages::{CAPACITY, PAGE};
pub use tree::LAYERS;
pub(crate) use tree::{MAX_INODES, MAX_NAME};

pub(crate) type InodeId = u64;
pub(crate) const ROOT: InodeId = 1;

/// The position of a change among all changes of the disk.
pub(crate) type Tick = u64;

/// What a power failure may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Rules {
    /// What a file system with one ordered journal may do, such as ext4 or XFS.
    Default,
    /// What POSIX allows.
    Strict,
}

impl Rules {
    /// The size of an atomic write in bytes.
    fn block(self) -> u64 {
        match self {
            Rules::Default => PAGE,
            Rules::Strict => 512,
        }
    }
}

struct Clock(Tick);

impl Clock {
    fn advance(&mut self) -> Tick {
        self.0 += 1;
        self.0 - 1
    }
}

/// The properties of an inode that no power failure changes.
#[derive(Default)]
pub(crate) struct Attributes {
    /// The kind and the permissions, as in `stat`.
    pub(crate) mode: u32,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    /// The target of a symbolic link.
    pub(crate) target: OsString,
    pub(crate) extended: BTreeMap<OsString, Vec<u8>>,
}

pub(crate) struct Inode {
    pub(crate) attributes: Attributes,
    pub(crate) accessed: SystemTime,
    pub(crate) modified: SystemTime,
    pub(crate) changed: SystemTime,
    pub(crate) contents: Contents,
    /// The kernel's references, which keep a deleted file while it is open.
    pub(crate) references: u64,
    names: Vec<Name>,
    subfolders: u32,
    /// The transactions of the journal that created the inode, and that last changed it.
    created_in: u64,
    changed_in: u64,
}

impl Inode {
    fn new(attributes: Attributes, now: SystemTime, transaction: u64) -> Inode {
        Inode {
            attributes,
            accessed: now,
            modified: now,
            changed: now,
            contents: Contents::default(),
            references: 0,
            names: Vec::new(),
            subfolders: 0,
            created_in: transaction,
            changed_in: transaction,
        }
    }

    pub(crate) fn is_folder(&self) -> bool {
        self.attributes.mode & libc::S_IFMT == libc::S_IFDIR
    }

    pub(crate) fn links(&self) -> u32 {
        if self.is_folder() { 2 + self.subfolders } else { self.names.len() as u32 }
    }
}

pub(crate) fn unsupported(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, format!("{what} is not supported"))
}

pub(crate) struct Model {
    /// The time of the current operation.
    pub(crate) now: SystemTime,
    /// Whether the next power failure keeps nothing that was not synced.
    pub(crate) has_failed_sync: bool,
    rules: Rules,
    inodes: BTreeMap<InodeId, Inode>,
    last_inode: InodeId,
    entries: Entries,
    names: Names,
    pages: Pages,
    clock: Clock,
    journal: Journal,
    /// The number of pages that are left, while a fault limits the space.
    space: Option<u64>,
    has_refused: bool,
}

impl Model {
    pub(crate) fn new(
        rules: Rules,
        store: Box<dyn FileExt + Send>,
        root: Attributes,
        now: SystemTime,
    ) -> Model {
        Model {
            now,
            has_failed_sync: false,
            rules,
            inodes: BTreeMap::from([(ROOT, Inode::new(root, now, 0))]),
            last_inode: ROOT,
            entries: Entries::new(),
            names: Names::default(),
            pages: Pages::new(store),
            clock: Clock(0),
            journal: Journal::default(),
            space: None,
            has_refused: false,
        }
    }

    pub(crate) fn inode(&self, id: InodeId) -> io::Result<&Inode> {
        Ok(self.inodes.get(&id).ok_or(Errno::STALE)?)
    }

    pub(crate) fn inode_mut(&mut self, id: InodeId) -> io::Result<&mut Inode> {
        Ok(self.inodes.get_mut(&id).ok_or(Errno::STALE)?)
    }

    /// Like [`Model::inode_mut`], for a change that sets the inode's `ctime`.
    pub(crate) fn touch(&mut self, id: InodeId) -> io::Result<&mut Inode> {
        let inode = self.inodes.get_mut(&id).ok_or(Errno::STALE)?;
        (inode.changed, inode.changed_in) = (self.now, self.journal.transaction);
        Ok(inode)
    }

    /// The ticks of the recent changes, which are durable only if they were synced. The end of the range is
    /// the tick of the next change.
    pub(crate) fn window(&self) -> Range<Tick> {
        self.journal.written_back..self.clock.0
    }

    pub(crate) fn read(&self, id: InodeId, range: Range<u64>) -> io::Result<Vec<u8>> {
        self.inode(id)?.contents.read(range, &self.pages)
    }

    /// Writes even if the disk is full; see [`Model::room`].
    pub(crate) fn write(&mut self, id: InodeId, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.use_space(id, offset..offset + bytes.len() as u64)?;
        let block = self.rules.block();
        self.change(id, |contents, pages, clock| contents.write(offset, bytes, block, pages, clock))
    }

    pub(crate) fn zero(&mut self, id: InodeId, range: Range<u64>) -> io::Result<()> {
        let block = self.rules.block();
        self.change(id, |contents, pages, clock| contents.zero(range, block, pages, clock))
    }

    pub(crate) fn resize(&mut self, id: InodeId, size: u64) -> io::Result<()> {
        self.change(id, |contents, pages, clock| contents.resize(size, pages, clock))
    }

    fn change(
        &mut self,
        id: InodeId,
        change: impl FnOnce(&mut Contents, &mut Pages, &mut Clock) -> io::Result<()>,
    ) -> io::Result<()> {
        self.write_back()?;
        self.touch(id)?.modified = self.now;
        let inode = self.inodes.get_mut(&id).ok_or(Errno::STALE)?;
        change(&mut inode.contents, &mut self.pages, &mut self.clock)
    }

    /// Limits the free space to `pages`; `None` removes the limit. Returns whether an operation has run out
    /// of space since the last call.
    pub(crate) fn limit_space(&mut self, pages: Option<u64>) -> bool {
        self.space = pages;
        std::mem::take(&mut self.has_refused)
    }

    /// The number of free pages and of free inodes.
    pub(crate) fn free(&self) -> (u64, u64) {
        let pages = self.space.unwrap_or(CAPACITY - self.pages.used());
        (pages, (MAX_INODES - self.inodes.len()) as u64)
    }

    /// The number of bytes at the start of a range for which there is space.
    pub(crate) fn room(&self, id: InodeId, range: Range<u64>) -> io::Result<u64> {
        let contents = &self.inode(id)?.contents;
        let refused = self.space.and_then(|pages| contents.unallocated(range.clone()).nth(pages as usize));
        Ok(refused.map_or(range.end, |part| part.start) - range.start)
    }

    /// Subtracts the new pages of a range from the space that a fault has left.
    fn use_space(&mut self, id: InodeId, range: Range<u64>) -> io::Result<()> {
        if let Some(pages) = self.space {
            let used = self.inode(id)?.contents.unallocated(range).count();
            self.space = Some(pages.saturating_sub(used as u64));
        }
        Ok(())
    }

    /// Makes sure that writes to this range succeed on a full disk.
    pub(crate) fn reserve(&mut self, id: InodeId, range: Range<u64>) -> io::Result<()> {
        if self.room(id, range.clone())? < range.end - range.start {
            return Err(self.no_space());
        }
        self.use_space(id, range.clone())?;
        self.inode_mut(id)?.contents.reserve(range);
        Ok(())
    }

    /// Records that an operation has lacked space, and returns its error.
    pub(crate) fn no_space(&mut self) -> io::Error {
        self.has_refused = true;
        Errno::NOSPC.into()
    }
}

#[cfg(test)]
mod tests;
