//! Programs that speak HTTP/1.1.

mod body;
mod coding;
mod config;
mod cookies;
mod login;
mod mistakes;
mod pages;
mod partial;
mod reply;
mod selector;
mod status;
mod stream;
mod versions;

use std::borrow::Cow;
use std::error::Error as _;
use std::fmt;
use std::future::poll_fn;
use std::net::SocketAddrV4;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Context;
use std::time::Duration;

use hyper::body::{Body as _, Incoming};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST, IF_MATCH, TRANSFER_ENCODING};
use hyper::{HeaderMap, Request, StatusCode};
use rashomon_core::Value;
use rashomon_core::client::{Attempt, ReasonKind};
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rashomon_user_text::{escaped, plain};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

use crate::limits::{MAX_REPLY, ReplyLimit};
use crate::reply::success;
use crate::server::{Connection, KeepAlive, Protocol};
use crate::{SharedState, Tls, transcript};
pub(crate) use config::HttpClient;
use config::{HttpBody, HttpRequest};
use login::{LOGIN, Session, TOKEN};
use pages::Redirect;
pub(crate) use pages::UsualPages;
use reply::HttpReply;
pub use status::http_status;
use stream::Stream;
pub(crate) use versions::Versions;
use versions::{Replaced, VERSION};

/// One node of a program, over HTTP.
#[derive(Clone, Debug)]
pub(crate) struct Http {
    address: SocketAddrV4,
    /// The name of the node, which stays when its pod is replaced.
    node: String,
    /// The value of the `Host` header.
    host: String,
    /// The path prefix of each request.
    prefix: String,
    tls: Option<Tls>,
    client: Arc<HttpClient>,
    /// The current login. `None` if the system file has no `login`.
    session: Option<Session>,
    shared: SharedState,
}

type Driver = http1::Connection<Stream, String>;

/// A connection with its HTTP state.
#[derive(Debug)]
pub(crate) struct HttpConnection {
    stream: Arc<TcpStream>,
    tls: Option<Tls>,
    /// The token that a login on this connection has returned.
    pub(crate) token: Option<hyper::header::HeaderValue>,
    /// Whether the current request only logs in.
    pub(crate) is_logging_in: bool,
    /// `None` before the first request.
    http: Option<(SendRequest<String>, Driver)>,
    /// Whether either side has closed the connection.
    closed: bool,
    /// Whether the last reply had an explicit length or end marker. Otherwise it ends with the connection,
    /// and a kill may have truncated it.
    is_framed: bool,
    /// The headers of the last reply.
    headers: HeaderMap,
}

impl Connection for HttpConnection {
    fn stream(&self) -> &TcpStream {
        &self.stream
    }

    fn is_reusable(&self) -> bool {
        !self.closed
    }

    fn may_have_effect(&self) -> bool {
        self.http.is_some() && !self.is_logging_in
    }
}

impl Protocol for Http {
    type Connection = HttpConnection;

    const KEEP_ALIVE: KeepAlive = KeepAlive::Unknown;

    fn connection(&self, stream: TcpStream) -> HttpConnection {
        HttpConnection::new(stream, self.tls.clone())
    }

