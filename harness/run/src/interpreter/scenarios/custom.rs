//! A scenario that a system defines itself.

use rashomon_core::{CustomScenario, Rng, ScenarioStep};

use super::faults::{await_repair, expect_refusal, kill, remove};
use crate::interpreter::health::{RECOVERY, await_answers};
use crate::interpreter::{Interpreter, Step};

pub(super) fn run(run: &mut Interpreter<'_>, scenario: &CustomScenario, rng: &mut Rng) -> Step {
    await_repair(run)?;
    for step in (scenario.steps)(run.nodes(), rng) {
        match step {
            ScenarioStep::Kill(nodes) => {
                kill(run, nodes)?;
            }
            ScenarioStep::Remove(nodes) => remove(run, &nodes)?,
            ScenarioStep::Refuse(request) => expect_refusal(run, request)?,
        }
    }
    await_answers(run, RECOVERY)
}
