//! The invariants of the system. They are checked against probes, the events that servers report about
//! themselves.
//!
//! Probes of different servers arrive in any order, so no invariant depends on which of two servers reported
//! first. A missing probe never violates an invariant.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::rpc::RequestId;
use rashomon_core::{Invariant, NodeId, SmallMap, Time};
use rashomon_kit::{Claims, all_equal, remember};

use super::protocol::{Change, Epoch, Probe, SessionId, Stored, Zxid};

/// All invariants of Zab.
pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![
        one_leader_per_epoch(),
        total_order(),
        primary_integrity(),
        acknowledged_stays(),
        committed_stays(),
        epochs_rise(),
        quorum_is_majority(),
        quorum_has_stored(),
        quorum_has_promised(),
        history_before_epoch(),
        all_synchronised(),
        sessions_last(),
        sessions_expire(),
        requests_end(),
    ]
}

fn all_synchronised() -> Invariant<Probe> {
    Invariant::once_recovered(
        "all-synchronised",
        "once the faults are over, all have one epoch and deliver the whole history (IV)",
        |status| {
            let mut states = Vec::new();
            for (node, probe) in status {
                let Probe::Status { stored, delivered, .. } = probe else { continue };
                if *delivered != stored.last {
                    return Err(format!("{node} has {}, and has delivered {delivered}", stored.last));
                }
                states.push((*node, *stored));
            }
            all_equal(states.into_iter())
        },
    )
}

/// The clients of one follower, since it last chose a leader.
#[derive(Default)]
struct Activity {
    /// The reads that the leader may not know of, by the number of heartbeats before them.
    reads: BTreeMap<(u64, SessionId), Time>,
    /// The number of heartbeats before each request to sync, and the session timeout.
    syncs: BTreeMap<RequestId, (u64, u64)>,
    /// Until when each session must last.
    promised: BTreeMap<SessionId, Time>,
}

