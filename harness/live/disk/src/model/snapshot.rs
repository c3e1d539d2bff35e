//! Takes a snapshot without copying any data.

use std::io;
use std::path::PathBuf;

use super::pages::Page;
use super::{Model, PAGE, ROOT};
use crate::Entry;

/// A page of a snapshot, with the number of its bytes that lie within the file.
pub(crate) struct Block {
    page: Page,
    length: u64,
}

impl Model {
    /// All entries, parents first, and the blocks of their extents. An error if the sizes exceed `max_bytes`.
    pub(crate) fn snapshot(&self, max_bytes: u64) -> io::Result<(Vec<Entry>, Vec<Block>)> {
        let mut entries = Vec::new();
        let mut blocks = Vec::new();
        let mut left = max_bytes;
        let mut open = vec![(PathBuf::new(), ROOT)];
        while let Some((path, id)) = open.pop() {
            open.extend(self.children(id).map(|(name, child)| (path.join(&name.1), *child)));
            let inode = self.inode(id)?;
            let mut entry = Entry {
                path: path.into(),
                mode: inode.attributes.mode,
                size: inode.contents.size(),
                extents: Vec::new(),
                target: inode.attributes.target.clone(),
            };
            left = left.checked_sub(entry.size).ok_or(io::ErrorKind::FileTooLarge)?;
            for (index, page) in inode.contents.pages() {
                let start = index * PAGE;
                let end = entry.size.min(start + PAGE);
                match entry.extents.last_mut() {
                    Some(last) if last.end == start => last.end = end,
                    _ => entry.extents.push(start..end),
                }
                blocks.push(Block { page: Page::clone(page), length: end - start });
            }
            entries.push(entry);
        }
        Ok((entries, blocks))
    }

    pub(crate) fn read_block(&self, block: &Block) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; block.length as usize];
        self.pages.read(Some(&block.page), 0, &mut bytes)?;
        Ok(bytes)
    }
}
