//! Explains a lock with two holders by their two acquires.
//!
//! The usual minimal set of contradicting operations explains this poorly. It is computed as if all other
//! releases could happen at any time, so it may contain more operations than the two conflicting acquires, or
//! different ones.

use std::collections::{BTreeMap, VecDeque};

use rashomon_core::{Anomaly, HistoryError, Map};

use super::explainer::full_name;
use crate::archive::{Archive, Excerpt};
use crate::describe::operation;
use crate::linearizable::LockOp;
use crate::linearizable::key_history::{KeyHistory, NEVER, Operation};

/// The anomaly `two-holders`, if the lock certainly had two holders at once.
pub(in crate::linearizable) fn two_holders(
    archive: &dyn Archive,
    history: &KeyHistory,
) -> Result<Option<Anomaly>, HistoryError> {
    let Some(both @ [first, second]) = overlap(history) else { return Ok(None) };
    let excerpt = Excerpt::new(archive, both.iter().map(|acquire| acquire.call))?;
    let [one, two] = both.map(|acquire| full_name(&excerpt.pair(acquire.call)));
    let mut events = [first.call, first.ret, second.call, second.ret].map(u64::from);
    events.sort_unstable();
    Ok(Some(Anomaly {
        name: "two-holders".to_owned(),
        key: history.key.clone(),
        events: events.into(),
        evidence: Vec::new(),
        because: format!("{one} and {two} both took the lock, and neither holder had begun to release it"),
        details: Map::from_iter([
            ("model".to_owned(), history.object.model_name().into()),
            ("ops".to_owned(), both.iter().map(|acquire| operation(&excerpt.pair(acquire.call))).collect()),
            ("illegal".to_owned(), second.call.into()),
            ("minimal".to_owned(), false.into()),
        ]),
    }))
}

/// The first two acquires that had both returned before a matching release was called, and before
/// either lock may have expired.
fn overlap(history: &KeyHistory) -> Option<[Operation; 2]> {
    let (mut acquires, mut releases) = (BTreeMap::new(), BTreeMap::<u64, VecDeque<u32>>::new());
    for (index, operation) in history.operations.iter().enumerate() {
        match history.object.lock_op(index)? {
            LockOp::Acquire(_) | LockOp::AcquireUntil(..) if operation.ret == NEVER => {}
            LockOp::Acquire(owner) => drop(acquires.insert(operation.ret, (owner, *operation, NEVER))),
            LockOp::AcquireUntil(owner, expiry) => {
                acquires.insert(operation.ret, (owner, *operation, expiry as u32));
            }
            LockOp::Release(owner) => releases.entry(owner).or_default().push_back(operation.call),
        }
    }
    let mut holder = None;
    for (owner, acquire, expiry) in acquires.into_values() {
        let end = releases.get_mut(&owner).and_then(VecDeque::pop_front).unwrap_or(NEVER).min(expiry);
        if end > acquire.ret
            && let Some((first, until)) = holder.replace((acquire, end))
            && until > acquire.ret
        {
            return Some([first, acquire]);
        }
    }
    None
}
