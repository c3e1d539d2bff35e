//! Notices panics of the system's tasks. An async runtime catches them, so the test itself would not fail.

use std::panic;
use std::sync::{Arc, Mutex, Once, PoisonError, Weak};
use std::thread::{self, ThreadId};

use rashomon_core::Class;
use rashomon_verdict::{Failure, Incident, MAX_KEPT, Record};

use crate::testing::environment::test_name;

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
        // Another test reports a panic on its own thread itself, and may even expect it.
        let is_worker = test_name(&thread).is_none() && !rashomon_sim::panics::is_catching();
        for watch in WATCHES.lock().unwrap_or_else(PoisonError::into_inner).iter().filter_map(Weak::upgrade) {
            let mut panics = watch.panics.lock().unwrap_or_else(PoisonError::into_inner);
            if (is_worker || watch.thread == thread.id()) && panics.len() < MAX_KEPT {
                panics.push((thread.id(), info.to_string().replacen('\n', " ", 1)));
            }
        }
        previous(info);
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_on_any_thread_but_that_of_another_test_is_noticed() {
        let watch = PanicWatch::start();
        let named = |name: &str| thread::Builder::new().name(name.to_owned());
        for (builder, message, is_noticed) in [
            (thread::Builder::new(), "without a name", true),
            (named("tokio-runtime-worker"), "in a runtime", true),
            (named("other::expects_a_panic"), "in another test", false),
        ] {
            builder.spawn(move || panic!("{message}")).unwrap().join().unwrap_err();
            let has_message = watch.panics.lock().unwrap().iter().any(|(_, text)| text.contains(message));
            assert_eq!(has_message, is_noticed, "{message}");
        }
    }
}
