//! Collects the trace of a live run from the threads of the harness.
//!
//! Recording only appends to a queue, so the switch never waits for a disk. The thread that takes the
//! events sorts them, decodes the messages, and removes secrets.

mod queue;

use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, io};

use rashomon_core::switch::Fate;
use rashomon_core::{
    AnswerKind, AnySystem, EndCause, Link, NodeId, SmallSet, Time, TraceEvent, is_transport, plain_debug,
};
use rashomon_user_text::secrets;

use crate::clock::Clock;
use queue::{Entry, Queue};

/// How long an event waits for earlier events from other threads. A killed harness loses these events.
const SORTING: Duration = Duration::from_millis(100);
/// The reason for a message to a node that a fault has killed.
const DOWN: &str = "the node was down";

/// A handle to the trace of one run.
#[derive(Clone, Debug)]
pub struct Tracer {
    clock: Clock,
    /// `None` if nothing is recorded.
    shared: Option<Arc<Shared>>,
}

#[derive(Debug)]
struct Shared {
    /// The reference system. Only its messages are traced with their content.
    system: Option<AnySystem>,
    queue: Mutex<Queue>,
    sorter: Mutex<Sorter>,
}

/// The state of the thread that takes the events.
#[derive(Debug, Default)]
struct Sorter {
    recent: Vec<Entry>,
    /// The nodes whose process has started and not ended.
    alive: SmallSet<NodeId>,
}

/// What the network knows about the content of a message.
#[derive(Debug, Default)]
pub struct Label {
    /// The name of the message.
    pub kind: String,
    /// Whether the message is a reply.
    pub reply: bool,
    /// Whether the message belongs only to the transport protocol.
    pub transport: bool,
    /// The start of the content of a program's message.
    pub text: String,
    /// The message of a reference system, from which the other fields follow.
    pub json: Option<Vec<u8>>,
}

impl Tracer {
    /// The tracer of a run that starts now. `system` is `None` for an external program.
    pub fn new(system: Option<AnySystem>) -> Tracer {
        let shared = Shared { system, queue: Mutex::default(), sorter: Mutex::default() };
        Tracer { shared: Some(Arc::new(shared)), ..Tracer::off() }
    }

    /// Like [`Tracer::new`], for a run that records nothing.
    pub fn off() -> Tracer {
        Tracer { clock: Clock::starting_now(), shared: None }
    }

    /// The clock of the run.
    pub fn clock(&self) -> Clock {
        self.clock
    }

    /// Whether the messages and requests are those of a reference system, which are recorded whole.
    pub fn has_content(&self) -> bool {
        self.shared.as_ref().is_some_and(|shared| shared.system.is_some())
    }

    /// The number of the stretch that is being recorded, which changes after each gap. `None` while nothing
    /// is recorded.
    pub fn stretch(&self) -> Option<u64> {
        self.queue()?.stretch()
    }

