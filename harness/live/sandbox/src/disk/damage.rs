//! Damages and deletes the files of a node: only inside its data folder, and never through a link.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use rand::RngExt;
use rand::seq::SliceRandom;
use rashomon_core::{FaultKind, Rng};
use rashomon_linux::below::{open_below, open_folder, walk};
use rustix::fs::OFlags;

/// Half of the time, the file to damage is chosen among this many newest files, because programs never read
/// most older files.
const RECENT: usize = 4;
/// Damage is limited to this many bytes at the end of a file's content.
const WINDOW: u64 = 1 << 20;
const MAX_CUT: usize = 4096;
const MAX_FLIPS: usize = 8;

/// Empties a data folder.
pub fn wipe(dir: &Path) -> io::Result<()> {
    open_folder(dir)?;
    fs::read_dir(dir)?.try_for_each(|entry| {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())
        } else {
            fs::remove_file(entry.path())
        }
    })
}

/// What was done to a file, and how to undo it.
#[derive(Debug)]
pub struct Damage {
    /// The damage, described for reports.
    pub description: String,
    path: PathBuf,
    length: u64,
    /// The position in the file of the bytes in `before` and `after`, which hold the original and the damaged
    /// content.
    offset: u64,
    before: Vec<u8>,
    after: Vec<u8>,
}

impl Damage {
    /// Damages a random file among those that `is_data` accepts. Returns `None` if none of them has any
    /// content.
    pub fn inflict(
        kind: FaultKind,
        dir: &Path,
        is_data: &dyn Fn(&Path) -> bool,
        rng: &mut Rng,
    ) -> io::Result<Option<Damage>> {
        let root = open_folder(dir)?;
        let mut paths = files_by_age(&root)?;
        paths.retain(|path| is_data(path));
        let candidates = if paths.len() > RECENT && rng.random() { RECENT } else { paths.len() };
        paths[..candidates].shuffle(rng);
        for path in paths {
            let Ok(file) = open_below(&root, &path, OFlags::RDWR) else { continue };
            let Some((offset, before)) = last_content(&file)? else { continue };
            let mut after = before.clone();
            let length = file.metadata()?.len();
            let description = if kind == FaultKind::Truncate {
                after.truncate(before.len() - rng.random_range(1..=before.len().min(MAX_CUT)));
                file.set_len(offset + after.len() as u64)?;
                format!("cut {} from {length} to {} bytes", path.display(), offset + after.len() as u64)
            } else {
                let places: Vec<usize> =
                    (0..rng.random_range(1..=MAX_FLIPS)).map(|_| rng.random_range(0..before.len())).collect();
                let flip = |at: usize| {
                    after[at] = before[at] ^ (1 << rng.random_range(0..8_u8));
                    (offset + at as u64).to_string()
                };
                let places: Vec<String> = places.into_iter().map(flip).collect();
                file.write_all_at(&after, offset)?;
                format!("flipped a bit of {} at each of the offsets {}", path.display(), places.join(" "))
            };
            file.sync_all()?;
            let description = rashomon_user_text::secrets::redact(&description);
            return Ok(Some(Damage { description, path, length, offset, before, after }));
        }
        Ok(None)
    }

    /// Undoes the damage. Returns false if the program has changed that part of the file since.
    pub fn repair(&self, dir: &Path) -> io::Result<bool> {
        let file = open_below(&open_folder(dir)?, &self.path, OFlags::RDWR)?;
        let mut now = vec![0; self.after.len()];
        let length = file.metadata()?.len();
        file.read_exact_at(&mut now, self.offset)?;
        let has_grown = self.after.len() < self.before.len() && length > self.offset + now.len() as u64;
        if now != self.after || has_grown {
            return Ok(false);
        }
        file.write_all_at(&self.before, self.offset)?;
        file.set_len(length.max(self.length))?;
        file.sync_all().map(|()| true)
    }
}

