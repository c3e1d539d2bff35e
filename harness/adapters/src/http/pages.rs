//! `any-status`: fetches a page as a browser would.
//!
//! Many servers answer `GET /` with a redirect or a 404, and still show that they work. A redirect rarely
//! needs another service, so it is followed as long as it stays within the project.

use std::net::SocketAddrV4;
use std::sync::LazyLock;

use hyper::header::{HOST, HeaderValue, LOCATION};
use hyper::{HeaderMap, Request, StatusCode, Uri};
use rashomon_core::client::Attempt;
use rashomon_core::rpc::Body;
use rashomon_core::{SmallMap, Value};
use regex_lite::Regex;
use serde::{Deserialize, Serialize};

use super::Http;
use super::cookies::{Cookies, set_cookie_lines};
use super::reply::HttpReply;
use crate::address::Address;
use crate::reply::success;
use crate::server::{Endpoint, NewSocket, PendingAttempt, Server};
use crate::timeout::TimeLeft;

/// The field that carries a [`Redirect`] from a reply to the next request.
const REDIRECT: &str = "redirect";
const MAX_REDIRECTS: u8 = 10;
/// Number of consecutive replies with the same redirect target after which that target is expected.
const STABLE_TARGET: u64 = 3;
/// Maximum number of bytes that are searched for a title.
const MAX_HEAD: usize = 64 * 1024;

/// The next request in a chain of redirects.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Redirect {
    address: SocketAddrV4,
    host: String,
    path: String,
    /// The `Set-Cookie` lines of the chain, each after the path of its request. A login page may need them.
    cookies: Vec<(String, String)>,
    /// The number of redirects so far.
    count: u8,
}

impl Redirect {
    pub(super) fn of(body: &Body) -> Option<Redirect> {
        Redirect::deserialize(body.get(REDIRECT)?).ok()
    }

    /// The first request of a chain.
    pub(super) fn start(address: SocketAddrV4, message: &Request<String>) -> Redirect {
        let host = message.headers().get(HOST).and_then(|value| value.to_str().ok());
        Redirect {
            address,
            host: host.unwrap_or_default().to_owned(),
            path: message.uri().to_string(),
            cookies: Vec::new(),
            count: 0,
        }
    }

