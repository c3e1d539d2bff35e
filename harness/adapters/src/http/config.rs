//! The table `[client.http]`.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::Uri;
use hyper::header::{HeaderName, HeaderValue};
use rashomon_core::Value;
use rashomon_core::rpc::RequestExample;

use super::Http;
use crate::adapter::{Adapter, Expand, socket_address};
use crate::client_keys::{HTTP, HTTP_REQUEST};
use crate::error::AdapterError;
use crate::fields::{Field, NODE_PLACEHOLDERS, ProgramError, Table};
use crate::requests::{RequestType, RequestTypes, defined};
use crate::server::{Endpoint, Server};
use crate::template::{JsonTemplate, Template};
use crate::{LastSeen, Tls};

type Headers = Vec<(HeaderName, Template)>;

/// Configuration of HTTP/1.1 clients.
#[derive(Clone, Debug)]
pub(crate) struct HttpClient {
    /// The base URL: `http://` or `https://`, a host and an optional path.
    pub(crate) base: Template,
    pub(crate) tls: Option<Tls>,
    /// Status codes that mean a definite failure.
    pub(crate) fail: Vec<u16>,
    /// The requests, by type.
    pub(crate) requests: BTreeMap<String, HttpRequest>,
}

/// How a request of one type is expressed over HTTP.
#[derive(Clone, Debug)]
pub(crate) struct HttpRequest {
    pub(crate) method: &'static str,
    /// The path, appended to the base URL.
    pub(crate) path: Template,
    pub(crate) body: HttpBody,
    /// The headers of this request, including the common headers.
    pub(crate) headers: Headers,
    /// Whether reply fields are used unchanged. Otherwise strings that contain JSON, such as numbers, are
    /// parsed.
    pub(crate) is_verbatim: bool,
    /// Expected values of a successful reply, by JSON pointer. A different value of the same type means that
    /// the request had no effect.
    pub(crate) expect: Vec<(String, Value)>,
    /// The type of the reply.
    pub(crate) reply: String,
    /// Where each field of the reply is found, by JSON pointer.
    pub(crate) fields: BTreeMap<String, String>,
}

#[derive(Clone, Debug)]
pub(crate) enum HttpBody {
    Empty,
    Json(JsonTemplate),
    Text(Template),
}

impl HttpClient {
    pub(crate) fn read(mut table: Table, types: &RequestTypes) -> Result<HttpClient, ProgramError> {
        let field = table.need("base")?;
        let base = field.template(&[])?;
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
        let headers = read_headers(&mut table, &fields, Vec::new())?;
        let fail = match table.take("fail") {
            Some(field) => {
                field.list()?.iter().map(|status| status.number(300..600)).collect::<Result<_, _>>()?
            }
            None => Vec::new(),
        };
        let read = |field: Field| {
            let known = types.get(&field, &HTTP)?;
            Ok((field.name.clone(), HttpRequest::read(&field, known, headers.clone())?))
        };
        let requests = table.rest().map(read).collect::<Result<_, _>>()?;
        Ok(HttpClient { base, tls, fail, requests })
    }
}

impl HttpRequest {
    const METHODS: [(&str, &str); 5] =
        [("get", "GET"), ("put", "PUT"), ("post", "POST"), ("delete", "DELETE"), ("patch", "PATCH")];

