//! The thread that writes the log. One sync covers all records that wait.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use mio::Waker;
use rashomon_core::{DurationRange, Seed};
use rashomon_process::control::{Report, report};

use crate::error::{NodeError, doing};
use crate::wal::{Log, Restored, WalError};

/// A change of the log, with a sequence number by which the main thread learns that the change is durable.
#[derive(Debug)]
enum Write {
    Append(u64, Vec<u8>),
    Checkpoint(u64, Vec<Vec<u8>>),
}

/// State shared by the main thread and the disk thread.
#[derive(Debug, Default)]
struct Shared {
    durable: AtomicU64,
    records: AtomicU64,
    syncs: AtomicU64,
    slow_syncs: AtomicU64,
    reports_syncs: AtomicBool,
    delay: Mutex<Option<DurationRange>>,
    failure: Mutex<Option<WalError>>,
}

/// The disk, as the main thread sees it.
#[derive(Debug)]
pub(super) struct Disk {
    writes: Sender<Write>,
    shared: Arc<Shared>,
}

/// Locks a mutex. A panic cannot leave these simple values half-changed.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Disk {
    /// Opens the log and starts the thread, which wakes `waker` whenever records become durable.
    pub(super) fn open(
        dir: &Path,
        seed: Seed,
        delay: Option<DurationRange>,
        waker: Arc<Waker>,
    ) -> Result<(Disk, Restored), NodeError> {
        let (log, restored) = Log::open(dir)?;
        let (writes, queue) = channel();
        let shared = Arc::new(Shared { delay: Mutex::new(delay), ..Shared::default() });
        let for_thread = Arc::clone(&shared);
        thread::Builder::new()
            .name("disk".to_owned())
            .spawn(move || {
                if let Err(error) = run(log, &queue, &for_thread, seed, &waker) {
                    *lock(&for_thread.failure) = Some(error);
                }
                waker.wake().expect("the counter of a waker does not overflow");
            })
            .map_err(doing("starting the disk's thread"))?;
        Ok((Disk { writes, shared }, restored))
    }

    /// Appends a record.
    pub(super) fn append(&self, number: u64, payload: Vec<u8>) {
        self.write(Write::Append(number, payload));
    }

    /// Replaces the whole log by these records.
    pub(super) fn checkpoint(&self, number: u64, payloads: Vec<Vec<u8>>) {
        self.write(Write::Checkpoint(number, payloads));
    }

    fn write(&self, write: Write) {
        // If the thread has ended, `durable` returns the reason.
        let _ = self.writes.send(write);
    }

    /// The number of the last durable write, or the error that ended the thread.
    pub(super) fn durable(&self) -> Result<u64, WalError> {
        match lock(&self.shared.failure).take() {
            Some(failure) => Err(failure),
            None => Ok(self.shared.durable.load(Ordering::Acquire)),
        }
    }

    /// Delays every later sync; `None` for no delay.
    pub(super) fn set_delay(&self, delay: Option<DurationRange>) {
        *lock(&self.shared.delay) = delay;
    }

    /// Reports the beginning of every later sync to the harness.
    pub(super) fn report_syncs(&self) {
        self.shared.reports_syncs.store(true, Ordering::Relaxed);
    }

    /// How many records were written, how many syncs there were, and how many of these were delayed.
    pub(super) fn counts(&self) -> (u64, u64, u64) {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        (read(&self.shared.records), read(&self.shared.syncs), read(&self.shared.slow_syncs))
    }
}

/// The loop of the thread: take all writes that wait, write them, sync once, wake the main thread.
fn run(
    mut log: Log,
    queue: &Receiver<Write>,
    shared: &Shared,
    seed: Seed,
    waker: &Waker,
) -> Result<(), WalError> {
    let mut before_sync = || {
        if shared.reports_syncs.load(Ordering::Relaxed) {
            report(&Report::Sync);
        }
        let number = shared.syncs.fetch_add(1, Ordering::Relaxed);
        let delay = *lock(&shared.delay);
        if let Some(delay) = delay {
            shared.slow_syncs.fetch_add(1, Ordering::Relaxed);
            // Wake the main thread now, so that it reports the slow sync before a power failure can end the
            // process.
            waker.wake().expect("the counter of a waker does not overflow");
            thread::sleep(delay.draw(seed.split_number(number)));
        }
    };
    while let Ok(first) = queue.recv() {
        let mut last = 0;
        let mut pending = false;
        for write in std::iter::once(first).chain(queue.try_iter()) {
            match write {
                Write::Append(number, payload) => {
                    log.append(&payload);
                    shared.records.fetch_add(1, Ordering::Relaxed);
                    last = number;
                    pending = true;
                }
                Write::Checkpoint(number, payloads) => {
                    // The replaced records need no sync, because the messages that wait for them are not sent
                    // before the checkpoint is durable.
                    log.checkpoint(&payloads, &mut before_sync)?;
                    shared.records.fetch_add(payloads.len() as u64, Ordering::Relaxed);
                    last = number;
                    pending = false;
                }
            }
        }
        if pending {
            log.sync(&mut before_sync)?;
        }
        shared.durable.store(last, Ordering::Release);
        waker.wake().expect("the counter of a waker does not overflow");
    }
    Ok(())
}
