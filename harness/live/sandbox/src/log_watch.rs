//! Finds lines in the output of a node that show a bug.

use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use rashomon_core::{NodeId, ProbeRecord, Time, Value};
use rashomon_process::notice::{Notice, beginning};
use rashomon_system_file::{NodeCondition, NodeContext};
use regex_lite::Regex;

use crate::assertions::SdkFindings;

/// How sanitizers and race detectors begin their reports. These lines are fatal in any log, as if `fatal-log`
/// matched them. So each form is as narrow as its tool allows, and a program's own messages do not match.
const DETECTORS: [&str; 6] = [
    // The sanitizers of LLVM and GCC, after the id of the process. Their other warnings report no bug.
    r"==\d+==(ERROR: \w+Sanitizer: |WARNING: MemorySanitizer: use-of-uninitialized-value)",
    r"WARNING: ThreadSanitizer: .+ \(pid=\d+\)",
    // UndefinedBehaviorSanitizer names only a place, and may add colours. The place is in a source file of C
    // or C++, where the headers of the library have no extension. Otherwise it is in a binary, or unknown.
    concat!(
        r"(\.(?i:c|cc|cpp|cxx|c\+\+|cppm|cu|m|mm|h|hh|hpp|hxx|def|inc|inl|ipp|tcc|tpp|l|y|ll|yy)|/include/\S+|<stdin>)",
        r"(:\d+:\d+|\(\d+,\d+\)):(\x1b\[\d+m)* runtime error: ",
    ),
    r"(\+0x[0-9a-f]+\)( \(BuildId: \w+\))?|<unknown>):(\x1b\[\d+m)* runtime error: ",
    // Go's race detector.
    r"WARNING: DATA RACE\W*$",
    // Helgrind.
    r"Possible data race during (read|write) of size \d+ at 0x",
];
/// Each of those lines has one of these texts, which are much faster to find.
const DETECTOR_WORDS: [&str; 4] = ["Sanitizer: ", " runtime error: ", "DATA RACE", "data race during"];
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
        LogFindings { fatal_pattern: own + &DETECTORS.join("|"), ..findings }
    }
}

/// Whether a line begins the report of a race detector or a sanitizer.
pub fn is_of_detector(line: &str) -> bool {
    static PATTERN: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(&DETECTORS.join("|")).expect("the pattern is valid"));
    DETECTOR_WORDS.iter().any(|word| line.contains(word)) && PATTERN.is_match(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_own_forms_of_a_tool_are_its_reports() {
        for line in [
            "==32259==ERROR: LeakSanitizer: detected memory leaks",
            "\x1b[1m\x1b[31m==kv==32266==ERROR: AddressSanitizer: heap-use-after-free on address 0x602000000010",
            "==32289==ERROR: ThreadSanitizer: SEGV on unknown address 0x000000000000",
            "==6757==WARNING: MemorySanitizer: use-of-uninitialized-value",
            "\x1b[1m\x1b[31mWARNING: ThreadSanitizer: data race (pid=32274)",
            "\x1b[1mkv.c:5:41:\x1b[1m\x1b[31m runtime error: \x1b[1m\x1b[0m\x1b[1msigned integer overflow",
            "kv.cpp(5,41): runtime error: signed integer overflow",
            "/usr/include/c++/14/optional:475:9: runtime error: load of value 7",
            "(/srv/kv+0x12d5): runtime error: control flow integrity check failed",
            "worker | WARNING: DATA RACE\r",
        ] {
            assert!(is_of_detector(line), "{line}");
        }
        for line in [
            "15:33:18: runtime error: the last shutdown was not clean",
            "2027-01-09T15:33:18: runtime error: retrying",
            "rules.lua:3:5: runtime error: no such field",
            "ERROR: HtmlSanitizer: removed a script",
            "WARNING: InputSanitizer: the name is too long",
            "==7==WARNING: AddressSanitizer: CombinedAllocator allocation overflow: 0xffffffffffffffff bytes",
            "WARNING: DATA RACE detection is off",
            "Possible data race during the upgrade, taking the lock",
        ] {
            assert!(!is_of_detector(line), "{line}");
        }
    }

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
