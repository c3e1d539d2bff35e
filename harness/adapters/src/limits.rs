//! The limits of the harness for a reply. A reply beyond them says nothing about the program.

use rashomon_core::Value;
use rashomon_core::client::{Attempt, ReasonKind};
use rashomon_core::json::{self, MAX_DEPTH};

/// Maximum reply size in bytes.
pub(crate) const MAX_REPLY: usize = 4 * 1024 * 1024;
/// Maximum nesting depth of the lists of Redis.
pub(crate) const MAX_REDIS_DEPTH: usize = 16;

/// A limit that a reply exceeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplyLimit {
    /// The reply has too many bytes.
    #[error("the reply is longer than {} MiB, which is Rashomon's limit", MAX_REPLY >> 20)]
    Size,
    /// Its JSON is nested too deeply.
    #[error("the reply has more than {MAX_DEPTH} levels of JSON, which is Rashomon's limit")]
    JsonDepth,
    /// Its lists are nested too deeply.
    #[error("the reply has more than {MAX_REDIS_DEPTH} levels of lists, which is Rashomon's limit")]
    RedisDepth,
}

impl ReplyLimit {
    /// The limit that keeps correct JSON from being parsed. `None` for a text that is not JSON.
    pub fn of_json(text: &[u8]) -> Option<ReplyLimit> {
        json::parse(text).err().filter(serde_json::Error::is_data)?;
        // A damaged string is an error about data too. `serde_json` has no category for the depth.
        let error = serde_json::from_slice::<Value>(text).err()?;
        error.to_string().starts_with("recursion limit exceeded").then_some(ReplyLimit::JsonDepth)
    }
}

impl From<ReplyLimit> for Attempt {
    fn from(limit: ReplyLimit) -> Attempt {
        Attempt::Indeterminate(limit.to_string()).classified(ReasonKind::BeyondLimit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_correct_json_can_be_too_deep() {
        let limit = |opened: usize, closed: usize| {
            ReplyLimit::of_json(("[".repeat(opened) + &"]".repeat(closed)).as_bytes())
        };
        assert_eq!(limit(MAX_DEPTH, MAX_DEPTH), None);
        assert_eq!(limit(MAX_DEPTH + 1, MAX_DEPTH + 1), Some(ReplyLimit::JsonDepth));
        assert_eq!(limit(1_000_000, 1_000_000), Some(ReplyLimit::JsonDepth));
        assert_eq!(limit(1000, 999), None);
        assert_eq!(ReplyLimit::of_json(br#""\ud83d""#), None);
    }
}
