//! The account under which a program runs, if the harness is root.

use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rashomon_system_file::User;
use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{self, CapabilitiesSecureBits, CapabilitySet};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(clippy::unsafe_derive_deserialize, reason = "the unsafe block relies on no field")]
pub(crate) struct Account {
    name: String,
    pub(crate) uid: u32,
    pub(super) gid: u32,
    home: PathBuf,
    /// Whether the account may still read all files, because its folders are below a private folder such as
    /// `/root`.
    reads_all: bool,
}

impl Account {
    /// The account of a command with this data folder and working folder; `None` if the user does not change.
    pub(crate) fn for_folders(user: &User, dir: &Path, folder: &Path) -> Option<Account> {
        let (uid, gid) = user.ids().ok().filter(|(uid, _)| geteuid().is_root() && *uid != 0)?;
        let is_closed =
            |path: &Path| path.metadata().is_ok_and(|file| file.uid() != uid && file.mode() & 0o001 == 0);
        let paths = [dir.parent().unwrap_or(dir), folder].map(|path| path.canonicalize().unwrap_or_default());
        let reads_all = paths.iter().flat_map(|path| path.ancestors()).any(is_closed);
        Some(Account { name: user.name.clone(), uid, gid, home: dir.to_owned(), reads_all })
    }

    pub(super) fn apply(&self, command: &mut Command) {
        command.env("HOME", &self.home).env("USER", &self.name).env("LOGNAME", &self.name);
        let (uid, gid, reads_all) = (Uid::from_raw(self.uid), Gid::from_raw(self.gid), self.reads_all);
        let change = move || {
            let mut sets = thread::capabilities(None)?;
            // A container may lack the capability. Then the program reports the folder that it cannot open.
            if reads_all && sets.permitted.contains(CapabilitySet::DAC_READ_SEARCH | CapabilitySet::SETPCAP) {
                // Executing the program drops all capabilities but the ambient one.
                thread::set_capabilities_secure_bits(CapabilitiesSecureBits::NO_SETUID_FIXUP)?;
                sets.inheritable = CapabilitySet::DAC_READ_SEARCH;
                thread::set_capabilities(None, sets)?;
                thread::configure_capability_in_ambient_set(CapabilitySet::DAC_READ_SEARCH, true)?;
            }
            thread::set_thread_groups(&[])?;
            thread::set_thread_res_gid(gid, gid, gid)?;
            Ok(thread::set_thread_res_uid(uid, uid, uid)?)
        };
        #[expect(
            unsafe_code,
            reason = "only the new process itself can change its user and keep a capability"
        )]
        // SAFETY: Between fork and exec only system calls are allowed. These functions make one each, and
        // allocate nothing.
        unsafe {
            command.pre_exec(change);
        }
    }
}
