//! Shows by the [rehearsal](rashomon_workloads::Rehearsal) of the workload that a run tests what it should.
//!
//! | when | what it decides | module |
//! |---|---|---|
//! | before any write | the system has no old data | `old_data` |
//! | before the first fault | each kind of request succeeds, and a read shows a write | `first` |
//! | then, if the file has no `nodes` | the nodes share their data | `size` |
//! | in each recovery check | each step that has worked works again, while the load goes on | `again` |
//!
//! `passes` sends the steps, and `miss` describes one that has not worked.

mod passes;
mod miss;
mod old_data;
mod size;
mod first;
mod again;

pub(super) use again::rehearse_again;
pub(super) use first::rehearse_first;
pub(super) use old_data::check_empty;
