//! `state.json`: how the internal state of the system changed during a run.

use rashomon_core::RecordedView;
use rashomon_core::format::VERSION;
use serde::{Deserialize, Serialize};

/// `state.json`: the views with their version.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StateFile {
    version: u64,
    pub(crate) views: Vec<RecordedView>,
}

impl StateFile {
    pub(crate) fn new(views: Vec<RecordedView>) -> StateFile {
        StateFile { version: VERSION, views }
    }
}
