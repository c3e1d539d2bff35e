//! A tree of files like ZooKeeper's: versions, sessions, watches, ephemeral and sequential nodes.

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::{Body, ErrorCode};
use rashomon_core::{Kind, Op, Rng, SmallMap, Value};
use serde_json::json;

use crate::Field;
use crate::numbers::Numbers;
use crate::rehearsal::{Rehearsal, Step, has_content};
use crate::workload::{Request, RequestExample, Workload, WorkloadInfo, expect_type};

/// The workload: every client has a session, in which it changes a few nodes, reads them, and watches them.
///
/// Each request carries the client's session state. If the outcome of a request is unknown, a new client
/// replaces the old one. The new client begins its own session, and ends the old session.
#[derive(Debug, Default)]
pub struct Znodes {
    numbers: Numbers,
    clients: SmallMap<usize, Client>,
    /// For replaying the operations of another run: maps each session id of that run to the thread that had
    /// it.
    repeated: BTreeMap<u64, usize>,
    /// The paths that a user has created in `rashomon shell`.
    typed: BTreeSet<String>,
}

/// The session state of one client.
#[derive(Debug, Default)]
struct Client {
    /// Its last session.
    session: Option<u64>,
    /// Whether the session has ended, so that the client must begin a new one.
    is_over: bool,
    /// The ZooKeeper transaction id (zxid) in the last reply, which identifies the state that the client has
    /// seen.
    zxid: u64,
    /// The connection number in the last reply.
    connection: u64,
    /// The paths that it watches.
    watches: Vec<String>,
    /// The version of each node when the client last saw it.
    versions: BTreeMap<String, Value>,
    /// The request that it waits for.
    asked: Value,
    /// The path after that of its latest sequential node, until the client has read it. A create that ran
    /// twice has left a node there.
    successor: Option<String>,
}

impl Client {
    /// The session state that the client sends with each request; null without a session.
    fn known(&self) -> Value {
        self.session.map_or(Value::Null, |session| {
            json!({
                "id": session, "zxid": self.zxid, "connection": self.connection, "watches": self.watches,
            })
        })
    }
}

/// How many nodes there are of each kind that are not sequential.
const NODES: u8 = 4;
/// The path of a sequential node, without its number.
const SEQUENTIAL: &str = "/s";

/// The error with which a server reports that a session has expired.
const EXPIRED: ErrorCode = ErrorCode::Abort;

pub(crate) fn invocation(f: &'static str, value: Value) -> Invocation {
    Invocation { f: f.into(), key: None, value, node: None }
}

/// The path with the next number, for the path of a sequential node.
fn successor(path: &str) -> Option<String> {
    let digits = path.strip_prefix(SEQUENTIAL)?;
    let next = digits.parse::<u64>().ok()?.checked_add(1)?;
    Some(format!("{SEQUENTIAL}{next:0width$}", width = digits.len()))
}

fn is_strings(value: &Value) -> bool {
    value.as_array().is_some_and(|items| items.iter().all(Value::is_string))
}

