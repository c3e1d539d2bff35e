//! On which side of a documented limit the size of a flaw lies.
//!
//! The numbers come from `docs/reference/recovery.md` and `docs/reference/verdicts.md`, and not from the
//! judge. Each function returns what is true once the flaw has lasted. The band of [`Truth::Hidden`] between
//! the sides is as wide as the gaps between samples make it.

use std::time::Duration;

use crate::oracle::Truth;
use crate::program::{Program, Workload, millis, seconds};
use crate::system_file::{RECOVERY_TIMEOUT, REQUEST_TIMEOUT, settle};

/// The model and the harness may see the same event this far apart.
const PRECISION: Duration = millis(500);
/// How long the system counts as starting, after the workload has begun.
const FIRST_START: Duration = seconds(10);

fn side(is_good: bool, is_bad: bool) -> Truth {
    match (is_good, is_bad) {
        (true, _) => Truth::Correct,
        (false, false) => Truth::Hidden,
        (false, true) => Truth::Evident,
    }
}

/// A node fails all requests until this long after a fault. It gets one in each `interval`, on average.
pub(crate) fn outage(program: &Program, length: Duration, interval: Duration) -> Truth {
    // Without requests or health checks, only `verify` shows the outage, and it has more time. The attempt
    // that decides may begin a whole attempt after that deadline, and each attempt waits for the lag.
    let attempts = program.traits.lag * 2;
    let has_samples = program.workload != Workload::TestsOnly || program.traits.health_checks;
    let extra = if has_samples { Duration::ZERO } else { settle(program) + attempts };
    let sampled = RECOVERY_TIMEOUT + extra + PRECISION + interval * 8;
    side(length.saturating_add(PRECISION) <= RECOVERY_TIMEOUT, length >= sampled)
}

/// One in so many requests fails, beside the program's usual errors. A node gets one in each `interval`. Two
/// percent are allowed, and a slow system shows only a larger share within its timeout.
pub(crate) fn errors(program: &Program, one_in: u32, interval: Duration) -> Truth {
    let rarest = if program.has_errors_without_fault() || interval > millis(100) { 2 } else { 8 };
    side(one_in >= 50, one_in <= rarest)
}

/// Half of the requests hang for this long. A slow answer is no error.
pub(crate) fn latency(length: Duration) -> Truth {
    side(length < REQUEST_TIMEOUT, length > REQUEST_TIMEOUT)
}

/// This percentage of the health checks fails. Two percent are allowed, and a check with only a few results
/// can pass between two failures.
pub(crate) fn failed_health_checks(percent: u32) -> Truth {
    side(percent <= 2, percent >= 25)
}

/// What came before an exit that no fault has asked for.
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Exit {
    /// For how long the workload has run.
    pub(crate) workload_time: Duration,
    /// How long after the end of the latest fault the process has started, at least and at most. A restart
    /// may count as over when it is injected, or when its step ends. `None` before the first fault.
    pub(crate) start_after_fault: Option<[Duration; 2]>,
    /// After a clock was set back, the effects of a fault may last until it has caught up.
    pub(crate) had_wrong_clock: bool,
    /// Whether this is not the node's first process.
    pub(crate) has_restarted: bool,
    pub(crate) has_served: bool,
    pub(crate) has_done_jobs: bool,
}

/// An exit is allowed only by a restart policy, and only in the first start or after a fault.
pub(crate) fn exit(program: &Program, exit: &Exit) -> Truth {
    if !program.has_restart_policy() {
        return Truth::Evident;
    }
    // Clients may not have seen the jobs of a worker yet, or cannot know that this worker did them.
    let in_first_start = side(
        exit.workload_time + PRECISION <= FIRST_START && !exit.has_served && !exit.has_done_jobs,
        exit.workload_time >= FIRST_START + PRECISION || exit.has_served,
    );
    let limit = RECOVERY_TIMEOUT + settle(program);
    // The faults may have hit only this node.
    let may_be_unrelated = exit.has_restarted && exit.has_served;
    let after_fault = exit.start_after_fault.map_or(Truth::Evident, |[least, most]| {
        side(
            most + PRECISION <= limit && !may_be_unrelated,
            least >= limit + PRECISION && !exit.had_wrong_clock,
        )
    });
    in_first_start.min(after_fault)
}
