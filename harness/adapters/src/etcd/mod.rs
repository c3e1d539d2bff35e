//! Clients of etcd, over its JSON gateway.
//!
//! In the gateway, keys and values are base64, and 64-bit integers are strings. Fields that are false, zero
//! or empty are missing in replies: no `succeeded` means that a comparison failed, and no `kvs` that there is
//! no such key.
//!
//! Every request is one etcd transaction, except for `txn`, which reads its keys and then writes them if they
//! are unchanged. All reads are linearizable, unless the system file makes register reads serializable.

pub(crate) mod config;
mod login;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Request, StatusCode};
use rashomon_core::Value;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rashomon_user_text::{beginning, plain};
use serde_json::json;
use tokio::net::TcpStream;

use crate::Tls;
use crate::adapter::Login;
use crate::http::HttpConnection;
use crate::reply::{success, without_text};
use crate::server::Protocol;
use crate::shared_state::SharedState;
pub(crate) use config::EtcdClient;
use config::{EtcdOptions, EtcdWatch};

/// The requests that these clients can express: the type, and the names of the fields in alphabetical order.
pub(crate) const REQUESTS: [&str; 13] = [
    "read key",
    "write key value",
    "cas from key to",
    "add element key",
    "read_set key",
    "txn txn",
    "acquire key owner",
    "release key owner",
    "put key value",
    "delete key",
    "range",
    "watch revision",
    "compact revision",
];

/// Maximum number of attempts of a transaction that conflicts with others.
const TRIES: usize = 10;
/// How long an idle watch stays open after the expected events. This leaves time for a progress notification,
/// which is sent at most every 100 ms.
const QUIET: Duration = Duration::from_millis(150);

/// The error for a token that is older than the last change of users or roles.
const OLD_TOKEN: &str = "revision of auth store is old";

/// One node of etcd.
#[derive(Debug)]
pub(crate) struct Etcd {
    host: String,
    tls: Option<Tls>,
    login: Option<Login>,
    options: EtcdOptions,
    shared: SharedState,
}

impl Protocol for Etcd {
    type Connection = HttpConnection;

    fn connection(&self, stream: TcpStream) -> HttpConnection {
        HttpConnection::new(stream, self.tls.clone())
    }

    async fn exchange(&self, connection: &mut HttpConnection, request: &Body) -> Result<Attempt, Attempt> {
        match (Session { etcd: self, connection }).perform(request).await {
            Err(attempt @ (Attempt::Indeterminate(_) | Attempt::Classified(..))) => Err(attempt),
            Ok(attempt) | Err(attempt) => Ok(attempt),
        }
    }
}

/// A connection that is serving one request. If a method fails, its error is the result of the attempt.
struct Session<'a> {
    etcd: &'a Etcd,
    connection: &'a mut HttpConnection,
}

