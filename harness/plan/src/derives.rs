//! The derive macros for flags and JSON Schemas. Without the feature `cli`, they generate nothing.

#[cfg(not(feature = "cli"))]
pub(crate) use rashomon_empty_derives::{Args, JsonSchema};
#[cfg(feature = "cli")]
pub(crate) use {clap::Args, schemars::JsonSchema};

// A dependency cannot be limited to builds without a feature.
#[cfg(feature = "cli")]
use rashomon_empty_derives as _;
