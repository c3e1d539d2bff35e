//! The log of the harness: `tracing` events go to `harness.log` in the run's folder, and with `-v` to stderr.
//!
//! Each run has its own subscriber, which its threads inherit, so parallel runs have separate logs. Logging
//! starts no thread, because a process with several threads cannot enter a user namespace.

use std::fmt::{Debug, Display};
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::time::Instant;

use rashomon_user_text::secrets;
use tracing::dispatcher::{self, DefaultGuard, Dispatch};
use tracing::field::Field;
use tracing::subscriber::NoSubscriber;
use tracing::{Event, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

/// The log is cut after this many bytes.
const MAX_BYTES: usize = 8 << 20;

static VERBOSE: AtomicBool = AtomicBool::new(false);

/// Sets whether logs are also printed to standard error.
pub fn set_verbose(verbose: bool) {
    VERBOSE.store(verbose, Relaxed);
}

/// Whether logs are also printed to standard error.
pub fn is_verbose() -> bool {
    VERBOSE.load(Relaxed)
}

/// Writes the events of this thread to the log in a run's folder, until the guard is dropped.
pub fn start(run: &Path) -> io::Result<DefaultGuard> {
    // Register a second, unused subscriber. With only one subscriber, `tracing` disables a log statement if a
    // thread without a subscriber reaches it first.
    static SECOND: OnceLock<Dispatch> = OnceLock::new();
    SECOND.get_or_init(|| Dispatch::new(NoSubscriber::new()));
    Ok(tracing::subscriber::set_default(tracing_subscriber::registry().with(RunLog {
        file: File::options().append(true).create(true).open(run.join("harness.log"))?,
        name: run.file_name().unwrap_or_default().display().to_string(),
        start: Instant::now(),
        bytes: AtomicUsize::new(0),
    })))
}

/// Wraps the work of a new thread, so that it uses the log of the current thread.
pub fn inherit<T>(work: impl FnOnce() -> T) -> impl FnOnce() -> T {
    let log = dispatcher::get_default(Dispatch::clone);
    move || dispatcher::with_default(&log, work)
}

/// Handles an error that must not stop the run.
pub trait OrLog {
    /// Logs an error as a warning, with the action that failed.
    fn or_log(self, action: impl Display);
}

impl<T, E: Display> OrLog for Result<T, E> {
    fn or_log(self, action: impl Display) {
        if let Err(error) = self {
            tracing::warn!("{action}: {error}");
        }
    }
}

struct RunLog {
    file: File,
    name: String,
    start: Instant,
    bytes: AtomicUsize,
}

impl<S: Subscriber> Layer<S> for RunLog {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut fields = Vec::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            fields.push(match field.name() {
                "message" => format!("{value:?}"),
                name => format!("{name}={value:?}"),
            });
        });
        let text = rashomon_core::inert(&secrets::redact(&fields.join(" ")), false).replace('\n', "\n    ");
        let line =
            format!("{:8.3} {} {text}\n", self.start.elapsed().as_secs_f64(), event.metadata().level());
        // A failure to write the log cannot be logged, and must not stop the run.
        if is_verbose() {
            let _ = write!(io::stderr(), "{} {line}", self.name);
        }
        if let Some(room) = MAX_BYTES.checked_sub(self.bytes.fetch_add(line.len(), Relaxed)) {
            let line = if line.len() > room { "[cut here: the log has its maximum size]\n" } else { &line };
            let _ = (&self.file).write_all(line.as_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn logged(work: impl FnOnce()) -> String {
        let run = tempfile::tempdir().unwrap();
        let _log = start(run.path()).unwrap();
        work();
        std::fs::read_to_string(run.path().join("harness.log")).unwrap()
    }

    #[test]
    fn a_log_has_only_the_events_of_its_own_threads() {
        let fail = |error: &str| Err::<(), _>(error).or_log("starting");
        let log = logged(|| {
            std::thread::spawn(move || fail("no run")).join().unwrap();
            assert!(logged(|| fail("another run")).contains("another run"));
            std::thread::spawn(inherit(move || fail("this run"))).join().unwrap();
        });
        assert!(log.ends_with("WARN starting: this run\n") && log.lines().count() == 1, "{log}");
    }

    #[test]
    fn a_log_is_bounded() {
        let log = logged(|| {
            for text in ["early", &"x".repeat(MAX_BYTES), "late"] {
                tracing::info!("{text}");
            }
        });
        assert!(log.ends_with("early\n[cut here: the log has its maximum size]\n"));
    }
}
