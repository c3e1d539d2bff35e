//! Corruptions of histories with files, znodes, watches and logs. Each is caught, or is listed as harmless.

mod files;
mod logs;
mod watch;
mod znodes;

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Value};

use crate::corruption::Change;

impl Change<'_> {
    /// The whole result after the change.
    fn result(&self) -> Value {
        self.apply().ops()[self.completion.index as usize].value.clone()
    }

    /// Whether `other` succeeded before the changed operation began.
    fn follows(&self, other: &Pair<'_>) -> bool {
        other.completion.is_some_and(|end| end.kind == Kind::Ok && end.index < self.invoke.index)
    }

    /// Whether `other` may have taken effect before the changed operation ended.
    fn may_follow(&self, other: &Pair<'_>) -> bool {
        other.outcome() != Kind::Fail && other.invoke.index < self.completion.index
    }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap()
}
