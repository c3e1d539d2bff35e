//! Registers: objects whose values are read and overwritten.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rashomon_core::Value;
use rashomon_core::history::Pair;
use rustc_hash::FxHashSet;

use crate::describe::returned;
use crate::linearizable::{DataType, Effect};
use crate::values::{ValueId, ValueTable};

/// A register that is read, written and, where allowed, compared and set.
///
/// Operations, as `f` and value: `read` with the value read when `ok`; `write` with the value to store; `cas`
/// with `[from, to]`; `delete`, which stores `null`.
///
/// A cas whose comparison failed is `ok` with the result `false`, which shows that the value was not `from`.
/// Some tools record it as a `fail`. That constrains nothing, since `fail` also covers a cas that was never
/// tried.
#[derive(Clone, Debug)]
pub struct Register {
    values: ValueTable,
    initial: ValueId,
    has_cas: bool,
    nil_reads_anything: bool,
}

/// What one operation on a [`Register`] did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RegisterAction {
    /// Read this value.
    Read(ValueId),
    /// Wrote this value.
    Write(ValueId),
    /// Replaced the first value by the second.
    Cas(ValueId, ValueId),
    /// Found that the value was not this one.
    FailedCas(ValueId),
}

impl Register {
    fn new(has_cas: bool) -> Register {
        let mut values = ValueTable::default();
        let initial = values.intern(&Value::Null);
        Register { values, initial, has_cas, nil_reads_anything: false }
    }

    /// A register with reads and writes, `null` at first.
    pub fn plain() -> Register {
        Register::new(false)
    }

    /// A register with reads, writes and cas, `null` at first.
    pub fn cas() -> Register {
        Register::new(true)
    }

    /// The same register with another initial value.
    pub fn with_initial(mut self, value: &Value) -> Register {
        self.initial = self.values.intern(value);
        self
    }

    /// The same register, where an `ok` read of `null` means that the value read was not recorded.
    pub fn with_nil_reading_anything(mut self, yes: bool) -> Register {
        self.nil_reads_anything = yes;
        self
    }
}

impl DataType for Register {
    type State = ValueId;
    type Action = RegisterAction;

    fn name(&self) -> &'static str {
        "register"
    }

    fn initial(&self) -> ValueId {
        self.initial
    }

    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<RegisterAction>, String> {
        let result = returned(pair);
        let argument = &pair.invoke.value;
        match pair.invoke.f.as_str() {
            "read" => Ok(match result {
                None => None,
                Some(Value::Null) if self.nil_reads_anything => None,
                Some(value) => Some(RegisterAction::Read(self.values.intern(value))),
            }),
            "write" => Ok(Some(RegisterAction::Write(self.values.intern(argument)))),
            "delete" => Ok(Some(RegisterAction::Write(self.values.intern(&Value::Null)))),
            "cas" if self.has_cas => {
                let Some([from, to]) = argument.as_array().map(Vec::as_slice) else {
                    return Err(format!("the value of a cas is [from, to], not {argument}"));
                };
                let (from, to) = (self.values.intern(from), self.values.intern(to));
                let failed = result == Some(&Value::Bool(false));
                Ok(Some(if failed { RegisterAction::FailedCas(from) } else { RegisterAction::Cas(from, to) }))
            }
            other => Err(format!("the model {} has no operation `{other}`", self.name())),
        }
    }

    fn reserve(&mut self, operations: usize) {
        self.values.reserve(operations);
    }

    fn step(&self, state: &ValueId, action: &RegisterAction) -> Option<ValueId> {
        match *action {
            RegisterAction::Read(value) => (*state == value).then_some(value),
            RegisterAction::Write(value) => Some(value),
            RegisterAction::Cas(from, to) => (*state == from).then_some(to),
            RegisterAction::FailedCas(value) => (*state != value).then_some(*state),
        }
    }

    fn effect(&self, action: &RegisterAction) -> Effect<ValueId> {
        match *action {
            RegisterAction::Read(value) => Effect::Read(value),
            RegisterAction::Write(value) => Effect::Write(value),
            RegisterAction::Cas(from, to) => Effect::Cas(from, to),
            RegisterAction::FailedCas(_) => Effect::ReadOnly,
        }
    }

    fn state_number(&self, state: &ValueId) -> Option<u32> {
        Some(state.number())
    }

    fn show(&self, state: &ValueId) -> Value {
        self.values.get(*state)
    }
}

