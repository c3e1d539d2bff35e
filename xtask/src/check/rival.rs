//! Runs another checker with limits of time and memory.

use std::io::Read;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::str::FromStr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;

use super::seconds;
use crate::usage::{children, cpu_time};

/// The interval at which a rival's memory is measured.
const INTERVAL: Duration = Duration::from_millis(2);

/// The limit on another checker's real time, as a multiple of its limit on CPU time.
const MAX_WAIT: u32 = 20;

/// Another checker, and the command that runs it.
#[derive(Clone, Debug)]
pub(crate) struct Rival {
    checker: &'static Supported,
    command: Vec<String>,
}

/// Another checker that this benchmark knows, with the kinds of history that it can check.
#[derive(Debug)]
struct Supported {
    name: &'static str,
    kinds: &'static [&'static str],
    /// The format of generated histories.
    format: &'static str,
}

const SUPPORTED: [Supported; 4] = [
    Supported {
        name: "porcupine",
        kinds: &[
            "register",
            "cas-register",
            "multi-register",
            "kv",
            "counter",
            "queue",
            "stack",
            "priority-queue",
            "set",
            "element-set",
            "list",
            "mutex",
            "fenced-mutex",
            "bank",
            "porcupine-etcd",
            "porcupine-kv",
        ],
        format: "jsonl",
    },
    Supported { name: "elle", kinds: &["list-append", "rw-register"], format: "jepsen-edn" },
    Supported { name: "awdit", kinds: &["rw-register"], format: "plume" },
    Supported { name: "veristrong", kinds: &["rw-register", "sessions"], format: "plume" },
];

impl FromStr for Rival {
    type Err = String;

    fn from_str(text: &str) -> Result<Rival, String> {
        let names = SUPPORTED.map(|checker| checker.name).join(", ");
        let (name, command) =
            text.split_once('=').ok_or(format!("not NAME=COMMAND; the names are {names}"))?;
        let checker = SUPPORTED
            .iter()
            .find(|checker| checker.name == name)
            .ok_or(format!("`{name}` is not supported; the names are {names}"))?;
        let command: Vec<String> = command.split_whitespace().map(str::to_owned).collect();
        if command.is_empty() {
            return Err(format!("{name} has no command"));
        }
        Ok(Rival { checker, command })
    }
}

/// The limits of a rival: CPU time, and memory in bytes.
pub(super) struct Limits {
    pub(super) time: Duration,
    pub(super) memory: f64,
}

/// How a run of a rival ended.
pub(super) enum Outcome {
    /// It printed a verdict; times are in seconds.
    Checked { verdict: String, reading: f64, checking: f64 },
    /// It was stopped after this time.
    TimedOut(Duration),
    /// It was stopped because it used more than this many bytes.
    OutOfMemory(f64),
    /// It ended without a verdict, for this reason.
    Failed(String),
}

/// The result of a rival, with its memory in bytes, and the CPU time of all its processes in seconds.
pub(super) struct RivalResult {
    pub(super) outcome: Outcome,
    pub(super) processor: f64,
    memory: f64,
}

impl Rival {
    pub(super) fn name(&self) -> &'static str {
        self.checker.name
    }

    /// Whether it checks this kind of history.
    pub(super) fn takes(&self, kind: &str) -> bool {
        self.checker.kinds.contains(&kind)
    }

    /// The format of the generated files that it reads.
    pub(super) fn format(&self) -> &'static str {
        self.checker.format
    }

    /// Runs the other checker on one file. If it exceeds a limit, it is stopped with all processes that it
    /// started.
    pub(super) fn check(&self, kind: &str, file: &Path, limits: &Limits) -> Result<RivalResult> {
        let (begun, processor) = (Instant::now(), cpu_time());
        let mut child = Command::new(&self.command[0])
            .args(&self.command[1..])
            .arg(kind)
            .arg(file)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()
            .with_context(|| format!("starting {}", self.command[0]))?;
        let mut stdout = child.stdout.take().context("its output is a pipe")?;
        let reader = std::thread::spawn(move || {
            let mut text = String::new();
            // Output that is not text has no verdict.
            let _ = stdout.read_to_string(&mut text);
            text
        });
        let mut memory = 0.0_f64;
        let outcome = loop {
            if let Some(status) = child.try_wait()? {
                let text = reader.join().unwrap_or_default();
                break parse(&text).unwrap_or_else(|| Outcome::Failed(format!("{status}, no verdict")));
            }
            memory = memory.max(peak(child.id()));
            if memory > limits.memory {
                stop(&mut child)?;
                break Outcome::OutOfMemory(limits.memory);
            }
            // The limit is on CPU time, so that a busy machine does not shorten it. A generous limit on real
            // time stops a checker that hangs.
            if used(child.id()) > limits.time.as_secs_f64() || begun.elapsed() > limits.time * MAX_WAIT {
                stop(&mut child)?;
                break Outcome::TimedOut(limits.time);
            }
            std::thread::sleep(INTERVAL);
        };
        Ok(RivalResult { outcome, processor: cpu_time() - processor, memory })
    }
}

/// The verdict on the last line that a rival printed.
fn parse(text: &str) -> Option<Outcome> {
    let object: Value = serde_json::from_str(text.lines().next_back()?).ok()?;
    let verdict = object["valid"].as_str()?.to_owned();
    let [reading, checking] = ["reading", "checking"].map(|part| object["seconds"][part].as_f64());
    Some(Outcome::Checked { verdict, reading: reading?, checking: checking? })
}

