//! Steps through a run: one cursor in time, which the diagram of messages, the states of the nodes, the logs,
//! the timeline and the plots follow.
//!
//! This module packs the trace into the page and renders the empty panes. Scripts do the rest:
//!
//! | script | what it does |
//! |---|---|
//! | `steps.js` | turns events, operations and anomalies into *steps*, and follows the state of each node |
//! | `outline.js` | finds heartbeats, routine steps, leaders, and the moments to which a reader can jump |
//! | `lanes.js` | draws lifelines and arrows, also for the pictures of the book (`xtask/pictures`) |
//! | `diagram.js` | lays out a row for each step, and describes the step at the cursor |
//! | `nodes.js` | shows the states at the cursor |
//! | `overview.js` | draws the whole run |
//! | `controls.js` | buttons, keys, filters and links |
//!
//! The page shows no state or delivery that the trace does not support. `browser` and `step-through` in
//! `.ci/scripts` test the scripts, and `.ci/steps/types` checks them against `types.d.ts`.

mod pack;
mod panes;

pub(super) use pack::pack;
pub(super) use panes::{controls, is_available, link, section, trail_link};

pub(super) const STYLE: &str = concat!(include_str!("stepper.css"), include_str!("lanes.css"));
pub(super) const SCRIPT: &str = concat!(
    include_str!("steps.js"),
    include_str!("outline.js"),
    include_str!("lanes.js"),
    include_str!("diagram.js"),
    include_str!("nodes.js"),
    include_str!("overview.js"),
    include_str!("controls.js"),
);
