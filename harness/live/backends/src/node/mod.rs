//! A node as the harness sees it, across restarts: its process and its machine.

mod startup;
mod membership;
mod orders;
mod syncs;
mod stopping;
mod nodes;

use std::net::IpAddr;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{ActiveClock, Deadline, NodeId, Time};
use rashomon_process::control::Order;
use rashomon_process::lifecycle::Lifecycle;
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Machine;
use rashomon_sandbox::log_watch::LogWatch;
use rashomon_sandbox::node_process::NodeProcess;
use rashomon_system_file::{NodeAddresses, NodeContext, Program, describe, fatal_signal};

use crate::config::Config;
use membership::Membership;
pub use nodes::Nodes;
use orders::Orders;
use startup::Startup;
pub use stopping::LateStop;
pub(crate) use stopping::Stopping;
use syncs::Syncs;

/// What all kinds of nodes have.
#[derive(Debug)]
pub struct Node {
    /// Its name.
    pub id: NodeId,
    /// Its folder within the folder of the run.
    pub dir: PathBuf,
    /// Owns its namespaces, and spawns its processes.
    pub machine: Machine,
    /// Whether it has a process, and whether that is ready or paused.
    pub lifecycle: Lifecycle<NodeProcess>,
    /// When its latest process started.
    pub startup: Startup,
    /// Whether it was asked to leave the cluster.
    pub membership: Membership,
    /// The orders to its process.
    pub orders: Orders,
    /// Its slow and failing syncs, and its counters.
    pub syncs: Syncs,
    /// The slowdown factor; 1 is normal speed.
    pub slowdown: u8,
    /// Examines its output.
    pub watch: LogWatch,
    /// Whether the supervisor has ended the program because it could not control its clock or disk.
    pub has_lost_control: bool,
    /// Whether it had no open port when it was ended for not getting ready.
    pub was_stuck_in_start: bool,
    pub(crate) stopping: Option<Stopping>,
    /// Whether something other than a signal of the harness is about to end it.
    pub(crate) is_leaving: bool,
    /// The addresses that its packets come from, if they can change during the run.
    pub(crate) sources: Option<Vec<IpAddr>>,
    /// The stretch of the trace that its process was last asked to record.
    pub(crate) traced: Option<u64>,
    /// The variant of the program that it runs.
    program: Option<Arc<Program>>,
    addresses: Arc<NodeAddresses>,
    config: Arc<Config>,
    clock: ActiveClock,
}

