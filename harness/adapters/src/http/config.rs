//! The table `[client.http]`.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::Uri;
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use rashomon_core::rpc::RequestExample;
use rashomon_core::{SmallMap, Value};
use rashomon_user_text::fields::{Field, NODE_PLACEHOLDERS, ProgramError, Table};
use rashomon_user_text::{JsonTemplate, Template};

use super::Http;
use super::body::{Conditions, ErrorRules};
use super::login::{LOGIN, LoginEndpoint, Session, TOKEN};
use super::pages::PageEndpoint;
use super::reply::RECEIPT;
use super::selector::Selector;
use super::versions::{self, VERSION, VersionPlace};
use crate::adapter::{Adapter, Expand, HTTP_HOST, HTTP_PORT};
use crate::address::Address;
use crate::client_keys::{HTTP, HTTP_REQUEST};
use crate::error::AdapterError;
use crate::requests::{RequestType, RequestTypes, defined};
use crate::server::{Endpoint, Server};
use crate::{SharedState, Tls};

type Headers = Vec<(HeaderName, Template)>;

/// Configuration of HTTP/1.1 clients.
#[derive(Clone, Debug)]
pub(crate) struct HttpClient {
    /// The base URL: `http://` or `https://`, a host and an optional path.
    pub(crate) base: Template,
    /// The default `Host` header, if it is not the host of the base URL.
    host: Option<Template>,
    pub(crate) tls: Option<Tls>,
    /// Status codes that mean a definite failure.
    pub(crate) fail: Vec<u16>,
    /// The location of `fail` in the file.
    pub(super) fail_place: String,
    /// Recognises bodies that mean a definite failure.
    pub(super) fail_if: Conditions,
    /// Recognises bodies that mean that a key does not exist.
    pub(super) missing_if: Conditions,
    /// Recognises errors in the body of a reply with a 2xx status.
    pub(super) errors: ErrorRules,
    /// Whether a redirect or a client error can be a success.
    pub(crate) any_status: bool,
    /// The requests, by type.
    pub(crate) requests: SmallMap<String, HttpRequest>,
    /// Whether clients send the request `login` by themselves.
    logs_in: bool,
    /// Whether replies have versions, which a `cas` then sends.
    pub(super) has_versions: bool,
    /// The prefixes and suffixes that requests add to a value, as in `user{value}@example.com`.
    affixes: Vec<(String, String)>,
}

/// How a request of one type is expressed over HTTP.
#[derive(Clone, Debug)]
pub(crate) struct HttpRequest {
    pub(crate) method: &'static str,
    /// The path, appended to the base URL.
    pub(crate) path: Template,
    /// The value of `{http-port}`, if it is not the port that was found.
    port: Option<u16>,
    pub(crate) body: HttpBody,
    /// The headers of this request, including the common headers.
    pub(crate) headers: Headers,
    /// Expected values of a successful reply. A different value of the same type means that the request had
    /// no effect.
    pub(super) expect: Vec<(Selector, Value)>,
    /// The values that a reply must have for its job to count as finished.
    pub(super) eventually: Vec<(Selector, Value)>,
    /// The schema of the request and its reply.
    pub(super) known: RequestType,
    /// Where each field of the reply is found.
    pub(super) fields: SmallMap<String, Selector>,
    /// Where the reply has the version of a register.
    pub(super) version: Option<VersionPlace>,
    /// The location in the file, for error messages.
    pub(super) place: String,
}

#[derive(Clone, Debug)]
pub(crate) enum HttpBody {
    Empty,
    Json(JsonTemplate),
    Text(Template),
    Form(Vec<(String, Template)>),
}

