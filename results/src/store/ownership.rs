//! Decides whether Rashomon has written a file, and so may replace it.
//!
//! A folder for results may be any folder of the user, with a page or a link that has one of our names.

use std::fs::{self, File};
use std::io::{ErrorKind, Read};
use std::path::Path;

use super::StoreError;

/// How many bytes at the start of a file show what kind of file it is.
const HEAD: u64 = 1024;

/// Fails unless `file` is missing or empty, or `is_own` recognises its start.
pub fn check_own(file: &Path, is_own: impl Fn(&str) -> bool) -> Result<(), StoreError> {
    let mut head = Vec::new();
    match fs::symlink_metadata(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        Ok(found) if !found.is_file() => return Err(StoreError::foreign(file)),
        found => found
            .and_then(|_| File::open(file)?.take(HEAD).read_to_end(&mut head))
            .map_err(StoreError::io(file, "reading"))?,
    };
    if head.is_empty() || is_own(&String::from_utf8_lossy(&head)) {
        Ok(())
    } else {
        Err(StoreError::foreign(file))
    }
}
