//! The command-line program of Compose.

use std::io::{self, Seek};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use rashomon_linux::{doing, tree, usage};
use rustix::fs::{MemfdFlags, memfd_create};
use serde_json::{Value, json};

use super::Service;
use crate::image::engine::{Engine, output, output_with, with_progress};

/// Maximum memory of Compose while it reads a project, in MiB. A few lines of nested YAML aliases can expand
/// to gigabytes, also in an included file, and Compose has no limit for that.
const MAX_MEMORY: u64 = 256;
/// The interval at which that memory is measured.
const MEMORY_INTERVAL: Duration = Duration::from_millis(100);

/// Compose, for the files of one project.
#[derive(Clone, Debug, Default)]
pub(super) struct Compose {
    /// `docker compose`, `podman compose` or `docker-compose`.
    words: Vec<PathBuf>,
    files: Vec<PathBuf>,
}

impl Compose {
    pub(super) fn find(files: Vec<PathBuf>) -> io::Result<Compose> {
        for file in &files {
            file.metadata().map_err(doing(file.display()))?;
        }
        let plugin = Engine::find().map(|engine| vec![engine.0, "compose".into()]);
        let is_recent = |words: &Vec<PathBuf>| {
            // Only version 1 is rejected, since some builds report their version as `dev`.
            let version = output(Command::new(&words[0]).args(&words[1..]).args(["version", "--short"]));
            version.is_ok_and(|version| !version.starts_with("1."))
        };
        let words = plugin.into_iter().chain([vec!["docker-compose".into()]]).find(is_recent);
        let missing = "it needs Docker Compose 2 or later, as `docker compose` or `docker-compose`";
        Ok(Compose { words: words.ok_or_else(|| io::Error::other(missing))?, files })
    }

    /// The folder of the project, which has its `.env`.
    pub(super) fn folder(&self) -> &Path {
        self.files[0].parent().unwrap_or(Path::new("."))
    }

    fn command(&self, files: &[PathBuf]) -> Command {
        let mut command = Command::new(&self.words[0]);
        command.args(&self.words[1..]).current_dir(self.folder());
        for file in files {
            command.arg("--file").arg(file);
        }
        command
    }

    /// The normalised project, and the same before variables and `env_file` are substituted. Compose cannot
    /// print the latter if a variable names a file for `include` or `extends`, so it is then estimated.
    pub(super) fn configs(&self) -> io::Result<(Value, Value)> {
        let config = |flags: &[&str]| {
            parse(self.command(&self.files).args(["config", "--format", "json"]).args(flags), Stdio::null())
        };
        let (mut resolved, raw) = std::thread::scope(|scope| {
            let raw = scope.spawn(|| config(&["--no-interpolate"]));
            io::Result::Ok((
                config(&[])?,
                raw.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            ))
        })?;
        unescape(&mut resolved);
        let raw = raw.unwrap_or_else(|_| estimate_raw(&resolved));
        Ok((resolved, raw))
    }

    /// The values that these variables have for Compose, as an object. An unset variable is empty.
    pub(super) fn values<'a>(&self, names: impl Iterator<Item = &'a String>) -> io::Result<Value> {
        let variables: Value = names.map(|name| (name.clone(), format!("${{{name}-}}"))).collect();
        let mut project = std::fs::File::from(memfd_create("project", MemfdFlags::CLOEXEC)?);
        serde_json::to_writer(
            &project,
            &json!({"name": "values", "services": {"all": {"image": "none", "environment": variables}}}),
        )?;
        project.rewind()?;
        let mut command = self.command(&["-".into()]);
        command.args(["--project-directory", ".", "config", "--format", "json"]);
        let mut config = parse(&command, project.into())?;
        unescape(&mut config);
        Ok(config["services"]["all"]["environment"].clone())
    }

    pub(super) fn build(&self, services: &[&Service]) -> io::Result<()> {
        let (mut files, mut copies) = (self.files.clone(), Vec::new());
        for (position, service) in services.iter().enumerate() {
            let is_same = |other: &&&Service| other.context == service.context;
            let is_first = !services[..position].iter().any(|other| is_same(&other));
            let Some(context) = service.context.as_ref().filter(|_| is_first) else { continue };
            let (folder, build) = context.copy()?;
            let users =
                services.iter().filter(is_same).map(|user| (user.name.clone(), json!({"build": build})));
            let file = folder.path().join("compose.json");
            std::fs::write(&file, json!({"services": users.collect::<Value>()}).to_string())?;
            files.push(file);
            copies.push(folder);
        }
        let services: Vec<&str> = services.iter().map(|service| service.name.as_str()).collect();
        let mut command = self.command(&files);
        // An attestation would give each build a new id, even if nothing has changed.
        command.args(["build", "--"]).args(&services).env("BUILDX_NO_DEFAULT_ATTESTATIONS", "1");
        with_progress(&format!("building {}", services.join(", ")), || output(&command)).map(drop)
    }
}

fn parse(command: &Command, input: Stdio) -> io::Result<Value> {
    let text = output_with(command, input, wait_within_memory)?;
    serde_json::from_str(&text).map_err(doing("the output of Compose"))
}

/// Waits for Compose, and kills it if one of its processes exceeds [`MAX_MEMORY`].
fn wait_within_memory(supervisor: Child) -> io::Result<Output> {
    let pid = supervisor.id().cast_signed();
    std::thread::scope(|scope| {
        let (sender, receiver) = channel();
        scope.spawn(move || sender.send(supervisor.wait_with_output()));
        loop {
            match receiver.recv_timeout(MEMORY_INTERVAL) {
                Err(RecvTimeoutError::Timeout) => {}
                result => return result.map_err(io::Error::other)?,
            }
            if tree::descendants(pid)?.into_iter().any(|one| usage::heap(one) > Some(MAX_MEMORY << 20)) {
                tree::kill(pid)?;
                return Err(io::Error::other(format!(
                    "Compose needs more than {MAX_MEMORY} MiB of memory to read the project, which is the \
                     limit; look for nested YAML aliases"
                )));
            }
        }
    })
}

/// A project without substitutions that hides no less than the real one would. It has no written values, so
/// all count as coming from outside. It refers to each variable of the environment whose value is in
/// `resolved`.
fn estimate_raw(resolved: &Value) -> Value {
    let variables =
        std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
    let used = variables.filter(|(_, value)| contains(resolved, value));
    let services = resolved["services"].as_object().into_iter().flatten();
    json!({
        "services": services.map(|(name, _)| (name.clone(), json!({}))).collect::<Value>(),
        "x-variables": used.map(|(name, _)| format!("${{{name}}}")).collect::<Value>(),
    })
}

/// Whether `part` is in one of the strings of a value.
fn contains(value: &Value, part: &str) -> bool {
    match value {
        Value::String(text) => text.contains(part),
        Value::Array(list) => list.iter().any(|value| contains(value, part)),
        Value::Object(fields) => fields.values().any(|value| contains(value, part)),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Replaces `$$` with `$`. Compose doubles each `$` in its output, so that it can read that output again.
pub(super) fn unescape(value: &mut Value) {
    match value {
        Value::String(text) => *text = text.replace("$$", "$"),
        Value::Array(list) => list.iter_mut().for_each(unescape),
        Value::Object(fields) => fields.values_mut().for_each(unescape),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
