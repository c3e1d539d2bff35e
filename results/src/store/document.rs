//! JSON files that are written as a whole and have a version.

use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;

use rashomon_core::{format, text};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::redaction::write_redacted;
use super::{StoreError, WholeFile, migration, ownership};

/// Maximum document size in bytes. A plan or a verdict has only a few kilobytes.
pub(super) const LARGEST: u64 = 64 << 20;

/// Writes UTF-8 text without its secrets to `file` atomically: a reader sees the old or the new content. It
/// replaces only what Rashomon has written.
pub fn write_whole(file: &Path, bytes: &[u8]) -> Result<(), StoreError> {
    ownership::check_replacement(file)?;
    let write = |mut out: WholeFile| {
        write_redacted(&mut out, bytes)?;
        out.commit()
    };
    WholeFile::create(file).and_then(write).map_err(StoreError::io(file, "writing"))
}

/// Writes a document as indented JSON with a final newline.
pub(crate) fn write(file: &Path, document: &impl Serialize) -> Result<(), StoreError> {
    let mut bytes = serde_json::to_vec_pretty(document).map_err(|error| StoreError::json(file, 1, &error))?;
    bytes.push(b'\n');
    write_whole(file, &bytes)
}

/// Writes a large, machine-read document as JSON on one line.
pub(crate) fn write_compact(file: &Path, document: &impl Serialize) -> Result<(), StoreError> {
    let bytes = serde_json::to_vec(document).map_err(|error| StoreError::json(file, 1, &error))?;
    write_whole(file, &bytes)
}

/// Reads a document of any version in its current form; `None` if the file does not exist. `what` is the name
/// of its format, which selects the [migrations](migration) and appears in errors.
pub fn read<T: DeserializeOwned>(file: &Path, what: &str) -> Result<Option<T>, StoreError> {
    read_at_most(file, what, LARGEST)
}

/// Like [`read`], for a document of up to `largest` bytes.
pub(crate) fn read_at_most<T: DeserializeOwned>(
    file: &Path,
    what: &str,
    largest: u64,
) -> Result<Option<T>, StoreError> {
    let Some((version, json)) = read_json(file, what, largest)? else { return Ok(None) };
    migration::parse(file, what, version, &json).map(Some).map_err(|error| StoreError::json(file, 1, &error))
}

/// The version of a document and its JSON as it is stored; `None` if the file does not exist.
pub(super) fn read_json(file: &Path, what: &str, largest: u64) -> Result<Option<(u64, Vec<u8>)>, StoreError> {
    let source = match File::open(file) {
        Ok(source) => source,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(StoreError::io(file, "opening")(error)),
    };
    let bytes = text::read(source, largest).map_err(|error| match error.kind() {
        ErrorKind::InvalidData | ErrorKind::FileTooLarge => StoreError::malformed(file, 1, error.to_string()),
        _ => StoreError::io(file, "reading")(error),
    })?;
    let bytes = bytes.into_bytes();
    Ok(Some((version(file, &bytes, what)?, bytes)))
}

/// Checks the version before the rest, whose errors would mislead if the version is unknown.
fn version(file: &Path, bytes: &[u8], what: &str) -> Result<u64, StoreError> {
    #[derive(serde::Deserialize)]
    struct Versioned {
        version: Option<u64>,
    }
    let found: Versioned =
        serde_json::from_slice(bytes).map_err(|error| StoreError::json(file, 1, &error))?;
    let wrong = |reason| StoreError::malformed(file, 1, reason);
    let version = found.version.ok_or_else(|| wrong(format!("a {what} without a `version`")))?;
    format::check_version(what, version).map_err(wrong)?;
    Ok(version)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    struct Sample {
        version: u64,
        count: u32,
    }

    fn read_text(text: &str) -> Result<Option<Sample>, String> {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("sample.json");
        fs::write(&file, text).unwrap();
        read(&file, "sample").map_err(|error| {
            let text = error.to_string();
            text.strip_prefix(&format!("{}/", folder.path().display())).unwrap_or(&text).to_owned()
        })
    }

    #[test]
    fn a_document_comes_back_and_leaves_no_part() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("sample.json");
        write(&file, &Sample { version: 1, count: 7 }).unwrap();
        assert_eq!(read(&file, "sample").unwrap(), Some(Sample { version: 1, count: 7 }));
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_missing_file_is_no_error() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(read::<Sample>(&folder.path().join("sample.json"), "sample").unwrap(), None);
    }

    #[test]
    fn every_error_names_file_line_and_reason() {
        let error = read_text("{\n\"version\": 1,\n\"count\": -4\n}").unwrap_err();
        assert_eq!(error, "sample.json:3: invalid value: integer `-4`, expected u32");
        let error = read_text("{\n\"version\": 1,").unwrap_err();
        assert_eq!(error, "sample.json:2: EOF while parsing a value");
        let error = read_text("{\"version\": 9, \"other\": true}").unwrap_err();
        assert!(error.starts_with("sample.json:1: version 9 of the sample format"), "{error}");
        let error = read_text("{\"count\": 1}").unwrap_err();
        assert_eq!(error, "sample.json:1: a sample without a `version`");
        let error = read_text("").unwrap_err();
        assert_eq!(error, "sample.json:1: EOF while parsing a value");
    }

    #[test]
    fn a_failed_write_names_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("nowhere/sample.json");
        let error = write(&file, &Sample { version: 1, count: 7 }).unwrap_err().to_string();
        assert!(error.contains("nowhere/sample.json: writing: "), "{error}");
    }
}
