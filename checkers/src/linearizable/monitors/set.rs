//! A set whose operations each concern one element and return whether they found it.
//!
//! Each element is a bit. Adds and removes that changed the set *toggle* it, and all other operations read
//! it. The monitor postpones toggles until an operation returns that has not taken effect yet. A read then
//! needs one toggle. A toggle needs itself, and first an opposite toggle if the bit already has the new
//! value. The monitor always uses the open toggle that returns first, because the others stay available
//! longer. Elements may be added and removed many times.
//!
//! A pending toggle may take effect at any time after its call, or never. The search checks keys with updates
//! that returned without saying whether they found the element.

use std::collections::BTreeSet;

use rustc_hash::FxHashMap;

use super::events::{Event, events};
use super::{Conflict, Decision};
use crate::linearizable::CollectionOp;
use crate::linearizable::key_history::{KeyHistory, NEVER};

/// One element at one moment of the sweep. Arrays are indexed by whether the element is present.
#[derive(Debug, Default)]
struct Element {
    is_present: bool,
    /// The adds and removes that were called and have not taken effect, as return index and operation. The
    /// array index says whether they make the element present.
    toggles: [BTreeSet<(u32, u32)>; 2],
    /// The open reads that have not taken effect, by the value that they return.
    reads: [Vec<u32>; 2],
}

/// What an operation does to its element.
#[derive(Clone, Copy, Debug)]
struct ElementOp {
    element: u32,
    /// Whether the element is present afterwards.
    present: bool,
    is_toggle: bool,
}

/// The elements of one key.
struct Sweep<'v> {
    history: &'v KeyHistory,
    ops: Vec<ElementOp>,
    elements: Vec<Element>,
    is_placed: Vec<bool>,
    order: Vec<u32>,
}

/// Checks one key of a set. An error says why the key needs the general search instead.
pub(super) fn check(history: &KeyHistory) -> Result<Decision, &'static str> {
    let mut numbers: FxHashMap<u32, u32> = FxHashMap::default();
    let count = history.operations.len();
    let mut ops = Vec::with_capacity(count);
    for (collection_op, operation) in history.collection_ops().zip(&history.operations) {
        let (element, present, is_toggle) = match collection_op {
            CollectionOp::Toggle(element, present) => (element, present, true),
            CollectionOp::Assign(element, present) if operation.ret == NEVER => (element, present, true),
            CollectionOp::Assign(..) => {
                return Err("an update returned without saying whether it found the element");
            }
            CollectionOp::Contains(element, present) => (element, present, false),
            _ => return Err("an operation does not concern a single element"),
        };
        let next = numbers.len() as u32;
        let element = *numbers.entry(element.number()).or_insert(next);
        ops.push(ElementOp { element, present, is_toggle });
    }
    let mut elements = Vec::new();
    elements.resize_with(numbers.len(), Element::default);
    let (is_placed, order) = (vec![false; count], Vec::with_capacity(count));
    Ok(Sweep { history, ops, elements, is_placed, order }.run())
}

impl Sweep<'_> {
    fn run(mut self) -> Result<Vec<u32>, Conflict> {
        for event in events(self.history) {
            match event {
                Event::Call(op) => self.on_call(op),
                Event::Return(op) if self.is_placed[op as usize] => {}
                Event::Return(op) => self.place_now(op).ok_or_else(|| self.conflict(op))?,
            }
        }
        Ok(self.order)
    }

    fn on_call(&mut self, op: u32) {
        let ElementOp { element, present, is_toggle } = self.ops[op as usize];
        let element = &mut self.elements[element as usize];
        if is_toggle {
            let ret = self.history.operations[op as usize].ret;
            element.toggles[usize::from(present)].insert((ret, op));
        } else if element.is_present == present {
            self.is_placed[op as usize] = true;
            self.order.push(op);
        } else {
            element.reads[usize::from(present)].push(op);
        }
    }

    /// Places an operation that is about to return. `None` if that is impossible.
    fn place_now(&mut self, op: u32) -> Option<()> {
        let ElementOp { element, present, is_toggle } = self.ops[op as usize];
        if is_toggle && self.elements[element as usize].is_present == present {
            self.toggle(element, !present)?;
        }
        // This toggle places `op`: a read is among the waiting reads, and a toggle is the first of its kind
        // to return.
        self.toggle(element, present)?;
        assert!(self.is_placed[op as usize], "the operation took effect before it returned");
        Some(())
    }

    /// Places the toggle that returns first, and the reads that were waiting for it.
    fn toggle(&mut self, element: u32, present: bool) -> Option<()> {
        let element = &mut self.elements[element as usize];
        let (_, toggle) = element.toggles[usize::from(present)].pop_first()?;
        element.is_present = present;
        for op in std::iter::once(toggle).chain(element.reads[usize::from(present)].drain(..)) {
            self.is_placed[op as usize] = true;
            self.order.push(op);
        }
        Some(())
    }

    /// The operations which prove that `op` is impossible: all operations on its element. Later adds and
    /// removes are included too, because an update that is omitted from a proof is assumed to be possible at
    /// any time.
    fn conflict(&self, op: u32) -> Conflict {
        let element = self.ops[op as usize].element;
        let ops = (0..self.ops.len() as u32).filter(|op| self.ops[*op as usize].element == element);
        Conflict { stuck: Some(self.history.operations[op as usize].ret), ..Conflict::between(ops) }
    }
}
