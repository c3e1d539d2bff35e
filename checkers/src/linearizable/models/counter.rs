//! A counter, as one linearizable object.

use rashomon_core::Value;
use rashomon_core::history::Pair;

use crate::describe::returned;
use crate::linearizable::{CounterOp, DataType, Effect};

/// A counter to which amounts are added, 0 at first.
///
/// Operations, as `f` and value, as in Jepsen: `add` with the amount, an integer that may be negative; `read`
/// with the count when `ok`. An add that ended `info` may have taken effect.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counter {
    initial: i64,
    /// Whether the history has a negative amount.
    may_shrink: bool,
}

/// What one operation on a [`Counter`] did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CounterAction {
    /// Added this amount.
    Add(i64),
    /// Read this count.
    Read(i64),
}

impl Counter {
    /// The same counter with another initial count.
    pub fn with_initial(self, initial: i64) -> Counter {
        Counter { initial, ..self }
    }
}

fn integer(value: &Value) -> Result<i64, String> {
    value.as_i64().ok_or_else(|| format!("the values of a counter are integers, not {value}"))
}

impl DataType for Counter {
    /// The count. The type is wide enough for the sum of all amounts in a history.
    type State = i128;
    type Action = CounterAction;

    fn name(&self) -> &'static str {
        "counter"
    }

    fn initial(&self) -> i128 {
        i128::from(self.initial)
    }

    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<CounterAction>, String> {
        match pair.invoke.f.as_str() {
            "add" => {
                let amount = integer(&pair.invoke.value)?;
                self.may_shrink |= amount < 0;
                Ok(Some(CounterAction::Add(amount)))
            }
            // A counter that does not exist yet counts as 0.
            "read" if returned(pair).is_some_and(Value::is_null) => Ok(Some(CounterAction::Read(0))),
            "read" => returned(pair).map(|value| integer(value).map(CounterAction::Read)).transpose(),
            other => Err(format!("the model counter has no operation `{other}`")),
        }
    }

    fn step(&self, state: &i128, action: &CounterAction) -> Option<i128> {
        match *action {
            CounterAction::Add(amount) => Some(state + i128::from(amount)),
            CounterAction::Read(count) => (*state == i128::from(count)).then_some(*state),
        }
    }

    fn effect(&self, action: &CounterAction) -> Effect<i128> {
        match *action {
            CounterAction::Add(_) => Effect::Unknown,
            CounterAction::Read(count) => Effect::Read(i128::from(count)),
        }
    }

    fn reachable(&self, from: &i128, to: &i128) -> bool {
        self.may_shrink || from <= to
    }

    fn counter_op(&self, action: &CounterAction) -> Option<CounterOp> {
        (!self.may_shrink).then(|| match *action {
            CounterAction::Add(amount) => CounterOp::Add(amount.into()),
            CounterAction::Read(count) => CounterOp::Read(i128::from(count) - self.initial()),
        })
    }

    fn is_blind(&self, action: &CounterAction) -> bool {
        matches!(action, CounterAction::Add(_))
    }

    fn show(&self, state: &i128) -> Value {
        i64::try_from(*state).map_or_else(|_| state.to_string().into(), Value::from)
    }
}
