//! The listening sockets that `/proc` shows.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use procfs_core::net::{TcpNetEntries, TcpNetEntry, TcpState};
use procfs_core::{ExplicitSystemInfo, FromReadSI};
use rashomon_linux::tree;

use crate::guest::{self, Request};

/// The parser of socket tables uses only the byte order.
pub const SYSTEM: ExplicitSystemInfo = ExplicitSystemInfo {
    boot_time_secs: 0,
    ticks_per_second: 0,
    page_size: 0,
    is_little_endian: cfg!(target_endian = "little"),
};

/// The TCP ports in the network of this thread that accept connections from other machines.
pub fn open_ports() -> BTreeSet<u16> {
    let addresses = listeners("/proc/thread-self").into_iter().map(|socket| socket.local_address);
    let open = addresses.filter(|address| !address.ip().to_canonical().is_loopback());
    open.map(|address| address.port()).collect()
}

/// Whether a process below this supervisor listens on a TCP port, or cannot be inspected. Unlike
/// [`open_ports`], this also works for nodes that share a network.
pub fn may_listen(supervisor: i32) -> bool {
    let Ok(processes) = tree::descendants(supervisor) else { return true };
    processes.into_iter().any(|pid| listens(pid).unwrap_or(true))
}

/// Whether a process below this supervisor has a socket of any kind, or cannot be inspected.
pub fn may_have_socket(supervisor: i32) -> bool {
    let Ok(processes) = tree::descendants(supervisor) else { return true };
    let is_socket = |file: PathBuf| file.to_string_lossy().starts_with("socket:");
    processes.into_iter().any(|pid| match fs::read_dir(format!("/proc/{pid}/fd")) {
        Ok(links) => links.flatten().flat_map(|link| fs::read_link(link.path())).any(is_socket),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    })
}

fn listens(pid: i32) -> io::Result<bool> {
    let files = fs::read_dir(format!("/proc/{pid}/fd"))?.map(|entry| fs::read_link(entry?.path()));
    let files: BTreeSet<PathBuf> = files.collect::<io::Result<_>>()?;
    let is_own = |socket: &TcpNetEntry| files.contains(Path::new(&format!("socket:[{}]", socket.inode)));
    Ok(listeners(&format!("/proc/{pid}")).iter().any(is_own))
}

/// The listening TCP sockets in the network of the process or thread that has this folder in `/proc`.
fn listeners(folder: &str) -> Vec<TcpNetEntry> {
    let open = |name| File::open(format!("{folder}/net/{name}"));
    let files = if guest::is_active() {
        vec![guest::network_namespace(folder).and_then(|namespace| Request::TcpTable(namespace).open())]
    } else {
        vec![open("tcp"), open("tcp6")]
    };
    let tables = files.into_iter().flatten().flat_map(|file| TcpNetEntries::from_read(file, &SYSTEM));
    let sockets = tables.flat_map(|table| table.0);
    sockets.filter(|socket| socket.state == TcpState::Listen).collect()
}
