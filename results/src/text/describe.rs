//! Formats operations, values, faults and numbers for the terminal and the report.
//!
//! Untrusted text is sanitized for the terminal here: control characters are escaped, and long text is
//! truncated with a note of its length. The report escapes markup itself.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use rashomon_core::{Anomaly, Counts, History, Kind, Labels, Op, OrderBy, Phase, Time, Verdict, is_control};
use serde_json::Value;

/// Maximum length of a formatted value, in characters.
const LONGEST: usize = 60;

/// Maximum length of one step of a transaction in the table of an anomaly, in characters.
const LONGEST_STEP: usize = 200;
/// Maximum length of an explanation, and of a transaction beside it, in characters.
const LONGEST_EVIDENCE: usize = 2000;

/// How many items of a long list are shown at each end.
const ITEMS: usize = 5;

/// Escapes control characters and line breaks, and truncates the text after `longest` characters.
pub fn clean(text: &str, longest: usize) -> String {
    // Redact first, since a truncated or escaped secret would no longer match.
    let text = crate::store::redact(text);
    let mut out = String::new();
    for (position, c) in text.chars().enumerate() {
        if position == longest {
            let _ = write!(out, "... ({} characters)", text.chars().count());
            break;
        }
        match c {
            '\n' | '\t' => out.push(' '),
            c if is_control(c) => {
                let _ = write!(out, "\\u{{{:x}}}", u32::from(c));
            }
            c => out.push(c),
        }
    }
    out
}

/// A command or a path on one line, which a shell reads as the same words.
///
/// A character that must not be printed leaves its quotes, and is written as in `$'\x0a'`.
pub fn command(text: &str) -> String {
    let mut out = String::new();
    let mut quote = String::new();
    let mut is_escaped = false;
    for c in crate::store::redact(text).chars() {
        // Commands for CI runners begin with `##`.
        if is_control(c) || c == '#' && out.ends_with('#') {
            let _ = write!(out, "{quote}$'");
            for byte in c.to_string().bytes() {
                let _ = write!(out, "\\x{byte:02x}");
            }
            let _ = write!(out, "'{quote}");
        } else {
            out.push(c);
        }
        if !is_escaped && quote.starts_with(c) {
            quote.clear();
        } else if !is_escaped && quote.is_empty() && matches!(c, '\'' | '"') {
            quote.push(c);
        }
        is_escaped = c == '\\' && !is_escaped && quote != "'";
    }
    out
}

/// Fits text on one line of at most `longest` characters, with an ellipsis if it is truncated.
pub fn shortened(text: &str, longest: usize) -> String {
    // Only the part that may be shown needs cleaning.
    let start: String = crate::store::redact(text).chars().take(longest + 1).collect();
    let text = clean(&start, usize::MAX);
    if text.chars().count() <= longest {
        return text;
    }
    text.chars().take(longest.saturating_sub(1)).chain(['…']).collect()
}

/// Cleans multi-line text line by line, and truncates it after `longest` characters.
pub fn lines(text: &str, longest: usize) -> String {
    let mut out = String::new();
    for line in text.lines() {
        if out.len() + line.len() > longest {
            out.push_str("...\n");
            break;
        }
        out.push_str(&clean(line, longest));
        out.push('\n');
    }
    out
}

/// Formats a value compactly: `null`, `5`, `"5"`, `x`, `[1 2]`.
pub fn value(value: &Value) -> String {
    let mut out = String::new();
    write_value(&mut out, value, 0);
    clean(&out, LONGEST)
}

