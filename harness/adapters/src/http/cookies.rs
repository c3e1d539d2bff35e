//! The cookies of a client.
//!
//! Path and expiry work as in a browser (RFC 6265). `Domain` and `Secure` are ignored, because clients reach
//! a node directly, without the public name and the TLS proxy for which the program is configured.

use std::cmp::Reverse;
use std::convert::Infallible;
use std::time::SystemTime;

use cookie_store::{CookieExpiration, CookieStore, RawCookie};
use hyper::header::{COOKIE, HeaderValue, SET_COOKIE};
use hyper::{HeaderMap, Request};
use rashomon_core::OrderBy;
use url::Url;

const MAX_COOKIES: usize = 50;

/// The cookies that replies have set.
#[derive(Clone, Debug, Default)]
pub(super) struct Cookies(CookieStore);

impl Cookies {
    /// Stores, replaces or deletes a cookie, which the reply to a request for `path` has set.
    pub(super) fn store(&mut self, path: &str, mut cookie: RawCookie<'_>) {
        cookie.unset_domain();
        // The store keeps expired cookies, so only a copy without them is bounded.
        let unexpired = self.0.iter_unexpired().cloned().map(Ok::<_, Infallible>);
        let Ok(mut next) = CookieStore::from_cookies(unexpired, false);
        if next.insert_raw(&cookie, &url(path)).is_ok() && next.iter_any().count() <= MAX_COOKIES {
            self.0 = next;
        }
    }

    /// Whether no cookie has a value.
    pub(super) fn is_empty(&self) -> bool {
        self.0.iter_unexpired().all(|cookie| cookie.value_trimmed().is_empty())
    }

    /// The name and the end of each cookie that has `Max-Age` or `Expires`.
    pub(super) fn expiries(&self) -> impl Iterator<Item = (&str, SystemTime)> {
        self.0.iter_unexpired().filter_map(|cookie| match cookie.expires {
            CookieExpiration::AtUtc(end) => Some((cookie.name(), end.into())),
            CookieExpiration::SessionEnd => None,
        })
    }

    /// The names and values for a request for `path`. Cookies with longer paths come first.
    pub(super) fn matching(&self, path: &str) -> Vec<(&str, &str)> {
        let mut cookies = self.0.matches(&url(path));
        cookies.order_by_key(|&cookie| (Reverse(cookie.path.len()), cookie.name()));
        cookies.into_iter().map(|cookie| cookie.name_value()).collect()
    }

    /// Adds the matching cookies to a request. They replace the request's own cookies of the same name.
    pub(super) fn add_to(&self, message: &mut Request<String>) {
        let stored = self.matching(message.uri().path());
        if stored.is_empty() {
            return;
        }
        let own = message.headers().get(COOKIE).and_then(|own| own.to_str().ok()).unwrap_or_default();
        let pairs: Vec<String> = RawCookie::split_parse(own)
            .flatten()
            .filter(|cookie| stored.iter().all(|(name, _)| *name != cookie.name()))
            .map(|cookie| cookie.to_string())
            .chain(stored.iter().map(|(name, value)| format!("{name}={value}")))
            .collect();
        let header = pairs.join("; ").parse().expect("all parts come from valid headers");
        message.headers_mut().insert(COOKIE, header);
    }
}

/// The `Set-Cookie` lines of a reply.
pub(super) fn set_cookie_lines(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    headers.get_all(SET_COOKIE).iter().flat_map(HeaderValue::to_str)
}

/// The URL under which the store sees a path. All nodes have the same secure origin.
fn url(path: &str) -> Url {
    let mut url = Url::parse("https://node").expect("the URL is valid");
    url.set_path(path);
    url
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The header of a request for `path`, after the reply to `/api/login` has set these cookies.
    fn sent(lines: &[&str], path: &str) -> String {
        let mut cookies = Cookies::default();
        for line in lines {
            cookies.store("/api/login", line.parse().unwrap());
        }
        let mut message = Request::get(path).header(COOKIE, "own=0").body(String::new()).unwrap();
        cookies.add_to(&mut message);
        message.headers()[COOKIE].to_str().unwrap().to_owned()
    }

    #[test]
    fn a_cookie_is_sent_only_below_its_path() {
        let lines = ["id=1; Path=/", "id=2; Path=/admin", "default=3"];
        assert_eq!(sent(&lines, "/admin/users?page=2"), "own=0; id=2; id=1");
        assert_eq!(sent(&lines, "/administrator"), "own=0; id=1");
        assert_eq!(sent(&lines, "/api/items"), "own=0; default=3; id=1");
    }

    #[test]
    fn an_expired_cookie_is_not_sent() {
        for expiry in ["Max-Age=0", "Expires=Thu, 01 Jan 1970 00:00:01 GMT"] {
            let deletion = format!("id=deleted; {expiry}");
            assert_eq!(sent(&["id=1", "kept=2; Max-Age=3600", &deletion], "/api"), "own=0; kept=2");
        }
    }

    #[test]
    fn domain_and_secure_are_ignored() {
        assert_eq!(sent(&["id=a%20b; Domain=example.com; Secure; HttpOnly"], "/api"), "own=0; id=a%20b");
    }

    #[test]
    fn a_reply_replaces_the_cookie_of_the_system_file() {
        assert_eq!(sent(&["own=1"], "/api"), "own=1");
    }

    #[test]
    fn a_full_store_takes_no_new_cookie_but_still_replaces_one() {
        let mut cookies = Cookies::default();
        for number in 0..=MAX_COOKIES {
            cookies.store("/", RawCookie::new(format!("c{number}"), "old"));
        }
        cookies.store("/", RawCookie::new("c0", "new"));
        let stored = cookies.matching("/");
        assert_eq!((stored.len(), stored[0]), (MAX_COOKIES, ("c0", "new")));
    }
}
