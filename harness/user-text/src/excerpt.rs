//! Excerpts of a program's output, for messages.

/// Maximum number of bytes shown of an invalid line.
const MAX_SHOWN: usize = 200;

/// The start of a line, with secrets redacted, for error messages.
pub fn beginning(line: &[u8]) -> String {
    // Redact first, since a truncated secret would no longer match.
    let text = crate::secrets::redact(&String::from_utf8_lossy(line));
    text[..text.floor_char_boundary(MAX_SHOWN)].to_owned()
}
