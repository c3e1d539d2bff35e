//! `repeated-faults`: the system recovers without clients, and then the faults return for a moment, several
//! times.
//!
//! The next request or fault often frees a stuck node. So a stuck node is visible only when the faults end,
//! and once per run is too rare. In every fourth round, clients also pause during the faults.

use std::time::Duration;

use rashomon_core::Rng;

use super::faults::LONGEST_FAULTS;
use crate::interpreter::{Interpreter, RECOVERY, Step, after};
use crate::nemesis::up_to;

/// How often faults are repeated.
const ROUNDS: usize = 8;
/// The time after which recovery is checked once more.
const SECOND_LOOK: Duration = Duration::from_secs(1);

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    for round in 0..=ROUNDS {
        expect_recovery(run)?;
        if round == ROUNDS || !run.record.violations.is_empty() || !run.faults.resume(run.world.now()) {
            break;
        }
        let waiting = if round % 4 == 3 { run.pool.replace_free(Vec::new()) } else { Vec::new() };
        let result = run.run_clients(up_to(LONGEST_FAULTS, rng));
        run.pool.replace_free([run.pool.free(), &waiting].concat());
        result?;
        run.drain()?;
        run.heal()?;
        run.faults.stop();
    }
    Ok(())
}

fn expect_recovery(run: &mut Interpreter<'_>) -> Step {
    if run.invariants.about_recovery().is_empty() {
        // Without recovery invariants, only clients can show that the system has recovered.
        return run.await_service(&after(&[]));
    }
    run.check_recovery(run.plan.system.settle, &[])?;
    if run.record.violations.is_empty() {
        // Some invariants hold by chance at first, for example while there is no leader.
        run.idle(SECOND_LOOK)?;
        run.check_recovery(Duration::ZERO, &[])?;
    }
    run.await_answers(RECOVERY)
}