impl HttpClient {
    pub(crate) fn read(mut table: Table, types: &RequestTypes) -> Result<HttpClient, ProgramError> {
        let field = table.need("base")?;
        let is_probed = field.raw()?.starts_with(&format!("http://{{ip}}:{{{HTTP_PORT}}}"));
        let base = field.template(if is_probed { &[HTTP_PORT] } else { &[] })?;
        let host =
            is_probed.then(|| field.parse_template(&format!("{{{HTTP_HOST}}}"), &[HTTP_HOST])).transpose()?;
        let tls = match (base.expand(|_| "").split_once("://"), table.take("tls")) {
            (Some(("http", _)), None) => None,
            (Some(("http", _)), Some(tls)) => {
                return Err(tls.error("it needs a `base` that begins with https://"));
            }
            (Some(("https", _)), None) => Some(Tls::public(&field)?),
            (Some(("https", _)), Some(tls)) => Some(Tls::read(&tls)?),
            _ => return Err(field.error("it does not begin with http:// or https://")),
        };
        // In common headers, a setting takes precedence over a request field of the same name.
        let mut fields = types.placeholders();
        fields.retain(|name| !table.scope.settings.contains_key(*name) && !NODE_PLACEHOLDERS.contains(name));
        // If a custom workload has an operation called `login`, that is an ordinary request.
        let login = if types.has(LOGIN) { None } else { table.take(LOGIN) };
        let token = login
            .as_ref()
            .is_some_and(|login| login.table("").is_ok_and(|keys| keys.has("token")))
            .then_some(TOKEN);
        fields.extend(token);
        let headers = read_headers(&mut table, &fields, Vec::new())?;
        let any_status = table.need("any-status")?.flag()?;
        let errors = ErrorRules::read(&mut table)?;
        let fail_if = Conditions::read(&mut table, "fail-if")?;
        let missing_if = Conditions::read(&mut table, "missing-if")?;
        let (mut fail, mut fail_place) = (Vec::new(), String::new());
        if let Some(field) = table.take("fail") {
            fail = field.list()?.iter().map(|status| status.number(300..600)).collect::<Result<_, _>>()?;
            fail_place = field.place();
        }
        let gives_version = |field: Field| {
            types.get(&field, &HTTP).is_ok_and(|known| may_give_version(&field, known))
                && field.table("").is_ok_and(|keys| keys.has(VERSION))
        };
        let has_versions = table.clone().rest().any(gives_version);
        let read = |field: Field| {
            let mut known = types.get(&field, &HTTP)?.clone();
            known.fields.extend((has_versions && field.name == "cas").then(|| VERSION.to_owned()));
            known.fields.extend(token.map(str::to_owned));
            Ok((field.name.clone(), HttpRequest::read(&field, &known, headers.clone())?))
        };
        let mut requests: SmallMap<String, HttpRequest> = table.rest().map(read).collect::<Result<_, _>>()?;
        if let Some((name, _)) = requests.iter().find(|(_, request)| request.port.is_some() && !is_probed) {
            return Err(field.error(format!("`{name}` has a `port`, so this needs {{{HTTP_PORT}}}")));
        }
        let affixes =
            requests.values().flat_map(|request| request.body.templates()).filter_map(affixes).collect();
        if let Some(login) = &login {
            let known = RequestType { reply_fields: ["token".to_owned()].into(), ..RequestType::default() };
            // The login omits headers that depend on the request. It could otherwise use up the request's
            // idempotency key.
            let common = headers.into_iter().filter(|(_, value)| value.fields().next().is_none());
            requests.insert(LOGIN.to_owned(), HttpRequest::read(login, &known, common.collect())?);
            rashomon_user_text::secrets::expect_tokens();
        }
        Ok(HttpClient {
            base,
            host,
            tls,
            fail,
            fail_place,
            fail_if,
            missing_if,
            errors,
            any_status,
            requests,
            logs_in: login.is_some(),
            has_versions,
            affixes,
        })
    }

    /// Those of `fail-if` and `error-if` that the file has. With them, a body can turn a success into a
    /// failure.
    pub(super) fn refusals(&self) -> impl Iterator<Item = &Conditions> {
        [&self.fail_if, &self.errors.conditions].into_iter().filter(|conditions| !conditions.is_empty())
    }

    /// Removes the prefix and suffix that a request has added to a number: `"item 7"` becomes 7.
    pub(super) fn without_affixes(&self, value: Value) -> Value {
        let number = |(before, after): &(String, String)| {
            // A plain number stays unchanged, even if its first or last digits equal a prefix or suffix.
            let text = value.as_str().filter(|text| text.parse::<i64>().is_err())?;
            text.strip_prefix(before)?.strip_suffix(after)?.parse::<i64>().ok()
        };
        match (self.affixes.iter().find_map(number), value) {
            (Some(number), _) => number.into(),
            (None, Value::Array(list)) => list.into_iter().map(|value| self.without_affixes(value)).collect(),
            (None, other) => other,
        }
    }
}

impl HttpRequest {
    const METHODS: [(&str, &str); 5] =
        [("get", "GET"), ("put", "PUT"), ("post", "POST"), ("delete", "DELETE"), ("patch", "PATCH")];

