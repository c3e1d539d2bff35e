//! `any-status`: fetches a page as a browser would.
//!
//! Many servers answer `GET /` with a redirect or a 404, and still show that they work. A redirect rarely
//! needs another service, so it is followed as long as it stays within the project.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use hyper::header::{COOKIE, HOST, HeaderValue, LOCATION, SET_COOKIE};
use hyper::{HeaderMap, Request, StatusCode, Uri};
use rashomon_core::Value;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::Body;
use regex_lite::Regex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::Http;
use super::reply::HttpReply;
use crate::reply::success;
use crate::server::{Endpoint, NewSocket, PendingAttempt, Server};

/// The field in which a reply and the next request pass on a [`Redirect`].
const REDIRECT: &str = "redirect";
const MAX_REDIRECTS: u8 = 10;
/// Maximum number of bytes that are searched for a title.
const MAX_HEAD: usize = 64 * 1024;

/// The next request of a chain.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Redirect {
    address: SocketAddrV4,
    host: String,
    path: String,
    /// The cookies that the chain has set, each as `NAME=VALUE`. A login page may insist on them.
    cookies: Vec<String>,
    /// The number of redirects so far.
    count: u8,
}

impl Redirect {
    pub(super) fn of(body: &Body) -> Option<Redirect> {
        Redirect::deserialize(body.get(REDIRECT)?).ok()
    }

    /// The first request of a chain.
    pub(super) fn start(address: SocketAddrV4, message: &Request<String>) -> Redirect {
        let header =
            |name| message.headers().get(name).and_then(|value| value.to_str().ok()).map(str::to_owned);
        Redirect {
            address,
            host: header(HOST).unwrap_or_default(),
            path: message.uri().to_string(),
            cookies: header(COOKIE).into_iter().collect(),
            count: 0,
        }
    }

    pub(super) fn apply(&self, mut message: Request<String>) -> hyper::http::Result<Request<String>> {
        *message.uri_mut() = self.path.parse()?;
        message.headers_mut().insert(HOST, self.host.parse()?);
        if !self.cookies.is_empty() {
            message.headers_mut().insert(COOKIE, self.cookies.join("; ").parse()?);
        }
        Ok(message)
    }

    /// The absolute URL of a `Location` in the reply to this request.
    fn resolve(&self, scheme: &str, location: &str) -> Option<Uri> {
        let path = without_query(&self.path);
        let origin = format!("{scheme}://{}", self.host);
        let url = match location {
            _ if location.starts_with("//") => format!("{scheme}:{location}"),
            _ if location.starts_with('/') => format!("{origin}{location}"),
            _ if location.starts_with('?') => format!("{origin}{path}{location}"),
            _ if without_query(location).contains("://") => location.to_owned(),
            _ => {
                let mut folder = path.rsplit_once('/')?.0;
                let mut rest = location.trim_start_matches("./");
                while let Some(inner) = rest.strip_prefix("../") {
                    folder = folder.rsplit_once('/').map_or("", |(parent, _)| parent);
                    rest = inner;
                }
                format!("{origin}{folder}/{rest}")
            }
        };
        url.parse().ok()
    }
}

/// A query may hold a token, and differs from request to request.
fn without_query(url: &str) -> &str {
    url.split(['?', ';']).next().unwrap_or_default()
}

/// The best reply to each type of request so far: the first digit of its status, and whether it came after a
/// redirect.
#[derive(Clone, Debug, Default)]
pub(super) struct UsualReply(Arc<Mutex<BTreeMap<String, (u16, bool)>>>);

impl UsualReply {
    /// Whether the server works as before. A proxy may answer 404 when it has lost its backend, and an app
    /// may redirect to its installer when it has lost its database.
    fn accepts(&self, kind: &str, status: StatusCode, is_redirected: bool) -> bool {
        if status == StatusCode::TOO_MANY_REQUESTS {
            return false;
        }
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let reply = (status.as_u16() / 100, is_redirected);
        let best = all.entry(kind.to_owned()).or_insert((4, true));
        *best = reply.min(*best);
        reply == *best
    }
}

impl Http {
    /// The result of the request `sent`. `status` takes an error in the body into account. `None` if the
    /// usual rules for errors apply.
    pub(super) fn page(
        &self,
        kind: &str,
        sent: &Redirect,
        reply: &HttpReply<'_>,
        status: StatusCode,
        headers: &HeaderMap,
    ) -> Option<Attempt> {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let mut fields = vec![("status", Value::from(reply.status.as_u16()))];
        if status.is_redirection()
            && let Some(Ok(location)) = headers.get(LOCATION).map(HeaderValue::to_str)
        {
            if self.client.requests[kind].method == "GET"
                && let Some(next) = self.follow(sent, scheme, location, headers)
            {
                return Some(success(REDIRECT, [(REDIRECT.to_owned(), serde_json::json!(next))]));
            }
            fields.push(("location", without_query(location).into()));
        }
        let url = format!("{scheme}://{}{}", sent.host, without_query(&sent.path));
        if !self.usual.accepts(kind, status, sent.count > 0) {
            return status.is_success().then(|| format!("redirected to {url}, unlike before").into());
        }
        if sent.count > 0 {
            fields.push(("url", url.into()));
        }
        fields.extend(title(reply.body).map(|title| ("title", title.into())));
        Some(success(&format!("{kind}_ok"), fields.into_iter().map(|(name, value)| (name.to_owned(), value))))
    }

