//! Text for the terminal: the verdict of a run, and tables.
//!
//! A verdict starts with `VALID`, `INVALID` or `UNKNOWN` and the subject of the run, or with the story of a
//! program's finding. Then follow a line for each checker, the few operations of each anomaly with an
//! explanation, the notes, the effects of the faults, the totals, and the command that repeats the run.

mod paint;
mod table;
mod text;

pub use table::{Align, Table, wrap};
pub(crate) use text::anomaly;
pub use text::{Shown, render, services};
