//! What must hold of the nodes, checked with their probes. AC1 to AC4 are properties of atomic commitment
//! from Bernstein, Hadzilacos and Goodman, section 7.3.
//!
//! Probes of different nodes arrive in any order, so no invariant depends on which of two nodes reported
//! first. A missing probe never violates an invariant.
//!
//! AC5 says that all nodes decide once all failures are repaired. Only a simulation can check that by the
//! nodes themselves. Against real processes, the checker `atomic-commitment` checks it by the final reads.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::rpc::RequestId;
use rashomon_core::{Invariant, NodeId, SmallMap, Time};
use rashomon_kit::remember;

use super::account::AccountId;
use super::coordinator::REPORTED_SESSIONS;
use super::protocol::{Decision, Probe, TransactionId, Vote};

/// All invariants of two-phase commit.
pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![
        agreement(),
        irreversible(),
        unanimity(),
        non_triviality(),
        begun_once(),
        executed_once(),
        steps_in_order(),
        votes_survive(),
        commits_survive(),
        sessions_survive(),
        locks_held_in_doubt(),
        exclusive_locks(),
        bounded_accounts(),
        termination(),
    ]
}

fn termination() -> Invariant<Probe> {
    Invariant::once_recovered(
        "ac5-termination",
        "AC5: once the faults are over, all nodes decide, and forget the transaction or release its locks",
        |status| {
            let unfinished = status.iter().find_map(|(node, probe)| match probe {
                Probe::Status { unfinished } => Some((node, unfinished.first()?)),
                _ => None,
            });
            unfinished.map_or(Ok(()), |(node, transaction)| {
                Err(format!("transaction {transaction} has not ended at {node}"))
            })
        },
    )
}

/// The decisions that a probe reports: a new one, or all that a node remembers when it starts.
fn decisions(probe: &Probe) -> Vec<(TransactionId, Decision)> {
    match probe {
        Probe::Decide { transaction, decision, .. } => vec![(*transaction, *decision)],
        Probe::Boot { committed, aborted, .. } => {
            let committed = committed.iter().map(|transaction| (*transaction, Decision::Commit));
            committed.chain(aborted.iter().map(|transaction| (*transaction, Decision::Abort))).collect()
        }
        _ => Vec::new(),
    }
}

fn agreement() -> Invariant<Probe> {
    let mut first: BTreeMap<TransactionId, (Decision, NodeId)> = BTreeMap::new();
    Invariant::new(
        "ac1-agreement",
        "AC1: all nodes that reach a decision reach the same, also after recovery",
        move |_, node, probe| {
            for (transaction, decision) in decisions(probe) {
                let (earlier, other) = *remember(&mut first, transaction, || (decision, node));
                if earlier != decision {
                    return Err(format!(
                        "transaction {transaction}: {other} decided to {earlier}, and {node} to {decision}"
                    ));
                }
            }
            Ok(())
        },
    )
}

fn irreversible() -> Invariant<Probe> {
    let mut first: BTreeMap<(TransactionId, NodeId), Decision> = BTreeMap::new();
    Invariant::new(
        "ac2-irreversible",
        "AC2: no node changes a decision or resumes a transaction that it has committed, also not in a restart",
        move |_, node, probe| {
            if let Probe::Lock { transaction, .. } = probe
                && first.get(&(*transaction, node)) == Some(&Decision::Commit)
            {
                return Err(format!("transaction {transaction}: {node} committed, and then locked again"));
            }
            for (transaction, decision) in decisions(probe) {
                let earlier = *remember(&mut first, (transaction, node), || decision);
                if earlier != decision {
                    return Err(format!(
                        "transaction {transaction}: {node} decided to {earlier}, and then to {decision}"
                    ));
                }
            }
            Ok(())
        },
    )
}

fn unanimity() -> Invariant<Probe> {
    // The last vote against each transaction, and the first decision to commit it.
    let mut against: BTreeMap<TransactionId, NodeId> = BTreeMap::new();
    let mut committed: BTreeMap<TransactionId, NodeId> = BTreeMap::new();
    Invariant::new(
        "ac3-unanimity",
        "AC3: the decision is to commit only if all participants voted yes",
        move |_, node, probe| {
            let transaction = match probe {
                Probe::Vote { transaction, vote: Vote::No } => {
                    *remember(&mut against, *transaction, || node) = node;
                    transaction
                }
                Probe::Decide { transaction, decision: Decision::Commit, participants, agreed } => {
                    if let Some(missing) = participants.iter().find(|node| !agreed.contains(node)) {
                        return Err(format!(
                            "transaction {transaction}: {node} decided to commit without the vote of {missing}"
                        ));
                    }
                    remember(&mut committed, *transaction, || node);
                    transaction
                }
                _ => return Ok(()),
            };
            match (against.get(transaction), committed.get(transaction)) {
                (Some(voter), Some(node)) => {
                    Err(format!("transaction {transaction}: {voter} voted no, and {node} decided to commit"))
                }
                _ => Ok(()),
            }
        },
    )
}

