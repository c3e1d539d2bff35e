//! Acquires each lock once more at the end of a run.
//!
//! A request without a reply may have left a lock to its owner. That includes the acquires of this phase,
//! if they time out. So such a lock is released in the name of each possible owner before each attempt. No
//! reply says which of those releases had an effect, so the checkers ignore them and the attempts that
//! follow.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::generator::Invocation;
use rashomon_core::rpc::ErrorCode;
use rashomon_core::{Kind, NodeId, Op};

use super::{foreign, is_foreign, node, owner};

#[derive(Debug, Default)]
pub(super) struct LastAcquires {
    /// The nodes that serve `release`. If locks belong to a process, only one of them can free a lock.
    pub(super) servers: Vec<NodeId>,
    locks: BTreeMap<String, Lock>,
    /// The locks that get a last acquire. `None` before the end of the run.
    attempts: Option<BTreeMap<String, Attempt>>,
}

/// What the run knows about a lock.
#[derive(Debug, Default)]
struct Lock {
    /// The node at which it was last released.
    released_at: Option<NodeId>,
    /// The owners that may hold it, or may still be waiting for it.
    owners: BTreeSet<u64>,
}

#[derive(Debug)]
struct Attempt {
    /// The owner of the latest acquire.
    owner: u64,
    is_granted: bool,
    /// Whether the latest release has ended with an error for the first time, and so is sent again.
    repeats_release: bool,
}

impl LastAcquires {
    /// Handles any event. `granter` is the node from which its client has a lock.
    pub(super) fn update(&mut self, op: &Op, granter: Option<NodeId>) {
        let Some(key) = &op.key else { return };
        let lock = self.locks.entry(key.clone()).or_default();
        let attempt = self.attempts.as_mut().and_then(|attempts| attempts.get_mut(key));
        match (op.f.as_str(), op.kind, attempt) {
            ("acquire", Kind::Invoke, Some(attempt)) => attempt.owner = owner(&op.value).unwrap_or_default(),
            ("acquire", Kind::Ok, Some(attempt)) => attempt.is_granted = true,
            ("release", Kind::Invoke, _) => {}
            ("release", kind, Some(attempt)) => {
                let is_answered = kind == Kind::Ok || op.error_code() == Some(ErrorCode::PreconditionFailed);
                attempt.repeats_release = !is_answered && !attempt.repeats_release;
            }
            ("release", ..) if is_foreign(&op.value) => {}
            ("release", Kind::Ok, _) if granter == node(op) => lock.released_at = granter,
            // If locks belong to a process, a release at another node has had no effect either.
            ("acquire", Kind::Info, _) | ("release", ..) => lock.owners.extend(owner(&op.value)),
            _ => {}
        }
    }

    /// Returns an acquire of each lock that is certainly free, but only the first time.
    pub(super) fn begin(&mut self, keys: &[String], last_owner: u64) -> Vec<Invocation> {
        if self.attempts.is_some() {
            return Vec::new();
        }
        let attempts = self.attempts.insert(BTreeMap::new());
        let mut acquires = Vec::new();
        for (key, owner) in keys.iter().zip(last_owner + 1..) {
            attempts.insert(key.clone(), Attempt { owner, is_granted: false, repeats_release: false });
            if let Some(Lock { released_at: node @ Some(_), owners }) = self.locks.get(key)
                && owners.is_empty()
            {
                acquires.push(Invocation { node: *node, ..Invocation::new("acquire", key, owner) });
            }
        }
        acquires
    }

    /// The first step for each lock that may still be taken.
    pub(super) fn indeterminate(&self) -> Vec<Invocation> {
        let left = self.attempts.iter().flatten().filter(|(_, attempt)| !attempt.is_granted);
        left.filter_map(|(key, _)| self.release_after(key, None)).collect()
    }