    async fn exchange(&self, connection: &mut HttpConnection, request: &Body) -> Result<Attempt, Attempt> {
        let kind = request.get("type").and_then(Value::as_str).unwrap_or_default();
        let Some(expressed) = self.client.requests.get(kind) else {
            let text = format!("the system file has no request `{kind}`");
            return Ok(Attempt::Error(RpcError::new(ErrorCode::NotSupported, text)));
        };
        let replaced =
            self.client.has_versions.then(|| self.shared.versions().replaced_by(request)).flatten();
        let mut request = Cow::Borrowed(request);
        if kind == "cas" && self.client.has_versions {
            let Some(Replaced { version, .. }) = &replaced else {
                let text =
                    format!("not sent, since no reply has given its `version`; see {}", expressed.place);
                return Ok(Attempt::Error(RpcError::new(ErrorCode::TxnConflict, text)));
            };
            request.to_mut().insert(VERSION.to_owned(), version.clone());
        }
        let request = &*request;
        let sent =
            self.session.as_ref().filter(|_| kind != LOGIN).map(|session| session.credentials().clone());
        let with_token: Option<Body> = sent.as_ref().map(|sent| {
            request.clone().into_iter().chain([(TOKEN.to_owned(), sent.token.clone().into())]).collect()
        });
        let is_page = self.client.any_status && self.session.is_none() && expressed.expect.is_empty();
        let redirect = if is_page { Redirect::of(request) } else { None };
        let mut message = self.message(expressed, with_token.as_ref().unwrap_or(request));
        if let Some(redirect) = &redirect {
            message = message.and_then(|message| redirect.apply(message));
        }
        let mut message = match message {
            Ok(message) => message,
            Err(error) => {
                let text = format!("`{kind}` expands to an invalid request: {error}");
                return Ok(Attempt::Error(RpcError::new(ErrorCode::MalformedRequest, text)));
            }
        };
        if let Some(sent) = &sent {
            sent.add_cookies(&mut message);
        }
        let is_fresh = sent.as_ref().is_some_and(login::Credentials::is_fresh);
        let (uri, if_match) = (message.uri().clone(), message.headers().get(IF_MATCH).cloned());
        let line = format!("{} {uri}", message.method());
        let page = is_page.then(|| redirect.unwrap_or_else(|| Redirect::start(self.address, &message)));
        if self.session.is_none() || kind != LOGIN {
            transcript::defined_at(&expressed.place);
            connection.transcribe(&message);
        }
        let (status, body) = connection.exchange(message).await?;
        let HttpConnection { headers, is_framed, .. } = &*connection;
        let body = coding::decoded(headers, body, *is_framed)?;
        let reply = HttpReply { request: &line, status, headers, body: &body, is_framed: *is_framed };
        if let Some(page) = &page
            && let status = reply.effective_status(expressed, &self.client)
            && let Some(attempt) = self.page(kind, page, &reply, status)
        {
            return Ok(attempt);
        }
        let mut result = match (&self.session, &sent) {
            (Some(session), None) => {
                let begun = session.begin(expressed, uri.path(), &reply);
                begun.map(|()| success("login_ok", [])).map_err(Attempt::from)
            }
            // Many servers answer 404 for a private record if the login has expired. So this reply does not
            // prove that the record is lost, and the next attempt logs in again.
            (Some(session), Some(sent))
                if status == StatusCode::NOT_FOUND && expressed.is_fetch() && !is_fresh =>
            {
                session.observe(sent, uri.path(), StatusCode::UNAUTHORIZED, headers);
                return Err(reply.to_string().into());
            }
            (Some(session), Some(sent)) => {
                session.observe(sent, uri.path(), status, headers);
                reply.classify(expressed, &self.client, &self.shared)
            }
            (None, _) => reply.classify(expressed, &self.client, &self.shared),
        };
        self.explain(kind, if_match.as_ref(), &reply, &mut result);
        self.record_acceptance(kind, expressed, &reply, &result);
        if let Ok(Attempt::Reply(body)) = &result
            && self.client.has_versions
        {
            if let Some(Replaced { version, is_spent: true }) = &replaced {
                let text =
                    format!("a `cas` with the outdated version {} was accepted: {reply}", plain(version));
                return Ok(Attempt::Malformed(text));
            }
            let version = expressed.version.as_ref().and_then(|place| place.find(&reply));
            self.shared.versions().observe(request, replaced, body, version);
        }
        let kind = match status.as_u16() {
            429 => ReasonKind::Throttled,
            500 => ReasonKind::Indeterminate,
            503 | 504 => ReasonKind::Overloaded,
            501.. => ReasonKind::Unavailable,
            _ => return result,
        };
        result.map(|attempt| attempt.classified(kind)).map_err(|attempt| attempt.classified(kind))
    }
}

