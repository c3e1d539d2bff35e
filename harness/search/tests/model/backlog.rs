//! A backlog is not taken for a loss, and hides neither a loss nor a stuck worker.

use std::time::Duration;

use rashomon_core::{Class, Validity};
use rashomon_results::Status;

use crate::cluster::interceptor::{Answer, Interceptor};
use crate::program::{Flaw, Layout, Program, Traits, millis, seconds};
use crate::scenario::Scenario;
use crate::system_file::RECOVERY_TIMEOUT;

const BURST: &str = "time-limit = '2s'\nrate = 100\nnemesis.kinds = []";

fn queue(job_time: Duration) -> Program {
    Program { layout: Layout::Queue, traits: Traits { job_time, ..Traits::default() }, ..Program::default() }
}

#[test]
fn a_backlog_that_drains_may_outlast_the_recovery_timeout() {
    let plan = "time-limit = '3s'\nrate = 10\nnemesis.kinds = []";
    let outcome = Scenario::new(queue(millis(1500)), plan).run().has_status(Status::Valid);
    assert!(outcome.elapsed > RECOVERY_TIMEOUT + seconds(10), "{:?}", outcome.elapsed);
}

#[test]
fn the_elements_of_a_backlog_that_is_too_long_are_not_lost() {
    let outcome = Scenario::new(queue(seconds(2)), BURST).run().has_status(Status::Unknown);
    let verdict = outcome.verdict();
    assert!(verdict.problems.iter().any(|problem| problem.text.contains("lower the --rate")), "{outcome}");
    let mut undecided = verdict.checkers.iter().filter(|checker| checker.valid == Validity::Unknown);
    assert!(
        undecided.any(|checker| checker.summary.contains("before its final reads")),
        "{}",
        outcome.screen()
    );
}

#[test]
fn an_element_that_a_queue_drops_is_lost() {
    let drops: Interceptor = |request| (request.body.get("element")? == 10).then_some(Answer::Acknowledge);
    Scenario { interceptor: Some(drops), ..Scenario::new(queue(Duration::ZERO), BURST) }
        .run()
        .violates(Class::Safety, "lost-element");
}

#[test]
fn a_restart_that_is_due_before_the_recovery_timeout_does_not_hide_a_stuck_worker() {
    let plan = "time-limit = '16s'
        nemesis.script = [
            { at = '1s', for = '1s', do = { fault = 'kill', target = 'db' } },
            { at = '14s', for = '1s', do = { fault = 'kill', target = 'worker' } },
        ]";
    let program = Program { layout: Layout::Queue, ..Program::with_flaw(Flaw::StuckWorker) };
    let outcome = Scenario::new(program, plan).run().assert_invalid("no-progress");
    assert!(outcome.verdict().findings[0].sentence.contains("after `kill db`"), "{}", outcome.screen());
}
