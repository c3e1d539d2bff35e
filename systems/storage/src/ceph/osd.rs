//! An OSD: it follows the map, and is the primary or a replica of some placement groups.

use rand::RngExt;
use rashomon_core::{Node, NodeId};
use rashomon_kit::{Journal, few};
use serde_json::{Value, json};
use tracing::{info, warn};

use super::config::{Config, TICK};
use super::map::{ClusterMap, Interval, START_BITS};
use super::peering::Peering;
use super::primary::Primary;
use super::protocol::{Body, CephProtocol, Change, Cx, Epoch, Message, Probe, Record, Timer};
use super::store::{Replica, Store, batch};

/// Maximum number of groups in the description of an OSD.
const MAX_DESCRIBED: usize = 8;

/// The part that an OSD plays in the current interval of a group.
#[derive(Debug)]
enum Role {
    Replica(Following),
    Peering(Peering),
    Primary(Primary),
}

/// An OSD that follows a primary.
#[derive(Debug, Default)]
struct Following {
    /// The number of changes that it has stored in this interval.
    count: usize,
    /// The epoch in which the primary began to pull this copy, and all the changes that it needs.
    pulled: Option<(Epoch, Vec<Change>)>,
}

/// One placement group on one OSD, while it handles an input.
pub(super) struct Group<'a> {
    pub(super) id: usize,
    pub(super) map: &'a ClusterMap,
    pub(super) interval: &'a Interval,
    store: &'a mut Journal<Store>,
    /// The number of ticks after which every lease that this OSD knows of has expired.
    pub(super) lease_bound: &'a mut u32,
}

/// Converts a lease bound from another OSD into local ticks. Adds one tick, because the first may come
/// immediately.
pub(super) fn received_bound(ticks: u32) -> u32 {
    ticks + u32::from(ticks > 0)
}

impl Group<'_> {
    pub(super) fn replica(&self) -> &Replica {
        self.store.replica(self.id)
    }

    pub(super) fn send(&self, to: NodeId, body: Body, cx: &mut Cx<'_>) {
        self.map.send(to, self.id, body, cx);
    }

    /// Applies and persists changes, all or none.
    pub(super) fn change(&mut self, changes: Vec<Change>, cx: &mut Cx<'_>) {
        let probe = match changes.first() {
            None => return,
            Some(Change::RollBack(to)) => {
                warn!("rolling back the divergent entries of group {} after position {to}", self.id);
                Some(Probe::RollBack { group: self.id, to: *to })
            }
            Some(Change::Reset(_)) => {
                info!("emptying the copy of group {} for a backfill", self.id);
                Some(Probe::Backfill { group: self.id })
            }
            Some(_) => None,
        };
        self.store.append(Record::Changes(self.id, changes), cx);
        if let Some(probe) = probe {
            cx.probe(probe);
        }
    }

    /// Does what the primary asks, and returns the answer.
    fn follow(&mut self, following: &mut Following, body: Body, cx: &mut Cx<'_>) -> Option<Body> {
        let Following { count, pulled } = following;
        Some(match body {
            Body::Query => Body::Notify { info: self.replica().info(), lease_bound: *self.lease_bound },
            Body::Pull { since, info, offset } => {
                // Only this primary can change the copy, so every part comes from the same list.
                pulled.take_if(|(other, _)| *other != since);
                let (_, all) = pulled.get_or_insert_with(|| {
                    let (mut all, backfill) = self.replica().recovery(&info, cx);
                    all.extend(backfill);
                    (since, all)
                });
                let changes = batch(all.get(offset..)?, cx);
                Body::Push { since, offset, is_last: offset + changes.len() == all.len(), changes }
            }
            Body::Replicate { offset, mut changes, lease_bound } => {
                changes.drain(..count.checked_sub(offset)?.min(changes.len()));
                if *count == 0 {
                    *self.lease_bound = received_bound(lease_bound);
                    cx.probe(Probe::Bound {
                        group: self.id,
                        interval: self.interval.first,
                        left: TICK * lease_bound,
                    });
                }
                *count += changes.len();
                self.change(changes, cx);
                Body::Stored { count: *count, progress: self.replica().progress }
            }
            Body::Lease(number) => {
                *self.lease_bound = self.map.config.lease_ticks;
                Body::Granted(number)
            }
            Body::Op { .. }
            | Body::Notify { .. }
            | Body::Push { .. }
            | Body::Stored { .. }
            | Body::Granted(_) => return None,
        })
    }
}

