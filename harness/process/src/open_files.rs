//! The files that `/proc` shows a process to hold open.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use procfs_core::FromRead;
use procfs_core::net::UnixNetEntries;
use rashomon_linux::tree;

/// The files that the processes below this supervisor have open for writing, and the paths of their Unix
/// sockets. A process that has ended, or cannot be inspected, has none.
pub fn written_paths(supervisor: i32) -> BTreeSet<PathBuf> {
    let processes = tree::descendants(supervisor).unwrap_or_default();
    processes.into_iter().flat_map(|pid| written_by(pid).unwrap_or_default()).collect()
}

fn written_by(pid: i32) -> io::Result<Vec<PathBuf>> {
    let targets = writable_descriptors(pid)?;
    let sockets = UnixNetEntries::from_file(format!("/proc/{pid}/net/unix")).map_err(io::Error::other)?;
    let current_folder = fs::read_link(format!("/proc/{pid}/cwd"))?;
    let own_sockets = (sockets.0.into_iter())
        .filter(|socket| targets.contains(Path::new(&format!("socket:[{}]", socket.inode))))
        .filter_map(|socket| Some(current_folder.join(socket.path?)));
    Ok(targets.iter().filter(|target| target.is_absolute()).cloned().chain(own_sockets).collect())
}

/// What the descriptors refer to through which a process can write. The permissions of each link in `/proc`
/// show how its descriptor was opened.
fn writable_descriptors(pid: i32) -> io::Result<BTreeSet<PathBuf>> {
    let is_writable = |link: &fs::DirEntry| {
        link.metadata().is_ok_and(|metadata| metadata.permissions().mode() & 0o200 != 0)
    };
    let links = fs::read_dir(format!("/proc/{pid}/fd"))?.flatten().filter(is_writable);
    Ok(links.flat_map(|link| fs::read_link(link.path())).collect())
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn written_files_and_sockets_count_but_a_file_that_is_only_read_does_not() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path().canonicalize().unwrap();
        fs::write(folder.join("input"), "").unwrap();
        let _open = (
            File::open(folder.join("input")).unwrap(),
            File::create(folder.join("lock")).unwrap(),
            UnixListener::bind(folder.join("socket")).unwrap(),
        );
        let mut paths = written_by(std::process::id().cast_signed()).unwrap();
        paths.retain(|path| path.starts_with(&folder));
        assert_eq!(paths, [folder.join("lock"), folder.join("socket")]);
    }
}
