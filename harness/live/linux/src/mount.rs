//! Mounts, and paths that cannot leave a root folder.

use std::ffi::CString;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, Mode, OFlags, ResolveFlags};
use rustix::io::Errno;
use rustix::mount::{MountFlags, MoveMountFlags, OpenTreeFlags};

use crate::below::open_below;

/// The attribute of a read-only mount.
pub const READ_ONLY: u64 = libc::MOUNT_ATTR_RDONLY;
/// The attributes of a mount on which setuid bits and devices have no effect.
pub const HARMLESS: u64 = libc::MOUNT_ATTR_NOSUID | libc::MOUNT_ATTR_NODEV;
/// Maximum number of links in the path of a mount.
const MAX_LINKS: u32 = 40;

/// Mounts an empty file system in memory, which only this user can enter.
pub fn mount_private(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    Ok(rustix::mount::mount(
        "tmpfs",
        folder,
        "tmpfs",
        MountFlags::NOSUID | MountFlags::NODEV,
        Some(c"mode=700"),
    )?)
}

/// Opens a path with `root` as the root folder, so that neither `..` nor a symbolic link can escape from it.
pub fn open_inside(root: &File, path: &Path, flags: OFlags) -> io::Result<File> {
    let resolve = ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS;
    loop {
        match rustix::fs::openat2(root, path, flags | OFlags::CLOEXEC, Mode::empty(), resolve) {
            // Retry: any concurrent rename or mount on this machine interrupts a lookup that contains `..`.
            Err(Errno::AGAIN) => {}
            result => return Ok(result?.into()),
        }
    }
}

/// Like [`open_inside`], but creates a missing folder or file. `links` counts the links followed so far.
pub fn create_inside(root: &File, path: &Path, is_folder: bool, links: u32) -> io::Result<File> {
    let (parent, name) = match (open_inside(root, path, OFlags::PATH), path.parent().zip(path.file_name())) {
        (Err(error), Some(parts)) if error.kind() == io::ErrorKind::NotFound && links < MAX_LINKS => parts,
        (result, _) => return result,
    };
    let folder = create_inside(root, parent, true, links)?;
    if let Ok(target) = fs::read_link(path_of(&folder).join(name)) {
        return create_inside(root, &parent.join(target), is_folder, links + 1);
    }
    let (kind, mode) = (rustix::fs::FileType::RegularFile, Mode::from_raw_mode(0o755));
    let result = if is_folder {
        rustix::fs::mkdirat(&folder, name, mode)
    } else {
        rustix::fs::mknodat(&folder, name, kind, mode, 0)
    };
    match result {
        // A container that shares the folder has created the name meanwhile.
        Err(Errno::EXIST) => return create_inside(root, path, is_folder, links + 1),
        result => result?,
    }
    // The umask of the harness must not apply. A container that shares the folder may have replaced the name
    // by a link already, which `chmod` would follow.
    let created = open_below(&folder, name.as_ref(), OFlags::PATH)?;
    rustix::fs::chmod(path_of(&created), mode)?;
    Ok(created)
}

/// Opens or creates the target of a mount. A link must not lead to `root` itself, because a mount there would
/// replace all files, including the mount points that were checked before.
fn mount_point(root: &File, path: &Path, is_folder: bool) -> io::Result<File> {
    let target = create_inside(root, path, is_folder, 0)?;
    if is_same_file(&target, root)? {
        return Err(io::Error::other("it is a link to the root folder"));
    }
    Ok(target)
}

pub(crate) fn is_same_file(one: &File, other: &File) -> io::Result<bool> {
    let identity = |file: &File| file.metadata().map(|file| (file.dev(), file.ino()));
    Ok(identity(one)? == identity(other)?)
}

/// A path that leads to an open file.
pub fn path_of(file: &File) -> PathBuf {
    format!("/proc/thread-self/fd/{}", file.as_raw_fd()).into()
}

/// Mounts a new file system of this kind at a path inside `root`.
pub fn mount_new(
    root: &File,
    target: impl AsRef<Path>,
    kind: &str,
    flags: MountFlags,
    options: &str,
) -> io::Result<()> {
    let (target, options) = (mount_point(root, target.as_ref(), true)?, CString::new(options)?);
    Ok(rustix::mount::mount(
        kind,
        path_of(&target),
        kind,
        flags | MountFlags::NOSUID,
        Some(options.as_c_str()),
    )?)
}

/// Attaches a detached mount at a path inside `root`.
pub fn bind(root: &File, target: &Path, source: OwnedFd) -> io::Result<()> {
    let source = File::from(source);
    let target = mount_point(root, target, source.metadata()?.is_dir())?;
    attach(source.into(), &target)
}

/// A detached copy of the mounts at a path, with more attributes.
pub fn clone_tree(path: &Path, attributes: u64) -> io::Result<OwnedFd> {
    let flags =
        OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC | OpenTreeFlags::AT_RECURSIVE;
    let tree = rustix::mount::open_tree(CWD, path, flags)?;
    set_attributes(&tree, attributes, libc::AT_RECURSIVE).map(|()| tree)
}

/// Attaches a detached mount on top of a file or folder.
pub fn attach(tree: OwnedFd, target: &File) -> io::Result<()> {
    let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_EMPTY_PATH;
    Ok(rustix::mount::move_mount(tree, "", target, "", flags)?)
}

/// Adds attributes to a mount. `flags` are those of `mount_setattr`.
#[expect(unsafe_code, reason = "`mount_setattr` has no safe wrapper")]
pub fn set_attributes(mount: impl AsFd, attributes: u64, flags: i32) -> io::Result<()> {
    let change = libc::mount_attr { attr_set: attributes, attr_clr: 0, propagation: 0, userns_fd: 0 };
    let (mount, flags) = (mount.as_fd().as_raw_fd(), flags | libc::AT_EMPTY_PATH);
    // SAFETY: The kernel reads the path and `change`, which outlive the call.
    let result = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            mount,
            c"".as_ptr(),
            flags,
            &raw const change,
            size_of_val(&change),
        )
    };
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};

    use rustix::fs::{RenameFlags, renameat_with};

    use super::*;

    /// The race of CVE-2021-30465.
    #[test]
    fn a_mount_point_that_is_exchanged_with_a_link_stays_inside() {
        let [inside, outside] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        fs::set_permissions(&outside, fs::Permissions::from_mode(0o700)).unwrap();
        let root = File::open(&inside).unwrap();
        let names: Vec<String> = (0..2000).map(|number| number.to_string()).collect();
        for name in &names {
            symlink(&outside, inside.path().join(format!("link-{name}"))).unwrap();
        }
        std::thread::scope(|scope| {
            let creator = scope.spawn(|| {
                for name in &names {
                    // It may refuse the link.
                    let _ = create_inside(&root, &Path::new("/").join(name).join("target"), true, 0);
                }
            });
            for name in &names {
                let link = format!("link-{name}");
                let exchange = || renameat_with(&root, &link, &root, name, RenameFlags::EXCHANGE);
                while exchange().is_err() && !creator.is_finished() {}
            }
        });
        assert_eq!(outside.path().metadata().unwrap().mode() & 0o777, 0o700);
        assert_eq!(outside.path().read_dir().unwrap().count(), 0);
    }
}
