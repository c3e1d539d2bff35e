//! A scenario that a system defines itself.

use rashomon_core::{CustomScenario, Rng, ScenarioStep};

use crate::interpreter::{Interpreter, RECOVERY, Step};

pub(super) fn run(run: &mut Interpreter<'_>, scenario: &CustomScenario, rng: &mut Rng) -> Step {
    run.await_repair()?;
    for step in (scenario.steps)(&run.nodes, rng) {
        match step {
            ScenarioStep::Kill(nodes) => drop(run.kill(nodes)?),
            ScenarioStep::Remove(nodes) => run.remove(&nodes)?,
            ScenarioStep::Refuse(request) => run.expect_refusal(request)?,
        }
    }
    run.await_answers(RECOVERY)
}
