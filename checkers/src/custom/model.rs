//! Linearizability for a model that another program computes.
//!
//! A search that assumes nothing about the model gives the verdict. If the verdict is invalid, a second check
//! guesses which operations read and write, to reduce the violation to the few operations that prove it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Op, Validity, Value, Verdict};
use rustc_hash::FxHashMap;
use serde_json::json;

use super::steps::{Action, INITIAL, Oracle, Steps};
use super::{ProtocolError, effects};
use crate::describe::returned;
use crate::linearizable::{DataType, Effect, Linearizable};
use crate::undecided::Undecided;
use crate::{Budget, Checker};

/// The checker name under which the verdict of a user's model program appears.
pub const MODEL: &str = "model";
/// Maximum number of model queries for explaining a violation.
const MAX_EXPLAINING: u64 = 300_000;

/// Checks whether a history is linearizable for a model. `reads` names operations that have no effect. An
/// error says what the model did wrong.
pub fn check_model(
    oracle: Oracle,
    reads: &[String],
    history: &History,
    budget: &Budget<'_>,
) -> Result<Verdict, ProtocolError> {
    let history = &with_keys(history).map_err(ProtocolError)?;
    let model = RemoteModel::new(oracle, reads, history);
    let mut verdict = model.check(history, u64::MAX, budget);
    if let Some(failure) = model.steps().failure.take() {
        return Err(ProtocolError(failure));
    }
    if verdict.valid == Validity::Unknown && model.steps().bytes > budget.bytes {
        verdict = Undecided::out_of_memory().verdict(MODEL);
    }
    // Explaining asks about states that the history does not reach.
    let culprit = verdict.anomalies.first().and_then(crate::anomalies::culprit);
    let refusal = culprit.and_then(|index| model.steps().refusal(*model.actions.get(&index)?));
    if let Some(explained) = model.explain(&verdict, history, budget) {
        verdict = Verdict { stats: verdict.stats, ..explained };
    }
    if let Some((refusal, anomaly)) = refusal.zip(verdict.anomalies.first_mut()) {
        let because = format!("{}; {refusal}", anomaly.because);
        verdict.summary = verdict.summary.replacen(&anomaly.because, &because, 1);
        anomaly.because = because;
    }
    Ok(verdict.with_stat("questions", model.steps().questions))
}

/// Copies the history, taking each missing key from the `key` field of the request.
fn with_keys(history: &History) -> Result<History, String> {
    let keyed = |op: &Op| {
        let invoke = if op.kind == Kind::Invoke { op } else { history.partner_of(op).unwrap_or(op) };
        let field =
            invoke.value.get("key").map(|key| key.as_str().map_or_else(|| key.to_string(), str::to_owned));
        Op { key: op.key.clone().or(field), ..op.clone() }
    };
    let history =
        History::new(history.ops().iter().map(keyed).collect()).map_err(|error| error.to_string())?;
    if let Some(pair) = history.pairs().find(|pair| pair.invoke.key.is_none())
        && history.pairs().any(|pair| pair.invoke.key.is_some())
    {
        return Err(format!("cannot check each key alone, since `{}` has no `key`", pair.invoke.f));
    }
    Ok(history)
}

#[derive(Clone)]
struct RemoteModel {
    steps: Arc<Mutex<Steps>>,
    /// The action of each operation that may have happened, by the index of its invocation.
    actions: Arc<FxHashMap<u64, usize>>,
    /// The inferred effect of each action, while a violation is explained.
    effects: Option<Arc<Vec<Effect<u32>>>>,
}

