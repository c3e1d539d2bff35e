//! The entry points of the subprocesses.

use rashomon_process::subprocess::{Subprocess, SubprocessError, doing};
use rashomon_remote::agent;
use rashomon_sandbox::{container, disk, links, redactor, supervisor};

/// Does the work of a subprocess. Call it from the main thread, before any other thread starts.
pub fn run_subprocess(subprocess: &Subprocess) -> Result<(), SubprocessError> {
    match subprocess {
        Subprocess::Supervisor(config) => match supervisor::run(config)? {},
        Subprocess::Pipes => match supervisor::run_piped()? {},
        Subprocess::Tool => match supervisor::run_tool()? {},
        Subprocess::Disk(folder) => disk::serve(folder)?,
        Subprocess::Redactor => redactor::run()?,
        Subprocess::Links(parent) => links::keep_folder(parent)?,
        Subprocess::Container => container::enter(),
        Subprocess::Exporter => container::export(),
        Subprocess::Agent => agent::serve().map_err(doing("injecting faults"))?,
        Subprocess::Standby => agent::stand_by().map_err(doing("waiting for agents"))?,
        Subprocess::VirtualTime => rashomon_virtual_time::serve().map_err(doing("starting programs"))?,
        Subprocess::Guest => return Err(SubprocessError::Config("this program runs no plans".to_owned())),
    }
    Ok(())
}
