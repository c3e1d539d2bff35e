//! Reads logs and repeats checks, so that the verdict can match `[[known]]` entries.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use rashomon_checkers::custom::MODEL;
use rashomon_core::{History, NodeId, Roles, Time, Verdict};
use rashomon_results::{RunFolder, RunVerdict, logs};
use regex_lite::Regex;

use crate::check::{self, Limits};
use crate::known::{Evidence, Triage};
use crate::{CheckedRun, Facts, MAX_MATCHED, provisional};

/// Maximum length of a fatal line in a verdict, in characters.
const MAX_LINE: usize = 1000;
/// How many of a node's last log lines are searched for the origin of a crash.
const BACKTRACE: usize = 300;

/// Adds the findings of a program to its verdict.
pub(crate) fn with_findings(
    verdict: RunVerdict,
    run: &CheckedRun,
    folder: &RunFolder,
    roles: &Roles,
    control_run: Option<&RunVerdict>,
) -> RunVerdict {
    let Facts { rules, record, .. } = &run.facts;
    let triage = Triage {
        entries: &rules.known,
        faults: &record.faults,
        silent: &record.silent,
        recovery_checks: &record.recovery_checks,
        recoveries: &record.recoveries,
        mixes: &record.mixes,
        history: &run.history,
        names: &rules.names,
        roles,
        nodes: rules.nodes(),
        start: (record.totals.tested > Time::ZERO).then_some(record.totals.start),
        is_complete: record.is_complete,
        final_reads: record.final_reads.clone(),
        settle: rules.settle,
        evidence: &RunEvidence { folder, run, cache: RefCell::default() },
    };
    triage.apply(verdict, control_run)
}

struct RunEvidence<'a> {
    folder: &'a RunFolder,
    run: &'a CheckedRun,
    cache: RefCell<Cache>,
}

#[derive(Default)]
struct Cache {
    /// The times of the matching lines, for each node and pattern.
    matches: BTreeMap<(NodeId, String), Vec<Time>>,
    /// The lines of each node, with their times.
    lines: BTreeMap<NodeId, Vec<(Time, String)>>,
    /// The time that repeated checks have taken.
    spent: Duration,
}

impl RunEvidence<'_> {
    /// The result of the user's model: a new one if its command may be executed, or else the stored one.
    fn check_model(&self, history: &History, limits: Limits) -> Verdict {
        let checksum = crc32c::crc32c(&serde_json::to_vec(history.ops()).expect("operations are plain data"));
        if let Some(verdict) =
            self.run.commands.as_ref().and_then(|commands| commands.model_verdict(history, limits))
        {
            self.run.model_results.borrow_mut().insert(checksum, verdict.clone());
            return verdict;
        }
        let stored = self.run.facts.model_results.get(&checksum).cloned();
        stored.unwrap_or_else(|| {
            Verdict::unknown(MODEL, "the model must run again, which needs --run-commands")
        })
    }

    fn lines(&self, node: NodeId) -> impl Iterator<Item = (Time, String)> {
        let file = File::open(self.folder.stderr_file(node));
        let lines = file.into_iter().flat_map(|file| BufReader::new(file).split(b'\n').map_while(Result::ok));
        lines.filter_map(|line| {
            let line = String::from_utf8_lossy(&line);
            let (time, text) = logs::split(&line);
            Some((time?, text.to_owned()))
        })
    }

    fn matching_lines(&self, node: NodeId, pattern: &Regex) -> impl Iterator<Item = (Time, String)> {
        let matching = self.lines(node).filter(|(_, text)| pattern.is_match(text));
        matching.map(|(time, text)| (time, format!("{text:.MAX_LINE$}")))
    }
}

impl Evidence for RunEvidence<'_> {
    fn has_line(&self, node: NodeId, pattern: &Regex, span: RangeInclusive<Time>) -> bool {
        let matches = &mut self.cache.borrow_mut().matches;
        let read = || self.matching_lines(node, pattern).map(|(time, _)| time).collect();
        matches.entry((node, pattern.to_string())).or_insert_with(read).iter().any(|time| span.contains(time))
    }

    fn last_lines(&self, node: NodeId, span: RangeInclusive<Time>) -> Vec<String> {
        let lines = &mut self.cache.borrow_mut().lines;
        let lines = lines.entry(node).or_insert_with(|| self.lines(node).collect());
        let earlier = &lines[..lines.partition_point(|(time, _)| time <= span.end())];
        let last = &earlier[earlier.len().saturating_sub(BACKTRACE)..];
        last.iter().filter(|(time, _)| span.contains(time)).map(|(_, text)| text.clone()).collect()
    }

    fn for_each_line(&self, node: NodeId, visit: &mut dyn FnMut(Time, &str)) {
        self.lines(node).for_each(|(time, text)| visit(time, &text));
    }

    fn fatal_lines(&self) -> Option<Vec<(NodeId, Time, String)>> {
        let mut lines = Vec::new();
        let logs = &self.run.facts.record.fatal_logs;
        for (node, (pattern, _)) in logs {
            let pattern = rashomon_plan::stored_pattern(pattern).ok()?;
            let matching = self.matching_lines(*node, &pattern).take(MAX_MATCHED - lines.len());
            lines.extend(matching.map(|(time, line)| (*node, time, line)));
        }
        (lines.len() as u64 >= logs.values().map(|(_, count)| count).sum()).then_some(lines)
    }

    fn check(&self, checker: &str, history: &History) -> Verdict {
        let limits = self.run.limits;
        if self.run.is_excerpt {
            return Verdict::unknown(checker, "the history is too long to check again");
        }
        let spent = &mut self.cache.borrow_mut().spent;
        let Some(time) = limits.time.checked_sub(*spent) else {
            return Verdict::unknown(checker, "the time for checking the history again ran out");
        };
        let limits = Limits { time, ..limits };
        let begun = Instant::now();
        let verdict = if checker == MODEL {
            self.check_model(history, limits)
        } else {
            check::ask(&[checker], &[], &self.run.facts, history, limits).remove(0)
        };
        *spent += begun.elapsed();
        if self.run.facts.record.lacks_final_reads { provisional::firm_part(verdict) } else { verdict }
    }
}
