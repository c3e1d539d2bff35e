//! Files that are read more than once, and texts that are read as a whole or in parts of whole lines.

use std::io::{self, BufRead, Read};

use memchr::memchr_iter;
use rashomon_core::HistoryError;
use rashomon_core::history::MAX_LINE;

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

/// Whether the lines of a text with this start end with CR alone. Beside an LF, a CR may be part of a string.
pub(super) fn has_cr_line_ends(start: &str) -> bool {
    let lines = start.trim_end();
    !lines.contains('\n') && lines.contains('\r')
}

/// Turns each CR of a text into LF.
pub(super) struct CrToLf<R>(pub(super) R);

impl<R: Read> Read for CrToLf<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.0.read(buffer)?;
        buffer[..length].iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
        Ok(length)
    }
}

/// Reads all of a text.
pub(super) fn read_text(mut source: impl Read) -> Result<String, HistoryError> {
    let mut text = String::new();
    match source.read_to_string(&mut text) {
        Ok(_) => Ok(text),
        Err(source) => Err(HistoryError::Io { line: text.split('\n').count(), source }),
    }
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
        let length = Read::take(&mut *source, MAX_LINE).read_until(b'\n', text).map_err(io)?;
        if length as u64 == MAX_LINE && !text.ends_with(b"\n") {
            let line = before + memchr_iter(b'\n', text).count() + 1;
            return Err(HistoryError::at(line, format!("a line of more than {MAX_LINE} bytes")));
        }
    }
    let line = || before + memchr_iter(b'\n', text).count() + 1;
    Ok(!source.fill_buf().map_err(|source| HistoryError::Io { line: line(), source })?.is_empty())
}