impl Node {
    /// What the placeholders of the system file mean for this node. `None` in a reference system.
    pub fn context(&self) -> Option<NodeContext<'_>> {
        Some(NodeContext {
            program: self.program.as_deref()?,
            addresses: &self.addresses,
            run: &self.config.dir,
            plain: &self.config.plain_paths,
            node: self.id,
        })
    }

    /// Like [`Node::context`], for the program before any upgrade.
    pub fn first_context(&self) -> Option<NodeContext<'_>> {
        Some(NodeContext { program: self.config.program.as_deref()?, ..self.context()? })
    }

    /// Lets [`Node::watch`] look for the patterns of the program that the node runs now.
    pub(crate) fn follow_log(&mut self) {
        let mut watch = self.watch.clone();
        self.context().into_iter().for_each(|context| watch.follow(context));
        self.watch = watch;
    }

    /// Makes the next process run the upgraded program, if there is one. Returns a sentence about that.
    pub fn upgrade(&mut self) -> Option<String> {
        let upgrade = self.program.as_ref()?.upgrade.clone()?;
        let image = |node: &Node| Some(node.context()?.container()?.image.id.clone());
        let before = image(self);
        self.program = Some(Arc::clone(&upgrade));
        let layer =
            if image(self) == before { "" } else { ", whose image starts with an empty writable layer" };
        Some(format!("{} was upgraded to {}{layer}", self.id, upgrade.name))
    }

    /// A deadline after this much active time from now.
    pub fn deadline(&self, length: Duration) -> Deadline {
        self.clock.deadline(self.config.now(), length)
    }

    /// How long the node may take to get ready at its first start.
    pub fn start_timeout(&self) -> Duration {
        self.context()
            .filter(|context| context.program.roles.len() > 1)
            .map_or(self.config.ready_timeout, |context| context.role().timeout)
    }

    /// Whether the process from this start of the node is still running. The output of a process may arrive
    /// after its end.
    pub fn is_current(&self, incarnation: u32) -> bool {
        self.startup.incarnation() == incarnation && !self.lifecycle.is_down()
    }

    /// Records that the node has finished starting.
    pub fn mark_ready(&mut self, now: Time) {
        self.lifecycle.mark_ready();
        self.startup.record_ready(now);
    }

    /// Records a successful request. Until the process is ready, the reply may be from its predecessor.
    pub fn record_reply(&mut self) {
        if self.lifecycle.is_ready() {
            self.startup.record_reply();
        }
    }

    /// The id of its process on this machine, if it has one.
    pub fn pid(&self) -> Option<i32> {
        self.lifecycle.process().map(NodeProcess::pid)
    }

    /// Sends an order to its process, if there is one. `order` gets the number for the acknowledgement.
    pub fn order(&mut self, order: impl FnOnce(u64) -> Order) {
        let id = self.orders.take_number();
        match self.lifecycle.process_mut().map(|process| process.order(&order(id))) {
            Some(Ok(())) => self.orders.record_sent(id),
            // A broken pipe belongs to a process that has just ended.
            Some(Err(error)) => tracing::warn!("sending an order to {}: {error}", self.id),
            None => {}
        }
    }

    /// Asks its supervisor to send a signal to the main process of the program. The supervisor of a job
    /// that has completed exits instead.
    pub fn signal(&mut self, signal: i32) {
        tracing::info!("sending signal {signal} to {}", self.id);
        self.order(|id| Order::Signal { id, signal });
    }

    /// The signal that ended its process, even if a runtime caught it, and a description of that end.
    pub fn ending(&self, status: ExitStatus, now: Time) -> (Option<i32>, String) {
        let signal = fatal_signal(status);
        match self.lifecycle.process().and_then(|process| process.caught_signal(now)) {
            Some(caught) if !status.success() && signal != Some(caught.number) => {
                (Some(caught.number), format!("{} after a {}", describe(status), caught.name))
            }
            _ => (signal, describe(status)),
        }
    }

    /// Adds the last lines of its log to the description of how its process has ended.
    pub(crate) fn exit_report(&self, ending: &str) -> String {
        self.lifecycle.process().map_or_else(|| ending.to_owned(), |process| process.exit_report(ending))
    }

    /// Kills a process that has failed to start, and returns `reason` with the last lines of its log. `None`
    /// if the node has no process on this machine.
    pub fn abort(&mut self, reason: &str) -> Option<String> {
        // The node stays down either way.
        self.lifecycle.process_mut()?.kill().or_log("killing a node");
        Some(self.exit_report(reason))
    }

    /// Whether there is a process that is neither paused nor ready.
    pub fn is_starting(&self) -> bool {
        self.lifecycle.is_starting() && !self.membership.has_left() && !self.is_about_to_stop()
    }

    /// Whether the process is not ready yet, and is not the first one.
    pub(crate) fn is_restarting(&self) -> bool {
        !self.lifecycle.is_ready() && self.startup.incarnation() > 1
    }

    /// Whether there is a process that is ready, and neither paused nor about to stop.
    pub fn is_serving(&self) -> bool {
        self.is_up() && self.lifecycle.is_ready()
    }

    /// Whether the node runs, and is neither paused nor about to stop.
    pub fn is_up(&self) -> bool {
        !self.lifecycle.is_down() && !self.lifecycle.is_paused() && !self.is_about_to_stop()
    }

    /// Whether the node was asked to stop, or its pod is being deleted.
    pub fn is_about_to_stop(&self) -> bool {
        self.stopping.is_some() || self.is_leaving
    }

    /// Why the node is out of service or still has a fault, although all faults are healed.
    pub fn problem(&self) -> Option<&str> {
        let lifecycle = &self.lifecycle;
        if lifecycle.is_killed() && self.membership.has_left() {
            None
        } else if lifecycle.is_alive() && self.has_lost_control {
            Some("is being ended by the harness")
        } else {
            let is_clock_wrong = lifecycle.is_ready() && self.orders.is_clock_wrong();
            lifecycle.problem().or(is_clock_wrong.then_some("its clock is wrong"))
        }
    }
}
