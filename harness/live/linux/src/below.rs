//! Opens and lists the files below a folder that another program controls, without following any link.
//!
//! That program can replace a folder by a link at any time. So checking a path and then using it is not
//! safe. Here, the kernel refuses links in the same call that opens the file.

use std::fs::{self, File, ReadDir};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{Mode, OFlags, ResolveFlags, openat2};

use crate::mount::path_of;

/// Opens a folder, unless it was replaced by a link.
pub fn open_folder(dir: &Path) -> io::Result<File> {
    Ok(rustix::fs::open(dir, OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?.into())
}

/// Opens a file below a folder, or for an empty path the folder itself. The kernel refuses links, other
/// mounts and `..`.
pub fn open_below(folder: &File, path: &Path, mut flags: OFlags) -> io::Result<File> {
    let resolve = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS | ResolveFlags::NO_XDEV;
    if !flags.contains(OFlags::PATH) {
        // Opening a named pipe must not wait for its other end.
        flags |= OFlags::NONBLOCK;
    }
    Ok(openat2(folder, Path::new(".").join(path), flags | OFlags::CLOEXEC, Mode::empty(), resolve)?.into())
}

/// Lists everything below a folder, parents first. It enters no other mount, and continues after an error.
pub fn walk(root: &File) -> impl Iterator<Item = io::Result<Found>> {
    let mut walk = Walk { root, current: None, pending: vec![PathBuf::new()] };
    std::iter::from_fn(move || walk.advance().transpose())
}

/// A file, folder or link that [`walk`] has found.
#[derive(Debug)]
pub struct Found {
    /// Its path relative to the root, for [`open_below`].
    pub path: PathBuf,
    /// Its type when it was listed.
    pub kind: fs::FileType,
    folder: Arc<File>,
}

impl Found {
    /// Its attributes. For a link, they are those of the link itself.
    pub fn metadata(&self) -> io::Result<fs::Metadata> {
        fs::symlink_metadata(path_of(&self.folder).join(self.path.file_name().unwrap_or_default()))
    }
}

struct Walk<'a> {
    root: &'a File,
    /// The folder that is being listed. It must stay open: with musl, a `DirEntry` finds its file by path.
    current: Option<(PathBuf, Arc<File>, ReadDir)>,
    pending: Vec<PathBuf>,
}

impl Walk<'_> {
    fn advance(&mut self) -> io::Result<Option<Found>> {
        loop {
            if let Some((parent, folder, entries)) = &mut self.current
                && let Some(entry) = entries.next().transpose()?
            {
                let path = parent.join(entry.file_name());
                let kind = entry.file_type()?;
                if kind.is_dir() {
                    self.pending.push(path.clone());
                }
                return Ok(Some(Found { path, kind, folder: Arc::clone(folder) }));
            }
            self.current = None;
            let Some(path) = self.pending.pop() else { return Ok(None) };
            let folder = match open_below(self.root, &path, OFlags::PATH | OFlags::DIRECTORY) {
                Err(error) if error.kind() == io::ErrorKind::CrossesDevices => continue,
                result => result?,
            };
            let entries = fs::read_dir(path_of(&folder))?;
            self.current = Some((path, Arc::new(folder), entries));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_that_becomes_a_link_is_not_entered() {
        let top = tempfile::tempdir().unwrap();
        let inner = top.path().join("outer/inner");
        fs::create_dir_all(&inner).unwrap();
        let root = open_folder(top.path()).unwrap();
        let mut paths = walk(&root).flatten().map(|found| found.path);
        assert_eq!(paths.nth(1), Some("outer/inner".into()));
        fs::remove_dir(&inner).unwrap();
        std::os::unix::fs::symlink("/", &inner).unwrap();
        assert_eq!(paths.next(), None);
    }
}
