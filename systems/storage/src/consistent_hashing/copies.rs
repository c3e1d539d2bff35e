//! The copies that a node stores, and digests of them for anti-entropy.

use rashomon_core::SmallMap;
use rashomon_kit::SharedMap;
use rashomon_kit::kv::{Digest, Hasher};
use serde::{Deserialize, Serialize};

use super::object::Object;
use super::ring::KeyRange;

/// The copies of a node. Its clones share them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copies {
    pub(super) objects: SharedMap<String, Object>,
    /// Only `dynamo` has summaries.
    pub(super) summaries: SmallMap<KeyRange, Summary>,
}

/// What a node has of one range of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Summary {
    /// The digest of the versions of each key.
    pub(super) keys: SharedMap<String, Digest>,
    /// The sum of these digests.
    pub(super) digest: Digest,
}

impl Copies {
    /// Replaces or deletes the copy of a key. `range` is that of the key, if the node has summaries.
    pub(super) fn set(&mut self, key: &str, object: Option<Object>, range: Option<KeyRange>) {
        if let Some(range) = range {
            self.summaries.entry(range).or_default().set(key, object.as_ref());
        }
        match object {
            Some(object) => self.objects.insert(key.to_owned(), object),
            None => drop(self.objects.remove(key)),
        }
    }
}

impl Summary {
    fn set(&mut self, key: &str, object: Option<&Object>) {
        let old = self.keys.get(key).copied().unwrap_or_default();
        let new = object.map(|object| digest(key, object));
        self.digest.0 = self.digest.0.wrapping_sub(old.0).wrapping_add(new.unwrap_or_default().0);
        match new {
            Some(new) => self.keys.insert(key.to_owned(), new),
            None => drop(self.keys.remove(key)),
        }
    }
}

/// Copies with the same versions have the same content, so the digest leaves that out.
fn digest(key: &str, Object { version, seen, .. }: &Object) -> Digest {
    let hasher = Hasher::new("copy").text(key).number(version.number).number(version.tie_breaker.into());
    let hasher = hasher.maybe(version.value);
    seen.iter().fold(hasher, |hasher, (node, number)| hasher.number(node.0.into()).number(*number)).finish()
}
