//! Finds the processes, mounts and loop devices that still use a temporary folder.
//!
//! The search is for the random name of the folder, not for its whole path, because the kernel may show
//! another path for a file that was opened in another mount namespace.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// Describes each process that has the folder in its command line.
pub fn processes(folder: &Path) -> Vec<String> {
    mentions(folder, paths("/proc/[0-9]*/cmdline"))
}

/// Describes each mount in the folder, and each loop device whose image is in the folder.
pub fn disks(folder: &Path) -> Vec<String> {
    // The harness mounts disks in namespaces that belong to single threads. One table for each namespace is
    // enough.
    let mount_tables: BTreeMap<PathBuf, PathBuf> = paths("/proc/[0-9]*/task/*")
        .filter_map(|thread| Some((fs::read_link(thread.join("ns/mnt")).ok()?, thread.join("mountinfo"))))
        .collect();
    // An image has no name, so `losetup --associated` cannot find it. The kernel still shows its folder.
    let images = paths("/sys/block/*/loop/backing_file");
    mentions(folder, mount_tables.into_values().chain(images))
}

fn paths(pattern: &str) -> impl Iterator<Item = PathBuf> {
    glob::glob(pattern).expect("the pattern is valid").flatten()
}

/// The lines of these files that mention the folder.
fn mentions(folder: &Path, files: impl Iterator<Item = PathBuf>) -> Vec<String> {
    let name = folder.file_name().expect("a temporary folder has a name").to_string_lossy();
    let mut found = Vec::new();
    for file in files {
        // The file disappears when its process ends or its device is detached.
        let bytes = fs::read(&file).unwrap_or_default();
        for line in String::from_utf8_lossy(&bytes).lines().filter(|line| line.contains(&*name)) {
            found.push(format!("{}: {}", file.display(), line.replace('\0', " ")));
        }
    }
    found
}
