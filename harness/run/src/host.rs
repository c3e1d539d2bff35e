//! Where the nodes of an external program run, and which clock measures a command.
//!
//! Commands use this machine, in real time or as a guest. Our own tests replace it with a [`VirtualHost`],
//! whose model programs run in virtual time. Budgets, control runs, fresh clusters and verdicts use the same
//! code on both.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rashomon_core::{Time, WorldError};
use rashomon_plan::Plan;

use crate::RunWorld;

/// A machine that runs one cluster after another in virtual time.
pub trait VirtualHost: Debug + Send + Sync {
    /// The virtual time, which goes on from one cluster to the next.
    fn now(&self) -> Time;

    /// Starts a fresh cluster, and waits until its nodes are ready.
    fn start(&self, plan: &Plan) -> Result<Box<dyn RunWorld>, WorldError>;
}

/// The machine that runs the nodes.
#[derive(Clone, Debug, Default)]
pub enum Host {
    /// This machine, with real processes in real time.
    #[default]
    Real,
    /// This process is a guest: its real processes run in virtual time. Its runs store no report, and have no
    /// disks of their own.
    Guest,
    /// A simulated machine. Its runs store all facts and their verdict, but no log and no report.
    Virtual(Arc<dyn VirtualHost>),
}

impl Host {
    pub(crate) fn is_real(&self) -> bool {
        matches!(self, Host::Real)
    }

    pub(crate) fn has_processes(&self) -> bool {
        !matches!(self, Host::Virtual(_))
    }

    /// A stopwatch that starts now.
    pub(crate) fn stopwatch(&self) -> Stopwatch {
        match self {
            Host::Real | Host::Guest => Stopwatch::Real(Instant::now()),
            Host::Virtual(host) => Stopwatch::Virtual(Arc::clone(host), host.now()),
        }
    }
}

/// The start of a measurement on the clock of a host.
#[derive(Clone, Debug)]
pub(crate) enum Stopwatch {
    Real(Instant),
    Virtual(Arc<dyn VirtualHost>, Time),
}

impl Stopwatch {
    pub(crate) fn elapsed(&self) -> Duration {
        match self {
            Stopwatch::Real(start) => start.elapsed(),
            Stopwatch::Virtual(host, start) => host.now().since(*start),
        }
    }
}
