//! Logins over HTTP, with a token or with cookies.
//!
//! The clients of a node share one login. If the server rejects the credentials, the attempt ends as with any
//! other error status, and the next attempt logs in first. This module never repeats the rejected request,
//! since that request may have had an effect.
//!
//! Clients also log in again before a cookie of their login expires. A server may accept a request without
//! that cookie as a guest's, and such a write would then look lost.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use cookie_store::RawCookie;
use hyper::{HeaderMap, Request, StatusCode};
use rashomon_core::Value;
use rashomon_core::client::{Attempt, ReasonKind};
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rashomon_user_text::secrets::{HIDDEN_COOKIE, HIDDEN_TOKEN, hide_token};
use tokio::time::Instant;

use super::Http;
use super::config::HttpRequest;
use super::cookies::{Cookies, set_cookie_lines};
use super::reply::HttpReply;
use crate::server::{Endpoint, NewSocket, PendingAttempt, Server};
use crate::timeout::{TimeLeft, within};

/// The name of the login request in a system file.
pub(super) const LOGIN: &str = "login";
/// The placeholder of the token.
pub(super) const TOKEN: &str = "login.token";
/// Minimum length of a cookie that is treated as a secret. Shorter cookies are usually preferences or names,
/// and hiding those would garble the logs.
const MIN_SECRET_COOKIE: usize = 8;
/// Minimum length of a string that is hidden because of its field name. This excludes
/// `"token_type": "Bearer"`.
const MIN_OTHER_TOKEN: usize = 16;
/// A login is renewed this long before one of its cookies expires, so that the cookie outlasts the request.
const RENEWAL_MARGIN: Duration = Duration::from_millis(500);
/// Cookies against cross-site request forgery, each with the header in which a client must repeat its value.
const CSRF: [(&str, &str); 2] = [("csrftoken", "x-csrftoken"), ("XSRF-TOKEN", "x-xsrf-token")];

/// The token and the cookies from the latest login.
#[derive(Clone, Debug, Default)]
pub(super) struct Credentials {
    /// Counts the logins, so that a late reply to a request with older credentials can be ignored.
    number: u64,
    is_valid: bool,
    since: Option<Instant>,
    pub(super) token: String,
    cookies: Cookies,
    /// The names of the cookies that the login has set with an expiry.
    expiring: Vec<String>,
    /// When the first of those expires. Later replies may extend or delete them.
    expiry: Option<SystemTime>,
}

impl Credentials {
    /// Takes the cookies from the headers of the reply to a login at `path`.
    fn new(number: u64, path: &str, headers: &HeaderMap) -> Credentials {
        let mut new =
            Credentials { number, is_valid: true, since: Some(Instant::now()), ..Credentials::default() };
        new.store_cookies(path, headers);
        new.expiring = new.cookies.expiries().map(|(name, _)| name.to_owned()).collect();
        new.update_expiry();
        new
    }

    /// Whether a request that begins now can use this login.
    fn is_usable(&self) -> bool {
        self.is_valid && self.expiry.is_none_or(|expiry| SystemTime::now() + RENEWAL_MARGIN < expiry)
    }

    fn update_expiry(&mut self) {
        let of_login =
            self.cookies.expiries().filter(|(name, _)| self.expiring.iter().any(|own| own == name));
        self.expiry = of_login.map(|(_, expiry)| expiry).min();
    }

    /// Whether the login is so new that it cannot have expired.
    pub(super) fn is_fresh(&self) -> bool {
        self.since.is_some_and(|since| since.elapsed() < Duration::from_millis(500))
    }

    /// Adds the cookies to the headers of a request.
    pub(super) fn add_cookies(&self, message: &mut Request<String>) {
        self.cookies.add_to(message);
        for (name, value) in self.cookies.matching(message.uri().path()) {
            if let Some((_, header)) = CSRF.into_iter().find(|(cookie, _)| *cookie == name)
                && let Ok(value) = value.parse()
            {
                message.headers_mut().entry(header).or_insert(value);
            }
        }
    }

    fn store_cookies(&mut self, path: &str, headers: &HeaderMap) {
        for cookie in set_cookie_lines(headers).flat_map(RawCookie::parse) {
            if cookie.value().len() >= MIN_SECRET_COOKIE {
                hide_token(HIDDEN_COOKIE, cookie.name(), cookie.value_trimmed());
            }
            self.cookies.store(path, cookie);
        }
    }
}

/// The login at one node.
#[derive(Clone, Debug, Default)]
pub(super) struct Session(Arc<Mutex<Credentials>>);

impl Session {
    pub(super) fn credentials(&self) -> MutexGuard<'_, Credentials> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the credentials from the reply to a login at `path`.
    pub(super) fn begin(&self, login: &HttpRequest, path: &str, reply: &HttpReply<'_>) -> Result<(), String> {
        // A login form answers a successful login with a redirect.
        if !reply.status.is_success() && ![302, 303].contains(&reply.status.as_u16()) {
            return Err(reply.to_string());
        }
        let text = || String::from_utf8_lossy(reply.body).trim().into();
        let document: Value = rashomon_core::json::parse(reply.body).unwrap_or_else(|_| text());
        hide_other_tokens(&document);
        let masked = without_strings(&document).to_string();
        let reply = HttpReply { body: masked.as_bytes(), ..*reply };
        reply.mismatch(&login.expect, &document).map_err(|error| error.to_string())?.map_or(Ok(()), Err)?;
        let mut new = Credentials::new(self.credentials().number + 1, path, reply.headers);
        if let Some(selector) = login.fields.get("token") {
            let token =
                selector.one(&document).filter(|token| token.is_number() || token.is_string() && token != "");
            new.token = rashomon_user_text::plain(
                &token.ok_or_else(|| format!("no token at `{selector}` in the reply: {reply}"))?,
            );
            // The token may come with its scheme, as in `Bearer abc`.
            hide_token(HIDDEN_TOKEN, TOKEN, new.token.rsplit(' ').next().unwrap_or_default());
        } else if new.cookies.is_empty() {
            return Err(format!(
                "`login` has no `token`, and the reply sets no cookie, or only expired ones: {reply}"
            ));
        }
        *self.credentials() = new;
        Ok(())
    }

