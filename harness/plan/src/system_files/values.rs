//! Which workloads use the `value-size` of a system file.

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
pub(super) fn check_value_size(program: &Program) -> Result<(), ProgramError> {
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
pub(super) fn value_size<'a>(program: &'a Program, workload: &str) -> Option<&'a ValueSize> {
    let size = &program.value_size.as_ref()?.0;
    values_per_reply(program, workload).map(|_| size)
}

/// A note if the program's `value-size` is only for its other workloads.
pub(super) fn unused_value_size(program: &Program, workload: &str) -> Option<Note> {
    let is_unused = program.value_size.is_some() && value_size(program, workload).is_none();
    let text = format!("`value-size` does not apply to the workload {workload}, so its values are numbers");
    is_unused.then(|| Note::new(NoteKind::NotReached, text))
}
