//! `rashomon shard`: the two processes in the pod of a Job. They share only the files in [`STATE`], so the
//! command goes on while a broken connection is replaced.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, exit};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, SystemTime};

use clap::{Args, Subcommand};
use rashomon_results::RunFolder;
use rashomon_results::trials::TrialStatus;
use rashomon_run::progress::Event;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, wait};

use super::protocol::{End, LEASE, MAX_BLOCK, Message, RELEASE, RENEW, STOP, send_entry};
use crate::exit::{Exit, fail};
use crate::input::plan::program;

/// The folder below which Kubernetes mounts the `public` and the `secret` files.
pub(super) const INPUT: &str = "/rashomon-input";
/// The writable folder of a pod.
pub(super) const STATE: &str = "/rashomon-job";
pub(super) const RUNS: &str = "/rashomon-job/runs";
/// The copies of the user's files.
pub(super) const FILES: &str = "/rashomon-job/files";
const PROGRESS: &str = "progress";
const VIOLATION: &str = "violation";
const END: &str = "end";

const POLL: Duration = Duration::from_millis(250);
/// The lease of a pod that is being deleted.
const LAST_LEASE: Duration = Duration::from_secs(15);
/// The exit code after which the Job replaces a pod. It is the usual one after SIGTERM.
const EVICTED: i32 = 143;

/// Run a part of a Job. `--kubernetes` starts these processes.
#[derive(Debug, Subcommand)]
pub(crate) enum ShardCommand {
    /// Run a command, and wait until its results are fetched.
    Run(RunArguments),
    /// Send the results to standard output, and take orders from standard input.
    Send {
        /// How many bytes of the progress have been received.
        offset: u64,
    },
}

#[derive(Debug, Args)]
pub(crate) struct RunArguments {
    /// The number of shards.
    #[arg(long)]
    of: u16,
    /// The current folder on the user's machine.
    #[arg(long)]
    current_folder: String,
    /// The folder of the system file on the user's machine.
    #[arg(long)]
    system_folder: String,
    /// Need no lease, and end with the command.
    #[arg(long)]
    detached: bool,
    /// The arguments of the command.
    #[arg(last = true)]
    words: Vec<String>,
}

pub(crate) fn run(command: &ShardCommand) -> Exit {
    let result = match command {
        ShardCommand::Run(arguments) => supervise(arguments).map(|code| exit(code)),
        ShardCommand::Send { offset } => send(*offset),
    };
    result.map_or_else(|error| fail(Exit::Harness, &error), |()| Exit::Valid)
}

/// In a pod, stores a violation before it is printed, since the pod may be lost before its run has a verdict.
pub(crate) fn record(event: &Event<'_>) {
    let text = match event {
        Event::Violation(text) => (*text).to_owned(),
        Event::Trial(trial) if trial.status == TrialStatus::Failed => trial.to_string(),
        _ => return,
    };
    if std::env::var_os(super::REPEAT_WITH).is_some() {
        let _ = fs::write(state(VIOLATION), text);
    }
}

fn state(name: &str) -> PathBuf {
    Path::new(STATE).join(name)
}

fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

/// Runs the command, and returns the exit code of the pod.
fn supervise(arguments: &RunArguments) -> io::Result<i32> {
    static IS_DELETED: AtomicBool = AtomicBool::new(false);
    ctrlc::set_handler(|| IS_DELETED.store(true, Ordering::Relaxed)).map_err(io::Error::other)?;
    let is_deleted = || IS_DELETED.load(Ordering::Relaxed);
    let has_lease = || {
        let age = modified(&state(RENEW)).and_then(|time| time.elapsed().ok()).unwrap_or_default();
        age < if is_deleted() { LAST_LEASE } else { LEASE }
    };
    fs::write(state(RENEW), RENEW)?;
    let child = start(arguments)?;
    let mut progress = File::open(state(PROGRESS))?;
    let (mut is_stopping, mut is_evicted) = (false, false);
    let code = loop {
        // As the first process of its container, this one also collects orphans.
        let ended = wait(WaitOptions::NOHANG)?;
        io::copy(&mut progress, &mut io::stderr())?;
        match ended {
            Some((pid, status)) if pid == child => break status.exit_status(),
            Some(_) => {}
            None => thread::sleep(POLL),
        }
        if !is_stopping && (is_deleted() || state(STOP).exists() || !arguments.detached && !has_lease()) {
            (is_stopping, is_evicted) = (true, is_deleted());
            kill_process(child, Signal::TERM)?;
        }
    };
    fs::write(state(END), serde_json::to_string(&End { code, is_evicted })?)?;
    let must_repeat = if arguments.detached {
        // Only the exit code can keep the violation.
        is_evicted && code != Some(1)
    } else {
        while has_lease() && !state(RELEASE).exists() {
            thread::sleep(POLL);
        }
        is_evicted || is_deleted() && !state(RELEASE).exists()
    };
    // The Job takes the code for a failure of the harness to mean that the container has vanished, and would
    // start another pod. The result of that pod could hide a violation of this one.
    let code = code.filter(|code| *code != i32::from(Exit::Harness.code()));
    Ok(if must_repeat { EVICTED } else { code.unwrap_or(Exit::Unknown.code().into()) })
}

