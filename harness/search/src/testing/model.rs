//! Turns a [`Model`] into a workload and its checker.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use rashomon_checkers::{Budget, Checker, Model, Pair, check_model};
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Keys, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{History, Kind, Op, Rng, Value, Verdict};
use rashomon_plan::registry::ExternalChecker;
use rashomon_workloads::{Request, Workload, WorkloadInfo};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const CHECKER: &str = "linearizable-model";
const QUERY: &str = "query";
const UPDATE: &str = "update";
/// Number of keys that are in use at a time.
const ACTIVE_KEYS: usize = 3;

/// A [`Model`] that also generates operations. `with_model` adds it to a test as the workload `model`.
///
/// A request is `{"type": "apply", "input": ...}`, and its reply `{"type": "apply_ok", "output": ...}`. The
/// history must be linearizable from the model's default state. Inputs and outputs must come back from JSON
/// unchanged, which `Some(None)` and `Some(())` do not.
///
/// ```
/// # use rashomon_checkers::Model;
/// # use rashomon_core::{Rng, rand::RngExt};
/// # use rashomon_search::testing::{ModelWorkload, drive};
/// /// An input is the name of a counter, and the amount to add.
/// #[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
/// struct Counter(u64);
///
/// impl Model for Counter {
///     type Input = (String, u64);
///     type Output = u64;
///
///     fn step(&mut self, (_, amount): &Self::Input) -> u64 {
///         self.0 += amount;
///         self.0
///     }
///
///     fn key((name, _): &Self::Input) -> Option<String> {
///         Some(name.clone())
///     }
/// }
///
/// impl ModelWorkload for Counter {
///     fn generate(key: &str, rng: &mut Rng) -> Self::Input {
///         (key.to_owned(), rng.random_range(0..3))
///     }
///
///     fn final_read(key: &str) -> Self::Input {
///         (key.to_owned(), 0)
///     }
///
///     fn is_read_only((_, amount): &Self::Input) -> bool {
///         *amount == 0
///     }
/// }
///
/// let test = drive("model").with_model::<Counter>();
/// ```
pub trait ModelWorkload:
    Model<Input: Serialize + DeserializeOwned, Output: DeserializeOwned> + Default
{
    /// A random operation on `key`, which [`Model::key`] should return for it.
    ///
    /// Keys are replaced during a run, so that checking stays fast after many timeouts. A model of a single
    /// object ignores `key`, and needs short runs.
    fn generate(key: &str, rng: &mut Rng) -> Self::Input;

    /// An operation that shows the state of `key`. It goes to every node after all faults have ended.
    fn final_read(key: &str) -> Self::Input;

    /// Whether an operation never changes the state, so that a client may send it twice.
    fn is_read_only(input: &Self::Input) -> bool;
}

pub(super) struct ModelClients<M> {
    keys: Keys,
    model: PhantomData<M>,
}

impl<M: ModelWorkload> ModelClients<M> {
    pub(super) const INFO: WorkloadInfo = WorkloadInfo {
        name: "model",
        summary: "apply the operations of a model",
        ops: &[QUERY, UPDATE],
        checkers: &[CHECKER, "stats", "availability"],
        make: || Box::new(Self { keys: Keys::new(ACTIVE_KEYS), model: PhantomData }),
        ..WorkloadInfo::DEFAULT
    };

    fn invocation(input: &M::Input) -> Invocation {
        let f = if M::is_read_only(input) { QUERY } else { UPDATE };
        let value = serde_json::to_value(input).expect("the input of a model must convert to JSON");
        Invocation { f: f.into(), key: M::key(input), value, node: None }
    }
}

impl<M: ModelWorkload> Generator<Invocation> for ModelClients<M> {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let key = self.keys.draw(context.rng);
        let input = M::generate(&key, context.rng);
        Next::Do(context.thread(), Self::invocation(&input))
    }

    fn update(&mut self, _thread: usize, op: &Op) {
        if let (Kind::Info, Some(key)) = (op.kind, &op.key) {
            self.keys.info(key);
        }
    }
}

impl<M: ModelWorkload> Workload for ModelClients<M> {
    fn request(&self, invocation: &Invocation) -> Request {
        let request = Request::new("apply", [("input", invocation.value.clone())]);
        if invocation.f == QUERY { request.read_only() } else { request }
    }

    fn response(&self, _invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        if reply.get("type").and_then(Value::as_str) != Some("apply_ok") {
            return Err("the type is not `apply_ok`".to_owned());
        }
        let output = reply.get("output").ok_or("apply_ok without `output`")?;
        M::Output::deserialize(output)
            .map_err(|error| format!("`output` does not fit the model: {error}"))?;
        Ok(output.clone())
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let mut reads: Vec<M::Input> = self.keys.all().iter().map(|key| M::final_read(key)).collect();
        // A model of a single object has the same read for every key.
        reads.dedup();
        reads.iter().map(Self::invocation).collect()
    }
}

pub(super) struct ModelChecker<M>(PhantomData<M>);

impl<M: ModelWorkload> ModelChecker<M> {
    pub(super) const INFO: ExternalChecker = ExternalChecker {
        name: CHECKER,
        summary: "the history is linearizable for the model",
        make: || Box::new(Self(PhantomData)),
    };

    /// The input of an operation, and its output if that is known.
    fn action(pair: &Pair<'_>) -> serde_json::Result<(M::Input, Option<M::Output>)> {
        let success = pair.completion.filter(|op| op.kind == Kind::Ok);
        let output = success.map(|op| M::Output::deserialize(&op.value)).transpose()?;
        Ok((M::Input::deserialize(&pair.invoke.value)?, output))
    }
}

impl<M: ModelWorkload> Checker for ModelChecker<M> {
    fn name(&self) -> &'static str {
        CHECKER
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        let actions: serde_json::Result<BTreeMap<_, _>> =
            history.pairs().map(|pair| Ok((pair.invoke.index, Self::action(&pair)?))).collect();
        match actions {
            Ok(actions) => check_model(CHECKER, M::default(), history, actions, budget),
            Err(error) => Verdict::unknown(CHECKER, format!("an operation does not fit the model: {error}")),
        }
    }
}
