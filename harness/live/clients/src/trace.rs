//! Traces the attempts of clients, as the clients see them. When a request reaches its node is not observed.

use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, summary};
use rashomon_core::{AnswerKind, NodeId, Time, TraceEvent, Value};
use rashomon_process::trace::Tracer;

pub(super) struct TracedAttempt<'a> {
    pub(super) tracer: &'a Tracer,
    /// Whether the bodies are recorded. Otherwise they are only what an adapter translates.
    pub(super) has_content: bool,
    pub(super) process: u64,
    pub(super) node: NodeId,
    pub(super) attempt: u64,
}

impl TracedAttempt<'_> {
    pub(super) fn request(&self, at: Time, body: &Body) {
        let TracedAttempt { tracer, process, node, attempt, .. } = *self;
        if tracer.wants(at, "request") {
            let text = self.text(body);
            tracer.record(TraceEvent::Request {
                at,
                process,
                node,
                attempt,
                arrives: None,
                sequence: 0,
                fate: Vec::new(),
                text,
            });
        }
    }

    pub(super) fn answer(&self, at: Time, end: &Attempt) {
        let TracedAttempt { tracer, process, node, attempt, .. } = *self;
        if tracer.wants(at, "answer") {
            let kind = AnswerKind::from(end);
            let arrives = matches!(kind, AnswerKind::Ok | AnswerKind::Error(_)).then_some(at);
            let text = if let Attempt::Reply(body) = end { self.text(body) } else { String::new() };
            tracer.record(TraceEvent::Answer {
                at,
                process,
                node,
                attempt,
                arrives,
                sequence: 0,
                kind,
                fate: Vec::new(),
                text,
            });
        }
    }

    fn text(&self, body: &Body) -> String {
        if self.has_content {
            return summary(body);
        }
        format!("{:.40}", body.get("type").and_then(Value::as_str).unwrap_or_default())
    }
}
