//! Guesses which operations are reads, writes or compare-and-sets, by asking the user's model program what
//! they do in several states.
//!
//! The guess can be wrong, because an operation is tried in only some states. So it never decides a verdict,
//! and is used only to explain a violation that is already certain.

use super::steps::{INITIAL, Steps};
use crate::Budget;
use crate::linearizable::Effect;

/// If there are at most this many pairs of state and action, all are tried.
const EXHAUSTIVE: usize = 20_000;

/// Guesses the effect of the actions whose indices are in `used`. All other actions get an unknown effect.
pub(super) fn infer(steps: &mut Steps, used: &[usize], budget: &Budget<'_>) -> Vec<Effect<u32>> {
    let reached = used.iter().flat_map(|action| steps.actions[*action].steps.values().flatten());
    let mut states: Vec<u32> = reached.copied().chain([INITIAL]).collect();
    states.sort_unstable();
    states.dedup();
    let few = [INITIAL, states[states.len() - 1]];
    let mut effects = vec![Effect::Unknown; steps.actions.len()];
    for action in used.iter().copied().take_while(|_| !(budget.expired)()) {
        let was_legal = steps.actions[action].steps.values().any(Option::is_some);
        let tried = if was_legal && states.len() * used.len() > EXHAUSTIVE { &few[..] } else { &states };
        for state in tried {
            steps.step(*state, action);
        }
        effects[action] = effect(steps, action);
    }
    if used.iter().any(|action| effects[*action] == Effect::Unknown) {
        // The model is not a register, so other orders may reach untested states.
        for (effect, action) in effects.iter_mut().zip(&steps.actions) {
            let reads = effect.is_read_only() && action.steps.values().any(Option::is_some);
            *effect = if reads || action.is_read { Effect::ReadOnly } else { Effect::Unknown };
        }
    }
    effects
}

fn effect(steps: &Steps, action: usize) -> Effect<u32> {
    let action = &steps.actions[action];
    let legal: Vec<(u32, u32)> = action.steps.iter().filter_map(|(from, to)| Some((*from, (*to)?))).collect();
    let always_leads_to = |state: u32| {
        action.steps.iter().all(|(from, to)| *to == Some(state) || action.is_indeterminate && *from == state)
    };
    match legal[..] {
        [(from, to)] if from == to => Effect::Read(from),
        _ if legal.iter().all(|(from, to)| from == to) => Effect::ReadOnly,
        [(_, to), ..] if always_leads_to(to) => Effect::Write(to),
        [(from, to)] => Effect::Cas(from, to),
        _ => Effect::Unknown,
    }
}
