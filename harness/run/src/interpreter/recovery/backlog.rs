//! Samples the *backlog*: acknowledged work that is not visible yet, such as the jobs in a queue.
//!
//! Under load, the backlog is never empty. So a system counts as caught up once it shows all work up to the
//! first write after the fault. A recovery check then stops the clients, and waits for the remaining work.
//!
//! The *canary* is one recent write that must become visible at every node that serves reads itself.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Fallback, Kind, NodeId, Time, Value};
use rashomon_plan::Plan;
use rashomon_verdict::recovery::{Progress, SampleResult, Signal, Tally, Timeline, backlog_progress};
use rashomon_verdict::thresholds::MIN_LAG;
use rashomon_workloads::Backlog;

use super::{OpenTimeline, POLL, Recovery};
use crate::interpreter::Completed;
use crate::interpreter::baseline::Baseline;
use crate::interpreter::clients::throttle::Throttle;
use crate::interpreter::clients::{Clients, Request};

/// The bounds of the pause between two reads of a key. The pause grows with the length of the wait.
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct BacklogReader {
    /// When the first write after the fault was acknowledged.
    first_write: Option<Time>,
    thread: Option<usize>,
    throttle: Throttle,
    /// No read is sent before this time, since the system is busy with the workload.
    yields_until: Time,
    /// When the last read was sent, and that read.
    last_read: Option<(Time, Invocation)>,
    /// Whether the run has stopped waiting for some work, and leaves it to the checkers.
    is_abandoned: bool,
    /// Whether it has done so since the latest fault.
    has_waited: bool,
    /// Describes the work that has been missing for longer than `settle`.
    missing: Option<String>,
    /// Whether the user has been shown missing work since the timeline began.
    is_announced: bool,
}

impl Recovery<'_> {
    /// Whether data has stayed missing for the whole wait, and no fault has begun since.
    pub(crate) fn has_waited_for_data(&self) -> bool {
        self.backlog.has_waited
    }

    /// Whether a request of the workload has just been slow, so that requests of the harness must yield.
    pub(crate) fn is_busy_with_load(&self, now: Time) -> bool {
        now < self.backlog.yields_until
    }

    /// Whether the last failed recovery was waiting for the backlog.
    pub(crate) fn has_failed_by_backlog(&self) -> bool {
        let outage = self.log.failed.last().and_then(|facts| facts.judgement.outage());
        outage.is_some_and(|outage| outage.signal == Signal::Backlog)
    }

    /// Describes the work that has been missing for longer than `settle`, once for each timeline.
    pub(crate) fn take_missing_work(&mut self) -> Option<String> {
        let BacklogReader { missing, is_announced, .. } = &mut self.backlog;
        missing.take().filter(|_| !std::mem::replace(is_announced, true))
    }
}

impl BacklogReader {
    pub(super) fn observe_injection(&mut self) {
        self.has_waited = false;
    }

    pub(super) fn abandon(&mut self, clients: &mut Clients<'_>) {
        self.is_abandoned = true;
        self.has_waited = true;
        if let Some(backlog) = clients.backlog() {
            backlog.forget();
        }
    }

    /// Adds the backlog to a new timeline, if the workload has one.
    pub(super) fn begin(&mut self, timeline: &mut Timeline, clients: &mut Clients<'_>) {
        self.missing = None;
        self.is_announced = false;
        let Some(backlog) = clients.backlog() else { return };
        backlog.set_canary(Vec::new());
        // Missing work is a finding already. New work that is stuck behind it must not be reported as a
        // second one.
        if !(self.is_abandoned && clients.is_unrecorded()) {
            timeline.require(Signal::Backlog, Tally::default());
        }
    }

    /// Records whether the system is behind, and returns a read of the work that is overdue. If the backlog
    /// `must_drain`, all its work is.
    pub(super) fn sample(
        &mut self,
        now: Time,
        open: &mut OpenTimeline,
        must_drain: bool,
        nodes: &[NodeId],
        baseline: &Baseline,
        clients: &mut Clients<'_>,
    ) -> Option<Request> {
        let backlog = clients.backlog()?;
        let is_serving = open.pending() == Some(Signal::Backlog);
        let timeline = &mut open.timeline;
        let healed = timeline.healed;
        if self.first_write <= Some(healed) && backlog.newest() > Some(healed) {
            self.first_write = backlog.newest();
            choose_canary(now, timeline, backlog, nodes, baseline);
        }
        let has_first_write = self.first_write > Some(healed);
        let last_progress = backlog.oldest().map_or(now, |oldest| oldest.max(healed).max(backlog.progress()));
        let progress = backlog_progress(timeline.limits, timeline.active(last_progress, now));
        let is_behind = backlog.oldest().is_some_and(|oldest| {
            let is_old = !has_first_write || Some(oldest) <= self.first_write;
            must_drain || is_old || progress >= Progress::Slow
        });
        // Pause the clients only if the backlog alone is pending. If requests still fail, they are the
        // better evidence, so clients must keep sending them.
        open.is_settling = is_serving && progress >= Progress::Overdue;
        for &node in nodes {
            if backlog.canary().is_none_or(|canary| !canary.nodes.contains(&node)) {
                timeline.add(&Signal::BacklogAt(node), now..now, SampleResult::Ok);
            }
        }

        let pause = (now.since(timeline.awaited.unwrap_or(healed)) / 8).clamp(MIN_PAUSE, MAX_PAUSE);
        let mut due = None;
        self.missing.take_if(|_| !is_behind && backlog.canary().is_none());
        if is_behind && let Some((last_read, key)) = backlog.next_read() {
            // The error lasts only until the oldest read of a waiting key. That key may have made progress
            // since.
            timeline.add(&Signal::Backlog, last_progress..last_read.max(last_progress), SampleResult::Error);
            if is_suspicious(timeline, last_progress, last_read) {
                self.missing = Some(match backlog.len() {
                    1 => "1 acknowledged write that is missing".to_owned(),
                    count => format!("{count} acknowledged writes that are missing"),
                });
            }
            due = (now >= last_read + pause).then(|| (key.cloned(), None));
        } else if has_first_write || must_drain {
            timeline.add(&Signal::Backlog, now..now, SampleResult::Ok);
        }
        if let Some(canary) = backlog.canary().filter(|canary| canary.shown.is_some()) {
            due = due.or(Some((canary.key.clone(), Some(canary.nodes[0]))));
        }
        let (key, node) = due?;
        let read =
            Invocation { f: clients.workload().backlog_operation().into(), key, value: Value::Null, node };
        // An outage that ended within a pause around the deadline would go unnoticed.
        let deadline = timeline.stalls.after(healed, timeline.limits.timeout);
        if now >= deadline && self.last_read.as_ref().is_some_and(|(at, _)| *at < deadline) {
            self.throttle.end_pause();
        }
        self.request(now, read, pause, nodes[0], clients)
    }

