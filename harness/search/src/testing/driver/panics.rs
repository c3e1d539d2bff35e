//! Notices panics of the system's tasks. An async runtime catches them, so the test itself would not fail.

use std::panic;
use std::sync::{Arc, Mutex, Once, PoisonError, Weak};
use std::thread::{self, ThreadId};

use rashomon_core::Class;
use rashomon_verdict::{Failure, Incident, MAX_KEPT, Record};

/// The beginning of the names of tokio's worker threads.
const WORKER: &str = "tokio-";

/// The watches of all tests in this process.
static WATCHES: Mutex<Vec<Weak<PanicWatch>>> = Mutex::new(Vec::new());

/// Collects the panics on the thread of one test, and on worker threads, until it is dropped.
#[derive(Debug)]
pub(super) struct PanicWatch {
    thread: ThreadId,
    /// The thread and the message of each panic.
    panics: Mutex<Vec<(ThreadId, String)>>,
}

impl PanicWatch {
    pub(super) fn start() -> Arc<PanicWatch> {
        static HOOK: Once = Once::new();
        HOOK.call_once(install_hook);
        let watch = Arc::new(PanicWatch { thread: thread::current().id(), panics: Mutex::default() });
        let mut watches = WATCHES.lock().unwrap_or_else(PoisonError::into_inner);
        watches.retain(|other| other.strong_count() > 0);
        watches.push(Arc::downgrade(&watch));
        watch
    }

    pub(super) fn is_of_this_thread(&self) -> bool {
        self.thread == thread::current().id()
    }

    /// Adds the panics to the facts of the run. A worker thread may belong to another test, so its panic is
    /// no proof.
    pub(super) fn report(&self, record: &mut Record) {
        let panics = std::mem::take(&mut *self.panics.lock().unwrap_or_else(PoisonError::into_inner));
        for (thread, message) in panics {
            if thread == self.thread {
                let failure = Failure::new(Class::Crash, "crash", &format!("a task {message}"));
                record.add_anomaly("tasks", failure.class, failure.anomaly);
            } else {
                record.incidents.push((record.totals.duration, Incident::WorkerPanicked { message }));
            }
        }
    }
}

fn install_hook() {
    let previous = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        let thread = thread::current();
        let is_worker = thread.name().is_some_and(|name| name.starts_with(WORKER));
        for watch in WATCHES.lock().unwrap_or_else(PoisonError::into_inner).iter().filter_map(Weak::upgrade) {
            let mut panics = watch.panics.lock().unwrap_or_else(PoisonError::into_inner);
            if (is_worker || watch.thread == thread.id()) && panics.len() < MAX_KEPT {
                panics.push((thread.id(), info.to_string().replacen('\n', " ", 1)));
            }
        }
        previous(info);
    }));
}
