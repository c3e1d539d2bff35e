//! Peering (3.4.1): a new primary finds a log with every write that may have been acknowledged.

use rashomon_core::NodeId;
use tracing::{info, warn};

use super::bugs::{INCOMPLETE_COPY_COUNTED, OLD_LOG_ACCEPTED};
use super::map::Interval;
use super::osd::{Group, received_bound};
use super::peer::Peer;
use super::primary::Primary;
use super::protocol::{Body, Change, Cx, Epoch, Info, Probe};

/// The transfer of the authoritative copy to the primary.
#[derive(Debug)]
struct Pull {
    source: NodeId,
    since: Epoch,
    /// The primary's copy when it began.
    info: Info,
    offset: usize,
    is_done: bool,
}

#[derive(Debug, Default)]
pub(super) struct Peering {
    /// The answers of the other OSDs.
    infos: Vec<(NodeId, Info)>,
    pull: Option<Pull>,
}

impl Peering {
    /// Forgets the OSDs that have gone down or booted after an epoch.
    pub(super) fn forget_changed(&mut self, epoch: Epoch, group: &Group<'_>) {
        self.infos.retain(|(osd, _)| group.map.osd(*osd).since <= epoch);
        self.pull.take_if(|pull| group.map.osd(pull.source).since > epoch);
    }

    /// The group's `last_epoch_started`, as far as the answers show it.
    fn started(&self, group: &Group<'_>) -> Epoch {
        self.infos
            .iter()
            .map(|(_, info)| info.progress.started)
            .fold(group.replica().progress.started, Epoch::max)
    }

    /// The intervals that may have written since the group last started.
    fn past<'a>(&self, group: &Group<'a>) -> impl Iterator<Item = &'a Interval> + use<'a> {
        let (past, started) = (&group.map.past[group.id], self.started(group));
        past.range(past.partition_point(|interval| interval.first < started)..past.len())
    }

    fn has_answered(&self, osd: NodeId, group: &Group<'_>) -> bool {
        osd == group.interval.acting[0] || self.infos.iter().any(|(other, _)| *other == osd)
    }

    /// The OSDs whose answers peering still needs. They are up, and belong to the current interval or to an
    /// earlier one that may have written (Ceph's *prior set*).
    fn awaited(&self, group: &Group<'_>) -> Vec<NodeId> {
        let is_prior =
            |osd| self.past(group).chain([group.interval]).any(|interval| interval.acting.contains(&osd));
        let osds = group.map.config.osds.iter().copied();
        osds.filter(|osd| group.map.osd(*osd).is_up && !self.has_answered(*osd, group) && is_prior(*osd))
            .collect()
    }

    /// Sends the requests that have no answer yet.
    pub(super) fn ask(&self, group: &Group<'_>, cx: &mut Cx<'_>) {
        if let Some(Pull { source, since, ref info, offset, .. }) = self.pull {
            return group.send(source, Body::Pull { since, info: info.clone(), offset }, cx);
        }
        for osd in self.awaited(group) {
            group.send(osd, Body::Query, cx);
        }
    }

    /// Returns whether the message was an answer that it waited for.
    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        body: Body,
        group: &mut Group<'_>,
        cx: &mut Cx<'_>,
    ) -> bool {
        match body {
            Body::Notify { info, lease_bound } if !self.has_answered(from, group) => {
                self.infos.push((from, info));
                *group.lease_bound = received_bound(lease_bound).max(*group.lease_bound);
            }
            Body::Push { since, offset, changes, is_last } => {
                let Some(pull) =
                    self.pull.as_mut().filter(|pull| (pull.since, pull.offset) == (since, offset))
                else {
                    return false;
                };
                (pull.offset, pull.is_done) = (offset + changes.len(), is_last);
                group.change(changes, cx);
                if !is_last {
                    self.ask(group, cx);
                }
            }
            _ => return false,
        }
        true
    }

    /// The OSD with the authoritative log, unless the primary has it. The error says why the group must wait.
    fn authority(&self, group: &Group<'_>, cx: &mut Cx<'_>) -> Result<Option<NodeId>, Probe> {
        let (own, interval) = (group.replica().progress, group.interval.first);
        // If an interval has served, all its OSDs have recorded that. One that has lost its disk since proves
        // nothing.
        let has_witness = |past: &Interval| {
            past.acting
                .iter()
                .any(|osd| self.has_answered(*osd, group) && group.map.osd(*osd).disk_since <= past.first)
        };
        if !self.past(group).all(has_witness) {
            warn!("group {} is down: an interval may have written, and none of its OSDs is up", group.id);
            return Err(Probe::Down { group: group.id, interval });
        }
        let copies = || self.infos.iter().map(|(osd, info)| (*osd, info.progress)).chain([(cx.me(), own)]);
        let mut oldest = if cx.has(OLD_LOG_ACCEPTED) { 0 } else { self.started(group) };
        if cx.has(INCOMPLETE_COPY_COUNTED) {
            oldest = copies().map(|(_, copy)| copy.activated).fold(oldest, Epoch::max);
        }
        let candidates = copies().filter(|(_, copy)| !copy.is_incomplete && copy.activated >= oldest);
        let best = candidates.max_by_key(|(_, copy)| (copy.activated, copy.head));
        let Some((source, best)) = best else {
            warn!("group {} is incomplete: no complete copy was activated since epoch {oldest}", group.id);
            return Err(Probe::Incomplete { group: group.id, interval });
        };
        info!(
            "group {} last started in epoch {}; adopting the log of {source} up to {}, activated in epoch {}",
            group.id,
            self.started(group),
            best.head,
            best.activated
        );
        cx.probe(Probe::Adopt { group: group.id, interval, activated: best.activated });
        Ok((own.is_incomplete || own.head != best.head).then_some(source))
    }

    /// Takes the next step. Returns the primary when it has the authoritative log.
    pub(super) fn advance(&mut self, group: &mut Group<'_>, cx: &mut Cx<'_>) -> Option<Primary> {
        if let Some(pull) = &self.pull {
            return pull.is_done.then(|| self.activate(group, cx));
        }
        if !group.interval.may_write || !self.awaited(group).is_empty() {
            return None;
        }
        match self.authority(group, cx) {
            Ok(None) => return Some(self.activate(group, cx)),
            Ok(Some(source)) => {
                self.pull = Some(Pull {
                    source,
                    since: group.map.epoch(),
                    info: group.replica().info(),
                    offset: 0,
                    is_done: false,
                });
                self.ask(group, cx);
            }
            Err(reason) => cx.probe(reason),
        }
        None
    }

    fn activate(&self, group: &mut Group<'_>, cx: &mut Cx<'_>) -> Primary {
        // A former primary that has answered has left its interval, and serves no more reads.
        if self.past(group).all(|past| self.has_answered(past.acting[0], group)) {
            *group.lease_bound = 0;
        }
        let replicas = self.infos.iter().filter(|(osd, _)| group.interval.acting.contains(osd));
        let peers = replicas.map(|(osd, info)| {
            let (mut changes, backfill) = group.replica().recovery(info, cx);
            changes.push(Change::Activate(group.interval.first));
            Peer::new(*osd, changes, backfill)
        });
        Primary::new(peers.collect(), group, cx)
    }
}
