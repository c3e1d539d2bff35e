//! The types of requests that workloads send, with their fields.

use std::collections::BTreeSet;

use rashomon_core::SmallMap;
use rashomon_core::rpc::{Body, RequestExample};
use rashomon_user_text::Template;
use rashomon_user_text::fields::{Field, Keys, ProgramError};

use crate::error::AdapterError;

/// The fields that every request has. Together they identify an operation, and stay the same when it is
/// retried.
const COMMON: [&str; 2] = ["session", "sequence"];

/// A special field name in an example reply. It means that the system file may define any reply fields.
pub const ANY_FIELD: &str = "*";

/// The schema of one request type, derived from examples.
#[derive(Clone, Debug, Default)]
pub(crate) struct RequestType {
    pub(crate) fields: BTreeSet<String>,
    pub(crate) reply: String,
    pub(crate) reply_fields: BTreeSet<String>,
    /// The fields of the reply that are lists.
    pub(crate) lists: BTreeSet<String>,
    /// Whether the reply can have any other fields.
    pub(crate) is_open: bool,
}

impl RequestType {
    pub(crate) fn of(example: &RequestExample<'_>) -> (String, RequestType) {
        let body = |text: &str| -> Body { serde_json::from_str(text).expect("an example is a JSON object") };
        let (request, reply) = (body(example.request), body(example.reply));
        let kind = |body: &Body| body["type"].as_str().expect("an example has a type").to_owned();
        let fields = |body: &Body| {
            body.keys().filter(|name| !["type", ANY_FIELD].contains(&name.as_str())).cloned().collect()
        };
        let known = RequestType {
            fields: fields(&request),
            reply: kind(&reply),
            reply_fields: fields(&reply),
            lists: reply.iter().filter(|(_, value)| value.is_array()).map(|(name, _)| name.clone()).collect(),
            is_open: reply.contains_key(ANY_FIELD),
        };
        (kind(&request), known)
    }

    /// Checks that an adapter with fixed requests supports this request. Each entry of `requests` lists a
    /// type and its fields.
    pub(crate) fn is_among(&self, kind: &str, requests: &[&str]) -> Result<(), String> {
        let fields = self.fields.iter().fold(kind.to_owned(), |text, field| text + " " + field);
        if requests.contains(&fields.as_str()) {
            return Ok(());
        }
        Err(format!("its clients have no request `{fields}`"))
    }

    /// Checks that the templates use only fields of the request, and that `fields` covers the required reply
    /// fields.
    pub(crate) fn fits<'a>(
        &self,
        kind: &str,
        templates: impl IntoIterator<Item = &'a Template>,
        fields: impl IntoIterator<Item = &'a String>,
    ) -> Result<(), String> {
        let known = self.placeholders();
        if let Some(name) =
            templates.into_iter().flat_map(Template::fields).find(|name| !known.contains(name))
        {
            return Err(format!("its requests `{kind}` have no `{{{name}}}`"));
        }
        let fields: Vec<_> = fields.into_iter().collect();
        match self.reply_fields.iter().find(|field| !fields.contains(field)) {
            Some(field) => Err(format!("`{kind}` must say where `{field}` is in the reply")),
            None => Ok(()),
        }
    }

    /// Whether this is a write without a precondition, which a working program carries out.
    pub(crate) fn is_unconditional_write(&self) -> bool {
        const REPLIES: [&str; 7] =
            ["write_ok", "add_ok", "put_ok", "create_ok", "enqueue_ok", "send_ok", "txn_ok"];
        !self.is_open && REPLIES.contains(&self.reply.as_str())
    }

    /// The fields that a template may name.
    pub(crate) fn placeholders(&self) -> Vec<&str> {
        self.fields.iter().map(String::as_str).chain(COMMON).collect()
    }
}

/// The types of all requests. Several workloads may have requests of the same type with different fields.
#[derive(Debug)]
pub(crate) struct RequestTypes(SmallMap<String, RequestType>);

impl RequestTypes {
    pub(crate) fn of<'a>(examples: impl IntoIterator<Item = &'a RequestExample<'a>>) -> RequestTypes {
        let mut all: SmallMap<String, RequestType> = SmallMap::new();
        for (kind, example) in examples.into_iter().map(RequestType::of) {
            let known = all.entry(kind).or_default();
            known.reply = example.reply;
            known.lists = example.lists;
            known.is_open |= example.is_open;
            known.fields.extend(example.fields);
            known.reply_fields.extend(example.reply_fields);
        }
        RequestTypes(all)
    }

    pub(crate) fn has(&self, kind: &str) -> bool {
        self.0.contains_key(kind)
    }

    /// The fields that a template for all requests may name.
    pub(crate) fn placeholders(&self) -> Vec<&str> {
        self.0.values().flat_map(RequestType::placeholders).collect()
    }

    /// The schema of the request type that `field` defines. `settings` are the fixed keys of its table, which
    /// an error may suggest.
    pub(crate) fn get(&self, field: &Field, settings: &Keys) -> Result<&RequestType, ProgramError> {
        self.0.get(&field.name).ok_or_else(|| {
            let known: Vec<&str> =
                settings.names().into_iter().chain(self.0.keys().map(String::as_str)).collect();
            field.unknown("setting or request", &known)
        })
    }
}

/// Looks up the system file's definition of the request type `kind`.
pub(crate) fn defined<'a, R>(requests: &'a SmallMap<String, R>, kind: &str) -> Result<&'a R, AdapterError> {
    requests
        .get(kind)
        .ok_or_else(|| format!("it needs `{kind}`, which the client does not define"))
        .map_err(AdapterError::Request)
}

/// The requests of a register.
#[cfg(test)]
pub(crate) fn register() -> RequestTypes {
    RequestTypes::of(&[
        RequestExample { request: r#"{"type":"read","key":0}"#, reply: r#"{"type":"read_ok","value":3}"# },
        RequestExample { request: r#"{"type":"write","key":0,"value":3}"#, reply: r#"{"type":"write_ok"}"# },
        RequestExample {
            request: r#"{"type":"cas","key":0,"from":3,"to":4}"#,
            reply: r#"{"type":"cas_ok"}"#,
        },
    ])
}
