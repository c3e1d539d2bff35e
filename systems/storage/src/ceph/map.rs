//! The cluster map, and the intervals that follow from its history.

use std::collections::BTreeMap;

use rashomon_core::{NodeId, Seed};
use rashomon_kit::{SharedList, few_entries, names};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::config::Config;
use super::crush;
use super::protocol::{Body, Cx, Epoch, Message, Record};

/// Maximum number of OSDs, since an [`Increment`] stores the number of an OSD in five bits.
pub(super) const MAX_OSDS: u16 = 32;
/// Number of low bits of an *incarnation* that count the starts of an OSD. The higher bits are a random id of
/// its disk. Together they identify one process of the OSD.
pub(super) const START_BITS: u32 = 22;
/// Maximum number of increments in a message.
const PAGE: usize = 256;

/// The change from one epoch to the next. A set of OSDs has a bit for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Increment {
    /// An OSD has started, and is marked up and in.
    Boot {
        osd: usize,
        incarnation: u64,
    },
    Down(u64),
    Out(u64),
    /// Sets the `up_thru` of these OSDs: they were alive up to this epoch.
    Alive(u64),
}

impl Increment {
    /// Encodes the increment as one integer, because the monitors store it in a register of Paxos.
    pub(super) fn encode(self) -> i64 {
        (match self {
            Increment::Boot { osd, incarnation } => incarnation << 7 | (osd as u64) << 2,
            Increment::Down(osds) => osds << 2 | 1,
            Increment::Out(osds) => osds << 2 | 2,
            Increment::Alive(osds) => osds << 2 | 3,
        }) as i64
    }

    pub(super) fn decode(value: i64) -> Increment {
        let rest = value as u64 >> 2;
        match value & 3 {
            0 => Increment::Boot { osd: rest as usize % usize::from(MAX_OSDS), incarnation: rest >> 5 },
            1 => Increment::Down(rest),
            2 => Increment::Out(rest),
            _ => Increment::Alive(rest),
        }
    }
}

/// An OSD in the map.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct OsdState {
    pub(super) is_up: bool,
    pub(super) is_out: bool,
    pub(super) incarnation: u64,
    /// When it last booted or went down.
    pub(super) since: Epoch,
    /// When it first booted with its present disk.
    pub(super) disk_since: Epoch,
    pub(super) up_thru: Epoch,
}

/// A sequence of epochs in which a group keeps its acting set, and none of those OSDs restarts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Interval {
    pub(super) first: Epoch,
    /// The acting set, with the primary first.
    pub(super) acting: Vec<NodeId>,
    /// Whether the interval may accept writes: it has `min-size` OSDs, and the primary's `up_thru` has
    /// reached its first epoch.
    pub(super) may_write: bool,
}

/// The map of one epoch, as a node stores it. After a restart, the node needs only the later increments.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FullMap {
    increments: SharedList<i64>,
    osds: Vec<OsdState>,
    current: Vec<Interval>,
    past: Vec<SharedList<Interval>>,
}

#[derive(Debug)]
pub(super) struct ClusterMap {
    pub(super) config: Config,
    increments: SharedList<i64>,
    /// The epoch that the node has stored.
    stored: Epoch,
    pub(super) osds: Vec<OsdState>,
    /// What CRUSH selects for each group, by which OSDs are in. The same sets come again and again.
    placements: BTreeMap<Vec<bool>, Vec<Vec<usize>>>,
    /// The current interval of each group, and the earlier ones that may have written.
    pub(super) current: Vec<Interval>,
    pub(super) past: Vec<SharedList<Interval>>,
}

impl ClusterMap {
    /// Epoch 0, in which all OSDs are down and in.
    pub(super) fn new(config: Config) -> ClusterMap {
        ClusterMap {
            increments: SharedList::default(),
            stored: 0,
            osds: vec![OsdState::default(); config.osds.len()],
            placements: BTreeMap::new(),
            current: vec![Interval::default(); config.groups],
            past: vec![SharedList::default(); config.groups],
            config,
        }
    }

    /// The last map in the records of a node, or else epoch 0.
    pub(super) fn restore(config: Config, records: &[Record]) -> ClusterMap {
        let first = ClusterMap::new(config);
        let Some(Record::Map(map)) = records.iter().rfind(|record| matches!(record, Record::Map(_))) else {
            return first;
        };
        let FullMap { increments, osds, current, past } = (**map).clone();
        ClusterMap { stored: increments.len(), increments, osds, current, past, ..first }
    }

    /// The record that stores this map.
    pub(super) fn record(&mut self) -> Record {
        self.stored = self.epoch();
        Record::Map(Box::new(FullMap {
            increments: self.increments.clone(),
            osds: self.osds.clone(),
            current: self.current.clone(),
            past: self.past.clone(),
        }))
    }

    /// The record that stores this map, if the stored one is many epochs behind.
    pub(super) fn record_if_due(&mut self, cx: &Cx<'_>) -> Option<Record> {
        (self.epoch() - self.stored >= cx.limit(PAGE, 32)).then(|| self.record())
    }

