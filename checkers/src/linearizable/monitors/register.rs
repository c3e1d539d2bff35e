//! A register with reads, writes and cas, where each value was written only once.
//!
//! Then the value that an operation read identifies the operation that wrote it. The algorithm follows
//! Gibbons and Korach (1997), extended by cas. A *cluster* is a write, its reads, the cas that replaced its
//! value, the reads of that value, and so on. In any valid order the operations of a cluster are adjacent,
//! and the cluster of the initial value comes first. Let f be the first return in a cluster and s the last
//! call. Cluster A must precede cluster B exactly when f(A) < s(B). The interval between f and s is the
//! *zone* of the cluster:
//!
//! - With f < s it is a *forward* zone: the register certainly had these values from f to s.
//! - With s < f it is a *backward* zone: the cluster fits into any instant between s and f.
//!
//! There is no order if two forward zones overlap or if a backward zone lies inside a forward one, because
//! then each of the two clusters must precede the other. Otherwise there is one. (Longer cycles need no
//! check. In a minimal longer cycle, no cluster precedes its successor's successor, so s would increase all
//! the way round, which is impossible.)
//!
//! A pending operation takes effect if an operation that takes effect requires its value. Otherwise it is
//! left out, since it could not help.
//!
//! A failed cas shows only what the value was not. The monitor inserts it into the order of the other
//! operations, at a point between its call and return where the register has another value. If there is no
//! such point, the key is left to the search.
//!
//! A conflict between clusters needs only a few operations of each. Each pending operation among them also
//! needs a definite operation that requires its value.

use rustc_hash::FxHashMap;

use super::{Conflict, Decision, deletes, find_reversal};
use crate::linearizable::Effect;
use crate::linearizable::key_history::{KeyHistory, NEVER, NO_OP, Operation};

/// One value of the register.
#[derive(Clone, Copy, Debug)]
struct Version {
    /// The write or cas that wrote this value.
    writer: u32,
    /// The cas that replaced this value, if any.
    replaced_by: u32,
    /// The first of its reads in the order of their calls. The others follow in [`Versions::next_read`].
    first_read: u32,
    /// The earliest return among the operation that wrote this value and those that read it.
    first_return: u32,
    /// The latest call among these operations.
    last_call: u32,
}

const UNUSED: Version =
    Version { writer: NO_OP, replaced_by: NO_OP, first_read: NO_OP, first_return: NEVER, last_call: 0 };

/// The values of a register with their operations.
struct Versions<'v> {
    history: &'v KeyHistory,
    /// The operations of the history, whose effects may be weaker than there.
    operations: &'v [Operation],
    /// The values, indexed by their state numbers.
    list: Vec<Version>,
    /// For each read, the next read of the same version.
    next_read: Vec<u32>,
    /// Maps each operation without a response that must have taken effect to a completed operation whose
    /// result requires it.
    required_by: FxHashMap<u32, u32>,
}

/// A write, the chain of cas operations that replaced its value, and the reads of all these values. They are
/// adjacent in any valid order.
#[derive(Clone, Copy, Debug)]
struct Cluster {
    /// The value with which the cluster begins.
    root: u32,
    /// The earliest return in the cluster. The cluster's *zone* is the interval between this and `last_call`.
    first_return: u32,
    /// The latest call among these operations.
    last_call: u32,
}

impl Cluster {
    /// The start of the zone, which is the sort key of clusters. A backward zone that starts inside a forward
    /// zone thus sorts after it.
    fn start(&self) -> u32 {
        self.first_return.min(self.last_call)
    }
}

/// Checks one key of a register. An error says why the key needs the general search instead.
pub(super) fn check(history: &KeyHistory) -> Result<Decision, &'static str> {
    if history.operations.iter().any(|operation| deletes::is_delete(history, operation)) {
        return deletes::find_conflict(history).map(Err);
    }
    match decide(history, &history.operations, history.object.state_count())? {
        Ok(order) => place_failed_cas(history, order),
        conflict => Ok(conflict),
    }
}

/// Orders all operations but the failed cas. They have the times of `history`, and name this many `states`.
pub(super) fn decide(
    history: &KeyHistory,
    operations: &[Operation],
    states: usize,
) -> Result<Decision, &'static str> {
    let mut versions = Versions::new(history, operations, states)?;
    let order =
        versions.include_pending().and_then(|()| versions.link_reads()).and_then(|()| versions.order());
    // A pending operation contributes to a conflict only together with a definite one that requires it.
    let definite = |op: &usize| versions.required_by.get(&(*op as u32)).copied().unwrap_or(NO_OP);
    Ok(order.map_err(|Conflict { ops, .. }| {
        Conflict::between(ops.iter().flat_map(|op| [*op as u32, definite(op)]))
    }))
}