    fn read(field: &Field, known: &RequestType, mut common: Headers) -> Result<HttpRequest, ProgramError> {
        let placeholders = known.placeholders();
        let name = format!("`{}`", field.name);
        let mut table = field.table(&name)?.with(&HTTP_REQUEST);
        let mut method = None;
        for (key, verb) in HttpRequest::METHODS {
            if let Some(path) = table.take(key) {
                if method.is_some() {
                    return Err(path.error(format!("{name} has another method already")));
                }
                let template = path.template(&placeholders)?;
                let example = template.expand(|_| "0");
                if !example.starts_with('/') || example.parse::<Uri>().is_err() {
                    return Err(path.error(format!("`{example}` is not a path such as /kv/0")));
                }
                method = Some((verb, template));
            }
        }
        let (method, path) =
            method.ok_or_else(|| table.error(format!("{name} needs a method, such as get = \"/PATH\"")))?;
        let body = match ["json", "text", "form"].map(|key| table.take(key)) {
            [None, None, None] => HttpBody::Empty,
            [Some(json), None, None] => HttpBody::Json(json.json_template(&placeholders)?),
            [None, Some(text), None] => HttpBody::Text(text.template(&placeholders)?),
            [None, None, Some(form)] => {
                common.retain(|(name, _)| name != CONTENT_TYPE);
                let pair = |field: Field| {
                    Ok((field.name.clone(), field.parse_template(&field.word()?, &placeholders)?))
                };
                HttpBody::Form(form.table("`form`")?.rest().map(pair).collect::<Result<_, _>>()?)
            }
            _ => return Err(field.error("a request has only one of `json`, `text` and `form`")),
        };
        let mut conditions = |key| -> Result<Vec<_>, ProgramError> {
            table
                .entries(key)?
                .iter()
                .map(|value| Ok((Selector::read(value, &value.name)?, value.expected_json()?)))
                .collect()
        };
        let (expect, eventually) = (conditions("expect")?, conditions("eventually")?);
        let mut fields = SmallMap::new();
        for reply in &known.reply_fields {
            if let Some(field) = table.take_other(reply) {
                fields.insert(reply.clone(), Selector::read(&field, &field.text()?)?);
            }
        }
        let version = if may_give_version(field, known) { table.take_other(VERSION) } else { None };
        let version = version.as_ref().map(VersionPlace::read).transpose()?;
        let headers = read_headers(&mut table, &placeholders, common)?;
        let port = table.read("port", |port| port.number(1..u16::MAX))?;
        if known.is_open {
            for field in table.rest() {
                if field.name == "type" {
                    return Err(field.error("a field of a reply needs another name"));
                }
                fields.insert(field.name.clone(), Selector::read(&field, &field.text()?)?);
            }
        }
        if let Some(field) = table.rest().next() {
            return Err(table.unknown(&field, known.reply_fields.iter().map(String::as_str)));
        }
        let request = HttpRequest {
            method,
            path,
            port,
            body,
            headers,
            expect,
            eventually,
            known: known.clone(),
            fields,
            version,
            place: field.place(),
        };
        if !request.eventually.is_empty() && !request.is_fetch() {
            return Err(field.error("only `fetch` of the workload `records` can have `eventually`"));
        }
        Ok(request)
    }

    /// Whether reply fields are used unchanged. Otherwise strings that contain JSON, such as numbers, are
    /// parsed.
    pub(super) fn is_verbatim(&self) -> bool {
        self.known.is_open && self.known.reply_fields.is_empty()
    }

    /// All selectors of the reply.
    pub(super) fn selectors(&self) -> impl Iterator<Item = &Selector> {
        let conditions = self.expect.iter().chain(&self.eventually).map(|(selector, _)| selector);
        conditions.chain(self.fields.values())
    }

    /// Whether the reply has only a `value`, which is `null` for a key that does not exist.
    pub(super) fn reads_value(&self) -> bool {
        self.fields.keys().filter(|name| *name != RECEIPT).eq(["value"])
    }

    /// Whether this is the request of a built-in workload that has this type of reply.
    pub(super) fn is_built_in(&self, reply: &str) -> bool {
        self.known.reply == reply && !self.known.is_open
    }

    /// Whether this is the request `fetch` of the workload `records`.
    pub(super) fn is_fetch(&self) -> bool {
        self.is_built_in("fetch_ok")
    }
}

impl HttpBody {
    fn templates(&self) -> Vec<&Template> {
        match self {
            HttpBody::Empty => Vec::new(),
            HttpBody::Json(json) => json.templates(),
            HttpBody::Text(text) => vec![text],
            HttpBody::Form(fields) => fields.iter().map(|(_, value)| value).collect(),
        }
    }
}

/// Whether `field` defines a request of the workloads for registers.
fn may_give_version(field: &Field, known: &RequestType) -> bool {
    !known.is_open && versions::REQUESTS.contains(&field.name.as_str())
}

/// The texts before and after the value in a template such as `user{value}@example.com`.
fn affixes(template: &Template) -> Option<(String, String)> {
    let is_value = matches!(template.placeholders().collect::<Vec<_>>()[..], ["value" | "element"]);
    let text = template.expand(|_| "\0");
    let (before, after) = text.split_once('\0').filter(|_| is_value)?;
    Some((before.to_owned(), after.to_owned()))
}

