//! Directory operations, and the dependencies between them.
//!
//! The kernel has already checked permissions, the kinds of inodes, and whether names exist.

use std::io;
use std::path::PathBuf;

use rustix::io::Errno;

use super::names::{Change, Topic, children};
use super::{Attributes, Inode, InodeId, Model, Name, ROOT, Tick, unsupported};

/// Maximum length of a name in bytes.
pub(crate) const MAX_NAME: usize = 255;
pub(crate) const MAX_INODES: usize = 1 << 18;
/// The folder that holds the writable overlayfs layers of a container. Syncing a file in this folder also
/// makes its path durable, even under the strict rules, because overlayfs creates names that a program cannot
/// sync.
pub const LAYERS: &str = "layers";

impl Model {
    pub(crate) fn lookup(&self, name: &Name) -> io::Result<InodeId> {
        let missing = if name.1.len() > MAX_NAME { Errno::NAMETOOLONG } else { Errno::NOENT };
        Ok(*self.entries.get(name).ok_or(missing)?)
    }

    pub(crate) fn children(&self, folder: InodeId) -> impl Iterator<Item = (&Name, &InodeId)> {
        children(&self.entries, folder)
    }

    /// The first name of an inode, followed by the names of its ancestors.
    pub(crate) fn ancestry(&self, id: InodeId) -> impl Iterator<Item = &Name> {
        let name = |id: InodeId| self.inodes.get(&id)?.names.first();
        std::iter::successors(name(id), move |(folder, _)| name(*folder))
    }

    /// The path of an inode below the root, for reports.
    pub(crate) fn path(&self, id: InodeId) -> String {
        match self.ancestry(id).next() {
            Some(name) => self.path_of(name),
            None if id == ROOT => ".".to_owned(),
            None => "(unnamed)".to_owned(),
        }
    }

    pub(crate) fn path_of(&self, name: &Name) -> String {
        let names: Vec<&Name> = [name].into_iter().chain(self.ancestry(name.0)).collect();
        names.iter().rev().map(|name| &name.1).collect::<PathBuf>().to_string_lossy().into_owned()
    }

    /// Creates an inode of any kind, with or without a name.
    pub(crate) fn create(&mut self, name: Option<Name>, attributes: Attributes) -> io::Result<InodeId> {
        if self.inodes.len() >= MAX_INODES {
            return Err(unsupported(&format!("more than {MAX_INODES} files")));
        }
        let inode = Inode::new(attributes, self.now, self.journal.transaction);
        if inode.is_folder()
            && let Some(pages) = self.space
        {
            self.space = Some(pages.checked_sub(1).ok_or_else(|| self.no_space())?);
        }
        self.last_inode += 1;
        self.inodes.insert(self.last_inode, inode);
        if let Some(name) = name {
            self.link(self.last_inode, name)?;
        }
        Ok(self.last_inode)
    }

    pub(crate) fn link(&mut self, id: InodeId, name: Name) -> io::Result<()> {
        self.edit(vec![(name, Some(id))], None)
    }

    pub(crate) fn remove(&mut self, name: Name) -> io::Result<()> {
        let removed = self.lookup(&name)?;
        self.edit(vec![(name, None)], Some(removed))
    }

    pub(crate) fn rename(&mut self, from: Name, to: Name) -> io::Result<()> {
        let (moved, replaced) = (self.lookup(&from)?, self.lookup(&to).ok());
        self.edit(vec![(from, None), (to, Some(moved))], replaced)
    }

    /// Like [`Model::rename`], but atomically leaves a whiteout at the old name. That is how overlayfs hides
    /// a file of an image.
    pub(crate) fn rename_with_whiteout(&mut self, from: Name, to: Name) -> io::Result<()> {
        let (moved, replaced) = (self.lookup(&from)?, self.lookup(&to).ok());
        let Attributes { uid, gid, .. } = self.inode(ROOT)?.attributes;
        let whiteout =
            self.create(None, Attributes { mode: libc::S_IFCHR, uid, gid, ..Attributes::default() })?;
        self.edit(vec![(from, Some(whiteout)), (to, Some(moved))], replaced)
    }

    pub(crate) fn exchange(&mut self, first: Name, second: Name) -> io::Result<()> {
        let (one, other) = (self.lookup(&first)?, self.lookup(&second)?);
        self.edit(vec![(first, Some(other)), (second, Some(one))], None)
    }

