//! Which kinds of fault a plan asks for, and which fit a system.

use std::str::FromStr;

use rashomon_core::{FaultKind, SystemInfo};

use super::{Capabilities, DEFAULT_KINDS, programs};
use crate::registry;

/// The default faults that this cluster and its world support.
pub(super) fn default_kinds(system: &SystemInfo, nodes: u16, world: &Capabilities) -> Vec<FaultKind> {
    let kinds = DEFAULT_KINDS.iter().chain(system.extra_faults).copied();
    kinds.filter(|kind| is_possible(*kind, system, nodes, world)).collect()
}

/// Whether this cluster and its world support a kind of fault, and it makes sense.
pub(crate) fn is_possible(kind: FaultKind, system: &SystemInfo, nodes: u16, world: &Capabilities) -> bool {
    makes_sense(kind, system, nodes)
        && world.supports(kind, false).is_ok()
        && programs::supports(kind, system).is_ok()
}

/// Whether a kind of fault can reveal anything about a system with this many nodes.
pub(crate) fn makes_sense(kind: FaultKind, system: &SystemInfo, nodes: u16) -> bool {
    match kind {
        FaultKind::Isolate | FaultKind::Pause | FaultKind::Clock => true,
        FaultKind::Wipe => system.roles.iter().any(|role| role.survives_wipes > 0),
        FaultKind::Membership => system.membership && nodes > 2,
        FaultKind::Kill
        | FaultKind::PowerOff
        | FaultKind::Restart
        | FaultKind::SlowDisk
        | FaultKind::FullDisk => system.durable,
        FaultKind::Partition
        | FaultKind::Delay
        | FaultKind::Jitter
        | FaultKind::Loss
        | FaultKind::Duplicate
        | FaultKind::Reorder
        | FaultKind::Corrupt
        | FaultKind::Bandwidth
        | FaultKind::SlowNode => nodes > 1,
        FaultKind::Stop
        | FaultKind::RollingRestart
        | FaultKind::RollingUpgrade
        | FaultKind::BitFlip
        | FaultKind::Truncate
        | FaultKind::FsyncError
        | FaultKind::Custom(_) => programs::supports(kind, system).is_ok(),
    }
}

/// Parses a list like `partition,kill`. `none` means no faults, `default` the default ones, `packet` all faults of
/// single messages, and `all` every kind.
pub fn parse_kinds(text: &str) -> Result<Vec<FaultKind>, String> {
    parse_kinds_with(text, &[])
}

/// The same for a system with these custom faults.
pub fn parse_kinds_with(text: &str, custom: &[FaultKind]) -> Result<Vec<FaultKind>, String> {
    let mut kinds = Vec::new();
    for name in text.split(',').map(str::trim) {
        match name {
            "none" => {}
            name if let Some(kind) = custom.iter().find(|kind| kind.name() == name) => kinds.push(*kind),
            "default" => kinds.extend(DEFAULT_KINDS),
            "all" => {
                kinds.extend(FaultKind::ALL.iter().map(|(kind, ..)| *kind).chain(custom.iter().copied()));
            }
            "packet" => kinds.extend([
                FaultKind::Delay,
                FaultKind::Jitter,
                FaultKind::Loss,
                FaultKind::Duplicate,
                FaultKind::Reorder,
                FaultKind::Corrupt,
            ]),
            name => kinds.push(FaultKind::from_str(name).map_err(|_| {
                let words = ["none", "default", "packet", "all"];
                let known = FaultKind::builtin()
                    .map(|(_, name, _)| name)
                    .chain(custom.iter().map(|kind| kind.name()))
                    .chain(words);
                registry::unknown("fault", name, known)
            })?),
        }
    }
    if text.split(',').any(|name| name.trim() == "none") && !kinds.is_empty() {
        return Err("`none` goes with no other fault".to_owned());
    }
    kinds.sort_unstable();
    kinds.dedup();
    Ok(kinds)
}
