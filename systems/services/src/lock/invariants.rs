//! The invariants of the system. They are checked against probes, the events that nodes report about
//! themselves.
//!
//! Probes of different nodes arrive in any order, so where two nodes matter their times decide. A missing
//! probe never violates an invariant.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_core::{Invariant, NodeId, Time};
use rashomon_kit::remember;

use super::protocol::{Owner, Probe, Round, Token};

/// A lock and the number of one of its grants.
type Grant = (String, Token);

/// The time of an access to the resource, and the holder that made it.
type Access = (Time, NodeId);

/// All invariants of the lock service with tokens.
pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![
        tokens_rise(),
        one_lease(),
        leases_end(),
        released_by_owner(),
        one_owner_per_token(),
        fence_holds(),
        durable_before_use(),
        no_work_past_lease(),
        leases_renewed(),
        owner_not_denied(),
        majority_granted(),
        one_token(),
        sections_apart(),
        locks_free(),
    ]
}

pub(super) fn locks_free() -> Invariant<Probe> {
    Invariant::once_recovered(
        "locks-free",
        "once no client works any more, every section ends and every lock is free",
        |status| {
            let taken = status.iter().find_map(|(node, probe)| match probe {
                Probe::Status { locks } => Some((node, locks.first()?)),
                _ => None,
            });
            taken.map_or(Ok(()), |(node, lock)| Err(format!("{node} still has or wants lock {lock}")))
        },
    )
}

fn tokens_rise() -> Invariant<Probe> {
    let mut greatest: BTreeMap<String, Token> = BTreeMap::new();
    Invariant::new(
        "tokens-rise",
        "each grant of a lock has a greater token than all earlier ones, also after a restart of the lock server",
        move |_, node, probe| {
            let Probe::Grant { lock, token, .. } = probe else { return Ok(()) };
            let greatest = remember(&mut greatest, lock.clone(), Token::default);
            if *token <= *greatest {
                return Err(format!("{node} granted lock {lock} with token {token} after token {greatest}"));
            }
            *greatest = *token;
            Ok(())
        },
    )
}

/// Checks that a lock is not granted again while an earlier lease is in use. If the server has not reported
/// that the earlier lease expired, its owner must have finished. Any use of the old token after the new grant
/// is then a violation.
fn one_lease() -> Invariant<Probe> {
    // The last grant of each lock, and whether it expired.
    let mut last: BTreeMap<String, (Token, bool)> = BTreeMap::new();
    // Grants that had not expired when the lock was granted again, and when that was.
    let mut replaced: BTreeMap<Grant, Time> = BTreeMap::new();
    // The last access under each token, and the holder.
    let mut accesses: BTreeMap<Grant, Access> = BTreeMap::new();
    Invariant::new(
        "one-lease",
        "a lock is granted again only after the previous lease has expired or its owner is done",
        move |at, node, probe| {
            let grant: Grant = match probe {
                Probe::Grant { lock, token, .. } => {
                    let (previous, expired) = *remember(&mut last, lock.clone(), || (*token, true));
                    last.insert(lock.clone(), (*token, false));
                    if expired || previous.next() != *token {
                        return Ok(());
                    }
                    *remember(&mut replaced, (lock.clone(), previous), || at) = at;
                    (lock.clone(), previous)
                }
                Probe::Expire { lock, token } => {
                    if let Some((last, expired)) = last.get_mut(lock) {
                        *expired |= last == token;
                    }
                    return Ok(());
                }
                Probe::Act { lock, token: Some(token), .. } => {
                    let latest = remember(&mut accesses, (lock.clone(), *token), || (at, node));
                    *latest = (*latest).max((at, node));
                    (lock.clone(), *token)
                }
                _ => return Ok(()),
            };
            match (replaced.get(&grant), accesses.get(&grant)) {
                (Some(next), Some((access, holder))) if access > next => Err(format!(
                    "{holder} used token {} of lock {} at {access}, and its lease had not expired when the lock was \
                     granted again at {next}",
                    grant.1, grant.0
                )),
                _ => Ok(()),
            }
        },
    )
}

