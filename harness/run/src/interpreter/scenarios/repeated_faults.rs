//! `repeated-faults`: the system recovers without clients, and then the faults return for a moment, several
//! times.
//!
//! The next request or fault often frees a stuck node. So a stuck node can be seen only at the moment when
//! faults and requests end, and one such moment per run is too few. In every fourth round, clients also pause
//! during the faults.

use std::time::Duration;

use rashomon_core::Rng;
use rashomon_nemesis::up_to;

use super::faults::LONGEST_FAULTS;
use super::service::await_service;
use crate::interpreter::health::{RECOVERY, after, await_answers, check_recovery};
use crate::interpreter::{Interpreter, Load, Step};

/// How often faults are repeated.
const ROUNDS: usize = 8;
/// The time after which recovery is checked once more.
const SECOND_LOOK: Duration = Duration::from_secs(1);

pub(super) fn run(run: &mut Interpreter<'_>, has_invariants: bool, rng: &mut Rng) -> Step {
    for round in 0..=ROUNDS {
        expect_recovery(run, has_invariants)?;
        let faults = |run: &mut Interpreter<'_>| {
            let load = Load { threads: (round % 4 == 3).then(Vec::new), ..Load::default() };
            run.with_load(load, |run| run.run_clients(up_to(LONGEST_FAULTS, rng), &mut ()))?;
            run.drain(&mut ())?;
            run.heal_all()
        };
        if round == ROUNDS || run.has_broken_invariant() || !run.with_nemesis(None, faults)? {
            break;
        }
    }
    Ok(())
}

fn expect_recovery(run: &mut Interpreter<'_>, has_invariants: bool) -> Step {
    if !has_invariants {
        // Without recovery invariants, only clients can show that the system has recovered.
        return await_service(run, &after(&[]));
    }
    check_recovery(run, run.plan().system.settle, &[])?;
    if !run.has_broken_invariant() {
        // Some invariants hold by chance at first, for example while there is no leader.
        run.wait(SECOND_LOOK)?;
        check_recovery(run, Duration::ZERO, &[])?;
    }
    await_answers(run, RECOVERY)
}
