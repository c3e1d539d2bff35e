//! Parses and prints the names of faults.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::FaultKind;
use crate::ParseError;

impl FaultKind {
    /// The custom kind of this name. Fails if the name is too long.
    pub fn custom(name: &str) -> Result<FaultKind, ParseError> {
        name.parse().map(FaultKind::Custom)
    }
}

/// The name of a custom fault. It is stored inline, so that [`FaultKind`] is `Copy`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FaultName {
    bytes: [u8; FaultName::MAX_BYTES],
    length: u8,
}

impl FaultName {
    const MAX_BYTES: usize = 40;

    /// The name as a string.
    pub fn as_str(&self) -> &str {
        str::from_utf8(&self.bytes[..self.length.into()]).expect("the bytes were copied from a string")
    }
}

impl FromStr for FaultName {
    type Err = ParseError;

    fn from_str(name: &str) -> Result<FaultName, ParseError> {
        let mut bytes = [0; FaultName::MAX_BYTES];
        if name.len() > bytes.len() {
            return Err(ParseError(format!("the fault name `{name}` is longer than {} bytes", bytes.len())));
        }
        bytes[..name.len()].copy_from_slice(name.as_bytes());
        Ok(FaultName { bytes, length: name.len() as u8 })
    }
}

impl fmt::Debug for FaultName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)
    }
}

impl Serialize for FaultName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for FaultName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<FaultName, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for FaultKind {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        FaultKind::builtin()
            .find(|kind| kind.name() == text)
            .ok_or_else(|| ParseError(format!("unknown fault `{text}`")))
    }
}

impl Serialize for FaultKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// A name that is not built in is parsed as a custom fault. The validation of the plan checks later that the
/// system defines this fault.
impl<'de> Deserialize<'de> for FaultKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<FaultKind, D::Error> {
        let name = FaultName::deserialize(deserializer)?;
        Ok(name.as_str().parse().unwrap_or(FaultKind::Custom(name)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn custom_names_are_kept_whole_or_refused() {
        let read = |name: &str| serde_json::from_value::<FaultKind>(name.into());
        let longest = "é".repeat(FaultName::MAX_BYTES / 2);
        assert_eq!(read(&longest).unwrap().name(), longest);
        assert!(read(&format!("{longest}x")).is_err());
        assert!(["a", "ab", "b"].map(|name| read(name).unwrap()).is_sorted());
    }
}
