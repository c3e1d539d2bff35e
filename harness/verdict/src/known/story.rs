//! Describes what led to a finding: the faults before it, and the lines that were new in the logs.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::{FaultKind, HARNESS_LOG_PREFIX, Kind, NodeId, OrderBy, SilentConnection, SmallMap, Time};
use rashomon_plan::secrets;
use rashomon_results::logs::without_colours;
use rashomon_results::{counted, is_error, quotes};

use super::Triage;
use super::occurrence::{Occurrence, detail};
use crate::{InjectedFault, RECOVERY_CHECK};

/// Maximum number of silent connections that a finding names.
const MAX_SILENT: usize = 4;
/// Maximum number of new log lines that a finding shows.
const MAX_LINES: usize = 3;
/// Maximum number of those lines from one node.
const MAX_LINES_OF_NODE: usize = 2;
/// For this long after a fault has ended, even a healthy system may still log errors about it.
const AFTERMATH: Duration = Duration::from_secs(1);
/// Maximum number of different lines that are counted for each node.
pub(super) const MAX_PATTERNS: usize = 20_000;

/// The occurrences of one log line. Lines that differ only in words with digits count as the same.
#[derive(Default)]
struct Tally {
    /// The counts in three periods: before any fault, from then until the suspected faults, and since those
    /// began.
    counts: [u64; 3],
    /// The count since the suspected faults ended.
    after_healing: u64,
    /// Whether the line still occurred in the second half of the time after the healing.
    continues: bool,
    text: String,
}

impl Tally {
    fn describe(&self) -> String {
        let times = |count| if count == 1 { "once".to_owned() } else { counted(count, "time", "times") };
        let counts = match self.counts {
            _ if self.continues => format!("{} after the fault had ended", times(self.after_healing)),
            [_, 0, count] => format!("{}, none before the fault", times(count)),
            [_, earlier, count] => format!("{}, and {} after earlier faults", times(count), times(earlier)),
        };
        format!("{:.200} ({counts})", secrets::redact(&self.text))
    }
}

