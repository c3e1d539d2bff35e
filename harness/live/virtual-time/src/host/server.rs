//! The process that starts programs. It is process 1 of their namespace, so they all end with it.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs::{self, File, Permissions};
use std::io::{self, Stdin};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rashomon_linux::seccomp::Observer;
use rashomon_linux::{Ids, doing, enter_mapped_user_namespace, namespace, run_in_child};
use rashomon_process::privileges::{self, Access};
use rustix::mount::{MountFlags, mount, mount_bind};
use rustix::process::{WaitOptions, setsid, wait};

use super::channel::{Channel, Launch, Order, Reply};
use super::{FOLDER, MAX_DATA};
use crate::calls;

/// At its start, Java reads what all its other processes have left here. That changes when its compiler runs.
const JAVA_STATISTICS: &str = "/tmp/hsperfdata_root";

/// Carries out the orders that arrive on standard input, until the harness closes it or ends.
pub fn serve() -> io::Result<()> {
    // A filter lets messages on this descriptor pass, so it can be handed over before anyone answers its
    // calls.
    let channel = Channel(io::stdin());
    let init = enter_namespaces()
        .and_then(|access| run_in_child(|| report(&channel, take_orders(&channel, access))));
    if report(&channel, init.map(drop)) == 0 {
        wait(WaitOptions::empty())?;
    }
    Ok(())
}

/// Passes an error on to the harness, and returns an exit status.
fn report(channel: &Channel<Stdin>, result: io::Result<()>) -> i32 {
    let Err(error) = result else { return 0 };
    // This fails only if the harness has ended.
    let _ = channel.send(&Reply::Err(error.to_string()), &[]);
    1
}

fn enter_namespaces() -> io::Result<Access> {
    let access = privileges::acquire()?;
    // A run must not depend on who starts it, and Java looks up its user. So every program runs as root.
    if access == Access::UserNamespace
        && let Some(maps) = Ids::One.container_maps(0, 0)
    {
        enter_mapped_user_namespace(&maps).map_err(doing("becoming root of a user namespace"))?;
    }
    namespace::own_mounts().map_err(doing("creating a mount namespace"))?;
    namespace::own_process_ids().map_err(doing("creating a PID namespace"))?;
    namespace::fix_addresses_and_timeouts().map_err(doing("turning off random addresses"))?;
    Ok(access)
}

/// Gives the programs empty folders, so that no file reaches another run.
fn mount_folders(access: Access) -> io::Result<()> {
    namespace::mount_proc().map_err(doing("mounting /proc"))?;
    // A program that exceeds the limit is stopped before it finds the disk full.
    let options = CString::new(format!("size={}", 2 * MAX_DATA))?;
    mount("tmpfs", FOLDER, "tmpfs", MountFlags::NOSUID | MountFlags::NODEV, Some(options.as_c_str()))
        .map_err(doing(format!("mounting {FOLDER}")))?;
    cover_tmp(access)
}

/// Keeps the changes in `/tmp` within the run.
fn cover_tmp(access: Access) -> io::Result<()> {
    let [upper, work] = ["tmp", "tmp-work"].map(|name| format!("{FOLDER}/{name}"));
    fs::create_dir(&upper)?;
    fs::create_dir(&work)?;
    fs::set_permissions(&upper, Permissions::from_mode(0o1777))?;
    let mut options = format!("lowerdir=/tmp,upperdir={upper},workdir={work}");
    if access == Access::UserNamespace {
        options.push_str(",userxattr");
        // A change below a folder copies it, which fails if its owner has no id in this namespace.
        for entry in fs::read_dir("/tmp")?.flatten() {
            if let Ok(status) = entry.metadata()
                && status.is_dir()
            {
                let copy = Path::new(&upper).join(entry.file_name());
                fs::create_dir(&copy)?;
                fs::set_permissions(copy, status.permissions())?;
            }
        }
    }
    let options = CString::new(options)?;
    // Where the kernel refuses this, runs share /tmp, as they do in real time.
    if mount("overlay", "/tmp", "overlay", MountFlags::empty(), Some(options.as_c_str())).is_ok() {
        fs::create_dir_all(JAVA_STATISTICS)?;
        mount(
            "tmpfs",
            JAVA_STATISTICS,
            "tmpfs",
            MountFlags::NOSUID | MountFlags::NODEV,
            c"mode=755,size=16m",
        )?;
    }
    Ok(())
}

/// Programs choose their number of threads by these files, so a run would differ between machines.
fn show_one_core() -> io::Result<()> {
    let cores = format!("{FOLDER}/cores");
    fs::write(&cores, "0\n")?;
    for name in ["online", "possible", "present"] {
        // A container may have no such files.
        let _ = mount_bind(&cores, format!("/sys/devices/system/cpu/{name}"));
    }
    Ok(())
}

fn take_orders(channel: &Channel<Stdin>, access: Access) -> io::Result<()> {
    mount_folders(access)?;
    show_one_core()?;
    channel.send(&Reply::Ok(0), &[File::open(FOLDER)?.as_fd()])?;
    let mut statuses = BTreeMap::new();
    while let Some((order, streams)) = channel.receive()? {
        match order {
            Order::Start(launch) => {
                run_in_child(|| report(channel, execute(channel, launch, streams)))?;
            }
            Order::Reap(id) => {
                // Orphans become children of this process, so others may have ended too.
                while !statuses.contains_key(&id) {
                    let ended = wait(WaitOptions::empty())?;
                    statuses.extend(ended.map(|(id, status)| (id.as_raw_pid(), status.as_raw())));
                }
                channel.send(&Reply::Ok(statuses[&id]), &[])?;
                statuses.remove(&id);
            }
        }
    }
    Ok(())
}

/// Hands this process over to the harness, and executes the program. An error comes before the reply.
fn execute(channel: &Channel<Stdin>, launch: Launch, streams: Vec<OwnedFd>) -> io::Result<()> {
    let [input, output, errors] = streams.try_into().map_err(|_| io::Error::other("a stream is missing"))?;
    let mut command = Command::new(&launch.program);
    command.args(launch.arguments).stdin(input).stdout(output).stderr(errors);
    for (name, value) in launch.environment {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    if let Some(folder) = launch.folder {
        command.current_dir(folder);
    }
    if launch.is_guest {
        namespace::own_network().map_err(doing("creating a network namespace"))?;
    }
    // A signal for the group of one program must not reach the others.
    setsid()?;
    let observer = Observer::install(&calls::rules()).map_err(doing("installing a seccomp filter"))?;
    channel.send(&Reply::Ok(std::process::id().cast_signed()), &[observer.as_fd()])?;
    // This call is parked, so the harness finds this process even if the program makes none.
    let _ = rustix::thread::gettid();
    let error = command.exec();
    eprintln!("{} cannot be started: {error}", launch.program.display());
    std::process::exit(127)
}