impl<'v> Versions<'v> {
    fn new(
        history: &'v KeyHistory,
        operations: &'v [Operation],
        states: usize,
    ) -> Result<Versions<'v>, &'static str> {
        let mut list = vec![UNUSED; states];
        for (operation, op) in operations.iter().zip(0..) {
            match operation.effect {
                Effect::Write(state) | Effect::Cas(_, state) => {
                    let writer = &mut list[state as usize].writer;
                    if *writer != NO_OP {
                        return Err("a value was written twice");
                    }
                    *writer = op;
                }
                Effect::Read(_) | Effect::ReadOnly => {}
                Effect::Unknown => {
                    return Err("the model is not a register: the result of an update depends on the state");
                }
            }
        }
        let next_read = vec![NO_OP; operations.len()];
        Ok(Versions { history, operations, list, next_read, required_by: FxHashMap::default() })
    }

    fn version(&self, state: u32) -> &Version {
        &self.list[state as usize]
    }

    /// The value that replaced this one by cas, if one did.
    fn successor(&self, state: u32) -> Option<u32> {
        let cas = self.version(state).replaced_by;
        (cas != NO_OP).then(|| self.operations[cas as usize].effect.resulting_state()).flatten()
    }

    fn is_pending(&self, op: u32) -> bool {
        self.operations[op as usize].ret == NEVER
    }

    fn takes_effect(&self, op: u32) -> bool {
        !self.is_pending(op) || self.required_by.contains_key(&op)
    }

    /// Finds the pending operations that take effect. A value that no operation wrote is a conflict.
    fn include_pending(&mut self) -> Result<(), Conflict> {
        for (operation, op) in self.operations.iter().zip(0..) {
            if operation.ret == NEVER {
                continue;
            }
            let mut required = operation.effect.required_state();
            while let Some(state) = required.take() {
                let writer = self.version(state).writer;
                if writer == NO_OP {
                    if state != self.history.initial {
                        return Err(Conflict::between([op]));
                    }
                } else if self.is_pending(writer) && !self.required_by.contains_key(&writer) {
                    self.required_by.insert(writer, op);
                    required = self.operations[writer as usize].effect.required_state();
                }
            }
        }
        Ok(())
    }

    /// Links reads and cas to their versions. Two cas that replaced the same version are a conflict.
    fn link_reads(&mut self) -> Result<(), Conflict> {
        for op in (0..self.operations.len() as u32).rev() {
            let operation = self.operations[op as usize];
            if !self.takes_effect(op) {
                continue;
            }
            if let Effect::Cas(from, _) = operation.effect {
                let other = std::mem::replace(&mut self.list[from as usize].replaced_by, op);
                if other != NO_OP {
                    return Err(Conflict::between([op, other]));
                }
            }
            let (Effect::Read(state) | Effect::Write(state) | Effect::Cas(_, state)) = operation.effect
            else {
                continue;
            };
            let version = &mut self.list[state as usize];
            version.first_return = version.first_return.min(operation.ret);
            version.last_call = version.last_call.max(operation.call);
            if version.writer != op {
                self.next_read[op as usize] = std::mem::replace(&mut version.first_read, op);
            }
        }
        Ok(())
    }

    /// Orders the clusters by the start of their zones. If that order contradicts real time, so does any
    /// other.
    fn order(&self) -> Result<Vec<u32>, Conflict> {
        let operations = self.operations;
        let writes = operations.iter().zip(0..).filter_map(|(operation, op)| match operation.effect {
            Effect::Write(state) if self.takes_effect(op) => Some(state),
            _ => None,
        });
        let mut clusters = vec![self.cluster(self.history.initial)];
        clusters.extend(writes.map(|root| self.cluster(root)));
        clusters[1..].sort_unstable_by_key(Cluster::start);
        let mut order: Vec<u32> = Vec::with_capacity(operations.len());
        order.extend(clusters.iter().flat_map(|cluster| self.members(cluster.root)));
        if let Some((late, early)) = find_reversal(self.history, order.iter().copied()) {
            let pair = [order[late], order[early]];
            let evidence = match pair.map(|op| self.root(op)) {
                [one, two] if one != two => self.evidence(&self.cluster(one), &self.cluster(two)),
                _ => Vec::new(),
            };
            return Err(Conflict::between(evidence.into_iter().chain(pair)));
        }
        // Cas that replace each other's values in a cycle are in no cluster.
        let mut is_placed = vec![false; operations.len()];
        for op in &order {
            is_placed[*op as usize] = true;
        }
        let is_missing = |op: &u32| {
            let is_failed_cas = operations[*op as usize].effect == Effect::ReadOnly;
            !is_placed[*op as usize] && !is_failed_cas && self.takes_effect(*op)
        };
        match (0..operations.len() as u32).find(is_missing) {
            Some(op) => Err(Conflict::between([op])),
            None => Ok(order),
        }
    }

