//! Verifies the orders that were found. Shares no code with the search or the monitors, so that it catches
//! their bugs.

use super::key_history::{NEVER, NO_OP};
use super::recording::{RecordedOp, Recording};
use crate::linearizable::DataType;

/// Replays orders, each with its key, as [`replay`] does.
pub(super) type Replay<'r> = dyn Fn(&[(Option<&str>, Vec<u32>)]) -> Result<(), String> + 'r;

/// Replays an order for each key, given by the calls of its operations: one step of the model per operation.
///
/// The orders must contain all operations that succeeded, except those that constrain nothing according to
/// the model. They may contain others that did not fail. Each operation must come before all that were called
/// after its return.
pub(super) fn replay<M: DataType>(
    recording: &Recording<M>,
    orders: &[(Option<&str>, Vec<u32>)],
) -> Result<(), String> {
    let Recording { model, operations, keys, .. } = recording;
    // The index of each operation that is not placed yet, by its call.
    let mut unplaced = vec![NO_OP; operations.last().map_or(0, |last| last.call as usize + 1)];
    for (operation, index) in operations.iter().zip(0..) {
        unplaced[operation.call as usize] = index;
    }
    for (key, order) in orders {
        let mut state = model.initial();
        let mut latest = 0;
        for call in order {
            let op = unplaced.get_mut(*call as usize).map_or(NO_OP, |op| std::mem::replace(op, NO_OP));
            let operation = operations.get(op as usize);
            let operation = operation.filter(|operation| keys[operation.key as usize].as_deref() == *key);
            let Some(RecordedOp { ret, action: Some(action), .. }) = operation else {
                return Err(format!("op {call} comes twice, or did not happen on this key"));
            };
            if *ret < latest {
                return Err(format!("op {call} returned before op {latest} was called, but comes later"));
            }
            latest = latest.max(*call);
            if !model.apply(&mut state, action) {
                return Err(format!("op {call} is impossible in the state at its place"));
            }
        }
    }
    let is_missing = |operation: &&RecordedOp<M::Action>| {
        operation.ret != NEVER && operation.action.is_some() && unplaced[operation.call as usize] != NO_OP
    };
    match operations.iter().find(is_missing) {
        Some(operation) => Err(format!("op {} happened and is missing", operation.call)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::replay;
    use crate::Budget;
    use crate::linearizable::Linearizable;
    use crate::linearizable::models::Register;
    use crate::linearizable::recording::Recording;
    use crate::notation::history;
    use crate::recorder::record;

    #[test]
    fn a_correct_order_is_accepted_and_each_kind_of_wrong_order_has_its_own_error() {
        let history = history(
            "0 invoke write 1\n\
             0 ok write 1\n\
             1 invoke read\n\
             2 invoke write 2\n\
             1 ok read 2\n\
             2 info write 2\n\
             3 invoke write 3\n\
             3 fail write 3",
        );
        let mut recording = Recording::new(Linearizable::new(Register::cas()));
        record(&mut recording, &history, &Budget::unlimited()).unwrap();
        for (order, expected) in [
            (vec![0, 3, 2], ""),
            (vec![0, 3], "op 2 happened and is missing"),
            (vec![0, 2], "op 2 is impossible in the state at its place"),
            (vec![3, 2, 0], "op 0 returned before op 3 was called, but comes later"),
            (vec![0, 3, 2, 3], "op 3 comes twice, or did not happen on this key"),
            (vec![0, 6, 3, 2], "op 6 comes twice, or did not happen on this key"),
            (vec![0, 99, 3, 2], "op 99 comes twice, or did not happen on this key"),
        ] {
            let error = replay(&recording, &[(None, order)]).err().unwrap_or_default();
            assert_eq!(error, expected);
        }
    }
}
