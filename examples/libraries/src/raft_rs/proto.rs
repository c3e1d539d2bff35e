//! raft-rs encodes its values with protobuf, and Rashomon needs serde.

use std::fmt;

use base64::prelude::*;
use raft::prelude::Message;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

/// A protobuf value, which is a string of base64 in JSON.
#[derive(Clone, Debug)]
pub struct Proto<M>(pub M);

impl<M: protobuf::Message> Serialize for Proto<M> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let bytes = self.0.write_to_bytes().map_err(ser::Error::custom)?;
        serializer.serialize_str(&BASE64_STANDARD.encode(bytes))
    }
}

impl<'de, M: protobuf::Message> Deserialize<'de> for Proto<M> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = BASE64_STANDARD.decode(String::deserialize(deserializer)?).map_err(de::Error::custom)?;
        M::parse_from_bytes(&bytes).map(Proto).map_err(de::Error::custom)
    }
}

/// A message between nodes.
#[derive(Clone, Serialize, Deserialize)]
pub struct RaftMessage(pub Proto<Message>);

/// The diagram of a report labels each arrow with this name and these fields.
impl fmt::Debug for RaftMessage {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let Proto(message) = &self.0;
        f.debug_struct(&format!("{:?}", message.msg_type))
            .field("term", &message.term)
            .field("index", &message.index)
            .field("entries", &message.entries.len())
            .field("commit", &message.commit)
            .field("reject", &message.reject)
            .finish()
    }
}
