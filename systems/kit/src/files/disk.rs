//! The durable files of one node.

use std::borrow::Cow;
use std::ops::Bound;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::election::EPOCH;
use crate::{Journaled, SharedMap};

/// Maximum number of bytes of text in one message, after escaping for JSON.
pub(super) const CHUNK: usize = 6000;

/// One change of a transaction. It does nothing if its source does not exist.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Change {
    /// Creates or replaces a file: path and text.
    Put(String, String),
    /// Creates or extends a file: path and text.
    Append(String, String),
    /// Moves a file, or all files of a folder, from the first path to the second.
    Rename(String, String),
    /// Deletes a file or a folder.
    Delete(String),
    /// Deletes the files from the first path up to the second, which is excluded.
    DeleteRange(String, String),
    /// Moves the text of the files from the first path through the second to the end of the third.
    Concat(String, String, String),
}

/// A condition of a transaction: a read of the path returns this text, or finds nothing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Guard(pub String, pub Option<String>);

/// Identifies a call. A repeated message has the same id, so the receiver can detect duplicates.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct CallId {
    pub(super) session: u64,
    pub(super) number: u64,
    /// The lowest number of a call for which the session still waits. The results of older calls can be
    /// forgotten.
    pub(super) oldest: u64,
}

/// A transaction of another node, and the position of the guard that failed, if one did.
pub(super) type Receipt = (CallId, Option<usize>);

/// A record of the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FileRecord {
    /// The changes of a transaction, with its receipt if it is that of another node.
    Transaction(Vec<Change>, Option<Receipt>),
    /// All files, which replace the earlier records.
    Snapshot(Disk),
}

/// The files of a node. Its clones share them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Disk {
    files: SharedMap<String, String>,
    /// The transactions whose callers may still wait, and at least one of each session.
    pub(super) receipts: Vec<Receipt>,
}

impl Disk {
    /// The text of a file, or of all files of a folder in the order of their paths.
    pub fn read(&self, path: &str) -> Option<Cow<'_, str>> {
        let mut texts = self.at(path).map(|(_, text)| text.as_str());
        let first = Cow::Borrowed(texts.next()?);
        Some(texts.fold(first, |all, text| all + text))
    }

    fn starting_at(&self, path: &str) -> impl Iterator<Item = (&String, &String)> {
        self.files.range::<str>((Bound::Included(path), Bound::Unbounded))
    }

    fn at<'d>(&'d self, path: &str) -> impl Iterator<Item = (&'d String, &'d String)> {
        self.starting_at(path).take_while(move |(file, _)| contains(path, file))
    }

    /// Removes files from `first` on, as long as they match.
    fn take(&mut self, first: &str, matches: &dyn Fn(&str) -> bool) -> Vec<(String, String)> {
        let files = self.starting_at(first).take_while(|(path, _)| matches(path));
        let files: Vec<(String, String)> = files.map(|(path, text)| (path.clone(), text.clone())).collect();
        for (path, _) in &files {
            self.files.remove(path);
        }
        files
    }

    fn change(&mut self, change: &Change) {
        match change {
            Change::Put(path, text) => self.files.insert(path.clone(), text.clone()),
            Change::Append(path, text) => self.files.get_or_default(path).push_str(text),
            Change::Rename(from, to) => {
                for (path, text) in self.take(from, &|file| contains(from, file)) {
                    self.files.insert([to, &path[from.len()..]].concat(), text);
                }
            }
            Change::Delete(path) => drop(self.take(path, &|file| contains(path, file))),
            Change::DeleteRange(first, end) => drop(self.take(first, &|file| file < end.as_str())),
            Change::Concat(first, last, to) => {
                for (_, text) in self.take(first, &|file| file <= last.as_str()) {
                    self.change(&Change::Append(to.clone(), text));
                }
            }
        }
    }

    /// The files of a folder in order, each with its path within the folder and its text.
    pub fn list<'d>(&'d self, folder: &'d str) -> impl Iterator<Item = (&'d str, &'d str)> {
        self.at(folder).map(|(path, text)| (&path[folder.len()..], text.as_str()))
    }

    /// The current epoch and its master, if [candidates](super::Candidate) use this store: `3 n1`.
    pub fn master(&self) -> Option<&str> {
        self.files.get(EPOCH).map(|text| text.trim_end())
    }
}

fn contains(path: &str, file: &str) -> bool {
    if path.ends_with('/') { file.starts_with(path) } else { file == path }
}

impl Journaled for Disk {
    type Record = FileRecord;

    fn apply(&mut self, record: &FileRecord) {
        let (changes, receipt) = match record {
            FileRecord::Transaction(changes, receipt) => (changes, receipt),
            FileRecord::Snapshot(disk) => return self.clone_from(disk),
        };
        for change in changes {
            self.change(change);
        }
        if let Some((call, failed)) = *receipt {
            self.receipts.retain(|(other, _)| other.session != call.session || other.number >= call.oldest);
            self.receipts.push((call, failed));
        }
    }

    fn snapshot(&self) -> Vec<FileRecord> {
        vec![FileRecord::Snapshot(self.clone())]
    }

    fn weight(&self, _snapshot: &[FileRecord]) -> usize {
        self.files.len() + self.receipts.len()
    }
}

/// Maximum number of bytes that a byte takes in a JSON string.
pub(super) fn escaped(byte: u8) -> usize {
    match byte {
        b'"' | b'\\' | b'\n' => 2,
        ..b' ' => 6,
        _ => 1,
    }
}

/// The beginning of a text that fits into a message.
pub(super) fn chunk(text: &str) -> &str {
    if text.len() <= CHUNK / 6 {
        return text;
    }
    let mut size = 0;
    let fitting = text.bytes().take_while(|byte| {
        size += escaped(*byte);
        size <= CHUNK
    });
    &text[..text.floor_char_boundary(fitting.count())]
}

/// Changes that create a file chunk by chunk.
pub(super) fn appends(path: &str, mut text: &str) -> Vec<Change> {
    let mut changes = Vec::new();
    while changes.is_empty() || !text.is_empty() {
        let (first, rest) = text.split_at(chunk(text).len());
        changes.push(Change::Append(path.to_owned(), first.to_owned()));
        text = rest;
    }
    changes
}

/// A value as a line of JSON.
pub fn to_line(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("it is plain data") + "\n"
}

/// The values in a text that [`to_line`] has written.
pub fn from_lines<T: DeserializeOwned>(text: &str) -> impl Iterator<Item = T> {
    text.lines().map(|line| serde_json::from_str(line).expect("the system has written this file"))
}
