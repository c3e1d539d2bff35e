//! Redacts the output of a program, which arrives in chunks that may end inside a secret.

use super::registry::registry;
use super::replace::redact_part;
use super::revealed;

/// How many bytes that were passed on are kept, since they may name the credential that follows.
const CONTEXT: usize = 256;
/// Maximum number of bytes that are held back.
const MAX_HELD: usize = 64 << 10;

/// A stream of bytes without its secrets.
///
/// It does not wait for the end of a line, since a program may announce that it is ready without one. It
/// holds back only what looks like the beginning of a secret.
#[derive(Debug, Default)]
pub struct Stream {
    /// The end of the current line.
    line: Vec<u8>,
    /// How many of those bytes were passed on.
    passed: usize,
}

impl Stream {
    /// Takes the next chunk, and returns the bytes that can be passed on.
    pub fn push(&mut self, chunk: &[u8]) -> Vec<u8> {
        self.line.extend_from_slice(chunk);
        let start = memchr::memrchr(b'\n', &self.line).map_or(0, |end| end + 1);
        let end =
            unfinished(&self.line[start..]).map_or(self.line.len(), |offset| start + offset).max(self.passed);
        let end = if self.line.len() - end > MAX_HELD { self.line.len() } else { end };
        let redacted = redact_part(&self.line, self.passed..end);
        let forgotten = start.max(end.saturating_sub(CONTEXT));
        self.line.drain(..forgotten);
        self.passed = end - forgotten;
        redacted
    }

    /// Returns the bytes that were held back.
    pub fn end(self) -> Vec<u8> {
        redact_part(&self.line, self.passed..self.line.len())
    }
}

/// Where a secret begins that the next chunk may continue.
fn unfinished(line: &[u8]) -> Option<usize> {
    if line.is_empty() {
        return None;
    }
    let known = registry().matchers().text.unfinished(line);
    known.into_iter().chain(revealed::unfinished(line)).min()
}