fn start(arguments: &RunArguments) -> io::Result<Pid> {
    let [current, system] = [&arguments.current_folder, &arguments.system_folder]
        .map(|path| PathBuf::from(format!("{FILES}{path}")));
    // Programs such as ssh refuse a key that others can read.
    for (volume, mask) in [("public", 0o755), ("secret", 0o700)] {
        copy_input(&Path::new(INPUT).join(volume).join("..data"), Path::new(FILES), mask)?;
    }
    fs::create_dir_all(&current)?;
    let of_image = std::env::current_dir()?;
    if of_image != Path::new("/") {
        link_missing(&of_image, &system)?;
    }
    let mut command = Command::new(std::env::current_exe()?);
    command.arg0(program()).args(&arguments.words).args(["--out", RUNS]).current_dir(current);
    if arguments.of > 1 {
        let index = std::env::var("JOB_COMPLETION_INDEX").unwrap_or_default();
        let number = u32::from(index.parse::<u16>().map_err(io::Error::other)?) + 1;
        command.arg(format!("--shard={number}/{}", arguments.of));
        command.env(RunFolder::SUFFIX_VARIABLE, format!("-{number}"));
    }
    Ok(Pid::from_child(&command.stderr(File::create(state(PROGRESS))?).spawn()?))
}

/// Copies the files of a read-only volume, since commands may write beside them.
fn copy_input(from: &Path, to: &Path, mask: u32) -> io::Result<()> {
    if from.is_file() {
        fs::copy(from, to)?;
        return fs::set_permissions(to, Permissions::from_mode(from.metadata()?.mode() & mask));
    }
    fs::create_dir_all(to)?;
    names(from).try_for_each(|name| copy_input(&from.join(&name), &to.join(name), mask))
}

/// Makes the files in `from` appear in `to`, unless that has files of the same names.
fn link_missing(from: &Path, to: &Path) -> io::Result<()> {
    if !to.exists() {
        return symlink(from, to);
    }
    names(from).try_for_each(|name| link_missing(&from.join(&name), &to.join(name)))
}

fn names(folder: &Path) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.file_name().into())
}

fn send(mut offset: u64) -> io::Result<()> {
    let orders = thread::spawn(|| {
        for order in io::stdin().lines().map_while(Result::ok) {
            if [RENEW, STOP, RELEASE].contains(&order.as_str()) {
                let _ = fs::write(state(&order), &order);
            }
        }
    });
    let (output, mut sent) = (&mut io::stdout().lock(), BTreeMap::new());
    while !orders.is_finished() {
        let end: Option<End> = fs::read(state(END)).ok().and_then(|text| serde_json::from_slice(&text).ok());
        // The progress is read first and sent last, so each run arrives before the line with its verdict.
        let lines = progress(offset).unwrap_or_default();
        if let Ok(text) = fs::read_to_string(state(VIOLATION)) {
            Message::Violation(text).send(output)?;
        }
        send_results(&mut sent, end.is_some(), output)?;
        offset += lines.len() as u64;
        Message::Progress { text: String::from_utf8_lossy(&lines).into_owned(), offset }.send(output)?;
        if let Some(end) = end.filter(|_| lines.is_empty()) {
            Message::End(end).send(output)?;
            break;
        }
        thread::sleep(POLL);
    }
    let _ = orders.join();
    Ok(())
}

/// The next whole lines of the command's standard error.
fn progress(offset: u64) -> io::Result<Vec<u8>> {
    let (mut file, mut bytes) = (File::open(state(PROGRESS))?, Vec::new());
    file.seek(SeekFrom::Start(offset))?;
    if (file.take(MAX_BLOCK).read_to_end(&mut bytes)? as u64) < MAX_BLOCK {
        bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1));
    }
    Ok(bytes)
}

/// Sends the runs that have ended or changed, and everything once the command `has_ended`.
fn send_results(
    sent: &mut BTreeMap<PathBuf, Option<SystemTime>>,
    has_ended: bool,
    output: &mut impl io::Write,
) -> io::Result<()> {
    let root = Path::new(RUNS);
    for name in names(root) {
        // A run replaces its files by renaming, which changes the time of its folder. The report comes last.
        let (path, version) = (root.join(&name), modified(&root.join(&name)));
        if (has_ended || path.join("report.html").exists()) && sent.get(&name) != Some(&version) {
            match send_entry(root, &name, output) {
                Ok(()) => drop(sent.insert(name, version)),
                Err(error) if error.kind() == ErrorKind::NotFound && !has_ended => {}
                Err(error) => return Err(error),
            }
        }
    }
    // Until the end, the run that replaces a removed one may not have been sent.
    let mut removed = sent.keys().filter(|name| has_ended && !root.join(name).exists());
    removed.try_for_each(|name| Message::Removed(name.clone()).send(output))
}
