//! The link `latest` in a folder of runs.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use super::{RunFolder, StoreError};
use crate::comparison::Comparison;

pub(super) const LATEST: &str = "latest";

impl RunFolder {
    /// Points the link `latest` beside this folder to it.
    pub fn make_latest(&self) -> Result<(), StoreError> {
        let (out, id) = (self.path().parent().unwrap_or(Path::new("")), self.id());
        RunFolder::check_latest(out)?;
        let link = out.join(LATEST);
        // A copy that follows links, as archives do, has a folder here. It may be the only copy of that run.
        if fs::symlink_metadata(&link).is_ok_and(|found| found.is_dir()) {
            fs::rename(&link, out.join(format!(".{LATEST}-before-{id}")))
                .map_err(StoreError::io(&link, "moving the copy of a run"))?;
        }
        // The link is replaced in one step, so that it always points to a run.
        let fresh = out.join(format!(".{LATEST}-{id}"));
        std::os::unix::fs::symlink(&id, &fresh)
            .and_then(|()| fs::rename(&fresh, &link))
            .map_err(StoreError::io(&link, "pointing it to the new run"))
    }

    /// Removes the link `latest` of a folder of runs, if it points to a run that has been deleted.
    pub fn remove_dangling_latest(out: &Path) -> Result<(), StoreError> {
        RunFolder::check_latest(out)?;
        let link = out.join(LATEST);
        if link.is_symlink() && !link.exists() {
            fs::remove_file(&link).map_err(StoreError::io(&link, "removing"))?;
        }
        Ok(())
    }

    /// Fails if the `latest` of a folder is the user's, and neither a link to results nor a copy of them.
    pub fn check_latest(out: &Path) -> Result<(), StoreError> {
        let link = out.join(LATEST);
        let is_own = match fs::symlink_metadata(&link) {
            Err(error) if error.kind() == ErrorKind::NotFound => true,
            Err(error) => return Err(StoreError::io(&link, "reading")(error)),
            Ok(_) => {
                RunFolder::is_run(&link)
                    || Comparison::is_in(&link)
                    || fs::read_link(&link).is_ok_and(|target| is_name_of_run(&target.to_string_lossy()))
            }
        };
        if is_own { Ok(()) } else { Err(StoreError::foreign(&link)) }
    }
}

/// Whether a name has the time that [`RunFolder::name`] adds. Its run may have no files yet, or be gone.
fn is_name_of_run(name: &str) -> bool {
    let is_time = |part: &str| part.replace(|next: char| next.is_ascii_digit(), "0") == "00000000T000000Z";
    !name.contains('/') && name.split('-').skip(1).any(is_time)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn names(folder: &Path) -> Vec<String> {
        let name = |entry: std::io::Result<fs::DirEntry>| entry.unwrap().file_name().into_string().unwrap();
        let mut names: Vec<String> = fs::read_dir(folder).unwrap().map(name).collect();
        names.sort();
        names
    }

    #[test]
    fn latest_points_to_the_last_run() {
        let out = tempfile::tempdir().unwrap();
        let first = RunFolder::create_fresh(out.path(), "a").unwrap();
        let second = RunFolder::create_fresh(out.path(), "b").unwrap();
        second.write_plan(&json!({"version": 1})).unwrap();
        assert_eq!(RunFolder::open(&out.path().join(LATEST)).unwrap(), second);
        assert_eq!(names(out.path()), [&first.id(), &second.id(), LATEST], "no half-made link is left");
    }

    #[test]
    fn the_users_file_folder_or_link_stays_and_no_run_is_begun() {
        let makers: [fn(&Path) -> std::io::Result<()>; 3] = [
            |path| fs::write(path, "mine"),
            |path| fs::create_dir(path),
            |path| std::os::unix::fs::symlink("release-3", path),
        ];
        for make in makers {
            let out = tempfile::tempdir().unwrap();
            make(&out.path().join(LATEST)).unwrap();
            let error = RunFolder::create_fresh(out.path(), "a").unwrap_err();
            assert!(error.to_string().contains("does not replace it"), "{error}");
            assert_eq!(names(out.path()), [LATEST]);
        }
    }
}
