//! Background jobs that run in the network of a machine, concurrently with the clients.
//!
//! Setups, checks of nodes and custom faults are jobs, so the commands of a system file never block the
//! clients.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

use crate::clock::Clock;
use crate::logging::OrLog;
use crate::machine::Machine;
use crate::output::{LogFile, SUPERVISOR_PREFIX};

/// A job's output, or the reason for its failure.
pub type JobResult<T = String> = Result<T, String>;

/// A job running in a thread of a machine. Cancelled on drop.
#[derive(Debug)]
pub struct Job<T = String> {
    thread: Option<io::Result<JoinHandle<JobResult<T>>>>,
    cancelled: Arc<AtomicBool>,
}

impl<T> Job<T> {
    /// Runs `work` in a new thread in the namespaces of `machine`. `work` must end soon after its
    /// cancellation flag is set.
    pub fn start(machine: &Machine, work: impl FnOnce(&AtomicBool) -> JobResult<T> + Send + 'static) -> Job<T>
    where
        T: Send + 'static,
    {
        let cancelled = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&cancelled);
        Job {
            thread: Some(machine.run(|| {
                Builder::new().name("job".to_owned()).spawn(crate::logging::inherit(move || work(&flag)))
            })),
            cancelled,
        }
    }

    /// Whether the job has started and not finished.
    pub fn is_running(&self) -> bool {
        matches!(&self.thread, Some(Ok(thread)) if !thread.is_finished())
    }

    /// Takes the result if the job has finished. Returns the result only once.
    pub fn result(&mut self) -> Option<JobResult<T>> {
        self.thread.as_ref()?.as_ref().map_or(true, JoinHandle::is_finished).then(|| self.finish())
    }

    /// Cancels the job and waits for its result.
    pub fn finish(&mut self) -> JobResult<T> {
        self.cancel();
        let thread = self
            .thread
            .take()
            .ok_or("it has ended before")?
            .map_err(|error| format!("starting a thread: {error}"))?;
        thread.join().map_err(|_| "a thread has panicked")?
    }

    /// Sets the cancellation flag, and wakes the job's thread.
    pub fn cancel(&self) {
        self.cancelled.store(true, Ordering::Relaxed);
        if let Some(Ok(thread)) = &self.thread {
            thread.thread().unpark();
        }
    }
}

impl<T> Drop for Job<T> {
    fn drop(&mut self) {
        self.cancel();
    }
}

/// Waits in the thread of a job, until `time` has passed or the job is cancelled.
pub fn pause(time: Duration, cancelled: &AtomicBool) {
    let start = Instant::now();
    // Others wake this thread too. For example, each thread of a scope does so when it ends.
    while start.elapsed() < time && !cancelled.load(Ordering::Relaxed) {
        std::thread::park_timeout(time.saturating_sub(start.elapsed()));
    }
}

/// Appends the result of a command to a log. A full disk must not stop the run.
pub fn log_result(path: &Path, clock: Clock, what: &str, result: &JobResult) {
    let (Ok(text) | Err(text)) = result;
    match result {
        Ok(_) => tracing::info!("{what} succeeded"),
        Err(error) => tracing::warn!("{what} failed: {error}"),
    }
    let entry = format!("{SUPERVISOR_PREFIX}{what}\n{text:.65000}").trim_end().to_owned() + "\n";
    LogFile::append(path, Some(clock)).map(|mut file| file.write(entry.as_bytes())).or_log(path.display());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cancellation_ends_a_pause_early() {
        let (time, start) = (Duration::from_millis(50), Instant::now());
        std::thread::current().unpark();
        pause(time, &AtomicBool::new(false));
        assert!(start.elapsed() >= time);
        pause(Duration::MAX, &AtomicBool::new(true));
    }
}