/// The regular files below a folder, newest first. Skips hard-linked files, which may also have a name
/// outside the folder.
fn files_by_age(root: &File) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for found in walk(root) {
        let found = found?;
        let file = found.metadata()?;
        if file.is_file() && file.nlink() == 1 {
            files.push((file.modified()?, found.path));
        }
    }
    files.sort_unstable();
    Ok(files.into_iter().rev().map(|(_, path)| path).collect())
}

/// The last bytes of a file before any preallocated zeros, with their offset.
fn last_content(file: &File) -> io::Result<Option<(u64, Vec<u8>)>> {
    let mut end = file.metadata()?.len();
    while end > 0 {
        let start = end.saturating_sub(WINDOW);
        let mut bytes = vec![0; (end - start) as usize];
        file.read_exact_at(&mut bytes, start)?;
        if let Some(last) = bytes.iter().rposition(|byte| *byte != 0) {
            bytes.truncate(last + 1);
            return Ok(Some((start, bytes)));
        }
        end = start;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use rashomon_core::Seed;

    use super::*;

    #[test]
    fn nothing_is_damaged_or_wiped_through_a_link() {
        let dir = tempfile::tempdir().unwrap();
        let outside = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let outside = outside.path();
        for name in ["soft", "hard"] {
            fs::write(outside.join(name), "precious").unwrap();
        }
        symlink(outside.join("soft"), dir.join("file")).unwrap();
        symlink(outside, dir.join("folder")).unwrap();
        fs::hard_link(outside.join("hard"), dir.join("hard")).unwrap();
        let inflict = |dir: &Path| Damage::inflict(FaultKind::Truncate, dir, &|_| true, &mut Seed(1).rng());
        assert!(inflict(dir).unwrap().is_none());
        assert!(inflict(&dir.join("folder")).is_err() && wipe(&dir.join("folder")).is_err());
        wipe(dir).unwrap();
        assert_eq!(fs::read_dir(dir).unwrap().count(), 0);
        assert_eq!(
            ["soft", "hard"].map(|name| fs::read_to_string(outside.join(name)).unwrap()),
            ["precious"; 2]
        );
    }

    #[test]
    fn every_file_can_be_damaged() {
        let dir = tempfile::tempdir().unwrap();
        let rng = &mut Seed(1).rng();
        (0..8).for_each(|name| fs::write(dir.path().join(name.to_string()), "records").unwrap());
        let mut hit = |_| {
            let damage = Damage::inflict(FaultKind::BitFlip, dir.path(), &|_| true, rng).unwrap().unwrap();
            // Damage would make the file the newest one.
            let age = std::time::Duration::from_secs(damage.path.to_str().unwrap().parse().unwrap());
            File::open(dir.path().join(&damage.path))
                .unwrap()
                .set_modified(std::time::UNIX_EPOCH + age)
                .unwrap();
            damage.path
        };
        // After the first rounds, every file that can be hit has its fixed age.
        let paths: Vec<PathBuf> = (0..300).map(&mut hit).skip(100).collect();
        assert!((0..8).all(|name| paths.contains(&name.to_string().into())));
    }

    #[test]
    fn damage_hits_the_content_and_is_undone_once() {
        for kind in [FaultKind::BitFlip, FaultKind::Truncate] {
            let dir = tempfile::tempdir().unwrap();
            let log = dir.path().join("log");
            let original = [&b"records"[..], &[0; 9000]].concat();
            fs::write(&log, &original).unwrap();
            let damage = Damage::inflict(kind, dir.path(), &|_| true, &mut Seed(1).rng()).unwrap().unwrap();
            assert!(!fs::read(&log).unwrap().starts_with(b"records"));
            assert!(damage.repair(dir.path()).unwrap());
            assert_eq!(fs::read(&log).unwrap(), original);
            assert!(!damage.repair(dir.path()).unwrap());
        }
    }
}
