//! A stack where each value was pushed only once.
//!
//! A value is certainly in the stack from the return of its push to the call of its pop: it *covers* the
//! moments between them. In any set of values, consider the value that a valid order pushes first. Its push
//! and its pop each have a moment that no other value of the set covers. So the monitor peels off values from
//! the outermost to the innermost: a value can be peeled when its push and its pop each have a *free* moment,
//! which no remaining value covers. Peeling it uncovers the moments that it covered.
//!
//! There is no order exactly when one of these holds:
//!
//! - No remaining value can be peeled.
//! - A value was popped that was never pushed, or twice, or before its push was called.
//! - A pop found the stack empty, but every moment of that pop was covered.
//!
//! The order pushes a peeled value at the last free moment of its push, and pops it at the first free moment
//! of its pop. No moment between them is free then. So a value that is peeled later lies entirely inside or
//! entirely outside.
//!
//! A pending push takes effect directly before its pop, if its value was popped. Keys with pending pops are
//! left to `pending_removals`.

use std::collections::BTreeSet;

use rustc_hash::FxHashSet;

use super::cover::Cover;
use super::cover_tree::CoverTree;
use super::events::{Event, events};
use super::values::OpsByValue;
use super::{Conflict, Decision};
use crate::linearizable::key_history::{KeyHistory, NO_OP};

/// Number of remaining values that are tried as the start of a small conflict.
const STARTS: usize = 16;

/// Checks one key of a stack. An error says why the key needs the general search instead.
pub(super) fn check(history: &KeyHistory) -> Result<Decision, &'static str> {
    let ops = OpsByValue::new(history)?;
    if !ops.pending_removals.is_empty() {
        return Err("some pops have no response");
    }
    Ok(ops.check_values(history).and_then(|()| {
        let moments = Moments::new(history);
        let mut peeling = Peeling::new(&moments, ops.inserted(history));
        let empty_pops = peeling.place_empty_pops(&ops.found_empty)?;
        peeling.peel_all()?;
        Ok(peeling.order(empty_pops))
    }))
}

/// The moments that matter: those directly before a return that follows a call.
///
/// Between two such moments, operations first return, so values start covering; then others are called, so
/// values stop covering. So anything that is possible in between is also possible at the later moment.
#[derive(Debug)]
struct Moments {
    count: u32,
    /// The first and the last moment of each operation.
    ranges: Vec<(u32, u32)>,
}

impl Moments {
    fn new(history: &KeyHistory) -> Moments {
        let mut ranges = vec![(0, u32::MAX); history.operations.len()];
        let mut moment = 0;
        let mut follows_return = false;
        for event in events(history) {
            match event {
                Event::Call(op) => {
                    moment += u32::from(std::mem::take(&mut follows_return));
                    ranges[op as usize].0 = moment;
                }
                Event::Return(op) => {
                    ranges[op as usize].1 = moment;
                    follows_return = true;
                }
            }
        }
        Moments { count: moment + 1, ranges }
    }

    /// The first and the last moment of an operation. A pending one lasts until the end.
    fn of(&self, op: u32) -> (u32, u32) {
        let (first, last) = self.ranges[op as usize];
        (first, last.min(self.count - 1))
    }
}

/// One value of the stack. Ranges of moments include both ends.
#[derive(Clone, Copy, Debug)]
struct StackValue {
    push: u32,
    /// The index of the pop, or [`NO_OP`] if the value is never popped.
    pop: u32,
    push_range: (u32, u32),
    /// The first and the last moment of the pop. For a value that is never popped, both are a moment after
    /// all others.
    pop_range: (u32, u32),
    /// The moments at which the order pushes it and pops it.
    placed_at: (u32, u32),
}

impl StackValue {
    /// The first and the last moment at which the value is certainly on the stack, if there is such a moment.
    fn covered(&self) -> Option<(u32, u32)> {
        let (first, last) = (self.push_range.1 + 1, self.pop_range.0.saturating_sub(1));
        (first <= last).then_some((first, last))
    }
}

/// Flags in [`Peeling::has_free_moment`].
const PUSH: u8 = 1;
const POP: u8 = 2;