fn write_value(out: &mut String, value: &Value, depth: usize) {
    match value {
        Value::Null => out.push_str("null"),
        Value::Array(items) if depth < 4 => {
            out.push('[');
            for (position, item) in items.iter().enumerate() {
                if items.len() > 2 * ITEMS + 2 && (ITEMS..items.len() - ITEMS).contains(&position) {
                    if position == ITEMS {
                        let _ = write!(out, " ..{} more..", items.len() - 2 * ITEMS);
                    }
                    continue;
                }
                if position > 0 {
                    out.push(' ');
                }
                write_value(out, item, depth + 1);
            }
            out.push(']');
        }
        Value::Array(_) => out.push_str("[..]"),
        Value::Object(_) if depth >= 4 => out.push_str("{..}"),
        Value::Object(fields) => {
            out.push('{');
            for (position, (name, field)) in fields.iter().take(2 * ITEMS).enumerate() {
                let _ = write!(out, "{}{name} ", if position > 0 { ", " } else { "" });
                write_value(out, field, depth + 1);
            }
            out.push('}');
        }
        Value::String(text) => {
            // A plain word needs no quotes, unless it looks like a value of another type.
            let word = !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || "-_.:".contains(c));
            if word && text.parse::<f64>().is_err() && !["nil", "null", "true", "false"].contains(&&**text) {
                out.push_str(text);
            } else {
                let _ = write!(out, "{value}");
            }
        }
        Value::Bool(_) | Value::Number(_) => {
            let _ = write!(out, "{value}");
        }
    }
}

/// An operation without its result: `write 5`, `cas [1 2]`, `read`.
pub fn action(invoke: &Op) -> String {
    let f = clean(&invoke.f, LONGEST);
    if invoke.value.is_null() { f } else { format!("{f} {}", value(&invoke.value)) }
}

/// The result of an operation: `ok`, a value, `fail`, `info`.
pub fn result(invoke: &Op, completion: Option<&Op>) -> String {
    let because = |word: &str, op: &Op| match &op.error {
        Some(error) => format!("{word} ({})", clean(error, LONGEST)),
        None => word.to_owned(),
    };
    match completion {
        None => "info (no reply)".to_owned(),
        Some(op) => match op.kind {
            Kind::Fail => because("fail", op),
            Kind::Info => because("info", op),
            Kind::Ok | Kind::Invoke if invoke.value.is_null() || invoke.phase() == Phase::Final => {
                value(&op.value)
            }
            Kind::Ok | Kind::Invoke if op.value.is_null() || op.value == invoke.value => "ok".to_owned(),
            Kind::Ok | Kind::Invoke => value(&op.value),
        },
    }
}

/// The action and the result of an operation. A successful transaction shows only its completion, which
/// repeats the invocation.
pub fn in_short(invoke: &Op, completion: Option<&Op>) -> (String, String) {
    match completion.filter(|op| op.kind == Kind::Ok && steps(invoke).is_some() && steps(op).is_some()) {
        Some(done) => (value(&done.value), "ok".to_owned()),
        None => (action(invoke), result(invoke, completion)),
    }
}

/// Like [`in_short`], but a transaction keeps all steps on the keys of an anomaly.
pub fn as_evidence(invoke: &Op, completion: Option<&Op>, anomaly: &Anomaly) -> (String, String) {
    let Some(asked) = steps(invoke) else { return in_short(invoke, completion) };
    if let Some(done) = completion.filter(|op| op.kind == Kind::Ok).and_then(steps) {
        return (transaction(done, anomaly), "ok".to_owned());
    }
    let action = format!("{} {}", clean(&invoke.f, LONGEST), transaction(asked, anomaly));
    (action, result(invoke, completion))
}

/// The steps of a transaction, each of which begins with a verb. `None` for other operations.
fn steps(op: &Op) -> Option<&[Value]> {
    let list = op.value.as_array().filter(|list| !list.is_empty())?;
    list.iter().all(|step| step.get(0).is_some_and(Value::is_string)).then_some(list)
}

