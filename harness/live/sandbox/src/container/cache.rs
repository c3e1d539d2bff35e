//! The cache of exported container images, in a folder that only the current user can enter.
//!
//! Each entry is a folder with the files of one image and a JSON description. It is written under a temporary
//! name and renamed when it is complete. A process that uses an entry holds a shared lock on the entry. A
//! process that adds or removes entries locks the whole cache.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rashomon_linux::{Ids, doing};
use rashomon_process::privileges;
use rashomon_process::subprocess::Subprocess;
use rashomon_system_file::{Description, Engine};
use rashomon_user_text::secrets;
use rustix::process::geteuid;
use serde::{Deserialize, Serialize};

use crate::line::PROGRAM_VARIABLE;

/// The folder of an entry that is being written or removed.
pub(super) const PARTIAL: &str = "partial";
/// The name of the JSON file that describes the image of an entry.
pub(super) const LABEL: &str = "image.json";

/// An image in the cache.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CachedImage {
    /// The name under which the image was exported.
    pub name: String,
    /// The id of the image.
    pub id: String,
    /// The size of its files in bytes.
    pub bytes: u64,
}

/// The parameters of the process that exports one image.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Export {
    pub(super) engine: Engine,
    pub(super) image: CachedImage,
    /// The folder of the new entry.
    pub(super) entry: PathBuf,
    pub(super) ids: Ids,
    /// The process id of the harness.
    pub(super) parent: u32,
}

/// The folder of the cache, which may not exist yet.
pub fn folder() -> PathBuf {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    // Under `sudo`, the variables may name the folders of another user.
    let is_own = |path: &PathBuf| {
        let existing = path.ancestors().find_map(|path| path.metadata().ok());
        !geteuid().is_root() || existing.is_some_and(|folder| folder.uid() == 0)
    };
    let caches = variable("XDG_CACHE_HOME").or_else(|| Some(variable("HOME")?.join(".cache")));
    // Each mapping of user ids gets its own cache. The mapping determines who owns the files, and a process
    // with another mapping could not remove them.
    let name = match Ids::of_user() {
        Ids::All => "images".to_owned(),
        Ids::Subordinate { user, group } => format!("images-{user}-{group}"),
        Ids::One => "images-one-id".to_owned(),
    };
    caches.filter(is_own).unwrap_or_else(|| "/var/cache".into()).join("rashomon").join(name)
}

/// The images in the cache.
pub fn list() -> Vec<CachedImage> {
    entries(&folder()).into_iter().map(|(_, image)| image).collect()
}

/// Removes all images that no process uses. This process must have a single thread, and may enter a user
/// namespace.
pub fn clear() -> io::Result<()> {
    if matches!(Ids::of_user(), Ids::Subordinate { .. }) {
        privileges::acquire()?;
    }
    let cache = create()?;
    let _lock = lock(&cache)?;
    entries(&cache).iter().try_for_each(|(entry, _)| remove_unless_used(entry))
}

/// Returns the folder with the files of an image, and a lock that protects the folder from removal. Exports
/// the image first if it is not in the cache.
pub fn files(engine: &Engine, name: &str, image: &Description) -> io::Result<(PathBuf, File)> {
    let ids = Ids::of_user();
    let entry = create()?.join(image.id.trim_start_matches("sha256:"));
    let open = || {
        let lock = File::open(&entry)?;
        lock.lock_shared()?;
        // Another process may have removed the entry before it was locked.
        entry.join("root").metadata().map(|_| (entry.join("root"), lock))
    };
    open().or_else(|_| {
        let image = CachedImage { name: secrets::redact(name), id: image.id.clone(), bytes: image.size };
        let export =
            Export { engine: engine.clone(), image, entry: entry.clone(), ids, parent: std::process::id() };
        let mut exporter = Command::new("/proc/self/exe");
        exporter
            .args(Subprocess::Exporter.arguments())
            .env(PROGRAM_VARIABLE, serde_json::to_string(&export)?);
        // In a separate process group, the exporter survives Ctrl-C and can clean up.
        let output = exporter.process_group(0).stdin(Stdio::null()).stderr(Stdio::inherit()).output()?;
        if !output.stdout.is_empty() {
            let reason = String::from_utf8_lossy(&output.stdout);
            return Err(io::Error::other(format!("{name} cannot be exported: {}", reason.trim())));
        }
        open().map_err(doing(format!("{name} was not exported")))
    })
}

fn create() -> io::Result<PathBuf> {
    let cache = folder();
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(&cache)
        .and_then(|()| match cache.metadata()?.uid() {
            owner if owner == geteuid().as_raw() => {
                fs::set_permissions(&cache, Permissions::from_mode(0o700))
            }
            _ => Err(io::Error::other("it belongs to another user")),
        })
        .map_err(doing(format!("the cache {} (XDG_CACHE_HOME can move it)", cache.display())))?;
    Ok(cache)
}

/// Locks the cache for changes, and removes what an interrupted change has left.
pub(super) fn lock(cache: &Path) -> io::Result<File> {
    let lock = File::open(cache)?;
    lock.lock()?;
    remove(&cache.join(PARTIAL))?;
    Ok(lock)
}

pub(super) fn entries(cache: &Path) -> Vec<(PathBuf, CachedImage)> {
    let folders = fs::read_dir(cache).into_iter().flatten().flatten().map(|entry| entry.path());
    let label = |entry: PathBuf| {
        Some((entry.clone(), serde_json::from_slice(&fs::read(entry.join(LABEL)).ok()?).ok()?))
    };
    folders.filter(|entry| !entry.ends_with(PARTIAL)).filter_map(label).collect()
}

/// Removes an entry, unless a process is using it. The caller must have locked the cache.
pub(super) fn remove_unless_used(entry: &Path) -> io::Result<()> {
    let lock = File::open(entry)?;
    let partial = entry.with_file_name(PARTIAL);
    if lock.try_lock().is_err() {
        return Ok(());
    }
    fs::rename(entry, &partial)?;
    remove(&partial)
}

/// Removes a folder if it exists, even if it has folders that are not writable.
pub(super) fn remove(folder: &Path) -> io::Result<()> {
    if !folder.exists() {
        return Ok(());
    }
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        fs::set_permissions(&folder, Permissions::from_mode(0o700)).map_err(doing(folder.display()))?;
        let entries = fs::read_dir(folder)?.flatten();
        folders.extend(
            entries
                .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
                .map(|entry| entry.path()),
        );
    }
    fs::remove_dir_all(folder).map_err(doing(folder.display()))
}