    pub(super) fn epoch(&self) -> Epoch {
        self.increments.len()
    }

    pub(super) fn group_of(&self, key: &str) -> usize {
        (Seed(0).split(key).0 % self.config.groups as u64) as usize
    }

    pub(super) fn number_of(&self, node: NodeId) -> Option<usize> {
        self.config.osds.iter().position(|osd| *osd == node)
    }

    /// The state of an OSD. A node that is not an OSD counts as down.
    pub(super) fn osd(&self, node: NodeId) -> OsdState {
        self.number_of(node).map_or_default(|osd| self.osds[osd])
    }

    pub(super) fn apply(&mut self, increment: i64) {
        self.increments.push(increment);
        let epoch = self.epoch();
        for (number, state) in self.osds.iter_mut().enumerate() {
            match Increment::decode(increment) {
                Increment::Boot { osd, incarnation } if osd == number => {
                    if incarnation >> START_BITS != state.incarnation >> START_BITS {
                        state.disk_since = epoch;
                    }
                    *state = OsdState { is_up: true, is_out: false, incarnation, since: epoch, ..*state };
                }
                Increment::Down(osds) if osds >> number & 1 == 1 => {
                    (state.is_up, state.since) = (false, epoch);
                }
                Increment::Out(osds) if osds >> number & 1 == 1 => state.is_out = true,
                Increment::Alive(osds) if osds >> number & 1 == 1 => state.up_thru = epoch,
                _ => {}
            }
        }
        let Config { groups, size, min_size, osds: nodes, .. } = &self.config;
        let is_in: Vec<bool> = self.osds.iter().map(|osd| !osd.is_out).collect();
        let placement = (self.placements.entry(is_in)).or_insert_with_key(|is_in| {
            (0..*groups).map(|group| crush::select(group, *size, is_in)).collect()
        });
        for (group, current) in self.current.iter_mut().enumerate() {
            let up = || placement[group].iter().copied().filter(|osd| self.osds[*osd].is_up);
            let acting = || up().map(|osd| nodes[osd]);
            if !acting().eq(current.acting.iter().copied()) || up().any(|osd| self.osds[osd].since == epoch) {
                let ended = std::mem::replace(
                    current,
                    Interval { first: epoch, acting: acting().collect(), may_write: false },
                );
                if ended.may_write {
                    self.past[group].push(ended);
                }
            }
            current.may_write = current.acting.len() >= *min_size
                && up().next().is_some_and(|primary| self.osds[primary].up_thru >= current.first);
        }
    }

    /// Sends a node the changes after its epoch, if there are any.
    pub(super) fn share(&self, to: NodeId, after: Epoch, cx: &mut Cx<'_>) {
        if after < self.epoch() {
            cx.send(
                to,
                Message::Map {
                    after,
                    increments: self.increments.range(after..after + PAGE).copied().collect(),
                },
            );
        }
    }

    /// Applies what another node has shared. Returns whether any of it was new.
    pub(super) fn receive(
        &mut self,
        from: NodeId,
        after: Epoch,
        increments: &[i64],
        cx: &mut Cx<'_>,
    ) -> bool {
        let new =
            self.epoch().checked_sub(after).and_then(|known| increments.get(known..)).unwrap_or_default();
        for increment in new {
            self.apply(*increment);
        }
        if after > self.epoch() || !new.is_empty() && increments.len() == PAGE {
            cx.send(from, Message::GetMap(self.epoch()));
        }
        !new.is_empty()
    }

    /// Sends a message about the current interval of a group.
    pub(super) fn send(&self, to: NodeId, group: usize, body: Body, cx: &mut Cx<'_>) {
        cx.send(to, Message::Group { epoch: self.epoch(), group, interval: self.current[group].first, body });
    }

    /// The names of the OSDs whose state matches.
    pub(super) fn osds_with(&self, matches: impl Fn(&OsdState) -> bool) -> String {
        names(self.config.osds.iter().zip(&self.osds).filter(|(_, state)| matches(state)).map(|(osd, _)| osd))
    }

    pub(super) fn describe_acting_sets(&self) -> Value {
        let sets = self
            .current
            .iter()
            .map(|Interval { first, acting, .. }| format!("{acting:?} since epoch {first}"));
        few_entries(sets.enumerate())
    }

    pub(super) fn describe_increment(&self, increment: i64) -> String {
        let (set, change) = match Increment::decode(increment) {
            Increment::Boot { osd, .. } => (1 << osd, "up and in"),
            Increment::Down(osds) => (osds, "down"),
            Increment::Out(osds) => (osds, "out"),
            Increment::Alive(osds) => (osds, "alive (up_thru)"),
        };
        let osds = self.config.osds.iter().enumerate().filter(|(number, _)| set >> number & 1 == 1);
        format!("marked {} {change}", names(osds.map(|(_, osd)| osd)))
    }
}
