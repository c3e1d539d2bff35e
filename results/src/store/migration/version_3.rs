//! From version 2 to version 3.
//!
//! Version 3 only adds optional fields and variants of enums, so every file of version 2 is read as it is.

use super::Migration;

pub(super) fn migration(_format: &str) -> Option<Migration> {
    None
}
