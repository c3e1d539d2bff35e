//! The name by which a fault selects one kind of message.

use std::fmt;
use std::str::FromStr;

use arrayvec::ArrayString;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::{MessagePoint, MessageRole, Point};
use crate::ParseError;

/// Maximum length of a name in bytes.
const MAX_BYTES: usize = 64;

/// The [name](MessagePoint::name) of a message. It is stored inline, so that a rule of the switch is `Copy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MessageName(ArrayString<MAX_BYTES>);

impl MessageName {
    /// The name as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The name in a point, if the point says nothing else.
    pub fn of(point: &Point) -> Option<MessageName> {
        let name: MessageName = point.message()?.name.parse().ok()?;
        (name.point() == *point).then_some(name)
    }

    /// The point with which a script selects these messages.
    pub fn point(self) -> Point {
        Point::Message(MessagePoint {
            from: None,
            to: None,
            port: None,
            name: self.to_string(),
            role: MessageRole::Request,
            during: None,
            skip: 0,
        })
    }
}

impl FromStr for MessageName {
    type Err = ParseError;

    fn from_str(name: &str) -> Result<MessageName, ParseError> {
        let too_long = |_| ParseError(format!("the message name `{name}` is longer than {MAX_BYTES} bytes"));
        ArrayString::from(name).map(MessageName).map_err(too_long)
    }
}

impl fmt::Display for MessageName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Serialize for MessageName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for MessageName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<MessageName, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}
