//! Keeps the last request and reply of each client process during the warm-up.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rashomon_adapters::transcript::Transcript;
use rashomon_core::rpc::Body;
use rashomon_core::{Exchange, Value};
use rashomon_user_text::beginning;

/// The last call of each process. `None` after the warm-up.
#[derive(Debug)]
pub(crate) struct Exchanges(Mutex<Option<BTreeMap<u64, LastCall>>>);

#[derive(Debug)]
struct LastCall {
    /// The request of the workload.
    body: Body,
    /// The last of the attempts that have got furthest.
    transcript: Transcript,
}

impl Exchanges {
    pub(crate) fn new() -> Exchanges {
        Exchanges(Mutex::new(Some(BTreeMap::new())))
    }

    fn calls(&self) -> MutexGuard<'_, Option<BTreeMap<u64, LastCall>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forgets the previous call of a process.
    pub(crate) fn begin_call(&self, process: u64, body: &Body) {
        if let Some(calls) = &mut *self.calls() {
            calls.insert(process, LastCall { body: body.clone(), transcript: Transcript::default() });
        }
    }

    /// Runs an attempt of the current call of a process.
    pub(crate) async fn record<T>(&self, process: u64, attempt: impl Future<Output = T>) -> T {
        if self.calls().is_none() {
            return attempt.await;
        }
        // The box keeps the task of a call small after the warm-up.
        let (result, transcript) = Box::pin(Transcript::record(attempt)).await;
        if let Some(calls) = &mut *self.calls()
            && let Some(call) = calls.get_mut(&process)
            && transcript.progress() >= call.transcript.progress()
        {
            call.transcript = transcript;
        }
        result
    }

    pub(crate) fn last(&self, process: u64) -> Option<Exchange> {
        let calls = self.calls();
        let LastCall { body, transcript } = calls.as_ref()?.get(&process)?;
        Some(transcript.exchange().unwrap_or_else(|| {
            let request = beginning(Value::Object(body.clone()).to_string().as_bytes());
            Exchange {
                request: format!("{request} (not sent)"),
                reply: None,
                place: None,
                is_rejection: false,
            }
        }))
    }

    pub(crate) fn end_warm_up(&self) {
        *self.calls() = None;
    }
}
