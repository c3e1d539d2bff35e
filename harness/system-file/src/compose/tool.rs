//! The command-line program of Compose.

use std::io::{self, Seek};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rashomon_linux::doing;
use rustix::fs::{MemfdFlags, memfd_create};
use serde_json::{Value, json};

use super::Service;
use crate::image::engine::{Engine, output, with_progress};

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
        command.args(&self.words[1..]).current_dir(self.folder()).stdin(Stdio::null());
        for file in files {
            command.arg("--file").arg(file);
        }
        command
    }

    /// The normalised project, and the same before variables and `env_file` are substituted.
    pub(super) fn configs(&self) -> io::Result<(Value, Value)> {
        let config = |flags: &[&str]| {
            parse(self.command(&self.files).args(["config", "--format", "json"]).args(flags))
        };
        let (mut resolved, raw) = std::thread::scope(|scope| {
            let raw = scope.spawn(|| config(&["--no-interpolate"]));
            io::Result::Ok((
                config(&[])?,
                raw.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?,
            ))
        })?;
        unescape(&mut resolved);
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
        let mut config =
            parse(command.args(["--project-directory", ".", "config", "--format", "json"]).stdin(project))?;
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
        with_progress(&format!("building {}", services.join(", ")), || output(&mut command)).map(drop)
    }
}

fn parse(command: &mut Command) -> io::Result<Value> {
    serde_json::from_str(&output(command)?).map_err(doing("the output of Compose"))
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
