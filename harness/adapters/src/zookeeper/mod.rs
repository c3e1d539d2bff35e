//! Clients of ZooKeeper, over its binary protocol.
//!
//! A frame is a length and a body; all numbers are big-endian. The first exchange on a connection opens a
//! session. A server executes the requests of a connection in order. The read modes `sync` and `write` rely
//! on that.

pub(crate) mod config;
mod sessions;
mod text;

use rashomon_core::Value;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use crate::limits::MAX_REPLY;
use crate::reply::{success, without_text};
use crate::server::{Connection, Protocol};
use crate::shared_state::SharedState;
use crate::{stream, transcript};
pub(crate) use config::ZooKeeperClient;
use config::ZooKeeperRead;
pub(crate) use sessions::Sessions;

/// The requests that these clients can express: the type, and the names of the fields in alphabetical order.
pub(crate) const REQUESTS: [&str; 11] = [
    "read key",
    "delete key",
    "write key value",
    "cas from key to",
    "connect former",
    "create client mode path value",
    "children client path watch",
    "get client path watch",
    "sync client",
    "set client path value",
    "delete client path",
];

/// The znode that a client writes as a barrier before a read.
const FENCE: &str = "/fence";
/// The requested session timeout in milliseconds. Servers may shorten it.
const SESSION: i32 = 10_000;

/// Error codes of replies.
const NO_NODE: i32 = -101;
const BAD_VERSION: i32 = -103;
const NODE_EXISTS: i32 = -110;

/// Types of requests.
const CREATE: i32 = 1;
const DELETE: i32 = 2;
const GET_DATA: i32 = 4;
const SET_DATA: i32 = 5;
const GET_CHILDREN: i32 = 8;
const SYNC: i32 = 9;
const SET_WATCHES: i32 = 101;
const CLOSE_SESSION: i32 = -11;

/// The flags of a znode that stays until it is deleted.
const PERSISTENT: i32 = 0;
/// The `xid` that marks a watch notification, and the event type for a change of a node's children.
const NOTIFICATION: i32 = -1;
const CHILDREN_CHANGED: i32 = 4;

/// One node of ZooKeeper.
#[derive(Debug)]
pub(crate) struct ZooKeeper {
    pub(super) read: ZooKeeperRead,
    pub(super) shared: SharedState,
}

/// A connection with its session.
#[derive(Debug)]
pub(crate) struct ZooKeeperConnection {
    stream: TcpStream,
    /// The number of the last request; 0 before the session is open.
    xid: i32,
    /// Whether a request was sent that may have an effect.
    may_have_effect: bool,
    /// The notifications that no client has taken yet. `/a/` stands for the children of `/a`.
    events: Vec<String>,
}

/// The id and password with which a client resumes a session. The default value asks for a new session.
#[derive(Clone, Copy, Debug, Default)]
struct Credentials {
    id: i64,
    password: [u8; 16],
}

impl Connection for ZooKeeperConnection {
    fn stream(&self) -> &TcpStream {
        &self.stream
    }

    fn is_reusable(&self) -> bool {
        self.xid > 0
    }

    fn may_have_effect(&self) -> bool {
        self.may_have_effect
    }
}

impl Protocol for ZooKeeper {
    type Connection = ZooKeeperConnection;

    fn connection(&self, stream: TcpStream) -> ZooKeeperConnection {
        ZooKeeperConnection::new(stream)
    }

    async fn exchange(
        &self,
        connection: &mut ZooKeeperConnection,
        request: &Body,
    ) -> Result<Attempt, Attempt> {
        connection.may_have_effect = false;
        if connection.xid == 0 {
            connection.open(SESSION, 0).await?;
        }
        let field = |name: &str| request.get(name).unwrap_or(&Value::Null);
        let path = format!("/{}", field("key").as_str().unwrap_or_default());
        match field("type").as_str() {
            Some("read") => self.read(connection, field("session").as_u64().unwrap_or_default(), &path).await,
            Some("write") => {
                let seen = connection.write(&path, &rashomon_user_text::plain(field("value"))).await?;
                self.shared.note(field("session").as_u64().unwrap_or_default(), seen);
                Ok(success("write_ok", []))
            }
            Some("delete") => {
                connection
                    .change(DELETE, Frame::default().text(&path).int(-1))
                    .await?
                    .accepted(&[NO_NODE])?;
                Ok(success("delete_ok", []))
            }
            Some("cas") => connection.cas(&path, field("from"), field("to")).await,
            _ => {
                let text = format!("clients of ZooKeeper have no request {}", field("type"));
                Ok(Attempt::Error(RpcError::new(ErrorCode::NotSupported, text)))
            }
        }
    }
}