/// Named registers, where one operation may read and write several of them at once.
///
/// Operations, as in Knossos: `txn`, `read` or `write` with a list of micro-operations, each
/// `["r", register, value]` or `["w", register, value]` (`read` and `write` are accepted too), executed in
/// order. The values read are those of the completion. A history is linearizable for this model when the
/// transactions are strictly serializable, so all registers share one state, and the history is not split by
/// register.
#[derive(Clone, Debug)]
pub struct MultiRegister {
    values: ValueTable,
    initial: Value,
    nil_reads_anything: bool,
}

/// What one operation on a [`MultiRegister`] did: its micro-operations.
pub type MultiRegisterAction = Arc<[RegisterMicroOp]>;

/// One micro-operation, with the register and the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RegisterMicroOp {
    /// Read this value.
    Read(ValueId, ValueId),
    /// Wrote this value.
    Write(ValueId, ValueId),
}

impl Default for MultiRegister {
    fn default() -> MultiRegister {
        MultiRegister { values: ValueTable::default(), initial: Value::Null, nil_reads_anything: false }
    }
}

impl MultiRegister {
    /// The same registers with other initial values: one value for all registers, or an object that maps
    /// registers to their values, where registers that are missing have `null`.
    pub fn with_initial(mut self, initial: &Value) -> MultiRegister {
        self.initial = initial.clone();
        self
    }

    /// The same registers, where a read of `null` means that the value read was not recorded.
    pub fn with_nil_reading_anything(mut self, yes: bool) -> MultiRegister {
        self.nil_reads_anything = yes;
        self
    }

    fn parse(&mut self, micro_op: &Value) -> Result<Option<RegisterMicroOp>, String> {
        let parts = micro_op.as_array().map(Vec::as_slice);
        let Some([verb, register, value]) = parts else {
            return Err(format!("a micro-operation is [verb, register, value], not {micro_op}"));
        };
        match verb.as_str() {
            Some("r" | "read") if value.is_null() && self.nil_reads_anything => Ok(None),
            Some("r" | "read") => {
                Ok(Some(RegisterMicroOp::Read(self.values.intern(register), self.values.intern(value))))
            }
            Some("w" | "write") => {
                Ok(Some(RegisterMicroOp::Write(self.values.intern(register), self.values.intern(value))))
            }
            _ => Err(format!("the verb of a micro-operation is `r` or `w`, unlike in {micro_op}")),
        }
    }

    fn initial_value(&self, register: ValueId) -> Value {
        match &self.initial {
            Value::Object(by_name) => by_name.get(&self.name_of(register)).cloned().unwrap_or_default(),
            same => same.clone(),
        }
    }

    fn name_of(&self, register: ValueId) -> String {
        let name = self.values.get(register);
        name.as_str().map_or_else(|| name.to_string(), str::to_owned)
    }
}

impl DataType for MultiRegister {
    /// The registers that were written.
    type State = Arc<BTreeMap<ValueId, ValueId>>;
    type Action = MultiRegisterAction;

