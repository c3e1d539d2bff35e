//! The faults of operating a program: stops, rolling restarts, damaged files, failing syncs and slow
//! processes.
//!
//! Clients run in the thread of the world, so nothing here waits. Each fault advances whenever the world
//! handles events.

use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rand::RngExt;
use rashomon_core::{
    Counter, Diagnostics, Event, FaultActions, FaultId, FaultKind, Impact, NodeId, Time, WorldError,
};
use rashomon_linux::tree;
use rashomon_process::control::Order;
use rashomon_process::doing;
use rashomon_process::logging::OrLog;
use rashomon_sandbox::context::NodeCommands;
use rashomon_sandbox::disk::damage::Damage;
use rashomon_system_file::NodeContext;
use rustix::process::Signal;

use super::LiveWorld;

/// How long a node serves before a rolling restart stops the next one.
const ROLLING_PAUSE: Duration = Duration::from_millis(500);

/// How long a program may take to stop if its system file sets no `stop-timeout`. This is Docker's default.
const GRACE: Duration = Duration::from_secs(10);

const UNNOTICED: &str = "`start` succeeded, but no request, health check or pod showed an effect of this fault \
                         alone. If the system hides the fault, add a `confirm` command";

/// The operational faults that are active.
#[derive(Debug, Default)]
pub(super) struct OperationalFaults {
    /// The impact of each fault so far.
    pub(super) impacts: BTreeMap<FaultId, Impact>,
    /// The nodes that wait for their rolling restart.
    pub(super) waiting: VecDeque<(FaultId, NodeId)>,
    /// The restart that a rolling restart is carrying out now.
    turn: Option<Turn>,
}

/// The restart of one node in a rolling restart.
#[derive(Clone, Copy, Debug)]
struct Turn {
    fault: FaultId,
    node: NodeId,
    /// When the next node may be stopped. It is `Time::MAX` until this node serves again.
    end: Time,
}

/// A process that was asked to stop.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stopping {
    pub(super) fault: FaultId,
    pub(super) signal: i32,
    /// The `stop-timeout` of the system file.
    timeout: Option<Duration>,
    sent: Time,
    /// Whether the process was still starting when it got the signal, or another fault was active since.
    was_disturbed: bool,
}

impl LiveWorld {
    /// Updates the impact of an active fault.
    pub(super) fn count(&mut self, id: FaultId, add: impl FnOnce(&mut Impact)) {
        if let Some(impact) = self.operational.impacts.get_mut(&id) {
            add(impact);
        }
    }

    pub(super) fn begin(&mut self, id: FaultId, kind: FaultKind, node: NodeId) -> Result<(), WorldError> {
        self.operational.impacts.entry(id).or_default();
        match kind {
            FaultKind::Stop => self.ask_to_stop(id, node),
            FaultKind::RollingRestart | FaultKind::RollingUpgrade => {
                self.operational.waiting.push_back((id, node));
            }
            FaultKind::BitFlip | FaultKind::Truncate => self.damage(id, kind, node)?,
            FaultKind::FsyncError => {
                self.state_mut(node).syncs.start_failing();
                self.states[&node].storage.notify(|disk| disk.fail_syncs(true));
                self.order(node, |id| Order::FailSyncs { id, fail: true });
            }
            FaultKind::KillChild => self.kill_child(id, node)?,
            // The connection tracker carries out these faults.
            FaultKind::Reset | FaultKind::Stall | FaultKind::Blackhole => {}
            FaultKind::Custom(_) => self.start_command(id, kind, node)?,
            _ => {
                return Err(WorldError::Node { node, reason: format!("{kind} is not an operational fault") });
            }
        }
        Ok(())
    }

    /// Whether a fault still stops or restarts nodes.
    pub(super) fn is_in_progress(&self, id: FaultId) -> bool {
        self.operational.waiting.iter().any(|(fault, _)| *fault == id)
            || self.awaits_pods(id)
            || self.operational.turn.is_some_and(|turn| turn.fault == id)
            || self.states.values().any(|state| state.stopping.is_some_and(|stopping| stopping.fault == id))
    }

    pub(super) fn end(
        &mut self,
        id: FaultId,
        kind: FaultKind,
        nodes: &[NodeId],
    ) -> Result<Impact, WorldError> {
        self.finish_start_commands(id);
        let mut impact = self.operational.impacts.remove(&id).unwrap_or_default();
        if self.went_unnoticed(id) && impact.counts.get(Counter::Commands) > 0 {
            impact.details.push(UNNOTICED.to_owned());
            return Ok(impact);
        }
        if kind.is_connection() {
            let hit = self.fabric.track(|tracker| tracker.heal(self.clock.now(), id));
            return Ok(Impact::new(kind, [(Counter::Connections, hit.into())]));
        }
        let left = self.operational.waiting.iter().filter(|(fault, _)| *fault == id);
        impact.details.extend(left.map(|(_, node)| format!("the run ended before the turn of {node}")));
        self.operational.waiting.retain(|(fault, _)| *fault != id);
        for node in nodes {
            if kind == FaultKind::FsyncError {
                self.repair_syncs(*node, &mut impact)?;
            }
            if kind == FaultKind::Preempt {
                self.end_preemption(id, *node);
                continue;
            }
            self.start_unless_down(*node)?;
        }
        Ok(Impact { details: impact.details, held: impact.held, ..Impact::new(kind, impact.counts.iter()) })
    }