impl ZooKeeper {
    async fn read(
        &self,
        connection: &mut ZooKeeperConnection,
        session: u64,
        path: &str,
    ) -> Result<Attempt, Attempt> {
        match self.read {
            ZooKeeperRead::Local => {}
            ZooKeeperRead::Sync => {
                drop(connection.call(SYNC, Frame::default().text(path)).await?.accepted(&[])?);
            }
            // Other clients cannot observe the fence write, so the attempt still has no effect.
            ZooKeeperRead::Write => {
                connection.write(FENCE, "").await?;
                connection.may_have_effect = false;
            }
        }
        let item = connection.get(path).await?;
        if !self.shared.note(session, item.seen) {
            let text = "the server is behind what this client has seen";
            return Ok(Attempt::Error(RpcError::unavailable(text, None)));
        }
        Ok(success("read_ok", [("value".to_owned(), item.value)]))
    }
}

/// The value of a znode, and its version for a `cas`. The version is -1 if the znode does not exist.
struct Item {
    value: Value,
    version: i32,
    /// The last change that the server had applied.
    seen: i64,
}

impl Item {
    fn parse(reply: &Reply) -> Result<Item, String> {
        let mut body = Reader(&reply.body);
        let value = String::from_utf8_lossy(body.bytes()?).into_owned();
        let (_created, modified) = (body.long()?, body.long()?);
        let (_created_at, _modified_at, version) = (body.long()?, body.long()?, body.int()?);
        // The server may apply a change between reading the reply's `zxid` and reading the data.
        Ok(Item { value: without_text(value.into()), version, seen: reply.zxid.max(modified) })
    }
}

impl ZooKeeperConnection {
    fn new(stream: TcpStream) -> ZooKeeperConnection {
        ZooKeeperConnection { stream, xid: 0, may_have_effect: false, events: Vec::new() }
    }

    /// Opens a new session.
    async fn open(&mut self, timeout: i32, seen: i64) -> Result<Credentials, String> {
        let session = self.attach(Credentials::default(), timeout, seen).await?;
        session.ok_or_else(|| "the server refused to open a session".to_owned())
    }

    /// Binds the connection to a session; `None` if that has expired. A server that is behind the zxid `seen`
    /// closes the connection.
    async fn attach(
        &mut self,
        session: Credentials,
        timeout: i32,
        seen: i64,
    ) -> Result<Option<Credentials>, String> {
        let request =
            Frame::default().int(0).long(seen).int(timeout).long(session.id).bytes(&session.password).byte(0);
        self.send(&request).await?;
        let mut reply = Reader(&self.receive().await?);
        let (_protocol, timeout) = (reply.int()?, reply.int()?);
        if timeout <= 0 {
            return Ok(None);
        }
        let id = reply.long()?;
        let password =
            reply.bytes()?.try_into().map_err(|_| "unparsable reply: the password has a wrong length")?;
        self.xid = 1;
        Ok(Some(Credentials { id, password }))
    }

    /// Creates or overwrites a znode, and returns the `zxid` of the change.
    async fn write(&mut self, path: &str, value: &str) -> Result<i64, String> {
        loop {
            let set = Frame::default().text(path).bytes(value.as_bytes()).int(-1);
            let reply = self.change(SET_DATA, set).await?.accepted(&[NO_NODE])?;
            if reply.error == 0 {
                return Ok(reply.zxid);
            }
            let reply =
                self.change(CREATE, create(path, value, PERSISTENT)).await?.accepted(&[NODE_EXISTS])?;
            if reply.error == 0 {
                return Ok(reply.zxid);
            }
        }
    }

    async fn cas(&mut self, path: &str, from: &Value, to: &Value) -> Result<Attempt, Attempt> {
        let item = self.get(path).await?;
        if item.value == *from {
            let to = rashomon_user_text::plain(to);
            let reply = if item.version < 0 {
                self.change(CREATE, create(path, &to, PERSISTENT)).await?
            } else {
                let set = Frame::default().text(path).bytes(to.as_bytes()).int(item.version);
                self.change(SET_DATA, set).await?
            };
            if reply.accepted(&[BAD_VERSION, NODE_EXISTS])?.error == 0 {
                return Ok(success("cas_ok", []));
            }
        }
        // The read may have been stale, so the mismatch is reported as a conflict. A failed precondition
        // would claim that the register really had another value.
        Ok(Attempt::Error(RpcError::new(ErrorCode::TxnConflict, "another value was read")))
    }

    async fn get(&mut self, path: &str) -> Result<Item, Attempt> {
        let reply = self.call(GET_DATA, Frame::default().text(path).byte(0)).await?.accepted(&[NO_NODE])?;
        if reply.error == NO_NODE {
            return Ok(Item { value: Value::Null, version: -1, seen: reply.zxid });
        }
        Item::parse(&reply).map_err(Attempt::Malformed)
    }

    /// Sends a request that may have an effect.
    async fn change(&mut self, kind: i32, body: Frame) -> Result<Reply, String> {
        self.may_have_effect = true;
        self.call(kind, body).await
    }

