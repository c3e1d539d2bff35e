//! Operations, in Jepsen's terms.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use crate::rpc::ErrorCode;
use crate::{Process, Time};

/// The type of an [`Op`]: an invocation or an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// The operation begins.
    Invoke,
    /// The operation took effect between its invocation and now.
    Ok,
    /// The operation did not take effect and never will.
    Fail,
    /// The outcome is unknown: it may take effect at any time after its invocation, or never.
    Info,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Kind::Invoke => "invoke",
            Kind::Ok => "ok",
            Kind::Fail => "fail",
            Kind::Info => "info",
        })
    }
}

/// The phase of a run in which a read is invoked.
///
/// An eventually consistent system may return stale data while faults are active, so its checkers demand
/// complete results only from final reads. A read needs no argument, so a history stores the phase as the
/// value of the invocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The workload is still running.
    Main,
    /// All faults are healed, and the system has had time to converge.
    Final,
}

impl Phase {
    /// The value of a final read's invocation in a history file.
    const FINAL_VALUE: &str = "final";

    /// The phase of an invocation with this value.
    #[inline]
    pub fn of(value: &Value) -> Phase {
        if value.as_str() == Some(Phase::FINAL_VALUE) { Phase::Final } else { Phase::Main }
    }
}

impl From<Phase> for Value {
    fn from(phase: Phase) -> Value {
        match phase {
            Phase::Main => Value::Null,
            Phase::Final => Phase::FINAL_VALUE.into(),
        }
    }
}

/// One event of a history: the invocation or the completion of an operation.
///
/// The fields have Jepsen's names and meaning. A completion has the process, `f` and key of its invocation.
/// Only the interpreter assigns `index` and `time`. Checkers order ops by `index`, and `time` is for display.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Op {
    /// The position in the history, from 0.
    pub index: u64,
    /// Nanoseconds since the start of the run.
    pub time: Time,
    /// Whether this is an invocation, or how the operation ended.
    #[serde(rename = "type")]
    pub kind: Kind,
    /// The process that performs the operation.
    pub process: Process,
    /// The name of the operation: `read`, `write`, `cas`, `add`, ...
    pub f: String,
    /// The argument of an invocation, or the result if it is `ok`. `null` means "nothing" or "not known yet".
    #[serde(default)]
    pub value: Value,
    /// The key that the operation accesses, if the workload has independent parts.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "key")]
    pub key: Option<String>,
    /// Why the operation did not end `ok`. If it did, the reply of a program that stands for a missing key or
    /// a failed comparison.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The node that replied, or else the first node tried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

impl Op {
    /// An op without optional fields. Its index and time are set when it is recorded.
    pub fn new(process: Process, kind: Kind, f: impl Into<String>, value: Value) -> Op {
        let (index, time, f) = (0, Time::ZERO, f.into());
        Op { index, time, kind, process, f, value, key: None, error: None, node: None }
    }

    /// An empty op that allocates nothing, for use as a parse buffer.
    #[doc(hidden)]
    pub fn blank() -> Op {
        Op::new(Process::Nemesis, Kind::Invoke, "", Value::Null)
    }

    /// The phase of a read. Call this on the invocation, since the value of a completion is the result.
    #[inline]
    #[doc(hidden)]
    pub fn phase(&self) -> Phase {
        Phase::of(&self.value)
    }

    /// The code of the error that a node has replied with, if the operation ended with such an error.
    ///
    /// A history has no field for the code. It follows the text of the error in parentheses, as
    /// [`RpcError`](crate::rpc::RpcError) writes it.
    pub fn error_code(&self) -> Option<ErrorCode> {
        let (_, code) = self.error.as_ref()?.strip_suffix(')')?.rsplit_once('(')?;
        code.parse::<u32>().ok().map(ErrorCode::from)
    }
}

/// Keys are strings; other tools also write them as numbers.
fn key<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    Ok(match Option::<Value>::deserialize(deserializer)? {
        None | Some(Value::Null) => None,
        Some(Value::String(text)) => Some(text),
        Some(other) => Some(other.to_string()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::RpcError;

    #[test]
    fn an_error_code_can_be_read_back_from_a_history() {
        let code = |error: String| Op { error: Some(error), ..Op::blank() }.error_code();
        let error = RpcError::new(ErrorCode::Abort, "any words (22)");
        assert_eq!(code(format!("n1: {error}")), Some(ErrorCode::Abort));
        assert_eq!(code("connection reset (os error 104)".to_owned()), None);
    }
}