    pub(super) fn start_unless_down(&mut self, node: NodeId) -> Result<(), WorldError> {
        if self.faults.keeps_dead(node) { Ok(()) } else { self.start_process(node) }
    }

    /// Whether a fault or command is in progress that does not notify the world, so that the world must poll
    /// it.
    pub(super) fn needs_polling(&self) -> bool {
        !self.operational.impacts.is_empty()
            || self.commands.is_busy()
            || self.states.values().any(|state| state.stopping.is_some() || state.throttle.is_active())
    }

    pub(super) fn advance_faults(&mut self) {
        let now = self.clock.now();
        for node in self.nodes.clone() {
            self.await_stop(node, now);
            self.throttle(node, now);
        }
        self.roll(now);
        self.advance_commands();
    }

    fn ask_to_stop(&mut self, fault: FaultId, node: NodeId) {
        if self.pods_of(node).is_some() {
            return self.evict(fault, node);
        }
        if !self.states[&node].lifecycle.is_alive() {
            return;
        }
        let Some(process) = self.context(node).and_then(NodeContext::process) else {
            return;
        };
        let signal = process.stop_signal;
        let timeout = process.stop_timeout;
        let sent = self.clock.now();
        let state = self.state_mut(node);
        state.stopping =
            Some(Stopping { fault, signal, timeout, sent, was_disturbed: !state.lifecycle.is_ready() });
        self.signal(node, signal);
        self.count(fault, |impact| impact.counts.add(Counter::Stops, 1));
    }

    /// Kills a program that has not stopped in time. If the program was still starting or another fault was
    /// active, it gets another signal and a new deadline instead.
    fn await_stop(&mut self, node: NodeId, now: Time) {
        if self.states[&node].stopping.is_none() {
            return;
        }
        let container = self.context(node).and_then(NodeContext::container);
        let grace = container.and_then(|container| container.options.stop_grace_period).unwrap_or(GRACE);
        let has_other_fault = self.faults.active().any(|(id, _)| !self.is_in_progress(id));
        let clock = self.stalls.clock();
        let Some(stopping) = &mut self.state_mut(node).stopping else { return };
        stopping.was_disturbed |= has_other_fault;
        let Stopping { fault, signal, timeout: promised, sent, was_disturbed } = *stopping;
        let timeout = promised.unwrap_or(grace);
        if !clock.deadline(sent, timeout).has_passed(now) {
            return;
        }
        if was_disturbed {
            stopping.sent = now;
            stopping.was_disturbed = false;
            return self.signal(node, signal);
        }
        if promised.is_some() {
            let log = self.last_output(node);
            let report =
                format!("{node} did not stop within {timeout:?} (`stop-timeout`), and was killed{log}");
            self.events.push_back(Event::NotStopped { timeout, report });
        } else {
            let advice =
                "set `stop-signal` if it expects another, or `stop-timeout` to make this a violation";
            let detail = format!("{node} did not stop within {timeout:?}, and was killed; {advice}");
            self.count(fault, |impact| impact.details.push(detail));
        }
        // If the node stays down, `verify_healed` reports it.
        self.kill_process(node, false)
            .and_then(|_| self.start_unless_down(node))
            .or_log("restarting a node that did not stop");
        self.state_mut(node).stopping = None;
    }

    fn roll(&mut self, now: Time) {
        if let Some(Turn { node, end, .. }) = &mut self.operational.turn {
            if self.states[node].is_serving() {
                *end = (*end).min(now + ROLLING_PAUSE);
            }
            if now < *end {
                return;
            }
        }
        self.operational.turn = None;
        if self.roll_out() {
            return;
        }
        let Some((id, node)) =
            self.operational.waiting.pop_front_if(|(_, node)| self.states[node].is_serving())
        else {
            return;
        };
        self.ask_to_stop(id, node);
        if self.faults.kind(id) == Some(FaultKind::RollingUpgrade)
            && let Some(upgrade) =
                self.states[&node].program.as_deref().and_then(|program| program.upgrade.clone())
        {
            let image = |world: &LiveWorld| Some(world.context(node)?.container()?.image.id.clone());
            let before = image(self);
            self.state_mut(node).program = Some(upgrade.clone());
            let layer =
                if image(self) == before { "" } else { ", whose image starts with an empty writable layer" };
            self.count(id, |impact| {
                impact.details.push(format!("{node} was upgraded to {}{layer}", upgrade.name));
            });
        }
        self.operational.turn = Some(Turn { fault: id, node, end: Time::MAX });
    }

