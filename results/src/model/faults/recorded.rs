//! The faults of a history that another tool recorded, from the operations of its nemesis.
//!
//! Jepsen's nemeses record each action twice, when it starts and when it is done. A fault consists of two
//! actions: one starts it and one ends it. Their names only follow conventions, and this module knows the
//! usual ones. An action without a known counterpart is a short fault, from its start until it is done.

use rashomon_core::{FaultId, History, Kind, Op, OrderBy, Process};

use super::FaultSpan;
use crate::store::ScheduleEvent;
use crate::text::describe;

/// Maximum length of a fault name.
const NAME: usize = 40;

/// Maximum number of faults read. No reasonable history has more.
const MAX: usize = 5_000;

/// Actions that start a fault, with the actions that end it, where their names have nothing in common.
const CONVENTIONS: [(&str, &[&str]); 12] = [
    ("kill", &["restart", "start", "revive"]),
    ("crash", &["restart", "start", "revive"]),
    ("pause", &["resume", "unpause", "continue"]),
    ("partition", &["heal", "unpartition", "reconnect"]),
    ("isolate", &["heal", "unisolate", "reconnect"]),
    ("bump-clock", &["reset-clock"]),
    ("strobe-clock", &["reset-clock"]),
    ("scramble-clock", &["reset-clock"]),
    ("slow", &["fast"]),
    ("flaky", &["fast"]),
    ("bump", &["reset"]),
    ("strobe", &["reset"]),
];

