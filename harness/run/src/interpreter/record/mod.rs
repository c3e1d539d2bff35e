//! The record of a run, and the sinks for its events.

pub(super) mod failure;
pub(super) mod reporter;
pub(super) mod state;

use rashomon_core::{AnyProbe, Kind, NodeId, Op, ProbeKind, Process, Time, TraceEvent};
use rashomon_results::{
    ErrorTally, HistoryWriter, RecoveryWriter, RunFolder, ScheduleEntry, ScheduleWriter, StoreError, Totals,
};
use rashomon_verdict::Record;
use rashomon_verdict::recovery::RecoveryFacts;

use super::TICK;
use crate::trace::RunTrace;
use state::StateRecorder;

/// Where the events of a run are written.
pub trait Sink {
    /// Writes an event of the history.
    fn op(&mut self, op: &Op) -> Result<(), StoreError>;
    /// Writes an entry of the schedule. It must be on disk when this returns.
    fn schedule(&mut self, entry: &ScheduleEntry) -> Result<(), StoreError>;
    /// Records a probe. The default ignores it.
    fn probe(&mut self, _at: Time, _node: NodeId, _probe: &AnyProbe) {}
    /// Adds an event to the trace. The default does not even build it.
    fn trace(&mut self, _event: &dyn Fn() -> TraceEvent) {}
    /// Whether [`Sink::recovery`] keeps anything. If not, a run takes only the samples that its verdict
    /// needs.
    fn stores_recoveries(&self) -> bool {
        false
    }
    /// Writes the samples of a recovery. The default ignores them.
    fn recovery(&mut self, _facts: &RecoveryFacts) -> Result<(), StoreError> {
        Ok(())
    }
    /// Writes everything that is still buffered.
    fn flush(&mut self) -> Result<(), StoreError>;
}

/// Numbers and counts the events of the history, and flushes them regularly.
pub(super) struct HistoryLog<'a> {
    sink: &'a mut dyn Sink,
    next_index: u64,
    last_flush: Time,
    last_success: Option<Time>,
    /// Only the figures that follow from the events of clients.
    totals: Totals,
    errors: ErrorTally,
}

impl<'a> HistoryLog<'a> {
    pub(super) fn new(sink: &'a mut dyn Sink) -> HistoryLog<'a> {
        HistoryLog {
            sink,
            next_index: 0,
            last_flush: Time::ZERO,
            last_success: None,
            totals: Totals::default(),
            errors: ErrorTally::default(),
        }
    }

    pub(super) fn sink(&mut self) -> &mut dyn Sink {
        self.sink
    }

    pub(super) fn next_index(&self) -> u64 {
        self.next_index
    }

    pub(super) fn append(&mut self, op: &mut Op) -> Result<(), StoreError> {
        op.index = self.next_index;
        self.next_index += 1;
        self.sink.op(op)?;
        if op.process != Process::Nemesis {
            self.count(op);
        }
        Ok(())
    }

    fn count(&mut self, op: &Op) {
        let totals = &mut self.totals;
        totals.duration = op.time;
        match op.kind {
            Kind::Invoke => totals.ops += 1,
            Kind::Ok => {
                totals.ok += 1;
                totals.first_ok.get_or_insert(op.time);
                self.last_success = Some(op.time);
            }
            Kind::Fail => totals.fail += 1,
            Kind::Info => totals.info += 1,
        }
        self.errors.add(op);
    }

    /// The number of operations that clients have invoked.
    pub(super) fn invocations(&self) -> u64 {
        self.totals.ops
    }

    /// The number of operations that have succeeded.
    pub(super) fn successes(&self) -> u64 {
        self.totals.ok
    }

    pub(super) fn first_success(&self) -> Option<Time> {
        self.totals.first_ok
    }

    pub(super) fn last_success(&self) -> Option<Time> {
        self.last_success
    }

    /// Begins the record of a run that has ended.
    pub(super) fn into_record(self) -> Record {
        Record { totals: self.totals, errors: self.errors, ..Record::default() }
    }

    /// Flushes once for each [`TICK`]. Returns whether it did.
    pub(super) fn flush_if_due(&mut self, now: Time) -> Result<bool, StoreError> {
        if now.since(self.last_flush) < TICK {
            return Ok(false);
        }
        self.last_flush = now;
        self.sink.flush().map(|()| true)
    }
}

/// The files of a run folder.
pub struct Files {
    /// `history.jsonl`.
    pub history: HistoryWriter,
    /// `schedule.jsonl`.
    pub schedule: ScheduleWriter,
    /// `recovery.jsonl`.
    pub recovery: RecoveryWriter,
    /// The probes from which `state.json` is built at the end.
    pub state: StateRecorder,
    trace: RunTrace,
}

impl Files {
    pub(crate) fn create(
        folder: &RunFolder,
        origin: &rashomon_core::Origin,
        trace: RunTrace,
    ) -> Result<Files, StoreError> {
        Ok(Files {
            history: folder.history_writer(origin)?,
            schedule: folder.schedule_writer()?,
            recovery: folder.recovery_writer()?,
            state: StateRecorder::default(),
            trace,
        })
    }
}

impl Sink for Files {
    fn op(&mut self, op: &Op) -> Result<(), StoreError> {
        self.history.write(op)
    }

    fn schedule(&mut self, entry: &ScheduleEntry) -> Result<(), StoreError> {
        self.schedule.write(entry)
    }

    fn stores_recoveries(&self) -> bool {
        true
    }

    fn recovery(&mut self, facts: &RecoveryFacts) -> Result<(), StoreError> {
        self.recovery.write(facts)
    }

    fn probe(&mut self, at: Time, node: NodeId, probe: &AnyProbe) {
        // Leave out the harness's count of leaders, which a reader would take for the program's own term.
        let leader = probe.leader_term().map(|_| AnyProbe::event(ProbeKind::LEADER.record()));
        let probe = leader.as_ref().unwrap_or(probe);
        self.state.observe(at, node, probe);
        // The worlds trace the probes of reference nodes themselves, in their place among the messages.
        if let Some(event) = probe.as_event() {
            self.trace.record(TraceEvent::Probe { at, node, probe: event.clone() });
        }
    }

    fn trace(&mut self, event: &dyn Fn() -> TraceEvent) {
        self.trace.record(event());
    }

    fn flush(&mut self) -> Result<(), StoreError> {
        self.history.flush()
    }
}