    /// Stops or continues the processes of a slow node, if that is due.
    pub(super) fn throttle(&mut self, node: NodeId, now: Time) {
        let state = self.state_mut(node);
        let Some(stops) = state.throttle.advance(now) else { return };
        if let Some(process) = state.lifecycle.process()
            && !state.lifecycle.is_paused()
        {
            let sent = if stops { tree::signal(process.pid(), Signal::STOP) } else { process.resume() };
            if stops && sent.is_ok() {
                state.throttle.record_stop();
            }
            sent.or_log(format_args!("throttling {node}"));
        }
    }

    /// Kills a random process of a node; processes that use more memory are more likely. The main process is
    /// chosen only if it is the only process.
    fn kill_child(&mut self, id: FaultId, node: NodeId) -> Result<(), WorldError> {
        let Some(supervisor) = self.state_mut(node).process().map(|process| process.pid()) else {
            return Ok(());
        };
        let rng =
            &mut self.config.seed.split("child").split_number(id.0.into()).split_number(node.0.into()).rng();
        let killed = tree::kill_one(supervisor, |total| rng.random_range(0..total));
        if let Some(name) = killed.map_err(doing(format!("killing a process of {node}")))? {
            self.state_mut(node).startup.record_lost_child();
            self.count(id, |impact| {
                impact.counts.add(Counter::Children, 1);
                impact.details.push(format!("{node} lost a process `{name}`"));
            });
        }
        Ok(())
    }

    fn damage(&mut self, id: FaultId, kind: FaultKind, node: NodeId) -> Result<(), WorldError> {
        self.kill_process(node, false)?;
        let Some(context) = self.context(node) else { return Ok(()) };
        let dir = context.place().disk;
        let pattern = context
            .process()
            .and_then(|process| process.data_files.as_ref())
            .map(|pattern| context.regex(pattern));
        let own = context.dir().strip_prefix(&dir).map(Path::to_owned).unwrap_or_default();
        let rendered: Vec<PathBuf> =
            context.role().files().iter().map(|file| own.join(context.expand(&file.path))).collect();
        let is_data = move |path: &Path| match &pattern {
            Some(pattern) => pattern.is_match(&path.to_string_lossy()),
            None => rendered.iter().all(|other| other != path),
        };
        let mut rng =
            self.config.seed.split("damage").split_number(id.0.into()).split_number(node.0.into()).rng();
        let damage = self.states[&node].machine.run(move || Damage::inflict(kind, &dir, &is_data, &mut rng));
        let damage = damage.map_err(doing(format!("damaging a file of {node}")))?;
        self.count(id, |impact| {
            impact.counts.add(Counter::DamagedFiles, u64::from(damage.is_some()));
            impact.details.push(format!(
                "{node}: {}",
                damage.as_ref().map_or("no data file has any content", |damage| &damage.description)
            ));
        });
        self.state_mut(node).storage.add_damage(damage);
        self.start_unless_down(node)
    }

    /// Stops failing syncs. A node with a failed sync restarts and loses its unsynced data, since Linux does
    /// not retry such writes.
    fn repair_syncs(&mut self, node: NodeId, impact: &mut Impact) -> Result<(), WorldError> {
        let state = &self.states[&node];
        // After a failure, syncs fail until the process has ended. One more sync could save all its data.
        if state.syncs.are_failing() && !state.syncs.has_failure() {
            // The disk replies only after it has reported all earlier syncs, so the count of failed syncs is
            // complete afterwards.
            state.storage.notify(|disk| disk.fail_syncs(false));
            self.handle_notices();
        }
        let state = self.state_mut(node);
        let Some(failed) = state.syncs.stop_failing() else { return Ok(()) };
        let has_disk = state.storage.has_disk();
        if failed == 0 {
            state.storage.notify(|disk| disk.fail_syncs(false));
            self.order(node, |id| Order::FailSyncs { id, fail: false });
            return Ok(());
        }
        state.storage.notify(rashomon_disk::Control::mark_failed_sync);
        impact.counts.add(Counter::FailedSyncs, failed);
        self.kill_process(node, has_disk)?;
        impact.counts.add(Counter::LostBytes, self.await_disks()?);
        self.states[&node].storage.notify(|disk| disk.fail_syncs(false));
        if !has_disk {
            impact.details.push(format!(
                "{node} kept what it had not synced, since it cannot have a disk of its own here"
            ));
        }
        Ok(())
    }
}
