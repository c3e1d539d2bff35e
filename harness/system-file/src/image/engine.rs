//! The command-line program of Docker or Podman.

use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use indicatif::ProgressBar;
use rashomon_core::excerpt;
use rashomon_linux::doing;
use rashomon_user_text::secrets;
use serde::{Deserialize, Serialize};

use super::{HealthCheck, ImageConfig};
use crate::exit::describe;
use crate::tool::{Background, supervised};

/// The variable that names the engine.
const VARIABLE: &str = "RASHOMON_ENGINE";
/// Number of trailing output lines shown in an error.
const LAST_LINES: usize = 20;

/// A shell script that creates a container without starting it, and prints its files as a tar archive. The
/// script removes the container even if the process that reads the archive is killed.
const EXPORT: &str = r#"
container=$("$0" create --network none --entrypoint /none "$1") || exit
"$0" export "$container"
status=$?
"$0" rm --volumes "$container" >/dev/null
exit $status"#;

/// The path of `docker` or `podman`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Engine(pub PathBuf);

/// The output of `docker image inspect`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Description {
    /// `sha256:` and 64 hexadecimal digits.
    pub id: String,
    /// Bytes; an estimate of the size of the exported files.
    #[serde(default)]
    pub size: u64,
    #[serde(default)]
    architecture: String,
    #[serde(default)]
    pub(super) config: ImageConfig,
    /// The health check, where Podman reports it. Docker reports it inside `config`.
    #[serde(default)]
    healthcheck: Option<HealthCheck>,
}

impl Engine {
    pub(crate) fn find() -> io::Result<Engine> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let installed =
            |name| std::env::split_paths(&path).map(|folder| folder.join(name)).find(|file| file.is_file());
        let program = std::env::var_os(VARIABLE)
            .map(PathBuf::from)
            .or_else(|| ["docker", "podman"].into_iter().find_map(installed));
        program
            .map(Engine)
            .ok_or_else(|| io::Error::other("images need `docker` or `podman`, and neither is installed"))
    }

    /// The first line of the engine's version, if it is ready for use.
    pub(crate) fn version(&self) -> io::Result<String> {
        output(Command::new(&self.0).args(["image", "ls", "--quiet"]))?;
        Ok(output(Command::new(&self.0).arg("--version"))?.lines().next().unwrap_or_default().to_owned())
    }

    pub(super) fn inspect_or_pull(&self, name: &str) -> io::Result<Description> {
        if name.is_empty() || name.starts_with('-') {
            return Err(io::Error::other(format!("`{name}` is not the name of an image")));
        }
        let inspect = || output(Command::new(&self.0).args(["image", "inspect", name]));
        let text = inspect().or_else(|_| {
            with_progress(&format!("pulling {name}"), || output(Command::new(&self.0).args(["pull", name])))?;
            inspect()
        })?;
        Description::parse(&text).map_err(doing(format!("the description of {name}")))
    }

    /// Starts a process that prints the files of an image as a tar archive. It has no supervisor, since it
    /// must still remove its container if the harness is killed.
    pub fn export(&self, id: &str) -> io::Result<Child> {
        let mut shell = Command::new("sh");
        shell.args(["-c", EXPORT]).arg(&self.0).arg(id).stdin(Stdio::null()).stdout(Stdio::piped()).spawn()
    }
}

impl Description {
    fn parse(text: &str) -> io::Result<Description> {
        let [mut image]: [Description; 1] = serde_json::from_str(text)?;
        let digits = image.id.trim_start_matches("sha256:");
        if digits.len() != 64 || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err(io::Error::other(format!("`{digits:.80}` is not an id")));
        }
        let own = match std::env::consts::ARCH {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            other => other,
        };
        // An image for another architecture would need emulation, under which the harness cannot control
        // clocks and syncs.
        if !["", own].contains(&image.architecture.as_str()) {
            return Err(io::Error::other(format!(
                "it is for {}, but this machine is {own}",
                image.architecture
            )));
        }
        image.id = format!("sha256:{digits}");
        image.config.healthcheck = image.config.healthcheck.or(image.healthcheck.take());
        Ok(image)
    }
}

/// Runs a command and returns its standard output. If the command fails, the error quotes its last lines.
pub(crate) fn output(command: &Command) -> io::Result<String> {
    output_with(command, Stdio::null(), Child::wait_with_output)
}

/// Like [`output`], with this standard input, and with a function that waits for the command's supervisor.
pub(crate) fn output_with(
    command: &Command,
    input: Stdio,
    wait: impl FnOnce(Child) -> io::Result<Output>,
) -> io::Result<String> {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    let shown = rashomon_core::shell::join_command(words.map(|word| word.to_string_lossy()));
    let child = supervised(command, Background::Stays)
        .stdin(input)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn();
    let output = wait(child.map_err(doing(format!("`{shown}` cannot be run")))?)?;
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    if output.status.success() {
        return Ok(stdout.into_owned());
    }
    let lines: Vec<String> = stdout.lines().chain(stderr.lines()).map(secrets::redact).collect();
    let last = excerpt("its output", &lines[lines.len().saturating_sub(LAST_LINES)..]);
    Err(io::Error::other(format!("`{shown}` {}{last}", describe(output.status))))
}

/// Shows a spinner during slow work, or prints one line if standard error is no terminal.
pub(crate) fn with_progress<T>(what: &str, work: impl FnOnce() -> T) -> T {
    let spinner = progress(ProgressBar::new_spinner(), what);
    spinner.enable_steady_tick(Duration::from_millis(100));
    let result = work();
    // This joins the spinner's thread. A process with several threads could not enter a user namespace later.
    spinner.disable_steady_tick();
    spinner.finish_and_clear();
    result
}

/// Adds a message to a progress bar. Prints the message if standard error is no terminal.
pub fn progress(bar: ProgressBar, what: &str) -> ProgressBar {
    let what = secrets::redact(what);
    if !io::stderr().is_terminal() {
        // A failure to print the progress is no reason to stop.
        let _ = io::Write::write_all(&mut io::stderr(), format!("{what}\n").as_bytes());
    }
    bar.with_message(what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptions_of_docker_and_podman_are_read() {
        let parse = |id: &str, rest: &str| Description::parse(&format!(r#"[{{"Id": "{id}", {rest}}}]"#));
        let (digits, check) = ("0a".repeat(32), r#""Healthcheck": {"Test": ["CMD", "true"]}"#);
        let docker = parse(&format!("sha256:{digits}"), &format!(r#""Config": {{"Cmd": null, {check}}}"#));
        for image in [docker.unwrap(), parse(&digits, check).unwrap()] {
            assert_eq!(image.id, format!("sha256:{digits}"));
            assert_eq!(image.config.healthcheck.unwrap().test, ["CMD", "true"]);
        }
        assert!(parse("../../etc", check).unwrap_err().to_string().contains("not an id"));
        assert!(parse(&digits, r#""Architecture": "vax""#).unwrap_err().to_string().contains("for vax"));
    }
}