/// Checks that a session does not expire within its timeout after a read at a follower.
///
/// A follower reports its active sessions with each heartbeat. A read is checked only once a sync after that
/// heartbeat is answered. Then the leader has the report, and the follower has delivered all earlier
/// proposals. Reads at the leader are not checked, because its probes wait for the disk while its timers do
/// not.
fn sessions_last() -> Invariant<Probe> {
    let mut followers: SmallMap<NodeId, Activity> = SmallMap::new();
    let promise = "a read at a follower extends the session, if clocks are right and no process pauses";
    let invariant = Invariant::new("sessions-last", promise, move |at, node, probe| {
        match (probe, followers.get_mut(&node)) {
            (Probe::Follower { .. }, _) => _ = followers.insert(node, Activity::default()),
            (Probe::Boot { .. } | Probe::Leader { .. }, _) => _ = followers.remove(&node),
            (Probe::Read { session: Some(session), heartbeats, .. }, Some(Activity { reads, .. })) => {
                remember(reads, (*heartbeats, *session), || at);
            }
            (Probe::Sync { id, heartbeats, timeout_ms }, Some(Activity { syncs, .. })) => {
                remember(syncs, *id, || (*heartbeats, *timeout_ms));
            }
            (Probe::Synced { id, .. }, Some(Activity { reads, syncs, promised })) => {
                let Some((heartbeats, timeout_ms)) = syncs.get(id) else { return Ok(()) };
                for ((_, session), read) in reads.extract_if(..(*heartbeats, SessionId(0)), |_, _| true) {
                    *remember(promised, session, || read) = read + Duration::from_millis(*timeout_ms);
                }
            }
            (Probe::Deliver { change: Change::CloseSession(session), .. }, Some(activity)) => {
                if let Some(end) = activity.promised.remove(session).filter(|end| at < *end) {
                    return Err(format!(
                        "session {session} ended, but a read at {node} extended it to {end}"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    });
    invariant.if_nodes_are_timely()
}

fn sessions_expire() -> Invariant<Probe> {
    let promise = "once all clients are silent, their sessions end (ATC 2.1)";
    Invariant::once_recovered("sessions-expire", promise, |status| {
        let open = status.iter().find(|(_, probe)| matches!(probe, Probe::Status { sessions: 1.., .. }));
        open.map_or(Ok(()), |(node, _)| Err(format!("{node} still has an open session")))
    })
}

fn requests_end() -> Invariant<Probe> {
    let promise = "once the faults are over, no request is left waiting for a leader";
    Invariant::once_recovered("requests-end", promise, |status| {
        let stuck = status.iter().find(|(_, probe)| matches!(probe, Probe::Status { waiting: 1.., .. }));
        stuck.map_or(Ok(()), |(node, _)| Err(format!("{node} still has a request without an answer")))
    })
}

fn one_leader_per_epoch() -> Invariant<Probe> {
    let mut leaders: BTreeMap<Epoch, NodeId> = BTreeMap::new();
    Invariant::new("one-leader-per-epoch", "at most one server leads in an epoch", move |_, node, probe| {
        let Probe::Leader { epoch, .. } = probe else { return Ok(()) };
        let first = *remember(&mut leaders, *epoch, || node);
        if first == node { Ok(()) } else { Err(format!("{first} and {node} both lead in epoch {epoch}")) }
    })
}

fn total_order() -> Invariant<Probe> {
    // The transaction at each place, and the server that delivered it first.
    let mut places: BTreeMap<u64, (Zxid, Option<RequestId>, NodeId)> = BTreeMap::new();
    Invariant::new(
        "total-order",
        "all servers deliver the same transactions in the same order",
        move |_, node, probe| {
            let Probe::Deliver { place, zxid, origin, .. } = probe else { return Ok(()) };
            let first = *remember(&mut places, *place, || (*zxid, *origin, node));
            if (first.0, first.1) == (*zxid, *origin) {
                return Ok(());
            }
            Err(format!(
                "{} delivered {} at place {place}, and {node} a different transaction, {zxid}",
                first.2, first.0
            ))
        },
    )
}

/// Checks that a new leader has every transaction committed in earlier epochs, by comparing the end of its
/// history with their zxids. `total-order` covers histories that differ before their end.
fn primary_integrity() -> Invariant<Probe> {
    // The last transaction that was committed in each epoch, and the history with which each epoch began.
    let mut committed: BTreeMap<Epoch, (Zxid, NodeId)> = BTreeMap::new();
    let mut leaders: BTreeMap<Epoch, (Zxid, NodeId)> = BTreeMap::new();
    Invariant::new(
        "primary-integrity",
        "a leader begins with every transaction that was committed in earlier epochs",
        move |_, node, probe| {
            let (commits, starts) = match probe {
                Probe::Commit { zxid, .. } => {
                    let last = remember(&mut committed, zxid.epoch, || (*zxid, node));
                    *last = (*last).max((*zxid, node));
                    (committed.range(zxid.epoch..=zxid.epoch), leaders.range(Epoch(zxid.epoch.0 + 1)..))
                }
                Probe::Leader { epoch, last } => {
                    remember(&mut leaders, *epoch, || (*last, node));
                    (committed.range(..*epoch), leaders.range(*epoch..=*epoch))
                }
                _ => return Ok(()),
            };
            for (commit, committer) in commits.map(|(_, commit)| commit) {
                if let Some((epoch, (last, leader))) = starts.clone().find(|(_, (last, _))| last < commit) {
                    return Err(format!(
                        "{committer} committed {commit}, and {leader} began epoch {epoch} with a history that ends with {last}"
                    ));
                }
            }
            Ok(())
        },
    )
}

fn acknowledged_stays() -> Invariant<Probe> {
    // The last committed transaction that each server is known to have on disk, with the time of the commit.
    let mut copied: SmallMap<NodeId, (Time, Zxid)> = SmallMap::new();
    Invariant::new(
        "acknowledged-stays",
        "a server that restarts has the committed transactions that it has acknowledged",
        move |at, node, probe| match probe {
            Probe::Commit { zxid, copies } => {
                for copy in copies {
                    let last = copied.entry(*copy).or_insert((at, *zxid));
                    if *zxid > last.1 {
                        *last = (at, *zxid);
                    }
                }
                Ok(())
            }
            Probe::Boot { stored: Stored { last, .. }, .. } => match copied.get(&node) {
                Some((since, zxid)) if *since < at && last < zxid => Err(format!(
                    "{node} restarts with a history that ends with {last}, but had acknowledged {zxid}, which is committed"
                )),
                _ => Ok(()),
            },
            _ => Ok(()),
        },
    )
}

fn committed_stays() -> Invariant<Probe> {
    Invariant::new(
        "committed-stays",
        "a server never removes transactions that it has delivered",
        |_, node, probe| match probe {
            Probe::Truncate { to, committed } if to < committed => {
                Err(format!("{node} removed everything after {to}, but had delivered {committed}"))
            }
            _ => Ok(()),
        },
    )
}

fn epochs_rise() -> Invariant<Probe> {
    let mut disks: SmallMap<NodeId, Stored> = SmallMap::new();
    let promise = "the epochs of a server never fall, not even when it restarts";
    Invariant::new("epochs-rise", promise, move |_, node, probe| {
        let (Probe::Boot { stored, .. } | Probe::Epoch { stored }) = probe else { return Ok(()) };
        let before = disks.insert(node, *stored).unwrap_or_default();
        if stored.accepted < before.accepted || stored.current < before.current {
            return Err(format!("{node} had {before:?}, and now has {stored:?}"));
        }
        Ok(())
    })
}

fn quorum_is_majority() -> Invariant<Probe> {
    let mut all: Vec<NodeId> = Vec::new();
    let promise = "a leader ends a phase or commits only with a majority of the voters";
    Invariant::new("quorum-is-majority", promise, move |_, node, probe| {
        if let Probe::Boot { voters, .. } = probe {
            all.clone_from(voters);
        } else if let Probe::Quorum { followers: copies, .. } | Probe::Commit { copies, .. } = probe {
            let count = all.iter().filter(|voter| **voter == node || copies.contains(*voter)).count();
            if !all.is_empty() && count <= all.len() / 2 {
                return Err(format!("{node} has only {count} of {} voters for {probe:?}", all.len()));
            }
        }
        Ok(())
    })
}

fn quorum_has_stored() -> Invariant<Probe> {
    let mut disks: SmallMap<NodeId, Stored> = SmallMap::new();
    let mut claims: Claims<Stored> = Claims::default();
    let promise = "a server that counts for a phase has its epoch and history on disk";
    Invariant::new("quorum-has-stored", promise, move |at, node, probe| {
        if let Probe::Quorum { stored, followers } = probe {
            for server in followers.iter().chain([&node]) {
                claims.add(*server, at, *stored);
            }
        }
        let (Probe::Boot { stored, .. } | Probe::Epoch { stored }) = probe else { return Ok(()) };
        // A server that starts may have lost its last probes.
        let had = disks.insert(node, *stored).filter(|_| matches!(probe, Probe::Epoch { .. }));
        let had = had.unwrap_or(*stored);
        for claim in claims.due(node, at) {
            if had.accepted < claim.accepted || had.current < claim.current || had.last < claim.last {
                return Err(format!("a leader counted {node} for {claim:?}, but it had {had:?}"));
            }
        }
        Ok(())
    })
}

/// Checks that each follower counted in discovery accepted the epoch from this leader, and had no later
/// history. This is why an epoch has only one leader, and why that leader has all committed transactions. A
/// follower whose probe has not arrived yet is skipped.
fn quorum_has_promised() -> Invariant<Probe> {
    let mut all: Vec<NodeId> = Vec::new();
    let mut leaders: SmallMap<NodeId, NodeId> = SmallMap::new();
    // What each server had when it accepted an epoch, and its last leader. None if it lost that probe.
    let mut accepted = SmallMap::new();
    let promise = "a quorum accepts an epoch from its leader, and has no later history than that";
    Invariant::new("quorum-has-promised", promise, move |_, node, probe| {
        match probe {
            Probe::Epoch { stored: Stored { accepted: epoch, current, last } } => {
                let state = ((*current, *last), leaders.get(&node).copied());
                accepted.entry((*epoch, node)).or_insert(Some(state));
            }
            Probe::Boot { stored, voters } => {
                all.clone_from(voters);
                accepted.entry((stored.accepted, node)).or_insert(None);
            }
            Probe::Follower { leader } => _ = leaders.insert(node, *leader),
            // The end of discovery.
            Probe::Quorum { stored: Stored { accepted: epoch, current, .. }, followers }
                if current < epoch =>
            {
                let state = |server: NodeId| accepted.get(&(*epoch, server)).copied().flatten();
                let Some((own, _)) = state(node) else { return Ok(()) };
                for voter in all.iter().filter(|voter| followers.contains(*voter)) {
                    let Some((history, leader)) = state(*voter) else { continue };
                    if leader != Some(node) {
                        return Err(format!("{node} counted {voter}, which has epoch {epoch} from another"));
                    }
                    if history > own {
                        return Err(format!(
                            "{node} began epoch {epoch} at {own:?}; {voter} had {history:?}"
                        ));
                    }
                }
            }
            _ => {}
        }
        Ok(())
    })
}

/// Checks that a server has the history with which its current epoch began. Elections prefer the later
/// current epoch, so a server without that history could win and lose committed transactions.
fn history_before_epoch() -> Invariant<Probe> {
    let mut initial: BTreeMap<Epoch, Zxid> = BTreeMap::new();
    let promise = "a server has the history with which its current epoch began";
    Invariant::new("history-before-epoch", promise, move |_, node, probe| {
        if let Probe::Leader { epoch, last } = probe {
            remember(&mut initial, *epoch, || *last);
        } else if let Probe::Boot { stored, .. } | Probe::Epoch { stored } = probe
            && let Some(first) = initial.get(&stored.current).filter(|first| stored.last < **first)
        {
            let Stored { current, last, .. } = stored;
            return Err(format!(
                "epoch {current} began after {first}; {node} is in it with a history that ends with {last}"
            ));
        }
        Ok(())
    })
}

/// A plausible invariant that the correct system violates, since servers answer reads from their own state.
/// The behaviour `stale-read` uses it to confirm that a run had a stale read.
pub(super) fn latest_read() -> Invariant<Probe> {
    let mut latest = (Time::ZERO, Zxid::default());
    Invariant::new("latest-read", "a read shows everything that is committed", move |at, node, probe| {
        match probe {
            Probe::Commit { zxid, .. } => {
                latest = latest.max((at, *zxid));
                Ok(())
            }
            Probe::Read { zxid, .. } if at > latest.0 && *zxid < latest.1 => {
                Err(format!("{node} answered a read from {zxid}, after {} was committed", latest.1))
            }
            _ => Ok(()),
        }
    })
}

/// A plausible invariant that the correct system violates, since a leader answers a sync without asking a
/// quorum. The behaviour `stale-sync` uses it to confirm that a run had a stale sync.
pub(super) fn latest_sync() -> Invariant<Probe> {
    let mut latest = Zxid::default();
    // What was committed when each request arrived.
    let mut expected: BTreeMap<RequestId, Zxid> = BTreeMap::new();
    Invariant::new(
        "latest-sync",
        "a server that has synced has everything that was committed before",
        move |_, node, probe| {
            match probe {
                Probe::Commit { zxid, .. } => latest = latest.max(*zxid),
                Probe::Sync { id, .. } => _ = remember(&mut expected, *id, || latest),
                Probe::Synced { id, zxid } => {
                    if let Some(expected) = expected.remove(id).filter(|expected| zxid < expected) {
                        return Err(format!(
                            "{node} has synced up to {zxid}, but {expected} was committed before"
                        ));
                    }
                }
                _ => {}
            }
            Ok(())
        },
    )
}

#[cfg(test)]
mod tests {

    use rashomon_core::SmallSet;
    use rashomon_kit::testing::{not_recovered, violated};

    use super::*;

    fn zxid(epoch: u64, counter: u64) -> Zxid {
        Zxid { epoch: Epoch(epoch), counter }
    }

    fn leader(epoch: u64, last: Zxid) -> Probe {
        Probe::Leader { epoch: Epoch(epoch), last }
    }

    fn commit(zxid: Zxid) -> Probe {
        Probe::Commit { zxid, copies: SmallSet::from([NodeId(1), NodeId(2)]) }
    }

    fn stored(accepted: u64, current: u64, counter: u64) -> Stored {
        Stored { accepted: Epoch(accepted), current: Epoch(current), last: zxid(1, counter) }
    }

    fn start(stored: Stored) -> Probe {
        Probe::Boot { stored, voters: (1..=3).map(NodeId).collect() }
    }

    #[test]
    fn a_server_forgets_an_epoch() {
        let probes = [(0, 1, Probe::Epoch { stored: stored(2, 1, 5) }), (1, 1, start(stored(1, 1, 5)))];
        assert_eq!(violated(all(), &probes), ["epochs-rise"]);
    }

    #[test]
    fn a_leader_ends_a_phase_too_early() {
        let (old, new) = (stored(2, 1, 4), stored(2, 2, 5));
        let check = |follower, at, probe| {
            let quorum = Probe::Quorum { stored: new, followers: SmallSet::from([NodeId(follower)]) };
            violated(all(), &[(0, 2, start(old)), (5, 1, quorum), (at, 2, probe)])
        };
        assert_eq!(check(2, 4, Probe::Epoch { stored: new }), [""; 0]);
        assert_eq!(check(2, 6, start(new)), [""; 0], "it lost a probe");
        assert_eq!(check(2, 6, Probe::Epoch { stored: new }), ["quorum-has-stored"]);
        assert_eq!(check(4, 6, start(new)), ["quorum-is-majority"], "n4 is an observer");
    }

    #[test]
    fn a_server_has_an_epoch_without_its_history() {
        let check = |stored| violated(all(), &[(0, 1, leader(2, zxid(1, 5))), (1, 2, start(stored))]);
        assert_eq!(check(stored(2, 1, 4)), [""; 0]);
        assert_eq!(check(stored(2, 2, 5)), [""; 0]);
        assert_eq!(check(stored(2, 2, 4)), ["history-before-epoch"]);
    }

    #[test]
    fn a_leader_counts_the_wrong_follower() {
        let check = |leader, counter| {
            let probes = [
                (0, 2, start(stored(1, 1, counter))),
                (1, 2, Probe::Follower { leader: NodeId(leader) }),
                (2, 1, Probe::Epoch { stored: stored(2, 1, 5) }),
                (3, 2, Probe::Epoch { stored: stored(2, 1, counter) }),
                (4, 1, Probe::Quorum { stored: stored(2, 0, 0), followers: SmallSet::from([NodeId(2)]) }),
            ];
            violated(all(), &probes)
        };
        assert_eq!(check(1, 5), [""; 0]);
        assert_eq!(check(3, 5), ["quorum-has-promised"]);
        assert_eq!(check(1, 6), ["quorum-has-promised"]);
    }

    #[test]
    fn an_active_session_ends() {
        let (id, session, zxid) = (RequestId { session: 1, sequence: 1 }, SessionId(1), zxid(1, 1));
        let check = |heartbeats, ms| {
            let close =
                Probe::Deliver { place: 1, zxid, origin: None, change: Change::CloseSession(session) };
            let probes = [
                (0, 2, Probe::Follower { leader: NodeId(1) }),
                (0, 2, Probe::Read { zxid, session: Some(session), heartbeats: 4 }),
                (1, 2, Probe::Sync { id, heartbeats, timeout_ms: 300 }),
                (2, 2, Probe::Synced { id, zxid }),
                ((Time::ZERO + Duration::from_millis(ms)).0, 2, close),
            ];
            violated(all(), &probes)
        };
        assert_eq!(check(5, 300), [""; 0]);
        assert_eq!(check(5, 299), ["sessions-last"]);
        assert_eq!(check(4, 299), [""; 0], "the leader may not know of the read");
    }

    #[test]
    fn a_request_waits_forever() {
        let stuck = Probe::Status { stored: stored(1, 1, 3), delivered: zxid(1, 3), sessions: 0, waiting: 1 };
        assert_eq!(not_recovered(all(), &[stuck]), ["requests-end"]);
    }

    #[test]
    fn an_epoch_has_two_leaders() {
        let start = leader(1, Zxid::default());
        assert_eq!(violated(all(), &[(0, 1, start.clone()), (1, 1, start.clone())]), [""; 0]);
        assert_eq!(violated(all(), &[(0, 1, start.clone()), (1, 2, start)]), ["one-leader-per-epoch"]);
    }

    #[test]
    fn servers_deliver_different_transactions() {
        let deliver = |counter, sequence| Probe::Deliver {
            place: 3,
            zxid: zxid(1, counter),
            origin: Some(RequestId { session: 1, sequence }),
            change: Change::Nothing,
        };
        assert_eq!(violated(all(), &[(0, 1, deliver(3, 1)), (0, 2, deliver(3, 1))]), [""; 0]);
        assert_eq!(violated(all(), &[(0, 1, deliver(3, 1)), (0, 2, deliver(4, 1))]), ["total-order"]);
        assert_eq!(violated(all(), &[(0, 1, deliver(3, 1)), (0, 2, deliver(3, 2))]), ["total-order"]);
    }

    #[test]
    fn a_leader_lacks_a_committed_transaction() {
        let (complete, incomplete) = (leader(2, zxid(1, 5)), leader(2, zxid(1, 4)));
        assert_eq!(violated(all(), &[(0, 1, commit(zxid(1, 5))), (1, 2, complete)]), [""; 0]);
        let (early, late) = ((0, 1, commit(zxid(1, 5))), (1, 2, incomplete));
        assert_eq!(violated(all(), &[early.clone(), late.clone()]), ["primary-integrity"]);
        assert_eq!(violated(all(), &[late, early]), ["primary-integrity"], "in any order");
    }

    #[test]
    fn a_server_loses_what_it_had() {
        let boot = |counter| start(stored(1, 1, counter));
        let committed = (5, 1, commit(zxid(1, 5)));
        assert_eq!(violated(all(), &[committed.clone(), (6, 2, boot(5)), (6, 3, boot(1))]), [""; 0]);
        assert_eq!(violated(all(), &[committed.clone(), (6, 2, boot(4))]), ["acknowledged-stays"]);
        assert_eq!(violated(all(), &[committed, (4, 2, boot(4))]), [""; 0], "it acknowledged that later");
        let truncate = |to| Probe::Truncate { to: zxid(1, to), committed: zxid(1, 5) };
        assert_eq!(violated(all(), &[(0, 1, truncate(5))]), [""; 0]);
        assert_eq!(violated(all(), &[(0, 1, truncate(4))]), ["committed-stays"]);
    }

    #[test]
    fn a_server_is_left_behind() {
        let status = |stored, sessions| Probe::Status { stored, delivered: zxid(1, 3), sessions, waiting: 0 };
        let check = |other| not_recovered(all(), &[status(stored(2, 2, 3), 0), other]);
        assert_eq!(check(status(stored(2, 2, 3), 0)), [""; 0]);
        assert_eq!(check(status(stored(2, 1, 3), 0)), ["all-synchronised"]);
        assert_eq!(not_recovered(all(), &[status(stored(2, 2, 4), 0)]), ["all-synchronised"]);
        assert_eq!(check(status(stored(2, 2, 3), 1)), ["sessions-expire"]);
    }

    #[test]
    fn reads_and_syncs_are_behind() {
        let id = RequestId { session: 1, sequence: 1 };
        let read = |counter| Probe::Read { zxid: zxid(1, counter), session: None, heartbeats: 0 };
        let synced = |counter| Probe::Synced { id, zxid: zxid(1, counter) };
        let committed = (1, 1, commit(zxid(1, 5)));
        assert_eq!(violated(vec![latest_read()], &[committed.clone(), (2, 2, read(5))]), [""; 0]);
        assert_eq!(violated(vec![latest_read()], &[committed.clone(), (2, 2, read(4))]), ["latest-read"]);
        let sync = (2, 2, Probe::Sync { id, heartbeats: 0, timeout_ms: 1000 });
        assert_eq!(
            violated(vec![latest_sync()], &[committed.clone(), sync.clone(), (3, 2, synced(5))]),
            [""; 0]
        );
        assert_eq!(violated(vec![latest_sync()], &[committed, sync, (3, 2, synced(4))]), ["latest-sync"]);
    }
}