fn non_triviality() -> Invariant<Probe> {
    Invariant::new(
        "ac4-non-triviality",
        "AC4: the coordinator does not abort a transaction for which all participants voted yes",
        |_, node, probe| match probe {
            // Only the coordinator names participants.
            Probe::Decide { transaction, decision: Decision::Abort, participants, agreed }
                if !participants.is_empty() && participants.iter().all(|node| agreed.contains(node)) =>
            {
                Err(format!("transaction {transaction}: all voted yes, and {node} decided to abort"))
            }
            _ => Ok(()),
        },
    )
}

/// Checks that transaction ids are never reused, and that a request begins at most one transaction in each
/// epoch. The request may begin again after a restart, because the restart aborts all undecided transactions.
fn begun_once() -> Invariant<Probe> {
    let mut last = TransactionId::default();
    let mut requests: BTreeMap<(u64, RequestId), TransactionId> = BTreeMap::new();
    let promise = "every transaction has a new name, and a transfer begins at most one in an epoch";
    Invariant::new("begun-once", promise, move |_, node, probe| {
        let Probe::Begin { transaction, request } = probe else { return Ok(()) };
        let before = std::mem::replace(&mut last, *transaction);
        if *transaction <= before {
            return Err(format!("{node} began transaction {transaction} after {before}"));
        }
        let Some(request) = request else { return Ok(()) };
        let first = *remember(&mut requests, (transaction.epoch, *request), || *transaction);
        if first != *transaction {
            return Err(format!("{node} began the transactions {first} and {transaction} for one request"));
        }
        Ok(())
    })
}

/// Checks that a participant's process executes a transaction at most once. A request to vote identifies only
/// the process, so after a second execution it could vote for the first one, whose locks were released.
fn executed_once() -> Invariant<Probe> {
    let mut executed: BTreeMap<(TransactionId, NodeId, u32), bool> = BTreeMap::new();
    let promise = "an incarnation of a participant executes a transaction at most once";
    Invariant::new("executed-once", promise, move |_, node, probe| {
        let Probe::Execute { transaction, incarnation } = probe else { return Ok(()) };
        if std::mem::replace(remember(&mut executed, (*transaction, node, *incarnation), || false), true) {
            return Err(format!("transaction {transaction}: {node} executed it twice in one incarnation"));
        }
        Ok(())
    })
}

/// The steps of a transaction that commits, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Lock,
    Vote,
    Decide,
    Install,
    End,
}

/// Checks that the steps of a transaction happen in order across all nodes, as two-phase locking and forced
/// records require. A probe is held back until the preceding record is on disk. So if a message is sent too
/// early, the times of the probes show it, even without a crash.
fn steps_in_order() -> Invariant<Probe> {
    let mut locked: BTreeMap<(TransactionId, NodeId), Time> = BTreeMap::new();
    let mut transactions: BTreeMap<TransactionId, Vec<(Step, Time, NodeId)>> = BTreeMap::new();
    Invariant::new(
        "steps-in-order",
        "all participants lock, all vote, the coordinator commits, all writers commit, and then the coordinator forgets",
        move |at, node, probe| {
            let (transaction, step) = match probe {
                Probe::Lock { transaction, .. } => {
                    *remember(&mut locked, (*transaction, node), || at) = at;
                    return Ok(());
                }
                Probe::Vote { transaction, vote: Vote::Yes | Vote::ReadOnly } => (*transaction, Step::Vote),
                Probe::Decide { transaction, decision: Decision::Commit, participants, .. } => {
                    (*transaction, if participants.is_empty() { Step::Install } else { Step::Decide })
                }
                Probe::End { transaction } => (*transaction, Step::End),
                _ => return Ok(()),
            };
            // Only the locks of a vote count: a participant that restarts may lock again later.
            let lock = locked.remove(&(transaction, node)).filter(|_| step == Step::Vote);
            let steps = remember(&mut transactions, transaction, Vec::new);
            steps.extend(lock.map(|since| (Step::Lock, since, node)));
            steps.push((step, at, node));
            steps.sort_unstable();
            match steps.iter().zip(&steps[1..]).find(|((_, first, _), (_, second, _))| first > second) {
                Some(((first, late, one), (second, early, other))) => Err(format!(
                    "transaction {transaction}: step {second:?} of {other} at {early} came before step {first:?} of \
                     {one} at {late}"
                )),
                None => Ok(()),
            }
        },
    )
}

