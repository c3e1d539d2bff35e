//! The kinds of fault, and their names.

use std::fmt;
use std::str::FromStr;
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Defines the enum together with its list, so that the list cannot miss a kind.
macro_rules! fault_kinds {
    ($($(#[$doc:meta])* $kind:ident,)*) => {
        /// A kind of fault. [`FaultKind::spec`] has its properties.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum FaultKind {
            $($(#[$doc])* $kind,)*
            /// A fault that a system file defines by commands.
            Custom(&'static str),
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
}

impl FaultKind {
    /// Every kind that is not custom.
    pub fn builtin() -> impl Iterator<Item = FaultKind> {
        BUILTIN.iter().copied()
    }

    /// The built-in kinds that `all` stands for: those that are not operational.
    pub fn general() -> impl Iterator<Item = FaultKind> {
        FaultKind::builtin().filter(|kind| !kind.is_operational())
    }

    /// The custom kind of this name. Each name is stored once, and stays in memory.
    pub fn custom(name: &str) -> FaultKind {
        static NAMES: Mutex<Vec<&'static str>> = Mutex::new(Vec::new());
        let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
        let position = names.iter().position(|known| *known == name).unwrap_or_else(|| {
            names.push(name.to_owned().leak());
            names.len() - 1
        });
        FaultKind::Custom(names[position])
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for FaultKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        FaultKind::builtin().find(|kind| kind.name() == text).ok_or_else(|| format!("unknown fault `{text}`"))
    }
}

impl Serialize for FaultKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// Any other name is custom. Whether the system has such a fault is checked with the plan.
impl<'de> Deserialize<'de> for FaultKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<FaultKind, D::Error> {
        let name = String::deserialize(deserializer)?;
        Ok(name.parse().unwrap_or_else(|_| FaultKind::custom(&name)))
    }
}