impl Http {
    fn message(&self, expressed: &HttpRequest, request: &Body) -> hyper::http::Result<Request<String>> {
        let (content_type, body) = match &expressed.body {
            HttpBody::Empty => (None, String::new()),
            HttpBody::Json(json) => (Some("application/json"), json.of_request(request).to_string()),
            HttpBody::Text(text) => (Some("text/plain"), text.of_request(request)),
            HttpBody::Form(fields) => {
                let pairs = fields.iter().map(|(name, value)| {
                    format!("{}={}", escaped(name), escaped(&value.of_request(request)))
                });
                (Some("application/x-www-form-urlencoded"), pairs.collect::<Vec<_>>().join("&"))
            }
        };
        let mut message = Request::builder().method(expressed.method).uri(format!(
            "{}{}",
            self.prefix,
            expressed.path.url_of_request(request)
        ));
        // hyper sends no length for an empty body, but some servers require one (RFC 9110, section 8.6).
        let length = (body.is_empty() && !["GET", "DELETE"].contains(&expressed.method)).then_some("0");
        for (name, value) in
            [(HOST, Some(self.host.as_str())), (CONTENT_TYPE, content_type), (CONTENT_LENGTH, length)]
        {
            if let Some(value) = value.filter(|_| expressed.headers.iter().all(|(own, _)| *own != name)) {
                message = message.header(name, value);
            }
        }
        for (name, value) in &expressed.headers {
            message = message.header(name, value.of_request(request));
        }
        message.body(body)
    }
}

impl HttpConnection {
    pub(super) fn new(stream: TcpStream, tls: Option<Tls>) -> HttpConnection {
        HttpConnection {
            stream: Arc::new(stream),
            tls,
            token: None,
            is_logging_in: false,
            http: None,
            closed: false,
            is_framed: false,
            headers: HeaderMap::new(),
        }
    }

    /// Adds a request to the transcript. Its headers may hold credentials, so only `If-Match` is shown.
    pub(super) fn transcribe(&self, message: &Request<String>) {
        transcript::sent(|| {
            let header = |name| message.headers().get(name).and_then(|value| value.to_str().ok());
            let scheme = if self.tls.is_some() { "https" } else { "http" };
            let url = format!("{scheme}://{}{}", header(HOST).unwrap_or_default(), message.uri());
            let condition = header(IF_MATCH).map_or_default(|tag| format!("(If-Match: {tag}) "));
            format!("{} {url} {condition}{}", message.method(), message.body())
        });
    }

    /// Sends a request and reads its whole reply. If there is no reply, the error is the result of the
    /// attempt.
    pub(super) async fn exchange(
        &mut self,
        message: Request<String>,
    ) -> Result<(StatusCode, Vec<u8>), Attempt> {
        self.exchange_until(message, |_| None).await
    }

    /// Sends a request and reads a possibly streaming reply. Given the body so far, `timeout` returns how
    /// long to wait for more data, or `None` for no limit.
    pub(super) async fn exchange_until(
        &mut self,
        message: Request<String>,
        timeout: impl Fn(&[u8]) -> Option<Duration>,
    ) -> Result<(StatusCode, Vec<u8>), Attempt> {
        let is_new = self.http.is_none();
        let (status, body) = self.send(message, &timeout).await.map_err(|failure| {
            match &self.tls {
                _ if failure.is_unsent() => Attempt::Refused,
                // A server error needs no body to be understood.
                _ if matches!(failure, ExchangeError::TooLong(status) if !status.is_server_error()) => {
                    ReplyLimit::Size.into()
                }
                // A server rejects a client certificate only after the handshake. So an error on a new
                // connection points to the TLS settings.
                Some(tls) if is_new => format!("{failure} (see {})", tls.place).into(),
                _ => failure.to_string().into(),
            }
        })?;
        // A stream that was cut short ends the connection, since its rest would be mistaken for the next
        // reply.
        self.closed |= timeout(&body).is_some();
        transcript::received(|| {
            let plain = coding::decoded(&self.headers, body.clone(), self.is_framed).unwrap_or_default();
            format!("{} {}", status.as_u16(), String::from_utf8_lossy(&plain))
        });
        Ok((status, body))
    }