/// The transactions for which a node voted yes, until it reports a decision. A node has few of them.
#[derive(Default)]
struct Doubts(BTreeSet<(NodeId, TransactionId)>);

impl Doubts {
    fn observe(&mut self, node: NodeId, probe: &Probe) {
        if let Probe::Vote { transaction, vote: Vote::Yes } = probe {
            self.0.insert((node, *transaction));
        }
        for (transaction, _) in decisions(probe) {
            self.0.remove(&(node, transaction));
        }
    }
}

fn votes_survive() -> Invariant<Probe> {
    let mut doubts = Doubts::default();
    Invariant::new(
        "votes-survive",
        "a participant that voted yes and restarts remembers the vote, or the decision",
        move |_, node, probe| {
            doubts.observe(node, probe);
            let Probe::Boot { prepared, .. } = probe else { return Ok(()) };
            let forgotten = |(other, transaction): &&(NodeId, TransactionId)| {
                *other == node && !prepared.contains(transaction)
            };
            let Some(doubt) = doubts.0.iter().find(forgotten).copied() else { return Ok(()) };
            doubts.0.remove(&doubt);
            Err(format!("transaction {}: {node} voted yes, restarted, and is not prepared for it", doubt.1))
        },
    )
}

/// Checks that a participant still knows after a restart that a committed transaction is over. Otherwise late
/// messages could make the participant install the transaction again.
fn commits_survive() -> Invariant<Probe> {
    let mut commits: SmallMap<NodeId, BTreeMap<TransactionId, Time>> = SmallMap::new();
    let promise = "a participant that committed and restarts knows that the transaction is over";
    Invariant::new("commits-survive", promise, move |at, node, probe| {
        if let Probe::Decide { transaction, decision: Decision::Commit, participants, .. } = probe
            && participants.is_empty()
        {
            remember(commits.entry(node).or_default(), *transaction, || at);
        }
        let Probe::Boot { committed, forgotten, .. } = probe else { return Ok(()) };
        let mut latest = commits.entry(node).or_default().iter().rev().take_while(|(id, _)| *id > forgotten);
        let lost = latest.find(|(id, _)| !committed.contains(id));
        lost.map_or(Ok(()), |(id, at)| {
            Err(format!("transaction {id}: {node} committed at {at}, and has forgotten it after a restart"))
        })
    })
}

/// Checks that the coordinator still knows after a restart which requests committed. Otherwise a repeated
/// transfer could take effect twice, or succeed without an effect.
fn sessions_survive() -> Invariant<Probe> {
    let mut undecided: BTreeMap<TransactionId, RequestId> = BTreeMap::new();
    // The latest request of each session that has committed, and the latest that has not.
    let mut decided: BTreeMap<(u64, bool), (u64, TransactionId)> = BTreeMap::new();
    let promise = "a coordinator that restarts knows which requests committed";
    Invariant::new("sessions-survive", promise, move |_, node, probe| {
        match probe {
            Probe::Begin { transaction, request: Some(request) } => {
                remember(&mut undecided, *transaction, || *request);
            }
            Probe::Decide { transaction, decision, participants, .. } if !participants.is_empty() => {
                if let Some(RequestId { session, sequence }) = undecided.remove(transaction) {
                    let new = (sequence, *transaction);
                    let latest = remember(&mut decided, (session, *decision == Decision::Commit), || new);
                    *latest = new.max(*latest);
                }
            }
            Probe::Coordinator { epoch, committed } => {
                let last: BTreeMap<_, _> = committed.iter().map(|id| (id.session, id.sequence)).collect();
                let end = committed.get(REPORTED_SESSIONS - 1).map_or(u64::MAX, |id| id.session);
                for ((session, is_commit), (sequence, id)) in decided.range(..=(end, true)) {
                    // A request that aborted in an earlier epoch may have begun again.
                    let wrong = if *is_commit && last.get(session) < Some(sequence) {
                        "has not committed"
                    } else if !is_commit && id.epoch + 1 == *epoch && last.get(session) == Some(sequence) {
                        "has committed"
                    } else {
                        continue;
                    };
                    return Err(format!("after a restart, {node} says that the request of {id} {wrong}"));
                }
            }
            _ => {}
        }
        Ok(())
    })
}

