//! Turns the bytes of a file into text. Every reader of a user's file begins here.
//!
//! A text is UTF-8, or else UTF-16 with a byte order mark. The mark is dropped. Any other bytes are an error:
//! replacing them would make different texts equal.

use std::io::{self, BufRead, BufReader, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use thiserror::Error;

/// How many bytes of text are decoded at a time.
const BUFFER_SIZE: usize = 64 << 10;

const WRONG_BYTES: &str =
    "this is not text in UTF-8, or in UTF-16 with a byte order mark; save the file as UTF-8";
const CUT_OFF: &str = "the file ends within a character; it is cut off, or else save it as UTF-8";

/// The bytes are not text. A [`Reader`] returns this inside an [`io::Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{}", if *.is_cut_off { CUT_OFF } else { WRONG_BYTES })]
pub struct NotText {
    /// Whether the only fault is that the bytes end within a character.
    pub is_cut_off: bool,
}

impl NotText {
    /// The cause of an error of a [`Reader`], unless its source has failed.
    pub fn of(error: &io::Error) -> Option<NotText> {
        error.get_ref()?.downcast_ref().copied()
    }
}

/// Reads all of a text that has at most `max_bytes` bytes. An error names the line or the limit.
pub fn read(source: impl Read, max_bytes: u64) -> io::Result<String> {
    let mut source = source.take(max_bytes.saturating_add(1));
    let mut text = String::new();
    let result = Reader::new(BufReader::new(&mut source)).read_to_string(&mut text);
    match result {
        _ if source.limit() == 0 => {
            let reason = format!("the file has more than {max_bytes} bytes, which is the limit");
            Err(io::Error::new(io::ErrorKind::FileTooLarge, reason))
        }
        Err(error) if NotText::of(&error).is_some() => {
            Err(io::Error::new(error.kind(), format!("line {}: {error}", text.split('\n').count())))
        }
        result => result.map(|_| text),
    }
}

/// The text at the start of these bytes, up to the first bytes that are not a whole character.
pub fn prefix(bytes: &[u8]) -> String {
    let mut text = String::new();
    // The text before an error is kept.
    let _ = Reader::new(bytes).read_to_string(&mut text);
    text
}

/// Whether a [`Reader`] passes on the bytes of a file with this start unchanged. A position in its text is
/// then the same position in the file.
pub fn is_verbatim(start: &[u8]) -> bool {
    Encoding::for_bom(start).is_none()
}

/// Explains a syntax error at this offset of a file, if its line has a space that only looks like one.
#[doc(hidden)]
pub fn odd_space(text: &str, offset: usize) -> Option<String> {
    let start = text.get(..offset)?.rfind('\n').map_or(0, |end| end + 1);
    let is_odd =
        |next: &char| !next.is_ascii() && (next.is_whitespace() || matches!(next, '\u{200b}' | '\u{feff}'));
    let odd = text[start..].lines().next()?.chars().find(is_odd)?;
    Some(format!("this line has the character U+{:04X}, which only looks like a space", u32::from(odd)))
}

/// Reads a source as UTF-8. It returns all text before the first wrong byte, and then the error [`NotText`].
pub struct Reader<R> {
    source: R,
    decoder: Decoder,
    buffer: Vec<u8>,
    /// The part of `buffer` that was not read yet.
    unread: std::ops::Range<usize>,
    /// What follows the text in `buffer`, once the source is used up.
    end: Option<Result<(), NotText>>,
}

impl<R: BufRead> Reader<R> {
    /// Reads `source` from its start.
    pub fn new(source: R) -> Reader<R> {
        Reader { source, decoder: UTF_8.new_decoder(), buffer: vec![0; BUFFER_SIZE], unread: 0..0, end: None }
    }
}

impl<R: BufRead> BufRead for Reader<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.unread.is_empty() {
            if let Some(end) = self.end {
                end.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
                break;
            }
            let bytes = self.source.fill_buf()?;
            let is_last = bytes.is_empty();
            let (result, read, written) =
                self.decoder.decode_to_utf8_without_replacement(bytes, &mut self.buffer, is_last);
            self.source.consume(read);
            self.unread = 0..written;
            self.end = match result {
                DecoderResult::Malformed(..) => Some(Err(NotText { is_cut_off: is_last })),
                DecoderResult::InputEmpty if is_last => Some(Ok(())),
                DecoderResult::InputEmpty | DecoderResult::OutputFull => None,
            };
        }
        Ok(&self.buffer[self.unread.clone()])
    }

    fn consume(&mut self, length: usize) {
        self.unread.start += length;
    }
}

impl<R: BufRead> Read for Reader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(buffer)?;
        self.consume(length);
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encodings(text: &str) -> [Vec<u8>; 4] {
        let marked = format!("\u{feff}{text}");
        [
            text.into(),
            marked.clone().into(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        ]
    }

    #[test]
    fn each_encoding_gives_the_same_text_in_parts_of_any_size() {
        for text in [String::new(), "a".to_owned(), "Müller 😁\r\n".repeat(9000)] {
            for bytes in encodings(&text) {
                for size in [1, 7, 1 << 20] {
                    let reader = Reader::new(BufReader::with_capacity(size, bytes.as_slice()));
                    assert_eq!(io::read_to_string(reader).unwrap(), text);
                }
            }
        }
    }

    #[test]
    fn wrong_bytes_are_an_error_with_their_line() {
        for bytes in [&b"a\nM\xfcller"[..], b"\xef\xbb\xbfa\nM\xfcller", b"\xff\xfea\0\n\0\x3d\xd8a\0"] {
            let error = read(bytes, 100).unwrap_err().to_string();
            assert!(error.starts_with("line 2: this is not text"), "{error}");
            assert!(prefix(bytes).starts_with("a\n"));
        }
    }

    #[test]
    fn an_error_says_whether_only_the_last_character_is_cut_off() {
        for (bytes, is_cut_off) in [(&b"M\xc3"[..], true), (b"M\xc3l", false)] {
            let error = io::read_to_string(Reader::new(bytes)).unwrap_err();
            assert_eq!(NotText::of(&error), Some(NotText { is_cut_off }));
        }
    }

    #[test]
    fn an_endless_source_ends_at_the_limit() {
        assert_eq!(read(&b"abc"[..], 3).unwrap(), "abc");
        let error = read(io::repeat(0), 3).unwrap_err().to_string();
        assert_eq!(error, "the file has more than 3 bytes, which is the limit");
    }
}
