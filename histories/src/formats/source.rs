//! Files that are read more than once, and texts that are read as a whole or in parts of whole lines.

use std::io::{self, BufRead, Read};

use memchr::memchr_iter;
use rashomon_core::HistoryError;

/// The longest line that is read.
const MAX_LENGTH: u64 = 16 << 20;

/// A file that can be read from its start more than once.
pub trait HistorySource {
    /// Opens it.
    fn open(&self) -> io::Result<Box<dyn BufRead + Send + '_>>;

    /// Opens it `offset` bytes after its start. The default reads those bytes; override it where a seek is
    /// possible.
    fn open_at(&self, offset: u64) -> io::Result<Box<dyn BufRead + Send + '_>> {
        let mut text = self.open()?;
        io::copy(&mut Read::take(&mut text, offset), &mut io::sink())?;
        Ok(text)
    }

    /// Its size in bytes, if it is known.
    fn size(&self) -> Option<u64> {
        None
    }

    /// Called once, when all events were read and the verdict is about to be made.
    fn finished_reading(&self) {}
}

impl HistorySource for &[u8] {
    fn open(&self) -> io::Result<Box<dyn BufRead + Send + '_>> {
        Ok(Box::new(*self))
    }

    fn size(&self) -> Option<u64> {
        Some(self.len() as u64)
    }
}

/// Reads all of a text.
pub(super) fn read_text(mut source: impl BufRead) -> Result<String, HistoryError> {
    let mut bytes = Vec::new();
    source.read_to_end(&mut bytes).map_err(|source| HistoryError::Io { line: 1, source })?;
    String::from_utf8(bytes).map_err(|error| {
        let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        HistoryError::at(1 + memchr_iter(b'\n', before).count(), "not UTF-8 text")
    })
}

/// Appends the next lines of a source to `text`: `size` bytes, and the rest of the last line. Returns whether
/// more follow. `before` is the number of lines before these.
pub(super) fn read_lines(
    source: &mut dyn BufRead,
    size: u64,
    before: usize,
    text: &mut Vec<u8>,
) -> Result<bool, HistoryError> {
    let io = |source| HistoryError::Io { line: before + 1, source };
    Read::take(&mut *source, size).read_to_end(text).map_err(io)?;
    if !text.ends_with(b"\n") {
        let length = Read::take(&mut *source, MAX_LENGTH).read_until(b'\n', text).map_err(io)?;
        if length as u64 == MAX_LENGTH && !text.ends_with(b"\n") {
            let line = before + memchr_iter(b'\n', text).count() + 1;
            return Err(HistoryError::at(line, format!("a line of more than {MAX_LENGTH} bytes")));
        }
    }
    Ok(!source.fill_buf().map_err(io)?.is_empty())
}
