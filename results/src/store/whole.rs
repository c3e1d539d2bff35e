//! Replaces a file in one step, so that a reader sees the old or the new content, and a failure loses
//! neither.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// The new content of a file. It replaces the old one at [`WholeFile::commit`], and is deleted if it is
/// dropped before that.
#[derive(Debug)]
pub struct WholeFile {
    target: PathBuf,
    /// The temporary file beside the target. `None` once it has replaced the target.
    part: Option<PathBuf>,
    file: File,
}

impl WholeFile {
    /// Begins to replace `target`, which need not exist. A link is replaced itself, and not followed.
    pub fn create(target: &Path) -> io::Result<WholeFile> {
        let mut number = 0_u64;
        let (part, file) = loop {
            let part = target.with_file_name(format!(".rashomon-{number}.part"));
            match File::create_new(&part) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
                file => break (part, file?),
            }
        };
        let whole = WholeFile { target: target.to_owned(), part: Some(part), file };
        if let Some(old) = fs::symlink_metadata(target).ok().filter(fs::Metadata::is_file) {
            whole.file.set_permissions(old.permissions())?;
        }
        Ok(whole)
    }

    /// Replaces the target with what has been written.
    pub fn commit(mut self) -> io::Result<()> {
        // A full disk may be reported only by the sync.
        self.file.sync_data()?;
        self.part.iter().try_for_each(|part| fs::rename(part, &self.target))?;
        self.part = None;
        Ok(())
    }
}

impl Write for WholeFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Drop for WholeFile {
    fn drop(&mut self) {
        if let Some(part) = &self.part {
            let _ = fs::remove_file(part);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn the_old_content_stays_until_the_commit_and_the_permissions_after_it() {
        let folder = tempfile::tempdir().unwrap();
        let target = folder.path().join("file");
        fs::write(&target, "old").unwrap();
        fs::set_permissions(&target, fs::Permissions::from_mode(0o600)).unwrap();
        let [mut dropped, mut kept] = [(); 2].map(|()| WholeFile::create(&target).unwrap());
        dropped.write_all(b"dropped").unwrap();
        kept.write_all(b"new").unwrap();
        drop(dropped);
        assert_eq!(fs::read_to_string(&target).unwrap(), "old");
        kept.commit().unwrap();
        assert_eq!(fs::read_to_string(&target).unwrap(), "new");
        assert_eq!(target.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }
}