    /// The operations of a cluster in the order of its values. The reads of a value are in the order of their
    /// calls.
    fn members(&self, root: u32) -> impl Iterator<Item = u32> {
        std::iter::successors(Some(root), |state| self.successor(*state)).flat_map(move |state| {
            let version = self.version(state);
            let some = |op: u32| (op != NO_OP).then_some(op);
            let reads = std::iter::successors(some(version.first_read), move |read| {
                some(self.next_read[*read as usize])
            });
            some(version.writer).into_iter().chain(reads)
        })
    }

    /// The value with which the cluster of an operation begins.
    fn root(&self, op: u32) -> u32 {
        let effect = |op: u32| self.operations.get(op as usize).map(|operation| operation.effect);
        let own = effect(op).and_then(|effect| effect.resulting_state().or(effect.required_state()));
        let replaced = |state: &u32| effect(self.version(*state).writer)?.required_state();
        std::iter::successors(own, replaced).last().expect("an operation of a cluster has a value")
    }

    fn cluster(&self, root: u32) -> Cluster {
        let mut cluster = Cluster { root, first_return: NEVER, last_call: 0 };
        for state in std::iter::successors(Some(root), |state| self.successor(*state)) {
            let Version { first_return, last_call, .. } = *self.version(state);
            cluster.first_return = cluster.first_return.min(first_return);
            cluster.last_call = cluster.last_call.max(last_call);
        }
        cluster
    }

    /// The operations that show that each of two clusters must precede the other.
    fn evidence(&self, one: &Cluster, two: &Cluster) -> Vec<u32> {
        let operations = self.operations;
        let mut ops = Vec::new();
        for (before, after) in [(one, two), (two, one)] {
            // That the initial value comes first needs no proof.
            if before.root == self.history.initial {
                continue;
            }
            let ret = |op: &u32| operations[*op as usize].ret;
            let is_late = |op: &u32| operations[*op as usize].call > before.first_return;
            let writes = |op: &u32| operations[*op as usize].effect.resulting_state().is_some();
            ops.extend(self.members(before.root).min_by_key(ret));
            ops.extend(self.members(after.root).filter(is_late).min_by_key(ret));
            ops.extend(self.members(after.root).filter(writes).find(is_late));
            ops.extend(self.members(before.root).find(writes));
        }
        ops
    }
}

/// Inserts the failed cas operations into an order of all other operations.
///
/// An error leaves the key to the search, since another order of the other operations may work.
fn place_failed_cas(history: &KeyHistory, order: Vec<u32>) -> Result<Decision, &'static str> {
    let operations = &history.operations;
    let failed: Vec<u32> = (0..operations.len() as u32)
        .filter(|op| matches!(operations[*op as usize], Operation { effect: Effect::ReadOnly, ret, .. } if ret != NEVER))
        .collect();
    if failed.is_empty() {
        return Ok(Ok(order));
    }
    // For each place in the order: the state there, the last call before it, and the first return after it.
    let (mut states, mut last_calls) = (vec![history.initial], vec![0]);
    let mut first_returns = vec![NEVER; order.len() + 1];
    for (place, op) in order.iter().enumerate() {
        let Operation { call, effect, .. } = operations[*op as usize];
        states.push(effect.resulting_state().unwrap_or(states[place]));
        last_calls.push(call.max(last_calls[place]));
    }
    for (place, op) in order.iter().enumerate().rev() {
        first_returns[place] = operations[*op as usize].ret.min(first_returns[place + 1]);
    }
    let mut placed: Vec<(usize, u32)> = Vec::with_capacity(failed.len());
    for op in failed {
        let Operation { call, ret, .. } = operations[op as usize];
        let first = first_returns.partition_point(|first_return| *first_return < call);
        let mut candidates = (first..states.len()).take_while(|place| last_calls[*place] < ret);
        match candidates.find(|place| history.object.is_possible(states[*place], op as usize)) {
            Some(place) => placed.push((place, op)),
            None => return Err("a cas failed, although its value seems to have been there"),
        }
    }
    // The sort is stable, so operations at the same place stay in call order.
    placed.sort_by_key(|(place, _)| *place);
    let mut complete = Vec::with_capacity(operations.len());
    let mut placed = placed.into_iter().peekable();
    for place in 0..states.len() {
        while let Some((_, op)) = placed.next_if(|(at, _)| *at == place) {
            complete.push(op);
        }
        complete.extend(order.get(place));
    }
    match find_reversal(history, complete.iter().copied()) {
        Some(_) => Err("failed cas contradict the order of the others"),
        None => Ok(Ok(complete)),
    }
}
