//! `outage`: up to a majority of the nodes are killed while clients continue. The others must answer every
//! request that they got.

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::Rng;

use super::service::SERVED;
use crate::interpreter::{Interpreter, RECOVERY, Step};

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    let count = rng.random_range(1..=run.nodes.len() / 2 + 1);
    run.kill(run.nodes.sample(rng, count).copied().collect())?;
    run.run_clients(SERVED)?;
    run.drain()?;
    run.await_answers(RECOVERY)
}
