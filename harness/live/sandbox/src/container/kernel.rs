//! The `/proc` and `/sys` of a container, without the parts that Docker hides or makes read-only.
//!
//! Through those parts, root could change or read the whole machine, even without capabilities.

use std::fs::File;
use std::io;
use std::path::Path;

use rashomon_linux::below::open_below;
use rashomon_linux::doing;
use rashomon_linux::mount::{READ_ONLY, attach, clone_tree, create_inside, mount_new, open_inside, path_of};
use rustix::fs::OFlags;
use rustix::mount::MountFlags;

const READ_ONLY_PROC: [&str; 5] = ["bus", "fs", "irq", "sys", "sysrq-trigger"];
const HIDDEN_PROC: [&str; 10] = [
    "acpi",
    "asound",
    "interrupts",
    "kcore",
    "keys",
    "latency_stats",
    "sched_debug",
    "scsi",
    "timer_list",
    "timer_stats",
];
const HIDDEN_SYS: [&str; 2] = ["firmware", "devices/virtual/powercap"];
const CPUS: &str = "devices/system/cpu";
const FLAGS: MountFlags = MountFlags::RDONLY.union(MountFlags::NODEV).union(MountFlags::NOEXEC);

/// Creates the folders `/proc` and `/sys`, and refuses links in their place. A link could lead elsewhere once
/// the file system is mounted, and later steps would then use files of the container.
pub(super) fn create_mount_points(root: &File) -> io::Result<()> {
    for name in ["proc", "sys"] {
        create_inside(root, &Path::new("/").join(name), true, 0)
            .and_then(|_| open_below(root, name.as_ref(), OFlags::PATH | OFlags::DIRECTORY))
            .map_err(doing(format!("/{name} must be a folder in the image")))?;
    }
    Ok(())
}

/// Mounts `/sys` in a container that does not run yet.
pub(super) fn mount_sys(root: &File) -> io::Result<()> {
    // A user namespace may not be allowed to mount `/sys`. That error is ignored, because programs read only
    // hints about the hardware there.
    if mount_new(root, "/sys", "sysfs", FLAGS, "").is_err() {
        return Ok(());
    }
    let sys = open_inside(root, Path::new("/sys"), OFlags::PATH)?;
    for cpu in std::fs::read_dir(path_of(&sys).join(CPUS))? {
        hide(&sys, &Path::new(CPUS).join(cpu?.file_name()).join("thermal_throttle"))?;
    }
    HIDDEN_SYS.iter().try_for_each(|name| hide(&sys, name.as_ref()))
}

/// Mounts the `/proc` of this process in a container. The process must have its own mount namespace.
///
/// The parts are covered first, while no path to them leads through files of the container.
pub(super) fn mount_proc(root: &File) -> io::Result<()> {
    let proc = File::open("/proc")?;
    for name in READ_ONLY_PROC {
        if let Some(part) = open_part(&proc, name.as_ref())? {
            attach(clone_tree(&path_of(&part), READ_ONLY)?, &part)?;
        }
    }
    HIDDEN_PROC.iter().try_for_each(|name| hide(&proc, name.as_ref()))?;
    attach(clone_tree(&path_of(&proc), 0)?, &open_inside(root, Path::new("/proc"), OFlags::PATH)?)
}

/// Covers a part with an empty folder or file.
fn hide(file_system: &File, name: &Path) -> io::Result<()> {
    let Some(part) = open_part(file_system, name)? else { return Ok(()) };
    if part.metadata()?.is_dir() {
        mount_new(file_system, name, "tmpfs", FLAGS, "mode=555")
    } else {
        attach(clone_tree(Path::new("/dev/null"), READ_ONLY)?, &part)
    }
}

/// Returns `None` if this kernel lacks the part.
fn open_part(file_system: &File, name: &Path) -> io::Result<Option<File>> {
    match open_inside(file_system, name, OFlags::PATH) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Ok(None)
        }
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_in_the_place_of_proc_is_refused() {
        let image = tempfile::tempdir().unwrap();
        let root = File::open(&image).unwrap();
        create_mount_points(&root).unwrap();
        std::fs::rename(image.path().join("proc"), image.path().join("other")).unwrap();
        std::os::unix::fs::symlink("other", image.path().join("proc")).unwrap();
        assert!(create_mount_points(&root).unwrap_err().to_string().contains("/proc must be a folder"));
    }
}
