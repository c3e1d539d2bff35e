//! `any-status`: many servers answer `GET /` with a redirect or a 404, and still show that they work.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use hyper::StatusCode;

/// The first digit of the best status of each type of request.
#[derive(Debug, Default)]
pub(super) struct UsualStatus(Mutex<BTreeMap<String, u16>>);

impl UsualStatus {
    /// Whether the server works as before. A proxy may answer 404 when it has lost its backend.
    pub(super) fn accepts(&self, kind: &str, status: StatusCode) -> bool {
        let (mut all, class) = (self.0.lock().unwrap_or_else(PoisonError::into_inner), status.as_u16() / 100);
        let best = all.entry(kind.to_owned()).or_insert(4);
        *best = class.min(*best);
        class == *best && status != StatusCode::TOO_MANY_REQUESTS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_error_is_accepted_until_the_request_has_been_served() {
        let usual = UsualStatus::default();
        let replies =
            [("a", 404), ("a", 502), ("a", 302), ("a", 404), ("a", 429), ("b", 401), ("b", 200), ("b", 302)];
        let accepted =
            replies.map(|(kind, status)| usual.accepts(kind, StatusCode::from_u16(status).unwrap()));
        assert_eq!(accepted, [true, false, true, false, false, true, true, false]);
    }
}
