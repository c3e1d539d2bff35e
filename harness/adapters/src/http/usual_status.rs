//! `any-status`: many servers answer `GET /` with a redirect or a 404, and still show that they work.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use hyper::StatusCode;

/// The types of the requests that have had a status below 400.
#[derive(Debug, Default)]
pub(super) struct UsualStatus(Mutex<BTreeSet<String>>);

impl UsualStatus {
    /// Whether the server works as before. A proxy may answer 404 when it has lost its backend.
    pub(super) fn accepts(&self, kind: &str, status: StatusCode) -> bool {
        let mut served = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match status.as_u16() {
            ..400 => {
                served.insert(kind.to_owned());
                true
            }
            429 => true,
            400..500 => !served.contains(kind),
            500.. => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_error_is_accepted_until_the_request_has_been_served() {
        let usual = UsualStatus::default();
        let replies = [("a", 404), ("a", 502), ("a", 302), ("a", 404), ("a", 429), ("b", 401)];
        let accepted =
            replies.map(|(kind, status)| usual.accepts(kind, StatusCode::from_u16(status).unwrap()));
        assert_eq!(accepted, [true, false, true, false, true, true]);
    }
}
