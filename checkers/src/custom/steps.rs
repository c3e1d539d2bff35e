//! Queries and caches the state transitions of an external model.

use rashomon_core::Value;
use rustc_hash::FxHashMap;

/// Sends a line to a model, and returns the line of its answer. An error says why there is none.
pub type Oracle = Box<dyn FnMut(&str) -> Result<String, String> + Send>;

/// The number of the model's initial state, which is `null`.
pub(super) const INITIAL: u32 = 0;

/// An operation with its result.
pub(super) struct Action {
    /// The part of a JSON query to the model that describes this operation. The state is put before it.
    pub(super) question: String,
    pub(super) is_indeterminate: bool,
    /// Whether the workload declares that this operation never changes the state.
    pub(super) is_read: bool,
    /// Maps each state in which the operation was tried to the next state, or to `None` if it is illegal
    /// there.
    pub(super) steps: FxHashMap<u32, Option<u32>>,
}

/// A state of the search.
#[derive(Clone, PartialEq, Eq, Hash)]
enum State {
    /// A state of the model, as JSON.
    One(String),
    /// The model is nondeterministic, and may be in any of these.
    AnyOf(Vec<u32>),
}

/// The cached answers of a model. States and actions are numbered.
pub(super) struct Steps {
    oracle: Oracle,
    states: Vec<State>,
    numbers: FxHashMap<State, u32>,
    pub(super) actions: Vec<Action>,
    /// For each action, the latest state in which the model has refused it with an `error`, and that text.
    refusals: FxHashMap<usize, (u32, String)>,
    pub(super) questions: u64,
    pub(super) bytes: usize,
    /// The error, once the model program has failed. All later steps are treated as illegal, so the verdict
    /// of the search must be discarded.
    pub(super) failure: Option<String>,
}

impl Steps {
    pub(super) fn new(oracle: Oracle) -> Steps {
        let (states, numbers, actions, refusals) = Default::default();
        let mut steps =
            Steps { oracle, states, numbers, actions, refusals, questions: 0, bytes: 0, failure: None };
        steps.number(State::One("null".to_owned()));
        steps
    }

    pub(super) fn step(&mut self, state: u32, action: usize) -> Option<u32> {
        if let Some(next) = self.actions[action].steps.get(&state) {
            return *next;
        }
        if self.failure.is_some() {
            return None;
        }
        let mut all = Vec::new();
        match self.states[state as usize].clone() {
            State::One(text) => {
                all = self.ask(state, &text, action).map_err(|reason| self.failure = Some(reason)).ok()?;
            }
            State::AnyOf(states) => {
                for state in states {
                    let Some(next) = self.step(state, action) else { continue };
                    match &self.states[next as usize] {
                        State::One(_) => all.push(next),
                        State::AnyOf(several) => all.extend(several),
                    }
                }
            }
        }
        all.sort_unstable();
        all.dedup();
        let next = if all.len() > 1 { Some(self.number(State::AnyOf(all))) } else { all.pop() };
        self.actions[action].steps.insert(state, next);
        self.bytes += 32;
        next
    }

    fn ask(&mut self, state: u32, text: &str, action: usize) -> Result<Vec<u32>, String> {
        let question = format!("{{\"state\":{text},{}", self.actions[action].question);
        let wrong = |reason: String| format!("{reason}\nthe question was: {question:.400}");
        self.questions += 1;
        let line = (self.oracle)(&question).map_err(wrong)?;
        let answer: Value = rashomon_core::json::parse(&line).unwrap_or_default();
        let Some(states) = answer["states"].as_array() else {
            return Err(wrong(format!("printed `{line:.200}`, and not {{\"states\": [...]}}")));
        };
        if let Some(error) = answer["error"].as_str().filter(|_| states.is_empty()) {
            self.refusals.insert(action, (state, format!("{error:.300}")));
        }
        let mut states: Vec<u32> =
            states.iter().map(|next| self.number(State::One(next.to_string()))).collect();
        if self.actions[action].is_indeterminate {
            // The search already covers the case that an indeterminate operation has no effect.
            states.retain(|next| *next != state);
        }
        Ok(states)
    }

    fn number(&mut self, state: State) -> u32 {
        *self.numbers.entry(state).or_insert_with_key(|state| {
            self.bytes += 100
                + 2 * match state {
                    State::One(text) => text.len(),
                    State::AnyOf(states) => 4 * states.len(),
                };
            self.states.push(state.clone());
            self.states.len() as u32 - 1
        })
    }

    /// Why the model has last refused an action, if it has said that.
    pub(super) fn refusal(&self, action: usize) -> Option<String> {
        let (state, error) = self.refusals.get(&action)?;
        Some(format!("in the state {}, the model says: {error}", crate::describe::short(&self.show(*state))))
    }

    pub(super) fn show(&self, state: u32) -> Value {
        match &self.states[state as usize] {
            State::One(text) => serde_json::from_str(text).unwrap_or_default(),
            State::AnyOf(states) => {
                serde_json::json!({ "any of": states.iter().map(|state| self.show(*state)).collect::<Value>() })
            }
        }
    }
}
