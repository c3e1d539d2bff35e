//! Clients that each have their own ZooKeeper session, with ephemeral nodes and watches.
//!
//! A session keeps its connection while it uses the same server. On a new connection, the client sends the
//! last zxid that it has seen and sets its watches again, as ZooKeeper's own client does. The server then
//! sends the events that the client has missed. Clients send no pings, so only their requests keep a session
//! alive. No request is ever repeated.

use std::collections::BTreeMap;
use std::net::SocketAddrV4;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rashomon_core::Value;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use serde_json::json;

use super::{
    CLOSE_SESSION, CREATE, Credentials, DELETE, Frame, GET_CHILDREN, GET_DATA, NO_NODE, NODE_EXISTS,
    PERSISTENT, Reader, Reply, SET_DATA, SET_WATCHES, SYNC, ZooKeeper, ZooKeeperConnection, create,
};
use crate::reply::{success, without_text};
use crate::server::{Endpoint, NewSocket, PendingAttempt, Server, has_nothing_to_read};
use crate::timeout::{TimeLeft, within};

/// The requested session timeout in milliseconds. It is short, so that sessions expire during faults.
const TIMEOUT: i32 = 2000;
/// Maximum number of connections that sessions keep. Those of abandoned sessions are closed first.
const MAX_CONNECTIONS: usize = 256;

/// The flags of a candidate's znode.
const EPHEMERAL_SEQUENTIAL: i32 = 3;
const ANY_VERSION: i32 = -1;

/// The sessions of all clients.
#[derive(Debug, Default)]
pub(crate) struct Sessions(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    credentials: BTreeMap<u64, Credentials>,
    /// The idle connections with their sessions and servers, the least recently used first.
    idle: Vec<(u64, SocketAddrV4, ZooKeeperConnection)>,
}

/// The endpoint of one ZooKeeper server.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) address: SocketAddrV4,
    /// Serves the register requests, which need no session of their own.
    pub(super) registers: Server<ZooKeeper>,
    pub(super) sessions: Arc<Sessions>,
}

impl Endpoint for Node {
    fn request<'a>(
        &'a self,
        socket: NewSocket<'a>,
        request: &'a Body,
        time_left: TimeLeft<'a>,
    ) -> PendingAttempt<'a> {
        if request.contains_key("key") {
            return self.registers.request(socket, request, time_left);
        }
        Box::pin(async move {
            let request = Value::Object(request.clone());
            let mut may_have_effect = false;
            let reason = match within(time_left, self.attempt(socket, &request, &mut may_have_effect)).await {
                Some(Ok(attempt)) => return attempt,
                Some(Err(reason)) => reason,
                None => "timed out".to_owned(),
            };
            if may_have_effect {
                Attempt::Indeterminate(reason)
            } else {
                Attempt::Error(RpcError::new(ErrorCode::NodeNotFound, reason))
            }
        })
    }

    fn close_connections(&self) {
        self.registers.close_connections();
        self.table().idle.retain(|(_, server, _)| *server != self.address);
    }
}

impl Node {
    fn table(&self) -> MutexGuard<'_, Table> {
        // A poisoned lock is safe to use, since a panic cannot leave the table half-changed.
        self.sessions.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn attempt(
        &self,
        socket: NewSocket<'_>,
        request: &Value,
        may_have_effect: &mut bool,
    ) -> Result<Attempt, String> {
        if request["type"] == "connect" {
            return self.replace_session(socket, request["former"].as_u64(), may_have_effect).await;
        }
        let client = &request["client"];
        let (id, mut connection) = match client["id"].as_u64() {
            Some(id) => match self.resume(socket, id, client).await? {
                Some(connection) => (id, connection),
                None => {
                    return Ok(Attempt::Error(RpcError::new(ErrorCode::Abort, "the session has expired")));
                }
            },
            None => self.open(socket, 0).await?,
        };
        *may_have_effect = matches!(request["type"].as_str(), Some("create" | "set" | "delete"));
        let reply = send(&mut connection, request).await?.accepted(&[NO_NODE])?;
        let attempt = answer(request, &reply, &mut connection.events).unwrap_or_else(Attempt::Malformed);
        self.keep(id, connection);
        Ok(attempt)
    }