impl Znodes {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "znodes",
        summary: "create, change, watch and delete the nodes of a tree like ZooKeeper's, some of them ephemeral",
        notes: "`connect` begins a session, and ends the client's previous session, which is in `former`. A \
                request in a session that the system has ended fails with error 14. The final reads have no \
                session. The other fields are:\n\n\
                - `zxid` numbers the states of the tree. A write returns the number of its own change, and \
                a read returns the number of the state that it shows.\n\
                - `client` has what a ZooKeeper client library remembers: its session id, the last `zxid` \
                and `connection` number that it received, and the paths that it watches.\n\
                - `events` lists the watched paths that have changed up to this `zxid`. A watch fires only \
                once.\n\
                - `mode` is `persistent`, `ephemeral` or `sequential`. An ephemeral node is deleted when \
                its session ends. A sequential node is ephemeral too, and the system appends a number to \
                its name.\n\
                - `version` makes a change conditional on the node's current version. Without it, any \
                version matches.\n\n\
                `connect` counts as a write, and returns an id that was never used before. The `zxid` of \
                a write must be higher than that of every reply before it began. Reads may be stale, but \
                the `zxid` of a session never decreases.\n\n\
                `get` returns the `node` `null` for a missing path, and can watch that path too. A \
                version begins at 0, and each `set` adds 1. `created` and `modified` are the `zxid` of \
                the create and of the last write. `owner` is the session of an ephemeral node, and \
                otherwise `null`. A `create` of an existing path must fail, and so must a `set` or \
                `delete` of a missing one.\n\n\
                The numbers of sequential nodes must increase, even after a delete. Pad them with zeros \
                to one length, because names are compared as strings.",
        ops: &["connect", "create", "set", "delete", "get", "sync"],
        requests: &[
            RequestExample {
                request: r#"{"type":"connect","former":null}"#,
                reply: r#"{"type":"connect_ok","id":5,"zxid":5,"connection":1,"events":[]}"#,
            },
            RequestExample {
                request: r#"{"type":"create","path":"/e1","value":7,"mode":"ephemeral","client":{"id":5,"zxid":5,"connection":1,"watches":[]}}"#,
                reply: r#"{"type":"create_ok","path":"/e1","zxid":6,"connection":2,"events":[]}"#,
            },
            RequestExample {
                request: r#"{"type":"get","path":"/e1","watch":true,"client":{"id":5,"zxid":6,"connection":2,"watches":[]}}"#,
                reply: r#"{"type":"get_ok","node":{"value":7,"version":0,"created":6,"owner":5,"modified":6},"zxid":6,"connection":3,"events":[]}"#,
            },
            RequestExample {
                request: r#"{"type":"set","path":"/e1","value":8,"version":0,"client":{"id":5,"zxid":6,"connection":3,"watches":["/e1"]}}"#,
                reply: r#"{"type":"set_ok","version":1,"zxid":7,"connection":4,"events":["/e1"]}"#,
            },
            RequestExample {
                request: r#"{"type":"delete","path":"/e1","version":null,"client":{"id":5,"zxid":7,"connection":4,"watches":[]}}"#,
                reply: r#"{"type":"delete_ok","zxid":8,"connection":5,"events":[]}"#,
            },
            RequestExample {
                request: r#"{"type":"sync","client":{"id":5,"zxid":8,"connection":5,"watches":[]}}"#,
                reply: r#"{"type":"sync_ok","zxid":8,"connection":6,"events":[]}"#,
            },
        ],
        checkers: &["znodes", "stats", "availability"],
        make: || Box::new(Znodes::default()),
        fields: &[
            Field::of_client("former"),
            Field::of_client("client"),
            Field::unique("value"),
            Field::optional("mode", "persistent"),
            Field::optional("watch", "false"),
            Field::optional("version", "null").or_null(),
        ],
        ..WorkloadInfo::DEFAULT
    };

    /// The session state for the client's next request; `None` if it must connect first.
    pub(crate) fn session(&self, thread: usize) -> Option<Value> {
        self.clients
            .get(&thread)
            .filter(|client| client.session.is_some() && !client.is_over)
            .map(Client::known)
    }

    /// The operation that replaces the session of a client.
    pub(crate) fn connect(&self, thread: usize) -> Invocation {
        invocation(
            "connect",
            json!({ "former": self.clients.get(&thread).and_then(|client| client.session) }),
        )
    }
}