fn leases_end() -> Invariant<Probe> {
    // The expired lease of each lock, since the lock server's last start.
    let mut expired: BTreeMap<String, Token> = BTreeMap::new();
    Invariant::new(
        "leases-end",
        "an expired lease is neither renewed nor blocks others",
        move |_, node, probe| match probe {
            Probe::ServerStart => {
                expired.clear();
                Ok(())
            }
            Probe::Expire { lock, token } => {
                *remember(&mut expired, lock.clone(), || *token) = *token;
                Ok(())
            }
            Probe::Renew { lock, token }
            | Probe::Deny { lock, token, .. }
            | Probe::Release { lock, token, .. }
                if expired.get(lock) == Some(token) =>
            {
                Err(format!(
                    "the lease of lock {lock} with token {token} had expired, and {node} still uses it"
                ))
            }
            _ => Ok(()),
        },
    )
}

fn released_by_owner() -> Invariant<Probe> {
    Invariant::new(
        "released-by-owner",
        "only its owner releases a lock before the lease expires",
        |_, node, probe| match probe {
            Probe::Release { lock, token, owner, by } if owner != by => {
                Err(format!("{node} released lock {lock}, which {owner} has with token {token}, for {by}"))
            }
            _ => Ok(()),
        },
    )
}

fn one_owner_per_token() -> Invariant<Probe> {
    let mut owners: BTreeMap<Grant, Owner> = BTreeMap::new();
    Invariant::new(
        "one-owner-per-token",
        "no two critical sections have the same token of a lock",
        move |_, _, probe| {
            let (Probe::Grant { lock, token, owner }
            | Probe::Act { lock, token: Some(token), owner, .. }
            | Probe::Accept { lock, token: Some(token), owner, .. }) = probe
            else {
                return Ok(());
            };
            let first = *remember(&mut owners, (lock.clone(), *token), || *owner);
            if first == *owner {
                return Ok(());
            }
            Err(format!("{first} and {owner} both have token {token} of lock {lock}"))
        },
    )
}

fn fence_holds() -> Invariant<Probe> {
    let mut greatest: BTreeMap<String, Token> = BTreeMap::new();
    Invariant::new(
        "fence-holds",
        "the resource accepts no smaller token than before, also after a restart",
        move |_, node, probe| {
            let Probe::Accept { lock, token: Some(token), .. } = probe else { return Ok(()) };
            let greatest = remember(&mut greatest, lock.clone(), Token::default);
            if *token < *greatest {
                return Err(format!("{node} accepted token {token} for key {lock} after token {greatest}"));
            }
            *greatest = *token;
            Ok(())
        },
    )
}