/// The state of the algorithm, which removes (*peels*) values from the history, from the outermost push and
/// pop to the innermost.
#[derive(Debug)]
struct Peeling<'m> {
    moments: &'m Moments,
    values: Vec<StackValue>,
    /// The cover counts, labeled with the push and pop ranges of each value that covers a moment. Value i has
    /// the label 2i for its push and 2i + 1 for its pop.
    tree: CoverTree,
    free: BTreeSet<u32>,
    /// For each value, whether its push and its pop have a moment at which no remaining value is certainly on
    /// the stack.
    has_free_moment: Vec<u8>,
    /// The values that can be peeled, or have been, from the outermost to the innermost.
    peeled: Vec<u32>,
}

impl<'m> Peeling<'m> {
    /// Starts with the values that have these pushes and pops.
    fn new(moments: &'m Moments, values: impl Iterator<Item = (u32, u32)>) -> Peeling<'m> {
        let end = moments.count;
        let values: Vec<StackValue> = values
            .map(|(push, pop)| {
                let pop_range = if pop == NO_OP { (end, end) } else { moments.of(pop) };
                StackValue { push, pop, push_range: moments.of(push), pop_range, placed_at: (0, 0) }
            })
            .collect();
        let mut tree = CoverTree::new(end, values.iter().filter_map(StackValue::covered));
        let mut has_free_moment = vec![0; values.len()];
        for (index, value) in values.iter().enumerate().filter(|(_, value)| value.covered().is_some()) {
            let label = index as u32 * 2;
            tree.label(value.push_range, label);
            if value.pop == NO_OP {
                has_free_moment[index] = POP;
            } else {
                tree.label(value.pop_range, label + 1);
            }
        }
        let (free, peeled) = (BTreeSet::new(), Vec::new());
        let mut peeling = Peeling { moments, values, tree, free, has_free_moment, peeled };
        peeling.update_free();
        peeling
    }

    /// Finds the moments that became free, and the values that can be peeled because of that.
    fn update_free(&mut self) {
        let Peeling { tree, free, has_free_moment, peeled, .. } = self;
        let mut report = |label: u32| {
            let flags = &mut has_free_moment[label as usize / 2];
            let before = std::mem::replace(flags, *flags | if label.is_multiple_of(2) { PUSH } else { POP });
            if before != PUSH | POP && *flags == PUSH | POP {
                peeled.push(label / 2);
            }
        };
        while let Some(moment) = tree.next_free(&mut report) {
            free.insert(moment);
        }
    }

    /// A free moment for each pop that found the stack empty. A pop without one is a conflict. Must be called
    /// before values are peeled.
    fn place_empty_pops(&self, pops: &[u32]) -> Result<Vec<(u32, u32)>, Conflict> {
        let place = |pop: &u32| {
            let (first, last) = self.moments.of(*pop);
            self.free.range(first..=last).next().map(|moment| (*moment, *pop)).ok_or_else(|| {
                let covering = self.cover(|_| true).find(first, last + 1);
                Conflict::between(covering.iter().flat_map(|value| self.ops(*value)).chain([*pop]))
            })
        };
        pops.iter().map(place).collect()
    }

    /// The push and the pop of a value.
    fn ops(&self, value: u32) -> [u32; 2] {
        let StackValue { push, pop, .. } = self.values[value as usize];
        [push, pop]
    }

    /// The intervals that the values selected by `includes` cover.
    fn cover(&self, includes: impl Fn(u32) -> bool) -> Cover {
        let values = self.values.iter().zip(0..).filter(|(_, index)| includes(*index));
        Cover::new(
            values.filter_map(|(value, index)| value.covered().map(|(first, last)| (first, last + 1, index))),
        )
    }

    /// Peels all values. Values that cannot be peeled are a conflict.
    fn peel_all(&mut self) -> Result<(), Conflict> {
        let mut next = 0;
        while let Some(index) = self.peeled.get(next).copied() {
            let value = &self.values[index as usize];
            let pushed = self.free.range(value.push_range.0..=value.push_range.1).next_back();
            let popped = if value.pop == NO_OP {
                Some(&self.moments.count)
            } else {
                self.free.range(value.pop_range.0..=value.pop_range.1).next()
            };
            let (Some(pushed), Some(popped), Some((first, last))) = (pushed, popped, value.covered()) else {
                unreachable!(
                    "a value is peeled only if it covers moments and both its operations have a free one"
                );
            };
            self.values[index as usize].placed_at = (*pushed, *popped);
            self.tree.uncover(first, last);
            self.update_free();
            next += 1;
        }
        let covering = self.values.iter().filter(|value| value.covered().is_some()).count();
        if covering == self.peeled.len() { Ok(()) } else { Err(self.conflict()) }
    }

    /// Selects a few of the values that could not be peeled, as proof that there is no order. Each has a push
    /// or pop during which one of the others is always on the stack.
    fn conflict(&self) -> Conflict {
        let is_left = |value: u32| self.has_free_moment[value as usize] != PUSH | POP;
        let cover = self.cover(is_left);
        let covers = |value: &u32| is_left(*value) && self.values[*value as usize].covered().is_some();
        let mut starts: Vec<u32> = (0..self.values.len() as u32).filter(covers).collect();
        starts.sort_by_key(|value| {
            let (first, last) = self.covered_range(*value);
            last - first
        });
        let closures = starts.iter().take(STARTS).map(|start| self.closure(*start, &cover));
        let values = closures.min_by_key(Vec::len).unwrap_or_default();
        Conflict::between(values.into_iter().flat_map(|value| self.ops(value)))
    }

    /// The range of a remaining value's push or pop, whichever has no free moment. If neither has one, the
    /// shorter range.
    fn covered_range(&self, value: u32) -> (u32, u32) {
        let StackValue { push_range, pop_range, .. } = self.values[value as usize];
        match self.has_free_moment[value as usize] {
            PUSH => pop_range,
            POP => push_range,
            _ if push_range.1 - push_range.0 < pop_range.1 - pop_range.0 => push_range,
            _ => pop_range,
        }
    }

    /// A remaining value, the values that cover its operation, the values that cover theirs, and so on.
    fn closure(&self, start: u32, cover: &Cover) -> Vec<u32> {
        let mut values = vec![start];
        let mut seen = FxHashSet::from_iter([start]);
        let mut next = 0;
        while let Some(value) = values.get(next).copied() {
            let (first, last) = self.covered_range(value);
            values.extend(cover.find(first, last + 1).into_iter().filter(|value| seen.insert(*value)));
            next += 1;
        }
        values
    }

    /// The order of all operations, with the pops that found the stack empty.
    fn order(&self, empty_pops: Vec<(u32, u32)>) -> Vec<u32> {
        // Operations are sorted by moment and rank. At each moment first come pops, the innermost value
        // first. Then come pops that found the stack empty, and values that are pushed and popped at once.
        // Pushes come last, the outermost value first.
        let mut steps: Vec<(u32, i64, u32)> = Vec::new();
        let mut place = |depth: i64, (pushed, popped): (u32, u32), value: &StackValue| {
            steps.push((pushed, depth, value.push));
            if value.pop != NO_OP {
                steps.push((popped, -depth, value.pop));
            }
        };
        for (value, depth) in self.peeled.iter().zip(1..) {
            let value = &self.values[*value as usize];
            place(depth, value.placed_at, value);
        }
        let mut innermost = self.peeled.len() as i64;
        let mut at_once = Vec::new();
        for value in self.values.iter().filter(|value| value.covered().is_none()) {
            if value.pop_range.0 > value.push_range.1 {
                innermost += 1;
                place(innermost, (value.push_range.1, value.pop_range.0), value);
            } else {
                at_once.push((value.push_range.0.max(value.pop_range.0), value));
            }
        }
        for (moment, value) in at_once {
            steps.push((moment, 0, value.push));
            steps.push((moment, 0, value.pop));
        }
        steps.extend(empty_pops.into_iter().map(|(moment, pop)| (moment, 0, pop)));
        steps.sort_by_key(|(moment, rank, _)| (*moment, *rank));
        steps.into_iter().map(|(_, _, op)| op).collect()
    }
}