    fn name(&self) -> &'static str {
        "multi-register"
    }

    fn initial(&self) -> Self::State {
        Arc::default()
    }

    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<MultiRegisterAction>, String> {
        if !matches!(pair.invoke.f.as_str(), "txn" | "read" | "write") {
            return Err(format!("the model multi-register has no operation `{}`", pair.invoke.f));
        }
        let result = returned(pair);
        let value = result.unwrap_or(&pair.invoke.value);
        let Some(list) = value.as_array() else {
            return Err(format!(
                "the value of an operation on several registers is a list of micro-operations, not {value}"
            ));
        };
        let mut micro_ops = Vec::new();
        for micro_op in list {
            micro_ops.extend(self.parse(micro_op)?);
        }
        if result.is_none() {
            // Without a response the values read are unknown.
            micro_ops.retain(|micro_op| matches!(micro_op, RegisterMicroOp::Write(..)));
        }
        Ok((!micro_ops.is_empty()).then(|| micro_ops.into()))
    }

    fn step(&self, state: &Self::State, action: &MultiRegisterAction) -> Option<Self::State> {
        let mut next = state.clone();
        self.apply(&mut next, action).then_some(next)
    }

    fn apply(&self, state: &mut Self::State, action: &MultiRegisterAction) -> bool {
        action.iter().all(|micro_op| match *micro_op {
            RegisterMicroOp::Read(register, value) => match state.get(&register) {
                Some(now) => *now == value,
                None => self.values.get(value) == self.initial_value(register),
            },
            RegisterMicroOp::Write(register, value) => {
                Arc::make_mut(state).insert(register, value);
                true
            }
        })
    }

    fn effect(&self, action: &MultiRegisterAction) -> Effect<Self::State> {
        if action.iter().all(|micro_op| matches!(micro_op, RegisterMicroOp::Read(..))) {
            Effect::ReadOnly
        } else {
            Effect::Unknown
        }
    }

    fn is_blind(&self, action: &Self::Action) -> bool {
        action.iter().all(|micro_op| matches!(micro_op, RegisterMicroOp::Write(..)))
    }

    fn step_ignoring_result(&self, state: &Self::State, action: &Self::Action) -> Option<Self::State> {
        let is_write = |micro_op: &RegisterMicroOp| matches!(micro_op, RegisterMicroOp::Write(..));
        let writes: MultiRegisterAction = action.iter().copied().filter(is_write).collect();
        (1..action.len()).contains(&writes.len()).then(|| self.step(state, &writes))?
    }

    fn written_value(&self, update: &Self::Action, reader: &Self::Action) -> Option<u64> {
        let is_written = |micro_op: &RegisterMicroOp| match *micro_op {
            RegisterMicroOp::Read(register, value) => {
                update.contains(&RegisterMicroOp::Write(register, value))
            }
            RegisterMicroOp::Write(..) => false,
        };
        // An update that wrote several values must not hide the writer of only one of them.
        let written = reader.iter().zip(0..u64::BITS).filter(|(micro_op, _)| is_written(micro_op));
        written.map(|(_, position)| 1 << position).reduce(|all, bit| all | bit)
    }

    /// A transaction without a response only writes. It matters only if one of its values was read.
    fn unobserved<'a>(
        &self,
        pending: impl Iterator<Item = &'a MultiRegisterAction>,
        completed: impl Iterator<Item = &'a MultiRegisterAction>,
    ) -> Vec<&'a MultiRegisterAction> {
        let seen: FxHashSet<RegisterMicroOp> = completed.flat_map(|action| action.iter().copied()).collect();
        let is_unread = |micro_op: &RegisterMicroOp| match *micro_op {
            RegisterMicroOp::Write(register, value) => {
                !seen.contains(&RegisterMicroOp::Read(register, value))
            }
            RegisterMicroOp::Read(..) => false,
        };
        pending.filter(|action| action.iter().all(is_unread)).collect()
    }

    fn show(&self, state: &Self::State) -> Value {
        let shown = state.iter().map(|(register, value)| (self.name_of(*register), self.values.get(*value)));
        Value::Object(shown.collect())
    }

    fn bytes(&self, state: &Self::State) -> usize {
        state.len() * 16 + 64
    }
}

/// One key of a key-value store whose values are strings, as in Porcupine's tests.
///
/// Operations, as `f` and value: `get` with the string read when `ok` (`null` is the empty string), `put`
/// with the string to store, `append` with the string to add at the end.
#[derive(Clone, Debug, Default)]
pub struct Kv {
    initial: String,
}

