//! Text for the terminal: the verdict of a run or of a suite, and tables.
//!
//! A verdict fits one screen, and says each thing once: what happened, the evidence, what was not checked,
//! and the next command. A verbose one adds every checker, all evidence and notes, and the statistics.

mod run;
mod suite;
mod grid;
mod evidence;
mod statistics;
mod page;
mod paint;
mod table;

pub use evidence::anomaly;
pub use page::Style;
pub use run::{Shown, render};
pub use suite::render_suite;
pub use table::{Align, Table, wrap};
