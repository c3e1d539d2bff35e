//! The errors that leave a run without a verdict.

use std::path::PathBuf;

use rashomon_core::{NodeNames, WorldError};
use rashomon_results::StoreError;
use thiserror::Error;

/// Why a run has no outcome.
#[derive(Debug, Error)]
pub enum RunError {
    /// The run's folder cannot be written or read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The system did not start. The output of its nodes is in the folder.
    #[error("the system did not start: {}\nits output is in {}", names.apply(&source.to_string()), folder.display())]
    Start {
        /// The names of the nodes.
        names: NodeNames,
        /// The cause.
        source: WorldError,
        /// The folder with the nodes' output.
        folder: PathBuf,
    },
    /// Another run is using the same pods, or the cluster does not grant their Lease.
    #[error("{0}")]
    Lease(String),
    /// The world may have caused a failure of the system, so the run has no verdict.
    #[error("{source}\nthe run has no verdict; its output is in {}", folder.display())]
    World {
        /// The cause.
        source: WorldError,
        /// The folder with the nodes' output.
        folder: PathBuf,
    },
    /// The system started, but no request succeeded before the first fault.
    #[error("{reason}\nthe whole output is in {}", folder.display())]
    NoService {
        /// The last request, its error and the output around it.
        reason: String,
        /// The folder with the output of nodes and clients.
        folder: PathBuf,
    },
    /// The run has ended before its first write, for a reason that later runs would have too, such as old
    /// data.
    #[error("{reason}\nthe whole output is in {}", folder.display())]
    Refused {
        /// The reason, with advice.
        reason: String,
        /// The folder of the run.
        folder: PathBuf,
    },
}

impl RunError {
    /// Whether the error ends a series of runs, even if earlier runs have started.
    pub fn is_lasting(&self) -> bool {
        matches!(self, RunError::Refused { .. })
    }

    /// Whether the description of the system is wrong. Otherwise the harness or the machine has failed.
    pub fn is_usage(&self) -> bool {
        matches!(
            self,
            RunError::NoService { .. }
                | RunError::Refused { .. }
                | RunError::Lease(_)
                | RunError::Start { source: WorldError::Node { .. }, .. }
                | RunError::World { source: WorldError::Node { .. }, .. }
        )
    }
}
