//! Tests of the mounted file system, as root or in a user namespace.

#![expect(unsafe_code, reason = "`unshare` and `mmap` have no safe wrappers")]

mod crashes;
mod differential;

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::sync::mpsc::{Receiver, channel};

use libtest_mimic::{Arguments, Trial};
use rashomon_disk::{Class, Control, Crash, Rules, Server};
use rustix::mount::{MountPropagationFlags, UnmountFlags, mount_change, unmount};
use rustix::process::{getegid, geteuid};

macro_rules! tests {
    ($($test:path),* $(,)?) => { [$((stringify!($test), $test as fn())),*] };
}

fn main() -> io::Result<ExitCode> {
    match &std::env::args().collect::<Vec<_>>()[..] {
        [_, role, folder] if role == "serve" => rashomon_disk::serve(folder.as_ref(), str::to_owned)?,
        [_, role, folder] if role == "harness" => crashes::run_harness(folder.as_ref()),
        _ => return Ok(run_tests()),
    }
    Ok(ExitCode::SUCCESS)
}

fn run_tests() -> ExitCode {
    let tests = tests![
        differential::random_operations_have_the_results_of_a_real_disk,
        differential::locks_and_sockets_work,
        differential::no_name_reaches_the_host,
        differential::an_unsupported_operation_is_named,
        crashes::each_way_to_sync_keeps_data_and_nothing_else_does,
        crashes::a_full_disk_refuses_only_new_blocks,
        crashes::a_held_operation_continues_or_never_takes_effect,
        crashes::a_harness_that_is_killed_during_a_held_request_leaves_nothing,
        crashes::memory_is_bounded_without_syncs,
    ];
    let possible = acquire().inspect_err(|error| eprintln!("SKIPPED the mounted disk: {error}"));
    let is_ignored = possible.is_err() && std::env::var_os("RASHOMON_NO_SKIPS").is_none();
    let trials = tests.map(|(name, test)| {
        // Each test has a thread, for its mount namespace.
        let run = move || std::thread::spawn(test).join().map_err(|_| "it panicked".into());
        Trial::test(name, run).with_ignored_flag(is_ignored)
    });
    let mut arguments = Arguments::from_args();
    // A new process briefly inherits the open files of other tests, with their locks.
    arguments.test_threads = Some(1);
    libtest_mimic::run(&arguments, trials.into()).exit_code()
}

/// Gets the permission to mount.
fn acquire() -> io::Result<()> {
    let (user, group) = (geteuid().as_raw(), getegid().as_raw());
    if user != 0 {
        unshare(libc::CLONE_NEWUSER)?;
        // As root, the processes that a test starts keep the permission.
        fs::write("/proc/self/setgroups", "deny")?;
        fs::write("/proc/self/uid_map", format!("0 {user} 1"))?;
        fs::write("/proc/self/gid_map", format!("0 {group} 1"))?;
    }
    unshare(libc::CLONE_NEWNS)?;
    mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?;
    rashomon_disk::open_device().map(drop)
}

fn unshare(flags: i32) -> io::Result<()> {
    // SAFETY: New user and mount namespaces change nothing in memory.
    if unsafe { libc::unshare(flags) } == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

fn command(role: &str, folder: &Path) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg(role).arg(folder);
    command
}

/// A disk that is mounted for the calling thread.
struct Disk {
    root: PathBuf,
    control: Control,
    held: Receiver<Class>,
    _server: Server,
    folder: Option<tempfile::TempDir>,
}

impl Disk {
    fn new() -> Disk {
        let folder = tempfile::tempdir().unwrap();
        let mut disk = Disk::at(folder.path());
        disk.folder = Some(folder);
        disk
    }

    fn at(root: &Path) -> Disk {
        let (sender, held) = channel();
        let server =
            Server::start(command("serve", root), Rules::Default, move |class| drop(sender.send(class)))
                .unwrap();
        unshare(libc::CLONE_NEWNS).unwrap();
        server.control().mount(root).unwrap();
        Disk { root: root.to_owned(), control: server.control().clone(), held, _server: server, folder: None }
    }

    fn open(&self, name: &str) -> File {
        File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(self.root.join(name))
            .unwrap()
    }

    fn power_off(&self, seed: u64) -> Crash {
        let crash = self.control.power_off(seed).unwrap();
        unmount(&self.root, UnmountFlags::DETACH).unwrap();
        self.control.mount(&self.root).unwrap();
        crash
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        unmount(&self.root, UnmountFlags::DETACH).unwrap();
    }
}

/// Runs a function on a shared mapping of a whole file.
fn with_mapping(file: &File, act: impl FnOnce(&mut [u8])) -> io::Result<()> {
    let (length, access) = (file.metadata()?.len() as usize, libc::PROT_READ | libc::PROT_WRITE);
    // SAFETY: The slice exists only while the file is mapped, and no test changes the file meanwhile.
    unsafe {
        let start = libc::mmap(std::ptr::null_mut(), length, access, libc::MAP_SHARED, file.as_raw_fd(), 0);
        if start == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        act(std::slice::from_raw_parts_mut(start.cast(), length));
        libc::munmap(start, length);
    }
    Ok(())
}
