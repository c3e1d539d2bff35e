//! The files that `/proc` shows a process to hold open.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use procfs_core::FromRead;
use procfs_core::net::UnixNetEntries;
use rashomon_linux::tree;

/// The files that the processes below this supervisor have locked or open for writing, and the paths of their
/// Unix sockets. A process that has ended, or cannot be inspected, has none.
pub fn written_paths(supervisor: i32) -> BTreeSet<PathBuf> {
    let processes = tree::descendants(supervisor).unwrap_or_default();
    processes.into_iter().flat_map(|pid| written_by(pid).unwrap_or_default()).collect()
}

fn written_by(pid: i32) -> io::Result<Vec<PathBuf>> {
    let targets = claimed_descriptors(pid)?;
    let sockets = UnixNetEntries::from_file(format!("/proc/{pid}/net/unix")).map_err(io::Error::other)?;
    let current_folder = fs::read_link(format!("/proc/{pid}/cwd"))?;
    let own_sockets = (sockets.0.into_iter())
        .filter(|socket| targets.contains(Path::new(&format!("socket:[{}]", socket.inode))))
        .filter_map(|socket| Some(current_folder.join(socket.path?)));
    Ok(targets.iter().filter(|target| target.is_absolute()).cloned().chain(own_sockets).collect())
}

/// What the descriptors refer to through which a process can write, or holds a lock.
fn claimed_descriptors(pid: i32) -> io::Result<BTreeSet<PathBuf>> {
    // The command `flock` opens its file only for reading.
    let is_locked = |link: &fs::DirEntry| {
        let info = Path::new(&format!("/proc/{pid}/fdinfo")).join(link.file_name());
        fs::read_to_string(info).is_ok_and(|info| info.lines().any(|line| line.starts_with("lock:")))
    };
    // The permissions of each link show how its descriptor was opened.
    let is_writable = |link: &fs::DirEntry| {
        link.metadata().is_ok_and(|metadata| metadata.permissions().mode() & 0o200 != 0)
    };
    let links = fs::read_dir(format!("/proc/{pid}/fd"))?.flatten();
    let links = links.filter(|link| is_writable(link) || is_locked(link));
    Ok(links.flat_map(|link| fs::read_link(link.path())).collect())
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn written_files_locks_and_sockets_count_but_a_file_that_is_only_read_does_not() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path().canonicalize().unwrap();
        fs::write(folder.join("input"), "").unwrap();
        fs::write(folder.join("lock"), "").unwrap();
        let lock = File::open(folder.join("lock")).unwrap();
        lock.lock().unwrap();
        let _open = (
            File::open(folder.join("input")).unwrap(),
            File::create(folder.join("log")).unwrap(),
            UnixListener::bind(folder.join("socket")).unwrap(),
        );
        let mut paths = written_by(std::process::id().cast_signed()).unwrap();
        paths.retain(|path| path.starts_with(&folder));
        assert_eq!(paths, ["lock", "log", "socket"].map(|name| folder.join(name)));
    }
}
