//! The logs of a run, reduced to the lines near its anomalies and faults.
//!
//! The report has a limited size for logs. Each file gets its own share, so a verbose node cannot push out
//! the lines of another. Nearness is measured in lines and not in time, so the last output before an anomaly
//! is kept even if it is old.

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use rashomon_core::{NodeId, Time};

use crate::text::describe;

/// Maximum number of bytes shown of a line.
const MAX_LINE: usize = 600;
/// Maximum number of lines read from a file. The harness writes fewer.
const MAX_LINES: usize = 5_000_000;
/// The approximate size of the markup around a line, in bytes.
const OVERHEAD: usize = 100;
/// Maximum number of nodes whose logs are read.
const MAX_NODES: usize = 256;

/// The output of a node, of its clients, and of the commands that ran on it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeLog {
    /// The node, or `setup` for the setup of the cluster.
    pub node: String,
    /// The selected lines.
    pub lines: Vec<LogLine>,
    /// The node's files, relative to the run: `nodes/n1/stderr.log`.
    pub files: Vec<String>,
}

/// A line of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogLine {
    /// When the harness received the line.
    pub time: Time,
    /// The origin of the line.
    pub source: Source,
    /// The text, without its time.
    pub text: String,
}

/// The origin of a line in the merged log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Source {
    /// The output of a node.
    #[default]
    Node,
    /// The output of a client program.
    Client,
    /// The output of a setup, fault or membership command.
    Command,
    /// The count of lines that are omitted here.
    Gap,
    /// The start or end of a fault.
    Fault,
    /// An event of a node.
    Event,
    /// An event that every write causes, and that would bury the other lines.
    Routine,
    /// An operation of an anomaly.
    Operation,
    /// The anomaly with this index on the page.
    Anomaly(usize),
}

impl Source {
    /// The name that a report shows.
    pub fn name(self) -> &'static str {
        match self {
            Source::Node => "log",
            Source::Client => "client",
            Source::Command => "command",
            Source::Gap => "gap",
            Source::Fault => "fault",
            Source::Event => "event",
            Source::Routine => "routine",
            Source::Operation => "op",
            Source::Anomaly(_) => "anomaly",
        }
    }
}

/// The moments around which lines are kept.
#[derive(Debug, Default)]
pub struct Focus {
    /// The times of anomalies.
    pub anomalies: Vec<Time>,
    /// The times of faults.
    pub faults: Vec<Time>,
}

/// Formats a log line with its timestamp and a line break. This is the inverse of [`split`].
pub(crate) fn stamped(time: Time, text: &str) -> String {
    let elapsed = time.since(Time::ZERO);
    format!("[{:4}.{:06}] {text}\n", elapsed.as_secs(), elapsed.subsec_micros())
}

/// Splits a line such as `[   4.123456] text` into its time, if it has one, and its text.
pub fn split(line: &str) -> (Option<Time>, &str) {
    let parse = || {
        let (stamp, text) = line.strip_prefix('[')?.split_once(']')?;
        let (seconds, micros) = stamp.trim_start().split_once('.').filter(|(_, micros)| micros.len() == 6)?;
        let micros = u64::from(seconds.parse::<u32>().ok()?) * 1_000_000 + micros.parse::<u64>().ok()?;
        Some((Some(Time(micros * 1000)), text.strip_prefix(' ')?))
    };
    parse().unwrap_or((None, line))
}

/// Reads about `budget` bytes of the logs of a run.
pub fn read(run: &Path, focus: &Focus, budget: usize) -> Vec<NodeLog> {
    let size = |file: &str| run.join(file).metadata().map_or(0, |file| file.len());
    let entries = fs::read_dir(run.join("nodes")).into_iter().flatten().flatten();
    let mut nodes: Vec<NodeId> =
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    nodes.sort_unstable();
    let names = ["stderr.log", "client.log", "commands.log", "stdout.log", "config.json", "wal"];
    let of_node =
        |node: &NodeId| (node.to_string(), names.map(|name| format!("nodes/{node}/{name}")).to_vec());
    let owners =
        nodes.iter().take(MAX_NODES).map(of_node).chain([("setup".into(), vec!["setup.log".into()])]);
    let (mut logs, mut timed) = (Vec::new(), Vec::new());
    for (node, mut files) in owners {
        files.retain(|file| size(file) > 0);
        timed.extend(files.iter().filter_map(|file| Some((logs.len(), file.clone(), source(file)?))));
        logs.push(NodeLog { node, lines: Vec::new(), files });
    }
    // Small files come first, and leave the rest of their share to the others.
    timed.sort_by_cached_key(|(_, file, _)| size(file));
    let mut left = budget;
    for (done, (owner, file, source)) in timed.iter().enumerate() {
        let (kept, used) = select(&run.join(file), focus, left / (timed.len() - done));
        logs[*owner].lines.extend(excerpt(run, file, *source, &kept));
        left = left.saturating_sub(used);
    }
    logs
}

fn source(file: &str) -> Option<Source> {
    match file.rsplit('/').next()? {
        "stderr.log" => Some(Source::Node),
        "client.log" => Some(Source::Client),
        "commands.log" | "setup.log" => Some(Source::Command),
        _ => None,
    }
}

