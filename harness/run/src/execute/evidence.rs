//! Reads logs and repeats checks, so that the verdict can match `[[known]]` entries.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::{Duration, Instant};

use rashomon_core::{History, NodeId, Time, Verdict};
use rashomon_live::LogFindings;
use rashomon_plan::Plan;
use rashomon_results::logs;
use rashomon_verdict::check::{self, Limits};
use rashomon_verdict::{Evidence, MAX_MATCHED};
use regex_lite::Regex;

use crate::custom::CustomTest;

/// Maximum length of a fatal line in a verdict, in characters.
const MAX_LINE: usize = 1000;
/// How many of a node's last log lines are searched for the origin of a crash.
const BACKTRACE: usize = 300;

pub(super) struct RunEvidence<'a> {
    folder: &'a Path,
    plan: &'a Plan,
    rules: Option<&'a CustomTest>,
    logs: &'a BTreeMap<NodeId, LogFindings>,
    /// The limits of all repeated checks together. `None` if the history does not fit into memory.
    limits: Option<Limits>,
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

impl<'a> RunEvidence<'a> {
    pub(super) fn new(
        folder: &'a Path,
        plan: &'a Plan,
        rules: Option<&'a CustomTest>,
        logs: &'a BTreeMap<NodeId, LogFindings>,
        limits: Option<Limits>,
    ) -> Self {
        RunEvidence { folder, plan, rules, logs, limits, cache: RefCell::default() }
    }

    fn lines(&self, node: NodeId) -> impl Iterator<Item = (Time, String)> {
        let file = File::open(self.folder.join(format!("nodes/{node}/stderr.log")));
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
        for (node, log) in self.logs.iter().filter(|(_, log)| log.fatal.count > 0) {
            let pattern = Regex::new(log.fatal_pattern.as_ref()?).ok()?;
            let matching = self.matching_lines(*node, &pattern).take(MAX_MATCHED - lines.len());
            lines.extend(matching.map(|(time, line)| (*node, time, line)));
        }
        (lines.len() as u64 >= self.logs.values().map(|log| log.fatal.count).sum()).then_some(lines)
    }

    fn check(&self, checker: &str, history: &History) -> Verdict {
        let Some(limits) = self.limits else {
            return Verdict::unknown(checker, "the history is too long to check again");
        };
        let spent = &mut self.cache.borrow_mut().spent;
        let Some(time) = limits.time.checked_sub(*spent) else {
            return Verdict::unknown(checker, "the time for checking the history again ran out");
        };
        let limits = Limits { time, ..limits };
        let begun = Instant::now();
        let is_model = checker == rashomon_checkers::custom::MODEL;
        let custom = match self.rules {
            Some(rules) if is_model => rules.model_verdict(history, limits),
            _ => None,
        };
        let verdict = custom
            .unwrap_or_else(|| check::ask(&[checker], &[], self.plan.isolation, history, limits).remove(0));
        *spent += begun.elapsed();
        verdict
    }
}
