//! The report of a run: one page that works offline and without other files.
//!
//! The verdict comes first, then the anomaly with its few operations, then the run step by step (`stepper`),
//! then statistics and housekeeping. Text, tables and the drawings of anomalies are part of the page. Scripts
//! draw all that follows the cursor from data in the page.
//!
//! Invariants: the page stays small, however long the run was (see `data`); it counts omitted items and lists
//! missing files; untrusted text is always escaped.

mod parts;

pub(crate) mod data;

mod order;

mod swimlanes;

mod transactions;

mod anomaly;

mod availability;
mod charts;
mod crashes;
mod levels;
mod logs;
mod network;
mod recovery;
mod services;
mod shrunk;
mod state;
mod stepper;

mod bug_report;
mod page;

pub use bug_report::BugReport;
pub(crate) use page::{POLICY, STYLE};
pub use page::{render, render_parts, render_with, write, write_with};
pub use parts::Parts;
pub(crate) use services::matrix as service_table;