    pub(super) fn apply(&self, mut message: Request<String>) -> hyper::http::Result<Request<String>> {
        *message.uri_mut() = self.path.parse()?;
        message.headers_mut().insert(HOST, self.host.parse()?);
        let mut cookies = Cookies::default();
        for (path, line) in &self.cookies {
            if let Ok(cookie) = line.parse() {
                cookies.store(path, cookie);
            }
        }
        cookies.add_to(&mut message);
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

/// Removes the query from a URL, since a query may hold a token and may differ between requests.
fn without_query(url: &str) -> &str {
    url.split(['?', ';']).next().unwrap_or_default()
}

/// How each node has answered each type of request before the first fault.
#[derive(Debug, Default)]
pub(crate) struct UsualPages {
    by_request: SmallMap<(String, String), UsualPage>,
    /// Whether the faults have begun. From then on the usual pages no longer change, so that an error page
    /// with status 200 cannot become the usual page.
    pub(crate) is_fixed: bool,
}

#[derive(Debug)]
struct UsualPage {
    /// The first digit of the best status.
    class: u16,
    /// The path to which the latest reply was redirected. `streak` counts the consecutive replies with this
    /// target.
    target: Option<String>,
    streak: u64,
}

impl UsualPages {
    /// Whether the server works as before. A proxy may answer 404 when it has lost its backend, and an app
    /// may redirect to its installer when it has lost its database. `target` is the path after all redirects.
    fn accepts(&mut self, request: (String, String), status: StatusCode, target: Option<&str>) -> bool {
        let class = status.as_u16() / 100;
        let usual = self.by_request.entry(request).or_insert(UsualPage { class: 4, target: None, streak: 0 });
        if status == StatusCode::TOO_MANY_REQUESTS || class > usual.class {
            return false;
        }
        // Path segments with digits are ignored, since an id may change with each start.
        let target = target
            .map(|path| path.split_inclusive('/').filter(|part| !part.contains(char::is_numeric)).collect());
        if self.is_fixed && usual.streak > 0 {
            return target.is_none() || target == usual.target || usual.streak < STABLE_TARGET;
        }
        let streak = if target == usual.target { usual.streak + 1 } else { 1 };
        *usual = UsualPage { class, target, streak };
        true
    }
}

impl Http {
    /// Decides the result of the request `sent` under `any-status`. `status` is the effective status, which
    /// reflects an error in the body. Returns `None` if the usual rules for errors apply.
    pub(super) fn page(
        &self,
        kind: &str,
        sent: &Redirect,
        reply: &HttpReply<'_>,
        status: StatusCode,
    ) -> Option<Attempt> {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let mut fields = vec![("status", Value::from(reply.status.as_u16()))];
        if status.is_redirection()
            && let Some(Ok(location)) = reply.headers.get(LOCATION).map(HeaderValue::to_str)
        {
            if self.client.requests[kind].method == "GET"
                && let Some(next) = self.follow(sent, scheme, location, reply.headers)
            {
                return Some(success(REDIRECT, [(REDIRECT.to_owned(), serde_json::json!(next))]));
            }
            fields.push(("location", without_query(location).into()));
        }
        let url = format!("{scheme}://{}{}", sent.host, without_query(&sent.path));
        let target = (sent.count > 0).then(|| without_query(&sent.path));
        if !self.shared.pages().accepts((self.node.clone(), kind.to_owned()), status, target) {
            return status.is_success().then(|| format!("redirected to {url}, unlike before").into());
        }
        if sent.count > 0 {
            fields.push(("url", url.into()));
        }
        fields.extend(title(reply.body).map(|title| ("title", title.into())));
        Some(success(&format!("{kind}_ok"), fields.into_iter().map(|(name, value)| (name.to_owned(), value))))
    }

    /// The request that follows a redirect to `location`. Returns `None` if that URL is outside the tested
    /// system.
    fn follow(&self, sent: &Redirect, scheme: &str, location: &str, headers: &HeaderMap) -> Option<Redirect> {
        let url = sent.resolve(scheme, location)?;
        if url.scheme_str() != Some(scheme) {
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
        for line in set_cookie_lines(headers) {
            cookies.push((without_query(&sent.path).to_owned(), line.to_owned()));
        }
        let path = format!("{}{}", url.path(), url.query().map_or_default(|query| format!("?{query}")));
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
    pub(super) fn new(address: Address, http: Http) -> PageEndpoint {
        PageEndpoint { server: Server::new(address, http.clone()), http }
    }
}

impl Endpoint for PageEndpoint {
    fn request<'a>(
        &'a self,
        socket: NewSocket<'a>,
        request: &'a Body,
        time_left: TimeLeft<'a>,
    ) -> PendingAttempt<'a> {
        Box::pin(async move {
            let mut attempt = self.server.request(socket, request, time_left).await;
            while let Attempt::Reply(reply) = &attempt
                && let Some(next) = Redirect::of(reply)
            {
                if next.count > MAX_REDIRECTS {
                    return format!("too many redirects, the last to {}", without_query(&next.path)).into();
                }
                let mut request = request.clone();
                request.insert(REDIRECT.to_owned(), reply[REDIRECT].clone());
                attempt = if next.address == self.http.address {
                    self.server.request(socket, &request, time_left).await
                } else {
                    Server::new(next.address, self.http.clone()).request(socket, &request, time_left).await
                };
                if matches!(attempt, Attempt::Refused) {
                    return format!("redirected to {}, which accepts no connection", next.host).into();
                }
            }
            attempt
        })
    }

    fn close_connections(&self) {
        self.server.close_connections();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accepts(usual: &mut UsualPages, kind: &str, status: u16, target: Option<&str>) -> bool {
        let request = ("127.0.0.1:80".parse().unwrap(), kind.to_owned());
        usual.accepts(request, StatusCode::from_u16(status).unwrap(), target)
    }

    #[test]
    fn a_redirect_must_lead_where_it_did_before_the_first_fault() {
        let usual = &mut UsualPages::default();
        for random in ["/a", "/b", "/c"] {
            for (kind, target) in [("login", Some("/login/7")), ("direct", None), ("random", Some(random))] {
                assert!(accepts(usual, kind, 200, target));
            }
        }
        usual.is_fixed = true;
        let targets = [None, Some("/login/8"), Some("/install")];
        let mut results = |kind| targets.map(|target| accepts(usual, kind, 200, target));
        assert_eq!(results("login"), [true, true, false]);
        assert_eq!(results("direct"), [true, false, false]);
        assert_eq!(results("random"), [true; 3]);
    }

    #[test]
    fn a_client_error_is_accepted_until_the_request_has_been_served() {
        let mut usual = UsualPages::default();
        let replies =
            [("a", 404), ("a", 502), ("a", 302), ("a", 404), ("a", 429), ("b", 401), ("b", 200), ("b", 302)];
        let accepted = replies.map(|(kind, status)| accepts(&mut usual, kind, status, None));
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
