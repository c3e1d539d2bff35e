//! The `[client.*]` table of a system file, which says how to send a workload's requests to a program.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::rpc::RequestExample;
use rashomon_user_text::Template;
use rashomon_user_text::fields::{Field, Key, ProgramError, Shape, Table};

use crate::error::AdapterError;
use crate::maelstrom::Maelstrom;
use crate::requests::RequestTypes;
use crate::{CLIENT, Endpoint, SharedState, Tls, etcd, http, nats, postgres, redis, zookeeper};

/// Fills in the placeholders of one node.
pub type Expand<'a> = &'a dyn Fn(&Template) -> String;

/// A placeholder for the port in a base URL. The harness finds its value by probing the node's ports for
/// HTTP.
pub const HTTP_PORT: &str = "http-port";
/// The placeholder for the `Host` header of requests to that port. Only adapters use it.
pub const HTTP_HOST: &str = "http-host";

/// A protocol over TCP, as a system file configures it.
pub trait Adapter: Debug + Send + Sync {
    /// Checks that clients can send requests like `example`. The error says what the system file lacks.
    fn expresses(&self, example: &RequestExample<'_>) -> Result<(), AdapterError>;

    /// Whether its `cas` compares versions that begin again after a delete.
    fn reuses_versions(&self) -> bool {
        false
    }

    /// Whether a request starts a job that finishes later.
    fn has_jobs(&self) -> bool {
        false
    }

    /// The name of this request type in the program's own protocol, such as `GET /items/{key}`.
    fn describe(&self, _kind: &str) -> Option<String> {
        None
    }

    /// Whether the system file says how to get the result of this request type. A result of the wrong form
    /// may then be a mistake in the file.
    fn has_selectors(&self, kind: &str) -> bool {
        self.describe(kind).is_some()
    }

    /// Where requests go: a host and a port, or the base URL.
    fn address(&self) -> &Template;

    /// The base URL of all requests, if the protocol has URLs.
    fn base(&self) -> Option<&Template> {
        None
    }

    /// The types of request, each with its own value of [`HTTP_PORT`] if it has one.
    fn ports(&self) -> BTreeMap<&str, Option<u16>> {
        BTreeMap::new()
    }

    /// The TLS configuration, which HTTPS checks of nodes also use.
    fn tls(&self) -> Option<&Tls> {
        None
    }

    /// Creates the endpoint through which clients reach one node. `shared` is the same for all nodes.
    fn endpoint(
        self: Arc<Self>,
        expand: Expand<'_>,
        shared: &SharedState,
    ) -> Result<Box<dyn Endpoint>, AdapterError>;
}

type ReadTable = fn(Table, &RequestTypes) -> Result<Arc<dyn Adapter>, ProgramError>;

const ADAPTERS: &[(&str, ReadTable)] = &[
    ("http", |table, types| Ok(Arc::new(http::HttpClient::read(table, types)?))),
    ("redis", |table, types| Ok(Arc::new(redis::RedisClient::read(table, types)?))),
    ("postgres", |table, types| Ok(Arc::new(postgres::PostgresClient::read(table, types)?))),
    ("nats", |table, _| Ok(Arc::new(nats::NatsClient::read(table)?))),
    ("etcd", |table, _| Ok(Arc::new(etcd::EtcdClient::read(table)?))),
    ("zookeeper", |table, _| Ok(Arc::new(zookeeper::ZooKeeperClient::read(table)?))),
];

/// How requests reach a program.
#[derive(Clone, Debug)]
pub enum ClientProtocol {
    /// The harness speaks the program's protocol.
    Adapter(Arc<dyn Adapter>),
    /// `[client.command]`: a program that translates requests. It receives every request unchanged.
    Command(Vec<Template>),
    /// `[client.stdio]`: the node itself receives every request unchanged, on standard input.
    Stdio,
    /// `[client.maelstrom]`: the node receives requests and the messages of other nodes on standard input.
    Maelstrom(Maelstrom),
    /// The file has `[tests]` and no `[client]`, so the harness sends no requests.
    None,
}

impl ClientProtocol {
    /// The contents of `[client.maelstrom]`, if that is the protocol.
    pub fn maelstrom(&self) -> Option<&Maelstrom> {
        if let ClientProtocol::Maelstrom(maelstrom) = self { Some(maelstrom) } else { None }
    }