/// Merges the `headers` field of `table` into `headers`, replacing headers of the same name.
fn read_headers(table: &mut Table, fields: &[&str], mut headers: Headers) -> Result<Headers, ProgramError> {
    for header in table.entries("headers")? {
        let name: HeaderName = header.name.parse().map_err(|error| header.error(error))?;
        let value = header.template(fields)?;
        value.expand(|_| "0").parse::<HeaderValue>().map_err(|error| header.error(error))?;
        headers.retain(|(other, _)| *other != name);
        headers.push((name, value));
    }
    Ok(headers)
}

impl Adapter for HttpClient {
    fn address(&self) -> &Template {
        &self.base
    }

    fn expresses(&self, example: &RequestExample<'_>) -> Result<(), AdapterError> {
        let (kind, mut needed) = RequestType::of(example);
        let request = defined(&self.requests, &kind)?;
        needed.fields.insert(TOKEN.to_owned());
        needed.fields.extend(self.has_versions.then(|| VERSION.to_owned()));
        // With `eventually`, no reply field is required: whether a job finishes can be checked without its
        // value.
        needed.reply_fields.retain(|_| request.eventually.is_empty());
        let body = request.body.templates();
        let headers = request.headers.iter().map(|(_, value)| value);
        needed
            .fits(&kind, body.into_iter().chain([&request.path]).chain(headers), request.fields.keys())
            .map_err(AdapterError::Request)
    }

    fn has_jobs(&self) -> bool {
        self.requests.values().any(|request| !request.eventually.is_empty())
    }

    fn describe(&self, kind: &str) -> Option<String> {
        let request = self.requests.get(kind)?;
        let path = request.path.expand(|name| format!("{{{name}}}"));
        Some(format!("{} {}", request.method, if path.is_empty() { "/" } else { &path }))
    }

    fn base(&self) -> Option<&Template> {
        Some(&self.base)
    }

    fn ports(&self) -> BTreeMap<&str, Option<u16>> {
        self.requests.iter().map(|(kind, request)| (kind.as_str(), request.port)).collect()
    }

    fn tls(&self) -> Option<&Tls> {
        self.tls.as_ref()
    }

    fn endpoint(
        self: Arc<Self>,
        expand: Expand<'_>,
        shared: &SharedState,
    ) -> Result<Box<dyn Endpoint>, AdapterError> {
        let base = expand(&self.base);
        let (_, rest) = base.split_once("://").unwrap_or_default();
        let (host, prefix) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let port = if self.tls.is_some() { 443 } else { 80 };
        let address =
            Address::parse(&if host.contains(':') { host.to_owned() } else { format!("{host}:{port}") })?;
        let tls = self.tls.as_ref().map(|tls| tls.of_node(host, expand));
        let session = self.logs_in.then(Session::default);
        let http = Http {
            address: address.initial,
            node: Template::parse("{node}").map_or_default(|node| expand(&node)),
            host: self.host.as_ref().map_or_else(|| host.to_owned(), expand),
            prefix: prefix.trim_end_matches('/').to_owned(),
            tls,
            client: self,
            session: session.clone(),
            shared: shared.clone(),
        };
        if http.client.any_status && session.is_none() {
            return Ok(Box::new(PageEndpoint::new(address, http)));
        }
        let server = Server::new(address, http);
        Ok(match session {
            Some(session) => Box::new(LoginEndpoint { server, session, turn: tokio::sync::Mutex::default() }),
            None => Box::new(server),
        })
    }
}

#[cfg(test)]
mod tests {
    use rashomon_user_text::fields::Source;
    use serde_json::json;

    use super::*;
    use crate::requests::register;

    #[test]
    fn a_request_becomes_a_path_and_a_body() {
        let text = r#"base = "http://{ip}:8000"
            read = { get = "/kv/{key}", value = "/value" }
            write = { put = "/kv/{key}", json = { value = "{value}" } }"#;
        let http =
            HttpClient::read(Source { origin: "", text }.parse().unwrap().with(&HTTP), &register()).unwrap();
        let write = &http.requests["write"];
        let request = json!({"type": "write", "key": "a b", "value": 3}).as_object().unwrap().clone();
        assert_eq!((write.method, write.path.url_of_request(&request).as_str()), ("PUT", "/kv/a%20b"));
        let HttpBody::Json(body) = &write.body else { panic!("{write:?}") };
        assert_eq!(body.of_request(&request), json!({"value": 3}));
        assert_eq!(http.requests["read"].fields["value"].to_string(), "/value");
        assert_eq!((write.known.reply.as_str(), write.fields.len()), ("write_ok", 0));
    }
}
