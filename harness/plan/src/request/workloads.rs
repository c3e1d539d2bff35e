//! Divides a test among the workloads that a system file lists.

use std::sync::Arc;

use super::Request;
use crate::layers::Layer;
use crate::{PlanFile, System, mixes};

impl Request {
    /// A request for each workload that the user's system file lists. Empty unless it lists several, and
    /// neither a flag, a plan file nor a default chooses one.
    pub fn for_each_workload(&self) -> Vec<Request> {
        let Some(system) = self.system().filter(|system| system.declared.lists_workloads) else {
            return Vec::new();
        };
        let mut layers = self.layers.iter().chain(system.declared.defaults.layers.iter().map(Arc::as_ref));
        if system.workloads.len() < 2 || layers.any(chooses_workload) {
            return Vec::new();
        }
        system.workloads.iter().map(|workload| self.for_workload(system, workload)).collect()
    }

    /// This request without the flags that are only for other workloads. A flag that suits none is kept, and
    /// so is refused.
    fn for_workload(&self, system: &System, workload: &str) -> Request {
        let is_for_others = |suits: &dyn Fn(&str) -> bool| {
            !suits(workload) && system.workloads.iter().any(|other| suits(other))
        };
        let mut request = self.clone();
        let flags = &mut request.layers.top().fields;
        flags.workload = Some(workload.to_owned());
        flags.workload_options.retain(|name, _| !is_for_others(&|one| mixes::has_option(system, one, name)));
        flags.isolation.take_if(|_| is_for_others(&|one| system.has_transactions(one)));
        request
    }

    /// Whether the flags or the plan file choose the workload.
    pub fn names_workload(&self) -> bool {
        self.layers.iter().any(chooses_workload)
    }

    /// The values of the flags.
    pub fn flags(&self) -> &PlanFile {
        &self.layers.iter().next().expect("a request has its flags").fields
    }
}

/// An input implies the workload that takes it.
fn chooses_workload(layer: &Layer) -> bool {
    layer.fields.workload.is_some() || layer.fields.input.is_some()
}
