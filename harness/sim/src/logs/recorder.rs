//! Keeps the log of each simulated node, in virtual time.

use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, channel};

use rashomon_core::{HARNESS_LOG_PREFIX, NodeId, SmallMap, Time, TraceEvent};
use tracing::Dispatch;

use super::subscriber::dispatch;
use crate::trace::Tracer;

/// Maximum size of the log of one node, in bytes. The oldest lines are dropped first.
const MAX_BYTES: usize = 16 << 20;

pub(crate) struct LogRecorder {
    /// The subscriber and its output; `None` if logs are not recorded.
    source: Option<(Dispatch, Receiver<String>)>,
    logs: SmallMap<NodeId, NodeLog>,
}

impl LogRecorder {
    pub(crate) fn new(is_enabled: bool) -> LogRecorder {
        let source = is_enabled.then(|| {
            let (sender, receiver) = channel();
            // Sending fails only after the end of the world.
            (dispatch(move |text| drop(sender.send(text))), receiver)
        });
        LogRecorder { source, logs: SmallMap::new() }
    }

    /// Runs code of `node`, and adds its output to the log of that node and to the trace.
    pub(crate) fn record<T>(
        &mut self,
        node: NodeId,
        now: Time,
        tracer: &mut Tracer,
        code: impl FnOnce() -> T,
    ) -> T {
        let Some((dispatch, output)) = &self.source else { return code() };
        let result = tracing::dispatcher::with_default(dispatch, code);
        for text in output.try_iter() {
            tracer.record(|| TraceEvent::log(now, node, &text));
            self.logs.entry(node).or_default().push(now, text);
        }
        result
    }

    /// Adds a line of a program to the log of its node and to the trace.
    pub(crate) fn add(&mut self, node: NodeId, now: Time, tracer: &mut Tracer, text: String) {
        if self.source.is_some() {
            tracer.record(|| TraceEvent::log(now, node, &text));
            self.logs.entry(node).or_default().push(now, text);
        }
    }

    pub(crate) fn take(&mut self) -> SmallMap<NodeId, Vec<(Time, String)>> {
        std::mem::take(&mut self.logs).into_iter().map(|(node, log)| (node, log.finish())).collect()
    }
}

#[derive(Default)]
struct NodeLog {
    lines: VecDeque<(Time, String)>,
    bytes: usize,
    dropped: u64,
}

impl NodeLog {
    fn push(&mut self, now: Time, text: String) {
        self.bytes += text.len();
        self.lines.push_back((now, text));
        while self.bytes > MAX_BYTES
            && let Some((_, oldest)) = self.lines.pop_front()
        {
            self.bytes -= oldest.len();
            self.dropped += 1;
        }
    }

    fn finish(mut self) -> Vec<(Time, String)> {
        if self.dropped > 0 {
            let text =
                format!("{HARNESS_LOG_PREFIX}the log is too long; earlier lines dropped: {}", self.dropped);
            self.lines.push_front((Time::ZERO, text));
        }
        self.lines.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_log_keeps_its_end_and_says_so() {
        let mut log = NodeLog::default();
        for text in ["early", &"x".repeat(MAX_BYTES), "late"] {
            log.push(Time(7), text.to_owned());
        }
        let lines = log.finish();
        assert!(lines[0].1.ends_with("earlier lines dropped: 2"));
        assert_eq!(lines[1..], [(Time(7), "late".to_owned())]);
    }
}
