//! Ends a simulation that is stuck.
//!
//! A node that loops in one step and emits nothing never returns to the simulator. A thread cannot be stopped
//! from outside, so the process ends. Otherwise a sweep would hang, and not even name the seed.

use std::io::Write;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use rashomon_core::Time;
use rashomon_plan::Plan;

use crate::progress::{Event, Observer};

/// How long a simulation may need from one tick to the next. It usually needs less than a millisecond.
const TIMEOUT: Duration = Duration::from_mins(1);
/// The timeout is counted in this many separate waits. If the process is suspended for a long time, only one
/// wait expires, so the simulation is not mistaken for stuck.
const PARTS: u32 = 20;

static BEFORE_EXIT: OnceLock<fn(&str)> = OnceLock::new();

/// Installs a function that gets the violation before a stuck simulation ends the process.
pub fn before_stuck_exit(report: fn(&str)) {
    BEFORE_EXIT.get_or_init(|| report);
}

/// Passes events on, and notes the time of the simulation.
struct Watched<'a> {
    observer: &'a mut dyn Observer,
    now: &'a AtomicU64,
}

impl Observer for Watched<'_> {
    fn event(&mut self, event: &Event<'_>) {
        if let Event::Tick(now) = event {
            self.now.store(now.0, Ordering::Relaxed);
        }
        self.observer.event(event);
    }

    fn has_violation(&self) -> bool {
        self.observer.has_violation()
    }
}

/// Calls `run`. If virtual time stops advancing, the process ends with the exit code of an invalid run.
pub(super) fn watch<T>(
    plan: &Plan,
    observer: &mut dyn Observer,
    run: impl FnOnce(&mut dyn Observer) -> T,
) -> T {
    // The scheduler of a program ends a process that is stuck, and does not blame the program for that.
    if plan.system.kind.is_program() {
        return run(observer);
    }
    let stuck = |at| {
        let system = &plan.system.name;
        let seed = plan.seed.0;
        let seconds = TIMEOUT.as_secs();
        let violation = format!(
            "liveness: the simulation of {system} with seed {seed} has been stuck at {at} for {seconds} s; a node is probably in an \
             endless loop"
        );
        // A test runner captures `eprintln!`, and would lose the text when the process ends.
        let _ = writeln!(std::io::stderr(), "INVALID  {violation}");
        if let Some(report) = BEFORE_EXIT.get() {
            report(&violation);
        }
        std::process::exit(1)
    };
    watch_with(TIMEOUT, stuck, observer, run)
}

fn watch_with<T>(
    timeout: Duration,
    stuck: impl FnOnce(Time) + Send,
    observer: &mut dyn Observer,
    run: impl FnOnce(&mut dyn Observer) -> T,
) -> T {
    let now = &AtomicU64::new(0);
    std::thread::scope(|scope| {
        // The sender is dropped when the run ends, also by a panic.
        let (_running, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            let mut last = 0;
            let mut parts = 0;
            while ended.recv_timeout(timeout / PARTS) == Err(RecvTimeoutError::Timeout) {
                let at = now.load(Ordering::Relaxed);
                parts = if at == last { parts + 1 } else { 0 };
                last = at;
                if parts == PARTS {
                    stuck(Time(at));
                    return;
                }
            }
        });
        run(&mut Watched { observer, now })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::progress::NoObserver;

    #[test]
    fn a_run_that_is_stuck_is_reported_with_its_last_tick() {
        let (report, reports) = mpsc::channel();
        let stuck = |at| report.send(at).unwrap();
        let at = watch_with(Duration::from_secs(2), stuck, &mut NoObserver, |observer| {
            observer.event(&Event::Tick(Time(7)));
            reports.recv().unwrap()
        });
        assert_eq!(at, Time(7));
    }

    #[test]
    fn a_run_that_ends_does_not_wait_for_the_watchdog() {
        let stuck = |_| panic!("it is not stuck");
        assert_eq!(watch_with(Duration::from_hours(1000), stuck, &mut NoObserver, |_| 5), 5);
    }
}
