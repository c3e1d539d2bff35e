//! The rows of the tables of a [`Machine`](super::Machine).

use serde::{Deserialize, Serialize};

use super::{Answer, Digest, Hasher, Row};

/// A register: its key and its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Register(#[serde(deserialize_with = "super::key")] pub String, pub i64);

impl Row for Register {
    type Key = str;

    fn key(&self) -> &str {
        &self.0
    }

    /// A number takes at most twenty.
    fn bytes(&self) -> usize {
        26 + super::key_bytes(&self.0)
    }

    fn digest(&self) -> Digest {
        Hasher::new("register").text(&self.0).maybe(Some(self.1)).finish()
    }
}

/// The last request of a session: the session, the sequence of the request, and its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRequest(pub u64, pub u64, pub Answer);

impl Row for LastRequest {
    type Key = u64;

    fn key(&self) -> &u64 {
        &self.0
    }

    fn bytes(&self) -> usize {
        80
    }

    fn digest(&self) -> Digest {
        let LastRequest(session, sequence, answer) = *self;
        let hasher = Hasher::new("session").number(session).number(sequence);
        match answer {
            Answer::Written => hasher.text("written"),
            Answer::Swapped => hasher.text("swapped"),
            Answer::Mismatch(found) => hasher.text("mismatch").maybe(found),
            Answer::Deleted => hasher.text("deleted"),
            Answer::Added => hasher.text("added"),
        }
        .finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_rows_are_within_their_bounds() {
        let register = Register("\u{1}".repeat(9), i64::MIN);
        assert!(serde_json::to_string(&register).unwrap().len() < register.bytes());
        let request = LastRequest(u64::MAX, u64::MAX, Answer::Mismatch(Some(i64::MIN)));
        assert!(serde_json::to_string(&request).unwrap().len() < request.bytes());
    }
}
