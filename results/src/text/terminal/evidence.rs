//! The evidence of a violation: the operations of its anomalies, and lines of logs.

use rashomon_core::{Anomaly, Class, HARNESS_LOG_PREFIX, History, NodeNames, Op, Validity, Verdict};
use serde_json::Value;

use super::page::{Page, Style};
use super::run::Shown;
use super::table::{Align, Table};
use crate::text::describe;
use crate::{Blame, Status};

/// Maximum number of anomalies of each checker in a verbose verdict.
const MAX_ANOMALIES: usize = 3;
/// Maximum number of held calls that are shown for an anomaly. The report has more.
const MAX_HELD_CALLS: usize = 3;
/// Maximum number of operations printed per anomaly. An anomaly that was not minimized may have thousands.
const MAX_EVENTS: usize = 16;
/// Maximum number of lines of evidence that are printed without `--verbose`.
const MAX_EVIDENCE: usize = 8;
/// Maximum number of lines from the end of each log that are printed without `--verbose`.
const MAX_LOG: usize = 4;

struct Context<'a> {
    noun: &'a str,
    history: Option<&'a History>,
    names: &'a NodeNames,
    has_times: bool,
    /// The text that was already printed. Without `--verbose`, the evidence does not repeat it.
    said: &'a str,
}

/// One anomaly as plain text.
pub fn anomaly(anomaly: &Anomaly, noun: &str, history: &History) -> String {
    let mut page = Page::new(Style { verbose: true, ..Style::default() });
    let names = &NodeNames::default();
    page.anomaly(anomaly, &Context { noun, history: Some(history), names, has_times: true, said: "" });
    page.lines.join("\n")
}

/// The evidence with only the last `keep` lines of each log. A log is indented, below its heading.
fn with_short_logs(evidence: &[String], keep: usize, said: &str) -> Vec<String> {
    let mut kept = Vec::new();
    for part in evidence.chunk_by(|_, next| next.starts_with(' ')) {
        let is_new =
            |line: &&String| !crate::quotes(said, line) && !line.trim_start().starts_with(HARNESS_LOG_PREFIX);
        let log: Vec<&String> = part[1..].iter().filter(is_new).collect();
        let log = &log[log.len().saturating_sub(keep)..];
        if !log.is_empty() || part.len() == 1 && is_new(&&part[0]) {
            kept.push(part[0].clone());
            kept.extend(log.iter().copied().cloned());
        }
    }
    kept
}

impl Page {
    /// Adds the evidence for the violations of a run. `said` is the headline that was already printed.
    pub(super) fn evidence(&mut self, shown: &Shown<'_>, said: &str) {
        let verdict = shown.verdict;
        let new_lines = verdict.story().map_or(&[][..], |finding| &finding.new_lines);
        for line in new_lines {
            self.bullet("- ", line);
        }
        let context = Context {
            noun: &verdict.noun(),
            history: shown.history,
            names: &verdict.names,
            has_times: verdict.totals.has_times(),
            said: if self.is_verbose { "" } else { said },
        };
        if self.is_verbose {
            verdict.checkers.iter().for_each(|row| self.all_anomalies(row, &context));
            return;
        }
        let mut rows: Vec<&Verdict> =
            verdict.checkers.iter().filter(|row| !row.anomalies.is_empty()).collect();
        rows.retain(|row| verdict.status_of(row) == Status::Invalid);
        rows.retain(|row| verdict.story().is_none_or(|finding| finding.checkers.contains(&row.checker)));
        // A reference system may show both the cause, in an invariant, and its effect on clients.
        rows.truncate(if verdict.story().is_some() { 1 } else { 2 });
        for row in rows {
            let mut anomaly = row.anomalies[0].clone();
            if matches!(row.class, Class::Liveness | Class::Crash) {
                // For a hang, the log lines that first appeared under faults explain more than the end of the
                // log.
                let is_explained = !new_lines.is_empty() && anomaly.details.contains_key("seen_at");
                anomaly.evidence =
                    with_short_logs(&anomaly.evidence, if is_explained { 0 } else { MAX_LOG }, said);
            }
            if !anomaly.evidence.is_empty() || !anomaly.events.is_empty() || !said.contains(&anomaly.because)
            {
                self.blank();
                self.anomaly(&anomaly, &context);
            }
            if row.class == Class::Safety
                && let Some(rest) = crate::model::anomalies::rest(row, 1)
            {
                self.bullet("", &rest);
            }
        }
    }