fn locks_held_in_doubt() -> Invariant<Probe> {
    let mut doubts = Doubts::default();
    Invariant::new(
        "locks-held-in-doubt",
        "a participant that voted yes keeps its locks until it knows the decision",
        move |_, node, probe| {
            doubts.observe(node, probe);
            match probe {
                Probe::Unlock { transaction } if doubts.0.remove(&(node, *transaction)) => Err(format!(
                    "transaction {transaction}: {node} voted yes, and released its locks before it knew the decision"
                )),
                _ => Ok(()),
            }
        },
    )
}

fn exclusive_locks() -> Invariant<Probe> {
    // The accounts that each transaction has locked at each node, and whether exclusively.
    let mut locks: BTreeMap<(NodeId, TransactionId), (Vec<AccountId>, bool)> = BTreeMap::new();
    Invariant::new(
        "exclusive-locks",
        "an account that a transaction may change is locked by no other",
        move |_, node, probe| match probe {
            Probe::Boot { .. } => {
                // Locks are only in memory.
                locks.retain(|(other, _), _| *other != node);
                Ok(())
            }
            Probe::Unlock { transaction } => {
                locks.remove(&(node, *transaction));
                Ok(())
            }
            Probe::Lock { transaction, accounts, exclusive } => {
                let conflict = locks.iter().find_map(|((holder, other), (locked, alone))| {
                    let conflicts = *holder == node && other != transaction && (*exclusive || *alone);
                    let account = accounts.iter().find(|account| conflicts && locked.contains(account))?;
                    Some(format!(
                        "{node} locked account {} of bank {} for transaction {transaction}, while {other} had locked it",
                        account.1, account.0
                    ))
                });
                locks.insert((node, *transaction), (accounts.clone(), *exclusive));
                conflict.map_or(Ok(()), Err)
            }
            _ => Ok(()),
        },
    )
}

/// A plausible invariant that the correct system violates: a participant can be blocked. The behaviour
/// `blocking` uses it to confirm that a run reached this situation.
pub(super) fn doubt_is_short() -> Invariant<Probe> {
    Invariant::new(
        "doubt-is-short",
        "a participant that voted yes and asks for the decision gets an answer",
        |_, node, probe| match probe {
            Probe::Blocked { transaction } => Err(format!(
                "transaction {transaction}: {node} voted yes, asked for the decision, and got no answer"
            )),
            _ => Ok(()),
        },
    )
}

/// Checks that no account exceeds its limit of transfers. An account that outgrows a message can no longer be
/// read.
fn bounded_accounts() -> Invariant<Probe> {
    Invariant::new("bounded-accounts", "no transfer is prepared for a full account", |_, node, probe| {
        match probe {
            Probe::Grow { transfers, most } if transfers > most => {
                Err(format!("{node} prepares transfer {transfers} of an account that has room for {most}"))
            }
            _ => Ok(()),
        }
    })
}

#[cfg(test)]
mod tests {
    use rashomon_kit::testing;

    use super::*;
    use crate::two_phase_commit::AccountNumber;

    const T: TransactionId = TransactionId { epoch: 1, number: 4 };
    const OTHER: TransactionId = TransactionId { epoch: 1, number: 5 };

