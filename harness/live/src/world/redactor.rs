//! Removes the secrets from the generated configuration files of nodes when a run ends, however it ends.
//!
//! Normally the harness redacts the files. If the harness is killed, a separate process sees its standard
//! input close and redacts them instead.

use std::fs::{self, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rashomon_adapters::secrets;
use rashomon_linux::below::{open_below, open_folder};
use rashomon_system_file::NodeContext;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::OFlags;
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use serde::{Deserialize, Serialize};

use crate::command::context::NodeCommands;
use crate::logging::OrLog;
use crate::reference_node::{NodeError, doing};
use crate::subprocess::Subprocess;

/// The folder beside a node's data in which a copy of that data stays until its secrets are masked.
pub(crate) const UNMASKED_COPY: &str = "data.copy";
/// How long a supervisor may take to end after the harness.
const TIMEOUT: Timespec = Timespec { tv_sec: 5, tv_nsec: 0 };

/// Redacts the files of some nodes when it is dropped, or when the harness is killed.
#[derive(Debug)]
pub(crate) struct Redactor {
    process: Child,
    nodes: Vec<NodeFiles>,
}

impl Redactor {
    pub(crate) fn start<'a>(
        executable: &Path,
        contexts: impl Iterator<Item = NodeContext<'a>>,
    ) -> io::Result<Redactor> {
        let nodes: Vec<NodeFiles> = contexts.map(NodeFiles::of).collect();
        let mut command = Command::new(executable);
        // A signal to the process group of the harness must not reach the redactor.
        command.args(Subprocess::Redactor.arguments()).process_group(0);
        let process = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
        let stdin = process.stdin.as_ref().expect("it has a pipe");
        serde_json::to_writer(stdin, &(secrets::export(), &nodes))?;
        Ok(Redactor { process, nodes })
    }
}

impl Drop for Redactor {
    fn drop(&mut self) {
        self.nodes.iter().for_each(NodeFiles::redact);
        // An error is harmless, because the redactor also ends when its standard input closes.
        self.process.kill().and_then(|()| self.process.wait()).or_log("ending the redactor");
    }
}

/// The entry point of the redactor process.
pub(crate) fn run() -> Result<(), NodeError> {
    let input = io::read_to_string(io::stdin()).map_err(doing("waiting for the harness"))?;
    let (secrets, nodes): (String, Vec<NodeFiles>) =
        serde_json::from_str(&input).map_err(|error| NodeError::Config(error.to_string()))?;
    secrets::import(&secrets).map_err(|error| NodeError::Config(error.to_string()))?;
    for node in nodes {
        node.await_supervisor();
        node.redact();
    }
    Ok(())
}

/// The generated configuration files in the data folder of a node.
#[derive(Debug, Serialize, Deserialize)]
struct NodeFiles {
    dir: PathBuf,
    paths: Vec<PathBuf>,
}

impl NodeFiles {
    fn of(context: NodeContext<'_>) -> NodeFiles {
        // The files of a container need no redaction, because they disappear with its mounts.
        let files = if context.container().is_none() { context.role().files() } else { &[] };
        let paths = files.iter().map(|file| context.expand(&file.path).into());
        NodeFiles { dir: context.dir(), paths: paths.collect() }
    }

    /// Waits for the end of the node's supervisor, which may be about to write the files.
    fn await_supervisor(&self) {
        if let Ok(pid) = fs::read_to_string(self.dir.with_file_name("pid"))
            && let Some(pid) = pid.parse().ok().and_then(Pid::from_raw)
            && let Ok(supervisor) = pidfd_open(pid, PidfdFlags::empty())
        {
            // The files are redacted in any case.
            let _ = poll(&mut [PollFd::new(&supervisor, PollFlags::IN)], Some(&TIMEOUT));
        }
    }

    /// Masks login tokens in the node's logs. The harness learns a token only when a client receives it, and
    /// the node may have logged the token before that.
    fn mask_logs(&self) -> io::Result<()> {
        for entry in fs::read_dir(self.dir.with_file_name(""))? {
            let path = entry?.path();
            if path.extension().is_some_and(|end| end == "log") {
                let mut bytes = fs::read(&path)?;
                if secrets::mask(&mut bytes) {
                    fs::File::options().write(true).open(path)?.write_all_at(&bytes, 0)?;
                }
            }
        }
        Ok(())
    }

    fn redact(&self) {
        if secrets::has_tokens() {
            self.mask_logs().or_log("masking tokens in logs");
        }
        // The folder exists only if the harness was killed during a copy.
        let _ = fs::remove_dir_all(self.dir.with_file_name(UNMASKED_COPY));
        // A file may never have been written.
        self.paths
            .iter()
            .for_each(|path| self.redact_file(path).or_log(format_args!("redacting {}", path.display())));
    }

    fn redact_file(&self, path: &Path) -> io::Result<()> {
        let dir = open_folder(&self.dir)?;
        let mut bytes = Vec::new();
        let mut file = open_below(&dir, path, OFlags::RDONLY)?;
        file.read_to_end(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes);
        let redacted = secrets::redact(&text);
        if redacted == text {
            return Ok(());
        }
        // The file's mode may forbid writing.
        file.set_permissions(Permissions::from_mode(file.metadata()?.permissions().mode() | 0o200))?;
        open_below(&dir, path, OFlags::WRONLY | OFlags::TRUNC)?.write_all_at(redacted.as_bytes(), 0)
    }
}