impl Session<'_> {
    async fn perform(&mut self, request: &Body) -> Result<Attempt, Attempt> {
        self.log_in().await?;
        let field = |name: &str| request.get(name).unwrap_or(&Value::Null);
        let key = plain(field("key"));
        match plain(field("type")).as_str() {
            "read" => {
                let serializable = self.etcd.options.serializable;
                let range = json!({ "key": encoded(&key), "serializable": serializable });
                let reply = self.call("kv/range", &range).await?;
                if serializable && !self.has_seen(request, &reply) {
                    let text = "the member is behind what this client has seen";
                    return Err(Attempt::Error(RpcError::unavailable(text, None)));
                }
                Ok(success("read_ok", [("value".to_owned(), Item::first(&reply)?.value)]))
            }
            "write" => {
                let value = encoded(&plain(field("value")));
                let reply = self.call("kv/put", &json!({ "key": encoded(&key), "value": value })).await?;
                self.has_seen(request, &reply);
                Ok(success("write_ok", []))
            }
            "cas" => {
                let put = put(&key, field("to"));
                self.compare_and(&equals(&key, field("from")), &put).await?;
                Ok(success("cas_ok", []))
            }
            // Each element has a key of its own.
            "add" => {
                let put = put(&format!("{key}/{}", plain(field("element"))), &Value::Null);
                self.call("kv/txn", &json!({ "success": [put] })).await?;
                Ok(success("add_ok", []))
            }
            "read_set" => {
                // `0` follows `/` in ASCII, so this range has exactly the keys that begin with `KEY/`.
                let range =
                    json!({ "key": encoded(&format!("{key}/")), "range_end": encoded(&format!("{key}0")) });
                let items = Item::all(&self.call("kv/range", &range).await?)?;
                let element = |item: Item| Value::from(item.key.rsplit('/').next().unwrap_or_default());
                let elements = without_text(items.into_iter().map(element).collect());
                Ok(success("read_set_ok", [("value".to_owned(), elements)]))
            }
            "txn" => self.transaction(field("txn").as_array().map_or(&[], Vec::as_slice)).await,
            "acquire" => {
                let put = put(&key, field("owner"));
                let acquired = self.compare_and(&equals(&key, &Value::Null), &put).await;
                let reply = acquired.map_err(|error| match error {
                    // The holder may release the lock soon, so the client may retry.
                    Attempt::Error(error) if error.code == ErrorCode::PreconditionFailed => {
                        Attempt::Error(RpcError::unavailable("the lock is taken", None))
                    }
                    error => error,
                })?;
                let token = number(&reply["header"]["revision"]);
                Ok(success("acquire_ok", [("token".to_owned(), token.into())]))
            }
            "release" => {
                let delete = json!({ "request_delete_range": { "key": encoded(&key) } });
                self.compare_and(&equals(&key, field("owner")), &delete).await?;
                Ok(success("release_ok", []))
            }
            "put" => {
                let value = encoded(&plain(field("value")));
                let reply = self.call("kv/put", &json!({ "key": encoded(&key), "value": value })).await?;
                Ok(success("put_ok", [("revision".to_owned(), revision(&reply).into())]))
            }
            "delete" => {
                let reply = self.call("kv/deleterange", &json!({ "key": encoded(&key) })).await?;
                let revision = (number(&reply["deleted"]) > 0).then(|| revision(&reply));
                Ok(success("delete_ok", [("revision".to_owned(), revision.into())]))
            }
            "range" => {
                let reply = self.call("kv/range", &all_keys()).await?;
                let kvs =
                    Item::all(&reply)?.into_iter().map(|item| (item.key, json!([item.value, item.revision])));
                let kvs: rashomon_core::Map<String, Value> = kvs.collect();
                let fields =
                    [("revision".to_owned(), revision(&reply).into()), ("kvs".to_owned(), kvs.into())];
                Ok(success("range_ok", fields))
            }
            "watch" => self.watch(number(field("revision"))).await,
            "compact" => self.compact(number(field("revision"))).await,
            other => {
                let text = format!("clients of etcd have no request `{other}`");
                Err(Attempt::Error(RpcError::new(ErrorCode::NotSupported, text)))
            }
        }
    }

    /// Records the revision of a reply. Returns false if the client has already seen a later revision.
    fn has_seen(&self, request: &Body, reply: &Value) -> bool {
        let session = request.get("session").and_then(Value::as_u64).unwrap_or_default();
        self.etcd.shared.note(session, revision(reply) as i64)
    }

    /// Watches all keys, starting at revision `from`, until the stream has caught up with the current
    /// revision.
    async fn watch(&mut self, from: u64) -> Result<Attempt, Attempt> {
        let current = revision(&self.call("kv/range", &all_keys()).await?);
        let mut create = all_keys();
        create["start_revision"] = from.to_string().into();
        create["progress_notify"] = true.into();
        let mut requests = json!({ "create_request": create }).to_string();
        if self.etcd.options.watch == EtcdWatch::Progress {
            requests += &json!({ "progress_request": {} }).to_string();
        }
        let timeout = |body: &[u8]| {
            let last = body.rsplit(|byte| *byte == b'\n').find(|line| !line.is_empty()).unwrap_or_default();
            let response = serde_json::from_slice::<Value>(last).unwrap_or_default();
            let notices = watched(&response).unwrap_or_default();
            let last = notices.iter().map(|notice| (number(&notice[0]), notice[1] == "progress")).max();
            match last {
                _ if response["result"]["canceled"] == true => Some(Duration::ZERO),
                // Each write to the store has an event, so an event with at least this revision must arrive.
                Some((revision, is_progress)) if revision >= current => {
                    Some(if is_progress || revision > current { Duration::ZERO } else { QUIET })
                }
                _ => None,
            }
        };
        let message = self.message("watch", &requests);
        self.connection.transcribe(&message);
        let (status, body) = self.connection.exchange_until(message, timeout).await?;
        // Data after the last newline is incomplete.
        let end = body.iter().rposition(|byte| *byte == b'\n').filter(|_| status.is_success());
        let lines = end.map_or(&body[..], |end| &body[..end]);
        let mut notices = Vec::new();
        for line in lines.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()) {
            let response = serde_json::from_slice::<Value>(line).unwrap_or_default();
            let Some(more) = watched(&response).filter(|_| response["result"]["canceled"] != true) else {
                if response["result"]["events"].is_array() && watched(&response).is_none() {
                    return Err(unparsable(&response));
                }
                let text = format!("the watch ended: status {status}: {}", beginning(line));
                return Err(Attempt::Error(RpcError::unavailable(text, None)));
            };
            notices.extend(more);
        }
        Ok(success("watch_ok", [("events".to_owned(), notices.into())]))
    }

    /// Compacts old events, so that clients can still watch from revision `first`.
    async fn compact(&mut self, first: u64) -> Result<Attempt, Attempt> {
        let is_strict = self.etcd.options.watch == EtcdWatch::Compaction;
        let revision = if is_strict { first } else { first.saturating_sub(1) };
        match self.call("kv/compaction", &json!({ "revision": revision.to_string() })).await {
            // Another request may have compacted this revision already.
            Err(Attempt::Indeterminate(text)) if text.contains("revision has been compacted") => {}
            other => drop(other?),
        }
        Ok(success("compact_ok", []))
    }

    /// Executes an operation if a comparison holds.
    async fn compare_and(&mut self, comparison: &Value, operation: &Value) -> Result<Value, Attempt> {
        let reply = self.call("kv/txn", &json!({ "compare": [comparison], "success": [operation] })).await?;
        if reply["succeeded"] == true {
            return Ok(reply);
        }
        Err(Attempt::Error(RpcError::new(ErrorCode::PreconditionFailed, "it has another value")))
    }

    /// Reads all keys at once, and writes the new values unless a key was modified meanwhile.
    async fn transaction(&mut self, micro_ops: &[Value]) -> Result<Attempt, Attempt> {
        let keys: BTreeSet<String> = micro_ops.iter().map(|micro_op| plain(&micro_op[1])).collect();
        let reads: Vec<Value> =
            keys.iter().map(|key| json!({ "request_range": { "key": encoded(key) } })).collect();
        for _ in 0..TRIES {
            let reply = self.call("kv/txn", &json!({ "success": reads })).await?;
            let responses = reply["responses"].as_array().filter(|responses| responses.len() == keys.len());
            let responses = responses.ok_or_else(|| unparsable(&reply))?;
            let items = responses.iter().map(|response| Item::first(&response["response_range"]));
            let items: Vec<Item> = items.collect::<Result<_, _>>()?;
            let mut values: BTreeMap<&str, Value> =
                keys.iter().map(String::as_str).zip(items.iter().map(|item| item.value.clone())).collect();
            let done: Vec<Value> = micro_ops.iter().map(|micro_op| apply(micro_op, &mut values)).collect();
            let done = [("txn".to_owned(), done.into())];
            let changed = keys.iter().zip(&items).filter(|(key, item)| values[key.as_str()] != item.value);
            let writes: Vec<Value> = changed.map(|(key, _)| put(key, &values[key.as_str()])).collect();
            if writes.is_empty() {
                return Ok(success("txn_ok", done));
            }
            let unchanged = |(key, item): (&String, &Item)| json!({ "target": "MOD", "key": encoded(key), "mod_revision": item.revision.to_string() });
            let unchanged: Vec<Value> = keys.iter().zip(&items).map(unchanged).collect();
            let reply = self.call("kv/txn", &json!({ "compare": unchanged, "success": writes })).await?;
            if reply["succeeded"] == true {
                return Ok(success("txn_ok", done));
            }
        }
        Err(Attempt::Error(RpcError::new(ErrorCode::TxnConflict, "too many conflicts with other writes")))
    }

    /// Calls a method of the gateway and returns its reply.
    async fn call(&mut self, method: &str, body: &Value) -> Result<Value, Attempt> {
        let message = self.message(method, body);
        if !self.connection.is_logging_in {
            self.connection.transcribe(&message);
        }
        let (status, body) = self.connection.exchange(message).await?;
        let reply = classify(status, &body);
        if matches!(&reply, Err(Attempt::Error(error)) if error.text.contains(OLD_TOKEN)) {
            self.connection.token = None;
        }
        reply
    }

    fn message(&self, method: &str, body: &impl ToString) -> Request<String> {
        let request = Request::post(format!("/v3/{method}"));
        self.connection
            .token
            .iter()
            .fold(request, |request, token| request.header(AUTHORIZATION, token))
            .header(HOST, &self.etcd.host)
            .header(CONTENT_TYPE, "application/json")
            .body(body.to_string())
            .expect("a method is part of a path")
    }
}

