//! A sorted table whose copies share their pages.
//!
//! The data of a system grows during a run, and nodes take snapshots, restart and transfer their state at a
//! steady rate. If each of those copied every row, a long run would be quadratic. So, like a copy-on-write
//! B-tree, a large table consists of pages. A snapshot and a transfer handle whole pages, and a write copies
//! only the page that it changes.
//!
//! The same changes in the same order give the same pages, and a table that is rebuilt from its
//! [parts](Table::parts) keeps them. So all replicas of a state machine have equal parts.

use super::Digest;
use super::page::{PAGE_BYTES, Page, Row};

/// Maximum number of rows of a small table. Its parts are single rows, which can share a message with others.
const SMALL: usize = 256;

/// Rows in the order of their keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table<R> {
    /// A small table has at most one page, which may be larger than [`PAGE_BYTES`].
    pages: Vec<Page<R>>,
    len: usize,
    digest: Digest,
}

impl<R> Default for Table<R> {
    fn default() -> Table<R> {
        Table { pages: Vec::new(), len: 0, digest: Digest::default() }
    }
}

impl<R: Row> Table<R> {
    /// The number of rows.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether it has no row.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The sum of the digests of its rows.
    pub fn digest(&self) -> Digest {
        self.digest
    }

    /// All rows, in the order of their keys.
    pub fn rows(&self) -> impl DoubleEndedIterator<Item = &R> {
        self.pages.iter().flat_map(Page::rows)
    }

    /// The row with a key.
    pub fn get(&self, key: &R::Key) -> Option<&R> {
        self.pages.get(self.page_for(key))?.get(key)
    }

    /// The position of the page to which a key belongs.
    fn page_for(&self, key: &R::Key) -> usize {
        self.pages.partition_point(|page| page.first() <= key).saturating_sub(1)
    }

    /// Adds a row, or replaces the one with its key.
    pub fn insert(&mut self, row: R) {
        let position = self.page_for(row.key());
        let Some(page) = self.pages.get_mut(position) else { return self.insert_page(&Page::new(vec![row])) };
        let (len, digest) = (page.rows().len(), page.digest());
        page.insert(row);
        self.len += page.rows().len() - len;
        self.digest = self.digest - digest + page.digest();
        if self.pages.len() > 1 || self.len > SMALL {
            self.split_if_full(position);
        }
    }

    /// Removes the row with a key, if there is one.
    pub fn remove(&mut self, key: &R::Key) {
        let Some(digest) = self.get(key).map(R::digest) else { return };
        let position = self.page_for(key);
        let rest = self.pages[position].without(key);
        self.pages.splice(position..=position, rest);
        self.len -= 1;
        self.digest = self.digest - digest;
    }

    /// Adds the rows of a page. It shares the page, unless the table has keys within the page's range.
    pub fn insert_page(&mut self, page: &Page<R>) {
        if self.pages.len() == 1 {
            self.split_if_full(0);
        }
        let position = self.pages.partition_point(|other| other.last() < page.first());
        if self.pages.get(position).is_some_and(|next| next.first() <= page.last()) {
            return page.rows().iter().for_each(|row| self.insert(row.clone()));
        }
        self.len += page.rows().len();
        self.digest = self.digest + page.digest();
        self.pages.insert(position, page.clone());
    }

    fn split_if_full(&mut self, position: usize) {
        if self.pages[position].bytes() > PAGE_BYTES {
            let pages = self.pages[position].split();
            self.pages.splice(position..=position, pages);
        }
    }

    /// The whole table, as one part for each `row` if it is small, and otherwise for each `page`.
    pub fn parts<T>(&self, row: impl Fn(R) -> T, page: impl Fn(Page<R>) -> T) -> Vec<T> {
        if self.pages.len() > 1 {
            self.pages.iter().cloned().map(page).collect()
        } else {
            self.rows().cloned().map(row).collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::kv::Register;

    fn table(keys: impl IntoIterator<Item = u32>, value: i64) -> Table<Register> {
        let mut table = Table::default();
        for key in keys {
            table.insert(Register(key.to_string(), value));
        }
        table
    }

    fn pages(table: &Table<Register>) -> Vec<Page<Register>> {
        table.parts(|row| Page::new(vec![row]), |page| page)
    }

    proptest! {
        #[test]
        fn it_agrees_with_a_map_and_a_copy_keeps_its_rows(
            writes in proptest::collection::vec((0..600_u32, any::<i64>()), 0..1200),
            pasted in proptest::collection::vec(0..900_u32, 0..600),
        ) {
            let (mut actual, mut expected) = (Table::default(), BTreeMap::new());
            for (key, value) in writes {
                actual.insert(Register(key.to_string(), value));
                expected.insert(key.to_string(), value);
            }
            let copy = (actual.clone(), expected.clone());
            for page in pages(&table(pasted, 7)).iter().rev() {
                actual.insert_page(page);
                expected.extend(page.rows().iter().map(|Register(key, value)| (key.clone(), *value)));
            }
            for (actual, expected) in [(actual, expected), copy] {
                prop_assert!(actual.rows().map(|Register(key, value)| (key, value)).eq(&expected));
                prop_assert_eq!(actual.len(), expected.len());
                prop_assert_eq!(actual.digest(), actual.rows().map(Row::digest).sum::<Digest>());
                for key in (0..900).map(|key| key.to_string()) {
                    prop_assert_eq!(actual.get(&key).map(|row| &row.1), expected.get(&key));
                }
                prop_assert!(pages(&actual).iter().all(|page| page.bytes() <= PAGE_BYTES));
            }
        }
    }

    #[test]
    fn a_rebuilt_table_shares_all_pages_that_no_write_has_changed() {
        let original = table(0..20_000, 1);
        let mut rebuilt = Table::default();
        for page in pages(&original).iter().rev() {
            rebuilt.insert_page(page);
        }
        assert_eq!(rebuilt, original);
        rebuilt.insert(Register("5000".to_owned(), 2));
        let both = original.pages.iter().zip(&rebuilt.pages);
        assert_eq!(both.filter(|(one, two)| !std::ptr::eq(one.rows(), two.rows())).count(), 1);
        assert!(original.pages.len() < 400, "{} pages", original.pages.len());
    }
}