/// Formats the steps at both ends of a transaction, and those on the keys of an anomaly.
fn transaction(steps: &[Value], anomaly: &Anomaly) -> String {
    let keys: Vec<&str> = keys(anomaly).collect();
    let is_shown = |(position, step): &(usize, &Value)| {
        let key = step[1].as_str().map_or_else(|| step[1].to_string(), str::to_owned);
        *position < ITEMS || position + ITEMS >= steps.len() || keys.contains(&key.as_str())
    };
    let (mut parts, mut next) = (Vec::new(), 0);
    for (position, step) in steps.iter().enumerate().filter(is_shown) {
        if position > next {
            parts.push(format!("..{} more..", position - next));
        }
        let mut text = String::new();
        write_value(&mut text, step, 1);
        parts.push(clean(&text, LONGEST_STEP));
        next = position + 1;
    }
    clean(&format!("[{}]", parts.join(" ")), LONGEST_EVIDENCE)
}

/// The key of an anomaly, and the keys of the edges of its cycle.
pub(crate) fn keys(anomaly: &Anomaly) -> impl Iterator<Item = &str> {
    let edges = anomaly.details.get("edges").and_then(Value::as_array).into_iter().flatten();
    anomaly.key.as_deref().into_iter().chain(edges.filter_map(|edge| edge.get("key")?.as_str()))
}

/// At most `limit` operations of `core`, or more if a reader needs more: those that are `impossible`, their
/// writers, the context, and those that the explanation names. The others are the last ones, or the first of
/// a cycle.
pub fn essential<'a>(
    anomaly: &Anomaly,
    core: &[Pair<'a>],
    impossible: &[u64],
    labels: &Labels,
    limit: usize,
) -> Vec<Pair<'a>> {
    let needed: Vec<u64> = indices(anomaly, "writers").chain(indices(anomaly, "context")).collect();
    let cited = cited(anomaly);
    let is_needed = |index: u64| {
        needed.contains(&index) || impossible.contains(&index) || cited.contains(&labels.of(index))
    };
    let (mut kept, others): (Vec<Pair<'a>>, Vec<Pair<'a>>) =
        core.iter().partition(|(invoke, _)| is_needed(invoke.index));
    // The context completes a proof, so it must not take the place of the rest.
    let room = (limit + indices(anomaly, "context").count()).saturating_sub(kept.len()).min(others.len());
    kept.extend(if impossible.is_empty() { &others[..room] } else { &others[others.len() - room..] });
    kept.order_by_key(|(invoke, _)| invoke.index);
    kept
}

/// A list of indices in the details of an anomaly.
fn indices(anomaly: &Anomaly, name: &str) -> impl Iterator<Item = u64> {
    anomaly.details.get(name).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_u64)
}

/// The labels of the invocations that the explanation of an anomaly names, as in `op 7` or `events 7-9`.
fn cited(anomaly: &Anomaly) -> Vec<u64> {
    let shown = format!("{:.LONGEST_EVIDENCE$}", anomaly.because);
    let words: Vec<&str> = shown.split(|c: char| !c.is_alphanumeric()).collect();
    let named = words.windows(2).filter(|pair| ["op", "event", "events"].contains(&pair[0]));
    named.filter_map(|pair| pair[1].parse().ok()).collect()
}

/// An operation: its invocation and its completion.
pub type Pair<'a> = (&'a Op, Option<&'a Op>);

/// The node that replied, or the node that received the request.
pub fn node((invoke, completion): Pair<'_>) -> Option<&str> {
    completion.and_then(|op| op.node.as_deref()).or(invoke.node.as_deref())
}

/// The operations of an anomaly, in order of their invocations.
pub fn core<'a>(history: &'a History, anomaly: &Anomaly) -> Vec<Pair<'a>> {
    operations(history, anomaly.events.iter().copied())
}