    fn violated(probes: &[(u16, Probe)]) -> Vec<&'static str> {
        let probes: Vec<_> = probes.iter().map(|(node, probe)| (0, *node, probe.clone())).collect();
        testing::violated(all(), &probes)
    }

    fn decide(transaction: TransactionId, decision: Decision) -> Probe {
        Probe::Decide { transaction, decision, participants: Vec::new(), agreed: Vec::new() }
    }

    /// The decision of a coordinator with the participants n2 and n3.
    fn count(decision: Decision, agreed: &[u16]) -> (u16, Probe) {
        let agreed = agreed.iter().copied().map(NodeId).collect();
        (1, Probe::Decide { transaction: T, decision, participants: vec![NodeId(2), NodeId(3)], agreed })
    }

    fn vote(vote: Vote) -> Probe {
        Probe::Vote { transaction: T, vote }
    }

    fn boot(prepared: &[TransactionId], committed: &[TransactionId], aborted: &[TransactionId]) -> Probe {
        let (prepared, committed, aborted) = (prepared.to_vec(), committed.to_vec(), aborted.to_vec());
        Probe::Boot { prepared, committed, aborted, forgotten: TransactionId::default() }
    }

    #[test]
    fn nodes_decide_differently() {
        let then = |second: Probe| violated(&[(1, decide(T, Decision::Commit)), (2, second)]);
        assert_eq!(then(decide(T, Decision::Commit)), [""; 0]);
        assert_eq!(then(decide(OTHER, Decision::Abort)), [""; 0]);
        assert_eq!(then(decide(T, Decision::Abort)), ["ac1-agreement"]);
        assert_eq!(then(boot(&[], &[], &[T])), ["ac1-agreement"]);
    }

    #[test]
    fn a_node_changes_its_decision() {
        let then = |second| violated(&[(2, decide(T, Decision::Abort)), (2, decide(T, second))]);
        assert_eq!(then(Decision::Abort), [""; 0]);
        assert_eq!(then(Decision::Commit), ["ac1-agreement", "ac2-irreversible"]);
    }

    #[test]
    fn a_commit_against_a_vote() {
        let (no, commit) = ((3, vote(Vote::No)), (1, decide(T, Decision::Commit)));
        assert_eq!(violated(&[no.clone(), (1, decide(T, Decision::Abort))]), [""; 0]);
        assert_eq!(violated(&[no.clone(), commit.clone()]), ["ac3-unanimity"]);
        assert_eq!(violated(&[commit, no]), ["ac3-unanimity"], "in any order");
        assert_eq!(violated(&[count(Decision::Commit, &[2, 3])]), [""; 0]);
        assert_eq!(violated(&[count(Decision::Commit, &[2])]), ["ac3-unanimity"]);
    }

    #[test]
    fn an_abort_without_a_reason() {
        assert_eq!(violated(&[count(Decision::Abort, &[2])]), [""; 0]);
        assert_eq!(violated(&[count(Decision::Abort, &[])]), [""; 0]);
        assert_eq!(violated(&[count(Decision::Abort, &[2, 3])]), ["ac4-non-triviality"]);
        assert_eq!(violated(&[(2, decide(T, Decision::Abort))]), [""; 0], "a participant counts no votes");
    }

    #[test]
    fn a_step_comes_too_early_or_again() {
        let lock = Probe::Lock { transaction: T, accounts: Vec::new(), exclusive: true };
        let (yes, commit) = (vote(Vote::Yes), decide(T, Decision::Commit));
        let then = |more: &[(u64, u16, Probe)]| {
            testing::violated(all(), &[&[(1, 2, yes.clone()), (2, 3, lock.clone())], more].concat())
        };
        let end = |at| (at, 1, Probe::End { transaction: T });
        assert_eq!(then(&[end(4), (3, 3, commit.clone())]), [""; 0], "n3 locked after a restart");
        assert_eq!(then(&[end(4), (5, 3, commit.clone())]), ["steps-in-order"]);
        assert_eq!(then(&[(3, 3, yes.clone())]), ["steps-in-order"], "n2 voted before n3 had its locks");
        assert_eq!(then(&[(3, 3, commit), (4, 3, lock.clone())]), ["ac2-irreversible"]);
    }

    #[test]
    fn a_name_or_a_request_is_used_again() {
        let begin = |transaction, sequence| {
            (1, Probe::Begin { transaction, request: Some(RequestId { session: 1, sequence }) })
        };
        assert_eq!(violated(&[begin(T, 1), begin(TransactionId { epoch: 2, number: 1 }, 1)]), [""; 0]);
        assert_eq!(violated(&[begin(T, 1), begin(OTHER, 1)]), ["begun-once"]);
        assert_eq!(violated(&[begin(T, 1), begin(T, 2)]), ["begun-once"]);
    }

    #[test]
    fn a_transaction_is_executed_again() {
        let execute = |node, incarnation| (node, Probe::Execute { transaction: T, incarnation });
        assert_eq!(violated(&[execute(2, 7), execute(3, 7), execute(2, 8)]), [""; 0]);
        assert_eq!(violated(&[execute(2, 7), execute(2, 7)]), ["executed-once"]);
    }

    #[test]
    fn a_restart_loses_a_vote() {
        let then = |node, second: Probe| violated(&[(2, vote(Vote::Yes)), (node, second)]);
        assert_eq!(then(2, boot(&[T], &[], &[])), [""; 0]);
        assert_eq!(then(2, boot(&[], &[T], &[])), [""; 0]);
        assert_eq!(then(2, boot(&[], &[], &[T])), [""; 0]);
        assert_eq!(then(3, boot(&[], &[], &[])), [""; 0]);
        assert_eq!(then(2, boot(&[], &[], &[])), ["votes-survive"]);
        let start = (2, boot(&[], &[], &[]));
        assert_eq!(violated(&[(2, vote(Vote::No)), start.clone()]), [""; 0]);
        assert_eq!(violated(&[(2, vote(Vote::Yes)), (2, decide(T, Decision::Abort)), start]), [""; 0]);
    }

    #[test]
    fn a_restart_loses_a_commit() {
        let then = |second: Probe| violated(&[(2, decide(T, Decision::Commit)), (2, second)]);
        let over = Probe::Boot { prepared: vec![], committed: vec![], aborted: vec![], forgotten: T };
        assert_eq!([then(boot(&[], &[T], &[])), then(over)], [[""; 0]; 2]);
        assert_eq!(then(boot(&[], &[], &[])), ["commits-survive"]);
    }

    #[test]
    fn a_restart_changes_the_result_of_a_request() {
        let request = |sequence| RequestId { session: 1, sequence };
        let check = |decision, epoch, last| {
            let begin = (1, Probe::Begin { transaction: T, request: Some(request(5)) });
            let decide = count(decision, if decision == Decision::Commit { &[2, 3] } else { &[] });
            violated(&[begin, decide, (1, Probe::Coordinator { epoch, committed: vec![request(last)] })])
        };
        assert_eq!([check(Decision::Commit, 2, 5), check(Decision::Abort, 2, 6)], [[""; 0]; 2]);
        assert_eq!([check(Decision::Commit, 2, 4), check(Decision::Abort, 2, 5)], [["sessions-survive"]; 2]);
        assert_eq!(check(Decision::Abort, 3, 5), [""; 0], "it began again");
    }

    #[test]
    fn locks_are_released_in_doubt() {
        let unlock = |node| (node, Probe::Unlock { transaction: T });
        let yes = (2, vote(Vote::Yes));
        assert_eq!(violated(&[yes.clone(), (2, decide(T, Decision::Commit)), unlock(2)]), [""; 0]);
        assert_eq!(violated(&[yes.clone(), unlock(3)]), [""; 0]);
        assert_eq!(violated(&[yes, unlock(2)]), ["locks-held-in-doubt"]);
        assert_eq!(violated(&[(2, vote(Vote::ReadOnly)), unlock(2)]), [""; 0]);
    }

    #[test]
    fn a_transaction_never_ends() {
        let check = |unfinished| testing::not_recovered(all(), &[Probe::Status { unfinished }]);
        assert_eq!((check(vec![]), check(vec![T])), (vec![], vec!["ac5-termination"]));
    }

    #[test]
    fn an_account_is_locked_twice() {
        let lock = |transaction, account, exclusive| {
            let accounts = vec![("b".to_owned(), AccountNumber(account))];
            (2, Probe::Lock { transaction, accounts, exclusive })
        };
        let exclusive = lock(T, 0, true);
        assert_eq!(violated(&[exclusive.clone(), lock(OTHER, 0, true)]), ["exclusive-locks"]);
        assert_eq!(violated(&[exclusive.clone(), lock(OTHER, 0, false)]), ["exclusive-locks"]);
        assert_eq!(violated(&[exclusive.clone(), lock(OTHER, 1, true)]), [""; 0]);
        let unlock = (2, Probe::Unlock { transaction: T });
        assert_eq!(violated(&[exclusive.clone(), unlock, lock(OTHER, 0, true)]), [""; 0]);
        assert_eq!(violated(&[exclusive, (2, boot(&[], &[], &[])), lock(OTHER, 0, true)]), [""; 0]);
        assert_eq!(violated(&[lock(T, 0, false), lock(OTHER, 0, false)]), [""; 0]);
        assert_eq!(violated(&[lock(T, 0, false), lock(OTHER, 0, true)]), ["exclusive-locks"]);
    }

    #[test]
    fn an_account_grows_too_large() {
        let grow = |transfers| {
            rashomon_kit::testing::violated(all(), &[(1, 2, Probe::Grow { transfers, most: 24 })])
        };
        assert_eq!(grow(24), [""; 0]);
        assert_eq!(grow(25), ["bounded-accounts"]);
    }
}
