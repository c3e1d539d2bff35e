//! Which workloads use the `value-size` of a system file, and how their replies stay within bounds.

use std::num::NonZeroU64;

use rashomon_core::generator::{KeySizes, Keys};
use rashomon_results::{Note, NoteKind};
use rashomon_system_file::{Program, ProgramError, ValueSize};
use rashomon_workloads::ValuesPerReply;

use crate::registry;

fn values_per_reply(program: &Program, workload: &str) -> Option<ValuesPerReply> {
    let is_custom = program.custom_workloads.iter().any(|custom| custom.name == workload);
    if is_custom {
        return None;
    }
    registry::workload(workload)?.values_per_reply
}

/// Refuses a `value-size` that no workload of the program can use, or that is too large for one.
pub(crate) fn check_value_size(program: &Program) -> Result<(), ProgramError> {
    let Some((size, place)) = &program.value_size else { return Ok(()) };
    let refuse =
        |reason: String| Err(ProgramError { reason: format!("`value-size`: {reason}"), ..place.clone() });
    for name in &program.workloads {
        if let Some(ValuesPerReply::Fixed(count) | ValuesPerReply::OfKeys(count)) =
            values_per_reply(program, name)
            && count > size.max_per_reply()
        {
            return refuse(format!("it is too large for `{name}`, whose replies can have {count} values"));
        }
    }
    if program.workloads.iter().any(|name| values_per_reply(program, name).is_some()) {
        return Ok(());
    }
    let all = registry::workloads();
    let fitting: Vec<&str> =
        all.iter().filter(|info| info.values_per_reply.is_some()).map(|info| info.name).collect();
    refuse(format!(
        "it does not apply to {}; it applies to {}",
        program.workloads.join(", "),
        fitting.join(", ")
    ))
}

/// The sizes of values, if the program has them and they apply to the workload.
pub(super) fn value_size<'a>(
    program: &'a Program,
    workload: &str,
) -> Option<(&'a ValueSize, ValuesPerReply)> {
    Some((&program.value_size.as_ref()?.0, values_per_reply(program, workload)?))
}

/// A note if the program's `value-size` is only for its other workloads.
pub(super) fn unused_value_size(program: &Program, workload: &str) -> Option<Note> {
    let is_unused = program.value_size.is_some() && value_size(program, workload).is_none();
    let text = format!("`value-size` does not apply to the workload {workload}, so its values are numbers");
    is_unused.then(|| Note::new(NoteKind::NotReached, text))
}

/// Limits the number of operations per key, so that a key that accumulates large values can still be read in
/// one reply.
pub(super) fn key_sizes(program: &Program, workload: &str, asked: Option<KeySizes>) -> Option<KeySizes> {
    let Some((size, ValuesPerReply::OfKeys(keys))) = value_size(program, workload) else { return asked };
    let asked = asked.unwrap_or_default();
    let ops = asked.ops.map_or(Keys::MAX_OPS, u64::from).min(size.max_per_reply() / keys);
    Some(KeySizes { ops: NonZeroU64::new(ops), ..asked })
}
