//! The process of an agent.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::iter;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread::{Builder, sleep};
use std::time::{Duration, Instant, SystemTime};

use procfs_core::FromRead;
use procfs_core::process::Status;
use rashomon_core::{SmallMap, excerpt};
use rashomon_linux::nftables::Firewall;
use rashomon_linux::{doing, tree};
use rashomon_system_file::describe;

use super::hold::{self, Hold};
use super::protocol::{LEASE, Order, Reply, Target, VERSION};

/// How long after `start` the script `find` must find a process.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// How much of the standard error of a failed `start` is quoted, and how long each line may take.
const MAX_ERROR_BYTES: u64 = 2000;
const MAX_ERROR_LINES: usize = 8;
const ERROR_TIMEOUT: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(50);

/// Carries out orders until the input or the lease ends.
pub fn serve() -> io::Result<()> {
    let (sender, lines) = channel();
    Builder::new()
        .spawn(move || io::stdin().lines().map_while(Result::ok).try_for_each(|line| sender.send(line)))?;
    // Orders have a thread of their own, so that the lease also ends while a script hangs.
    let (orders, queued) = channel::<String>();
    let (sender, ended) = channel();
    Builder::new().spawn(move || {
        let mut faults = Faults::default();
        for line in queued {
            let order = serde_json::from_str(&line).map_err(io::Error::from);
            let reply: Reply = order.and_then(|order| faults.apply(order)).map_err(|error| error.to_string());
            // If the harness has ended, so has the input.
            let _ = writeln!(io::stdout(), "{}", serde_json::json!(reply));
        }
        faults.firewalls.clear();
        faults.hold = None;
        drop(sender.send(faults));
    })?;
    while let Ok(line) = lines.recv_timeout(LEASE) {
        if !line.is_empty() && orders.send(line).is_err() {
            break;
        }
    }
    drop(orders);
    ended.recv_timeout(Duration::from_secs(2)).map_err(io::Error::other)?.start()
}

/// The active faults.
#[derive(Default)]
struct Faults {
    hold: Option<Hold>,
    /// The target that was killed, with the ids of its processes.
    killed: Option<(Target, Vec<i32>)>,
    firewalls: SmallMap<u32, Firewall>,
}

impl Faults {
    fn apply(&mut self, order: Order) -> io::Result<u64> {
        match order {
            Order::Version => Ok(VERSION),
            Order::User(target) => Ok(target.status()?.euid.into()),
            Order::Group(target) => Ok(target.status()?.egid.into()),
            Order::Check(target) => {
                let processes = tree::with_descendants(&target.roots()?)?;
                hold::check(&processes).map(|()| processes.len() as u64)
            }
            Order::Hold { target, is_fatal } => {
                let roots = target.roots()?;
                self.hold = None;
                if is_fatal {
                    self.killed = Some((target, tree::with_descendants(&roots)?));
                }
                self.hold = Some(Hold::begin(roots.clone(), is_fatal)?);
                Ok(roots.len() as u64)
            }
            Order::Release => Ok(self.hold.take().is_some().into()),
            Order::Start => self.start().map(|()| 0),
            Order::Block { fault, sources } => {
                let former = self.firewalls.remove(&fault);
                if !sources.is_empty() {
                    // The agent of an earlier run may still have a table, and the same process id.
                    let name = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
                    let firewall = Firewall::block(&format!("rashomon-{name}"), &sources)
                        .map_err(doing("`partition` needs NET_ADMIN, and Linux 5.12 with nftables"))?;
                    self.firewalls.insert(fault, firewall);
                }
                former.map_or(Ok(0), |firewall| firewall.dropped())
            }
        }
    }