#[derive(Debug)]
pub(super) struct Osd {
    me: NodeId,
    map: ClusterMap,
    store: Journal<Store>,
    roles: Vec<Role>,
    lease_bounds: Vec<u32>,
    /// Messages from nodes with a newer map. They wait until this OSD has that map too.
    early: Vec<(NodeId, Message)>,
}

impl Osd {
    pub(super) fn boot(me: NodeId, config: Config, records: Vec<Record>) -> Osd {
        Osd {
            me,
            roles: (0..config.groups).map(|_| Role::Replica(Following::default())).collect(),
            // The last process may have granted a lease just before it ended.
            lease_bounds: vec![config.lease_ticks; config.groups],
            map: ClusterMap::restore(config, &records),
            store: Journal::restore(records),
            early: Vec::new(),
        }
    }

    /// Whether the map lists the current process of this OSD as up. The OSD acts only then, so a restart
    /// always begins a new interval.
    fn is_up(&self) -> bool {
        let state = self.map.osd(self.me);
        state.is_up && Some(state.incarnation) == self.store.incarnation
    }

    fn group(&mut self, id: usize) -> (&mut Role, Group<'_>) {
        let Osd { map, store, roles, lease_bounds, .. } = self;
        (
            &mut roles[id],
            Group { id, map, interval: &map.current[id], store, lease_bound: &mut lease_bounds[id] },
        )
    }

    /// The `up_thru` that its groups need.
    fn up_thru(&self) -> Epoch {
        let peering =
            self.roles.iter().zip(&self.map.current).filter(|(role, _)| matches!(role, Role::Peering(_)));
        peering.map(|(_, interval)| interval.first).max().unwrap_or(0)
    }

    fn beacon(&self) -> Message {
        Message::Beacon {
            epoch: self.map.epoch(),
            incarnation: self.store.incarnation.unwrap_or_default(),
            up_thru: self.up_thru(),
        }
    }

    /// Acts on the epochs after `before`.
    fn on_new_map(&mut self, before: Epoch, cx: &mut Cx<'_>) {
        if let Some(record) = self.map.record_if_due(cx) {
            self.store.append(record, cx);
        }
        for group in 0..self.roles.len() {
            let Interval { first: interval, ref acting, .. } = self.map.current[group];
            if interval > before {
                if let Role::Primary(_) =
                    std::mem::replace(&mut self.roles[group], Role::Replica(Following::default()))
                {
                    info!("no longer serving group {group}: interval {interval} has begun");
                    cx.probe(Probe::Leave { group });
                }
                let leads = self.is_up() && acting.first() == Some(&self.me);
                if leads && acting.len() < self.map.config.min_size {
                    warn!("group {group} is undersized in interval {interval}, with only {acting:?}");
                    cx.probe(Probe::Undersized { group, interval });
                } else if leads {
                    info!("peering group {group} in interval {interval} with the acting set {acting:?}");
                    cx.probe(Probe::Peering { group, interval });
                    self.roles[group] = Role::Peering(Peering::default());
                }
            }
            if let (Role::Peering(peering), group) = self.group(group) {
                peering.forget_changed(before, &group);
                peering.ask(&group, cx);
            }
            self.try_to_activate(group, cx);
        }
        if !self.is_up() || self.up_thru() > self.map.osd(self.me).up_thru {
            cx.broadcast(&self.map.config.monitors, &self.beacon());
        }
        let known = self.map.epoch();
        let is_due = |(_, message): &mut (NodeId, Message)| matches!(message, Message::Group { epoch, .. } if *epoch <= known);
        for (from, message) in self.early.extract_if(.., is_due).collect::<Vec<_>>() {
            self.on_message(from, message, cx);
        }
    }

    fn try_to_activate(&mut self, id: usize, cx: &mut Cx<'_>) {
        let (role, mut group) = self.group(id);
        if let Role::Peering(peering) = role
            && let Some(primary) = peering.advance(&mut group, cx)
        {
            *role = Role::Primary(primary);
        }
    }

    fn on_group_message(&mut self, from: NodeId, id: usize, body: Body, cx: &mut Cx<'_>) {
        let (role, mut group) = self.group(id);
        match role {
            Role::Replica(following) => {
                if let Some(answer) = group.follow(following, body, cx) {
                    group.send(from, answer, cx);
                }
            }
            Role::Peering(peering) => {
                if peering.on_message(from, body, &mut group, cx) {
                    self.try_to_activate(id, cx);
                }
            }
            Role::Primary(primary) => primary.on_message(from, body, &mut group, cx),
        }
    }

