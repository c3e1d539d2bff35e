//! Waits for the first start of the nodes, which may take much longer than a restart.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::{NodeId, Time, WorldError};

use super::LiveWorld;
use super::progress::Progress;

/// Progress extends a timeout to at most this multiple.
const MAX_EXTENSION: u32 = 5;
const POLL: Duration = Duration::from_millis(100);

impl LiveWorld {
    /// Starts the nodes, and waits until all are ready.
    pub(super) fn await_ready(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        let mut progress = Progress::new(self.clock.now());
        loop {
            self.launch_unblocked()?;
            self.check_start(interrupted)?;
            if self.states.values().all(|state| state.startup.is_ready()) {
                return Ok(());
            }
            self.observe_start(&mut progress, &[]);
            self.pump(self.clock.now() + POLL);
        }
    }

    /// Observes the `awaited` nodes and those that are not ready, and extends the deadlines of the latter.
    fn observe_start(&mut self, progress: &mut Progress, awaited: &[NodeId]) {
        let observed =
            self.states.values().filter(|state| state.is_starting() || awaited.contains(&state.node));
        progress.observe(self.clock.now(), observed);
        for node in self.nodes.clone() {
            let state = &self.states[&node];
            if state.is_starting() {
                let extended = self.start_deadline(node, state.startup.first_started_at(), progress);
                let deadline = extended.max(state.startup.deadline());
                self.state_mut(node).startup.set_deadline(deadline);
            }
        }
    }

    /// The end of a wait for a node. A default `timeout` counts from the latest progress.
    fn start_deadline(&self, node: NodeId, began: Time, progress: &Progress) -> Time {
        let timeout = self.start_timeout(node);
        if self.context(node).is_some_and(|context| context.role().has_default_timeout) {
            (progress.latest.max(began) + timeout).min(began + timeout * MAX_EXTENSION)
        } else {
            began + timeout
        }
    }

    /// Describes the limit that a wait for the first start of a node has reached.
    pub(super) fn describe_start_timeout(&self, node: NodeId, began: Time) -> String {
        let timeout = self.start_timeout(node);
        let Some(context) = self.context(node) else { return format!("{timeout:?}") };
        let extension = self.clock.now().since(began + timeout).as_secs();
        if extension > 0 && context.role().has_default_timeout {
            format!("{timeout:?} (the role's `timeout`), plus {extension}s for its progress")
        } else {
            format!("{timeout:?} (the role's `timeout`)")
        }
    }
}
