//! The numbers that decide the status of a program, each with its reason.
//!
//! Times are active time. The interpreter uses these numbers too, to know how long it must gather evidence.
//! Numbers that only set a pace or bound the memory stay with their code, and so do those of scenarios.

use std::time::Duration;

use rashomon_core::recovery::Share;

// What a correct program may do.

/// How long a program that looks ready may still be starting: it connects to its dependencies, loads its
/// data, or copies the state of a primary. A service without a health check counts as ready before all that.
pub const START_TIME: Duration = Duration::from_secs(10);
/// How long a program may need to react to a problem, such as a full disk or a standstill of the machine, by
/// shutting down or by failing.
pub const REACTION_TIME: Duration = Duration::from_secs(5);
/// How long a program's own supervisor may need to notice a dead child, and to stop its other processes.
pub const SUPERVISION_TIME: Duration = Duration::from_mins(1);
/// A replica may lag for this long even if `settle` is shorter. Few system files declare the lag of an
/// ordinary asynchronous copy.
pub const MIN_LAG: Duration = Duration::from_secs(1);
/// After this many exits in a row without serving a request, a node stays down. One or two may be due to a
/// dependency that is not up yet.
pub const MAX_FAILED_STARTS: usize = 3;
/// The default recovery timeout is at least this multiple of the time that the first start took, since a
/// restart does the same work and also recovers its data.
pub const FIRST_STARTS: u32 = 2;

// What counts as healthy.

/// The share of requests and health checks that a healthy program may fail, unless its file says otherwise.
/// It lets a program have an error now and then.
pub const EXPECTED_ERRORS: Share = Share::percent(2);
/// The same for a system that has no system file, and so cannot declare its share.
pub const UNDECLARED_ERRORS: Share = Share::percent(5);
/// A share of errors is too high from this multiple of the expected one. Without such a gap, no number of
/// samples could decide a share near the limit.
pub const ERROR_FACTOR: f64 = 1.5;
/// The significance level: errors count as evidence only if their probability by chance is below this. A
/// search makes hundreds of checks, and none of them may report a correct program.
pub const CHANCE: f64 = 0.001;
/// The number of successes in a row that show a healthy program. If one request in twenty fails, they have a
/// probability of 0.6%. It is also the size of the baseline.
pub const WINDOW: u64 = 100;
/// The same for fresh answers, and for requests that have had no error and would make the check slow. If one
/// in twenty fails, so many have a probability of 13%, and if one in eight does, of 0.5%.
pub const CLEAN_WINDOW: u64 = 40;
/// The same for the requests of a slow system, and for a check that comes and goes.
pub const SHORT_WINDOW: u64 = 10;
/// The same for a health check that has failed in an outage, and for a slow `verify`. One run of that command
/// may take a minute.
pub const MIN_CHECKS: u64 = 4;

// The rehearsal.

/// A step that has failed so often, and for the [`SAMPLING_TIME`], does not work. Even if half of all
/// requests fail, that has a probability below [`CHANCE`].
pub const MIN_REHEARSAL_TRIES: u32 = 10;

// The baseline.

/// The longest time spent on one [`WINDOW`] of requests. A slow system gets a smaller baseline, and keeps its
/// time for faults.
pub const MAX_BASELINE_TIME: Duration = Duration::from_secs(15);
/// An operation is reliable if at most this share of its requests failed or was redirected in the baseline.
/// With a leader or shards, that share is at least about a half.
pub const MAX_UNRELIABLE_SHARE: f64 = 0.1;

// The evidence of a recovery.

/// How long a run waits for samples that come slowly, such as those of a rare operation.
pub const SAMPLING_TIME: Duration = Duration::from_secs(5);
/// A signal must have failed for the timeout divided by this, so that one brief failure after the timeout is
/// not reported. For the same reason, a delay must be that long to explain a missed timeout.
pub const TIMEOUT_DIVISOR: u32 = 4;
/// The same for a final read. With very many keys, these reads continue long after the timeout, and a single
/// key may still need a failover then.
pub const FINAL_READ_DIVISOR: u32 = 2;
/// A run waits for a decision for this multiple of the sum of the recovery timeout and the settle time. The
/// evidence of a failure may begin only at the first timeout.
pub const MAX_TIMEOUTS: u32 = 2;
/// A fault on a timer may interrupt a recovery for this long. After that, it waits for a recovery check,
/// since it could repair the system and hide a failure.
pub const LONG_RECOVERY: Duration = Duration::from_secs(10);
/// No wait lasts for more than this many recovery timeouts, even if the system seems to get on. A signal may
/// keep coming and going, and final reads can succeed without finishing, as in a queue that never becomes
/// empty.
pub const LONGEST_WAIT_TIMEOUTS: u32 = 10;

// Whether a run has tested enough.

/// A run is vacuous if nodes executed fewer than one in this many operations, or writes. The few results
/// constrain the system too little.
pub const MIN_EXECUTED: u64 = 20;
/// A run is also vacuous if it served clients for less than its time divided by this, and had fewer than
/// [`FEW_OPERATIONS`]. Requests that block until their timeout are too few for [`MIN_EXECUTED`].
pub const MIN_SERVED: u64 = 10;
/// So many executed operations are a test, however short the time in which they were served.
pub const FEW_OPERATIONS: u64 = 20;
/// A request has noticed that a service is down if it takes this much longer than the slowest one before the
/// first fault. Ordinary latencies vary by less.
pub const BLOCKED: Duration = Duration::from_millis(500);
/// Errors and traffic show a dependency on a service if they exceed this multiple of their usual amount.
pub const NOTICED_FACTOR: f64 = 2.0;
/// So many further errors may be chance, if requests also fail without a fault. Otherwise one error may be.
pub const CHANCE_ERRORS: f64 = 4.0;
/// The assumed number of packets of a rare heartbeat. A test command that runs longer than the measurement of
/// the idle traffic may coincide with a heartbeat that the measurement has missed.
pub const HEARTBEAT_PACKETS: f64 = 10.0;

// When the machine may explain a failure.

/// A span is *starved* if stalls have taken at least this share of it. The timers of the system then run
/// twice as fast as its work.
pub const STARVED_SHARE: f64 = 0.5;
/// The shortest span that can be starved. Any machine loses half of a few milliseconds now and then.
pub const STARVED_SPAN: Duration = Duration::from_secs(1);
/// A baseline shows that a program works on a busy machine if it lost this part of the share of time that a
/// later failure lost. A program that spins wants more CPU time than a healthy one, and so waits longer.
pub const COMPARABLE_STALLS: f64 = 0.5;
/// The smallest delay that can explain one late operation. It is about one heartbeat interval.
pub const OPERATION_MARGIN: Duration = Duration::from_millis(50);
/// Maximum number of control runs after an inconclusive run. A failure may have two suspected causes, and
/// each control run removes one.
pub const MAX_CONTROL_RUNS: u8 = 2;
