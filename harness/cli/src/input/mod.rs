//! What commands read: the flags and files that define a plan, and recorded histories.

pub(crate) mod flags;
pub(crate) mod plan;

mod compressed;
pub(crate) mod history;
pub(crate) mod stores;
pub(crate) mod words;