    /// Adds the end of the log of a node that has crashed.
    pub(super) fn crash_output(&mut self, evidence: &[String]) {
        let keep = if self.is_verbose { usize::MAX } else { MAX_LOG };
        self.excerpt(&with_short_logs(evidence, keep, ""), MAX_EVIDENCE);
    }

    fn all_anomalies(&mut self, row: &Verdict, context: &Context<'_>) {
        for anomaly in row.anomalies.iter().take(MAX_ANOMALIES) {
            self.blank();
            self.anomaly(anomaly, context);
        }
        if let Some(rest) = crate::model::anomalies::rest(row, MAX_ANOMALIES) {
            self.bullet("", &rest);
        }
    }

    fn anomaly(&mut self, anomaly: &Anomaly, context: &Context<'_>) {
        let key = describe::on_key(context.noun, anomaly.key.as_ref());
        let name = describe::clean(&anomaly.name, 60);
        self.line(format!("  {}", self.paint.validity(Validity::Invalid, &(name + &key))));
        if let Some(history) = context.history {
            self.events(anomaly, history, context);
        }
        if let Some(blame) = Blame::of(anomaly) {
            if !anomaly.details.contains_key("time") {
                self.bullet("it arose ", &blame.window());
            }
            if !blame.mix.is_empty() {
                self.bullet("clients ", &blame.mix.to_string());
            }
            for call in blame.held_calls().take(MAX_HELD_CALLS) {
                self.bullet("held    ", &call);
            }
        }
        if let Some(promise) = anomaly.details.get("promise").and_then(Value::as_str) {
            self.bullet("promise ", promise);
        }
        // The evidence of an invariant repeats the reason after the time. Print the reason only once.
        if let [evidence] = &anomaly.evidence[..]
            && let Some(time) = evidence.strip_suffix(&anomaly.because)
        {
            self.bullet("broken  ", &format!("at {time}{}", anomaly.because));
            return;
        }
        self.excerpt(&anomaly.evidence, MAX_EVIDENCE);
        if !context.said.contains(&anomaly.because) {
            self.bullet("because ", &anomaly.because);
        }
    }

    fn events(&mut self, anomaly: &Anomaly, history: &History, context: &Context<'_>) {
        let core = describe::core(history, anomaly);
        if core.is_empty() {
            return;
        }
        let impossible = describe::impossible(anomaly, &core);
        let core = describe::with_context(history, anomaly, &core);
        let when = |op: &Op| describe::when(op, history.labels(), context.has_times);
        let mut table = Table::new(&[
            ("index", Align::Right),
            ("from", Align::Right),
            ("to", Align::Right),
            ("process", Align::Right),
            ("node", Align::Left),
            ("operation", Align::Left),
        ]);
        let limit = if self.is_verbose { MAX_EVENTS } else { MAX_EVENTS / 2 };
        let kept = describe::essential(anomaly, &core, &impossible, history.labels(), limit);
        for (invoke, completion) in &kept {
            let is_marked = impossible.contains(&invoke.index);
            let node = describe::node((invoke, *completion));
            let (action, result) = describe::as_evidence(invoke, *completion, anomaly);
            let has_error = completion.is_some_and(|op| op.error.is_some());
            let result = if has_error { context.names.apply(&result) } else { result };
            let elsewhere =
                invoke.key.as_ref().filter(|key| anomaly.key.as_ref().is_some_and(|own| own != *key));
            let operation = format!(
                "{action} -> {result}{}{}",
                describe::on_key(context.noun, elsewhere),
                if is_marked { "\u{a0}\u{a0}\u{a0}<--\u{a0}impossible" } else { "" }
            );
            table.marked_row(
                vec![
                    history.labels().of(invoke.index).to_string(),
                    when(invoke),
                    completion.map_or_else(|| "...".to_owned(), when),
                    invoke.process.to_string(),
                    describe::clean(&context.names.apply(node.unwrap_or("-")), 20),
                    operation,
                ],
                is_marked,
            );
        }
        let paint = self.paint;
        self.lines.extend(table.lines(4, self.width, paint, |line| paint.validity(Validity::Invalid, line)));
        if kept.len() < core.len() {
            self.line(format!("    and {} more operations", core.len() - kept.len()));
        }
        if let Some(needs) = describe::needs(anomaly) {
            self.bullet("  ", &needs);
        }
    }
}
