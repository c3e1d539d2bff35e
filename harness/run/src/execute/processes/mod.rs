//! Runs against real processes: all of `execute` that needs the live world.

mod assertions;
mod clusters;
pub(super) mod control_run;
mod follow;
pub(super) mod guest;
mod live;
mod live_world;
mod log_matches;
mod machine;
pub(super) mod simulated;
mod tracer;

use super::Subject;
use crate::custom::CustomTest;
pub use clusters::live;
pub use guest::{check_simulation, serve_as_guest};
pub use live::shell;
pub use machine::{LOCAL_MACHINE, read_program};

impl Subject {
    /// A workload that a system file defines.
    fn custom(test: CustomTest) -> Subject {
        Subject {
            invariants: Vec::new(),
            clients: test.clients(),
            checkers: test.checkers(),
            commands: Some(Box::new(test)),
            repeats: 0,
            shell: None,
        }
    }
}
