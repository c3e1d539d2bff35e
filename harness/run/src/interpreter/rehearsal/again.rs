//! The rehearsal in a recovery check.
//!
//! A busy history cannot show that a system refuses what it should grant, since refusals are normal there. A
//! rehearsal has its key to itself, so each refusal is an error. Its results are samples of the recovery,
//! whose rules decide when a step has failed for too long.

use super::passes::{Passes, Purpose, Round};
use crate::interpreter::health::whole_wait;
use crate::interpreter::{Interpreter, Step};

/// Repeats the steps that have worked before the first fault, until they work again or the recovery has
/// failed.
pub(crate) fn rehearse_again(run: &mut Interpreter<'_>) -> Step {
    let mut passes = Passes::new(run, Purpose::Again, run.baseline().rehearsed_steps);
    while run.is_recovery_open()
        && run.crashed().is_empty()
        && let Round::Missed(miss) = passes.round(run)?
    {
        let has_waited = run.elapsed(passes.retries.since) >= whole_wait(run);
        let own = miss.sent.as_ref().filter(|sent| sent.completed.op.f == miss.operation);
        match own.filter(|sent| !run.baseline().is_answer(&sent.completed)) {
            Some(sent) if has_waited || !miss.may_lag() => {
                run.sample_rehearsal(&sent.completed, Some(miss.problem()));
            }
            // The load has had no occasion to send this request, or its own samples decide.
            None if has_waited => break,
            Some(_) | None => {}
        }
        if passes.retries.is_due_for_message(run) {
            let at_most = if miss.may_lag() { whole_wait(run) } else { run.baseline().recovery_timeout };
            run.announce_wait(&format!("`{}` to work as before the first fault", miss.operation), at_most);
        }
        passes.pause(run)?;
    }
    passes.end(run);
    Ok(())
}