/// Visits the beginning of each line. A line without a time has that of the line before it.
fn for_each_line(path: &Path, mut visit: impl FnMut(Time, &str)) {
    let Ok(mut reader) = File::open(path).map(BufReader::new) else { return };
    let (mut bytes, mut time) = (Vec::new(), Time::ZERO);
    for _ in 0..MAX_LINES {
        bytes.clear();
        let Ok(1..) = reader.by_ref().take(MAX_LINE as u64).read_until(b'\n', &mut bytes) else { return };
        if bytes.last() != Some(&b'\n') && reader.skip_until(b'\n').is_ok_and(|skipped| skipped > 1) {
            bytes.extend_from_slice("…".as_bytes());
        }
        let line = String::from_utf8_lossy(&bytes);
        let (stamp, text) = split(&line);
        time = stamp.unwrap_or(time);
        visit(time, text.trim_end());
    }
}

/// Decides which lines of a file are kept. Also returns their size.
fn select(path: &Path, focus: &Focus, budget: usize) -> (Vec<bool>, usize) {
    let (mut times, mut sizes) = (Vec::new(), Vec::new());
    for_each_line(path, |time, text| {
        times.push(time);
        sizes.push((text.len() + OVERHEAD) as u16);
    });
    let position = |moment: &Time| times.partition_point(|time| time <= moment);
    let anomalies: Vec<usize> = focus.anomalies.iter().map(position).collect();
    let others: Vec<usize> = [times.len(), 0].into_iter().chain(focus.faults.iter().map(position)).collect();
    let (mut kept, mut used) = (vec![false; times.len()], 0);
    for (mut centres, limit) in [(anomalies, budget / 3 * 2), (others, budget)] {
        centres.dedup();
        let around = |distance: usize| {
            centres.iter().flat_map(move |centre| [centre.wrapping_sub(distance + 1), centre + distance])
        };
        for line in (0..times.len().min(budget / OVERHEAD + 1)).flat_map(around) {
            if used >= limit {
                break;
            }
            if kept.get(line) == Some(&false) {
                kept[line] = true;
                used += usize::from(sizes[line]);
            }
        }
    }
    (kept, used)
}

/// The kept lines of a file, with a count in place of the others.
fn excerpt(run: &Path, file: &str, source: Source, kept: &[bool]) -> Vec<LogLine> {
    let (mut lines, mut number) = (Vec::new(), 0);
    for_each_line(&run.join(file), |time, text| {
        match kept.get(number) {
            Some(true) => lines.push(LogLine { time, source, text: without_colours(text) }),
            Some(false) if number == 0 || kept[number - 1] => {
                let count = kept[number..].iter().take_while(|is_kept| !**is_kept).count() as u64;
                let count = describe::counted(count, "line", "lines");
                let text = format!("{count} omitted, from line {} of {file}", number + 1);
                lines.push(LogLine { time, source: Source::Gap, text });
            }
            Some(false) | None => {}
        }
        number += 1;
    });
    lines
}

/// Removes the escape sequences that set the colours of a terminal.
pub fn without_colours(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        match part.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';').strip_prefix('m') {
            Some(rest) => text + rest,
            None => text + "\x1b[" + part,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_stamp_is_a_time() {
        assert_eq!(split("[   4.000005] [   9.000000] x"), (Some(Time(4_000_005_000)), "[   9.000000] x"));
        for line in ["", "[rashomon] x", "[1.5] x", "[99999999999999999.000000] x"] {
            assert_eq!(split(line), (None, line));
        }
    }

    #[test]
    fn a_long_log_keeps_the_lines_near_anomalies_and_faults_and_counts_the_others() {
        let run = tempfile::tempdir().unwrap();
        let long: Vec<String> = (0..9000).map(|second| format!("[{second}.000000] {second}\n")).collect();
        let short = format!("[1.000000] \x1b[1;31mred\x1b[0m\n{}\nlast", "x".repeat(9000));
        for (node, text) in [("nodes/n1", long.concat()), ("nodes/n2", short)] {
            fs::create_dir_all(run.path().join(node)).unwrap();
            fs::write(run.path().join(node).join("stderr.log"), text).unwrap();
        }
        let at = |second: u64| vec![Time(second * 1_000_000_000)];
        let logs = read(run.path(), &Focus { anomalies: at(3000), faults: at(6000) }, 20_000);
        let texts = |node: usize| logs[node].lines.iter().map(|line| line.text.clone()).collect::<Vec<_>>();
        assert_eq!(texts(1), ["red", &("x".repeat(MAX_LINE) + "…"), "last"]);
        assert!(texts(0).len() < 200);
        for second in (2950..3050).chain([0, 6000, 6001, 8999]) {
            assert!(texts(0).contains(&second.to_string()), "{second}");
        }
        let count =
            |text: &String| text.split_once(' ').map_or(1, |(n, _)| n.replace(',', "").parse().unwrap());
        assert_eq!(texts(0).iter().map(count).sum::<u64>(), 9000);
    }
}
