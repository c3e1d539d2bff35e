//! A page of a [`Table`](super::Table): some consecutive rows, which its clones share.

use std::fmt;
use std::sync::Arc;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Digest;

/// Maximum number of bytes of JSON that the rows of a page have, so that it fits into a message.
pub(super) const PAGE_BYTES: usize = 5000;
/// How many bytes a page has after a split. New keys mostly ascend, so it needs little room for later ones.
const SPLIT_BYTES: usize = PAGE_BYTES * 7 / 8;

/// An entry of a table.
pub trait Row: Clone {
    /// What identifies a row.
    type Key: Ord + ?Sized;

    /// Its key.
    fn key(&self) -> &Self::Key;

    /// An upper bound of the length of its JSON, with a comma.
    fn bytes(&self) -> usize;

    /// Its hash.
    fn digest(&self) -> Digest;
}

/// At least one row, in the order of their keys.
#[derive(Clone, PartialEq, Eq)]
pub struct Page<R>(Arc<Contents<R>>);

/// The rows of a page, and the sums of their sizes and digests.
#[derive(Clone, PartialEq, Eq)]
struct Contents<R> {
    rows: Vec<R>,
    bytes: usize,
    digest: Digest,
}

impl<R: Row> Page<R> {
    pub(super) fn new(rows: Vec<R>) -> Page<R> {
        let (bytes, digest) = (rows.iter().map(R::bytes).sum(), rows.iter().map(R::digest).sum());
        Page(Arc::new(Contents { rows, bytes, digest }))
    }

    /// Its rows.
    pub fn rows(&self) -> &[R] {
        &self.0.rows
    }

    /// An upper bound of the length of the JSON of its rows.
    pub fn bytes(&self) -> usize {
        self.0.bytes
    }

    pub(super) fn digest(&self) -> Digest {
        self.0.digest
    }

    pub(super) fn first(&self) -> &R::Key {
        self.rows()[0].key()
    }

    pub(super) fn last(&self) -> &R::Key {
        self.rows()[self.rows().len() - 1].key()
    }

    fn search(&self, key: &R::Key) -> Result<usize, usize> {
        self.rows().binary_search_by(|row| row.key().cmp(key))
    }

    pub(super) fn get(&self, key: &R::Key) -> Option<&R> {
        self.search(key).ok().map(|position| &self.rows()[position])
    }

    /// Adds or replaces a row. Copies the page first if it is shared.
    pub(super) fn insert(&mut self, row: R) {
        let found = self.search(row.key());
        let Contents { rows, bytes, digest } = Arc::make_mut(&mut self.0);
        (*bytes, *digest) = (*bytes + row.bytes(), *digest + row.digest());
        match found {
            Ok(position) => {
                let old = std::mem::replace(&mut rows[position], row);
                (*bytes, *digest) = (*bytes - old.bytes(), *digest - old.digest());
            }
            Err(position) => rows.insert(position, row),
        }
    }

    /// The page without one of its rows. `None` if that was the last.
    pub(super) fn without(&self, key: &R::Key) -> Option<Page<R>> {
        let rows: Vec<R> = self.rows().iter().filter(|row| row.key() != key).cloned().collect();
        (!rows.is_empty()).then(|| Page::new(rows))
    }

    /// The same rows, in pages that are not full.
    pub(super) fn split(&self) -> Vec<Page<R>> {
        let (mut pages, mut rest) = (Vec::new(), self.rows());
        while !rest.is_empty() {
            let mut bytes = 0;
            let fits = |row: &&R| {
                bytes += row.bytes();
                bytes <= SPLIT_BYTES
            };
            let (rows, later) = rest.split_at(rest.iter().take_while(fits).count().max(1));
            pages.push(Page::new(rows.to_vec()));
            rest = later;
        }
        pages
    }
}

impl<R> fmt::Debug for Page<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} rows", self.0.rows.len())
    }
}

impl<R: Serialize> Serialize for Page<R> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.rows.serialize(serializer)
    }
}

impl<'de, R: Row + Deserialize<'de>> Deserialize<'de> for Page<R> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Page<R>, D::Error> {
        let rows = Vec::<R>::deserialize(deserializer)?;
        if rows.is_empty() || !rows.is_sorted_by(|one, two| one.key() < two.key()) {
            return Err(D::Error::custom("a page has at least one row, and ascending keys"));
        }
        Ok(Page::new(rows))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::{LONGEST_KEY, Register};

    #[test]
    fn only_a_proper_page_is_read() {
        let read = |text: &str| serde_json::from_str::<Page<Register>>(text).ok();
        let page = Page::new(vec![Register("a".to_owned(), 2), Register("b".to_owned(), 1)]);
        assert_eq!(read(&serde_json::to_string(&page).unwrap()), Some(page));
        let long = format!(r#"[["{}",1]]"#, "k".repeat(LONGEST_KEY + 1));
        for text in ["[]", r#"[["b",1],["a",2]]"#, r#"[["a",1],["a",2]]"#, &long] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