impl RemoteModel {
    fn new(oracle: Oracle, reads: &[String], history: &History) -> RemoteModel {
        let (mut steps, mut numbers, mut actions) =
            (Steps::new(oracle), FxHashMap::default(), FxHashMap::default());
        // A bare result of null would look like an unknown outcome.
        let object =
            |value: &Value| if value.is_object() { value.clone() } else { json!({ "value": value }) };
        for pair in history.pairs().filter(|pair| pair.outcome() != Kind::Fail) {
            let (input, output) = (object(&pair.invoke.value), returned(&pair).map_or_default(object));
            let question = format!("\"f\":{},\"input\":{input},\"output\":{output}}}", json!(pair.invoke.f));
            let number = numbers.entry(question.clone()).or_insert_with(|| {
                let (is_indeterminate, is_read) = (output.is_null(), reads.contains(&pair.invoke.f));
                steps.actions.push(Action {
                    question,
                    is_indeterminate,
                    is_read,
                    steps: FxHashMap::default(),
                });
                steps.actions.len() - 1
            });
            actions.insert(pair.invoke.index, *number);
        }
        RemoteModel { steps: Arc::new(Mutex::new(steps)), actions: Arc::new(actions), effects: None }
    }

    fn steps(&self) -> MutexGuard<'_, Steps> {
        self.steps.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks on one thread, since the user's model program answers one question at a time: which states can
    /// follow this state and operation?
    fn check(&self, history: &History, max_questions: u64, budget: &Budget<'_>) -> Verdict {
        let expired = || {
            let steps = self.steps();
            steps.failure.is_some()
                || steps.bytes > budget.bytes
                || steps.questions > max_questions
                || (budget.expired)()
        };
        Linearizable::named(MODEL, self.clone()).check(history, &Budget::new(budget.bytes, &expired))
    }

    /// Tries to reduce the violation in `verdict` to a minimal set of operations that contradict each other.
    fn explain(&self, verdict: &Verdict, history: &History, budget: &Budget<'_>) -> Option<Verdict> {
        let anomaly = verdict.anomalies.first()?;
        let culprit = history.op(anomaly.details.get("illegal")?.as_u64()?)?;
        let (key, end) = (&anomaly.key, history.partner_of(culprit)?.index);
        let prefix = History::new(history.ops().get(..=end as usize)?.to_vec()).ok()?;
        let mut actions = (*self.actions).clone();
        actions.retain(|index, _| prefix.op(*index).is_some_and(|op| op.key == *key));
        let mut used: Vec<usize> = actions.values().copied().collect();
        used.sort_unstable();
        used.dedup();
        let effects = effects::infer(&mut self.steps(), &used, budget);
        let is_register = used.iter().all(|action| effects[*action] != Effect::Unknown);
        let effects = Some(Arc::new(effects));
        let max_questions = self.steps().questions + MAX_EXPLAINING;
        let model = RemoteModel { steps: Arc::clone(&self.steps), actions: Arc::new(actions), effects };
        let explained = model.check(&prefix, max_questions, budget);
        // A read of an impossible sum proves the violation by itself, but the user needs the additions to
        // understand it.
        let explains = is_register || explained.anomalies.first()?.events.len() > 2;
        (explained.valid == Validity::Invalid && explains && self.steps().failure.is_none())
            .then_some(explained)
    }
}

impl DataType for RemoteModel {
    type State = u32;
    type Action = usize;

    fn name(&self) -> &'static str {
        MODEL
    }

    fn initial(&self) -> u32 {
        INITIAL
    }

    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<usize>, String> {
        let action = self.actions.get(&pair.invoke.index).copied();
        Ok(action.filter(|action| pair.outcome() == Kind::Ok || !self.effect(action).is_read_only()))
    }

    fn step(&self, state: &u32, action: &usize) -> Option<u32> {
        self.steps().step(*state, *action)
    }

    fn effect(&self, action: &usize) -> Effect<u32> {
        self.effects.as_ref().map_or(Effect::Unknown, |effects| effects[*action])
    }

    fn reduces_cores(&self) -> bool {
        self.effects.is_some()
    }

    fn show(&self, state: &u32) -> Value {
        self.steps().show(*state)
    }
}
