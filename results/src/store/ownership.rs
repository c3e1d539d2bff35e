//! Decides whether Rashomon has written a file, and so may replace it.
//!
//! A folder for results may be any folder of the user, with a page or a link that has one of our names. So
//! [`OwnFile`] lists every file that a command writes there, and no other file outside a run is ever
//! replaced.

use std::fs::{self, File};
use std::io::{ErrorKind, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use super::{RunFolder, StoreError};
use crate::comparison::Comparison;
use crate::markdown;

/// How many bytes at the start of a file show what kind of file it is.
const HEAD: u64 = 1024;

/// A file that a command writes under a name of its own choice, and may replace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnFile {
    /// The page with all runs of a folder.
    Index,
    /// The results of several runs. Its name may have more after `suite`.
    Suite,
    /// The table of a class, named after its suite.
    Grades,
    /// Results as XML for a CI system.
    Junit,
    /// Results as Markdown.
    Summary,
    /// The page of a run.
    Report,
    /// The plan that is left after shrinking.
    ShrunkPlan,
    /// The description of a shrunk failure.
    BugReport,
}

impl OwnFile {
    /// All of them.
    pub const ALL: [OwnFile; 8] = [
        OwnFile::Index,
        OwnFile::Suite,
        OwnFile::Grades,
        OwnFile::Junit,
        OwnFile::Summary,
        OwnFile::Report,
        OwnFile::ShrunkPlan,
        OwnFile::BugReport,
    ];
    /// Those that `merge` writes.
    pub const OF_MERGE: [OwnFile; 5] =
        [OwnFile::Index, OwnFile::Suite, OwnFile::Grades, OwnFile::Junit, OwnFile::Summary];
    /// Those that `shrink` writes.
    pub const OF_SHRINK: [OwnFile; 3] = [OwnFile::Index, OwnFile::ShrunkPlan, OwnFile::BugReport];
    /// The title by which an index is recognised.
    pub const INDEX_TITLE: &str = "Results - Rashomon";

    /// The name of the file.
    pub const fn name(self) -> &'static str {
        match self {
            OwnFile::Index => "index.html",
            OwnFile::Suite => "suite.json",
            OwnFile::Grades => "suite.csv",
            OwnFile::Junit => "junit.xml",
            OwnFile::Summary => "summary.md",
            OwnFile::Report => "report.html",
            OwnFile::ShrunkPlan => "shrunk-plan.json",
            OwnFile::BugReport => "bug-report.md",
        }
    }

    fn at(file: &Path) -> Option<OwnFile> {
        let name = file.file_name()?.to_str()?;
        let suite = name
            .starts_with("suite-")
            .then(|| Path::new("suite").with_extension(file.extension().unwrap_or_default()));
        let name = suite.as_deref().unwrap_or(Path::new(name));
        OwnFile::ALL.into_iter().find(|own| name == own.name())
    }

    /// Whether Rashomon has written `file`, which begins with `head`, as a file of this kind.
    pub fn recognises(self, file: &Path, head: &str) -> bool {
        match self {
            OwnFile::Index => head.contains(&format!("<title>{}</title>", OwnFile::INDEX_TITLE)),
            // An empty file reserves its name.
            OwnFile::Suite => head.is_empty() || head.contains("\"version\""),
            OwnFile::Grades => head.starts_with("system,file,verdict,"),
            OwnFile::Junit => head.contains("<testsuites name=\"rashomon\""),
            OwnFile::Summary => markdown::is_summary(head),
            OwnFile::Report => head.contains(r#"<meta name="generator" content="rashomon">"#),
            OwnFile::ShrunkPlan => head.contains("\"version\"") && head.contains("\"system\""),
            OwnFile::BugReport => file.with_file_name(OwnFile::ShrunkPlan.name()).exists(),
        }
    }

    /// Fails if writing this file into `folder` would replace one of the user's.
    pub fn check(self, folder: &Path) -> Result<(), StoreError> {
        check_replacement(&folder.join(self.name()))
    }
}

/// Fails if `file` exists, and is neither an [`OwnFile`] nor a part of a run or a comparison.
pub(super) fn check_replacement(file: &Path) -> Result<(), StoreError> {
    let is_result = |folder: &Path| RunFolder::is_run(folder) || Comparison::is_in(folder);
    check_own(file, |head, _| match OwnFile::at(file) {
        Some(own) => own.recognises(file, head),
        None => file.ancestors().skip(1).any(is_result),
    })
}

/// Fails unless `file` is missing or empty, or `is_own` accepts its start. That also learns whether the file
/// is executable, which says little on a file system without modes. A script or a binary is always refused.
pub fn check_own(file: &Path, is_own: impl Fn(&str, bool) -> bool) -> Result<(), StoreError> {
    let found = match fs::symlink_metadata(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        found => found.map_err(StoreError::io(file, "reading"))?,
    };
    if !found.is_file() {
        return Err(StoreError::foreign(file));
    }
    let mut head = Vec::new();
    let read = File::open(file).and_then(|file| file.take(HEAD).read_to_end(&mut head));
    read.map_err(StoreError::io(file, "reading"))?;
    let is_program = head.starts_with(b"#!") || head.starts_with(b"\x7fELF");
    let is_executable = found.permissions().mode() & 0o111 != 0;
    let is_blank = head.is_empty() && !is_executable;
    if is_blank || !is_program && is_own(&String::from_utf8_lossy(&head), is_executable) {
        Ok(())
    } else {
        Err(StoreError::foreign(file))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::document::write_whole;

    #[test]
    fn no_file_of_the_user_is_replaced_whether_or_not_its_name_is_declared() {
        let names = OwnFile::ALL.map(OwnFile::name).into_iter().chain(["suite-1.csv", "a-new-output.txt"]);
        for name in names {
            let folder = tempfile::tempdir().unwrap();
            let file = folder.path().join(name);
            write_whole(&file, b"mine").unwrap();
            let error = write_whole(&file, b"ours").unwrap_err().to_string();
            assert!(error.contains("Rashomon has not written this"), "{error}");
            assert_eq!(fs::read_to_string(&file).unwrap(), "mine");
        }
    }
}
