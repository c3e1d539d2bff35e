//! Mounts the file system of a container. This code runs in the thread that owns the node's mount namespace.
//!
//! ```text
//! DISK/layers/root        the writable layer           STAGE/layers/NAME   an overlay of image and layer
//! DISK/layers/NAME        changes to a user's folder   STAGE/files         /etc/hosts and other small files
//! DISK/volumes/NAME       a volume                     STAGE/root          what the container sees
//! ```
//!
//! DISK is the node's disk. STAGE is a file system in memory on which the container's mounts are assembled.
//! `STAGE/root` is mounted anew for each start, which empties `/dev/shm`. Overlays stay mounted until the
//! power fails, because unmounting an overlay would sync the node's disk.

use std::ffi::CString;
use std::fs::{self, File, FileTimes, Permissions};
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

use rashomon_disk::LAYERS;
use rashomon_linux::below::{open_below, open_folder};
use rashomon_linux::doing;
use rashomon_linux::mount::{
    HARMLESS, READ_ONLY, attach, bind, clone_tree, create_inside, mount_new, mount_private, open_inside,
    path_of, set_attributes,
};
use rashomon_system_file::{Container, Mount, Source};
use rustix::fs::{CWD, Mode, OFlags, ResolveFlags};
use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags};

use super::kernel;

/// The file in a container to which an Antithesis SDK writes its assertions.
pub(super) const SDK_FILE: &str = "/rashomon/sdk.jsonl";

const DEVICES: [&str; 6] = ["null", "zero", "full", "random", "urandom", "tty"];
/// Docker's size of `/dev/shm` in bytes.
const SHARED_MEMORY: u64 = 64 << 20;

/// The two folders that hold the files of a container: the node's disk, and the in-memory stage on which the
/// mounts are assembled.
#[derive(Clone, Debug)]
pub struct Place {
    /// The mount point of the node's disk.
    pub disk: PathBuf,
    /// The mount point of the stage.
    pub stage: PathBuf,
}

impl Place {
    /// The root folder of the container.
    pub fn root(&self) -> PathBuf {
        self.stage.join("root")
    }

    /// The folder that stores the anonymous volume which is mounted at `target` in the container.
    pub(crate) fn anonymous_volume(&self, target: &str) -> PathBuf {
        self.disk.join("volumes").join(flat_name(target))
    }

    /// Mounts the in-memory file system of the stage, unless it is mounted already.
    pub fn mount_stage(&self) -> io::Result<()> {
        if self.root().exists() {
            return Ok(());
        }
        mount_private(&self.stage)?;
        ["root", "files", "layers"].into_iter().try_for_each(|name| fs::create_dir(self.stage.join(name)))
    }

    /// Unmounts the stage with all overlays.
    pub fn unmount(&self) -> io::Result<()> {
        Ok(rustix::mount::unmount(&self.stage, UnmountFlags::DETACH)?)
    }

    /// Deletes the writable layer, as Docker does when it replaces a container. The layer must not be
    /// mounted.
    pub fn remove_layer(&self) -> io::Result<()> {
        let layer = self.disk.join(LAYERS).join("root");
        if layer.exists() { fs::remove_dir_all(layer) } else { Ok(()) }
    }

    /// Mounts the root of a container on the stage. `sources` has the result of [`Place::source`] for each
    /// mount. `etc` has the name and text of files in `/etc`.
    pub fn mount_root(
        &self,
        container: &Container,
        sources: Vec<Option<OwnedFd>>,
        etc: &[(&str, String)],
    ) -> io::Result<()> {
        match rustix::mount::unmount(self.root(), UnmountFlags::DETACH) {
            Ok(()) | Err(Errno::INVAL) => {}
            Err(error) => return Err(error.into()),
        }
        let layer = self.overlay("root", &container.image.root).map_err(doing("mounting the image"))?;
        attach(clone_tree(&layer, HARMLESS)?, &File::open(self.root())?)?;
        let root = File::open(self.root())?;
        kernel::create_mount_points(&root)?;
        kernel::mount_sys(&root).map_err(doing("/sys"))?;
        mount_devices(&root, container.options.shared_memory.unwrap_or(SHARED_MEMORY))
            .map_err(doing("/dev"))?;
        mount_new(&root, "/rashomon", "tmpfs", MountFlags::NODEV, "mode=755")?;
        create_inside(&root, Path::new(SDK_FILE), false, 0)?;
        for (name, text) in etc {
            bind(
                &root,
                &Path::new("/etc").join(name),
                clone_tree(&self.write_file(name, text, 0o644)?, HARMLESS)?,
            )?;
        }
        for (mount, source) in container.options.mounts.iter().zip(sources) {
            let options = if let Source::Memory(options) = &mount.source { options.as_str() } else { "" };
            let mounted = match source {
                Some(source) => bind(&root, &mount.target, source),
                None => mount_new(&root, &mount.target, "tmpfs", MountFlags::NODEV, options),
            };
            mounted.map_err(doing(format!("mounting {}", mount.target.display())))?;
        }
        create_inside(&root, &container.working_dir(), true, 0).map_err(doing("the working directory"))?;
        if container.options.is_read_only {
            set_attributes(&root, READ_ONLY, 0)?;
        }
        Ok(())
    }