/// What one operation on a [`Kv`] did.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum KvAction {
    /// Read this value.
    Get(Arc<str>),
    /// Stored this value.
    Put(Arc<str>),
    /// Appended this to the value.
    Append(Arc<str>),
}

impl Kv {
    /// The same store with another initial value for every key.
    pub fn with_initial(mut self, value: &str) -> Kv {
        value.clone_into(&mut self.initial);
        self
    }
}

fn text(value: &Value) -> Result<Arc<str>, String> {
    match value {
        Value::Null => Ok(Arc::from("")),
        Value::String(text) => Ok(Arc::from(text.as_str())),
        other => Err(format!("the values of the model kv are strings, not {other}")),
    }
}

impl DataType for Kv {
    type State = Arc<str>;
    type Action = KvAction;

    fn name(&self) -> &'static str {
        "kv"
    }

    fn initial(&self) -> Arc<str> {
        Arc::from(self.initial.as_str())
    }

    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<KvAction>, String> {
        match pair.invoke.f.as_str() {
            "get" => returned(pair).map(|value| text(value).map(KvAction::Get)).transpose(),
            "put" => Ok(Some(KvAction::Put(text(&pair.invoke.value)?))),
            "append" => Ok(Some(KvAction::Append(text(&pair.invoke.value)?))),
            other => Err(format!("the model kv has no operation `{other}`")),
        }
    }

    fn step(&self, state: &Arc<str>, action: &KvAction) -> Option<Arc<str>> {
        match action {
            KvAction::Get(value) => (state == value).then(|| state.clone()),
            KvAction::Put(value) => Some(value.clone()),
            KvAction::Append(more) => Some([&**state, &**more].concat().into()),
        }
    }

    fn effect(&self, action: &KvAction) -> Effect<Arc<str>> {
        match action {
            KvAction::Get(value) => Effect::Read(value.clone()),
            KvAction::Put(value) => Effect::Write(value.clone()),
            KvAction::Append(_) => Effect::Unknown,
        }
    }

    fn is_blind(&self, action: &KvAction) -> bool {
        !matches!(action, KvAction::Get(_))
    }

    /// Until the next put, each get contains the string of a put or an append. So such an update matters only
    /// if some get contains its string. Only the last few bytes are compared, so the time is linear.
    fn unobserved<'a>(
        &self,
        pending: impl Iterator<Item = &'a KvAction>,
        completed: impl Iterator<Item = &'a KvAction>,
    ) -> Vec<&'a KvAction> {
        const COMPARED: usize = 8;
        let written = |action: &'a KvAction| match action {
            KvAction::Put(text) | KvAction::Append(text) if !text.is_empty() => {
                Some((action, &text.as_bytes()[text.len().saturating_sub(COMPARED)..]))
            }
            _ => None,
        };
        let updates: Vec<(&KvAction, &[u8])> = pending.filter_map(written).collect();
        let lengths: BTreeSet<usize> = updates.iter().map(|(_, text)| text.len()).collect();
        let mut unseen: FxHashSet<&[u8]> = updates.iter().map(|(_, text)| *text).collect();
        for action in completed {
            let KvAction::Get(text) = action else { continue };
            for part in lengths.iter().flat_map(|length| text.as_bytes().windows(*length)) {
                unseen.remove(part);
            }
        }
        updates.into_iter().filter(|(_, text)| unseen.contains(text)).map(|(action, _)| action).collect()
    }

    fn written_value(&self, update: &KvAction, reader: &KvAction) -> Option<u64> {
        match (update, reader) {
            (KvAction::Put(part), KvAction::Get(text)) => text.starts_with(&**part).then_some(0),
            (KvAction::Append(part), KvAction::Get(text)) => text.find(&**part).map(|at| at as u64 + 1),
            _ => None,
        }
    }

    fn reachable(&self, from: &Arc<str>, to: &Arc<str>) -> bool {
        to.starts_with(&**from)
    }

    fn show(&self, state: &Arc<str>) -> Value {
        Value::String(state.to_string())
    }

    fn bytes(&self, state: &Arc<str>) -> usize {
        state.len() + 32
    }
}