    pub(super) fn is_preparation(&self, invocation: &Invocation) -> bool {
        let attempt = invocation.key.as_ref().and_then(|key| self.attempts.as_ref()?.get(key));
        invocation.f == "release" && attempt.is_some_and(|attempt| !attempt.is_granted)
    }

    /// The next step for the same lock. There is none after the release of a lock that was granted.
    pub(super) fn after(&self, invocation: &Invocation, completion: &Op) -> Option<Invocation> {
        let (key, attempts) = invocation.key.as_ref().zip(self.attempts.as_ref())?;
        let last_release = match (&*invocation.f, completion.kind) {
            ("acquire", Kind::Ok) => {
                return Some(Invocation {
                    f: "release".into(),
                    node: node(completion),
                    ..invocation.clone()
                });
            }
            ("acquire", Kind::Fail) if !is_foreign(&invocation.value) => return Some(invocation.clone()),
            ("acquire", _) => None,
            _ if !self.is_preparation(invocation) => return None,
            _ if attempts.get(key)?.repeats_release => return Some(invocation.clone()),
            _ => owner(&invocation.value).zip(invocation.node),
        };
        // With this distance, the attempts for different locks never have the same owner.
        let owner = attempts.get(key)?.owner + attempts.len() as u64;
        self.release_after(key, last_release)
            .or_else(|| Some(Invocation::new("acquire", key, foreign(owner))))
    }

    /// The next release of a lock. They go through all possible owners, and for each through all nodes.
    fn release_after(&self, key: &str, last: Option<(u64, NodeId)>) -> Option<Invocation> {
        let owners = self.locks.get(key)?.owners.iter();
        let all = owners.flat_map(|owner| self.servers.iter().map(move |node| (*owner, *node)));
        let (owner, node) = all.filter(|next| Some(*next) > last).min()?;
        Some(Invocation { node: Some(node), ..Invocation::new("release", key, foreign(owner)) })
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::Process;

    use super::*;

    /// Completes an operation at `n1`, and returns the next step of its lock.
    fn run(last: &mut LastAcquires, invocation: &Invocation, kind: Kind) -> Option<Invocation> {
        let op = |kind| Op {
            key: invocation.key.clone(),
            node: Some("n1".to_owned()),
            ..Op::new(Process::Client(0), kind, &*invocation.f, invocation.value.clone())
        };
        last.update(&op(Kind::Invoke), None);
        last.update(&op(kind), Some(NodeId(1)));
        last.after(invocation, &op(kind))
    }

    /// The steps that follow from these results, as `f owner`.
    fn steps(last: &mut LastAcquires, first: &Invocation, results: &[Kind]) -> String {
        let mut steps = vec![first.clone()];
        for kind in results {
            steps.extend(run(last, &steps[steps.len() - 1].clone(), *kind));
        }
        let text = |step: &Invocation| format!("{} {}", step.f, owner(&step.value).unwrap());
        steps.iter().map(text).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn a_lock_is_released_for_each_possible_owner_before_each_attempt() {
        use Kind::{Fail, Info, Ok};
        let mut last = LastAcquires { servers: NodeId::first(2), ..LastAcquires::default() };
        run(&mut last, &Invocation::new("release", "0", 1), Ok);
        run(&mut last, &Invocation::new("release", "1", 2), Fail);
        let keys = ["0", "1", "2"].map(str::to_owned);
        let [free] = &last.begin(&keys, 10)[..] else { panic!("one lock is certainly free") };
        assert_eq!(
            steps(&mut last, free, &[Fail, Info, Fail, Fail, Ok, Ok, Ok]),
            "acquire 11, acquire 11, release 11, release 11, release 11, acquire 14, release 14"
        );
        assert!(last.begin(&keys, 20).is_empty());
        let [taken] = &last.indeterminate()[..] else { panic!("one lock may be taken") };
        assert_eq!(
            steps(&mut last, taken, &[Ok, Ok, Fail, Ok, Ok, Ok, Ok]),
            "release 2, release 2, acquire 15, release 2, release 2, acquire 18, release 18"
        );
    }
}