    /// Whether the ports of the nodes must be probed for the value of [`HTTP_PORT`].
    pub fn needs_http_port(&self) -> bool {
        let ClientProtocol::Adapter(adapter) = self else { return false };
        adapter.base().is_some_and(|base| base.fields().any(|name| name == HTTP_PORT))
    }

    /// Parses a `[client.*]` table. Returns the operation timeout, the protocol, and an error if the client
    /// command is not executable. `examples` are the example requests of all workloads.
    pub fn read<'a>(
        protocol: &Field,
        examples: impl IntoIterator<Item = &'a RequestExample<'a>>,
    ) -> Result<(Duration, ClientProtocol, Option<ProgramError>), ProgramError> {
        let kind = protocol.name.as_str();
        let tables = CLIENT.all().into_iter().filter(|key| matches!(key.shape, Shape::Table(_)));
        let not_known = protocol.unknown("client protocol", &tables.map(|key| key.name).collect::<Vec<_>>());
        let Some(Key { shape: Shape::Table(keys), .. }) = CLIENT.find(kind) else { return Err(not_known) };
        let mut table = protocol.table(format!("[client.{kind}]"))?.with(keys);
        if kind == "maelstrom" {
            return Ok((Duration::ZERO, ClientProtocol::Maelstrom(Maelstrom::read(table)?), None));
        }
        let timeout = table.need("timeout")?.duration()?;
        if kind == "stdio" {
            return table.end().map(|()| (timeout, ClientProtocol::Stdio, None));
        }
        if kind == "command" {
            let command = table.need("command")?;
            let words = command.command(&[])?;
            let missing = command.check_executable(&words[0]).err();
            table.end()?;
            return Ok((timeout, ClientProtocol::Command(words), missing));
        }
        let (_, read) = ADAPTERS.iter().find(|(name, _)| *name == kind).ok_or(not_known)?;
        Ok((timeout, ClientProtocol::Adapter(read(table, &RequestTypes::of(examples))?), None))
    }

    /// Why clients cannot delete a register, if they cannot.
    pub fn delete_obstacle(&self) -> Option<String> {
        match self {
            ClientProtocol::Maelstrom(_) => Some("Maelstrom's protocol has no such request".to_owned()),
            other => other.expresses(&RequestExample::DELETE).err().map(|error| error.to_string()),
        }
    }

    /// See [`Adapter::reuses_versions`].
    pub fn reuses_versions(&self) -> bool {
        matches!(self, ClientProtocol::Adapter(adapter) if adapter.reuses_versions())
    }

    /// Checks that clients can send requests like `example`. The error says what the system file lacks.
    pub fn expresses(&self, example: &RequestExample<'_>) -> Result<(), AdapterError> {
        match self {
            ClientProtocol::Adapter(adapter) => adapter.expresses(example),
            ClientProtocol::Command(_)
            | ClientProtocol::Stdio
            | ClientProtocol::Maelstrom(_)
            | ClientProtocol::None => Ok(()),
        }
    }
}

/// Parses the `address` field.
pub(crate) fn address(table: &mut Table) -> Result<Template, ProgramError> {
    let field = table.need("address")?;
    let address = field.template(&[])?;
    // A placeholder at the end may contain the port.
    let example = address.expand(|_| "1");
    if !field.raw()?.ends_with('}')
        && example.rsplit_once(':').is_none_or(|(_, port)| port.parse::<u16>().is_err())
    {
        return Err(field.error(format!("`{}` is not an address such as 127.0.0.1:6379", field.raw()?)));
    }
    Ok(address)
}

/// The fields `user` and `password`.
#[derive(Clone, Debug)]
pub(crate) struct Login {
    pub(crate) user: Option<String>,
    pub(crate) password: String,
    /// The location of the password in the file, for error messages.
    place: String,
}

impl Login {
    pub(crate) fn read(table: &mut Table) -> Result<Option<Login>, ProgramError> {
        if !table.has("user") && !table.has("password") {
            return Ok(None);
        }
        let (user, password) = (table.read("user", Field::checked_text)?, table.need("password")?);
        Ok(Some(Login { user, password: password.checked_text()?, place: password.place() }))
    }

    /// The error message for a failed login.
    pub(crate) fn failure(&self, reason: impl std::fmt::Display) -> String {
        format!("cannot log in with {}: {reason}", self.place)
    }
}
