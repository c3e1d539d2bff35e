//! The process that redacts the files if the harness is killed.

use std::fs;
use std::io;

use rashomon_process::subprocess::{SubprocessError, doing};
use rashomon_user_text::secrets;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, pidfd_open};

use super::files::NodeFiles;

/// How long a supervisor may take to end after the harness.
const TIMEOUT: Timespec = Timespec { tv_sec: 5, tv_nsec: 0 };

/// The entry point of the redactor process.
pub fn run() -> Result<(), SubprocessError> {
    let input = io::read_to_string(io::stdin()).map_err(doing("waiting for the harness"))?;
    let (secrets, nodes): (String, Vec<NodeFiles>) =
        serde_json::from_str(&input).map_err(|error| SubprocessError::Config(error.to_string()))?;
    secrets::import(&secrets).map_err(|error| SubprocessError::Config(error.to_string()))?;
    for node in nodes {
        node.await_supervisor();
        node.redact();
    }
    Ok(())
}

impl NodeFiles {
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
}
