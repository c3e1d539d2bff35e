//! Results as pages that work offline: for one run, for a folder of runs, and for a comparison.

pub(crate) mod comparison;
pub mod index;
pub mod report;