    async fn replace_session(
        &self,
        socket: NewSocket<'_>,
        former: Option<u64>,
        may_have_effect: &mut bool,
    ) -> Result<Attempt, String> {
        // A server reports a session as expired slightly before it deletes the session's ephemeral nodes. So
        // only a successful `CLOSE_SESSION` proves that those nodes are gone.
        let mut closed_at = None;
        if let Some(former) = former {
            if let Some(mut connection) = self.resume(socket, former, &Value::Null).await? {
                *may_have_effect = true;
                closed_at = Some(connection.call(CLOSE_SESSION, Frame::default()).await?.accepted(&[])?.zxid);
            }
            self.table().credentials.remove(&former);
        }
        let (id, mut connection) = self.open(socket, closed_at.unwrap_or(0)).await?;
        // The handshake returns no zxid, so a sync fetches the current zxid.
        let zxid = connection.call(SYNC, Frame::default().text("/")).await?.accepted(&[])?.zxid;
        self.keep(id, connection);
        let fields = [
            ("id", json!(id)),
            ("zxid", json!(zxid)),
            ("closed", json!(closed_at.is_some())),
            ("events", json!([])),
        ];
        Ok(success("connect_ok", fields.map(|(name, value)| (name.to_owned(), value))))
    }

    async fn dial(&self, socket: NewSocket<'_>) -> Result<ZooKeeperConnection, String> {
        self.registers.connect(socket).await.map_err(|error| format!("no connection: {error}"))
    }

    async fn open(&self, socket: NewSocket<'_>, seen: i64) -> Result<(u64, ZooKeeperConnection), String> {
        let mut connection = self.dial(socket).await?;
        let session = connection.open(TIMEOUT, seen).await?;
        let id = session.id.cast_unsigned();
        self.table().credentials.insert(id, session);
        Ok((id, connection))
    }

    /// A connection of a session to this server; `None` if the session has ended.
    async fn resume(
        &self,
        socket: NewSocket<'_>,
        id: u64,
        client: &Value,
    ) -> Result<Option<ZooKeeperConnection>, String> {
        let Some(session) = self.table().credentials.get(&id).copied() else { return Ok(None) };
        let idle = self
            .table()
            .idle
            .extract_if(.., |(other, server, _)| *other == id && *server == self.address)
            .next();
        if let Some((_, _, mut connection)) = idle {
            // Unread input is either a watch event or the end of the connection. A harmless read request
            // shows whether the connection still works.
            if has_nothing_to_read(&connection.stream) || connection.get("/").await.is_ok() {
                return Ok(Some(connection));
            }
        }
        let mut connection = self.dial(socket).await?;
        // From here on, the session may have left its previous server.
        self.table().idle.retain(|(other, ..)| *other != id);
        let seen = client["zxid"].as_i64().unwrap_or(0);
        if connection.attach(session, TIMEOUT, seen).await?.is_none() {
            return Ok(None);
        }
        connection.call(SET_WATCHES, watches(seen, &client["watches"])).await?.accepted(&[])?;
        Ok(Some(connection))
    }

    fn keep(&self, id: u64, connection: ZooKeeperConnection) {
        let idle = &mut self.table().idle;
        if idle.len() == MAX_CONNECTIONS {
            idle.remove(0);
        }
        idle.push((id, self.address, connection));
    }
}

/// The request that restores watches on a new connection. It has three lists: watches on data, on the
/// creation of nodes, and on children.
fn watches(seen: i64, paths: &Value) -> Frame {
    let paths = paths.as_array().into_iter().flatten().filter_map(Value::as_str);
    let (lists, nodes): (Vec<&str>, Vec<&str>) = paths.partition(|path| path.ends_with('/'));
    let mut frame = Frame::default().long(seen);
    for paths in [nodes, Vec::new(), lists] {
        frame = frame.int(paths.len() as i32);
        for path in paths {
            frame = frame.text(path.trim_end_matches('/'));
        }
    }
    frame
}

