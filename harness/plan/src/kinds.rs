//! Which kinds of fault a plan asks for, and which fit a system.

use std::str::FromStr;

use rashomon_core::{FaultKind, Seed};

use crate::support::Cluster;
use crate::{DEFAULT_KINDS, System, Timetable, registry};

/// The default faults that only programs have.
pub(crate) const PROGRAM_KINDS: [FaultKind; 3] = [FaultKind::Stop, FaultKind::Reset, FaultKind::Stall];

/// The default kinds of fault that this cluster and its world support, and that fit into the time limit.
/// Faults of connections are included only if `has_rounds`, since trying them at many messages takes long.
pub(super) fn default_kinds(cluster: Cluster<'_>, timetable: &Timetable, has_rounds: bool) -> Vec<FaultKind> {
    let kinds = DEFAULT_KINDS.iter().chain(&cluster.system.extra_faults).copied();
    let (rounds, others): (Vec<_>, Vec<_>) =
        kinds.filter(|kind| cluster.is_possible(*kind)).partition(|kind| kind.is_connection());
    let mut kinds = timetable.fitting(others);
    if has_rounds {
        kinds.extend(rounds);
    }
    kinds
}

/// The kinds of fault in a list such as `all,wipe,-clock`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KindList {
    /// Every kind, in order.
    pub kinds: Vec<FaultKind>,
    /// The kinds that come only from `all` or `default`. A plan leaves these out if they are not possible.
    /// For any other kind, that is an error.
    pub implied: Vec<FaultKind>,
    /// The kinds that must not be injected, not even to prepare another fault.
    pub excluded: Vec<FaultKind>,
    /// Whether the list contains `all`.
    pub has_all: bool,
}

/// Why a list of faults cannot be parsed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KindListError {
    /// A name is unknown. The message suggests the nearest one.
    #[error("{0}")]
    Unknown(String),
    /// The list contains `none` and a fault.
    #[error("`none` cannot be combined with other faults")]
    NoneWithOthers,
    /// The list removes every fault that it adds.
    #[error("no fault is left; remove faults from a longer list, as in `all,-clock`, or use `none`")]
    Empty,
}

impl KindList {
    /// The kinds that the list names, and does not only imply.
    pub(super) fn named(&self) -> Vec<FaultKind> {
        self.kinds.iter().copied().filter(|kind| !self.implied.contains(kind)).collect()
    }

    /// Turns this list into the pool from which each seed of a search chooses its faults. In a search, `all`
    /// also includes the operational faults that a search uses by default.
    pub(super) fn make_pool(&mut self) {
        for kind in FaultKind::builtin() {
            if self.kinds.contains(&kind) || self.excluded.contains(&kind) {
                continue;
            }
            if self.has_all && kind.spec().group.is_some() {
                self.kinds.push(kind);
                self.implied.push(kind);
            } else {
                self.excluded.push(kind);
            }
        }
    }

    /// Reduces this pool to its named kinds, and those that `seed` chooses.
    pub(super) fn draw(&mut self, seed: Seed, system: &System) {
        let drawn = crate::draw::draw_kinds(seed, system, self.kinds.clone());
        self.kinds.retain(|kind| drawn.contains(kind) || !self.implied.contains(kind));
        self.kinds.sort_unstable();
    }

    /// Removes the implied kinds that this cluster or its world does not support.
    pub(super) fn restrict(&mut self, cluster: Cluster<'_>) {
        self.kinds.retain(|kind| {
            // Few programs survive a wipe without an operator.
            let needs_operator = kind.wipes_disk() && cluster.system.kind.is_program();
            !self.implied.contains(kind) || cluster.is_possible(*kind) && !needs_operator
        });
    }
}

/// Parses a list like `partition,kill` for a system with these `custom` faults. `none` means no faults,
/// `default` the default ones, `packet` the faults of single messages, and `all` every kind that is not
/// operational. A name after `-` is removed, wherever it stands.
pub fn parse_kinds(text: &str, custom: &[FaultKind]) -> Result<KindList, KindListError> {
    let (removed, added): (Vec<&str>, Vec<&str>) =
        text.split(',').map(str::trim).partition(|name| name.starts_with('-'));
    let removed: Vec<&str> = removed.iter().map(|name| &name[1..]).collect();
    let mut list =
        KindList { excluded: parse_names(&removed, custom)?.kinds, ..parse_names(&added, custom)? };
    list.kinds.retain(|kind| !list.excluded.contains(kind));
    list.implied.retain(|kind| !list.excluded.contains(kind));
    if list.kinds.is_empty() && !removed.is_empty() { Err(KindListError::Empty) } else { Ok(list) }
}

fn parse_names(names: &[&str], custom: &[FaultKind]) -> Result<KindList, KindListError> {
    let mut implied = Vec::new();
    let mut kinds = Vec::new();
    for &name in names {
        match name {
            "none" => {}
            name if let Some(kind) = custom.iter().find(|kind| kind.name() == name) => kinds.push(*kind),
            "default" => implied.extend(DEFAULT_KINDS.into_iter().chain(PROGRAM_KINDS)),
            "all" => implied.extend(FaultKind::general().chain(custom.iter().copied())),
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
                let known = FaultKind::builtin_names().chain(custom.iter().map(FaultKind::name)).chain(words);
                KindListError::Unknown(registry::unknown("fault", name, known))
            })?),
        }
    }
    implied.retain(|kind| !kinds.contains(kind));
    kinds.extend(&implied);
    if names.contains(&"none") && !kinds.is_empty() {
        return Err(KindListError::NoneWithOthers);
    }
    kinds.sort_unstable();
    kinds.dedup();
    Ok(KindList { kinds, implied, excluded: Vec::new(), has_all: names.contains(&"all") })
}
