//! Tests of the mounted file system, as root or in a user namespace.

#![expect(unsafe_code, reason = "`unshare` and `mmap` have no safe wrappers")]

mod cache;
mod crashes;
mod differential;
mod ext4;

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode};
use std::sync::mpsc::{Receiver, channel};

use libtest_mimic::{Arguments, Trial};
use rashomon_disk::{Class, Control, Crash, Event, Pattern, Phase, Rules, Server};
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
        crashes::the_last_blocks_of_a_disk_are_used_up,
        crashes::a_snapshot_has_no_holes_and_no_later_changes,
        crashes::a_held_operation_continues_or_never_takes_effect,
        crashes::a_harness_that_is_killed_during_a_held_request_leaves_nothing,
        crashes::memory_is_bounded_without_syncs,
        crashes::a_slow_sync_delays_no_other_file_and_no_kill,
        crashes::a_failed_sync_drops_its_pages_and_is_reported_once_to_each_handle,
        crashes::a_failed_disk_saves_nothing_while_its_program_is_killed,
        crashes::a_crash_point_and_a_kill_hit_only_one_user,
        cache::a_write_that_never_leaves_the_kernel_is_not_read_later,
        cache::a_shared_disk_keeps_a_withdrawn_write_and_can_still_lose_others,
        cache::what_a_process_has_read_and_synced_survives,
    ];
    let with_ext4 = tests![ext4::a_sync_keeps_what_it_keeps_on_ext4];
    let has_ext4 = ext4::check().map_err(|error| format!("it needs loop devices and mkfs.ext4: {error}"));
    let can_mount = acquire().map_err(|error| format!("it needs to mount a FUSE file system: {error}"));
    let can_compare = can_mount.clone().and(has_ext4);
    let mut trials = Vec::from(tests.map(|test| trial(test, can_mount.clone())));
    trials.extend(with_ext4.map(|test| trial(test, can_compare.clone())));
    let mut arguments = Arguments::from_args();
    // A new process briefly inherits the open files of other tests, with their locks.
    arguments.test_threads = Some(1);
    libtest_mimic::run(&arguments, trials).exit_code()
}

/// A test whose requirement is not met is ignored, or fails if `RASHOMON_NO_SKIPS` is set.
fn trial((name, test): (&str, fn()), requirement: Result<(), String>) -> Trial {
    if let Err(reason) = requirement {
        eprintln!("SKIPPED {name}: {reason}");
        let may_skip = std::env::var_os("RASHOMON_NO_SKIPS").is_none();
        return Trial::test(name, || Err(reason.into())).with_ignored_flag(may_skip);
    }
    // Each test has a thread, for its mount namespace.
    Trial::test(name, move || std::thread::spawn(test).join().map_err(|_| "it panicked".into()))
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
        let on_event = move |_, event| {
            if let Event::Held(class) = event {
                drop(sender.send(class));
            }
        };
        let server = Server::start(command("serve", root), Rules::Default, on_event).unwrap();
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

    /// Lets the disk treat the test as a program that has just restarted.
    fn start(&self) {
        self.control.expect_start(Phase::Recovery).unwrap();
        rashomon_disk::announce_start(&self.root).unwrap();
    }

    fn arm(&self, operation: &str) {
        self.start();
        let pattern = Pattern { phase: None, operation: operation.to_owned(), after: Vec::new(), skip: 0 };
        self.control.arm(vec![pattern]).unwrap();
    }

    /// Kills a program that waits for the disk.
    fn kill(&self, mut program: Child) -> Crash {
        assert!(self.control.mark_down().unwrap());
        program.kill().and_then(|()| self.control.interrupt()).unwrap();
        program.wait().and_then(|_| self.control.mark_down()).unwrap();
        self.control.killed().unwrap()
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