    async fn call(&mut self, kind: i32, body: Frame) -> Result<Reply, String> {
        self.xid = self.xid.wrapping_add(1).max(1);
        transcript::sent(|| text::request(kind, &body));
        let mut request = Frame::default().int(self.xid).int(kind);
        request.0.extend(body.0);
        self.send(&request).await?;
        loop {
            let frame = self.receive().await?;
            let mut reply = Reader(&frame);
            let (xid, zxid, error) = (reply.int()?, reply.long()?, reply.int()?);
            if xid == NOTIFICATION {
                let (kind, _state) = (reply.int()?, reply.int()?);
                self.events.push(reply.text()? + if kind == CHILDREN_CHANGED { "/" } else { "" });
            }
            if xid == self.xid {
                let reply = Reply { zxid, error, body: reply.0.to_vec() };
                transcript::received(|| text::reply(kind, &reply));
                return Ok(reply);
            }
        }
    }

    async fn send(&mut self, frame: &Frame) -> Result<(), String> {
        let message = Frame::default().bytes(&frame.0);
        stream::send(&mut self.stream, &message.0).await
    }

    async fn receive(&mut self) -> Result<Vec<u8>, String> {
        let lost = |error| format!("connection lost: {error}");
        let length = self.stream.read_i32().await.map_err(lost)?;
        let length = usize::try_from(length).ok().filter(|length| *length <= MAX_REPLY);
        let mut frame = vec![0; length.ok_or("unparsable reply: its length is wrong")?];
        self.stream.read_exact(&mut frame).await.map_err(lost)?;
        Ok(frame)
    }
}

/// The request that creates a world-writable znode.
fn create(path: &str, value: &str, flags: i32) -> Frame {
    let node = Frame::default().text(path).bytes(value.as_bytes());
    node.int(1).int(31).text("world").text("anyone").int(flags)
}

#[derive(Debug)]
struct Reply {
    /// The last change that the server has applied.
    zxid: i64,
    error: i32,
    body: Vec<u8>,
}

impl Reply {
    /// Accepts success and the given `errors`, which are definite failures. Any other error has an unknown
    /// outcome.
    fn accepted(self, errors: &[i32]) -> Result<Reply, String> {
        if self.error == 0 || errors.contains(&self.error) {
            return Ok(self);
        }
        Err(format!("error {} of ZooKeeper", self.error))
    }
}

/// Bytes of a request.
#[derive(Debug, Default)]
struct Frame(Vec<u8>);

impl Frame {
    fn byte(mut self, byte: u8) -> Frame {
        self.0.push(byte);
        self
    }

    fn int(mut self, number: i32) -> Frame {
        self.0.extend(number.to_be_bytes());
        self
    }

    fn long(mut self, number: i64) -> Frame {
        self.0.extend(number.to_be_bytes());
        self
    }

    fn bytes(self, bytes: &[u8]) -> Frame {
        let mut frame = self.int(bytes.len() as i32);
        frame.0.extend(bytes);
        frame
    }

    fn text(self, text: &str) -> Frame {
        self.bytes(text.as_bytes())
    }
}

/// The unparsed rest of a reply.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8], String> {
        let (taken, rest) = self.0.split_at_checked(count).ok_or("unparsable reply: it is too short")?;
        self.0 = rest;
        Ok(taken)
    }

    fn int(&mut self) -> Result<i32, String> {
        Ok(i32::from_be_bytes(self.take(4)?.try_into().expect("it has four bytes")))
    }

    fn long(&mut self) -> Result<i64, String> {
        Ok(i64::from_be_bytes(self.take(8)?.try_into().expect("it has eight bytes")))
    }

    fn text(&mut self) -> Result<String, String> {
        Ok(String::from_utf8_lossy(self.bytes()?).into_owned())
    }

    /// Reads length-prefixed bytes. A length of -1 means empty.
    fn bytes(&mut self) -> Result<&'a [u8], String> {
        let length = self.int()?;
        self.take(usize::try_from(length).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_expected_errors_say_that_nothing_happened() {
        let accepted =
            |error| Reply { zxid: 1, error, body: Vec::new() }.accepted(&[BAD_VERSION, NODE_EXISTS]);
        assert!([0, BAD_VERSION, NODE_EXISTS].into_iter().all(|error| accepted(error).is_ok()));
        // A lost connection, an expired session, a session that moved, and a timeout.
        assert!([-4, -112, -118, -7, NO_NODE].into_iter().all(|error| accepted(error).is_err()));
    }

    #[test]
    fn a_short_reply_is_an_error() {
        let frame = Frame::default().text("ab").long(-7).int(-1);
        let mut reader = Reader(&frame.0);
        assert_eq!(reader.bytes(), Ok(&b"ab"[..]));
        assert_eq!(reader.long(), Ok(-7));
        assert_eq!(reader.bytes(), Ok(&b""[..]));
        assert!(reader.int().is_err());
        assert!(Reader(&Frame::default().int(9).0).bytes().is_err());
    }
}