impl Generator<Invocation> for Znodes {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let thread = context.thread();
        let client = self.clients.entry(thread).or_default();
        let kind = context.rng.random_range(0..100_u8);
        if client.session.is_none() || client.is_over || kind == 0 {
            return Next::Do(thread, self.connect(thread));
        }
        if let Some(path) = client.successor.take() {
            let fields = json!({ "path": path, "watch": false, "client": client.known() });
            return Next::Do(thread, invocation("get", fields));
        }
        let number = context.rng.random_range(0..NODES);
        let is_ephemeral = context.rng.random_bool(0.5);
        let path = format!("/{}{number}", if is_ephemeral { 'e' } else { 'p' });
        let version = client.versions.get(&path).filter(|_| context.rng.random_bool(0.5));
        let known = client.known();
        let value = (kind < 40).then(|| self.numbers.draw(context.rng));
        let invocation = match kind {
            0..4 => invocation(
                "create",
                json!({ "path": SEQUENTIAL, "value": value, "mode": "sequential", "client": known }),
            ),
            4..20 => {
                let mode = if is_ephemeral { "ephemeral" } else { "persistent" };
                invocation("create", json!({ "path": path, "value": value, "mode": mode, "client": known }))
            }
            20..40 => invocation(
                "set",
                json!({ "path": path, "value": value, "version": version, "client": known }),
            ),
            40..48 => invocation("delete", json!({ "path": path, "version": version, "client": known })),
            48..53 => invocation("sync", json!({ "client": known })),
            _ => {
                let watch = context.rng.random_bool(0.5);
                invocation("get", json!({ "path": path, "watch": watch, "client": known }))
            }
        };
        Next::Do(thread, invocation)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        let client = self.clients.entry(thread).or_default();
        match op.kind {
            Kind::Invoke => client.asked = op.value.clone(),
            Kind::Info => client.is_over = true,
            Kind::Fail => client.is_over |= op.error_code() == Some(EXPIRED),
            Kind::Ok => {
                let number = |name: &str| op.value[name].as_u64().unwrap_or_default();
                (client.zxid, client.connection) = (number("zxid"), number("connection"));
                if op.f == "connect" {
                    (client.session, client.is_over) = (op.value["id"].as_u64(), false);
                    client.watches.clear();
                }
                if op.f == "create" {
                    client.successor = op.value["path"].as_str().and_then(successor);
                }
                let events = op.value["events"].as_array();
                client
                    .watches
                    .retain(|path| !events.is_some_and(|events| events.iter().any(|event| event == path)));
                let Some(path) = client.asked["path"].as_str() else { return };
                let watched = if op.f == "children" { format!("{path}/") } else { path.to_owned() };
                if client.asked["watch"] == true && !client.watches.contains(&watched) {
                    client.watches.push(watched);
                }
                let version = if op.f == "get" { &op.value["node"]["version"] } else { &op.value["version"] };
                // Sequential nodes are never changed, and their names are not used again.
                if version.is_u64() && successor(path).is_none() {
                    client.versions.insert(path.to_owned(), version.clone());
                }
            }
        }
    }
}

impl Workload for Znodes {
    fn request(&self, invocation: &Invocation) -> Request {
        let mut request = Request::new(&invocation.f, []);
        request.body.extend(invocation.value.as_object().cloned().unwrap_or_default());
        if matches!(&*invocation.f, "get" | "children" | "sync") { request.read_only() } else { request }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        expect_type(reply, &format!("{}_ok", invocation.f))?;
        let has = |name: &str, fits: fn(&Value) -> bool| reply.get(name).is_some_and(fits);
        let is_complete = match &*invocation.f {
            "connect" => has("id", Value::is_u64),
            "create" => has("path", Value::is_string),
            "set" => has("version", Value::is_u64),
            "children" => has("children", is_strings),
            "get" => has("node", |node| {
                let has_numbers = ["version", "created", "modified"].iter().all(|name| node[name].is_u64());
                node.is_null()
                    || has_numbers
                        && node["value"].is_i64()
                        && (node["owner"].is_u64() || node["owner"].is_null())
            }),
            _ => true,
        };
        if is_complete
            && has("zxid", Value::is_u64)
            && has("events", is_strings)
            && reply.get("connection").is_none_or(Value::is_u64)
        {
            let fields = reply.iter().filter(|(name, _)| !matches!(name.as_str(), "type" | "in_reply_to"));
            return Ok(Value::Object(fields.map(|(name, value)| (name.clone(), value.clone())).collect()));
        }
        Err(format!("{}_ok without the fields of its example", invocation.f))
    }

