//! The rehearsal before the first fault.
//!
//! If a step never works, either the system file or the program is wrong, and nothing shows which. The run
//! then ends as unknown.

use rashomon_results::Ended;
use rashomon_verdict::Incident;

use super::miss::{Miss, tries};
use super::old_data::{check_empty, check_free};
use super::passes::{Passes, Purpose, Round};
use crate::interpreter::{Halt, Interpreter, InterpreterError, Step};

/// Checks that the system is empty, and rehearses. Returns the number of steps that have worked, which is zero
/// if the workload has none.
pub(crate) fn rehearse_first(run: &mut Interpreter<'_>) -> Step<usize> {
    let has_read = check_empty(run)?;
    // A workload with a user's `input` has a fixed amount of work, which must be left for the faults.
    let limit = if run.plan().input.is_some() { 0 } else { usize::MAX };
    let (passes, miss) = rehearse(run, Purpose::First, limit)?;
    match miss {
        None => {}
        // Only the program can be wrong, so the checkers decide whether it loses writes.
        Some(miss) if miss.unmet_goal().is_some() && !run.policy().may_blame_file => {}
        Some(miss) if !has_read && run.successes() == 0 => {
            let (tries, key) = (tries(run, &passes.retries), run.policy().timeout_key);
            let evidence = miss.evidence(run) + &miss.log(run);
            let text = format!(
                "no request succeeded before the first fault, in {tries}{key}. The last one:{evidence}"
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

/// Repeats the steps until all have worked, or one has had its time. Returns that step.
fn rehearse(run: &mut Interpreter<'_>, purpose: Purpose, limit: usize) -> Step<(Passes, Option<Box<Miss>>)> {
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

/// A file without a size gets three nodes. Returns an error if they are copies that know nothing of each other.
fn check_size(run: &mut Interpreter<'_>, steps: usize) -> Step {
    if !run.plan().is_size_assumed {
        return Ok(());
    }
    let (passes, miss) = rehearse(run, Purpose::AcrossNodes, steps)?;
    let Some(miss) = miss.filter(|miss| miss.unmet_goal().is_some()) else { return Ok(()) };
    let text = format!(
        "the system file does not set `nodes`, so {} nodes run, and none showed the writes of another in {}{}\n  \
         For a single server, add `nodes = 1`. If the nodes should share their data, add `nodes = {0}`, and the \
         checkers decide.",
        run.plan().nodes,
        tries(run, &passes.retries),
        miss.evidence(run),
    );
    Err(InterpreterError::Refused(text).into())
}