    /// Starts the process that was killed on a host, unless a service manager has done so.
    fn start(&mut self) -> io::Result<()> {
        let Some((target, killed)) = self.killed.take() else { return Ok(()) };
        let Target::Host { start, .. } = &target else { return Ok(()) };
        let begun = Instant::now();
        let wait = |reason: &str| {
            sleep(POLL);
            if begun.elapsed() < START_TIMEOUT { Ok(()) } else { Err(io::Error::other(reason.to_owned())) }
        };
        while killed.iter().copied().any(hold::is_alive) {
            wait("the killed processes do not end")?;
        }
        if !target.roots()?.is_empty() {
            return Ok(());
        }
        let (errors, first_lines) = pipe_for_errors()?;
        let mut child = shell(start).process_group(0).stdout(Stdio::null()).stderr(errors).spawn()?;
        let is_down = |reason: &str| {
            let lines = iter::from_fn(|| first_lines.recv_timeout(ERROR_TIMEOUT).ok());
            let errors = excerpt("its standard error", &lines.collect::<Vec<_>>());
            format!("it was killed and is still down, since {reason}{errors}")
        };
        while target.roots()?.is_empty() {
            if let Some(status) = child.try_wait()?.filter(|status| !status.success()) {
                return Err(io::Error::other(is_down(&format!("`start` {}", describe(status)))));
            }
            wait("`find` prints no process after `start`")
                .map_err(|error| io::Error::other(is_down(&error.to_string())))?;
        }
        Builder::new().spawn(move || child.wait()).map(drop)
    }
}

/// A standard error for `start`, and the first lines that are written to it.
///
/// The node may inherit it and outlive the agent, so it must not be a pipe to the agent. A shell in between
/// discards what the agent does not read, and ends when the node closes its standard error.
fn pipe_for_errors() -> io::Result<(Stdio, Receiver<String>)> {
    let (output, errors) = io::pipe()?;
    let (copy, relayed) = io::pipe()?;
    let mut relay = shell("cat; exec cat >/dev/null")
        .process_group(0)
        .stdin(output)
        .stdout(relayed)
        .stderr(Stdio::null())
        .spawn()?;
    let (sender, first_lines) = channel();
    Builder::new().spawn(move || {
        let lines = BufReader::new(copy.take(MAX_ERROR_BYTES)).lines().map_while(Result::ok);
        // If the start has succeeded, the lines have no receiver.
        lines.take(MAX_ERROR_LINES).for_each(|line| drop(sender.send(line)));
        relay.wait()
    })?;
    Ok((errors.into(), first_lines))
}

impl Target {
    /// The processes that the target names.
    fn roots(&self) -> io::Result<Vec<i32>> {
        let mut roots = match self {
            // Process 1 may belong to another container, if the pod shares its PID namespace.
            Target::Container(id) => processes_in(|cgroups| cgroups.contains(id))?,
            Target::Host { find, .. } => {
                let output = shell(find).output()?;
                let text = String::from_utf8_lossy(&output.stdout);
                let ids: Result<Vec<i32>, _> = text.split_whitespace().map(str::parse).collect();
                ids.map_err(|_| io::Error::other(format!("`find` must print process ids, not `{text:.80}`")))?
            }
        };
        roots.retain(|pid| hold::is_alive(*pid));
        if tree::with_descendants(&roots)?.contains(&std::process::id().cast_signed()) {
            return Err(io::Error::other("`find` prints the agent itself, or one of its parents"));
        }
        Ok(roots)
    }

    fn status(&self) -> io::Result<Status> {
        let pid = self.roots()?.into_iter().min().ok_or_else(|| io::Error::other("it has no process"))?;
        Status::from_file(format!("/proc/{pid}/status")).map_err(io::Error::other)
    }
}

/// The processes whose list of control groups passes a test.
pub(super) fn processes_in(test: impl Fn(&str) -> bool) -> io::Result<Vec<i32>> {
    let all = std::fs::read_dir("/proc")?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    let passes =
        |pid: &i32| std::fs::read_to_string(format!("/proc/{pid}/cgroup")).is_ok_and(|text| test(&text));
    Ok(all.filter(passes).collect())
}

fn shell(script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", script]).stdin(Stdio::null());
    command
}
