//! The processes that the harness starts from its own executable, besides the nodes of reference systems.
//!
//! Each runs as `PROGRAM subprocess NAME [PATH]`. So the `main` of every program that starts a live world
//! must begin with [`Subprocess::requested`].

use std::ffi::OsString;
use std::path::PathBuf;

use crate::reference_node::{NodeError, doing};
use crate::world::redactor;
use crate::{agent, container, disk, supervisor};

/// The first argument of a subprocess.
const KEYWORD: &str = "subprocess";

/// A kind of process, with its argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subprocess {
    /// Runs the program of the node that has this configuration file, and injects the faults of its clock and
    /// its syncs.
    Supervisor(PathBuf),
    /// Runs a command that inherits its standard streams, and ends it when the harness ends. Without a file,
    /// the configuration is in the environment.
    Pipes(Option<PathBuf>),
    /// Serves the FUSE disk for this folder.
    Disk(PathBuf),
    /// Removes the secrets from the files of nodes if the harness is killed.
    Redactor,
    /// Enters a container, and executes a command in it.
    Container,
    /// Exports an image into the cache.
    Exporter,
    /// Injects faults in a pod or on a host.
    Agent,
    /// Keeps the container of agents running.
    Standby,
}

impl Subprocess {
    /// The subprocess that the arguments of this process name, if any.
    pub fn requested() -> Option<Subprocess> {
        Subprocess::parse(std::env::args_os().skip(1))
    }

    /// Does the work of the subprocess. Call it from the main thread, before any other thread starts.
    pub fn run(&self) -> Result<(), NodeError> {
        match self {
            Subprocess::Supervisor(config) => match supervisor::run(config)? {},
            Subprocess::Pipes(config) => match supervisor::run_piped(config.as_deref())? {},
            Subprocess::Disk(folder) => disk::serve(folder)?,
            Subprocess::Redactor => redactor::run()?,
            Subprocess::Container => container::enter::run(),
            Subprocess::Exporter => container::unpack::run(),
            Subprocess::Agent => agent::server::run().map_err(doing("injecting faults"))?,
            Subprocess::Standby => agent::standby::run().map_err(doing("waiting for agents"))?,
        }
        Ok(())
    }

    /// The command-line arguments that make the harness executable run this subprocess.
    pub(crate) fn arguments(self) -> Vec<OsString> {
        let (name, path) = match self {
            Subprocess::Supervisor(config) => ("supervisor", Some(config)),
            Subprocess::Pipes(config) => ("pipes", config),
            Subprocess::Disk(folder) => ("disk", Some(folder)),
            Subprocess::Redactor => ("redactor", None),
            Subprocess::Container => ("container", None),
            Subprocess::Exporter => ("exporter", None),
            Subprocess::Agent => ("agent", None),
            Subprocess::Standby => ("standby", None),
        };
        [KEYWORD.into(), name.into()].into_iter().chain(path.map(OsString::from)).collect()
    }

    fn parse(mut arguments: impl Iterator<Item = OsString>) -> Option<Subprocess> {
        arguments.next().filter(|word| word == KEYWORD)?;
        Some(match (arguments.next()?.to_str()?, arguments.next().map(PathBuf::from)) {
            ("supervisor", Some(config)) => Subprocess::Supervisor(config),
            ("pipes", config) => Subprocess::Pipes(config),
            ("disk", Some(folder)) => Subprocess::Disk(folder),
            ("redactor", None) => Subprocess::Redactor,
            ("container", None) => Subprocess::Container,
            ("exporter", None) => Subprocess::Exporter,
            ("agent", None) => Subprocess::Agent,
            ("standby", None) => Subprocess::Standby,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Subprocess::{self, Container, Disk, Exporter, Pipes, Redactor, Supervisor};

    #[test]
    fn arguments_select_their_subprocess() {
        let path = || "a b".into();
        for kind in [
            Supervisor(path()),
            Pipes(Some(path())),
            Pipes(None),
            Disk(path()),
            Redactor,
            Container,
            Exporter,
            Subprocess::Agent,
            Subprocess::Standby,
        ] {
            assert_eq!(Subprocess::parse(kind.clone().arguments().into_iter()), Some(kind));
        }
        assert_eq!(Subprocess::parse(["test".into(), "redactor".into()].into_iter()), None);
    }
}