/// The effect of an action.
#[derive(Debug, PartialEq, Eq)]
enum Effect<'a> {
    Starts(&'a str),
    /// Ends the latest of these faults that is active.
    Ends(Vec<&'a str>),
    /// The action is not known to start or end a fault.
    Unknown,
}

impl<'a> Effect<'a> {
    fn of(action: &'a str, open: &[FaultSpan]) -> Effect<'a> {
        let active = |name: &str| open.iter().any(|span| span.named.as_deref() == Some(name));
        for (start, end) in [("start-", "stop-"), ("begin-", "end-"), ("inject-", "heal-")] {
            if let Some(name) = action.strip_prefix(start) {
                return Effect::Starts(name);
            }
            if let Some(name) = action.strip_prefix(end) {
                return Effect::Ends(vec![name]);
            }
        }
        let ended: Vec<&str> =
            CONVENTIONS.iter().filter(|(_, ends)| ends.contains(&action)).map(|(start, _)| *start).collect();
        if ended.iter().any(|name| active(name)) {
            return Effect::Ends(ended);
        }
        match action {
            "start" => Effect::Starts("fault"),
            "stop" => Effect::Ends(vec!["fault"]),
            _ if CONVENTIONS.iter().any(|(start, _)| *start == action) => Effect::Starts(action),
            _ if !ended.is_empty() => Effect::Ends(ended),
            _ => Effect::Unknown,
        }
    }
}

/// The faults that a history records, in order of time.
pub fn recorded(history: &History) -> Vec<FaultSpan> {
    let mut spans: Vec<FaultSpan> = Vec::new();
    let mut open: Vec<FaultSpan> = Vec::new();
    // The action that started and is not done yet.
    let mut pending: Option<(&Op, Effect<'_>)> = None;
    for op in history.ops().iter().filter(|op| op.process == Process::Nemesis && op.f != "nil") {
        if let Some((_, effect)) = pending.take_if(|(before, _)| before.f == op.f && op.kind != Kind::Invoke)
        {
            match effect {
                Effect::Starts(name) => {
                    if let Some(span) = open.iter_mut().rfind(|span| is_named(span, name)) {
                        describe_target(span, op);
                    }
                }
                Effect::Ends(names) => {
                    let of = |span: &&mut FaultSpan| names.iter().any(|name| is_named(span, name));
                    if let Some(last) = spans.last_mut().filter(of) {
                        last.to = last.to.max(Some(op.time));
                    }
                }
                Effect::Unknown => {
                    if let Some(last) = spans.last_mut().filter(|span| is_named(span, &op.f)) {
                        last.to = last.to.max(Some(op.time));
                        describe_target(last, op);
                    }
                }
            }
            continue;
        }
        let id = FaultId((spans.len() + open.len()) as u32);
        let is_full = spans.len() + open.len() >= MAX;
        let effect = Effect::of(&op.f, &open);
        match &effect {
            Effect::Ends(names) => {
                let of = |span: &FaultSpan| names.iter().any(|name| is_named(span, name));
                if let Some(place) = open.iter().rposition(of) {
                    let over = open.remove(place);
                    let to = Some(op.time.max(over.from));
                    spans.push(FaultSpan { to, state: ScheduleEvent::Healed, ..over });
                }
            }
            Effect::Starts(_) | Effect::Unknown if is_full => {}
            Effect::Starts(name) => open.push(span(id, name, op)),
            Effect::Unknown => {
                let short = span(id, &op.f, op);
                spans.push(FaultSpan { to: Some(op.time), state: ScheduleEvent::Healed, ..short });
            }
        }
        pending = Some((op, effect));
    }
    spans.extend(open);
    spans.order_by_key(|span| (span.from, span.id));
    spans
}

fn is_named(span: &FaultSpan, name: &str) -> bool {
    let shortened = describe::shortened(name, NAME);
    span.named.as_ref().is_some_and(|known| *known == shortened)
}

fn span(id: FaultId, name: &str, op: &Op) -> FaultSpan {
    let mut span = FaultSpan {
        id,
        kind: None,
        named: Some(describe::shortened(name, NAME)),
        planned: String::new(),
        resolved: String::new(),
        nodes: Vec::new(),
        from: op.time,
        to: None,
        impact: None,
        state: ScheduleEvent::Injected,
        notes: Vec::new(),
    };
    describe_target(&mut span, op);
    span
}

/// Takes the target from the value of an action.
fn describe_target(span: &mut FaultSpan, op: &Op) {
    if !op.value.is_null() {
        span.resolved = describe::value(&op.value);
    }
}

/// Guesses the family of a fault from its name; see [`FaultSpan::family`].
pub(super) fn family(name: &str) -> &'static str {
    let has = |words: &[&str]| words.iter().any(|word| name.contains(word));
    if has(&["clock", "time", "skew", "bump", "strobe"]) {
        "clock"
    } else if has(&[
        "partition",
        "isolat",
        "net",
        "packet",
        "loss",
        "latency",
        "delay",
        "slow",
        "flaky",
        "jitter",
        "link",
    ]) {
        if has(&["disk"]) { "disk" } else { "link" }
    } else if has(&["disk", "file", "corrupt", "truncate", "fsync", "bitflip"]) {
        "disk"
    } else {
        "process"
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Time, Value};

    use super::*;

    /// Returns name, start and end of each fault, given the nemesis actions and their times in seconds.
    fn faults(actions: &[(u64, &str)]) -> Vec<(String, u64, Option<u64>)> {
        let op = |(time, f): &(u64, &str)| Op {
            index: 0,
            time: Time(time * 1_000_000_000),
            kind: Kind::Info,
            process: Process::Nemesis,
            f: (*f).to_owned(),
            value: Value::from(*time),
            key: None,
            error: None,
            node: None,
        };
        let history = History::new(actions.iter().map(op).collect()).unwrap();
        let seconds = |time: Time| time.0 / 1_000_000_000;
        recorded(&history)
            .iter()
            .map(|span| (span.name().to_owned(), seconds(span.from), span.to.map(seconds)))
            .collect()
    }

    fn span(name: &str, from: u64, to: u64) -> (String, u64, Option<u64>) {
        (name.to_owned(), from, Some(to))
    }

    #[test]
    fn a_fault_lasts_from_its_first_action_until_its_end_is_done() {
        let actions =
            [(1, "start-partition"), (2, "start-partition"), (5, "stop-partition"), (6, "stop-partition")];
        assert_eq!(faults(&actions), [span("partition", 1, 6)]);
        assert_eq!(faults(&actions[..2]), [("partition".to_owned(), 1, None)]);
        // An end without a start is not a fault.
        assert_eq!(faults(&actions[2..]), []);
        assert_eq!(faults(&[(1, "start"), (2, "start"), (3, "stop"), (4, "stop")]), [span("fault", 1, 4)]);
    }

    #[test]
    fn the_conventions_of_other_tools_are_known() {
        let actions = [
            (1, "kill"),
            (2, "kill"),
            (3, "pause"),
            (4, "pause"),
            (5, "start"),
            (6, "start"),
            (7, "resume"),
            (8, "resume"),
        ];
        assert_eq!(faults(&actions), [span("kill", 1, 6), span("pause", 3, 8)]);
        let clocks = [(1, "bump-clock"), (2, "bump-clock"), (3, "reset-clock"), (4, "reset-clock")];
        assert_eq!(faults(&clocks), [span("bump-clock", 1, 4)]);
        // Two faults in a row.
        let twice = [(1, "pause"), (2, "pause"), (3, "resume"), (4, "resume"), (5, "pause"), (6, "pause")];
        assert_eq!(faults(&twice), [span("pause", 1, 4), ("pause".to_owned(), 5, None)]);
    }

    #[test]
    fn an_action_without_a_counterpart_is_a_short_fault() {
        assert_eq!(faults(&[(1, "rebalance"), (3, "rebalance")]), [span("rebalance", 1, 3)]);
        assert_eq!(
            faults(&[(1, "grow"), (2, "shrink"), (3, "shrink")]),
            [span("grow", 1, 1), span("shrink", 2, 3)]
        );
    }

    #[test]
    fn the_target_of_a_fault_is_the_last_one_on_record() {
        let op = |f: &str, value: &str| Op {
            index: 0,
            time: Time(1),
            kind: Kind::Info,
            process: Process::Nemesis,
            f: f.to_owned(),
            value: value.into(),
            key: None,
            error: None,
            node: None,
        };
        let history =
            History::new(vec![op("start-kill", "one"), op("start-kill", "n3"), op("stop-kill", "n3 again")])
                .unwrap();
        let spans = recorded(&history);
        assert_eq!((spans.len(), spans[0].resolved.as_str(), spans[0].family()), (1, "n3", "process"));
        assert_eq!(
            ["partition", "bump-clock", "slow-disk", "pause"].map(family),
            ["link", "clock", "disk", "process"]
        );
    }
}
