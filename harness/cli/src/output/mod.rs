//! What commands print and write.

#[macro_use]
pub(crate) mod terminal;

pub(crate) mod destination;
pub(crate) mod ending;
pub(crate) mod file;
pub(crate) mod flags;
pub(crate) mod help;
pub(crate) mod progress;
pub(crate) mod results;