    /// Prepares the files for `mount`, and returns them as a mount that is not attached anywhere yet. Returns
    /// `None` for a tmpfs, which has no source.
    ///
    /// A new volume gets a copy of `contents`, or else is an empty folder that belongs to `owner`.
    /// `is_written` says whether any node can change the files.
    pub fn source(
        &self,
        mount: &Mount,
        contents: Option<PathBuf>,
        owner: (u32, u32),
        is_written: bool,
    ) -> io::Result<Option<OwnedFd>> {
        let name = match &mount.source {
            Source::Volume { name: Some(name), .. } => flat_name(name),
            Source::Bind(path) => {
                let name = path.file_name().unwrap_or_default();
                let hash = crc32c::crc32c(path.as_os_str().as_encoded_bytes());
                format!("{:.50}@{hash:08x}", name.to_string_lossy())
            }
            Source::Volume { .. } | Source::Text(..) | Source::Memory(_) => {
                flat_name(&mount.target.to_string_lossy())
            }
        };
        let files = match &mount.source {
            Source::Memory(_) => return Ok(None),
            Source::Text(text, mode) => File::open(self.write_file(&name, text, *mode)?)?,
            Source::Bind(path) => match open_bind(path)? {
                // An overlay also keeps a node from connecting to the sockets in the folder.
                Some(folder) if folder.metadata()?.is_dir() => {
                    File::open(self.overlay(&name, &path_of(&folder))?)?
                }
                Some(file) if mount.is_read_only && !is_written => file,
                Some(file) => self.volume(&name, |volume| copy_file(&path_of(&file), volume))?,
                // For a path that does not exist, Docker creates an empty folder too.
                None => self.volume(&name, |volume| create_folder(volume, owner))?,
            },
            Source::Volume { .. } => self.volume(&name, |volume| match contents {
                Some(contents) => copy(&contents, volume),
                None => create_folder(volume, owner),
            })?,
        };
        let attributes = if mount.is_read_only { HARMLESS | READ_ONLY } else { HARMLESS };
        clone_tree(&path_of(&files), attributes).map(Some)
    }

    /// Opens a volume without following links. If the volume is new, `create` first gets its path.
    fn volume(&self, name: &str, create: impl FnOnce(&Path) -> io::Result<()>) -> io::Result<File> {
        let path = self.disk.join("volumes");
        fs::create_dir_all(&path)?;
        let volumes = open_folder(&path)?;
        let open = || open_below(&volumes, name.as_ref(), OFlags::PATH);
        match open() {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                create(&path_of(&volumes).join(name))?;
                open()
            }
            result => result,
        }
    }

    /// Mounts a writable layer over a folder, unless it is mounted already. Returns the path of the overlay.
    fn overlay(&self, name: &str, lower: &Path) -> io::Result<PathBuf> {
        let merged = self.stage.join("layers").join(name);
        let layers = self.disk.join(LAYERS);
        if merged.exists() {
            return Ok(merged);
        }
        let upper = layers.join(name);
        let work = layers.join(".work").join(name);
        fs::create_dir_all(&work)?;
        if !upper.exists() {
            fs::create_dir(&upper)?;
            copy_attributes(&lower.metadata()?, &upper)?;
        }
        // The mount options name the folders by file descriptor, so special characters in their paths need no
        // escaping.
        let folders =
            [File::open(lower).map_err(doing(lower.display()))?, File::open(upper)?, File::open(work)?];
        let [lower, upper, work] = folders.each_ref().map(|folder| path_of(folder).display().to_string());
        let options =
            CString::new(format!("lowerdir={lower},upperdir={upper},workdir={work},userxattr,index=off"))?;
        fs::create_dir(&merged)?;
        let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOATIME;
        rustix::mount::mount("overlay", &merged, "overlay", flags, Some(options.as_c_str()))
            .map_err(doing("overlayfs"))?;
        Ok(merged)
    }

    fn write_file(&self, name: &str, text: &str, mode: u32) -> io::Result<PathBuf> {
        let path = self.stage.join("files").join(name);
        fs::write(&path, text)?;
        fs::set_permissions(&path, Permissions::from_mode(mode)).map(|()| path)
    }
}

