//! Samples the *backlog*: acknowledged work that is not visible yet, such as the jobs in a queue.
//!
//! Under load, the backlog is never empty. So a system counts as caught up once it shows all work up to the
//! first write after the fault. A recovery check then stops the clients, and waits for the remaining work.
//!
//! The *canary* is one recent write that must become visible at every node that serves reads itself.

use std::time::Duration;

use rashomon_checkers::recovery::{Judgement, SampleResult, Signal, Tally};
use rashomon_core::generator::Invocation;
use rashomon_core::{Fallback, NodeId, Time, Value};

use super::{Interpreter, POLL};
use crate::interpreter::clients::throttle::Throttle;
use crate::interpreter::{Completed, Fallible};

/// The bounds of the pause between two reads of a key. The pause grows with the length of the wait.
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct BacklogReader {
    pub(super) clients: ClientState,
    /// When the first write after the fault was acknowledged.
    first_write: Option<Time>,
    thread: Option<usize>,
    throttle: Throttle,
    /// When the last read was sent, and that read.
    last_read: Option<(Time, Invocation)>,
    /// Whether the run has stopped waiting for some work, and leaves it to the checkers.
    pub(super) has_missing_work: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ClientState {
    #[default]
    Running,
    /// The backlog has made no progress for the recovery timeout. Clients pause, so that the system gets its
    /// `settle` time without new work.
    Settling,
    /// Clients are stopped, because a recovery check waits until the backlog is empty.
    Stopped,
}

impl BacklogReader {
    /// Lets clients go on.
    pub(super) fn release(&mut self) {
        self.clients = ClientState::Running;
    }
}

impl Interpreter<'_> {
    /// Whether clients must send no new work.
    pub(crate) fn holds_clients(&self) -> bool {
        self.recovery.backlog.clients != ClientState::Running
    }

    /// Whether this client thread sends the reads of the backlog.
    pub(crate) fn is_backlog_reader(&self, thread: usize) -> bool {
        self.recovery.backlog.thread == Some(thread)
    }

    /// Whether some acknowledged work is not visible yet.
    pub(crate) fn has_backlog(&mut self) -> bool {
        self.workload.inner_mut().backlog().is_some_and(|backlog| !backlog.is_empty())
    }

    /// For how long a final read is repeated while its result lacks acknowledged work.
    pub(crate) fn catch_up_time(&self) -> Duration {
        // If a recovery check has already waited for this work, do not wait again, unless the loss may be a
        // known one.
        let has_waited = self.recovery.backlog.has_missing_work && !self.reporter.may_be_known(None);
        if has_waited { Duration::ZERO } else { self.baseline.recovery_timeout }
    }

    /// Resets the backlog's canary for a new timeline. Returns whether that timeline must include the
    /// backlog.
    pub(super) fn reset_backlog(&mut self) -> bool {
        let Some(backlog) = self.workload.inner_mut().backlog() else { return false };
        backlog.set_canary(Vec::new());
        // Missing work is a finding already. New work that is stuck behind it must not be reported as a
        // second one.
        !(self.recovery.backlog.has_missing_work && self.load.is_unrecorded)
    }

    /// Makes the latest write the canary, if it was acknowledged after the healing. Each node that serves
    /// reads itself must then show that write.
    pub(super) fn choose_canary(&mut self) {
        let (Some(timeline), Some(backlog)) =
            (&mut self.recovery.timeline, self.workload.inner_mut().backlog())
        else {
            return;
        };
        if backlog.canary().is_some()
            || backlog.newest() <= Some(timeline.healed)
            || timeline.series(&Signal::Backlog).is_none()
        {
            return;
        }
        let mut nodes = self.nodes.clone();
        nodes.retain(|node| self.baseline.fallback(*node) == Fallback::Never);
        let now = self.world.now();
        for &node in &nodes {
            timeline.require(Signal::BacklogAt(node), Tally::default());
            timeline.add(&Signal::BacklogAt(node), now..now, SampleResult::Error);
        }
        backlog.set_canary(nodes);
    }

    /// Records whether the system is behind, and reads the work that is overdue.
    pub(super) fn sample_backlog(&mut self) -> Fallible {
        let (Some(timeline), Some(backlog)) =
            (&mut self.recovery.timeline, self.workload.inner_mut().backlog())
        else {
            return Ok(());
        };
        let now = self.world.now();
        let healed = timeline.healed;
        let reader = &mut self.recovery.backlog;
        let has_first_write = reader.first_write > Some(healed);
        if !has_first_write && backlog.newest() > Some(healed) {
            reader.first_write = backlog.newest();
            self.choose_canary();
            return self.sample_backlog();
        }
        let is_stopped = reader.clients == ClientState::Stopped;
        let progress = backlog.oldest().map_or(now, |oldest| oldest.max(healed).max(backlog.progress()));
        let is_behind = backlog.oldest().is_some_and(|oldest| {
            let is_old = !has_first_write || Some(oldest) <= reader.first_write;
            is_stopped || is_old || now.since(progress) >= timeline.limits.min_failure
        });
        if !is_stopped {
            // Pause the clients only if the backlog alone is pending. If requests still fail, they are the
            // better evidence, so clients must keep sending them.
            let is_serving = self.recovery.judgement == Some(Judgement::Pending(Signal::Backlog));
            let is_overdue = is_serving && now.since(progress) >= timeline.limits.timeout;
            reader.clients = if is_overdue { ClientState::Settling } else { ClientState::Running };
        }
        for &node in &self.nodes {
            if backlog.canary().is_none_or(|canary| !canary.nodes.contains(&node)) {
                timeline.add(&Signal::BacklogAt(node), now..now, SampleResult::Ok);
            }
        }

        let pause = (now.since(timeline.awaited.unwrap_or(healed)) / 8).clamp(MIN_PAUSE, MAX_PAUSE);
        let mut due = None;
        if is_behind && let Some((last_read, key)) = backlog.next_read() {
            // The error lasts only until the oldest read of a waiting key. That key may have made progress
            // since.
            timeline.add(&Signal::Backlog, progress..last_read.max(progress), SampleResult::Error);
            due = (now >= last_read + pause).then(|| (key.cloned(), None));
        } else if has_first_write || is_stopped {
            timeline.add(&Signal::Backlog, now..now, SampleResult::Ok);
        }
        if let Some(canary) = backlog.canary().filter(|canary| canary.shown.is_some()) {
            due = due.or(Some((canary.key.clone(), Some(canary.nodes[0]))));
        }
        due.map_or(Ok(()), |(key, node)| self.read_backlog(key, node, pause))
    }

    /// Reads a key at this node, or else at any node. A node is asked again only after `pause`.
    fn read_backlog(&mut self, key: Option<String>, node: Option<NodeId>, pause: Duration) -> Fallible {
        let now = self.now();
        let read =
            Invocation { f: self.workload().backlog_operation().into(), key, value: Value::Null, node };
        let reader = &mut self.recovery.backlog;
        let thread = *reader.thread.get_or_insert_with(|| self.pool.add_thread(self.nodes[0]));
        // Pause between reads at any node too: after a failed read, the same key is due again at once.
        let pause = if node.is_some() { pause } else { POLL };
        let is_too_soon =
            reader.last_read.as_ref().is_some_and(|(at, last)| *last == read && now < *at + pause);
        if is_too_soon || now < reader.throttle.next_start(0) || self.pool.is_busy(thread) {
            return Ok(());
        }
        reader.last_read = Some((now, read.clone()));
        self.call(thread, read, if node.is_some() { Fallback::Never } else { Fallback::Always })
    }

    /// Slows the reads of the backlog down if this is one of them, and it has timed out.
    pub(super) fn throttle_backlog_reads(&mut self, completed: &Completed) {
        if self.is_backlog_reader(completed.open.thread) {
            let mut throttle = std::mem::take(&mut self.recovery.backlog.throttle);
            throttle.observe(self, completed);
            self.recovery.backlog.throttle = throttle;
        }
    }

    /// Records a read that has not found the canary at its node.
    pub(super) fn sample_canary(&mut self, completed: &Completed) {
        if self.is_backlog_reader(completed.open.thread)
            && let Some(node) = completed.open.invocation.node
            && let Some(canary) = self.workload.inner_mut().backlog().and_then(|backlog| backlog.canary())
            && let Some(shown) = canary.shown
            && canary.nodes.contains(&node)
        {
            self.sample(Signal::BacklogAt(node), shown..completed.op.time, completed.error());
        }
    }
}
