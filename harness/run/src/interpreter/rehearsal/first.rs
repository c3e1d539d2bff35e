//! The rehearsal before the first fault.
//!
//! If a step never works, either the system file or the program is wrong, and nothing shows which. The run
//! then ends as unknown.

use rashomon_core::generator::{Mix, MixOption};
use rashomon_results::{Ended, Note, NoteKind};
use rashomon_verdict::Incident;

use super::miss::{Miss, tries};
use super::old_data::{check_empty, check_free, has_fixed_keys};
use super::passes::{Passes, Purpose, Round};
use super::size::check_size;
use crate::interpreter::{Halt, Interpreter, InterpreterError, Report, Step};

/// Checks that the system is empty, and rehearses. Returns the number of steps that have worked, which is
/// zero if the workload has none.
pub(crate) fn rehearse_first(run: &mut Interpreter<'_>) -> Step<usize> {
    let has_read = check_empty(run)?;
    // A workload with a user's `input` has a fixed amount of work, which must be left for the faults.
    if run.plan().input.is_some() {
        return Ok(0);
    }
    if has_fixed_keys(run.plan()) {
        let text =
            "there was no rehearsal, since it needs keys of its own, and `key-lifetime` allows no new ones";
        run.report(Report::Note(Note::new(NoteKind::Advice, text.to_owned())));
        return Ok(0);
    }
    let (passes, miss) = with_every_request(run, |run| rehearse(run, Purpose::First, usize::MAX))?;
    match miss {
        None => {}
        // Only the program can be wrong, so the checkers decide whether it loses writes.
        Some(miss) if miss.unmet_goal().is_some() && !run.policy().may_blame_file => {}
        Some(miss) if !has_read && run.successes() == 0 => {
            let (tries, key) = (tries(run, &passes.retries), run.policy().timeout_key);
            let evidence = miss.evidence(run) + &miss.log(run);
            let text = format!(
                "no request succeeded before the first fault, in {tries}{key}. One of them:{evidence}"
            );
            return Err(InterpreterError::NoService(text).into());
        }
        Some(miss) => {
            let text = describe(run, &miss, &passes);
            run.silent_incident(Incident::FailedRehearsal { text });
            return Err(Halt::Ended(Ended::Unrehearsed));
        }
    }
    if passes.worked > 0 {
        check_free(run, passes.refused_keys)?;
        check_size(run, passes.worked)?;
    }
    Ok(passes.worked)
}

/// Turns deletes on for `rehearse` if only a later mix would have them.
fn with_every_request<T>(run: &mut Interpreter<'_>, rehearse: impl FnOnce(&mut Interpreter<'_>) -> T) -> T {
    let varied = if run.plan().changes_mix() { run.plan().varied_options() } else { Vec::new() };
    let Some(deletes) = varied.iter().find(|one| one.option == MixOption::Deletes) else {
        return rehearse(run);
    };
    run.workload_mut().set_mix(Mix::default().with(MixOption::Deletes, deletes.range.1));
    let result = rehearse(run);
    run.workload_mut().set_mix(Mix::default().with(MixOption::Deletes, deletes.default));
    result
}

/// Repeats the steps until all have worked, or one has had its time. Returns that step.
pub(super) fn rehearse(
    run: &mut Interpreter<'_>,
    purpose: Purpose,
    limit: usize,
) -> Step<(Passes, Option<Box<Miss>>)> {
    let mut passes = Passes::new(run, purpose, limit);
    let mut shown: Option<Box<Miss>> = None;
    while !run.cannot_be_tested() {
        let Round::Missed(miss) = passes.round(run)? else {
            shown = None;
            break;
        };
        let is_repeated = miss.is_repeated(run, &mut passes.retries);
        // A `cas` whose success was misread has changed its key, so the later replies would mislead.
        shown = shown.filter(|first| first.step == miss.step && first.may_be_misread()).or(Some(miss));
        if !is_repeated {
            break;
        }
        passes.pause(run)?;
    }
    passes.end(run);
    run.drain(&mut ())?;
    Ok((passes, shown.filter(|_| !run.cannot_be_tested())))
}

fn describe(run: &Interpreter<'_>, miss: &Miss, passes: &Passes) -> String {
    let (operation, tries) = (&miss.operation, tries(run, &passes.retries));
    let symptom = match (miss.unmet_goal(), &miss.earlier) {
        (Some(_), Some(earlier)) => {
            format!("no `{operation}` showed the `{}` before it", earlier.completed.op.f)
        }
        _ => format!("no `{operation}` succeeded"),
    };
    let cause =
        if run.policy().may_blame_file { ". Either the system file or the program is wrong" } else { "" };
    format!("{symptom}, in {tries} without any fault{cause}{}{}", miss.evidence(run), miss.log(run))
}
