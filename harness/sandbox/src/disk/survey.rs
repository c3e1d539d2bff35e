//! Looks for signs that a program keeps its data outside its disk.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// What a data folder contains.
#[derive(Debug, Default)]
pub struct Survey {
    /// Whether some file is not empty.
    pub has_data: bool,
    /// A symbolic link to a file or folder outside, relative to the data folder.
    pub outward_link: Option<PathBuf>,
}

/// Surveys the data folder `root`. The program may still be running, so entries that vanish are ignored.
pub(super) fn of(root: &Path) -> io::Result<Survey> {
    let root = root.canonicalize()?;
    let mut survey = Survey::default();
    let mut open = vec![root.clone()];
    while let Some(path) = open.pop() {
        let Ok(file) = path.symlink_metadata() else { continue };
        survey.has_data |= file.is_file() && file.len() > 0;
        if file.is_dir() {
            open.extend(fs::read_dir(&path).into_iter().flatten().flatten().map(|entry| entry.path()));
        } else if file.is_symlink() && leads_outside(&path, &root) {
            survey.outward_link = path.strip_prefix(&root).ok().map(Path::to_owned);
        }
    }
    Ok(survey)
}

fn leads_outside(link: &Path, root: &Path) -> bool {
    link.canonicalize().is_ok_and(|target| !target.starts_with(root) && (target.is_file() || target.is_dir()))
}