/// Classifies a reply. Only these errors are definite failures:
///
/// - Code 3: the request is invalid, or its token is too old. No member executes it.
/// - "Too many requests": the member did not accept it. The API defines code 8 for this error, but servers
///   send it with code 2.
///
/// After any other error, such as 2 and 14 for timeouts and a change of the leader, the request may still be
/// executed. That includes code 8 for a full database: the write that fills it up took effect.
fn classify(status: StatusCode, body: &[u8]) -> Result<Value, Attempt> {
    let Ok(reply) = serde_json::from_slice::<Value>(body) else {
        let text = format!("unparsable reply: status {status}: {}", beginning(body));
        return Err(if status.is_success() { Attempt::Malformed(text) } else { text.into() });
    };
    if status.is_success() {
        return if reply["header"].is_object() { Ok(reply) } else { Err(unparsable(&reply)) };
    }
    let text = format!("status {}: {}", status.as_u16(), beginning(body));
    Err(match reply["code"].as_u64() {
        Some(3) if text.contains(OLD_TOKEN) => Attempt::Error(RpcError::unavailable(text, None)),
        Some(3) => Attempt::Error(RpcError::new(ErrorCode::MalformedRequest, text)),
        Some(2 | 8) if text.contains("etcdserver: too many requests") => {
            Attempt::Error(RpcError::unavailable(text, None))
        }
        _ => Attempt::Indeterminate(text),
    })
}

