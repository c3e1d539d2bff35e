//! The temporary folders of a case, and the processes that run in them.

use std::env;
use std::fs::{self, File, Permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, geteuid, kill_process};
use tempfile::{NamedTempFile, TempDir};

use super::assertions::{matching, read_text};
use super::format::{Need, Stop, Table, Tag};
use super::load::Test;
use super::variables::expand;
use crate::retry::{self, EarlierVerdicts, Outcome};

/// A command that starts with this word runs as an ordinary user, through `.ci/as-user`.
const AS_USER: &str = "as-user";
/// The `PATH` of the ordinary user, who may be unable to read the folders in root's `PATH`.
const USER_PATH: &str = "/usr/local/bin:/usr/bin:/bin";
/// The beginning of a name that a shell would split and expand.
const ODD_NAME: &str = "case für $USER's ";

/// The absolute paths of the repository and of the binaries that cases run.
#[derive(Clone, Debug)]
pub(super) struct Paths {
    pub repository: PathBuf,
    pub rashomon: PathBuf,
    pub xtask: PathBuf,
}

/// The folders and the environment in which the commands of one case run.
pub(super) struct Sandbox {
    /// The current folder of every command.
    pub work: TempDir,
    pub variables: Table,
    /// Has `rashomon` and `xtask`, and comes first in `PATH`.
    bin: TempDir,
    repository: PathBuf,
    env: Table,
}

impl Sandbox {
    pub(super) fn create(test: &Test, paths: &Paths) -> Result<Sandbox> {
        let fixture = &test.fixture;
        let mut commands = test.steps.iter().flat_map(|(_, step)| step.run.iter().chain(&step.start));
        let has_user = commands.any(|command| {
            // The first word may be a variable of the case. The variables of later words may not exist yet.
            let first = command.split_whitespace().next().unwrap_or_default().to_owned();
            expand(&first, &test.variables).is_ok_and(|start| start.starts_with(AS_USER))
        });
        for need in fixture.needs.iter().chain(has_user.then_some(&Need::Root)) {
            check_need(*need, &paths.rashomon).context("this machine cannot run the case")?;
        }

        // The ordinary user may be unable to reach the repository and root's `TMPDIR`.
        let parent = if has_user { PathBuf::from("/tmp") } else { env::temp_dir() };
        let name = if fixture.odd_folder { ODD_NAME } else { "case-" };
        let work = public_folder(name, if fixture.in_memory { Path::new("/dev/shm") } else { &parent })?;
        let bin = public_folder("case-", &parent)?;
        install(&paths.xtask, &bin.path().join("xtask"))?;
        if !fixture.own_binary {
            install(&paths.rashomon, &bin.path().join("rashomon"))?;
        }

        let mut variables = test.variables.clone();
        variables.insert("repo".to_owned(), paths.repository.display().to_string());
        variables.insert("work".to_owned(), work.path().display().to_string());
        variables.insert("attempt".to_owned(), retry::attempt().to_string());
        let mut env = expand(&fixture.env, &variables)?;
        env.insert("NO_COLOR".to_owned(), "1".to_owned());
        // Other cases run beside this one.
        env.entry("RASHOMON_STRETCH".to_owned()).or_insert("1".to_owned());
        if !test.tags.contains(&Tag::Compiles) {
            // A compiler would starve the cases that run beside this one.
            env.insert("RUSTC".to_owned(), "false".to_owned());
        }

        let sandbox = Sandbox { work, variables, bin, repository: paths.repository.clone(), env };
        for pattern in &fixture.copy {
            let sources = matching(&paths.repository, pattern)?;
            stdout_of(Command::new("cp").arg("-r").args(sources).arg(sandbox.work.path()))?;
        }
        sandbox.write(&expand(&fixture.files, &sandbox.variables)?)?;
        if has_user {
            stdout_of(Command::new("chown").args(["-R", "nobody:"]).arg(sandbox.work.path()))?;
        }
        Ok(sandbox)
    }

    pub(super) fn write(&self, files: &Table) -> Result<()> {
        for (name, text) in files {
            let path = self.work.path().join(expand(name, &self.variables)?);
            fs::create_dir_all(path.parent().context("a file needs a name")?)?;
            fs::write(path, text).with_context(|| format!("writing {name}"))?;
        }
        Ok(())
    }

