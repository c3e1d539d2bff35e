//! Connects the world and the interpreter of a run with its `trace.jsonl`.
//!
//! A simulation writes each event at once. In a live run, a thread moves the events from the world's tracer
//! to the file, so that no client and no message waits for the disk.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use rashomon_core::{History, Map, NodeId, Op, SmallMap, Time, TraceEvent, Value};
use rashomon_results::store::TraceWriter;
use rashomon_results::{Blame, RunFolder, RunVerdict, StoreError};
use rashomon_verdict::InjectedFault;

use crate::progress::{Event, Observer};

/// Maximum number of events that wait for the shell's command `messages`.
const MAX_UNSEEN: usize = 50_000;
/// The trace keeps the surroundings of this many violations first.
const MAX_VIOLATIONS: usize = 3;

/// Collects the events of a live world from its threads, and puts them in order.
pub(crate) trait EventQueue: Send + Sync {
    fn record(&self, event: TraceEvent);

    /// Removes the events whose order is settled, or `all`.
    fn take(&self, all: bool) -> Vec<TraceEvent>;

    /// Removes from the finished file the tokens that became known after their events were written.
    fn redact(&self, file: &Path);
}

/// A handle to the trace of a run.
#[derive(Clone)]
pub(crate) struct RunTrace(Arc<Shared>);

struct Shared {
    /// Only a live world has one.
    queue: OnceLock<Box<dyn EventQueue>>,
    file: PathBuf,
    violations: Sender<Time>,
    output: Mutex<Output>,
}

struct Output {
    /// `None` after the end, and in a run without a trace.
    writer: Option<TraceWriter>,
    violations: Receiver<Time>,
    /// `None` unless the run has a shell.
    unseen: Option<Unseen>,
}

/// The messages that the user of a shell has not seen yet.
#[derive(Default)]
pub(crate) struct Unseen {
    /// The latest messages, and the events that say which were not delivered.
    pub(crate) events: VecDeque<TraceEvent>,
    /// The number of other messages.
    pub(crate) left_out: u64,
}

/// Ends the trace when it is dropped, so that a run that fails also has a complete and bounded trace.
pub(crate) struct TraceGuard(pub(crate) RunTrace);

impl RunTrace {
    /// Starts the trace of the run in `folder`, if it `is_wanted`.
    pub(crate) fn start(
        folder: &RunFolder,
        is_wanted: bool,
        has_shell: bool,
    ) -> Result<TraceGuard, StoreError> {
        let writer = is_wanted.then(|| folder.trace_writer()).transpose()?;
        let (sender, violations) = channel();
        Ok(TraceGuard(RunTrace(Arc::new(Shared {
            queue: OnceLock::new(),
            file: folder.trace_file(),
            violations: sender,
            output: Mutex::new(Output { writer, violations, unseen: has_shell.then(Unseen::default) }),
        }))))
    }

    /// Whether events are still written.
    pub(crate) fn is_open(&self) -> bool {
        self.lock().writer.is_some()
    }

    /// Passes all further events through `queue`, and starts the thread that writes them.
    pub(crate) fn follow(&self, queue: Box<dyn EventQueue>) -> io::Result<()> {
        const INTERVAL: Duration = Duration::from_millis(50);
        assert!(self.0.queue.set(queue).is_ok(), "a run has one world");
        let trace = self.clone();
        let write = move || {
            while trace.output(false).writer.as_mut().map(TraceWriter::flush).is_some() {
                std::thread::sleep(INTERVAL);
            }
        };
        std::thread::Builder::new().name("trace".to_owned()).spawn(write).map(drop)
    }

    pub(crate) fn record(&self, event: TraceEvent) {
        if let Some(queue) = self.0.queue.get() {
            return queue.record(event);
        }
        self.lock().write(event);
    }

