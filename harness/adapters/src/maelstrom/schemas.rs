//! The fields that Maelstrom allows in each reply. Its schemas are closed, so any other field is an error.
//!
//! The source is each `defrpc` below `src/maelstrom/workload` of Maelstrom, at its commit 480a8197.

use rashomon_core::Value;
use rashomon_core::rpc::Body;
use rashomon_user_text::secrets;

/// What the value of a field must be.
#[derive(Clone, Copy, Debug)]
enum Shape {
    Any,
    Integer,
    /// A list, or `null` for an empty one.
    List,
    Object,
}

impl Shape {
    /// What the value should have been, if it does not fit.
    fn unless_met_by(self, value: &Value) -> Option<&'static str> {
        let (fits, name) = match self {
            Shape::Any => return None,
            Shape::Integer => (value.is_i64() || value.is_u64(), "an integer"),
            Shape::List => (value.is_array() || value.is_null(), "a list"),
            Shape::Object => (value.is_object(), "an object"),
        };
        (!fits).then_some(name)
    }
}

type Field = (&'static str, Shape);

/// The schemas of the replies in one workload.
#[derive(Clone, Copy, Debug)]
pub struct Schemas {
    /// The field of `read_ok`, the only type that differs between workloads.
    read: Field,
}

impl Schemas {
    /// The schemas of the workload that has this name in Rashomon.
    pub fn of(workload: &str) -> Schemas {
        let read = match workload {
            "broadcast" => ("messages", Shape::List),
            "g-set" => ("value", Shape::List),
            "g-counter" | "pn-counter" => ("value", Shape::Integer),
            _ => ("value", Shape::Any),
        };
        Schemas { read }
    }

    /// The field with the result of a reply. No type has more than one.
    fn result(self, kind: &str) -> Option<Field> {
        Some(match kind {
            "read_ok" => self.read,
            "echo_ok" => ("echo", Shape::Any),
            "generate_ok" => ("id", Shape::Any),
            "txn_ok" => ("txn", Shape::List),
            "send_ok" => ("offset", Shape::Integer),
            "poll_ok" => ("msgs", Shape::Object),
            "list_committed_offsets_ok" => ("offsets", Shape::Object),
            _ => return None,
        })
    }

    /// Says why Maelstrom would reject the body of a reply. Errors have no schema.
    pub fn check(self, reply: &Body) -> Result<(), String> {
        let kind = reply.get("type").and_then(Value::as_str);
        let Some(kind) = kind.filter(|kind| *kind != "error") else { return Ok(()) };
        let result = self.result(kind);
        let kind = secrets::redact(kind);
        if let Some((name, _)) = result.filter(|(name, _)| !reply.contains_key(*name)) {
            return Err(format!("Maelstrom requires the field `{name}` in `{kind:.60}`"));
        }
        let common = [("type", Shape::Any), ("in_reply_to", Shape::Any), ("msg_id", Shape::Integer)];
        for (name, value) in reply {
            let Some((_, shape)) = common.into_iter().chain(result).find(|(allowed, _)| allowed == name)
            else {
                return Err(format!(
                    "Maelstrom allows no field `{:.60}` in `{kind:.60}`",
                    secrets::redact(name)
                ));
            };
            if let Some(expected) = shape.unless_met_by(value) {
                return Err(format!("Maelstrom requires {expected} as `{name}` of `{kind:.60}`"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(workload: &str, reply: &str) -> Result<(), String> {
        Schemas::of(workload).check(&serde_json::from_str(reply).unwrap())
    }

    #[test]
    fn a_reply_may_have_its_result_and_the_fields_of_every_message() {
        for (workload, reply) in [
            ("broadcast", r#"{"type":"broadcast_ok","in_reply_to":1,"msg_id":4}"#),
            ("broadcast", r#"{"type":"read_ok","messages":null}"#),
            ("register", r#"{"type":"read_ok","value":null}"#),
            ("register", r#"{"type":"error","code":11,"leader":"n2"}"#),
            ("kafka", r#"{"type":"list_committed_offsets_ok","offsets":{"0":-1}}"#),
        ] {
            assert_eq!(check(workload, reply), Ok(()), "{reply}");
        }
    }

    #[test]
    fn any_other_reply_is_rejected_with_its_field() {
        for (workload, reply, reason) in [
            ("broadcast", r#"{"type":"broadcast_ok","message":3}"#, "allows no field `message` in"),
            ("broadcast", r#"{"type":"read_ok","value":[]}"#, "requires the field `messages` in"),
            ("g-counter", r#"{"type":"read_ok","value":"3"}"#, "requires an integer as `value` of"),
            ("echo", r#"{"type":"echo_ok","echo":1,"msg_id":null}"#, "requires an integer as `msg_id` of"),
            ("kafka", r#"{"type":"poll_ok","msgs":null}"#, "requires an object as `msgs` of"),
        ] {
            let found = check(workload, reply).unwrap_err();
            assert!(found.contains(reason), "{found}");
        }
    }
}