/// Checks that a holder relies on a grant, a read or a write only after it is on disk. A probe is held back
/// until the preceding record is durable. So if an answer is sent too early, the times of the probes show it,
/// even without a crash.
fn durable_before_use() -> Invariant<Probe> {
    // For each token and step of a section: when it was on disk, and when the holder first relied on it.
    let mut durable: BTreeMap<(Owner, u64, &'static str), Time> = BTreeMap::new();
    let mut used: BTreeMap<(Owner, u64, &'static str), Time> = BTreeMap::new();
    Invariant::new(
        "durable-before-use",
        "a holder relies on a grant, a read or a write only when it is on disk",
        move |at, _, probe| {
            let (times, key) = match probe {
                Probe::Grant { owner, token, .. } => (&mut durable, (*owner, token.0, "token")),
                Probe::Act { owner, token: Some(token), .. } => (&mut used, (*owner, token.0, "token")),
                Probe::Accept { owner, step, .. } => (&mut durable, (*owner, *step, "step")),
                Probe::Work { owner, step, .. } => (&mut used, (*owner, step.saturating_sub(1), "step")),
                _ => return Ok(()),
            };
            remember(times, key, || at);
            let (owner, number, kind) = key;
            match (used.get(&key), durable.get(&key)) {
                (Some(early), Some(late)) if early < late => Err(format!(
                    "{owner} relied on its {kind} {number} at {early}, which was not on disk before {late}"
                )),
                _ => Ok(()),
            }
        },
    )
}

/// Checks that a holder does not use an expired lease, in runs without pauses or clock faults. Safety does
/// not need this, since the fence stops such a holder. But a violation shows that the holder and the server
/// disagree on the length of the lease.
fn no_work_past_lease() -> Invariant<Probe> {
    // When each lease expired, and the last access under each token.
    let mut expired: BTreeMap<Grant, Time> = BTreeMap::new();
    let mut accesses: BTreeMap<Grant, Access> = BTreeMap::new();
    let invariant = Invariant::new(
        "no-work-past-lease",
        "a holder does not use a lease that has expired, while clocks are right and no process pauses",
        move |at, node, probe| {
            let grant: Grant = match probe {
                // Every lease that the lock server remembers starts anew, also one that had expired.
                Probe::ServerStart => {
                    expired.clear();
                    return Ok(());
                }
                Probe::Expire { lock, token } => {
                    remember(&mut expired, (lock.clone(), *token), || at);
                    (lock.clone(), *token)
                }
                Probe::Act { lock, token: Some(token), .. } => {
                    let latest = remember(&mut accesses, (lock.clone(), *token), || (at, node));
                    *latest = (*latest).max((at, node));
                    (lock.clone(), *token)
                }
                _ => return Ok(()),
            };
            match (expired.get(&grant), accesses.get(&grant)) {
                (Some(end), Some((access, holder))) if access > end => Err(format!(
                    "{holder} used token {} of lock {} at {access}, and its lease had expired at {end}",
                    grant.1, grant.0
                )),
                _ => Ok(()),
            }
        },
    );
    invariant.if_nodes_are_timely()
}

/// Checks that a holder tries to renew its lease before it runs out. Otherwise work that takes longer than
/// one lease could never finish.
fn leases_renewed() -> Invariant<Probe> {
    // When each section last asked for a renewal or got a lease, and its last round that was renewed.
    let mut sections: BTreeMap<Owner, (Time, Round)> = BTreeMap::new();
    let invariant = Invariant::new(
        "leases-renewed",
        "a holder lets a lease run out only while it tries to renew it, if clocks are right and no process pauses",
        move |at, _, probe| {
            let new = || (at, Round(0));
            match *probe {
                Probe::Act { owner, step: 0, .. } => {
                    remember(&mut sections, owner, new);
                }
                Probe::Extend { owner } => remember(&mut sections, owner, new).0 = at,
                Probe::Extended { owner, round } => *remember(&mut sections, owner, new) = (at, round),
                Probe::Lapse { owner, round, lease_ms } => {
                    let Some((last, renewed)) = sections.remove(&owner) else { return Ok(()) };
                    if renewed > round {
                        return Err(format!("{owner} gave up a lease that was renewed in round {renewed}"));
                    }
                    if at.since(last) > Duration::from_millis(lease_ms) / 2 {
                        return Err(format!("{owner} lost its lease, and asked for no renewal after {last}"));
                    }
                }
                _ => {}
            }
            Ok(())
        },
    );
    invariant.if_nodes_are_timely()
}

fn owner_not_denied() -> Invariant<Probe> {
    let mut last: BTreeMap<String, (Token, Owner)> = BTreeMap::new();
    Invariant::new("owner-not-denied", "the owner of an active lease may renew it", move |_, node, probe| {
        match probe {
            Probe::Grant { lock, token, owner } => {
                *remember(&mut last, lock.clone(), || (*token, *owner)) = (*token, *owner);
                Ok(())
            }
            Probe::Deny { lock, token, to } if last.get(lock) == Some(&(*token, *to)) => {
                Err(format!("{node} denied lock {lock} to {to}, which has it with token {token}"))
            }
            _ => Ok(()),
        }
    })
}

/// Checks that a holder works only with grants from a majority of the servers. Grants of different rounds or
/// tokens do not add up: each may have ended before the next one began.
pub(super) fn majority_granted() -> Invariant<Probe> {
    Invariant::new(
        "majority-granted",
        "a holder works only under a lease that a majority of the servers granted, and that it has not released",
        |_, _, probe| match probe {
            Probe::Act { lock, owner, grants, servers, .. } if *grants <= servers / 2 => {
                Err(format!("{owner} used lock {lock} with grants from {grants} of {servers} servers"))
            }
            _ => Ok(()),
        },
    )
}

pub(super) fn sections_apart() -> Invariant<Probe> {
    // The section whose access each key accepted last, and all sections before it.
    let mut sections: BTreeMap<String, (Owner, BTreeSet<Owner>)> = BTreeMap::new();
    Invariant::new(
        "sections-apart",
        "the reads and writes of two critical sections do not interleave at the resource",
        move |_, node, probe| {
            let Probe::Accept { lock, owner, .. } = probe else { return Ok(()) };
            let (last, past) = remember(&mut sections, lock.clone(), || (*owner, BTreeSet::new()));
            if last == owner {
                return Ok(());
            }
            let previous = std::mem::replace(last, *owner);
            past.insert(previous);
            if past.contains(owner) {
                return Err(format!(
                    "{node} accepted an access of {owner} to key {lock} after {previous} had followed it"
                ));
            }
            Ok(())
        },
    )
}

/// A plausible invariant that the correct system violates: a paused holder can use its old token after the
/// lock has moved on. The behaviour `two-believers` uses it to confirm that a run reached this situation.
pub(super) fn one_believer() -> Invariant<Probe> {
    // The first and the last access under each token.
    let mut accesses: BTreeMap<Grant, (Access, Access)> = BTreeMap::new();
    Invariant::new(
        "one-believer",
        "no holder uses a token of a lock after another has used the next one",
        move |at, node, probe| {
            let Probe::Act { lock, token: Some(token), .. } = probe else { return Ok(()) };
            let access = (at, node);
            let (first, last) = remember(&mut accesses, (lock.clone(), *token), || (access, access));
            (*first, *last) = ((*first).min(access), (*last).max(access));
            for earlier in [Token(token.0.saturating_sub(1)), *token] {
                let before = accesses.get(&(lock.clone(), earlier));
                let after = accesses.get(&(lock.clone(), earlier.next()));
                if let (Some((_, (last, holder))), Some(((first, other), _))) = (before, after)
                    && last > first
                {
                    return Err(format!(
                        "{holder} used token {earlier} of lock {lock} at {last}, after {other} had used the next one at \
                         {first}"
                    ));
                }
            }
            Ok(())
        },
    )
}

/// Checks that a section stops when it is granted a different token. The new token means that its original
/// lease has expired, so it must not treat the grant as a renewal.
fn one_token() -> Invariant<Probe> {
    // The token with which each section works, and whether it has got another one since.
    let mut sections: BTreeMap<Owner, (Option<Token>, bool)> = BTreeMap::new();
    Invariant::new(
        "one-token",
        "a section stops when it is granted another token than its own",
        move |_, _, probe| {
            match *probe {
                Probe::Granted { owner, token } => {
                    sections.entry(owner).and_modify(|(own, is_over)| *is_over |= *own != token);
                }
                Probe::Act { owner, token, .. } if remember(&mut sections, owner, || (token, false)).1 => {
                    return Err(format!("{owner} goes on after a grant with another token"));
                }
                _ => {}
            }
            Ok(())
        },
    )
}

/// Checks that a Redlock server does not end a lease for another section, or for a delayed release. Clients
/// would rarely notice, because the other servers usually still keep a second holder out.
pub(super) fn grants_stay() -> Invariant<Probe> {
    // The owner of each lock at each server, and its last round.
    let mut held: BTreeMap<(NodeId, String), (Owner, Round)> = BTreeMap::new();
    Invariant::new(
        "grants-stay",
        "neither another section nor a late release ends a lease",
        move |_, node, probe| {
            let (lock, is_taken) = match probe {
                Probe::Hold { lock, owner, round, is_new } => {
                    let last = remember(&mut held, (node, lock.clone()), || (*owner, *round));
                    *last = if *is_new { (*owner, *round) } else { (last.0, last.1.max(*round)) };
                    (lock, last.0 != *owner)
                }
                Probe::Free { lock, by, round } => (
                    lock,
                    held.get(&(node, lock.clone())).is_some_and(|(owner, last)| owner != by || last > round),
                ),
                _ => return Ok(()),
            };
            if is_taken { Err(format!("{node} takes lock {lock} from its owner")) } else { Ok(()) }
        },
    )
}

#[cfg(test)]
mod tests {
    use rashomon_kit::testing::{not_recovered, violated};

    use super::*;
    use crate::lock::SectionId;

    const A: &str = "a";

    fn owner(node: u16) -> Owner {
        Owner { node: NodeId(node), incarnation: 1, section: SectionId(1) }
    }

    fn grant(token: u64, node: u16) -> (u64, u16, Probe) {
        (token, 1, Probe::Grant { lock: A.into(), token: Token(token), owner: owner(node) })
    }

    fn act(at: u64, node: u16, token: u64) -> (u64, u16, Probe) {
        let (token, owner) = (Some(Token(token)), owner(node));
        (at, node, Probe::Act { lock: A.into(), token, owner, step: 0, grants: 1, servers: 1 })
    }

    fn accept(node: u16, token: u64) -> (u64, u16, Probe) {
        (0, 2, Probe::Accept { lock: A.into(), token: Some(Token(token)), owner: owner(node), step: 1 })
    }

    fn expire(at: u64, token: u64) -> (u64, u16, Probe) {
        (at, 1, Probe::Expire { lock: A.into(), token: Token(token) })
    }

    #[test]
    fn a_token_that_was_granted_before() {
        assert_eq!(violated(all(), &[grant(1, 3), grant(3, 4)]), [""; 0]);
        assert_eq!(violated(all(), &[grant(2, 3), grant(2, 3)]), ["tokens-rise"]);
        let restart = (5, 1, Probe::ServerStart);
        assert_eq!(violated(all(), &[grant(2, 3), restart, grant(1, 3)]), ["tokens-rise"]);
    }

    #[test]
    fn two_leases_at_a_time() {
        let with =
            |more: &[(u64, u16, Probe)]| violated(all(), &[&[grant(7, 3), grant(8, 4)], more].concat());
        assert_eq!(with(&[act(7, 3, 7), act(10, 4, 8)]), [""; 0], "the first section was done");
        assert_eq!(with(&[act(12, 3, 7)]), ["one-lease"]);
        assert_eq!(
            violated(all(), &[act(12, 3, 7), grant(7, 3), grant(8, 4)]),
            ["one-lease"],
            "in any order"
        );
        let expired = [grant(7, 3), expire(8, 7), grant(8, 4), act(12, 3, 7)];
        assert_eq!(
            violated(all(), &expired),
            ["no-work-past-lease"],
            "the owner may not know that its lease expired, but only if its clock is wrong or it pauses"
        );
        assert_eq!(
            violated(all(), &[grant(7, 3), grant(9, 4), act(12, 3, 7)]),
            [""; 0],
            "a probe is missing"
        );
    }

    #[test]
    fn an_expired_lease_that_still_counts() {
        let after = |probe: Probe| violated(all(), &[grant(1, 3), expire(2, 1), (3, 1, probe)]);
        let (lock, token) = (A.to_owned(), Token(1));
        assert_eq!(after(Probe::Deny { lock: lock.clone(), token: Token(2), to: owner(4) }), [""; 0]);
        assert_eq!(after(Probe::Deny { lock: lock.clone(), token, to: owner(4) }), ["leases-end"]);
        assert_eq!(after(Probe::Renew { lock: lock.clone(), token }), ["leases-end"]);
        let release = Probe::Release { lock, token, owner: owner(3), by: owner(3) };
        assert_eq!(after(release.clone()), ["leases-end"]);
        let restarted = [grant(1, 3), expire(2, 1), (3, 1, Probe::ServerStart), (4, 1, release)];
        assert_eq!(violated(all(), &restarted), [""; 0], "the lease started anew");
    }

    #[test]
    fn a_lock_that_another_section_releases() {
        let release = |by| {
            let release = Probe::Release { lock: A.into(), token: Token(1), owner: owner(3), by: owner(by) };
            violated(all(), &[(1, 1, release)])
        };
        assert_eq!(release(3), [""; 0]);
        assert_eq!(release(4), ["released-by-owner"]);
    }

    #[test]
    fn a_token_of_two_owners() {
        assert_eq!(violated(all(), &[grant(4, 3), act(5, 3, 4)]), [""; 0]);
        assert_eq!(violated(all(), &[grant(4, 3), act(1, 4, 4)]), ["one-owner-per-token"]);
        assert_eq!(violated(all(), &[grant(4, 3), accept(4, 4)]), ["one-owner-per-token"]);
    }

    #[test]
    fn a_fence_that_falls_and_sections_that_interleave() {
        assert_eq!(violated(all(), &[accept(3, 3), accept(3, 3), accept(4, 4)]), [""; 0]);
        assert_eq!(violated(all(), &[accept(3, 4), accept(4, 3)]), ["fence-holds"]);
        let interleaved = [accept(3, 3), accept(4, 4), accept(3, 3)];
        assert_eq!(violated(all(), &interleaved), ["fence-holds", "sections-apart"]);
    }

    #[test]
    fn an_answer_overtakes_its_record() {
        assert_eq!(violated(all(), &[act(5, 3, 4), grant(4, 3)]), [""; 0]);
        assert_eq!(violated(all(), &[act(3, 3, 4), grant(4, 3)]), ["durable-before-use"]);
        let work = |step| (1, 3, Probe::Work { lock: A.into(), owner: owner(3), step });
        let written = (2, 2, accept(3, 4).2);
        assert_eq!(violated(all(), &[written.clone(), work(1)]), [""; 0]);
        assert_eq!(violated(all(), &[written, work(2)]), ["durable-before-use"]);
    }

    #[test]
    fn a_lease_runs_out_needlessly() {
        let (owner, at) = (owner(3), |ms| (Time::ZERO + Duration::from_millis(ms)).0);
        let lapse = (at(180), 3, Probe::Lapse { owner, round: Round(1), lease_ms: 200 });
        let after = |probe| violated(all(), &[act(0, 3, 1), (at(133), 3, probe), lapse.clone()]);
        assert_eq!(after(Probe::Extend { owner }), [""; 0]);
        assert_eq!(after(Probe::Extended { owner, round: Round(2) }), ["leases-renewed"]);
        assert_eq!(violated(all(), &[act(0, 3, 1), lapse]), ["leases-renewed"]);
    }

    #[test]
    fn a_lock_is_denied_to_its_owner() {
        let deny = |to| (2, 1, Probe::Deny { lock: A.into(), token: Token(1), to: owner(to) });
        assert_eq!(violated(all(), &[grant(1, 3), deny(4)]), [""; 0]);
        assert_eq!(violated(all(), &[grant(1, 3), deny(3)]), ["owner-not-denied"]);
    }

    #[test]
    fn a_holder_works_with_a_minority() {
        let check = |grants, servers| {
            let act = Probe::Act { lock: A.into(), token: None, owner: owner(7), step: 0, grants, servers };
            violated(all(), &[(1, 7, act)])
        };
        assert_eq!(check(3, 5), [""; 0]);
        assert_eq!(check(2, 4), ["majority-granted"]);
    }

    #[test]
    fn a_lock_is_never_free_again() {
        let check = |locks| not_recovered(all(), &[Probe::Status { locks }]);
        assert_eq!((check(vec![]), check(vec![A.to_owned()])), (vec![], vec!["locks-free"]));
    }

    #[test]
    fn a_holder_that_believes_for_too_long() {
        let violated = |acts: &[(u64, u16, Probe)]| violated(vec![one_believer()], acts);
        assert_eq!(violated(&[act(1, 3, 1), act(2, 3, 1), act(3, 4, 2), act(4, 5, 3)]), [""; 0]);
        assert_eq!(violated(&[act(3, 4, 2), act(1, 3, 1)]), [""; 0], "in any order");
        assert_eq!(violated(&[act(1, 3, 1), act(3, 4, 2), act(4, 3, 1)]), ["one-believer"]);
        assert_eq!(violated(&[act(1, 3, 1), act(4, 3, 1), act(3, 4, 2)]), ["one-believer"]);
    }

    #[test]
    fn a_section_goes_on_with_another_token() {
        let with = |token| {
            let granted = (2, 3, Probe::Granted { owner: owner(3), token: Some(Token(token)) });
            violated(vec![one_token()], &[act(1, 3, 7), granted, act(3, 3, 7)])
        };
        assert_eq!(with(7), [""; 0]);
        assert_eq!(with(8), ["one-token"]);
    }

    #[test]
    fn a_server_of_redlock_gives_up_a_lease() {
        let hold = |node, is_new| Probe::Hold { lock: A.into(), owner: owner(node), round: Round(2), is_new };
        let free = |node, round| Probe::Free { lock: A.into(), by: owner(node), round: Round(round) };
        let then = |probe| violated(vec![grants_stay()], &[(1, 1, hold(3, true)), (2, 1, probe)]);
        for probe in [hold(3, false), hold(4, true), free(3, 2)] {
            assert_eq!(then(probe), [""; 0]);
        }
        for probe in [hold(4, false), free(4, 2), free(3, 1)] {
            assert_eq!(then(probe), ["grants-stay"]);
        }
    }
}