/// The operations of `core` and those that a reader needs besides, in order of their invocations.
pub fn with_context<'a>(history: &'a History, anomaly: &Anomaly, core: &[Pair<'a>]) -> Vec<Pair<'a>> {
    operations(history, core.iter().map(|(invoke, _)| invoke.index).chain(indices(anomaly, "context")))
}

/// Says which operations the proof of an anomaly needs that are not shown, if it needs any.
pub fn needs(anomaly: &Anomaly) -> Option<String> {
    let others = clean(anomaly.details.get("needs")?.as_str()?, 300);
    Some(format!("these operations are not the whole proof; it also rests on {others}"))
}

fn operations(history: &History, events: impl Iterator<Item = u64>) -> Vec<Pair<'_>> {
    let mut pairs: BTreeMap<u64, Pair<'_>> = BTreeMap::new();
    for event in events {
        let Some(op) = history.op(event) else { continue };
        let (invoke, completion) = match (op.kind, history.partner_of(op)) {
            (Kind::Invoke, partner) => (op, partner),
            (_, Some(invoke)) => (invoke, Some(op)),
            // A nemesis operation is a single event.
            (_, None) => (op, Some(op)),
        };
        pairs.insert(invoke.index, (invoke, completion));
    }
    pairs.into_values().collect()
}

