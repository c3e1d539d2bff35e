//! Scenarios that once had a wrong verdict.

use crate::program::{Layout, Program, Traits, Workload};
use crate::scenario::Scenario;

#[test]
fn a_worker_may_be_recycled_if_only_verify_sees_its_jobs() {
    let traits = Traits { jobs_per_worker: 20, ..Traits::default() };
    let program = Program { layout: Layout::Queue, workload: Workload::TestsOnly, traits, flaw: None };
    Scenario::new(program, "nemesis.kinds = []").run().assert_valid();
}