impl Triage<'_> {
    /// Describes the one suspect that all these occurrences share, such as `kill db`. `None` if they share
    /// none or several.
    pub(super) fn common_fault(&self, all: &[&Occurrence]) -> Option<String> {
        let label = |fault: &InjectedFault| match fault.services.join(" | ") {
            services if services.is_empty() || self.names.is_empty() => fault.kind.to_string(),
            services => format!("{} {services}", fault.kind),
        };
        let labels =
            |found: &&Occurrence| self.suspects(&found.blame).into_iter().map(label).collect::<BTreeSet<_>>();
        let mut common = all.iter().map(labels).reduce(|one, other| &one & &other)?;
        if common.len() == 1 { common.pop_first() } else { None }
    }

    /// One sentence about an occurrence with this symptom, and its suspects.
    pub(super) fn sentence(&self, first: &Occurrence, symptom: &str) -> String {
        let blame = &first.blame;
        let suspects = self.suspects(blame);
        let faults = match suspects[..] {
            [] if self.faults.iter().all(|fault| fault.from > blame.until) => {
                return format!("no fault is needed: {symptom}");
            }
            [] => "before any fault had an effect".to_owned(),
            [fault] if fault.is_at_message() => format!("after {}", fault.text),
            [one, ..] if suspects.iter().all(|fault| fault.kind == one.kind && fault.is_at_message()) => {
                format!("after `{}` at {} messages", one.kind, suspects.len())
            }
            [fault] if blame.until < fault.until => format!("during `{}`", fault.text),
            [fault] => format!("after `{}`{}", fault.text, length(fault)),
            [oldest, _, _, .., last] if blame.named().is_empty() => {
                let time = last.from.since(oldest.from).as_secs_f64();
                let (count, kinds) = (suspects.len(), count_kinds(&suspects));
                format!("after {count} faults in {time:.1} s ({kinds}), the last of them `{}`", last.text)
            }
            [oldest, .., last] if blame.named().is_empty() => {
                format!("after {} faults from `{}` to `{}`", suspects.len(), oldest.text, last.text)
            }
            _ => {
                let texts: Vec<&str> = suspects.iter().map(|fault| fault.text.as_str()).collect();
                format!("after `{}`", texts.join("` and `"))
            }
        };
        let caveat = match suspects.len() {
            _ if blame.is_guess => " (the fault is a guess: the system had recovered from it)",
            2.. => " (`rashomon shrink` finds the faults that this needs)",
            _ => "",
        };
        format!("{faults}, {symptom}{caveat}")
    }

    /// Names the silent connections that may explain a hang, in further sentences.
    pub(super) fn silence(&self, found: &Occurrence) -> Option<String> {
        let is_hang = found.checker == RECOVERY_CHECK;
        // Other checkers see a hang as work that is missing at the end.
        let is_at_end = self.faults.last().is_some_and(|last| last.from < found.blame.until);
        let explains = |own: &&SilentConnection| {
            own.since < found.blame.until && (is_hang || own.is_awaited && is_at_end)
        };
        let mut pairs = BTreeSet::new();
        let silent =
            self.silent.iter().filter(explains).filter(|own| pairs.insert((own.link, own.port, own.open_at)));
        let mut sentences = Vec::new();
        let mut tcp = "";
        for SilentConnection { link, port, open_at, cause, since, is_repeating, .. } in
            silent.take(MAX_SILENT)
        {
            let [from, to, open_at] = [link.from, link.to, *open_at].map(|node| self.names.of(node));
            let since = since.as_secs_f64();
            sentences.push(format!(
                ". The connection {from} -> {to}:{port} fell silent after `{cause}` at {since:.1} s, and \
                 {open_at} keeps it open"
            ));
            if *is_repeating {
                tcp = ". TCP repeats lost data for 15 minutes, unless you set `tcp-retries`";
            }
        }
        let advice = ". If a timeout or heartbeat is only slower, raise `recovery-timeout`";
        (!sentences.is_empty()).then(|| sentences.concat() + advice + tcp)
    }

    /// Names a request that has never succeeded again since the last suspected fault ended.
    pub(super) fn lasting_failure(&self, all: &[&Occurrence]) -> Option<String> {
        let since = self.suspects(&all[0].blame).iter().map(|fault| fault.until).max()?;
        let anomaly = &all.iter().find(|found| found.anomaly.details.contains_key("operation"))?.anomaly;
        let operation: String = detail(anomaly, "operation")?;
        let request: String = detail(anomaly, "request")?;
        let mut later = self.history.ops().iter().rev().take_while(|op| op.time > since);
        let has_succeeded = later.any(|op| op.kind == Kind::Ok && op.f == operation);
        (!has_succeeded).then(|| format!("`{request}` never succeeded again"))
    }

    /// The log lines that may explain an occurrence: those that appeared after its suspected faults began,
    /// and never before the first fault. Lines that continue after the healing come first, since any outage
    /// causes errors while it lasts.
    pub(super) fn new_lines(&self, found: &Occurrence, sentence: &str) -> Vec<String> {
        let suspects = self.suspects(&found.blame);
        let (Some(first), Some(last)) = (suspects.first(), suspects.last()) else {
            return Vec::new();
        };
        let since = first.from;
        let calm = self
            .faults
            .iter()
            .map(|fault| fault.from)
            .find(|from| self.start.is_some_and(|start| *from >= start));
        let Some(calm) = calm.filter(|calm| *calm <= since) else { return Vec::new() };
        // Ignore lines after the last operation, which may be about the shutdown at the end of the run.
        let end = self.history.ops().last().map_or(Time::ZERO, |op| op.time);
        let next = self.faults.iter().find(|next| next.from > last.from);
        // An outage goes on after it is reported, but later lines do not explain wrong data.
        let until = if found.anomaly.details.contains_key("time") {
            next.map_or(end, |next| next.from)
        } else {
            end.min(found.blame.until + AFTERMATH)
        };
        let until = until.max(found.blame.until);
        let healed = last.ready.unwrap_or(last.until).min(until);
        let rank = |tally: &Tally| {
            Reverse((tally.continues, is_error(&tally.text), tally.counts[1] == 0, tally.counts[2]))
        };
        let mut lines = Vec::new();
        for &node in &self.nodes {
            // Show only the errors of a node that a fault has hit, since any restart logs many new lines.
            let was_hit = suspects.iter().any(|fault| fault.nodes.contains(&node));
            let mut own = self.tallies(node, [calm, since, until], healed);
            own.retain(|tally| (!was_hit || is_error(&tally.text)) && !quotes(sentence, &tally.text));
            own.sort_by_cached_key(rank);
            lines.extend(own.into_iter().take(MAX_LINES_OF_NODE).map(|tally| (node, tally)));
        }
        lines.sort_by_cached_key(|(_, tally)| rank(tally));
        if lines.iter().any(|(_, tally)| tally.continues && is_error(&tally.text)) {
            lines.retain(|(_, tally)| tally.continues);
        }
        lines.truncate(MAX_LINES);
        lines.iter().map(|(node, tally)| format!("{}: {}", self.names.of(*node), tally.describe())).collect()
    }

    /// Counts the log lines of a node in three periods, which end at `ends`. Returns the lines that occur in
    /// the last period and not in the first.
    fn tallies(&self, node: NodeId, ends: [Time; 3], healed: Time) -> Vec<Tally> {
        let late = healed + AFTERMATH.max(ends[2].since(healed) / 2);
        let mut all = SmallMap::<String, Tally>::new();
        self.evidence.for_each_line(node, &mut |time, line| {
            let line = without_colours(line);
            let is_frame = rashomon_core::is_backtrace(&line) || is_traceback_heading(&line);
            let Some(period) = ends.iter().position(|end| time < *end) else { return };
            let pattern = pattern(&line);
            let has_room = all.len() < MAX_PATTERNS * (period + 1) || all.contains_key(&pattern);
            if has_room
                && !is_frame
                && !line.starts_with(HARNESS_LOG_PREFIX)
                && pattern.contains(char::is_alphabetic)
            {
                let tally = all.entry(pattern).or_default();
                tally.counts[period] += 1;
                tally.after_healing += u64::from(time >= healed);
                tally.continues |= time >= late;
                tally.text = line;
            }
        });
        all.into_values().filter(|tally| tally.counts[0] == 0 && tally.counts[2] > 0).collect()
    }
}

