//! Writes the configuration files of a node.

use std::fs::{File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{PermissionsExt, fchown};
use std::path::Path;

use rashomon_linux::below::{open_below, open_folder};
use rashomon_system_file::RenderedFile;
use rustix::fs::{Mode, OFlags, mkdirat};

/// Writes a file and creates its parent folders. Never follows links.
pub(super) fn write(rendered: &RenderedFile, dir: &Path, owner: Option<(u32, u32)>) -> io::Result<()> {
    let give = |file: &File| fchown(file, owner.map(|(uid, _)| uid), owner.map(|(_, gid)| gid));
    let root = open_folder(dir)?;
    let mut folder = root.try_clone()?;
    for name in rendered.path.parent().into_iter().flatten() {
        let is_new = mkdirat(&folder, name, Mode::from_raw_mode(0o755)).is_ok();
        folder = open_below(&folder, Path::new(name), OFlags::DIRECTORY)?;
        if is_new {
            give(&folder)?;
        }
    }
    // Remove the old file, whose mode may forbid writing.
    let _ = rustix::fs::unlinkat(
        &folder,
        rendered.path.file_name().unwrap_or_default(),
        rustix::fs::AtFlags::empty(),
    );
    let mut file = open_below(&root, &rendered.path, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?;
    give(&file)?;
    file.set_permissions(Permissions::from_mode(rendered.mode))?;
    file.write_all(rendered.text.as_bytes())
}