    /// Changes some names atomically. `removed` is the inode that the operation unlinks or replaces, if any.
    fn edit(&mut self, edits: Vec<(Name, Option<InodeId>)>, removed: Option<InodeId>) -> io::Result<()> {
        if removed.is_some_and(|folder| self.children(folder).next().is_some()) {
            return Err(Errno::NOTEMPTY.into());
        }
        self.write_back()?;
        // The removal of a folder depends on the operations that emptied it. Otherwise a power failure could
        // lose the files that were moved out of the folder.
        let mut change =
            Change { needs: removed.map(Topic::EntriesOf).into_iter().collect(), ..Change::default() };
        let is_layer = self.is_in_layers(edits[0].0.0);
        let changes_folder = edits.iter().any(|(name, _)| name.0 != edits[0].0.0);
        for (name, target) in &edits {
            change.topics.extend([Topic::Name(name.clone()), Topic::EntriesOf(name.0)]);
            change.needs.push(Topic::Name(name.clone()));
            // A move depends on the paths of its folders. Otherwise a file could vanish because its new
            // folder is lost.
            if is_layer || changes_folder {
                change.needs.extend(self.path_topics(name.0));
            }
            self.touch(name.0)?.modified = self.now;
            for id in target.iter().copied().chain(self.lookup(name).ok()) {
                change.topics.push(Topic::NamesOf(id));
                change.needs.extend(is_layer.then_some(Topic::NamesOf(id)));
                self.touch(id)?;
            }
        }
        for (name, target) in &edits {
            self.set_entry(name, *target);
        }
        self.names.record(self.clock.advance(), Change { edits, ..change });
        Ok(())
    }

    pub(super) fn set_entry(&mut self, name: &Name, target: Option<InodeId>) {
        let mut subfolders = 0;
        if let Some(old) = self.entries.remove(name).and_then(|id| self.inodes.get_mut(&id)) {
            old.names.retain(|other| other != name);
            subfolders -= i32::from(old.is_folder());
        }
        if let Some(id) = target {
            let new = self.inodes.get_mut(&id).expect("an inode exists while a name can refer to it");
            new.names.push(name.clone());
            subfolders += i32::from(new.is_folder());
            self.entries.insert(name.clone(), id);
        }
        let folder = self.inodes.get_mut(&name.0).expect("a folder exists while it has entries");
        folder.subfolders = folder.subfolders.saturating_add_signed(subfolders);
    }

    fn is_in_layers(&self, id: InodeId) -> bool {
        self.ancestry(id).last().is_some_and(|name| name.1 == LAYERS)
    }

    /// The operations that gave a folder its path.
    fn path_topics(&self, folder: InodeId) -> impl Iterator<Item = Topic> {
        self.ancestry(folder).map(|name| name.0).chain([folder]).map(Topic::NamesOf)
    }

    /// Makes durable the directory operations that a sync of this inode covers under the strict rules.
    pub(super) fn sync_names(&mut self, id: InodeId) -> io::Result<()> {
        let mut topics = vec![Topic::EntriesOf(id)];
        if self.is_in_layers(id) {
            topics.push(Topic::NamesOf(id));
            topics.extend(self.inode(id)?.names.iter().flat_map(|name| self.path_topics(name.0)));
        }
        let ticks = topics.into_iter().flat_map(|topic| self.names.unsynced_of(topic, Tick::MAX)).collect();
        self.persist_names(ticks);
        Ok(())
    }

    pub(super) fn persist_names(&mut self, ticks: Vec<Tick>) {
        for id in self.names.persist(ticks) {
            self.release(id, 0);
        }
    }

    /// Drops references to an inode. Frees the inode if it is unused, and no power failure can restore it.
    pub(crate) fn release(&mut self, id: InodeId, references: u64) {
        let Some(inode) = self.inodes.get_mut(&id).filter(|_| id != ROOT) else { return };
        inode.references = inode.references.saturating_sub(references);
        let is_unused = inode.references == 0 && inode.names.is_empty();
        if is_unused && self.names.unsynced_of(Topic::NamesOf(id), Tick::MAX).next().is_none() {
            self.inodes.remove(&id);
        }
    }
}
