//! Observes whether nodes that are starting make progress: they print new lines, write data, or use the CPU.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use rashomon_backends::{Node, Nodes};
use rashomon_core::{ActiveClock, Deadline, NodeId, SmallMap, Time};
use rashomon_linux::tree;
use rashomon_linux::usage::{cpu_time, written_bytes};
use rashomon_process::clock::Clock;
use rashomon_process::output::SUPERVISOR_PREFIX;
use regex_lite::Regex;

/// While nodes make progress, their start timeout is extended, up to this multiple of the timeout.
pub(super) const MAX_EXTENSION: u32 = 5;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// A node is busy if it uses more than this share of a CPU. A program that only polls for a dependency uses
/// less.
const BUSY_SHARE: f64 = 0.1;
/// A node is also busy if it writes more than this many bytes between two samples.
const BUSY_BYTES: u64 = 16 * 1024;
/// A crash loop is no progress, so a restarted process counts only after this time.
const STABLE_AFTER: Duration = Duration::from_secs(10);

/// The progress of a group of starting nodes. The progress of any node counts for all, because one node may
/// be waiting for another.
#[derive(Debug)]
pub(crate) struct Progress {
    clock: Clock,
    active_clock: ActiveClock,
    /// When the observation began.
    pub(super) began: Time,
    /// When a node last made progress.
    latest: Time,
    sampled: Time,
    nodes: SmallMap<NodeId, Activity>,
}

/// What one node has done so far.
#[derive(Debug, Default)]
struct Activity {
    /// The distinct lines that the node has printed, without timestamps and addresses.
    lines: BTreeSet<String>,
    cpu: Duration,
    written: u64,
}

impl Progress {
    pub(crate) fn new(clock: Clock, active_clock: ActiveClock) -> Progress {
        let now = clock.now();
        Progress { clock, active_clock, began: now, latest: now, sampled: now, nodes: SmallMap::new() }
    }

    pub(super) fn now(&self) -> Time {
        self.clock.now()
    }

    /// The active time since `start`.
    pub(super) fn since(&self, start: Time) -> Duration {
        self.active_clock.active(start..self.now())
    }

    /// The active time since the latest progress.
    pub(super) fn idle_time(&self) -> Duration {
        self.since(self.latest)
    }

    /// The deadline for the first start of a node. If the system file sets no `timeout`, the default timeout
    /// counts from the latest progress.
    pub(super) fn deadline(&self, node: &Node, began: Time) -> Deadline {
        let mut timeout = node.start_timeout();
        if node.context().is_some_and(|context| context.role().has_default_timeout) {
            timeout = (self.active_clock.active(began..self.latest) + timeout).min(timeout * MAX_EXTENSION);
        }
        self.active_clock.deadline(began, timeout)
    }

    /// Samples the `awaited` nodes and all starting nodes. Progress extends the deadlines of the starting
    /// nodes.
    pub(crate) fn observe(&mut self, nodes: &mut Nodes, awaited: &[NodeId]) {
        self.sample(nodes.iter().filter(|node| node.is_starting() || awaited.contains(&node.id)));
        for node in nodes.iter_mut().filter(|node| node.is_starting()) {
            let extended = self.deadline(node, node.startup.first_started_at());
            node.lifecycle.extend_deadline(extended);
        }
    }

    /// Takes a sample of these nodes, if one is due.
    fn sample<'a>(&mut self, nodes: impl Iterator<Item = &'a Node>) {
        let (now, elapsed) = (self.now(), self.since(self.sampled));
        if elapsed < SAMPLE_INTERVAL {
            return;
        }
        self.sampled = now;
        for Node { id: node, lifecycle, startup, .. } in nodes {
            let Some(process) = lifecycle.process() else { continue };
            let pids = tree::descendants(process.pid()).unwrap_or_default();
            let cpu = Duration::from_nanos(pids.iter().copied().filter_map(cpu_time).sum());
            let written = pids.into_iter().filter_map(written_bytes).sum();
            let is_active =
                self.nodes.entry(*node).or_default().update(&process.last_lines(), cpu, written, elapsed);
            let is_stable = startup.incarnation() == 1 || now.since(startup.started_at()) >= STABLE_AFTER;
            if is_active && is_stable {
                self.latest = now;
            }
        }
    }
}

/// Describes the limit that a wait for the first start of a node has reached, after this much active time.
pub(super) fn describe_start_timeout(node: &Node, waited: Duration) -> String {
    let timeout = node.start_timeout();
    let Some(context) = node.context() else { return format!("{timeout:?}") };
    let extension = waited.saturating_sub(timeout).as_secs();
    if extension > 0 && context.role().has_default_timeout {
        format!("{timeout:?} (the role's `timeout`), plus {extension}s for its progress")
    } else {
        format!("{timeout:?} (the role's `timeout`)")
    }
}

impl Activity {
    /// Adds a sample. Returns whether it shows progress in the time since the last one.
    fn update(&mut self, lines: &[String], cpu: Duration, written: u64, elapsed: Duration) -> bool {
        static STAMP: LazyLock<Regex> =
            LazyLock::new(|| Regex::new(r"\d+([:.,]\d+)+").expect("the pattern is valid"));
        let known = self.lines.len();
        let own = lines.iter().filter(|line| !line.starts_with(SUPERVISOR_PREFIX));
        self.lines.extend(own.map(|line| STAMP.replace_all(line, "").into_owned()));
        let is_busy =
            cpu.saturating_sub(self.cpu) > elapsed.mul_f64(BUSY_SHARE) || written > self.written + BUSY_BYTES;
        self.written = written;
        self.cpu = cpu;
        is_busy || self.lines.len() > known
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_lines_and_work_are_progress_but_polling_is_not() {
        let mut activity = Activity::default();
        for (line, milliseconds, expected) in [
            ("12:00:01.5 waiting for db", 10, true),
            ("12:00:02.5 waiting for db", 20, false),
            ("[rashomon] not ready yet", 30, false),
            ("migration 1", 30, true),
            ("migration 2", 30, true),
            ("migration 2", 500, true),
            ("migration 2", 510, false),
        ] {
            let cpu = Duration::from_millis(milliseconds);
            let is_active = activity.update(&[line.to_owned()], cpu, milliseconds, Duration::from_secs(1));
            assert_eq!(is_active, expected, "{line}, {cpu:?}");
        }
        assert!(activity.update(&[], Duration::ZERO, 100_000, Duration::from_secs(1)), "it copies files");
    }
}
