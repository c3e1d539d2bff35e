//! The processes that the harness starts from its own executable, besides the nodes of reference systems.
//!
//! Each runs as `PROGRAM subprocess NAME [PATH]`. So the `main` of every program that starts a live world
//! must begin with [`Subprocess::requested`].

use std::ffi::OsString;
use std::io;
use std::path::PathBuf;

/// The first argument of a subprocess.
const KEYWORD: &str = "subprocess";

/// A kind of process, with its argument.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subprocess {
    /// Runs the program of the node that has this configuration file, and injects the faults of its clock and
    /// its syncs.
    Supervisor(PathBuf),
    /// Runs a command that inherits its standard streams, and ends it when the harness ends. Its
    /// configuration is in the environment, since a command may have secrets.
    Pipes,
    /// Like `Pipes`, for a tool that the harness calls, such as Docker. The other arguments describe it.
    Tool,
    /// Serves the FUSE disk for this folder.
    Disk(PathBuf),
    /// Removes the secrets from the files of nodes if the harness is killed.
    Redactor,
    /// Owns a temporary folder in this folder, for the links that give programs plain paths.
    Links(PathBuf),
    /// Enters a container, and executes a command in it.
    Container,
    /// Exports an image into the cache.
    Exporter,
    /// Injects faults in a pod or on a host.
    Agent,
    /// Keeps the container of agents running.
    Standby,
    /// Starts the programs of a run in virtual time, in namespaces that end with it.
    VirtualTime,
    /// The harness of a live run that takes place in virtual time.
    Guest,
}

impl Subprocess {
    /// The subprocess that the arguments of this process name, if any.
    pub fn requested() -> Option<Subprocess> {
        Subprocess::parse(std::env::args_os().skip(1))
    }

    /// The command-line arguments that make the harness executable run this subprocess.
    pub fn arguments(self) -> Vec<OsString> {
        let (name, path) = match self {
            Subprocess::Supervisor(config) => ("supervisor", Some(config)),
            Subprocess::Pipes => ("pipes", None),
            Subprocess::Tool => ("tool", None),
            Subprocess::Disk(folder) => ("disk", Some(folder)),
            Subprocess::Redactor => ("redactor", None),
            Subprocess::Links(parent) => ("links", Some(parent)),
            Subprocess::Container => ("container", None),
            Subprocess::Exporter => ("exporter", None),
            Subprocess::Agent => ("agent", None),
            Subprocess::Standby => ("standby", None),
            Subprocess::VirtualTime => ("virtual-time", None),
            Subprocess::Guest => ("guest", None),
        };
        [KEYWORD.into(), name.into()].into_iter().chain(path.map(OsString::from)).collect()
    }

    fn parse(mut arguments: impl Iterator<Item = OsString>) -> Option<Subprocess> {
        arguments.next().filter(|word| word == KEYWORD)?;
        Some(match (arguments.next()?.to_str()?, arguments.next().map(PathBuf::from)) {
            ("supervisor", Some(config)) => Subprocess::Supervisor(config),
            ("pipes", None) => Subprocess::Pipes,
            ("tool", _) => Subprocess::Tool,
            ("disk", Some(folder)) => Subprocess::Disk(folder),
            ("redactor", None) => Subprocess::Redactor,
            ("links", Some(parent)) => Subprocess::Links(parent),
            ("container", None) => Subprocess::Container,
            ("exporter", None) => Subprocess::Exporter,
            ("agent", None) => Subprocess::Agent,
            ("standby", None) => Subprocess::Standby,
            ("virtual-time", None) => Subprocess::VirtualTime,
            ("guest", None) => Subprocess::Guest,
            _ => return None,
        })
    }
}

/// Why a process that the harness has started ended by itself.
#[derive(Debug, thiserror::Error)]
pub enum SubprocessError {
    /// The configuration is invalid.
    #[error("config: {0}")]
    Config(String),
    /// The harness that spawned the process has ended.
    #[error("the harness, process {0}, is not the parent of this process any more")]
    Orphan(i32),
    /// A system call failed.
    #[error("{context}: {source}")]
    Io {
        /// What the process was doing.
        context: &'static str,
        /// The error.
        source: io::Error,
    },
}

/// Adds context to an I/O error.
pub fn doing(context: &'static str) -> impl FnOnce(io::Error) -> SubprocessError {
    move |source| SubprocessError::Io { context, source }
}

#[cfg(test)]
mod tests {
    use super::Subprocess::{self, Container, Disk, Exporter, Pipes, Redactor, Supervisor};

    #[test]
    fn arguments_select_their_subprocess() {
        let path = || "a b".into();
        for kind in [
            Supervisor(path()),
            Pipes,
            Subprocess::Tool,
            Disk(path()),
            Redactor,
            Subprocess::Links(path()),
            Container,
            Exporter,
            Subprocess::Agent,
            Subprocess::Standby,
            Subprocess::VirtualTime,
            Subprocess::Guest,
        ] {
            assert_eq!(Subprocess::parse(kind.clone().arguments().into_iter()), Some(kind));
        }
        assert_eq!(Subprocess::parse(["test".into(), "redactor".into()].into_iter()), None);
    }
}