    /// The request for a `Location`. `None` if it leads out of the project, or in a circle.
    fn follow(&self, sent: &Redirect, scheme: &str, location: &str, headers: &HeaderMap) -> Option<Redirect> {
        let url = sent.resolve(scheme, location)?;
        if url.scheme_str() != Some(scheme) || sent.count == MAX_REDIRECTS {
            return None;
        }
        let host = url.authority()?.to_string();
        let port = url.port_u16().unwrap_or(if self.tls.is_some() { 443 } else { 80 });
        let address = if host == sent.host {
            sent.address
        } else {
            self.shared.address_of(url.host()?, port, sent.address)?
        };
        let mut cookies = sent.cookies.clone();
        for line in headers.get_all(SET_COOKIE).iter().flat_map(HeaderValue::to_str) {
            let cookie = line.split(';').next().unwrap_or_default();
            cookies.retain(|old| old.split('=').next() != cookie.split('=').next());
            cookies.push(cookie.to_owned());
        }
        let path =
            format!("{}{}", url.path(), url.query().map(|query| format!("?{query}")).unwrap_or_default());
        Some(Redirect { address, host, path, cookies, count: sent.count + 1 })
    }
}

/// The title of an HTML page, on one line.
fn title(body: &[u8]) -> Option<String> {
    static TITLE: LazyLock<Regex> =
        LazyLock::new(|| Regex::new("(?i)^<title[^>]*>([^<]{1,300})").expect("the pattern is valid"));
    let head = &body[..body.len().min(MAX_HEAD)];
    let start = memchr::memmem::find(head, b"<title").or_else(|| memchr::memmem::find(head, b"<TITLE"))?;
    let text = String::from_utf8_lossy(&head[start..]);
    let mut title = TITLE.captures(&text)?[1].split_whitespace().collect::<Vec<_>>().join(" ");
    for (entity, letter) in
        [("&rsaquo;", ">"), ("&raquo;", ">"), ("&#8211;", "-"), ("&#39;", "'"), ("&amp;", "&")]
    {
        title = title.replace(entity, letter);
    }
    Some(title)
}

/// A node whose clients follow redirects.
#[derive(Debug)]
pub(super) struct PageEndpoint {
    http: Http,
    server: Server<Http>,
}

impl PageEndpoint {
    pub(super) fn new(http: Http) -> PageEndpoint {
        PageEndpoint { server: Server::new(http.address, http.clone()), http }
    }
}

impl Endpoint for PageEndpoint {
    fn request<'a>(&'a self, socket: NewSocket<'a>, request: &'a Body, until: Instant) -> PendingAttempt<'a> {
        Box::pin(async move {
            let mut attempt = self.server.request(socket, request, until).await;
            while let Attempt::Reply(reply) = &attempt
                && let Some(next) = Redirect::of(reply)
            {
                let mut request = request.clone();
                request.insert(REDIRECT.to_owned(), reply[REDIRECT].clone());
                attempt = if next.address == self.http.address {
                    self.server.request(socket, &request, until).await
                } else {
                    Server::new(next.address, self.http.clone()).request(socket, &request, until).await
                };
                if matches!(attempt, Attempt::Refused) {
                    return format!("redirected to {}, which accepts no connection", next.host).into();
                }
            }
            attempt
        })
    }

    fn process_ended(&self) {
        self.server.process_ended();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_error_is_accepted_until_the_request_has_been_served() {
        let usual = UsualReply::default();
        let replies =
            [("a", 404), ("a", 502), ("a", 302), ("a", 404), ("a", 429), ("b", 401), ("b", 200), ("b", 302)];
        let accepted =
            replies.map(|(kind, status)| usual.accepts(kind, StatusCode::from_u16(status).unwrap(), false));
        assert_eq!(accepted, [true, false, true, false, false, true, true, false]);
    }

    #[test]
    fn a_location_is_relative_to_its_request() {
        let message = Request::get("/a/b?c").header(HOST, "web:81").body(String::new()).unwrap();
        let sent = Redirect::start("127.0.0.1:80".parse().unwrap(), &message);
        for (location, url) in [
            ("/login?next=http://x", "http://web:81/login?next=http://x"),
            ("d#e", "http://web:81/a/d"),
            ("../../d", "http://web:81/d"),
            ("?d", "http://web:81/a/b?d"),
            ("//auth/d", "http://auth/d"),
            ("https://example.com/", "https://example.com/"),
        ] {
            assert_eq!(sent.resolve("http", location).unwrap().to_string(), url);
        }
    }
}
