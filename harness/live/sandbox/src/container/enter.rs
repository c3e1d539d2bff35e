//! Enters a container whose files are mounted, gives up the privileges of the harness, and executes a
//! command.
//!
//! This happens in a new process of the harness executable, which has a single thread and may allocate
//! memory. The supervisor stays outside the container, so a fault of the node's disk never blocks the
//! supervisor.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::Command;

use rashomon_linux::mount::{attach, clone_tree, open_inside};
use rashomon_linux::privileges::set_limit;
use rashomon_linux::{Ids, doing, enter_mapped_user_namespace, inheritance, namespace, seccomp};
use rashomon_system_file::ImageUser;
use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::mount::{UnmountFlags, mount_move, unmount};
use rustix::process::{DumpableBehavior, Gid, Uid, set_dumpable_behavior};
use rustix::thread::{self, CapabilitySet, CapabilitySets};

use super::kernel;
use super::root::SDK_FILE;
use crate::line::{CommandLine, Entry, PROGRAM_VARIABLE, SDK_VARIABLE};

/// The limit of open files, unless a service sets one.
const OPEN_FILES: u64 = 1 << 20;

/// The entry point of the process that enters a container. Like a shell, it exits with status 127 if the
/// command cannot be run.
pub fn enter() -> ! {
    let line = serde_json::from_str(&std::env::var(PROGRAM_VARIABLE).unwrap_or_default());
    let mut command = line.map_err(io::Error::from).and_then(|line| confine(&line)).unwrap_or_else(|error| {
        log!("{error}");
        std::process::exit(127)
    });
    let program = command.get_program().to_owned();
    inheritance::execute_with_standard_streams(&mut command, |error| {
        log!("`{}` cannot be run in the image: {error}", program.display());
    })
}

/// Confines this process to the container, and returns the command to execute there.
fn confine(line: &CommandLine) -> io::Result<Command> {
    let (Some(entry), Some((program, arguments))) = (&line.container, line.words.split_first()) else {
        return Err(io::Error::other("the command has no container"));
    };
    inheritance::protect_executable().map_err(doing("protecting the executable of the harness"))?;
    inheritance::protect_null_streams().map_err(doing("protecting /dev/null"))?;
    let sdk = std::env::var_os(SDK_VARIABLE).map(PathBuf::from);
    entry.change_root(sdk.as_deref()).map_err(doing("entering the container"))?;
    change_folder(&line.folder).map_err(doing(line.folder.display()))?;
    for limit in [(libc::RLIMIT_NOFILE as _, OPEN_FILES, OPEN_FILES)].iter().chain(&entry.limits) {
        set_limit(*limit).map_err(doing("setting `ulimits`"))?;
    }
    entry.change_user().map_err(doing(format!("changing to the user {}", entry.user.uid)))?;
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    if !io::stdin().is_terminal() {
        // A node must not reach the user's terminal through `/dev/tty`.
        rustix::process::setsid()?;
    }
    seccomp::confine().map_err(doing("installing the seccomp filter"))?;
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env_clear()
        .envs(sdk.map(|_| (SDK_VARIABLE, SDK_FILE)))
        .envs(line.env.iter().cloned());
    Ok(command)
}

/// Changes the working directory. A plain `chdir` would follow a link such as `/proc/1/root` to the host.
fn change_folder(folder: &Path) -> io::Result<()> {
    Ok(rustix::process::fchdir(open_inside(&File::open("/")?, folder, OFlags::PATH)?)?)
}

impl Entry {
    fn change_root(&self, sdk: Option<&Path>) -> io::Result<()> {
        namespace::own_mounts()?;
        let root = File::open(&self.root).map_err(doing("the node has not started"))?;
        if let Some(sdk) = sdk {
            attach(clone_tree(sdk, 0)?, &open_inside(&root, SDK_FILE.as_ref(), OFlags::PATH)?)?;
        }
        // The supervisor has mounted the `/proc` of this PID namespace.
        kernel::mount_proc(&root).map_err(doing("/proc"))?;
        rustix::process::fchdir(&root)?;
        match rustix::process::pivot_root(".", ".") {
            Ok(()) => unmount(".", UnmountFlags::DETACH)?,
            // If the harness itself runs in a container, Docker's seccomp profile forbids `pivot_root`.
            Err(Errno::PERM | Errno::NOSYS) => {
                mount_move(".", "/").and_then(|()| rustix::process::chroot("."))?;
            }
            Err(error) => return Err(error.into()),
        }
        std::env::set_current_dir("/")
    }

    fn change_user(&self) -> io::Result<()> {
        let ImageUser { uid, gid, ref groups, .. } = self.user;
        if let Some(maps) = self.ids.container_maps(uid, gid) {
            enter_mapped_user_namespace(&maps)?;
        }
        // Without its capabilities, this process would be open to the others in the container. It has the
        // environment and the descriptors of the harness until it executes the command.
        set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
        let kept = CapabilitySet::from_bits_retain(self.capabilities);
        for capability in (0..u64::BITS).map(|bit| CapabilitySet::from_bits_retain(1 << bit)) {
            // The highest bits are not capabilities, and the kernel returns an error for them.
            if !kept.contains(capability) && thread::capability_is_in_bounding_set(capability) == Ok(true) {
                thread::remove_capability_from_bounding_set(capability)?;
            }
        }
        if self.ids != Ids::One {
            thread::set_thread_groups(&groups.iter().map(|group| Gid::from_raw(*group)).collect::<Vec<_>>())?;
        }
        let uid = Uid::from_raw(uid);
        let gid = Gid::from_raw(gid);
        thread::set_thread_res_gid(gid, gid, gid)?;
        thread::set_thread_res_uid(uid, uid, uid)?;
        let permitted =
            thread::capabilities(None)?.permitted & if uid.is_root() { kept } else { CapabilitySet::empty() };
        thread::set_capabilities(
            None,
            CapabilitySets { effective: permitted, permitted, inheritable: CapabilitySet::empty() },
        )?;
        Ok(())
    }
}
