//! The kinds of fault, and their names.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::ParseError;

/// Defines the enum together with its list, so that the list cannot miss a kind.
macro_rules! fault_kinds {
    ($($(#[$doc:meta])* $kind:ident,)*) => {
        /// A kind of fault. [`FaultKind::spec`] has its properties.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum FaultKind {
            $($(#[$doc])* $kind,)*
            /// A fault that a system file defines by commands.
            Custom(FaultName),
        }

        const BUILTIN: &[FaultKind] = &[$(FaultKind::$kind),*];
    };
}

fault_kinds! {
    /// Some links between nodes carry nothing. Clients still reach every node.
    Partition,
    /// Some nodes are cut off from the other nodes and from clients.
    Isolate,
    /// Messages take longer.
    Delay,
    /// Messages take longer by amounts that vary.
    Jitter,
    /// Some messages are dropped.
    Loss,
    /// Some messages arrive twice.
    Duplicate,
    /// Some messages are overtaken by later ones.
    Reorder,
    /// Some messages arrive damaged.
    Corrupt,
    /// Links have limited bandwidth.
    Bandwidth,
    /// A process is killed, and stays down until healed.
    Kill,
    /// The power fails: like a kill, and unsynced data is lost or torn.
    PowerOff,
    /// A process is suspended, and later resumes with its state intact.
    Pause,
    /// A process is killed and started again at once.
    Restart,
    /// A disk takes long to sync.
    SlowDisk,
    /// A disk has no space left.
    FullDisk,
    /// A clock is wrong.
    Clock,
    /// Nodes leave the cluster and come back.
    Membership,
    /// A node is a straggler: it stays up, but its work and its messages take longer.
    SlowNode,
    /// A process is killed, and comes back with an empty disk.
    Wipe,
    /// A program is asked to stop, and killed if it does not. It stays down until healed.
    Stop,
    /// Programs restart one at a time, each after the previous program is ready.
    RollingRestart,
    /// A rolling restart into another variant of the system file.
    RollingUpgrade,
    /// A program is killed, and comes back with flipped bits in a data file.
    BitFlip,
    /// A program is killed, and restarts with a truncated data file.
    Truncate,
    /// The syncs of a program fail.
    FsyncError,
    /// One process of a program is killed, as by the OOM killer.
    KillChild,
    /// Both ends of one TCP connection get a reset instead of a message.
    Reset,
    /// The data of one TCP connection is held back until the fault is healed. Other connections keep working.
    Stall,
    /// One TCP connection drops all packets from now on, and neither end is notified. New connections work.
    Blackhole,
    /// Single threads of a program are held before system calls, while its other threads go on.
    Preempt,
}

impl FaultKind {
    /// Every kind that is not custom.
    pub fn builtin() -> impl Iterator<Item = FaultKind> {
        BUILTIN.iter().copied()
    }

    /// The names of the built-in kinds.
    pub fn builtin_names<'a>() -> impl Iterator<Item = &'a str> {
        BUILTIN.iter().map(FaultKind::name)
    }

    /// The kinds that `--nemesis all` selects: all built-in kinds except the
    /// [operational](Self::is_operational) kinds.
    pub fn general() -> impl Iterator<Item = FaultKind> {
        FaultKind::builtin().filter(|kind| !kind.is_operational())
    }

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
