//! Records what one attempt sends and receives, so that an error can show it in the program's own protocol.
//!
//! A protocol reports its messages with [`sent`] and [`received`]. They do nothing outside
//! [`Transcript::record`], and then do not even build their texts. Logins are not reported.

use std::cell::RefCell;

use rashomon_core::Exchange;
use rashomon_user_text::beginning;

/// Maximum number of requests that a transcript keeps. The latest are the most likely to explain a failure.
const MAX_REQUESTS: usize = 6;

tokio::task_local! {
    static CURRENT: RefCell<Transcript>;
}

/// The messages of one attempt, whole and with their secrets. A transaction has several requests.
#[derive(Debug, Default)]
pub struct Transcript {
    /// Each request with its reply.
    messages: Vec<(String, Option<String>)>,
    place: Option<String>,
    is_rejection: bool,
}

impl Transcript {
    /// Runs an attempt, and returns its messages too.
    pub async fn record<T>(attempt: impl Future<Output = T>) -> (T, Transcript) {
        let recorded = async { (attempt.await, CURRENT.with(RefCell::take)) };
        CURRENT.scope(RefCell::default(), recorded).await
    }

    /// Whether the last request has got a reply. `None` if the attempt has tried to send none.
    pub fn progress(&self) -> Option<bool> {
        self.messages.last().map(|(_, reply)| reply.is_some())
    }

    /// The messages without their secrets. `None` if the attempt has sent no request.
    pub fn exchange(&self) -> Option<Exchange> {
        let (_, last_reply) = self.messages.last()?;
        let requests = self.messages.iter().map(|(request, _)| request);
        let replies = self.messages.iter().filter_map(|(_, reply)| reply.as_ref());
        Some(Exchange {
            request: in_one_line(requests),
            reply: last_reply.is_some().then(|| in_one_line(replies)),
            place: self.place.clone(),
            is_rejection: self.is_rejection,
        })
    }
}

fn in_one_line<'a>(messages: impl Iterator<Item = &'a String>) -> String {
    let line = |text: &String| beginning(text.as_bytes()).split_whitespace().collect::<Vec<_>>().join(" ");
    messages.map(line).collect::<Vec<_>>().join("; ")
}

fn update(change: impl FnOnce(&mut Transcript)) {
    // The error means that this attempt is not recorded.
    let _ = CURRENT.try_with(|current| change(&mut current.borrow_mut()));
}

/// Whether the current attempt is recorded.
pub fn is_recorded() -> bool {
    CURRENT.try_with(|_| ()).is_ok()
}

/// Reports a request that is about to be sent.
pub fn sent(request: impl FnOnce() -> String) {
    update(|transcript| {
        if transcript.messages.len() == MAX_REQUESTS {
            transcript.messages.remove(0);
        }
        transcript.messages.push((request(), None));
    });
}

/// Reports the reply to the last request. It replaces a message that the client has skipped.
pub fn received(reply: impl FnOnce() -> String) {
    update(|transcript| {
        if let Some((_, last)) = transcript.messages.last_mut() {
            *last = Some(reply());
        }
    });
}

/// Reports that the reply calls the request itself wrong.
pub(crate) fn rejected() {
    update(|transcript| transcript.is_rejection = true);
}

/// Reports where the system file defines the request.
pub(crate) fn defined_at(place: &str) {
    update(|transcript| transcript.place = Some(place.to_owned()));
}