    /// Its role in a group and its copy, unless it has neither.
    fn describe_group(&self, id: usize) -> Option<String> {
        let (acting, replica) = (&self.map.current[id].acting, self.store.replica(id));
        let role = match (&self.roles[id], acting.iter().position(|osd| *osd == self.me)) {
            (Role::Primary(primary), _) => primary.describe(),
            (Role::Peering(_), _) => "primary, peering".to_owned(),
            (Role::Replica(_), Some(0)) => "primary, inactive".to_owned(),
            (Role::Replica(_), Some(_)) => format!("replica of {}", acting[0]),
            (Role::Replica(_), None) if replica.progress.head.1 > 0 => "stray".to_owned(),
            (Role::Replica(_), None) => return None,
        };
        Some(format!("{role}; {}", replica.describe()))
    }
}

impl Node<CephProtocol> for Osd {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        let last = self.store.incarnation.unwrap_or_else(|| cx.rng().random_range(1..1 << 32) << START_BITS);
        self.store.append(Record::Incarnation(last + 1), cx);
        cx.probe(Probe::Start {
            lease: self.map.config.lease,
            lease_bound: TICK * (self.map.config.lease_ticks - 1),
        });
        cx.broadcast(&self.map.config.monitors, &self.beacon());
        cx.set_timer(Timer::Tick, TICK);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        let known = self.map.epoch();
        match message {
            Message::Ping(_) => cx.send(from, self.beacon()),
            Message::GetMap(after) => self.map.share(from, after, cx),
            Message::Map { after, increments } => {
                if self.map.receive(from, after, &increments, cx) {
                    self.on_new_map(known, cx);
                }
            }
            Message::Group { epoch, .. } if epoch > known => {
                cx.send(from, Message::GetMap(known));
                self.early.truncate(cx.limit(256, 4));
                self.early.push((from, message));
            }
            Message::Group { epoch, group, interval, body } => {
                self.map.share(from, epoch, cx);
                if self.is_up()
                    && interval == self.map.current[group].first
                    && epoch >= self.map.osd(from).since
                {
                    self.on_group_message(from, group, body, cx);
                }
            }
            Message::Paxos(_) | Message::Beacon { .. } | Message::Done { .. } => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Tick => {
                for id in 0..self.roles.len() {
                    self.lease_bounds[id] = self.lease_bounds[id].saturating_sub(1);
                    match self.group(id) {
                        (Role::Replica(_), _) => {}
                        (Role::Peering(peering), group) => peering.ask(&group, cx),
                        (Role::Primary(primary), mut group) => primary.tick(&mut group, cx),
                    }
                }
                cx.set_timer(Timer::Tick, TICK);
            }
            Timer::LeaseEnds(id) => {
                if let Role::Primary(primary) = &mut self.roles[id] {
                    primary.lease.expire();
                }
            }
            Timer::Reads(id) => {
                if let (Role::Primary(primary), group) = self.group(id) {
                    primary.lease.serve(primary.committed, &group, cx);
                }
            }
            Timer::Paxos(_) => {}
        }
    }

    fn status(&self) -> Option<Probe> {
        let groups = self.roles.iter().enumerate().map(|(id, role)| {
            let is_active = matches!(role, Role::Primary(primary) if primary.is_active());
            (
                if is_active { self.map.current[id].acting.clone() } else { Vec::new() },
                self.store.replica(id).contents(),
            )
        });
        Some(Probe::Status { groups: groups.collect() })
    }

    fn describe(&self) -> Option<Value> {
        let leased = (0..self.roles.len()).filter(|id| self.lease_bounds[*id] > 0);
        let mut state = json!({
            "map epoch": self.map.epoch(),
            "up": self.is_up(),
            "groups with a lease bound": few(leased),
        });
        let mut groups = (0..self.roles.len()).filter_map(|id| Some((id, self.describe_group(id)?)));
        for (id, group) in groups.by_ref().take(MAX_DESCRIBED) {
            state[format!("group {id}")] = group.into();
        }
        if groups.next().is_some() {
            state["has more groups"] = true.into();
        }
        Some(state)
    }
}
