//! Removes the secrets from the generated configuration files of nodes when a run ends, however it ends.
//!
//! Normally the harness redacts the files. If the harness is killed, a separate process sees its standard
//! input close and redacts them instead.

mod files;
mod process;

use std::io;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rashomon_process::logging::OrLog;
use rashomon_process::subprocess::Subprocess;
use rashomon_system_file::NodeContext;
use rashomon_user_text::secrets;

use files::NodeFiles;

pub use files::UNMASKED_COPY;
pub use process::run;

/// Redacts the files of some nodes when it is dropped, or when the harness is killed.
#[derive(Debug)]
pub struct Redactor {
    process: Child,
    nodes: Vec<NodeFiles>,
}

impl Redactor {
    /// Starts the process that redacts the files of these nodes if the harness is killed.
    pub fn start<'a>(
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