    fn test_storage(&mut self) {
        self.numbers.has_mixed_lengths = true;
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        matches!(&*invocation.f, "create" | "set")
    }

    fn shows_data(&self, result: &Value) -> bool {
        has_content(&result["node"])
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, rng: &mut Rng) -> Option<Step> {
        let client = self.clients.entry(rehearsal.thread).or_default().known();
        let path = format!("/r{}", rehearsal.thread);
        let send = |f, fields| Step::send(invocation(f, fields));
        Some(match rehearsal.done.len() {
            0 => Step::send(self.connect(rehearsal.thread)),
            1 => {
                let value = self.numbers.draw(rng);
                send("create", json!({ "path": path, "value": value, "mode": "ephemeral", "client": client }))
            }
            2 => send("get", json!({ "path": path, "watch": false, "client": client }))
                .shows("the node", |reply| has_content(&reply["node"])),
            3 => {
                let value = self.numbers.draw(rng);
                send("set", json!({ "path": path, "value": value, "version": 0, "client": client }))
            }
            4 => send("sync", json!({ "client": client })),
            5 => send("delete", json!({ "path": path, "version": null, "client": client })),
            _ => return None,
        })
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let paths = (0..NODES).flat_map(|number| [format!("/p{number}"), format!("/e{number}")]);
        let paths = paths.filter(|_| self.typed.is_empty()).chain(self.typed.iter().cloned());
        paths.map(|path| invocation("get", json!({ "path": path, "watch": false, "client": null }))).collect()
    }

    fn repeat(&mut self, thread: usize, mut invocation: Invocation) -> Invocation {
        if let Some(session) = invocation.value["client"]["id"].as_u64() {
            self.repeated.insert(session, thread);
            invocation.value["client"] = self.clients.get(&thread).map_or(Value::Null, Client::known);
        } else if let Some(former) = invocation.value["former"].as_u64() {
            let client = self.repeated.get(&former).and_then(|thread| self.clients.get(thread));
            invocation.value["former"] = client.and_then(|client| client.session).into();
        }
        invocation
    }