    /// The request for a read, unless it would come too soon. A node is asked again only after `pause`.
    fn request(
        &mut self,
        now: Time,
        read: Invocation,
        pause: Duration,
        home: NodeId,
        clients: &mut Clients<'_>,
    ) -> Option<Request> {
        let thread = *self.thread.get_or_insert_with(|| clients.pool.add_thread(home));
        // Pause between reads at any node too: after a failed read, the same key is due again at once.
        let (pause, fallback) =
            if read.node.is_some() { (pause, Fallback::Never) } else { (POLL, Fallback::Always) };
        let is_too_soon =
            self.last_read.as_ref().is_some_and(|(at, last)| *last == read && now < *at + pause);
        if is_too_soon
            || now < self.throttle.next_start(0).max(self.yields_until)
            || clients.pool.is_busy(thread)
        {
            return None;
        }
        self.last_read = Some((now, read.clone()));
        // If the backlog were read at one node, a stuck replica would look like a slow queue.
        Some(Request { rotates: true, ..Request::new(thread, read, fallback) })
    }

    /// Pauses the reads after a slow request of the workload. The system may barely carry that load, and the
    /// reads must not make its requests time out.
    pub(super) fn observe_workload(&mut self, completed: &Completed) {
        if !completed.is_fast() {
            self.yields_until = completed.op.time + completed.timeout;
        }
    }

    /// If this is a read of the backlog, adapts their pace, and records whether it has failed or has lacked
    /// the canary.
    pub(super) fn observe_read(
        &mut self,
        completed: &Completed,
        open: &mut OpenTimeline,
        plan: &Plan,
        clients: &mut Clients<'_>,
    ) {
        if self.thread != Some(completed.open.thread) {
            return;
        }
        // While the clients send nothing, only these reads can show that the system is still down.
        if !open.has(&Signal::Requests) && completed.open.invocation.node.is_none() {
            let signal = Signal::Operation(completed.open.invocation.f.clone());
            open.timeline.require(signal.clone(), Tally::default());
            open.add_request(&signal, completed, completed.result);
        }
        let timeline = &mut open.timeline;
        self.throttle.observe(completed, plan, timeline.limits.timeout);
        if let Some(node) = completed.open.invocation.node
            && let Some(canary) = clients.backlog().and_then(|backlog| backlog.canary())
            && let Some(shown) = canary.shown
            && canary.nodes.contains(&node)
        {
            // A read that has failed does not show that the node still lacks the write.
            let since = if completed.op.kind == Kind::Ok { shown } else { completed.open.invoked };
            timeline.add(&Signal::BacklogAt(node), since..completed.op.time, completed.error());
            if is_suspicious(timeline, shown, completed.op.time) {
                self.missing = Some(format!("an acknowledged write that is missing at {node}"));
            }
        }
    }
}

/// Whether work that was missing during this time is later than the system file allows.
fn is_suspicious(timeline: &Timeline, from: Time, until: Time) -> bool {
    from < until && timeline.active(from, until) >= timeline.limits.settle.max(MIN_LAG)
}

/// Makes the latest write the canary, if it was acknowledged after the healing. Each node that serves reads
/// itself must then show that write.
pub(super) fn choose_canary(
    now: Time,
    timeline: &mut Timeline,
    backlog: &mut Backlog,
    nodes: &[NodeId],
    baseline: &Baseline,
) {
    if backlog.canary().is_some()
        || backlog.newest() <= Some(timeline.healed)
        || timeline.series(&Signal::Backlog).is_none()
    {
        return;
    }
    let mut nodes = nodes.to_vec();
    nodes.retain(|node| baseline.fallback(*node) == Fallback::Never);
    for &node in &nodes {
        timeline.require(Signal::BacklogAt(node), Tally::default());
        timeline.add(&Signal::BacklogAt(node), now..now, SampleResult::Error);
    }
    backlog.set_canary(nodes);
}
