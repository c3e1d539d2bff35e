//! The invariants of `mapreduce` and `spark`.

use std::collections::BTreeMap;

use rashomon_core::Invariant;
use rashomon_kit::remember;

use super::protocol::Probe;

pub(crate) fn all() -> Vec<Invariant<Probe>> {
    vec![one_commit(), jobs_end()]
}

fn one_commit() -> Invariant<Probe> {
    let mut commits = BTreeMap::new();
    let promise = "each partition of the output comes from one execution of its task (MapReduce, 3.3)";
    Invariant::new("one-commit", promise, move |_, _, probe| {
        let Probe::Committed { job, partition, attempt } = *probe else { return Ok(()) };
        match *remember(&mut commits, (job, partition), || attempt) {
            first if first == attempt => Ok(()),
            first => Err(format!(
                "the attempts {first} and {attempt} both committed partition {partition} of job {job}"
            )),
        }
    })
}

fn jobs_end() -> Invariant<Probe> {
    Invariant::once_recovered("jobs-end", "one master is active, and every job ends", |status| {
        let mut active = status.iter().filter_map(|(node, probe)| match probe {
            Probe::Status { jobs } => Some((node, jobs.as_ref()?.first())),
            _ => None,
        });
        match (active.next(), active.next()) {
            (Some((_, None)), None) => Ok(()),
            (Some((node, Some(job))), None) => Err(format!("job {job} still runs at {node}")),
            (Some((one, _)), Some((two, _))) => Err(format!("{one} and {two} are both active")),
            (None, _) => Err("no master is active".to_owned()),
        }
    })
}
