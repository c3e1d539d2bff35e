//! Errors of the store.

use std::io;
use std::path::{Path, PathBuf};

use rashomon_core::HistoryError;
use thiserror::Error;

/// An error in reading or writing a file of a run.
#[derive(Debug, Error)]
pub enum StoreError {
    /// The operating system reported an error.
    #[error("{}: {doing}: {source}", file.display())]
    Io {
        /// The file or folder.
        file: PathBuf,
        /// The operation that failed.
        doing: &'static str,
        /// The error, such as a full disk.
        source: io::Error,
    },
    /// The content does not follow the format.
    #[error("{}:{line}: {reason}", file.display())]
    Malformed {
        /// The file.
        file: PathBuf,
        /// The 1-based line number.
        line: usize,
        /// A description of the error.
        reason: String,
    },
    /// The path is not the folder of a run, or not one of our files.
    #[error("{}: {reason}", path.display())]
    NotARun {
        /// The path.
        path: PathBuf,
        /// Why the path was rejected.
        reason: String,
    },
}

impl StoreError {
    /// An error of the operating system while `doing` something with `file`, for `map_err`.
    pub fn io(file: &Path, doing: &'static str) -> impl FnOnce(io::Error) -> StoreError {
        move |source| StoreError::Io { file: file.to_owned(), doing, source }
    }

    /// An error for a file of the user that has the name of one of ours.
    pub(crate) fn foreign(path: &Path) -> StoreError {
        let reason = "Rashomon has not written this, and does not replace it".to_owned();
        StoreError::NotARun { path: path.to_owned(), reason }
    }

    /// An error for a malformed line of `file`.
    pub(crate) fn malformed(file: &Path, line: usize, reason: impl Into<String>) -> StoreError {
        StoreError::Malformed { file: file.to_owned(), line, reason: reason.into() }
    }

    /// An error for invalid JSON that begins on line `first` of `file`.
    pub(crate) fn json(file: &Path, first: usize, error: &serde_json::Error) -> StoreError {
        // serde_json reports line 0 if the line is unknown.
        let line = first + error.line().max(1) - 1;
        let text = error.to_string();
        // Our message already starts with the line number.
        let reason = text.rsplit_once(" at line ").map_or(text.as_str(), |(reason, _)| reason);
        StoreError::malformed(file, line, reason)
    }

    /// Converts an error from reading the history in `file`.
    pub fn history(file: &Path, error: HistoryError) -> StoreError {
        match error {
            HistoryError::Malformed { line, reason } => StoreError::malformed(file, line, reason),
            HistoryError::Io { source, .. } => StoreError::io(file, "reading")(source),
            other => StoreError::io(file, "reading")(std::io::Error::other(other)),
        }
    }
}
