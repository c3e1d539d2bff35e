//! Syncs of whole disks, which both supervisors and the harness make.

use std::fs::File;
use std::io;
use std::path::Path;

/// Makes everything on the disk at this folder durable.
pub(crate) fn sync(folder: &Path, is_fuse: bool) -> io::Result<()> {
    if is_fuse { rashomon_disk::sync(folder) } else { Ok(rustix::fs::syncfs(File::open(folder)?)?) }
}
