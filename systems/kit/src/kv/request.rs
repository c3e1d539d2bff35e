//! The requests of clients and the replies, on the wire and in the log.

use std::fmt;

use rashomon_core::rpc::RequestId;
use rashomon_core::{Map, Value};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use super::Hasher;

/// The longest key, in bytes of JSON. A command with such a key fits into a message.
pub const LONGEST_KEY: usize = 1536;

/// The length of a key as JSON, if each escape takes six bytes.
pub fn escaped_length(key: &str) -> usize {
    key.bytes().map(|byte| if byte < b' ' || byte == b'"' || byte == b'\\' { 6 } else { 1 }).sum()
}

/// An upper bound of the [`escaped_length`] of an allowed key, which is quicker to compute.
pub fn key_bytes(key: &str) -> usize {
    (6 * key.len()).min(LONGEST_KEY)
}

/// A change of the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// Set a register.
    Write {
        /// The register.
        key: String,
        /// The new value.
        value: i64,
    },
    /// Set a register if it has the expected value.
    Cas {
        /// The register.
        key: String,
        /// The expected value; `None` if the register must not exist.
        from: Option<i64>,
        /// The new value.
        to: i64,
    },
    /// Remove a register.
    Delete {
        /// The register.
        key: String,
    },
    /// Add an element to a set.
    Add {
        /// The set.
        key: String,
        /// The element.
        element: i64,
    },
    /// Add a number to a register, which counts as 0 if it was never written.
    Increment {
        /// The register.
        key: String,
        /// The number.
        delta: i64,
    },
}

impl Command {
    /// The register or set that it changes.
    pub fn key(&self) -> &str {
        match self {
            Command::Write { key, .. }
            | Command::Cas { key, .. }
            | Command::Delete { key }
            | Command::Add { key, .. }
            | Command::Increment { key, .. } => key,
        }
    }
}

/// A command and the request that it comes from.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The session and sequence, if the client gave them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<RequestId>,
    /// The command.
    pub command: Command,
}

/// Printed as the session, the sequence and the command: `1/3 Write { key: "x", value: 7 }`.
impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(RequestId { session, sequence }) = self.id {
            write!(f, "{session}/{sequence} ")?;
        }
        self.command.fmt(f)
    }
}

impl Proposal {
    /// Adds the whole proposal to a hash.
    pub fn hash(&self, hasher: Hasher) -> Hasher {
        let hasher = match self.id {
            None => hasher.number(0),
            Some(RequestId { session, sequence }) => hasher.number(1).number(session).number(sequence),
        };
        match &self.command {
            Command::Write { key, value } => hasher.text("write").text(key).maybe(Some(*value)),
            Command::Cas { key, from, to } => hasher.text("cas").text(key).maybe(*from).maybe(Some(*to)),
            Command::Delete { key } => hasher.text("delete").text(key),
            Command::Add { key, element } => hasher.text("add").text(key).maybe(Some(*element)),
            Command::Increment { key, delta } => hasher.text("increment").text(key).maybe(Some(*delta)),
        }
    }
}

/// A read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Query {
    /// The value of a register.
    Read {
        /// The register.
        key: String,
    },
    /// All elements of a set.
    ReadSet {
        /// The set.
        key: String,
    },
}

impl Query {
    /// The register or set that it reads.
    pub fn key(&self) -> &str {
        match self {
            Query::Read { key } | Query::ReadSet { key } => key,
        }
    }
}

/// What a client asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ask {
    /// A change.
    Command(Command),
    /// A read.
    Query(Query),
}

/// A request, parsed from a body such as `{"type":"write","key":"x","value":3}`.
///
/// `session` and `sequence` come together or not at all. Unknown fields are ignored, because the body also
/// has fields of the transport.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Map<String, Value>")]
pub struct Request {
    /// The session and sequence, if the client gave them.
    pub id: Option<RequestId>,
    /// What the client asks for.
    pub ask: Ask,
}

impl Request {
    /// The register or set that it is about.
    pub fn key(&self) -> &str {
        match &self.ask {
            Ask::Command(command) => command.key(),
            Ask::Query(query) => query.key(),
        }
    }
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
enum Operation {
    Read {
        #[serde(deserialize_with = "key")]
        key: String,
    },
    Write {
        #[serde(deserialize_with = "key")]
        key: String,
        value: i64,
    },
    Cas {
        #[serde(deserialize_with = "key")]
        key: String,
        // A missing `from` is an error; only an explicit null means "never written".
        #[serde(deserialize_with = "Option::deserialize")]
        from: Option<i64>,
        to: i64,
    },
    Delete {
        #[serde(deserialize_with = "key")]
        key: String,
    },
    /// With `element` it adds to a set, with `delta` to a counter.
    Add {
        #[serde(deserialize_with = "key")]
        key: String,
        element: Option<i64>,
        delta: Option<i64>,
    },
    ReadSet {
        #[serde(deserialize_with = "key")]
        key: String,
    },
}

/// Reads a key. A number is accepted as its digits.
pub fn key<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "a key: text, or an integer")]
    enum Key {
        Text(String),
        Number(i64),
    }
    let key = match Key::deserialize(deserializer)? {
        Key::Text(text) => text,
        Key::Number(number) => number.to_string(),
    };
    let length = escaped_length(&key);
    if length > LONGEST_KEY {
        return Err(D::Error::custom(format!(
            "a key of {length} bytes; the longest allowed has {LONGEST_KEY}"
        )));
    }
    Ok(key)
}

