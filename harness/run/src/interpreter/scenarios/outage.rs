//! `outage`: up to a majority of the nodes are killed while clients continue. The others must answer every
//! request that they got.

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::Rng;

use super::faults::kill;
use super::service::SERVED;
use crate::interpreter::health::{RECOVERY, await_answers};
use crate::interpreter::{Interpreter, Step};

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    let count = rng.random_range(1..=run.nodes().len() / 2 + 1);
    kill(run, run.nodes().sample(rng, count).copied().collect())?;
    run.run_clients(SERVED, &mut ())?;
    run.drain(&mut ())?;
    await_answers(run, RECOVERY)
}
