//! How changes become durable: by a sync, by a commit of the journal, or by age.
//!
//! Under the default rules, all directory operations and explicit changes of size share one journal. A sync
//! that needs any entry of the journal commits the whole journal. A sync of a file whose blocks were only
//! overwritten does not commit the journal.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::time::{Duration, SystemTime};

use rustix::io::Errno;

use super::{InodeId, Model, Rules, Tick};

/// The number of latest changes that stay in memory. Older changes become durable, as they do when the kernel
/// is short of memory.
const WINDOW: Tick = 1 << 15;
/// With its default settings, Linux writes a change back within this time.
const MAX_AGE: Duration = Duration::from_secs(35);
/// The age of changes is tracked in periods of this length.
const PERIOD: Duration = Duration::from_secs(1);

/// What a sync covers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scope {
    /// Whether it covers only the metadata that is needed to read the data, as `fdatasync` does.
    pub(crate) is_data_only: bool,
    /// The bytes of a write with `O_SYNC` or `O_DSYNC`; `None` for the whole file.
    pub(crate) range: Option<Range<u64>>,
}

#[derive(Default)]
pub(super) struct Journal {
    /// The number of the transaction that is not committed yet.
    pub(super) transaction: u64,
    /// The first change of that transaction.
    pub(super) committed: Tick,
    /// All changes before this tick are durable, whether or not they were synced.
    pub(super) written_back: Tick,
    /// The start time and the first change of each period since `written_back`.
    periods: VecDeque<(SystemTime, Tick)>,
}

impl Model {
    /// Syncs a file or a folder.
    pub(crate) fn sync(&mut self, id: InodeId, scope: &Scope) -> io::Result<()> {
        let inode = self.inodes.get_mut(&id).ok_or(Errno::STALE)?;
        let transaction = if scope.is_data_only { inode.created_in } else { inode.changed_in };
        let needs_commit =
            inode.is_folder() || transaction == self.journal.transaction || inode.contents.needs_metadata();
        match &scope.range {
            Some(range) => inode.contents.persist_range(range, &mut self.pages)?,
            None => inode.contents.persist(Tick::MAX, &mut self.pages)?,
        }
        match self.rules {
            Rules::Default if needs_commit => self.commit(),
            Rules::Default => {}
            Rules::Strict => self.sync_names(id)?,
        }
        Ok(())
    }

    pub(crate) fn sync_all(&mut self) -> io::Result<()> {
        self.commit();
        self.persist(Tick::MAX)
    }

    /// Discards the unsynced writes to a file, as Linux does when it cannot write them. Returns those writes.
    pub(crate) fn drop_writes(&mut self, id: InodeId) -> io::Result<Vec<Tick>> {
        self.inodes.get_mut(&id).ok_or(Errno::STALE)?.contents.drop_writes(&mut self.pages)
    }

    pub(super) fn commit(&mut self) {
        self.persist_names(self.names.unsynced().collect());
        self.journal.committed = self.clock.0;
        self.journal.transaction += 1;
    }

    /// Makes old changes durable. Call it before each change.
    pub(super) fn write_back(&mut self) -> io::Result<()> {
        let (now, next, periods) = (self.now, self.clock.0, &mut self.journal.periods);
        let age = |(start, _): &(SystemTime, Tick)| now.duration_since(*start).unwrap_or_default();
        let mut end = if next - self.journal.written_back < 2 * WINDOW { 0 } else { next - WINDOW };
        if self.rules == Rules::Default {
            while periods.pop_front_if(|period| age(period) >= MAX_AGE).is_some() {
                end = end.max(periods.front().map_or(next, |(_, first)| *first));
            }
            if periods.back().is_none_or(|period| age(period) >= PERIOD) {
                periods.push_back((now, next));
            }
        }
        if end <= self.journal.written_back {
            return Ok(());
        }
        self.journal.written_back = end;
        self.persist(end)
    }

    fn persist(&mut self, end: Tick) -> io::Result<()> {
        self.persist_names(self.names.unsynced().take_while(|tick| *tick < end).collect());
        self.inodes.values_mut().try_for_each(|inode| inode.contents.persist(end, &mut self.pages))
    }
}