impl TryFrom<Map<String, Value>> for Request {
    type Error = String;

    fn try_from(body: Map<String, Value>) -> Result<Request, String> {
        let id = RequestId::of(&body).map_err(|error| error.to_string())?;
        let operation = Operation::deserialize(Value::Object(body)).map_err(|error| error.to_string())?;
        let ask = match operation {
            Operation::Read { key } => Ask::Query(Query::Read { key }),
            Operation::ReadSet { key } => Ask::Query(Query::ReadSet { key }),
            Operation::Write { key, value } => Ask::Command(Command::Write { key, value }),
            Operation::Cas { key, from, to } => Ask::Command(Command::Cas { key, from, to }),
            Operation::Delete { key } => Ask::Command(Command::Delete { key }),
            Operation::Add { key, element: Some(element), delta: None } => {
                Ask::Command(Command::Add { key, element })
            }
            Operation::Add { key, element: None, delta: Some(delta) } => {
                Ask::Command(Command::Increment { key, delta })
            }
            Operation::Add { .. } => return Err("`add` takes an `element` or a `delta`".to_owned()),
        };
        Ok(Request { id, ask })
    }
}

/// The answer to a request that succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Reply {
    /// The reply to `read`.
    ReadOk {
        /// The value; `None` if the register was never written.
        value: Option<i64>,
    },
    /// The reply to `write`.
    WriteOk,
    /// The reply to `cas`, if the register had the expected value.
    CasOk,
    /// The reply to `delete`, also if the register did not exist.
    DeleteOk,
    /// The reply to `add`.
    AddOk,
    /// The reply to `read_set`.
    ReadSetOk {
        /// The elements, in ascending order.
        value: Vec<i64>,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Request, String> {
        serde_json::from_str(text).map_err(|error| error.to_string())
    }

    #[test]
    fn bodies_are_read_as_maelstrom_writes_them() {
        let read = parse(r#"{"type":"read","key":5,"msg_id":9}"#).unwrap();
        assert_eq!(read, Request { id: None, ask: Ask::Query(Query::Read { key: "5".into() }) });
        let cas = parse(
            r#"{"type":"cas","key":"x","from":null,"to":3,"session":4,"sequence":18446744073709551615}"#,
        )
        .unwrap();
        assert_eq!(cas.id, Some(RequestId { session: 4, sequence: u64::MAX }));
        assert_eq!(cas.ask, Ask::Command(Command::Cas { key: "x".into(), from: None, to: 3 }));
        let add = parse(r#"{"type":"add","key":"s","element":-1}"#).unwrap();
        assert_eq!(add.ask, Ask::Command(Command::Add { key: "s".into(), element: -1 }));
        let increment = parse(r#"{"type":"add","key":"c","delta":3}"#).unwrap();
        assert_eq!(increment.ask, Ask::Command(Command::Increment { key: "c".into(), delta: 3 }));
        assert!(parse(r#"{"type":"add","key":"c"}"#).is_err());
        assert!(parse(r#"{"type":"read_set","key":"s"}"#).is_ok());
        assert!(parse(r#"{"type":"write","key":"s","value":1}"#).is_ok());
    }

    #[test]
    fn replies_are_written_as_maelstrom_reads_them() {
        let text = |reply: Reply| serde_json::to_string(&reply).unwrap();
        assert_eq!(text(Reply::ReadOk { value: None }), r#"{"type":"read_ok","value":null}"#);
        assert_eq!(text(Reply::WriteOk), r#"{"type":"write_ok"}"#);
        assert_eq!(text(Reply::CasOk), r#"{"type":"cas_ok"}"#);
        assert_eq!(text(Reply::AddOk), r#"{"type":"add_ok"}"#);
        assert_eq!(text(Reply::ReadSetOk { value: vec![1, 2] }), r#"{"type":"read_set_ok","value":[1,2]}"#);
    }

    #[test]
    fn a_body_that_makes_no_sense_is_refused_with_the_reason() {
        let error = |text: &str| parse(text).unwrap_err();
        assert!(error(r#"{"type":"write","key":"x"}"#).contains("missing field `value`"));
        assert!(error(r#"{"type":"cas","key":"x","to":3}"#).contains("missing field `from`"));
        assert!(error(r#"{"type":"fly","key":"x"}"#).contains("unknown variant `fly`"));
        assert!(error(r#"{"type":"read","key":[1]}"#).contains("a key: text, or an integer"));
        assert!(error(r#"{"type":"read","key":"x","session":1}"#).contains("without `sequence`"));
        assert!(error(r#"{"type":"read","key":"x","session":-1,"sequence":1}"#).contains("-1"));
        let long = format!(r#"{{"type":"read","key":"{}"}}"#, "k".repeat(LONGEST_KEY + 1));
        assert!(error(&long).contains("longest allowed"));
    }
}