    fn lock(&self) -> MutexGuard<'_, Output> {
        self.0.output.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The output, after the events of a live world were added: those whose order is settled, or `all`.
    fn output(&self, all: bool) -> MutexGuard<'_, Output> {
        let mut output = self.lock();
        for event in self.0.queue.get().map_or_default(|queue| queue.take(all)) {
            output.write(event);
        }
        output
    }

    /// The current state of each node that describes itself.
    pub(crate) fn states(&self) -> SmallMap<NodeId, Map<String, Value>> {
        self.output(true).writer.as_ref().map_or_default(|writer| writer.states().clone())
    }

    /// Lets `show` take some of the messages that were not shown yet. `None` unless the run has a shell.
    pub(crate) fn show_unseen(&self, show: impl FnOnce(&mut Unseen) -> String) -> Option<String> {
        self.output(true).unseen.as_mut().map(show)
    }
}

impl Output {
    fn write(&mut self, event: TraceEvent) {
        let Some(writer) = &mut self.writer else { return };
        while let Ok(moment) = self.violations.try_recv() {
            writer.keep_around(moment);
        }
        if let Some(Unseen { events, left_out }) = &mut self.unseen {
            match &event {
                TraceEvent::Message { transport: false, .. } | TraceEvent::Undelivered { .. } => {
                    events.push_back(event.clone());
                }
                TraceEvent::Gap { dropped, .. } => *left_out += dropped.get("message").unwrap_or(&0),
                _ => {}
            }
            if events.len() > MAX_UNSEEN
                && let Some(TraceEvent::Message { .. }) = events.pop_front()
            {
                *left_out += 1;
            }
        }
        writer.write(event);
    }
}

impl TraceGuard {
    /// Ends the trace. It keeps the surroundings of the first anomaly of each checker before all else: its
    /// operations, its window, and the last fault before it. It also keeps the trails of the anomalies.
    pub(crate) fn finish(self, verdict: &RunVerdict, history: &History, faults: &[InjectedFault]) {
        let Some(writer) = &mut self.0.output(true).writer else { return };
        writer.keep_trails(verdict, history);
        for anomaly in verdict.checkers.iter().filter_map(|row| row.anomalies.first()) {
            let ops = history.ops();
            let time = |index| Some(ops[ops.binary_search_by_key(index, |op| op.index).ok()?].time);
            let mut times: Vec<Time> = anomaly.events.iter().filter_map(time).collect();
            times.extend(anomaly.details.get("time").and_then(Value::as_u64).map(Time));
            times.sort_unstable();
            let window = Blame::of(anomaly).into_iter().flat_map(|blame| [blame.until, blame.from]);
            let fault = faults.iter().map(|fault| fault.from).rfind(|from| Some(from) <= times.last());
            let ends = times.iter().rev().take(3).chain(times.first()).copied();
            window.chain(ends).chain(fault).for_each(|moment| writer.keep_around(moment));
        }
    }
}

impl Drop for TraceGuard {
    fn drop(&mut self) {
        let Some(writer) = self.0.output(true).writer.take() else { return };
        if let Err(error) = writer.finish() {
            tracing::warn!("the trace is incomplete: {error}");
        }
        if let Some(queue) = self.0.0.queue.get() {
            queue.redact(&self.0.0.file);
        }
    }
}

/// Passes all events on, and marks the first violations in the trace, since the run may go on for hours.
pub(crate) struct ViolationMarker<'a> {
    observer: &'a mut dyn Observer,
    trace: &'a RunTrace,
    now: Time,
    marked: usize,
}

impl<'a> ViolationMarker<'a> {
    pub(crate) fn new(observer: &'a mut dyn Observer, trace: &'a RunTrace) -> ViolationMarker<'a> {
        ViolationMarker { observer, trace, now: Time::ZERO, marked: 0 }
    }
}

impl Observer for ViolationMarker<'_> {
    fn event(&mut self, event: &Event<'_>) {
        self.observer.event(event);
        match event {
            Event::Tick(now) => self.now = *now,
            Event::Op(op) => self.now = op.time,
            _ => {}
        }
        let is_new = matches!(event, Event::Violation(_)) || self.marked == 0 && self.has_violation();
        if is_new && self.marked < MAX_VIOLATIONS {
            self.marked += 1;
            self.trace.0.violations.send(self.now).expect("the trace has the receiver");
        }
    }

    fn has_violation(&self) -> bool {
        self.observer.has_violation()
    }

    fn provisional_anomalies(&self) -> Vec<Op> {
        self.observer.provisional_anomalies()
    }
}