    /// Starts a command, without a shell.
    pub(super) fn spawn(&self, line: &str, step_env: &Table) -> Result<Process> {
        let words = words(line)?;
        let mut command;
        let mut path = self.bin.path().display().to_string();
        let repository = self.repository.display();
        if words[0] == AS_USER {
            command = Command::new("bash");
            command.arg(self.repository.join(".ci/as-user"));
            path = format!("{path}:{USER_PATH}");
        } else {
            command = Command::new(&words[0]);
            path = format!("{path}:{repository}/.ci/scripts:{}", env::var("PATH")?);
        }
        if let Some(folders) = step_env.get("PATH").or(self.env.get("PATH")) {
            path = format!("{folders}:{path}");
        }
        // Cargo sets these variables for the runner. Build scripts watch them, so a case that calls Cargo
        // with them would compile dependencies again.
        for (name, _) in env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
                command.env_remove(&name);
            }
        }
        command.args(&words[1..]).current_dir(&self.work).env("PWD", self.work.path());
        command.envs(&self.env).envs(step_env).env("PATH", path);

        // With pipes, a process that the command leaves behind would keep the runner waiting.
        let stdout = NamedTempFile::new_in(&self.bin)?;
        let stderr = NamedTempFile::new_in(&self.bin)?;
        let append = |file| File::options().append(true).open(file);
        command.stdin(Stdio::piped()).stdout(append(&stdout)?).stderr(append(&stderr)?);
        let earlier = EarlierVerdicts::below(self.work.path());
        let child = command.spawn().with_context(|| format!("starting `{}`", words[0]))?;
        Ok(Process { child, words, stdout, stderr, earlier })
    }
}

/// A command that has been started. Dropping it kills the command.
pub(super) struct Process {
    pub child: Child,
    pub words: Vec<String>,
    pub stdout: NamedTempFile,
    stderr: NamedTempFile,
    earlier: EarlierVerdicts,
}

impl Process {
    pub(super) fn send(&mut self, input: &str) -> Result<()> {
        let stdin = self.child.stdin.as_mut().context("standard input is closed")?;
        stdin.write_all(input.as_bytes()).context("writing to standard input")
    }

    /// Ends the command, and waits for it.
    pub(super) fn stop(&mut self, stop: Stop) -> Result<()> {
        let signal = match stop {
            Stop::CloseInput => None,
            Stop::Sigint => Some(Signal::INT),
            Stop::Sigterm => Some(Signal::TERM),
            Stop::Sigkill => Some(Signal::KILL),
        };
        if let Some(signal) = signal {
            ensure!(self.child.try_wait()?.is_none(), "the command ended early: {}", self.outcome()?.output);
            kill_process(Pid::from_child(&self.child), signal)?;
        }
        // This closes standard input first.
        self.child.wait()?;
        Ok(())
    }

    /// The results so far. As in a shell, the exit code after a signal is 128 plus the number of the signal.
    pub(super) fn outcome(&mut self) -> Result<Outcome> {
        let status = self.child.try_wait()?;
        Ok(Outcome {
            code: status.and_then(|status| status.code().or(status.signal().map(|signal| 128 + signal))),
            output: read_text(self.stdout.path())? + &read_text(self.stderr.path())?,
            verdicts: self.earlier.read_newer(),
        })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.child.kill().is_ok() {
            drop(self.child.wait());
        }
    }
}

/// Splits a command into words, by the quoting rules of a shell.
pub(super) fn words(line: &str) -> Result<Vec<String>> {
    let words = shlex::split(line).with_context(|| format!("a quote is not closed in `{line}`"))?;
    ensure!(!words.is_empty(), "the command is empty");
    Ok(words)
}

/// Runs a command that must succeed.
pub(super) fn stdout_of(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("starting {command:?}"))?;
    ensure!(output.status.success(), "{command:?} failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

fn check_need(need: Need, rashomon: &Path) -> Result<()> {
    match need {
        Need::Root => ensure!(geteuid().is_root(), "it needs root"),
        Need::LoopDevices => ensure!(Path::new("/dev/loop-control").exists(), "it needs loop devices"),
        Need::Tun => {
            let report = stdout_of(Command::new(rashomon).arg("doctor").env("NO_COLOR", "1"))?;
            let mut rows = report.lines().filter_map(|line| line.strip_prefix("tun network"));
            ensure!(
                rows.any(|row| row.trim_start().starts_with("ok")),
                "it needs the tun network:\n{report}"
            );
        }
    }
    Ok(())
}

/// A temporary folder that every user can read, since some servers give up root before they read their files.
fn public_folder(prefix: &str, parent: &Path) -> Result<TempDir> {
    let folder = TempDir::with_prefix_in(prefix, parent.canonicalize()?)?;
    fs::set_permissions(&folder, Permissions::from_mode(0o755))?;
    Ok(folder)
}

/// Puts a binary at a path. A symbolic link would not help a user who cannot reach the original.
fn install(binary: &Path, path: &Path) -> Result<()> {
    let binary = binary.canonicalize().with_context(|| format!("finding {}", binary.display()))?;
    if fs::hard_link(&binary, path).is_err() {
        fs::copy(&binary, path)?;
    }
    Ok(())
}