/// The invocations of the operations in `core` whose results are impossible, given the other operations.
///
/// A checker may name these operations, or none, as `illegal` in the details of its anomaly. Otherwise this
/// returns the last operation of `core` that ended `ok`: `core` is a minimal contradiction, so the others
/// would be consistent without it. For a cycle it returns none, because no operation is more at fault than
/// the others.
pub fn impossible(anomaly: &Anomaly, core: &[Pair<'_>]) -> Vec<u64> {
    let named: Vec<u64> = match anomaly.details.get("illegal") {
        Some(Value::Array(items)) if items.is_empty() => return Vec::new(),
        Some(Value::Array(items)) => items.iter().filter_map(Value::as_u64).collect(),
        Some(other) => other.as_u64().into_iter().collect(),
        None => Vec::new(),
    };
    let in_core = |index: &u64| {
        core.iter()
            .find(|(invoke, end)| invoke.index == *index || end.is_some_and(|end| end.index == *index))
            .map(|(invoke, _)| invoke.index)
    };
    let found: Vec<u64> = named.iter().filter_map(in_core).collect();
    if !found.is_empty() || anomaly.details.contains_key("edges") {
        return found;
    }
    let ended = |(_, end): &&Pair<'_>| end.is_some_and(|end| end.kind == Kind::Ok);
    let last = core.iter().filter(ended).max_by_key(|(_, end)| end.map(|end| end.index));
    last.map(|(invoke, _)| invoke.index).into_iter().collect()
}

/// The summary of a checker in one line, without the explanation that follows with the anomaly.
pub fn short_summary(verdict: &Verdict, noun: &str) -> String {
    match verdict.anomalies.first() {
        Some(anomaly) if verdict.summary.contains(&anomaly.because) => finding(verdict, noun),
        _ => clean(&verdict.summary, 600),
    }
}

/// The word for a key, unless the workload has its own.
pub const KEY: &str = "key";

/// Formats the phrase that follows the name of an anomaly or operation, such as ` on job 19`. Empty without a
/// key.
pub fn on_key(noun: &str, key: Option<&String>) -> String {
    key.map_or_default(|key| format!(" on {noun} {}", clean(key, 40)))
}

/// The anomalies that a checker found: `stale-read on key 3`, `stale-read on key 3 and 2 more`.
pub(crate) fn finding(verdict: &Verdict, noun: &str) -> String {
    let Some(first) = verdict.anomalies.first() else { return clean(&verdict.summary, 600) };
    let key = on_key(noun, first.key.as_ref());
    let more = match crate::model::anomalies::total(verdict) {
        1 => String::new(),
        n => format!(" and {} more", count(n - 1)),
    };
    format!("{}{key}{more}", clean(&first.name, 80))
}

/// A count with separated thousands: `12,345`.
pub fn count(number: u64) -> String {
    let digits = number.to_string();
    let mut out = String::new();
    for (position, digit) in digits.chars().enumerate() {
        if position > 0 && (digits.len() - position).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// Formats a count with its noun: `3 messages`, `1 message`.
pub fn counted(number: u64, one: &str, many: &str) -> String {
    format!("{} {}", count(number), if number == 1 { one } else { many })
}

/// A duration with about three digits: `412 µs`, `3.2 ms`, `1.25 s`.
pub fn span(duration: Duration) -> String {
    let micros = duration.as_secs_f64() * 1e6;
    match micros {
        m if m < 1000.0 => format!("{m:.0} µs"),
        m if m < 10_000.0 => format!("{:.1} ms", m / 1e3),
        m if m < 1_000_000.0 => format!("{:.0} ms", m / 1e3),
        m if m < 100_000_000.0 => format!("{:.2} s", m / 1e6),
        m => format!("{:.0} s", m / 1e6),
    }
}

/// A time since the start of the run: `9.203 s`.
pub fn instant(time: Time) -> String {
    format!("{:.3} s", time.as_secs_f64())
}

/// When an event happened: its time, or `#7` in a history without times.
pub fn when(op: &Op, labels: &Labels, has_times: bool) -> String {
    if has_times { instant(op.time) } else { format!("#{}", labels.of(op.index)) }
}

/// The effect of a fault in words. The faults that a test injects itself have no counters.
pub(crate) fn effect(counts: &Counts, took_effect: bool) -> String {
    let parts: Vec<String> =
        counts.iter().map(|(counter, count)| counted(count, counter.unit().0, counter.unit().1)).collect();
    let uncounted = if took_effect { "not measured" } else { "no effect" };
    if parts.is_empty() { uncounted.to_owned() } else { parts.join(", ") }
}

/// The count, operations, nodes and text of an error, for a table.
pub fn error_cells(error: &rashomon_core::ErrorCount) -> [String; 4] {
    let [ops, nodes] =
        [&error.ops, &error.nodes].map(|names| shortened(&Vec::from_iter(names.clone()).join(" "), 22));
    [count(error.count), ops, nodes, shortened(&error.error, 200)]
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Counter, FaultKind, Impact, Process};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_shell_reads_the_same_words_from_a_command_on_one_line() {
        let given = "printf '%s|' 'a\tb\n' \"it's\u{202e}\" 'x'\\''##[y]'";
        let shown = command(given);
        assert!(!shown.contains(is_control) && !shown.contains("##"), "{shown}");
        let words = |line| std::process::Command::new("bash").args(["-c", line]).output().unwrap().stdout;
        assert_eq!(words(&shown), "a\tb\n|it's\u{202e}|x'##[y]|".as_bytes());
        assert_eq!(words(&shown), words(given));
    }

    fn op(kind: Kind, f: &str, value: Value) -> Op {
        Op {
            index: 0,
            time: Time::ZERO,
            kind,
            process: Process::Client(0),
            f: f.into(),
            value,
            key: None,
            error: None,
            node: None,
        }
    }

    #[test]
    fn values_are_short_and_unambiguous() {
        assert_eq!(value(&json!(null)), "null");
        assert_eq!(value(&json!([1, [2, "x"], "two words"])), "[1 [2 x] \"two words\"]");
        let lookalikes = json!([1, "1", "-2.5", null, "nil", true, "true", "1a"]);
        assert_eq!(value(&lookalikes), r#"[1 "1" "-2.5" null "nil" true "true" 1a]"#);
        assert_eq!(value(&json!({"a": 1, "b": null})), "{a 1, b null}");
        let many: Vec<u32> = (0..500).collect();
        assert_eq!(value(&json!(many)), "[0 1 2 3 4 ..490 more.. 495 496 497 498 499]");
        let deep = json!([[[[[[1]]]]]]);
        assert_eq!(value(&deep), "[[[[[..]]]]]");
        assert_eq!(value(&json!("x".repeat(100))).chars().count(), LONGEST + "... (100 characters)".len());
    }

    #[test]
    fn control_characters_never_reach_a_terminal() {
        assert_eq!(clean("a\x1b[31mb\u{202e}c\nd", 100), "a\\u{1b}[31mb\\u{202e}c d");
        assert_eq!(value(&json!("\x1b[2J")), "\"\\u001b[2J\"");
    }

    #[test]
    fn actions_and_results_are_short() {
        let write = op(Kind::Invoke, "write", json!(5));
        assert_eq!(action(&write), "write 5");
        assert_eq!(result(&write, Some(&op(Kind::Ok, "write", json!(5)))), "ok");
        assert_eq!(result(&write, None), "info (no reply)");
        let refused = Op { error: Some("refused".into()), ..op(Kind::Fail, "write", json!(5)) };
        assert_eq!(result(&write, Some(&refused)), "fail (refused)");
        let read = op(Kind::Invoke, "read", json!(null));
        assert_eq!(
            (action(&read), result(&read, Some(&op(Kind::Ok, "read", json!(null))))),
            ("read".into(), "null".into())
        );
    }

    #[test]
    fn the_evidence_of_a_transaction_has_every_step_on_a_key_of_its_anomaly() {
        let steps: Value = (100..120).map(|key| json!(["r", key, null])).collect();
        let mut cycle = Anomaly::new("G2-item", "T1 (events 2-5) and T2 (event 3) read 4 (op 17)", vec![]);
        cycle.details.insert("edges".to_owned(), json!([{"key": "110"}]));
        let [invoke, ok] = [Kind::Invoke, Kind::Ok].map(|kind| op(kind, "txn", steps.clone()));
        for completion in [Some(&ok), None] {
            let (text, _) = as_evidence(&invoke, completion, &cycle);
            assert!(text.contains("[r 104 null] ..5 more.. [r 110 null] ..4 more.. [r 115 null]"), "{text}");
        }
        assert_eq!(cited(&cycle), [2, 3, 17]);
    }

    #[test]
    fn of_many_operations_those_near_the_culprit_are_shown_with_its_writers() {
        let ops: Vec<Op> =
            (0..20).map(|index| Op { index, ..op(Kind::Invoke, "read", Value::Null) }).collect();
        let core: Vec<Pair<'_>> = ops.iter().map(|invoke| (invoke, None)).collect();
        let mut anomaly = Anomaly::new("stale-read", "op 5 says so", vec![]);
        anomaly.details.insert("writers".to_owned(), json!([2]));
        let shown = essential(&anomaly, &core, &[19], &Labels::default(), 5);
        assert_eq!(shown.iter().map(|(invoke, _)| invoke.index).collect::<Vec<_>>(), [2, 5, 17, 18, 19]);
    }

    #[test]
    fn a_checker_may_say_that_no_result_is_known_to_be_impossible() {
        let [invoke, ok] = [Kind::Invoke, Kind::Ok].map(|kind| op(kind, "read", Value::Null));
        let mut anomaly = Anomaly::new("nonlinearizable", "", vec![]);
        assert_eq!(impossible(&anomaly, &[(&invoke, Some(&ok))]), [0]);
        anomaly.details.insert("illegal".to_owned(), json!([]));
        assert!(impossible(&anomaly, &[(&invoke, Some(&ok))]).is_empty());
    }

    #[test]
    fn numbers_times_and_effects() {
        assert_eq!(["0", "999", "1,000", "1,234,567"], [0, 999, 1000, 1_234_567].map(count));
        let times = [412, 3_210, 32_100, 1_250_000, 125_000_000].map(|us| span(Duration::from_micros(us)));
        assert_eq!(times, ["412 µs", "3.2 ms", "32 ms", "1.25 s", "125 s"]);
        assert_eq!(effect(&Counts::default(), false), "no effect");
        let impact = Impact::new(FaultKind::SlowNode, [(Counter::Messages, 1), (Counter::Processes, 2)]);
        assert_eq!(
            effect(&impact.counts, true),
            "1 message affected, 2 unavailable processes had pending requests"
        );
        assert_eq!(
            effect(&Impact::new(FaultKind::Clock, [(Counter::Clocks, 3)]).counts, true),
            "3 wrong clocks"
        );
    }
}