    async fn send(
        &mut self,
        message: Request<String>,
        timeout: &impl Fn(&[u8]) -> Option<Duration>,
    ) -> Result<(StatusCode, Vec<u8>), ExchangeError> {
        if self.http.is_none() {
            let stream = Stream::open(Arc::clone(&self.stream), self.tls.as_ref())
                .await
                .map_err(ExchangeError::Handshake)?;
            self.http = Some(http1::handshake(stream).await.map_err(ExchangeError::Protocol)?);
        }
        let HttpConnection { http: Some((sender, driver)), closed, is_framed, headers, .. } = self else {
            unreachable!("it is set")
        };
        let mut exchange = pin!(async {
            let response = sender.send_request(message).await.map_err(ExchangeError::Protocol)?;
            let status = response.status();
            *is_framed = response.body().size_hint().exact().is_some()
                || response.headers().contains_key(TRANSFER_ENCODING);
            let (head, body) = response.into_parts();
            *headers = head.headers;
            Ok((status, read_body(status, body, timeout).await?))
        });
        let mut drive =
            |cx: &mut Context<'_>| *closed = *closed || Pin::new(&mut *driver).poll(cx).is_ready();
        let result = poll_fn(|cx| {
            // Queue the request, drive the connection, and poll for the reply.
            let mut result = exchange.as_mut().poll(cx);
            drive(cx);
            if result.is_pending() {
                result = exchange.as_mut().poll(cx);
                if result.is_ready() {
                    // Drive the connection again to learn whether it stays open.
                    drive(cx);
                }
            }
            result
        });
        result.await
    }
}

/// Why there is no complete reply.
#[derive(Debug)]
enum ExchangeError {
    Handshake(std::io::Error),
    Protocol(hyper::Error),
    TooLong(StatusCode),
}

impl ExchangeError {
    /// Whether the connection was closed before a byte of the request was sent.
    fn is_unsent(&self) -> bool {
        matches!(self, ExchangeError::Protocol(error) if error.is_canceled())
    }
}

impl fmt::Display for ExchangeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ExchangeError::Protocol(error) if error.is_parse() => write!(f, "unparsable reply: {error}"),
            ExchangeError::Protocol(error) => match error.source() {
                Some(source) => write!(f, "connection lost: {error}: {source}"),
                None => write!(f, "connection lost: {error}"),
            },
            ExchangeError::Handshake(error) => write!(f, "the TLS handshake failed: {error}"),
            ExchangeError::TooLong(status) => write!(f, "status {}: {}", status.as_u16(), ReplyLimit::Size),
        }
    }
}

async fn read_body(
    status: StatusCode,
    mut body: Incoming,
    timeout: &impl Fn(&[u8]) -> Option<Duration>,
) -> Result<Vec<u8>, ExchangeError> {
    let mut bytes = Vec::new();
    let mut enough = None;
    loop {
        let next = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx));
        let next = match enough {
            None => next.await,
            Some(until) => timeout_at(until, next).await.ok().flatten(),
        };
        let Some(frame) = next else { break };
        if let Ok(data) = frame.map_err(ExchangeError::Protocol)?.into_data() {
            if bytes.len() + data.len() > MAX_REPLY {
                return Err(ExchangeError::TooLong(status));
            }
            bytes.extend_from_slice(&data);
            let timeout = timeout(&bytes).map(|timeout| Instant::now() + timeout);
            enough = enough.into_iter().chain(timeout).min();
        }
    }
    Ok(bytes)
}
