//! The operations of a history, recorded once while it is read: for the search, and to replay the orders that
//! are found.

use std::sync::Arc;

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Op, Verdict};
use rustc_hash::{FxHashMap, FxHashSet};

use super::checker::{Linearizable, check};
use super::key_history::{KeyHistory, NEVER, Operation};
use super::object::ModelObject;
use super::states::StateTable;
use super::witness::replay;
use crate::Budget;
use crate::archive::Archive;
use crate::linearizable::{DataType, Effect};
use crate::recorder::{self, Recorder};
use crate::sort::OrderBy;
use crate::undecided::Undecided;

/// The operations on all keys, for one model.
#[derive(Debug)]
pub(super) struct Recording<M: DataType> {
    name: &'static str,
    use_monitors: bool,
    pub(super) model: M,
    /// All operations, in the order of their calls.
    pub(super) operations: Vec<RecordedOp<M::Action>>,
    pub(super) keys: Vec<Option<String>>,
    /// The index of each key in `keys`.
    by_key: FxHashMap<Option<String>, u32>,
    /// The first operation that the model does not support, and the reason.
    unsupported: Option<(u32, String)>,
    /// The approximate memory of the states that actions name.
    state_bytes: usize,
}

#[derive(Debug)]
pub(super) struct RecordedOp<A> {
    pub(super) call: u32,
    /// The index of the completion, or [`NEVER`] if the operation did not succeed.
    pub(super) ret: u32,
    pub(super) key: u32,
    /// `None` if the operation did not happen or constrains nothing.
    pub(super) action: Option<A>,
}

impl<M: DataType> Recording<M> {
    /// A recording for this checker.
    pub(super) fn new(checker: Linearizable<M>) -> Recording<M> {
        let Linearizable { name, use_monitors, model } = checker;
        let (operations, keys, by_key) = (Vec::new(), Vec::new(), FxHashMap::default());
        Recording { name, use_monitors, model, operations, keys, by_key, unsupported: None, state_bytes: 0 }
    }

    /// Splits the operations by key, and drops those that constrain nothing. The keys are in the order in
    /// which they first occurred. The error names the first operation that the model does not support.
    fn split(self: &Arc<Self>) -> Result<Vec<KeyHistory>, String> {
        if let Some((call, reason)) = &self.unsupported {
            return Err(format!("op {call}: {reason}"));
        }
        let key = |op: &u32| self.operations[*op as usize].key;
        let mut ops: Vec<u32> = (0..self.operations.len() as u32).collect();
        ops.order_by(key);
        Ok(ops.chunk_by(|one, two| key(one) == key(two)).map(|ops| self.key_history(ops)).collect())
    }

    /// The history of one key, whose operations have these indices.
    fn key_history(self: &Arc<Self>, ops: &[u32]) -> KeyHistory {
        let mut states = StateTable::new(ops.len());
        let initial = states.intern(&self.model, self.model.initial());
        let (mut operations, mut kept) = (Vec::with_capacity(ops.len()), Vec::with_capacity(ops.len()));
        let actions = |is_pending: bool| {
            let recorded = ops.iter().map(|op| &self.operations[*op as usize]);
            recorded.filter(move |op| (op.ret == NEVER) == is_pending).filter_map(|op| op.action.as_ref())
        };
        let unobserved: FxHashSet<&M::Action> =
            self.model.unobserved(actions(true), actions(false)).into_iter().collect();
        let (mut unrecorded, mut late_unrecorded, mut first_return) = (0, 0, NEVER);
        for op in ops {
            let RecordedOp { call, ret, action, .. } = &self.operations[*op as usize];
            let Some(action) = action else {
                unrecorded += usize::from(*ret != NEVER);
                late_unrecorded += usize::from(*ret != NEVER && *call > first_return);
                continue;
            };
            first_return = first_return.min(*ret);
            let effect = match self.model.effect(action).map(|state| states.intern(&self.model, state)) {
                Effect::Cas(from, to) if from == to => Effect::Read(from),
                effect => effect,
            };
            if *ret != NEVER || !(effect.is_read_only() || unobserved.contains(action)) {
                operations.push(Operation { call: *call, ret: *ret, effect });
                kept.push(*op);
            }
        }
        let unconstraining = ops.len() - operations.len();
        let key = self.keys[self.operations[ops[0] as usize].key as usize].clone();
        let object =
            Box::new(ModelObject { recording: Arc::clone(self), ops: kept, states, ignored_from: None });
        KeyHistory { key, operations, object, initial, unconstraining, unrecorded, late_unrecorded }
    }
}

impl<M: DataType> Recorder for Recording<M> {
    fn name(&self) -> &'static str {
        self.name
    }

    /// Reserves memory for the operations, up to `bytes`. A high estimate costs little, because the OS
    /// allocates pages only on first write.
    fn reserve(&mut self, operations: usize, bytes: usize) {
        let operations = operations.min(bytes / size_of::<RecordedOp<M::Action>>());
        // On failure the vector grows as usual.
        let _ = self.operations.try_reserve_exact(operations);
        self.model.reserve(operations);
    }

    fn invoke(&mut self, invoke: &Op) -> usize {
        // The next operation usually has the same key as the last.
        let last = self.operations.last().map_or(0, |operation| operation.key);
        let key = if self.keys.get(last as usize) == Some(&invoke.key) {
            last
        } else {
            *self.by_key.entry(invoke.key.clone()).or_insert_with(|| {
                self.keys.push(invoke.key.clone());
                self.keys.len() as u32 - 1
            })
        };
        self.operations.push(RecordedOp { call: invoke.index as u32, ret: NEVER, key, action: None });
        self.operations.len() - 1
    }

    fn record(&mut self, op: usize, pair: &Pair<'_>) -> Result<(), String> {
        let operation = &mut self.operations[op];
        match (pair.outcome(), pair.completion) {
            (Kind::Fail, _) => return Ok(()),
            (Kind::Ok, Some(completion)) => operation.ret = completion.index as u32,
            _ => {}
        }
        match self.model.action(pair) {
            Ok(action) => {
                let effect = action.as_ref().map(|action| self.model.effect(action));
                if let Some(Effect::Read(state) | Effect::Write(state)) = effect {
                    self.state_bytes += self.model.bytes(&state);
                }
                operation.action = action;
            }
            Err(reason) if self.unsupported.as_ref().is_none_or(|(call, _)| operation.call < *call) => {
                self.unsupported = Some((operation.call, reason));
            }
            Err(_) => {}
        }
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.operations.len() * size_of::<RecordedOp<M::Action>>() + self.state_bytes
    }

    fn check(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        if self.operations.iter().all(|operation| operation.ret == NEVER) {
            return Err(Undecided::vacuous("no operation succeeded"));
        }
        let recording = Arc::new(*self);
        let keys = recording.split()?;
        let replay = |orders: &[(Option<&str>, Vec<u32>)]| replay(&recording, orders);
        Ok(check(recording.name, recording.use_monitors, keys, &replay, archive, budget))
    }
}

/// The histories of all keys, for this model. The error says why the model does not fit.
pub(crate) fn key_histories<M: DataType>(model: M, history: &History) -> Result<Vec<KeyHistory>, Undecided> {
    let mut recording = Recording::new(Linearizable::new(model));
    recorder::record(&mut recording, history, &Budget::unlimited())?;
    Ok(Arc::new(recording).split()?)
}