fn unparsable(reply: &Value) -> Attempt {
    Attempt::Malformed(format!("unparsable reply: {}", beginning(reply.to_string().as_bytes())))
}

/// The range of all keys.
fn all_keys() -> Value {
    json!({ "key": encoded("\0"), "range_end": encoded("\0") })
}

/// The revision of the store in a reply.
fn revision(reply: &Value) -> u64 {
    number(&reply["header"]["revision"])
}

/// Converts a watch response into the workload's format: its events, or a progress notification. Returns
/// `None` if the response is invalid.
fn watched(response: &Value) -> Option<Vec<Value>> {
    let result = response.get("result")?;
    if ["created", "canceled", "events"].iter().all(|field| result.get(field).is_none()) {
        return Some(vec![json!([revision(result), "progress"])]);
    }
    let event = |event: &Value| {
        let (key, revision) = (decoded(event["kv"]["key"].as_str()?)?, number(&event["kv"]["mod_revision"]));
        if event["type"] == "DELETE" {
            return Some(json!([revision, "delete", key]));
        }
        let value = decoded(event["kv"]["value"].as_str().unwrap_or_default())?;
        Some(json!([revision, "put", key, without_text(value.into())]))
    };
    result["events"].as_array().map_or(&[][..], Vec::as_slice).iter().map(event).collect()
}

/// A key with its value. A missing key has revision 0 and the value null.
#[derive(Debug, Default, PartialEq)]
struct Item {
    key: String,
    revision: u64,
    value: Value,
}

impl Item {
    /// The items in the reply to a range request.
    fn all(reply: &Value) -> Result<Vec<Item>, Attempt> {
        let item = |item: &Value| {
            let text = |name: &str| decoded(item[name].as_str().unwrap_or_default());
            let value = without_text(text("value")?.into());
            Some(Item { key: text("key")?, revision: number(&item["mod_revision"]), value })
        };
        let items = reply["kvs"].as_array().map_or(&[][..], Vec::as_slice);
        items.iter().map(item).collect::<Option<_>>().ok_or_else(|| unparsable(reply))
    }

    fn first(reply: &Value) -> Result<Item, Attempt> {
        Ok(Item::all(reply)?.into_iter().next().unwrap_or_default())
    }
}

/// Executes `[f, key, value]` on these values, and returns the micro-operation with its result.
fn apply(micro_op: &Value, values: &mut BTreeMap<&str, Value>) -> Value {
    let (f, key, value) = (&micro_op[0], &micro_op[1], &micro_op[2]);
    let Some(current) = values.get_mut(plain(key).as_str()) else { return micro_op.clone() };
    match f.as_str() {
        Some("r") => return json!([f, key, current]),
        Some("append") => match current {
            Value::Array(list) => list.push(value.clone()),
            other => *other = json!([value]),
        },
        _ => *current = value.clone(),
    }
    micro_op.clone()
}