    fn adopt(&mut self, thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        let (client, typed) = (self.clients.entry(thread).or_default(), &mut invocation.value);
        if invocation.f == "connect" {
            typed["former"] = client.session.into();
            return Ok(());
        }
        if client.session.is_none() || client.is_over {
            return Err("this client has no session; `connect` first".to_owned());
        }
        let path = typed["path"].as_str().unwrap_or("/a");
        let name = path.strip_prefix('/').unwrap_or_default();
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric()) {
            return Err("a path is `/` and a name of letters and digits".to_owned());
        }
        if !typed["version"].is_null() && !typed["version"].is_u64() {
            return Err("a version is an integer".to_owned());
        }
        match typed["mode"].as_str() {
            Some("sequential") if path != SEQUENTIAL => {
                return Err("sequential nodes have the path /s".to_owned());
            }
            Some(_) if name.starts_with("s0") => {
                return Err("that name is reserved for sequential nodes".to_owned());
            }
            Some("persistent" | "ephemeral") => drop(self.typed.insert(path.to_owned())),
            Some("sequential") | None => {}
            Some(_) => return Err("the mode is persistent, ephemeral or sequential".to_owned()),
        }
        typed["client"] = client.known();
        Ok(())
    }

    fn has_state(&self, _thread: usize) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Process, Seed, Time};

    use super::*;

    /// Generates invocations for thread 0 until one has the name `f`, and returns it.
    fn next(znodes: &mut Znodes, f: &str) -> Invocation {
        let mut rng = Seed(5).rng();
        for _ in 0..1000 {
            let mut context = GeneratorContext {
                now: Time::ZERO,
                stalls: &rashomon_core::Stalls::NONE,
                free: &[0],
                threads: 1,
                rng: &mut rng,
            };
            match znodes.next(&mut context) {
                Next::Do(0, invocation) if invocation.f == f => return invocation,
                Next::Do(..) => {}
                other => panic!("{other:?}"),
            }
        }
        panic!("no {f}")
    }

    fn end(znodes: &mut Znodes, invocation: &Invocation, kind: Kind, value: Value, error: Option<&str>) {
        let mut op = Op::new(Process::Client(0), Kind::Invoke, &*invocation.f, invocation.value.clone());
        znodes.update(0, &op);
        (op.kind, op.value, op.error) = (kind, value, error.map(str::to_owned));
        znodes.update(0, &op);
    }

    #[test]
    fn a_client_carries_its_watches_until_they_are_triggered() {
        let mut znodes = Znodes::default();
        let connect = next(&mut znodes, "connect");
        assert_eq!(connect.value, json!({ "former": null }));
        let answer = json!({ "id": 5, "zxid": 5, "connection": 1, "events": [] });
        end(&mut znodes, &connect, Kind::Ok, answer, None);
        let get = invocation("get", json!({ "path": "/p1", "watch": true }));
        let answer =
            json!({ "zxid": 8, "connection": 2, "events": [], "node": { "version": 3, "modified": 7 } });
        end(&mut znodes, &get, Kind::Ok, answer, None);
        let known = next(&mut znodes, "sync").value["client"].clone();
        assert_eq!(known, json!({ "id": 5, "zxid": 8, "connection": 2, "watches": ["/p1"] }));
        let sync = next(&mut znodes, "sync");
        end(&mut znodes, &sync, Kind::Ok, json!({ "zxid": 9, "connection": 3, "events": ["/p1"] }), None);
        assert_eq!(next(&mut znodes, "get").value["client"]["watches"], json!([]));
        assert_eq!(znodes.clients[&0].versions["/p1"], 3);
    }

    #[test]
    fn a_repeated_operation_carries_what_the_client_knows_now() {
        let mut znodes = Znodes::default();
        let get = invocation("get", json!({ "path": "/p1", "client": { "id": 9, "watches": ["/p2"] } }));
        let connect = invocation("connect", json!({ "former": 9 }));
        assert_eq!(znodes.repeat(0, connect.clone()).value, json!({ "former": null }));
        assert_eq!(znodes.repeat(0, get.clone()).value, json!({ "path": "/p1", "client": null }));
        let answer = json!({ "id": 5, "zxid": 5, "connection": 1, "events": [] });
        end(&mut znodes, &connect, Kind::Ok, answer, None);
        let known = json!({ "id": 5, "zxid": 5, "connection": 1, "watches": [] });
        assert_eq!(znodes.repeat(0, get).value, json!({ "path": "/p1", "client": known }));
        // Another thread replaces the client.
        assert_eq!(znodes.repeat(1, connect).value, json!({ "former": 5 }));
        let last = znodes.final_reads().remove(0);
        assert_eq!(znodes.repeat(0, last.clone()), last);
    }

    #[test]
    fn a_session_that_has_ended_is_replaced() {
        for (kind, error) in [(Kind::Fail, "n1: the session has expired (14)"), (Kind::Info, "n1: timed out")]
        {
            let mut znodes = Znodes::default();
            let connect = next(&mut znodes, "connect");
            let answer = json!({ "id": 5, "zxid": 5, "connection": 1, "events": [] });
            end(&mut znodes, &connect, Kind::Ok, answer, None);
            let create = next(&mut znodes, "create");
            end(&mut znodes, &create, Kind::Fail, Value::Null, Some("n1: the node exists (21)"));
            let create = next(&mut znodes, "create");
            end(&mut znodes, &create, kind, Value::Null, Some(error));
            assert_eq!(next(&mut znodes, "connect").value, json!({ "former": 5 }));
            assert!(znodes.clients[&0].is_over);
        }
    }
}
