//! Reads logs and repeats checks, so that the verdict can match `[[known]]` entries.

use std::cell::RefCell;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use rashomon_checkers::custom::MODEL;
use rashomon_core::{History, NodeId, Roles, SmallMap, Time, Verdict};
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
    let mut verdict = triage.apply(verdict, control_run);
    if rules.conventions().lacks_system_file {
        verdict.findings.iter_mut().for_each(|finding| finding.entry = None);
    }
    verdict
}

struct RunEvidence<'a> {
    folder: &'a RunFolder,
    run: &'a CheckedRun,
    cache: RefCell<Cache>,
}

#[derive(Default)]
struct Cache {
    /// The times of the matching lines, for each node and pattern.
    matches: SmallMap<(NodeId, String), Vec<Time>>,
    /// The lines of each node, with their times.
    lines: SmallMap<NodeId, Vec<(Time, String)>>,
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

#[cfg(test)]
mod tests {
    use rashomon_core::{Class, RoleInfo};
    use rashomon_results::{Ended, Totals};
    use tempfile::TempDir;

    use super::*;
    use crate::{Commands, Failure};

    const N1: NodeId = NodeId(1);
    const N2: NodeId = NodeId(2);

    fn time(seconds: u64) -> Time {
        Duration::from_secs(seconds).into()
    }

    /// A run with an empty history, and its folder.
    struct Stored {
        run: CheckedRun,
        folder: RunFolder,
        _out: TempDir,
    }

    impl Stored {
        fn new() -> Stored {
            let out = tempfile::tempdir().unwrap();
            let run = CheckedRun::in_memory(Facts::default(), History::default(), &[], Limits::default());
            let folder = RunFolder::create(out.path(), "run").unwrap();
            // A log is replaced only in a folder that has the files of a run.
            for file in [folder.plan_file(), folder.history_file()] {
                std::fs::write(file, "").unwrap();
            }
            Stored { run, folder, _out: out }
        }

        /// Writes the log of a node, from pairs of a second and a line.
        fn log(&self, node: NodeId, lines: &[(u64, &str)]) {
            let lines: Vec<_> =
                lines.iter().map(|(second, line)| (time(*second), (*line).to_owned())).collect();
            self.folder.write_node_log(node, &lines).unwrap();
        }

        fn evidence(&self) -> RunEvidence<'_> {
            RunEvidence { folder: &self.folder, run: &self.run, cache: RefCell::default() }
        }
    }

    #[test]
    fn only_lines_of_the_node_in_the_span_count() {
        let stored = Stored::new();
        stored.log(N1, &[(1, "one"), (2, "two"), (3, "three"), (4, "four")]);
        let evidence = stored.evidence();
        let has = |node, word| evidence.has_line(node, &Regex::new(word).unwrap(), time(2)..=time(3));
        assert_eq!(["one", "two", "three", "four"].map(|word| has(N1, word)), [false, true, true, false]);
        assert!(!has(N2, "two"));
        assert_eq!(evidence.last_lines(N1, time(2)..=time(3)), ["two", "three"]);
        let mut times = Vec::new();
        evidence.for_each_line(N1, &mut |at, _| times.push(at));
        assert_eq!(times, [1, 2, 3, 4].map(time));
    }

    #[test]
    fn the_fatal_lines_are_all_that_the_run_has_counted_or_none() {
        let mut stored = Stored::new();
        stored.log(N1, &[(1, "fine"), (2, "FATAL")]);
        let mut lines = |node, count: usize| {
            stored.run.facts.record.fatal_logs.insert(node, ("FATAL".to_owned(), count as u64));
            if node == N2 {
                stored.log(N2, &vec![(3, "FATAL"); count]);
            }
            stored.evidence().fatal_lines()
        };
        assert_eq!(lines(N1, 2), None);
        assert_eq!(lines(N1, 1), Some(vec![(N1, time(2), "FATAL".to_owned())]));
        assert_eq!(lines(N2, MAX_MATCHED - 1).map(|lines| lines.len()), Some(MAX_MATCHED));
        assert_eq!(lines(N2, MAX_MATCHED), None);
    }

    /// A model whose summary is its time limit.
    struct Model;

    impl Commands for Model {
        fn verdicts(&self, _: &History, _: Limits) -> Vec<Verdict> {
            Vec::new()
        }

        fn model_verdict(&self, _: &History, limits: Limits) -> Option<Verdict> {
            Some(Verdict::valid(MODEL, format!("{:?}", limits.time)))
        }
    }

    #[test]
    fn all_repeated_checks_share_one_time_limit() {
        let mut stored = Stored::new();
        stored.run.commands = Some(Box::new(Model));
        let summary = |spent| {
            let evidence = stored.evidence();
            evidence.cache.borrow_mut().spent = Duration::from_secs(spent);
            evidence.check(MODEL, &History::default()).summary
        };
        assert_eq!([summary(40), summary(61)], ["20s", "the time for checking the history again ran out"]);
    }

    #[test]
    fn the_first_start_does_not_end_in_a_run_that_has_tested_nothing() {
        let symptom = |tested| {
            let mut stored = Stored::new();
            stored.run.facts.record.totals.tested = time(tested);
            let failure = Failure::new(Class::Crash, "failure", "").anomaly;
            let rows = vec![Verdict::invalid("nodes", "", vec![failure])];
            let verdict = RunVerdict::new(rows, vec![], vec![], Totals::default(), Ended::TimeLimit);
            let roles = Roles::assign(&[RoleInfo::new("db", "")], &[N1]).unwrap();
            with_findings(verdict, &stored.run, &stored.folder, &roles, None).findings.remove(0).symptom
        };
        assert_eq!([symptom(0), symptom(1)], ["failure in the first start", "failure"]);
    }
}
