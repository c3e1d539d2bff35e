//! The container of a command.

use std::path::{Path, PathBuf};

use rashomon_linux::Ids;
use rashomon_linux::privileges::Limit;
use rashomon_system_file::ImageUser;
use serde::{Deserialize, Serialize};

/// How a command enters its container.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// Where the node's machine has mounted the files of the container.
    pub(crate) root: PathBuf,
    pub(crate) user: ImageUser,
    pub(crate) ids: Ids,
    /// The bits of a [`CapabilitySet`].
    pub(crate) capabilities: u64,
    pub(crate) limits: Vec<Limit>,
}

impl Entry {
    /// The user and group of the command, as the harness sees them.
    pub(crate) fn owner(&self) -> (u32, u32) {
        self.ids.outside(self.user.uid, self.user.gid)
    }

    /// The file system in memory on which the node's machine has mounted the container.
    pub(crate) fn stage(&self) -> &Path {
        self.root.parent().unwrap_or(&self.root)
    }

    /// Whether the command runs as root in a user namespace that has no other user ids. There, `chown` and
    /// switching users fail.
    pub(crate) fn is_only_root(&self) -> bool {
        self.ids == Ids::One && self.user.uid == 0
    }
}