fn put(key: &str, value: &Value) -> Value {
    json!({ "request_put": { "key": encoded(key), "value": encoded(&plain(value)) } })
}

/// The comparison that holds if a key has this value; null stands for a key that does not exist.
fn equals(key: &str, value: &Value) -> Value {
    match value {
        Value::Null => json!({ "target": "CREATE", "key": encoded(key), "create_revision": "0" }),
        value => json!({ "target": "VALUE", "key": encoded(key), "value": encoded(&plain(value)) }),
    }
}

fn encoded(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

fn decoded(text: &str) -> Option<String> {
    String::from_utf8(BASE64_STANDARD.decode(text).ok()?).ok()
}

/// Parses a 64-bit integer; 0 if it is missing.
fn number(value: &Value) -> u64 {
    value.as_str().and_then(|text| text.parse().ok()).or(value.as_u64()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_is_ok_fail_or_info() {
        let outcome = |status: u16, body: &str| match classify(
            StatusCode::from_u16(status).unwrap(),
            body.as_bytes(),
        ) {
            Ok(_) => "ok",
            Err(Attempt::Error(_)) => "fail",
            Err(_) => "info",
        };
        for (status, body, expected) in [
            (200, r#"{"header":{"revision":"7"}}"#, "ok"),
            (200, "{}", "info"),
            (200, "", "info"),
            (400, r#"{"error":"etcdserver: duplicate key given in txn request","code":3}"#, "fail"),
            (429, r#"{"error":"etcdserver: too many requests","code":8}"#, "fail"),
            (500, r#"{"error":"etcdserver: too many requests","code":2}"#, "fail"),
            (429, r#"{"error":"etcdserver: mvcc: database space exceeded","code":8}"#, "info"),
            (500, r#"{"error":"context deadline exceeded","code":2}"#, "info"),
            (503, r#"{"error":"etcdserver: leader changed","code":14}"#, "info"),
            (503, r#"{"error":"etcdserver: request timed out","code":14}"#, "info"),
            (404, "404 page not found", "info"),
        ] {
            assert_eq!(outcome(status, body), expected, "{status} {body}");
        }
    }

    #[test]
    fn a_watch_delivers_puts_and_deletes() {
        let put = json!({ "kv": { "key": "azE=", "mod_revision": "7", "value": "NQ==" } });
        let delete = json!({ "type": "DELETE", "kv": { "key": "azE=", "mod_revision": "8" } });
        let events = vec![json!([7, "put", "k1", 5]), json!([8, "delete", "k1"])];
        assert_eq!(watched(&json!({ "result": { "events": [put, delete] } })), Some(events));
        assert_eq!(watched(&json!({ "result": { "created": true } })), Some(Vec::new()));
        let progress = json!({ "result": { "header": { "revision": "9" }, "watch_id": "-1" } });
        assert_eq!(watched(&progress), Some(vec![json!([9, "progress"])]));
        assert_eq!(watched(&json!({ "error": { "code": 14 } })), None);
    }

    #[test]
    fn missing_fields_are_zero_and_null() {
        assert_eq!(Item::first(&json!({ "header": {} })), Ok(Item::default()));
        let reply =
            json!({ "kvs": [{ "key": "YQ==", "mod_revision": "9", "value": "Ww==" }, { "key": "Yg==" }] });
        let items = Item::all(&reply).unwrap();
        assert_eq!(items[0], Item { key: "a".to_owned(), revision: 9, value: "[".into() });
        assert_eq!(items[1], Item { key: "b".to_owned(), revision: 0, value: "".into() });
        assert!(Item::all(&json!({ "kvs": [{ "key": "?" }] })).is_err());
    }

    #[test]
    fn a_transaction_sees_its_own_writes() {
        let mut values = BTreeMap::from([("1", Value::Null), ("2", json!([5]))]);
        let mut run = |micro_op: Value| apply(&micro_op, &mut values);
        assert_eq!(run(json!(["r", 1, null])), json!(["r", 1, null]));
        assert_eq!(run(json!(["append", 1, 6])), json!(["append", 1, 6]));
        assert_eq!(run(json!(["r", 1, null])), json!(["r", 1, [6]]));
        assert_eq!(run(json!(["append", 2, 7])), json!(["append", 2, 7]));
        assert_eq!(run(json!(["r", 2, null])), json!(["r", 2, [5, 7]]));
        assert_eq!(run(json!(["w", 2, 8])), json!(["w", 2, 8]));
        assert_eq!(values["2"], json!(8));
    }
}
