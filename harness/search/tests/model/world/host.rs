//! The machine on which the clusters of one scenario run.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rashomon_core::client::Policy;
use rashomon_core::{Time, World, WorldError};
use rashomon_plan::Plan;
use rashomon_run::{RunWorld, VirtualHost};

use super::ModelWorld;
use crate::cluster::Cluster;
use crate::cluster::interceptor::Interceptor;
use crate::disturbance::Disturbance;
use crate::oracle::Oracle;
use crate::program::{Program, seconds};
use crate::system_file::REQUEST_TIMEOUT;

/// A scenario that takes longer than this is in an endless loop.
const MAX_TIME: Duration = seconds(7200);

#[derive(Debug)]
pub(crate) struct ModelHost {
    program: Program,
    interceptor: Option<Interceptor>,
    pub(crate) machine: Arc<Machine>,
    pub(crate) oracle: Arc<Mutex<Oracle>>,
    /// The number of clusters so far, including those of control runs.
    pub(crate) clusters: AtomicU64,
}

/// What the clusters of a host share.
#[derive(Debug, Default)]
pub(crate) struct Machine {
    nanoseconds: AtomicU64,
    pub(super) disturbance: Option<Disturbance>,
    pub(crate) interrupted: AtomicBool,
}

impl Machine {
    pub(super) fn now(&self) -> Time {
        Time(self.nanoseconds.load(Ordering::Relaxed))
    }

    pub(super) fn advance(&self, by: Duration) {
        self.nanoseconds.fetch_add(by.as_nanos() as u64, Ordering::Relaxed);
        assert!(self.now() < MAX_TIME.into(), "the scenario does not end");
        if matches!(self.disturbance, Some(Disturbance::Interrupt { at }) if self.now() >= at.into()) {
            self.interrupted.store(true, Ordering::Relaxed);
        }
    }
}

impl ModelHost {
    pub(crate) fn new(
        program: Program,
        interceptor: Option<Interceptor>,
        disturbance: Option<Disturbance>,
    ) -> ModelHost {
        ModelHost {
            program,
            interceptor,
            machine: Arc::new(Machine { disturbance, ..Machine::default() }),
            oracle: Arc::default(),
            clusters: AtomicU64::new(0),
        }
    }
}

impl VirtualHost for ModelHost {
    fn now(&self) -> Time {
        self.machine.now()
    }

    fn start(&self, plan: &Plan) -> Result<Box<dyn RunWorld>, WorldError> {
        self.clusters.fetch_add(1, Ordering::Relaxed);
        let mut cluster = Cluster::new(&self.program, plan, Arc::clone(&self.oracle));
        cluster.interceptor = self.interceptor;
        let policy = Policy::for_program(REQUEST_TIMEOUT, plan.retry_interval());
        let mut world = ModelWorld::new(cluster, policy, Arc::clone(&self.machine));
        world.verify_healed()?;
        Ok(Box::new(world))
    }
}
