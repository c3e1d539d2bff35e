//! Waits for the first start of the nodes, which may take much longer than a restart.
//!
//! A container can be ready while its entrypoint still prepares its data, and few entrypoints survive a fault
//! at that time. So the run also waits until each container listens on a port, or has become idle.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::{Deadline, NodeId, Time, World, WorldError};
use rashomon_process::doing;
use rashomon_process::sockets::open_ports;
use rashomon_system_file::NodeContext;

use super::LiveWorld;
use super::deployment::health_condition;
use super::progress::Progress;

/// While nodes make progress, their start timeout is extended, up to this multiple of the timeout.
const MAX_EXTENSION: u32 = 5;
const POLL: Duration = Duration::from_millis(100);

/// How likely a container is to open a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PortExpectation {
    Likely,
    /// The container's image exposes a port, but the container may be a worker that shares the image of a
    /// server.
    Possible,
    Unlikely,
}

impl PortExpectation {
    /// Returns `None` if there is no need to wait for a port, because the node's readiness already shows that
    /// it has started.
    fn of(context: NodeContext<'_>) -> Option<PortExpectation> {
        let container = context.container()?;
        if context.role().ready.is_some() || context.process()?.runs_once {
            return None;
        }
        let is_server = context.is_awaited() || !container.has_own_command;
        if !container.options.ports.is_empty() || container.image_has_port() && is_server {
            Some(PortExpectation::Likely)
        } else if container.image_has_port() {
            Some(PortExpectation::Possible)
        } else {
            health_condition(context).is_none().then_some(PortExpectation::Unlikely)
        }
    }

    /// How long the run waits for the port without any progress.
    fn idle_timeout(self) -> Duration {
        Duration::from_secs(match self {
            PortExpectation::Likely => 30,
            PortExpectation::Possible => 6,
            PortExpectation::Unlikely => 2,
        })
    }
}

impl LiveWorld {
    /// Starts the nodes, and waits until all are ready.
    pub(super) fn await_ready(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        let mut progress = Progress::new(self.clock.now());
        loop {
            self.launch_unblocked()?;
            self.check_start(interrupted)?;
            if self.states.values().all(|state| state.lifecycle.is_ready() && !state.pod.is_leaving()) {
                return Ok(());
            }
            self.observe_start(&mut progress, &[]);
            self.pump(self.clock.now() + POLL);
        }
    }

    /// Waits until each container listens, or is no longer expected to.
    pub(super) fn await_ports(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        let began = self.clock.now();
        let mut progress = Progress::new(began);
        // The last time at which a dependency was still starting. Other nodes may be waiting for that
        // dependency, so their timeouts count from this time.
        let mut unblocked = began;
        let mut awaited = self.nodes.clone();
        loop {
            for node in std::mem::take(&mut awaited) {
                let Some(context) = self.context(node) else { continue };
                let Some(expectation) = PortExpectation::of(context) else { continue };
                if self.is_listening(context)? {
                    continue;
                }
                let now = self.clock.now();
                let is_idle = self.active_since(progress.latest) >= expectation.idle_timeout();
                // A worker may stay busy forever without opening a port. So only a node that others depend on
                // gets a timeout that is extended while it makes progress.
                let deadline = if context.is_awaited() && expectation == PortExpectation::Likely {
                    unblocked = now;
                    self.start_deadline(node, began, &progress)
                } else if context.role().has_default_timeout {
                    let longest = expectation.idle_timeout() * MAX_EXTENSION;
                    self.active_clock().deadline(unblocked, self.start_timeout(node).min(longest))
                } else {
                    self.active_clock().deadline(unblocked, self.start_timeout(node))
                };
                if !is_idle && !deadline.has_passed(now) {
                    awaited.push(node);
                } else if !is_idle || expectation == PortExpectation::Likely {
                    tracing::warn!("{node} does not listen, and the run goes on");
                    self.unconfirmed_starts.push(node);
                }
            }
            if awaited.is_empty() {
                return Ok(());
            }
            self.continue_start(&mut progress, &awaited, interrupted)?;
        }
    }

    /// The nodes that may not have completed their first start when the run began.
    pub fn unconfirmed_starts(&self) -> &[NodeId] {
        &self.unconfirmed_starts
    }

    /// Whether a container listens on a port that its service declares, or on any if it declares none.
    fn is_listening(&self, context: NodeContext<'_>) -> Result<bool, WorldError> {
        let declared = context.container().map_or(&[][..], |container| &container.options.ports);
        Ok(self.open_ports(context.node)?.iter().any(|port| declared.is_empty() || declared.contains(port)))
    }

    pub(super) fn open_ports(&self, node: NodeId) -> Result<BTreeSet<u16>, WorldError> {
        self.states[&node]
            .machine
            .run(|| Ok(open_ports()))
            .map_err(doing(format!("listing the ports of {node}")))
    }

    /// Lets the nodes run for a moment, and observes them.
    pub(super) fn continue_start(
        &mut self,
        progress: &mut Progress,
        awaited: &[NodeId],
        interrupted: &AtomicBool,
    ) -> Result<(), WorldError> {
        let until = self.clock.now() + POLL;
        while self.clock.now() < until {
            self.pump(until);
        }
        self.observe_start(progress, awaited);
        self.check_start(interrupted)
    }

    /// Samples the progress of the `awaited` nodes and of all starting nodes. Progress extends the deadlines
    /// of the starting nodes.
    fn observe_start(&mut self, progress: &mut Progress, awaited: &[NodeId]) {
        let observed =
            self.states.values().filter(|state| state.is_starting() || awaited.contains(&state.node));
        progress.observe(self.clock.now(), &self.active_clock(), observed);
        for node in self.nodes.clone() {
            let state = &self.states[&node];
            if state.is_starting() {
                let extended = self.start_deadline(node, state.startup.first_started_at(), progress);
                self.state_mut(node).lifecycle.extend_deadline(extended);
            }
        }
    }

    /// The deadline for the first start of a node. If the system file sets no `timeout`, the default timeout
    /// counts from the latest progress.
    pub(super) fn start_deadline(&self, node: NodeId, began: Time, progress: &Progress) -> Deadline {
        let timeout = self.start_timeout(node);
        let clock = self.active_clock();
        if self.context(node).is_some_and(|context| context.role().has_default_timeout) {
            clock.deadline(
                began,
                (clock.active(began..progress.latest) + timeout).min(timeout * MAX_EXTENSION),
            )
        } else {
            clock.deadline(began, timeout)
        }
    }

    /// Describes the limit that a wait for the first start of a node has reached.
    pub(super) fn describe_start_timeout(&self, node: NodeId, began: Time) -> String {
        let timeout = self.start_timeout(node);
        let Some(context) = self.context(node) else { return format!("{timeout:?}") };
        let extension = self.active_since(began).saturating_sub(timeout).as_secs();
        if extension > 0 && context.role().has_default_timeout {
            format!("{timeout:?} (the role's `timeout`), plus {extension}s for its progress")
        } else {
            format!("{timeout:?} (the role's `timeout`)")
        }
    }
}
