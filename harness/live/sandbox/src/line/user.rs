//! The account under which a program runs, if the harness is root.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rashomon_linux::{Ids, guest, privileges};
use rashomon_system_file::User;
use rustix::process::geteuid;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Account {
    name: String,
    uid: u32,
    gid: u32,
    home: PathBuf,
    /// Whether the account keeps root's permission to read all files. It needs that permission if its folders
    /// are below a private folder such as `/root`.
    reads_all: bool,
    /// Whether only the program sees these ids. That is so in the virtual time of an ordinary user, who is
    /// root there and has no other ids.
    #[serde(default)]
    is_pose: bool,
}

impl Account {
    /// The account of a command with this data folder and working folder; `None` if the user does not change.
    pub(crate) fn for_folders(user: &User, dir: &Path, folder: &Path) -> Option<Account> {
        let (uid, gid) = user.ids().ok().filter(|(uid, _)| geteuid().is_root() && *uid != 0)?;
        let is_closed =
            |path: &Path| path.metadata().is_ok_and(|file| file.uid() != uid && file.mode() & 0o001 == 0);
        let above = dir.parent().unwrap_or(dir);
        let paths = [above, folder].map(|path| path.canonicalize().unwrap_or_default());
        // The way to `dir` may lead through a link in a private folder.
        let reads_all =
            paths.iter().flat_map(|path| path.ancestors()).chain(above.ancestors()).any(is_closed);
        let is_pose = guest::is_active() && Ids::of_user() == Ids::One;
        Some(Account { name: user.name.clone(), uid, gid, home: dir.to_owned(), reads_all, is_pose })
    }

    /// The user and the group that must own the program's files; `None` for those of the harness.
    pub(crate) fn owner(&self) -> Option<(u32, u32)> {
        (!self.is_pose).then_some((self.uid, self.gid))
    }

    pub(crate) fn apply(&self, command: &mut Command) {
        command.env("HOME", &self.home).env("USER", &self.name).env("LOGNAME", &self.name);
        if self.is_pose {
            privileges::pose_as_user(command, self.uid, self.gid);
        } else {
            privileges::change_user(command, self.uid, self.gid, self.reads_all);
        }
    }
}
