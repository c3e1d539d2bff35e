//! Keeps secrets out of the history without changing the values that the rules of a workload see.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rashomon_core::Value;
use rashomon_user_text::secrets;

/// The original of each string that was redacted in one run. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Redactions(Arc<Mutex<BTreeMap<String, String>>>);

impl Redactions {
    fn originals(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.originals().is_empty()
    }

    /// Replaces the secrets in all strings of a value.
    pub(super) fn redact(&self, mut value: Value) -> Value {
        for_each_string(&mut value, &|text| {
            let mut redacted = secrets::redact_known(text);
            if redacted != *text {
                // Two encodings of a secret have the same placeholder, but must stay different.
                while self.originals().entry(redacted.clone()).or_insert_with(|| text.clone()) != text {
                    redacted.push('\'');
                }
                *text = redacted;
            }
        });
        value
    }

    /// Replaces the secrets in the answer of a model. A verdict may show its states, or the beginning of a
    /// line that has none.
    pub(super) fn redact_answer(&self, line: String) -> String {
        let redacted = secrets::redact(&line);
        if redacted == line {
            return line;
        }
        let Ok(mut answer) = rashomon_core::json::parse(&line) else { return redacted };
        let Some(states) = answer.get_mut("states") else { return redacted };
        *states = self.redact(states.take());
        answer.to_string()
    }

    /// Undoes [`redact`](Redactions::redact).
    pub(super) fn restore(&self, mut value: Value) -> Value {
        for_each_string(&mut value, &|text| {
            if let Some(original) = self.originals().get(text) {
                text.clone_from(original);
            }
        });
        value
    }
}

/// Visits the strings of a value, including the names of fields.
fn for_each_string(value: &mut Value, visit: &dyn Fn(&mut String)) {
    match value {
        Value::String(text) => visit(text),
        Value::Array(list) => list.iter_mut().for_each(|value| for_each_string(value, visit)),
        Value::Object(fields) => {
            for (mut name, mut value) in std::mem::take(fields) {
                visit(&mut name);
                for_each_string(&mut value, visit);
                fields.insert(name, value);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
