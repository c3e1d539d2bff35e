//! The machine on which the clusters of one scenario run.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rashomon_core::{Time, World, WorldError};
use rashomon_plan::Plan;
use rashomon_run::{RunWorld, VirtualHost};

use super::ModelWorld;
use crate::cluster::Cluster;
use crate::cluster::interceptor::Interceptor;
use crate::oracle::Oracle;
use crate::program::{Program, seconds};

/// A scenario that takes longer than this is in an endless loop.
const MAX_TIME: Duration = seconds(7200);

#[derive(Debug)]
pub(crate) struct ModelHost {
    program: Program,
    interceptor: Option<Interceptor>,
    clock: Clock,
    pub(crate) oracle: Arc<Mutex<Oracle>>,
    /// The number of clusters so far, including those of control runs.
    pub(crate) clusters: AtomicU64,
}

/// The time of a host. Clones share it.
#[derive(Clone, Debug, Default)]
pub(super) struct Clock(Arc<AtomicU64>);

impl Clock {
    pub(super) fn advance(&self, by: Duration) {
        let before = self.0.fetch_add(by.as_nanos() as u64, Ordering::Relaxed);
        assert!(Duration::from_nanos(before) < MAX_TIME, "the scenario does not end");
    }
}

impl ModelHost {
    pub(crate) fn new(program: Program, interceptor: Option<Interceptor>) -> ModelHost {
        ModelHost {
            program,
            interceptor,
            clock: Clock::default(),
            oracle: Arc::default(),
            clusters: AtomicU64::new(0),
        }
    }
}

impl VirtualHost for ModelHost {
    fn now(&self) -> Time {
        Time(self.clock.0.load(Ordering::Relaxed))
    }

    fn start(&self, plan: &Plan) -> Result<Box<dyn RunWorld>, WorldError> {
        self.clusters.fetch_add(1, Ordering::Relaxed);
        let mut cluster = Cluster::new(&self.program, plan, Arc::clone(&self.oracle));
        cluster.interceptor = self.interceptor;
        let mut world = ModelWorld::new(cluster, self.clock.clone());
        world.verify_healed()?;
        Ok(Box::new(world))
    }
}
