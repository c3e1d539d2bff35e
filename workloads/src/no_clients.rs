//! The workload of a system that lists none.

use rashomon_core::Value;
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;

use crate::{Request, Workload, WorkloadInfo};

/// A workload without operations. The invariants of the system must provide the evidence for a verdict.
#[derive(Debug)]
pub struct NoClients;

impl NoClients {
    /// The description of this workload. It is not in [`all`](crate::all), since users do not select it.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "no-clients",
        summary: "send no requests",
        make: || Box::new(NoClients),
        allows_failover: false,
        ..WorkloadInfo::DEFAULT
    };
}

impl Generator<Invocation> for NoClients {
    fn next(&mut self, _: &mut GeneratorContext<'_>) -> Next<Invocation> {
        // `Done` would end the run before its faults.
        Next::Wait(None)
    }
}

impl Workload for NoClients {
    fn request(&self, _: &Invocation) -> Request {
        unreachable!("the workload has no operations")
    }

    fn response(&self, _: &Invocation, _: &Body) -> Result<Value, String> {
        unreachable!("the workload has no operations")
    }

    fn final_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }
}
