//! The kinds of network and disk that a plan can choose for real processes.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::ParseError;

/// How the nodes of a run are connected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum FabricKind {
    /// By the loopback network of this machine. It needs no privileges.
    #[default]
    Loopback,
    /// Each node and the clients have a network namespace and a TUN device.
    Tun,
}

impl FabricKind {
    /// Its name on the command line and in plans.
    pub fn name(self) -> &'static str {
        match self {
            FabricKind::Loopback => "loopback",
            FabricKind::Tun => "tun",
        }
    }
}

impl fmt::Display for FabricKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for FabricKind {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<FabricKind, ParseError> {
        let all = [FabricKind::Loopback, FabricKind::Tun];
        let known = all.into_iter().find(|kind| kind.name() == text);
        known.ok_or_else(|| ParseError(format!("`{text}` is no fabric; there are loopback and tun")))
    }
}

/// The file system of a program's data folder, if a fault needs one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum DiskKind {
    /// FUSE. A power failure does what it may do on ext4 or XFS.
    #[default]
    Default,
    /// FUSE. A power failure does what POSIX allows.
    Strict,
    /// The real ext4 on a loop device.
    Ext4,
}

impl fmt::Display for DiskKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DiskKind::Default => "default",
            DiskKind::Strict => "strict",
            DiskKind::Ext4 => "ext4",
        })
    }
}

impl FromStr for DiskKind {
    type Err = String;

    fn from_str(text: &str) -> Result<DiskKind, String> {
        let all = [DiskKind::Default, DiskKind::Strict, DiskKind::Ext4];
        let known = all.into_iter().find(|kind| kind.to_string() == text);
        known.ok_or_else(|| format!("unknown disk `{text}`; there are default, strict and ext4"))
    }
}

/// What a run of a program for Maelstrom prints on standard error while it runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shown {
    /// The standard error of the nodes.
    pub stderr: bool,
    /// Each message when a node sends it.
    pub sent: bool,
    /// Each message when a node receives it.
    pub received: bool,
}