async fn send(connection: &mut ZooKeeperConnection, request: &Value) -> Result<Reply, String> {
    let path = request["path"].as_str().unwrap_or("/");
    let value = rashomon_user_text::plain(&request["value"]);
    let watch = u8::from(request["watch"] == true);
    let frame = Frame::default().text(path);
    let (kind, frame) = match request["type"].as_str() {
        Some("create") => return create_candidate(connection, path, &value).await,
        Some("children") => (GET_CHILDREN, frame.byte(watch)),
        Some("get") => (GET_DATA, frame.byte(watch)),
        Some("set") => (SET_DATA, frame.text(&value).int(ANY_VERSION)),
        Some("delete") => (DELETE, frame.int(ANY_VERSION)),
        Some("sync") => (SYNC, frame),
        _ => return Err(format!("clients of ZooKeeper have no request {}", request["type"])),
    };
    connection.call(kind, frame).await
}

/// Creates a sequential node, and its parent if that is missing.
async fn create_candidate(
    connection: &mut ZooKeeperConnection,
    path: &str,
    value: &str,
) -> Result<Reply, String> {
    let reply = connection.call(CREATE, create(path, value, EPHEMERAL_SEQUENTIAL)).await?;
    if reply.error != NO_NODE {
        return Ok(reply);
    }
    let (parent, _) = path.rsplit_once('/').unwrap_or_default();
    connection.call(CREATE, create(parent, "", PERSISTENT)).await?.accepted(&[NODE_EXISTS])?;
    connection.call(CREATE, create(path, value, EPHEMERAL_SEQUENTIAL)).await
}

/// Converts a reply to the workload's format. Only a success can carry the pending watch events, so an error
/// leaves them in `events`.
fn answer(request: &Value, reply: &Reply, events: &mut Vec<String>) -> Result<Attempt, String> {
    let kind = request["type"].as_str().unwrap_or_default();
    let mut body = Reader(&reply.body);
    let result = match (kind, reply.error) {
        ("get", NO_NODE) => Some(("node", Value::Null)),
        ("children", NO_NODE) => Some(("children", json!([]))),
        (_, NO_NODE) => return Ok(Attempt::Error(RpcError::new(ErrorCode::KeyDoesNotExist, "no node"))),
        ("create", _) => Some(("path", body.text()?.into())),
        ("children", _) => {
            let mut names = (0..body.int()?).map(|_| body.text()).collect::<Result<Vec<_>, _>>()?;
            names.sort_unstable();
            Some(("children", names.into()))
        }
        ("get", _) => {
            let value = without_text(body.text()?.into());
            let mut node = stat(&mut body)?;
            node["value"] = value;
            Some(("node", node))
        }
        ("set", _) => Some(("version", stat(&mut body)?["version"].take())),
        _ => None,
    };
    let view = [("zxid", reply.zxid.into()), ("events", std::mem::take(events).into())];
    Ok(success(
        &format!("{kind}_ok"),
        result.into_iter().chain(view).map(|(name, value)| (name.to_owned(), value)),
    ))
}

/// Reads the properties of a znode.
fn stat(body: &mut Reader<'_>) -> Result<Value, String> {
    let created = body.long()?;
    let modified = body.long()?;
    let _times = body.take(16)?;
    let version = body.int()?;
    let _other_versions = body.take(8)?;
    let owner = body.long()?.cast_unsigned();
    Ok(
        json!({ "created": created, "modified": modified, "version": version, "owner": (owner != 0).then_some(owner) }),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watches_of_nodes_and_of_children_are_set_again_separately() {
        let expected = Frame::default().long(7).int(1).text("/a/b").int(0).int(1).text("/a");
        assert_eq!(watches(7, &json!(["/a/", "/a/b"])).0, expected.0);
    }

    #[test]
    fn events_wait_for_a_successful_reply() {
        let missing = Reply { zxid: 7, error: NO_NODE, body: Vec::new() };
        let mut events = vec!["/a/".to_owned()];
        let mut ask = |kind| answer(&json!({ "type": kind }), &missing, &mut events).unwrap();
        assert!(matches!(ask("delete"), Attempt::Error(_)));
        assert!(matches!(ask("get"), Attempt::Reply(body) if body["events"] == json!(["/a/"])));
        assert!(events.is_empty());
    }
}
