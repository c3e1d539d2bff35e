//! Reads tables and values of a TOML file so that every error names its file and line.

mod field;
mod key;
mod scope;
mod table;

use std::fmt;

use thiserror::Error;

pub use field::Field;
pub use key::{Key, Keys, Shape, names};
pub use scope::{NODE_PLACEHOLDERS, Scope};
pub use table::{Source, Table};

/// An error in a system file.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub struct ProgramError {
    /// The file.
    pub origin: String,
    /// The 1-based line number.
    pub line: Option<usize>,
    /// A description of the error.
    pub reason: String,
}

impl fmt::Display for ProgramError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}: {}", self.origin, self.reason),
            None => write!(f, "{}: {}", self.origin, self.reason),
        }
    }
}