    fn read(field: &Field, known: &RequestType, common: Headers) -> Result<HttpRequest, ProgramError> {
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
        let body = match (table.take("json"), table.take("text")) {
            (None, None) => HttpBody::Empty,
            (Some(json), None) => HttpBody::Json(json.json_template(&placeholders)?),
            (None, Some(text)) => HttpBody::Text(text.template(&placeholders)?),
            (Some(_), Some(text)) => return Err(text.error("a request has either `json` or `text`")),
        };
        let mut expect = Vec::new();
        if let Some(field) = table.take("expect") {
            for value in field.table("`expect`")?.rest() {
                expect.push((pointer(&value, &value.name)?, value.json()?));
            }
        }
        let mut fields = BTreeMap::new();
        for reply in &known.reply_fields {
            if let Some(field) = table.take_other(reply) {
                fields.insert(reply.clone(), pointer(&field, &field.text()?)?);
            }
        }
        let headers = read_headers(&mut table, &placeholders, common)?;
        if known.is_open {
            for field in table.rest() {
                if field.name == "type" {
                    return Err(field.error("a field of a reply needs another name"));
                }
                fields.insert(field.name.clone(), pointer(&field, &field.text()?)?);
            }
        }
        let is_verbatim = known.is_open && known.reply_fields.is_empty();
        if let Some(field) = table.rest().next() {
            return Err(table.unknown(&field, known.reply_fields.iter().map(String::as_str)));
        }
        Ok(HttpRequest {
            method,
            path,
            body,
            headers,
            is_verbatim,
            expect,
            reply: known.reply.clone(),
            fields,
        })
    }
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

/// Validates a JSON pointer, which is empty (the whole document) or starts with a slash.
fn pointer(field: &Field, text: &str) -> Result<String, ProgramError> {
    if text.is_empty() || text.starts_with('/') {
        return Ok(text.to_owned());
    }
    Err(field.error(format!("`{text}` is not a JSON pointer; perhaps it is `/{text}`")))
}

impl Adapter for HttpClient {
    fn expresses(&self, example: &RequestExample<'_>) -> Result<(), AdapterError> {
        let (kind, needed) = RequestType::of(example);
        let request = defined(&self.requests, &kind)?;
        let body = match &request.body {
            HttpBody::Empty => Vec::new(),
            HttpBody::Json(json) => json.templates(),
            HttpBody::Text(text) => vec![text],
        };
        let headers = request.headers.iter().map(|(_, value)| value);
        needed
            .fits(&kind, body.into_iter().chain([&request.path]).chain(headers), request.fields.keys())
            .map_err(AdapterError::Request)
    }

    fn describe(&self, kind: &str) -> Option<String> {
        let request = self.requests.get(kind)?;
        let path = request.path.expand(|name| format!("{{{name}}}"));
        Some(format!("{} {}", request.method, if path.is_empty() { "/" } else { &path }))
    }

    fn tls(&self) -> Option<&Tls> {
        self.tls.as_ref()
    }

    fn endpoint(
        self: Arc<Self>,
        expand: Expand<'_>,
        _: &LastSeen,
    ) -> Result<Box<dyn Endpoint>, AdapterError> {
        let base = expand(&self.base);
        let (_, rest) = base.split_once("://").unwrap_or_default();
        let (host, prefix) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let port = if self.tls.is_some() { 443 } else { 80 };
        let address =
            socket_address(&if host.contains(':') { host.to_owned() } else { format!("{host}:{port}") })?;
        let tls = self.tls.as_ref().map(|tls| tls.of_node(host, expand));
        let http = Http {
            host: host.to_owned(),
            prefix: prefix.trim_end_matches('/').to_owned(),
            tls,
            client: self,
        };
        Ok(Box::new(Server::new(address, http)))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fields::Source;
    use crate::requests::register;

    #[test]
    fn a_request_becomes_a_path_and_a_body() {
        let text = r#"base = "http://{ip}:8000"
            read = { get = "/kv/{key}", value = "/value" }
            write = { put = "/kv/{key}", json = { value = "{value}" } }"#;
        let http = HttpClient::read(Source { origin: "", text }.parse().unwrap(), &register()).unwrap();
        let write = &http.requests["write"];
        let request = json!({"type": "write", "key": "a b", "value": 3}).as_object().unwrap().clone();
        assert_eq!((write.method, write.path.url_of_request(&request).as_str()), ("PUT", "/kv/a%20b"));
        let HttpBody::Json(body) = &write.body else { panic!("{write:?}") };
        assert_eq!(body.of_request(&request), json!({"value": 3}));
        assert_eq!(http.requests["read"].fields["value"], "/value");
        assert_eq!((write.reply.as_str(), write.fields.len()), ("write_ok", 0));
    }
}
