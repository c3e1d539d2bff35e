//! The *pending* operations of a search: those that never returned. An order may include them or leave them
//! out.

use crate::linearizable::Effect;
use crate::linearizable::key_history::SearchOp;
use crate::linearizable::states::StateSet;

/// Pending operations that do the same thing.
///
/// They are interchangeable, because none of them has to be placed. The search uses them in the order of
/// their calls: this loses no solution and avoids trying equivalent orders.
#[derive(Clone, Copy, Debug)]
struct Group {
    effect: Effect<u32>,
    /// The index of the group's first unused member. The unused members are `unused..end`.
    unused: u32,
    end: u32,
}

/// All pending operations of a search.
#[derive(Clone, Debug, Default)]
pub(super) struct PendingOps {
    /// The groups of equal operations, sorted by the states that they lead to. Groups with an unknown result
    /// come first.
    groups: Vec<Group>,
    /// The members of all groups, group by group, each in the order of their calls.
    members: Vec<Member>,
}

/// A pending operation. Members of one group have equal `result` and `class`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Member {
    /// The state that it leads to plus 1, or 0 if that is unknown.
    result: u32,
    class: u32,
    call: u32,
    op: u32,
}

impl PendingOps {
    /// Replaces the pending operations by `ops`, none of which may be read-only. For operations with an
    /// unknown effect, `class` must return the same number if they are equal.
    pub(super) fn fill(
        &mut self,
        ops: &[SearchOp],
        effect: impl Fn(u32) -> Effect<u32>,
        class: impl Fn(u32) -> u32,
    ) {
        self.groups.clear();
        self.members.clear();
        self.members.extend(ops.iter().map(|pending| {
            let effect = effect(pending.op);
            let class = if effect == Effect::Unknown {
                class(pending.op)
            } else {
                effect.required_state().map_or(0, |state| state + 1)
            };
            let result = effect.resulting_state().map_or(0, |state| state + 1);
            Member { result, class, call: pending.call, op: pending.op }
        }));
        self.members.sort_unstable();
    }

    /// Drops the operations that lead to a state that nothing requires: neither a definite operation nor a
    /// pending one that is itself kept. `required` holds the states that definite operations require, which
    /// are also in `seen`.
    pub(super) fn drop_useless(
        &mut self,
        required: &mut Vec<u32>,
        seen: &mut StateSet,
        effect: impl Fn(u32) -> Effect<u32>,
    ) {
        while let Some(state) = required.pop() {
            let first = self.members.partition_point(|member| member.result <= state);
            let leading = self.members[first..].iter().take_while(|member| member.result == state + 1);
            let more = leading.filter_map(|member| effect(member.op).required_state());
            required.extend(more.filter(|state| seen.insert(*state)));
        }
        self.members.retain(|member| member.result > 0 && seen.contains(member.result - 1));
    }

    /// Groups the operations that were filled in and not dropped.
    pub(super) fn group(&mut self, effect: impl Fn(u32) -> Effect<u32>) {
        let mut previous = None;
        for (member, position) in self.members.iter().zip(0..) {
            if previous.replace((member.result, member.class)) != Some((member.result, member.class)) {
                self.groups.push(Group { effect: effect(member.op), unused: position, end: position });
            }
            if let Some(group) = self.groups.last_mut() {
                group.end += 1;
            }
        }
    }

    /// The number of groups.
    pub(super) fn len(&self) -> usize {
        self.groups.len()
    }

    /// The effect of each unused operation.
    pub(super) fn effects(&self) -> impl Iterator<Item = Effect<u32>> {
        let all = |group: &Group| std::iter::repeat_n(group.effect, (group.end - group.unused) as usize);
        self.groups.iter().flat_map(all)
    }

    pub(super) fn effect(&self, group: u32) -> Effect<u32> {
        self.groups[group as usize].effect
    }

    /// The next unused operation of a group, if it was called before `end`.
    pub(super) fn next(&self, group: u32, end: u32) -> Option<u32> {
        let Group { unused, end: last, .. } = self.groups[group as usize];
        let member = (unused < last).then(|| self.members[unused as usize])?;
        (member.call < end).then_some(member.op)
    }

    /// The groups that lead to a state.
    pub(super) fn leading_to(&self, state: u32) -> impl Iterator<Item = u32> + use<> {
        let first = self.groups.partition_point(|group| group.effect.resulting_state() < Some(state));
        let leads = |group: &&Group| group.effect.resulting_state() == Some(state);
        let count = self.groups[first..].iter().take_while(leads).count();
        first as u32..(first + count) as u32
    }

    /// The known states that unused operations called before `end` lead to.
    pub(super) fn resulting_states(&self, end: u32) -> impl Iterator<Item = u32> {
        let groups = (0..self.groups.len() as u32).rev();
        let known = groups.map_while(|group| Some((group, self.effect(group).resulting_state()?)));
        known.filter(move |(group, _)| self.next(*group, end).is_some()).map(|(_, state)| state)
    }

    /// Uses the next operation of a group.
    pub(super) fn take(&mut self, group: u32) {
        self.groups[group as usize].unused += 1;
    }

    /// Undoes the last [`PendingOps::take`] of a group.
    pub(super) fn put_back(&mut self, group: u32) {
        self.groups[group as usize].unused -= 1;
    }
}
