//! Finds lines in the output of a node that show a bug.

use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use rashomon_core::{NodeId, ProbeRecord, Time, Value};
use rashomon_process::notice::{Notice, beginning};
use rashomon_system_file::{NodeCondition, NodeContext};
use regex_lite::Regex;

use crate::assertions::SdkFindings;

/// How sanitizers and race detectors begin their reports. These lines are fatal in any log, as if `fatal-log`
/// matched them. The tools are LLVM's and GCC's sanitizers, Go's race detector, and Helgrind.
const DETECTORS: &str =
    r"(ERROR|WARNING): \w+Sanitizer: |:\d+:\d+: runtime error: |WARNING: DATA RACE|Possible data race during";
/// Each of those lines has one of these texts, which are much faster to find.
const DETECTOR_WORDS: [&str; 4] = ["Sanitizer: ", ": runtime error: ", "DATA RACE", "data race during"];
/// How language runtimes begin their reports, and how servers report a segmentation fault of a worker
/// process.
const REPORTS: [&str; 9] = [
    " panicked at ",
    "panic: ",
    "http: panic serving",
    "fatal error: ",
    "Exception in thread \"",
    "Segmentation fault",
    "Segmentation Fault",
    "SIGSEGV",
    "signal 11",
];
/// Maximum number of lines in an excerpt.
const EXCERPT: usize = 8;

/// The lines in the output of a node that match a pattern.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogMatches {
    /// The number of matching lines.
    pub count: u64,
    /// When the first matching line arrived.
    pub at: Option<Time>,
    /// The first matching line, and a few lines after it.
    pub excerpt: Vec<String>,
}

impl LogMatches {
    fn observe(&mut self, now: Time, line: &str, matches: bool) {
        if matches {
            self.at.get_or_insert(now);
            self.count += 1;
        }
        if self.count > 0 && self.excerpt.len() < EXCERPT {
            self.excerpt.push(beginning(line.as_bytes()));
        }
    }
}

/// The findings in a node's output, over all its processes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogFindings {
    /// Lines that match the `fatal-log` of the system file, or begin the report of a race detector or a
    /// sanitizer.
    pub fatal: LogMatches,
    /// The pattern of those lines, with the placeholders of the node filled in.
    pub fatal_pattern: String,
    /// Other lines that report a panic or a segmentation fault.
    pub suspicious: LogMatches,
    /// The findings reported by the node's Antithesis SDK.
    pub sdk: SdkFindings,
}

/// Watches the output of one node. Clones share their findings.
#[derive(Clone, Debug, Default)]
pub struct LogWatch {
    fatal: Option<Regex>,
    leader: Option<Regex>,
    events: Vec<(String, Regex)>,
    findings: Arc<Mutex<LogFindings>>,
}

impl LogWatch {
    /// Watches for the patterns of a program from now on.
    pub fn follow(&mut self, context: NodeContext<'_>) {
        let Some(log) = context.role().launch.log() else { return };
        self.fatal = log.fatal.as_ref().map(|pattern| context.regex(pattern));
        self.leader = if let Some(NodeCondition::Log(pattern)) = &context.role().leader {
            Some(context.regex(pattern))
        } else {
            None
        };
        self.events =
            log.events.iter().map(|(name, pattern)| (name.clone(), context.regex(pattern))).collect();
    }

    /// Extracts leader and event notices from a line of a program's output.
    pub(crate) fn notices(&self, node: NodeId, incarnation: u32, line: &str) -> Vec<Notice> {
        let event = |(name, pattern): &(String, Regex)| {
            let groups = pattern.captures(line)?;
            let field = |name: &str| {
                let text = beginning(groups.name(name)?.as_str().as_bytes());
                Some((name.to_owned(), text.parse::<i64>().map_or_else(|_| text.into(), Value::from)))
            };
            let fields = pattern.capture_names().flatten().filter_map(field).collect();
            Some(Notice::Event(node, ProbeRecord { probe: name.clone(), fields }))
        };
        let leads = self
            .leader
            .iter()
            .filter(|leader| leader.is_match(line))
            .map(|_| Notice::Leads(node, incarnation, true));
        self.events.iter().filter_map(event).chain(leads).collect()
    }

    /// Examines a line of the node's output.
    pub fn observe(&self, now: Time, line: &str) {
        let is_fatal = is_of_detector(line) || self.fatal.as_ref().is_some_and(|fatal| fatal.is_match(line));
        let is_suspicious = !is_fatal && REPORTS.iter().any(|report| line.contains(report));
        let mut findings = self.findings.lock().unwrap_or_else(PoisonError::into_inner);
        findings.fatal.observe(now, line, is_fatal);
        findings.suspicious.observe(now, line, is_suspicious);
    }

    /// Updates the SDK findings.
    pub(crate) fn sdk<T>(&self, change: impl FnOnce(&mut SdkFindings) -> T) -> T {
        change(&mut self.findings.lock().unwrap_or_else(PoisonError::into_inner).sdk)
    }

    /// The findings so far.
    pub fn findings(&self) -> LogFindings {
        let findings = self.findings.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let own = self.fatal.as_ref().map_or_default(|fatal| format!("(?:{fatal})|"));
        LogFindings { fatal_pattern: own + DETECTORS, ..findings }
    }
}

/// Whether a line begins the report of a race detector or a sanitizer.
pub fn is_of_detector(line: &str) -> bool {
    static PATTERN: LazyLock<Regex> = LazyLock::new(|| Regex::new(DETECTORS).expect("the pattern is valid"));
    DETECTOR_WORDS.iter().any(|word| line.contains(word)) && PATTERN.is_match(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_of_common_tools_are_found() {
        let watch = LogWatch { fatal: Regex::new("^PANIC").ok(), ..LogWatch::default() };
        for line in [
            "listening",
            "==7==ERROR: AddressSanitizer: heap-use-after-free",
            "    #0 0x4f in main",
            "WARNING: ThreadSanitizer: data race (pid=9)",
            "kv.c:3:5: runtime error: signed integer overflow",
            "WARNING: DATA RACE",
            "==9== Possible data race during write of size 4 at 0x10C014 by thread #1",
            "http: panic serving 10.0.0.1:5432: runtime error: index out of range [1] with length 1",
            "==7==WARNING: AddressSanitizer failed to allocate 0x10000000000 bytes",
            "thread 'main' panicked at src/main.rs:2:5:",
            "[ERROR] Worker (pid:12) was sent SIGSEGV!",
            "[alert] 7#7: worker process 8 exited on signal 11 (core dumped)",
            "PANIC: could not locate a valid checkpoint record",
        ] {
            watch.observe(Time::ZERO, line);
        }
        let LogFindings { fatal, suspicious, .. } = watch.findings();
        assert_eq!((fatal.count, suspicious.count), (6, 4));
        assert_eq!(fatal.excerpt[1], "    #0 0x4f in main");
    }
}
