//! Notices a fatal signal that the runtime of a program has caught.
//!
//! After a segmentation fault, Go exits with status 2, and the JVM with status 1 or SIGABRT. Only their
//! output shows the signal.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rashomon_core::Time;

/// Maximum time between the report of a signal and the exit that it explains. An older report is about a
/// child process whose end the program has survived.
const MAX_AGE: Duration = Duration::from_secs(5);

/// A signal that always shows a bug.
#[derive(Clone, Copy, Debug)]
pub struct FatalSignal {
    /// The number of the signal.
    pub number: i32,
    /// The name of the signal.
    pub name: &'static str,
    /// The prefixes of the lines in which Go (two forms), the JVM and Python report the signal. A panic from
    /// which a program recovers prints no such line.
    reports: [&'static str; 4],
}

const SIGNALS: [FatalSignal; 3] = [
    FatalSignal {
        number: libc::SIGSEGV,
        name: "SIGSEGV",
        reports: [
            "[signal SIGSEGV: ",
            "SIGSEGV: segmentation violation",
            "#  SIGSEGV (0x",
            "Fatal Python error: Segmentation fault",
        ],
    },
    FatalSignal {
        number: libc::SIGILL,
        name: "SIGILL",
        reports: [
            "[signal SIGILL: ",
            "SIGILL: illegal instruction",
            "#  SIGILL (0x",
            "Fatal Python error: Illegal instruction",
        ],
    },
    FatalSignal {
        number: libc::SIGFPE,
        name: "SIGFPE",
        reports: [
            "[signal SIGFPE: ",
            "SIGFPE: floating-point exception",
            "#  SIGFPE (0x",
            "Fatal Python error: Floating",
        ],
    },
];

/// The last fatal signal that the output of one process has reported. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct CaughtSignal(Arc<Mutex<Option<(Time, FatalSignal)>>>);

impl CaughtSignal {
    pub(super) fn observe(&self, now: Time, line: &str) {
        for signal in SIGNALS {
            if signal.reports.iter().any(|start| line.starts_with(start)) {
                *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some((now, signal));
            }
        }
    }

    /// The signal, if it was reported shortly before `now`.
    pub fn recent(&self, now: Time) -> Option<FatalSignal> {
        let (at, signal) = (*self.0.lock().unwrap_or_else(PoisonError::into_inner))?;
        (now.since(at) <= MAX_AGE).then_some(signal)
    }
}