/// Escapes a path so that it is a single file name. Different paths get different names.
fn flat_name(path: &str) -> String {
    match path {
        // These would name the folder of all volumes, or the whole disk.
        "" | "." | ".." => format!("%{path}"),
        _ => path.replace('%', "%25").replace('+', "%2B").replace('/', "+"),
    }
}

/// Opens a file or folder of the user. Returns `None` if it does not exist.
///
/// The links in the path were resolved when the system file was checked. A link that has appeared since may
/// be from a container, so it counts as a missing file.
fn open_bind(path: &Path) -> io::Result<Option<File>> {
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let file = match rustix::fs::openat2(CWD, path, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS) {
        Err(Errno::NOENT | Errno::NOTDIR | Errno::ACCESS | Errno::LOOP) => return Ok(None),
        result => File::from(result?),
    };
    let kind = file.metadata()?.file_type();
    if !kind.is_dir() && !kind.is_file() {
        return Err(io::Error::other(format!("{} is neither a file nor a folder", path.display())));
    }
    Ok(Some(file))
}

fn create_folder(path: &Path, (uid, gid): (u32, u32)) -> io::Result<()> {
    fs::create_dir(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o755))?;
    lchown(path, Some(uid), Some(gid))
}

fn mount_devices(root: &File, shared_memory: u64) -> io::Result<()> {
    mount_new(root, "/dev", "tmpfs", MountFlags::NODEV, "mode=755")?;
    for device in DEVICES.map(|name| Path::new("/dev").join(name)).iter().filter(|device| device.exists()) {
        // A read-only mount of a device still allows writes to the device, but protects its owner and
        // permissions from changes.
        bind(root, device, clone_tree(device, READ_ONLY)?)?;
    }
    mount_new(root, "/dev/shm", "tmpfs", MountFlags::NODEV, &format!("size={shared_memory}"))?;
    mount_new(root, "/dev/pts", "devpts", MountFlags::NOEXEC, "newinstance,ptmxmode=666")?;
    let folder = open_inside(root, Path::new("/dev"), OFlags::PATH)?;
    let links = [
        ("fd", "/proc/self/fd"),
        ("stdin", "fd/0"),
        ("stdout", "fd/1"),
        ("stderr", "fd/2"),
        ("ptmx", "pts/ptmx"),
    ];
    Ok(links.into_iter().try_for_each(|(name, target)| rustix::fs::symlinkat(target, &folder, name))?)
}

/// Copies files, folders and links with their attributes. Follows no link.
fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let file = from.symlink_metadata()?;
    if file.is_symlink() {
        symlink(fs::read_link(from)?, to)?;
    } else if file.is_dir() {
        fs::create_dir(to)?;
        fs::read_dir(from)?
            .try_for_each(|entry| entry.and_then(|entry| copy(&entry.path(), &to.join(entry.file_name()))))?;
    } else if file.is_file() {
        return copy_file(from, to);
    } else {
        return Ok(());
    }
    copy_attributes(&file, to)
}

fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    let mut original = File::open(from)?;
    let attributes = original.metadata()?;
    let mut copy = File::create_new(to)?;
    io::copy(&mut original, &mut copy)?;
    // Keep the modification time. Faults prefer to damage the newest files, which should be files that the
    // program has written.
    copy.set_times(FileTimes::new().set_modified(attributes.modified()?))?;
    copy_attributes(&attributes, to)
}

fn copy_attributes(from: &fs::Metadata, to: &Path) -> io::Result<()> {
    match lchown(to, Some(from.uid()), Some(from.gid())) {
        // `EINVAL` is ignored: it means that the owner's id is not mapped in this user namespace.
        Err(error) if error.raw_os_error() != Some(libc::EINVAL) => Err(error),
        _ if from.is_symlink() => Ok(()),
        _ => fs::set_permissions(to, from.permissions()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_source_of_a_mount_is_never_a_parent_a_link_or_a_socket() {
        let folder = tempfile::tempdir().unwrap();
        let place = Place { disk: folder.path().canonicalize().unwrap(), stage: PathBuf::new() };
        let volumes = place.disk.join("volumes");
        let open = |name| place.volume(&flat_name(name), |path| fs::create_dir(path));
        let names = ["", ".", "..", "%..", "../.."];
        for name in names {
            open(name).unwrap();
        }
        assert_eq!(volumes.read_dir().unwrap().count(), names.len());

        symlink("/", volumes.join("link")).unwrap();
        assert!(open("link").is_err());
        assert!(open_bind(&volumes.join("link/etc")).unwrap().is_none());
        let _socket = std::os::unix::net::UnixListener::bind(volumes.join("socket")).unwrap();
        assert!(open_bind(&volumes.join("socket")).is_err());
    }
}
