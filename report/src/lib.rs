//! Results as HTML pages that work offline: for one run ([`render`]), for a folder of runs ([`index`]), and
//! for a [`comparison`].

mod run;
pub mod index;
pub mod comparison;

pub use run::{BugReport, Parts, render, render_parts, render_with, write, write_with};
