//! Finds the operations that wrote the values which a core shows.
//!
//! A core has no order whenever these writers took effect, so it does not need them. A person does: without
//! them, its values seem to come from nowhere.

use std::collections::BTreeMap;

use super::key_history::{KeyHistory, sorted};
use super::minimal_core::Core;

/// Writers are found for this many operations at the end of a core.
const READERS: usize = 12;

/// A result with more values, such as a large set, gets only a writer that another result lacks.
const VALUES: usize = 6;

/// A writer such as a cas has read a value too. Its own writers are added if that takes at most this many.
const CHAIN: usize = 4;

/// The writers of the values of a core.
#[derive(Debug, Default)]
pub(super) struct Writers {
    /// Those of the culprit's result.
    pub(super) of_culprit: Vec<usize>,
    /// All of them, sorted. Some may belong to the core.
    pub(super) all: Vec<usize>,
}

impl Writers {
    /// Finds the writers for a core of this prefix.
    pub(super) fn of(prefix: &KeyHistory, core: &Core) -> Writers {
        if core.is_prefix {
            return Writers::default();
        }
        let others = core.ops.iter().rev().copied();
        let others = others.filter(|op| *op != core.culprit && !prefix.object.is_blind(*op));
        let others: Vec<usize> = others.take(READERS).collect();
        let finder = Finder { prefix, core, is_register: prefix.is_register() };
        let of_culprit = sorted(finder.writers(core.culprit, others.first().copied()));
        let of_others = others.iter().flat_map(|op| finder.writers(*op, Some(core.culprit)));
        let mut all = sorted(of_others.chain(of_culprit.iter().copied()).collect());
        all.extend(finder.chain(&all).unwrap_or_default());
        Writers { of_culprit, all: sorted(all) }
    }
}

struct Finder<'a> {
    prefix: &'a KeyHistory,
    core: &'a Core,
    is_register: bool,
}

impl Finder<'_> {
    /// The writers of these writers, and so on. `None` if there are too many.
    fn chain(&self, writers: &[usize]) -> Option<Vec<usize>> {
        let is_new = |op: &usize| !self.core.ops.contains(op);
        let mut open: Vec<usize> = writers.iter().copied().filter(is_new).collect();
        let mut chain = Vec::new();
        while let Some(reader) = open.pop() {
            for writer in self.writers(reader, None) {
                if is_new(&writer) && !writers.contains(&writer) && !chain.contains(&writer) {
                    chain.push(writer);
                    open.push(writer);
                }
            }
            if chain.len() > CHAIN {
                return None;
            }
        }
        Some(chain)
    }

    /// The last writer of each value that `reader` has found. Of many values, only one that `rival` lacks.
    fn writers(&self, reader: usize, rival: Option<usize>) -> Vec<usize> {
        let KeyHistory { operations, object, .. } = self.prefix;
        if object.is_blind(reader) {
            return Vec::new();
        }
        let end = operations[reader].ret.min(operations[self.core.culprit].ret);
        let called = operations.partition_point(|operation| operation.call < end);
        let is_candidate =
            |op: &usize| *op != reader && *op < called && !operations[*op].effect.is_read_only();
        let mut updates = (0..called).filter(is_candidate);
        if self.is_register {
            let Some(state) = operations[reader].effect.required_state() else { return Vec::new() };
            return Vec::from_iter(
                updates.rfind(|op| operations[*op].effect.resulting_state() == Some(state)),
            );
        }
        let has_one_value = object.collection_op(reader).value().is_some();
        let mut by_value = BTreeMap::new();
        // An update that sets the whole state hides all that had returned before it.
        let mut hidden = 0;
        for op in self.core.ops.iter().copied().filter(is_candidate).rev().chain(updates.clone().rev()) {
            if operations[op].ret < hidden {
                continue;
            }
            let Some(value) = object.written_value(op, reader) else { continue };
            by_value.entry(value).or_insert(op);
            if has_one_value {
                break;
            }
            if by_value.len() > VALUES {
                let wrote_for = |op, reader| object.written_value(op, reader).is_some();
                let contested = rival
                    .and_then(|rival| updates.find(|op| !wrote_for(*op, rival) && wrote_for(*op, reader)));
                return Vec::from_iter(contested);
            }
            if operations[op].effect.resulting_state().is_some() {
                hidden = hidden.max(operations[op].call);
            }
        }
        by_value.into_values().collect()
    }
}
