//! Removes secrets from every result file before it is written.
//!
//! This crate does not know which strings are secret, so the binary installs a function that replaces them.

use std::borrow::Cow;
use std::io::{self, Write};
use std::sync::OnceLock;

/// Replaces the secrets in a text, and keeps the syntax of JSON, XML and HTML intact.
pub type Redactor = fn(&str) -> Cow<'_, str>;

static REDACTOR: OnceLock<Redactor> = OnceLock::new();

/// Installs the redactor of this process. Later calls have no effect.
pub fn set_redactor(redactor: Redactor) {
    REDACTOR.get_or_init(|| redactor);
}

/// Writes whole lines of UTF-8 without their secrets.
pub(super) fn write_redacted(out: &mut impl Write, lines: &[u8]) -> io::Result<()> {
    let text = str::from_utf8(lines).map_err(io::Error::other)?;
    out.write_all(redact(text).as_bytes())
}

/// A text without its secrets.
pub fn redact(text: &str) -> Cow<'_, str> {
    REDACTOR.get().map_or(Cow::Borrowed(text), |redactor| redactor(text))
}
