//! Results as text: the phrases that all output shares, and the formats for terminals and CI systems.

pub mod describe;
pub mod disruption;
pub(crate) mod headline;

pub(crate) mod comparison;
mod csv;
pub mod grades;
#[cfg(feature = "junit")]
pub mod junit;
pub mod markdown;
pub mod operations;
pub mod terminal;
pub mod troubleshooting;