    /// Handles the reply to a request for `path` that had the credentials `sent`.
    pub(super) fn observe(&self, sent: &Credentials, path: &str, status: StatusCode, headers: &HeaderMap) {
        let mut current = self.credentials();
        if current.number == sent.number {
            // An expired cookie leaves the store, so its expiry must end the login first.
            current.is_valid = current.is_usable();
            current.store_cookies(path, headers);
            current.update_expiry();
            // For an expired session, some frameworks send 403, or redirect to their login page.
            current.is_valid &= ![401, 403, 419, 302, 303, 307].contains(&status.as_u16());
        }
    }
}

/// Hides a refresh token, or a token that a wrong selector misses.
fn hide_other_tokens(document: &Value) {
    for (name, value) in document.as_object().into_iter().flatten() {
        let is_token =
            ["token", "jwt", "access", "refresh"].iter().any(|word| name.to_lowercase().contains(word));
        match value {
            Value::String(text) if is_token && text.len() >= MIN_OTHER_TOKEN => {
                hide_token(HIDDEN_TOKEN, name, text);
            }
            nested => hide_other_tokens(nested),
        }
    }
}

/// Replaces all strings with `***`. An error message can then quote a login reply without leaking a token.
fn without_strings(value: &Value) -> Value {
    match value {
        Value::String(text) if !text.is_empty() => "***".into(),
        Value::Array(list) => list.iter().map(without_strings).collect(),
        Value::Object(fields) => fields.iter().map(|(name, value)| (name, without_strings(value))).collect(),
        other => other.clone(),
    }
}

/// A node whose clients log in.
#[derive(Debug)]
pub(super) struct LoginEndpoint {
    pub(super) server: Server<Http>,
    pub(super) session: Session,
    /// Held during a login, since hashing a password for each client could overload the node.
    pub(super) turn: tokio::sync::Mutex<()>,
}

impl LoginEndpoint {
    async fn log_in(
        &self,
        socket: NewSocket<'_>,
        request: &Body,
        time_left: TimeLeft<'_>,
    ) -> Result<(), Attempt> {
        let _turn = within(time_left, self.turn.lock()).await.ok_or_else(|| "timed out".to_owned())?;
        if self.session.credentials().is_usable() {
            return Ok(());
        }
        let mut login = request.clone();
        login.insert("type".to_owned(), LOGIN.into());
        match self.server.request(socket, &login, time_left).await {
            Attempt::Reply(_) => Ok(()),
            other => Err(other),
        }
    }
}

impl Endpoint for LoginEndpoint {
    fn request<'a>(
        &'a self,
        socket: NewSocket<'a>,
        request: &'a Body,
        time_left: TimeLeft<'a>,
    ) -> PendingAttempt<'a> {
        Box::pin(async move {
            match self.log_in(socket, request, time_left).await {
                Ok(()) => self.server.request(socket, request, time_left).await,
                Err(Attempt::Refused) => Attempt::Refused,
                // The request itself was not sent, so it has definitely failed.
                Err(reason) => {
                    let error =
                        Attempt::Error(RpcError::new(ErrorCode::Abort, format!("cannot log in: {reason}")));
                    error.classified(match reason {
                        Attempt::Classified(kind, _) => kind,
                        _ => ReasonKind::Unavailable,
                    })
                }
            }
        })
    }

    fn close_connections(&self) {
        self.server.close_connections();
    }
}

#[cfg(test)]
mod tests {
    use hyper::header::SET_COOKIE;

    use super::*;

    fn setting(cookie: &str) -> HeaderMap {
        HeaderMap::from_iter([(SET_COOKIE, cookie.parse().unwrap())])
    }

    /// A session whose login has set this cookie.
    fn logged_in(cookie: &str) -> Session {
        Session(Arc::new(Mutex::new(Credentials::new(1, "/", &setting(cookie)))))
    }

    fn reply(session: &Session, cookie: &str) {
        let sent = session.credentials().clone();
        session.observe(&sent, "/", StatusCode::OK, &setting(cookie));
    }

    #[test]
    fn a_login_ends_before_its_cookie_expires() {
        let session = logged_in("id=1; Max-Age=3600");
        assert!(session.credentials().is_usable());
        let mut credentials = session.credentials();
        credentials.expiry = credentials.expiry.map(|expiry| expiry - Duration::from_hours(1));
        drop(credentials);
        assert!(!session.credentials().is_usable());
        reply(&session, "other=1");
        assert!(!session.credentials().is_usable(), "a late reply does not bring the login back");
    }

    #[test]
    fn only_the_cookies_of_the_login_decide_its_expiry() {
        let session = logged_in("id=1; Max-Age=3600");
        let first = session.credentials().expiry.unwrap();
        reply(&session, "message=saved; Max-Age=60");
        assert_eq!(session.credentials().expiry, Some(first));
        reply(&session, "id=1; Max-Age=7200");
        assert!(session.credentials().expiry > Some(first));
    }
}
