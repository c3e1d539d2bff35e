//! One run of a plan, from the first process to the report.
//!
//! [`interpreter`] runs clients and nemesis in a world, and records what happens. [`live`] does this against
//! real processes, and [`simulated`] in virtual time; both are in `execute`.
//!
//! Everything that starts a process or reads a system file is behind the feature `live`. The interpreter is
//! the same without it.

#![cfg_attr(
    not(feature = "live"),
    expect(dead_code, reason = "only real processes use some parts of the interpreter")
)]

mod host;
mod budget;
mod experience;
#[cfg(feature = "live")]
pub mod custom;
pub mod interpreter;
mod execute;
pub mod progress;
mod trace;

#[cfg(test)]
#[path = "../../../checkers/tests/checkers/cases.rs"]
mod cases;

pub use budget::TimeBudget;
#[cfg(feature = "live")]
pub use execute::processes::{LOCAL_MACHINE, check_simulation, live, read_program, serve_as_guest, shell};
pub use execute::{
    Finished, FinishedRun, RunError, RunWorld, ScriptedRun, Settings, SimulatedRun, Source, Transcript,
    before_stuck_exit, in_memory, in_world, in_wrapped_simulation, info, no_first_start_crash, not_run,
    only_in_real_time, scheduled, scheduled_in, seeded, simulate, simulate_script, simulated,
    start_simulation,
};
pub use experience::{Experience, SearchRun};
pub use host::{Host, VirtualHost};

/// Makes the reference systems available to a unit test.
#[cfg(test)]
fn register_systems() {
    use rashomon_plan::registry::{Extensions, extend};
    static ONCE: std::sync::Once = std::sync::Once::new();
    let builtin =
        || Extensions::default().systems(rashomon_systems::systems()).files(rashomon_systems::FILES);
    ONCE.call_once(|| extend(builtin()).unwrap());
}