    fn queue(&self) -> Option<MutexGuard<'_, Queue>> {
        Some(self.shared.as_ref()?.queue.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Whether a frequent event of this name is worth building. If not, it counts as dropped.
    pub fn wants(&self, at: Time, name: &'static str) -> bool {
        self.queue().is_some_and(|mut queue| !queue.drops(at, name))
    }

    /// Records an event.
    pub fn record(&self, event: TraceEvent) {
        self.push((event, None));
    }

    fn push(&self, entry: Entry) {
        if let Some(mut queue) = self.queue() {
            queue.push(entry);
        }
    }

    /// Records the decision of the switch. A damaged copy does not arrive, since its checksum is wrong.
    pub fn message(&self, at: Time, link: Link, fate: &Fate, label: impl FnOnce() -> Label) {
        if self.wants(at, "message") {
            let Label { kind, reply, transport, text, json } = label();
            let event = TraceEvent::Message {
                at,
                link,
                sequence: fate.sequence,
                arrivals: fate.arrivals(),
                fate: fate.applied.names(),
                kind,
                reply,
                transport,
                text,
            };
            self.push((event, json));
        }
    }

    /// Records that a message has reached a node that a fault makes unavailable. The event is kept only if
    /// the node turns out to have had no process, since a paused or starting process can still read the
    /// message.
    pub fn missed(&self, at: Time, link: Link, sequence: u64) {
        self.record(TraceEvent::Undelivered { at, link, sequence, because: String::new() });
    }

    /// Records a line of a node's log.
    pub fn log(&self, at: Time, node: NodeId, line: &str) {
        if self.wants(at, "log") {
            // Truncating first could cut a secret in two.
            self.record(TraceEvent::log(at, node, &secrets::redact(line)));
        }
    }

    /// Removes the events whose order is settled, or else `all`, and returns them in order of time.
    pub fn take(&self, all: bool) -> Vec<TraceEvent> {
        let Some(shared) = &self.shared else { return Vec::new() };
        let Sorter { recent, alive } = &mut *shared.sorter.lock().unwrap_or_else(PoisonError::into_inner);
        let now = self.clock.now();
        let new = self.queue().map(|mut queue| {
            if all {
                queue.end_gap(now);
            }
            queue.take(now)
        });
        recent.append(&mut new.unwrap_or_default());
        recent.sort_by_cached_key(|(event, _)| event.at().0);
        let settled = recent.partition_point(|(event, _)| all || event.at() + SORTING < now);
        // Reference systems print no secrets, and have many events.
        let has_secrets = shared.system.is_none();
        let mut events = Vec::with_capacity(settled);
        for (mut event, json) in recent.drain(..settled) {
            match &mut event {
                TraceEvent::Boot { node, .. } => _ = alive.insert(*node),
                TraceEvent::End { node, .. } => _ = alive.remove(node),
                TraceEvent::Undelivered { link, because, .. } if because.is_empty() => {
                    if alive.contains(&link.to) {
                        continue;
                    }
                    DOWN.clone_into(because);
                }
                TraceEvent::Message { kind, transport, text, .. } => {
                    if let (Some(system), Some(json)) = (&shared.system, json)
                        && let Ok(message) = (system.messages.decode)(&json)
                    {
                        *kind = (system.message_kind)(&message);
                        *transport = is_transport(kind);
                        *text = plain_debug(&message);
                    }
                }
                _ => {}
            }
            if has_secrets {
                redact(&mut event);
            }
            events.push(event);
        }
        events
    }

    /// Removes the tokens of logins from a finished trace. The harness learns a token only when a client
    /// receives it, and a node may have logged it long before.
    pub fn redact_file(path: &Path) -> io::Result<()> {
        if !secrets::has_tokens() {
            return Ok(());
        }
        let mut redacted = Vec::new();
        for line in fs::read(path)?.split_inclusive(|byte| *byte == b'\n') {
            if let Ok(mut event) = TraceEvent::parse(line) {
                redact(&mut event);
                event.write_line(&mut redacted);
            } else {
                redacted.extend_from_slice(line);
            }
        }
        fs::write(path, redacted)
    }
}

/// Replaces the secrets in the parts of an event that come from a program.
fn redact(event: &mut TraceEvent) {
    match event {
        TraceEvent::Log { text, .. }
        | TraceEvent::Fault { text, .. }
        | TraceEvent::Intercepted { kind: text, .. }
        | TraceEvent::Answer { kind: AnswerKind::Error(text) | AnswerKind::Indeterminate(text), .. }
        | TraceEvent::End { cause: EndCause::Crashed(text), .. } => *text = secrets::redact(text),
        TraceEvent::Message { kind, text, .. } => {
            (*kind, *text) = (secrets::redact(kind), secrets::redact(text));
        }
        TraceEvent::Probe { probe, .. } => {
            probe.probe = secrets::redact(&probe.probe);
            probe.fields.values_mut().for_each(secrets::redact_json);
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_removed_even_where_a_long_line_is_cut() {
        secrets::hide("TRACED", "Zq7-traced-secret");
        let tracer = Tracer::new(None);
        tracer.log(Time(1), NodeId(1), &"Zq7-traced-secret ".repeat(200));
        let cause = EndCause::Crashed("Zq7-traced-secret".to_owned());
        tracer.record(TraceEvent::End { at: Time(2), node: NodeId(1), cause });
        let text = format!("{:?}", tracer.take(true));
        assert!(text.contains("{env.TRACED}") && !text.contains("Zq7"), "{text}");
    }

    #[test]
    fn a_message_is_undelivered_only_if_its_receiver_had_no_process_then() {
        let tracer = Tracer::new(None);
        let link = Link { from: NodeId(1), to: NodeId(2) };
        tracer.missed(Time(1), link, 0);
        tracer.missed(Time(3), link, 1);
        tracer.record(TraceEvent::Boot { at: Time(2), node: link.to, incarnation: 2 });
        let events = tracer.take(true);
        assert!(matches!(events[..], [TraceEvent::Undelivered { sequence: 0, .. }, TraceEvent::Boot { .. }]));
    }
}
