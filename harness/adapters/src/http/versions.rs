//! A compare-and-set by the version that an earlier reply has given, such as an `ETag`.
//!
//! The workload says which *value* a `cas` expects. Values are unique, so a reply that has a value and its
//! version determines which version the clients send for that value.

use std::collections::{BTreeMap, VecDeque};

use hyper::header::HeaderName;
use rashomon_core::Value;
use rashomon_core::rpc::Body;
use rashomon_user_text::fields::{Field, ProgramError};
use rashomon_user_text::plain;

use super::reply::HttpReply;
use super::selector::Selector;

/// The key of a request that says where its reply has the version, and the placeholder of `cas`.
pub(super) const VERSION: &str = "version";
/// The types of request whose replies can have a version.
pub(super) const REQUESTS: [&str; 3] = ["read", "write", "cas"];
/// How many values of a key keep their versions. A `cas` expects one of the latest.
const MAX_VALUES: usize = 16;
/// Beyond this many keys, all are forgotten. Most of them are no longer in use.
const MAX_KEYS: usize = 10_000;

/// Where a reply has the version.
#[derive(Clone, Debug)]
pub(super) enum VersionPlace {
    Header(HeaderName),
    Body(Selector),
}

impl VersionPlace {
    /// Reads a selector, which begins with a slash, or else the name of a header.
    pub(super) fn read(field: &Field) -> Result<VersionPlace, ProgramError> {
        let text = field.text()?;
        if text.starts_with('/') {
            return Selector::read(field, &text).map(VersionPlace::Body);
        }
        let wrong =
            || field.error("it is neither a header such as \"ETag\" nor a selector such as \"/revision\"");
        text.parse().map(VersionPlace::Header).map_err(|_| wrong())
    }

    pub(super) fn find(&self, reply: &HttpReply<'_>) -> Option<Value> {
        match self {
            VersionPlace::Header(name) => Some(reply.headers.get(name)?.to_str().ok()?.into()),
            VersionPlace::Body(selector) => selector.one(&rashomon_core::json::parse(reply.body).ok()?),
        }
    }
}

/// The versions that replies have given, by key.
#[derive(Debug, Default)]
pub(crate) struct Versions(BTreeMap<String, KeyVersions>);

#[derive(Debug, Default)]
struct KeyVersions {
    /// Values with their versions, the latest first.
    known: VecDeque<(String, Value)>,
    /// A version that a successful `cas` or `delete` has replaced.
    spent: Option<Value>,
}

fn field(body: &Body, name: &str) -> String {
    plain(body.get(name).unwrap_or(&Value::Null))
}

/// The version that a request replaces if it succeeds.
#[derive(Debug)]
pub(super) struct Replaced {
    pub(super) version: Value,
    /// Whether it was replaced already, so that the system must refuse the request.
    pub(super) is_spent: bool,
}

impl Versions {
    /// For a `cas`, the version of the expected value, or else a spent one. For a `delete`, the latest
    /// version.
    pub(super) fn replaced_by(&self, request: &Body) -> Option<Replaced> {
        let (versions, from) = (self.0.get(&field(request, "key"))?, field(request, "from"));
        let known = |(_, version): &(String, Value)| Replaced { version: version.clone(), is_spent: false };
        let spent = || Some(Replaced { version: versions.spent.clone()?, is_spent: true });
        match field(request, "type").as_str() {
            "cas" => versions.known.iter().find(|(value, _)| *value == from).map(known).or_else(spent),
            "delete" => versions.known.iter().find(|(value, _)| value != "null").map(known),
            _ => None,
        }
    }

    /// Learns from a request that has succeeded with this `reply`, which had this `version`.
    pub(super) fn observe(
        &mut self,
        request: &Body,
        replaced: Option<Replaced>,
        reply: &Body,
        version: Option<Value>,
    ) {
        if self.0.len() > MAX_KEYS {
            self.0.clear();
        }
        let versions = self.0.entry(field(request, "key")).or_default();
        versions.spent = replaced.map(|replaced| replaced.version).or(versions.spent.take());
        let value = match field(request, "type").as_str() {
            "read" => field(reply, "value"),
            "write" => field(request, "value"),
            _ => field(request, "to"),
        };
        if let Some(version) = version.filter(|version| !version.is_null()) {
            versions.known.retain(|(other, _)| *other != value);
            versions.known.push_front((value, version));
            versions.known.truncate(MAX_VALUES);
        }
    }
}