/// The CPU time of a running process and of those that it has started, in seconds.
fn used(process: u32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    // Fields 14 to 17 are the user and system time of the process and of its ended children, in hundredths of
    // a second. The second field may contain spaces.
    let times = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(4);
    let own = times.filter_map(|time| time.parse::<f64>().ok()).sum::<f64>() / 100.0;
    own + children(process).into_iter().map(used).sum::<f64>()
}

fn stop(child: &mut Child) -> Result<()> {
    let group = i32::try_from(child.id()).ok().and_then(Pid::from_raw).context("a process has an id")?;
    kill_process_group(group, Signal::KILL)?;
    child.wait()?;
    Ok(())
}

/// The largest resident memory so far, of a process or one that it started.
fn peak(process: u32) -> f64 {
    let own = std::fs::read_to_string(format!("/proc/{process}/status")).ok().and_then(|text| {
        let line = text.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
        line.split_whitespace().next()?.parse::<f64>().ok().map(|kib| kib * 1024.0)
    });
    children(process).into_iter().map(peak).fold(own.unwrap_or(0.0), f64::max)
}

impl RivalResult {
    /// Describes the contradiction if one verdict is valid and the other invalid.
    pub(super) fn contradiction(&self, ours: &str) -> Option<String> {
        match &self.outcome {
            Outcome::Checked { verdict, .. }
                if [verdict.as_str(), ours].contains(&"valid")
                    && [verdict.as_str(), ours].contains(&"invalid") =>
            {
                Some(format!("says {verdict}, and Rashomon says {ours}"))
            }
            _ => None,
        }
    }

    /// Whether it exceeded a limit.
    pub(super) fn was_stopped(&self) -> bool {
        matches!(self.outcome, Outcome::TimedOut(_) | Outcome::OutOfMemory(_))
    }

    /// Formats the other checker's verdict, times and memory, and the ratios of its times to Rashomon's.
    /// `ours` has Rashomon's real time and CPU time in seconds.
    pub(super) fn describe(&self, ours: [f64; 2]) -> String {
        let memory = format!("{:.0} MB", self.memory / 1e6);
        match &self.outcome {
            Outcome::Checked { verdict, reading, checking } => {
                // Clocks of CPU time count in steps of 10 ms.
                let ratios = [(reading + checking) / ours[0], self.processor / ours[1].max(0.01)];
                format!(
                    "{verdict}: {} after {} of reading, {} of CPU time, {memory}, {:.1}x, {:.1}x",
                    seconds(*checking),
                    seconds(*reading),
                    seconds(self.processor),
                    ratios[0],
                    ratios[1]
                )
            }
            Outcome::TimedOut(limit) => {
                format!("stopped after {} of CPU time, {memory}", humantime::format_duration(*limit))
            }
            Outcome::OutOfMemory(limit) => format!("stopped at {:.0} GB", limit / 1e9),
            Outcome::Failed(reason) => format!("failed: {reason}, {memory}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rival(script: &str) -> (tempfile::TempDir, Rival) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("rival.sh");
        std::fs::write(&path, script).unwrap();
        let rival = format!("elle=sh {}", path.display()).parse().unwrap();
        (folder, rival)
    }

    fn run(script: &str) -> RivalResult {
        let (_folder, rival) = rival(script);
        let limits = Limits { time: Duration::from_millis(300), memory: 1e12 };
        rival.check("list-append", Path::new("/dev/null"), &limits).unwrap()
    }

    #[test]
    fn the_last_line_is_the_verdict() {
        let result =
            run("echo noise; echo '{\"valid\":\"invalid\",\"seconds\":{\"reading\":1,\"checking\":2}}'");
        let text = result.describe([0.5, 1.0]);
        assert!(text.starts_with("invalid: 2.00 s after 1.00 s of reading"), "{text}");
        assert!(text.contains("6.0x, "), "{text}");
        assert_eq!(result.contradiction("valid").as_deref(), Some("says invalid, and Rashomon says valid"));
        assert_eq!((result.contradiction("invalid"), result.contradiction("unknown")), (None, None));
    }

    #[test]
    fn a_rival_without_a_verdict_has_failed() {
        for script in ["exit 3", "echo valid", "echo '{\"valid\":\"valid\"}'"] {
            assert!(matches!(run(script).outcome, Outcome::Failed(_)), "{script}");
        }
    }

    #[test]
    fn a_rival_that_takes_too_long_is_stopped_with_its_processes() {
        assert!(matches!(run("sleep 600 | cat").outcome, Outcome::TimedOut(_)));
    }

    #[test]
    fn a_rival_that_uses_too_much_memory_is_stopped() {
        let (_folder, rival) = rival("sleep 600");
        let limits = Limits { time: Duration::from_mins(10), memory: 1.0 };
        let result = rival.check("list-append", Path::new("/dev/null"), &limits).unwrap();
        assert!(matches!(result.outcome, Outcome::OutOfMemory(_)), "{}", result.describe([1.0; 2]));
    }

    #[test]
    fn only_supported_rivals_are_accepted() {
        for text in ["elle", "knossos=run", "elle= "] {
            assert!(text.parse::<Rival>().is_err(), "{text}");
        }
    }
}