/// A log line without its words with digits, which differ from one occurrence to the next.
pub(super) fn pattern(line: &str) -> String {
    line.split_whitespace().filter(|word| !word.contains(char::is_numeric)).collect::<Vec<_>>().join(" ")
}

/// Whether Python prints this line before the frames of a traceback.
pub(super) fn is_traceback_heading(line: &str) -> bool {
    ["Traceback ", "The above exception ", "During handling of "].iter().any(|start| line.starts_with(start))
}

/// How many faults of each kind there are, the most frequent first: `9 partition, 2 kill`.
fn count_kinds(faults: &[&InjectedFault]) -> String {
    let mut counts = SmallMap::<FaultKind, u64>::new();
    for fault in faults {
        *counts.entry(fault.kind).or_default() += 1;
    }
    let mut counts: Vec<(FaultKind, u64)> = counts.into_iter().collect();
    counts.order_by_key(|(_, count)| Reverse(*count));
    counts.iter().map(|(kind, count)| format!("{count} {kind}")).collect::<Vec<_>>().join(", ")
}

/// How long a fault lasted, for the middle of a sentence.
fn length(fault: &InjectedFault) -> String {
    let (word, end) =
        if fault.kind.ends_process() { ("back", fault.ready) } else { ("healed", Some(fault.until)) };
    end.map_or_default(|end| format!(" ({word} after {:.1} s)", end.since(fault.from).as_secs_f64()))
}
