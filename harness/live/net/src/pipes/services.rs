//! The services that programs can use as building blocks: three key-value stores and a source of timestamps.
//!
//! | service | what it promises |
//! |---|---|
//! | `lin-kv` | every request sees the latest state |
//! | `seq-kv` | a request that changes nothing may see an earlier state, but no client ever goes back |
//! | `lww-kv` | two replicas that exchange their writes now and then; of two writes of a key, the later one
//! wins |
//! | `lin-tso` | `{"type":"ts"}` returns 0, 1, 2, ... |

use std::collections::{BTreeMap, BTreeSet};

use rand::RngExt;
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rashomon_core::{Rng, Seed, Value};

/// How many states before the latest a client of `seq-kv` may see.
const WINDOW: u64 = 32;

/// All services of a run.
#[derive(Debug)]
pub(super) struct Services {
    rng: Rng,
    linearizable: Store,
    sequential: Store,
    /// The last state of `seq-kv` that each client saw.
    seen: BTreeMap<String, u64>,
    replicated: Replicas,
    next_timestamp: u64,
}

/// A request to a key-value store. As in Maelstrom, a missing field is `null`: programs in Go may leave out a
/// 0.
#[derive(Debug)]
enum ServiceRequest {
    Read { key: Value },
    Write { key: Value, value: Value },
    Cas { key: Value, from: Value, to: Value, create_if_not_exists: bool },
}

impl ServiceRequest {
    fn parse(mut body: Body) -> Option<ServiceRequest> {
        let mut field = |name: &str| body.remove(name).unwrap_or_default();
        let key = field("key");
        match field("type").as_str()? {
            "read" => Some(ServiceRequest::Read { key }),
            "write" => Some(ServiceRequest::Write { key, value: field("value") }),
            "cas" => {
                let create_if_not_exists =
                    !matches!(field("create_if_not_exists"), Value::Null | Value::Bool(false));
                Some(ServiceRequest::Cas { key, from: field("from"), to: field("to"), create_if_not_exists })
            }
            _ => None,
        }
    }

    fn key(&self) -> String {
        match self {
            ServiceRequest::Read { key }
            | ServiceRequest::Write { key, .. }
            | ServiceRequest::Cas { key, .. } => key.to_string(),
        }
    }

    /// Applies the request to a key's current value. Returns the value that it writes, if any, and the reply.
    fn apply(&self, current: Option<&Value>) -> Result<(Option<Value>, Body), RpcError> {
        let missing = || RpcError::new(ErrorCode::KeyDoesNotExist, "key does not exist");
        match self {
            ServiceRequest::Read { .. } => {
                let value = current.ok_or_else(missing)?.clone();
                Ok((None, reply("read_ok", [("value", value)])))
            }
            ServiceRequest::Write { value, .. } => Ok((Some(value.clone()), reply("write_ok", []))),
            ServiceRequest::Cas { from, to, create_if_not_exists, .. } => match current {
                Some(value) if value == from => Ok((Some(to.clone()), reply("cas_ok", []))),
                Some(value) => {
                    let text = format!("the value is {value}, not {from}");
                    Err(RpcError::new(ErrorCode::PreconditionFailed, text))
                }
                None if *create_if_not_exists => Ok((Some(to.clone()), reply("cas_ok", []))),
                None => Err(missing()),
            },
        }
    }
}

fn reply<const N: usize>(kind: &str, fields: [(&str, Value); N]) -> Body {
    let mut body = Body::new();
    body.insert("type".to_owned(), kind.into());
    body.extend(fields.into_iter().map(|(name, value)| (name.to_owned(), value)));
    body
}

impl Services {
    pub(super) const NAMES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

    pub(super) fn new(seed: Seed) -> Services {
        Services {
            rng: seed.rng(),
            linearizable: Store::default(),
            sequential: Store::default(),
            seen: BTreeMap::new(),
            replicated: Replicas::default(),
            next_timestamp: 0,
        }
    }

    /// The reply of the service to a request of `client`. As in Maelstrom, an unknown type gets none.
    pub(super) fn answer(&mut self, service: &str, client: &str, request: Body) -> Option<Body> {
        if service == "lin-tso" {
            request.get("type").filter(|kind| *kind == "ts")?;
            self.next_timestamp += 1;
            return Some(reply("ts_ok", [("ts", (self.next_timestamp - 1).into())]));
        }
        let request = ServiceRequest::parse(request)?;
        let answer = match service {
            "lin-kv" => self.linearizable.answer(&request),
            "seq-kv" => self.answer_sequentially(client, &request),
            _ => self.replicated.answer(&request, &mut self.rng),
        };
        Some(answer.unwrap_or_else(|error| error.to_body()))
    }

    /// Answers a request to `seq-kv` from a random recent state that is not older than the last state this
    /// client saw. A request that would change that state is applied to the latest state instead. So a write
    /// of the value that the old state has succeeds, and has no effect.
    fn answer_sequentially(&mut self, client: &str, request: &ServiceRequest) -> Result<Body, RpcError> {
        let store = &mut self.sequential;
        let seen = self.seen.entry(client.to_owned()).or_default();
        let oldest = store.latest.saturating_sub(WINDOW).max(*seen);
        let state = self.rng.random_range(oldest..=store.latest);
        let old = store.at(&request.key(), state);
        match request.apply(old) {
            Ok((Some(new), _)) if Some(&new) != old => {
                let answer = store.answer(request);
                *seen = store.latest;
                answer
            }
            unchanged => {
                *seen = state;
                unchanged.map(|(_, reply)| reply)
            }
        }
    }
}

/// A key-value store that remembers its last states. Each change makes a new state.
#[derive(Debug, Default)]
struct Store {
    /// The number of the latest state.
    latest: u64,
    /// The values of each key, each with the number of the state that introduced it.
    values: BTreeMap<String, Vec<(u64, Value)>>,
}

impl Store {
    /// The value that a key had in a state.
    fn at(&self, key: &str, state: u64) -> Option<&Value> {
        let values = self.values.get(key)?;
        values.iter().rev().find(|(since, _)| *since <= state).map(|(_, value)| value)
    }

    /// Answers a request from the latest state.
    fn answer(&mut self, request: &ServiceRequest) -> Result<Body, RpcError> {
        let key = request.key();
        let (change, reply) = request.apply(self.at(&key, self.latest))?;
        if let Some(value) = change {
            self.latest += 1;
            let oldest = self.latest.saturating_sub(WINDOW);
            let values = self.values.entry(key).or_default();
            values.push((self.latest, value));
            // Keep the last value written before the window: it is still current when the window starts.
            let current = values.iter().rposition(|(since, _)| *since <= oldest).unwrap_or(0);
            values.drain(..current);
        }
        Ok(reply)
    }
}

/// Two replicas of a key-value store. Each write has a Lamport timestamp, and the latest one wins.
#[derive(Debug, Default)]
struct Replicas {
    replicas: [Replica; 2],
    /// The keys in which the replicas may differ.
    changed: BTreeSet<String>,
}

#[derive(Debug, Default)]
struct Replica {
    clock: u64,
    values: BTreeMap<String, (u64, Value)>,
}

impl Replicas {
    /// Answers from one of the replicas. With probability 0.5, the replicas first exchange their writes.
    fn answer(&mut self, request: &ServiceRequest, rng: &mut Rng) -> Result<Body, RpcError> {
        if rng.random_bool(0.5) {
            self.exchange();
        }
        let key = request.key();
        let replica = &mut self.replicas[rng.random_range(0..2_usize)];
        let (change, reply) = request.apply(replica.values.get(&key).map(|(_, value)| value))?;
        if let Some(value) = change {
            replica.clock += 1;
            replica.values.insert(key.clone(), (replica.clock, value));
            self.changed.insert(key);
        }
        Ok(reply)
    }

    fn exchange(&mut self) {
        let [first, second] = &mut self.replicas;
        for key in std::mem::take(&mut self.changed) {
            let timestamp = |replica: &Replica| replica.values.get(&key).map(|(at, _)| *at);
            let (from, to) = if timestamp(first) >= timestamp(second) {
                (&*first, &mut *second)
            } else {
                (&*second, &mut *first)
            };
            if let Some(entry) = from.values.get(&key) {
                to.values.insert(key, entry.clone());
            }
        }
        first.clock = first.clock.max(second.clock);
        second.clock = first.clock;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn ask(services: &mut Services, service: &str, client: &str, request: Value) -> Value {
        let Value::Object(request) = request else { panic!("a request is an object") };
        services.answer(service, client, request).map_or(Value::Null, Value::Object)
    }

    fn write(services: &mut Services, service: &str, value: u64) {
        let request = json!({"type": "write", "key": "x", "value": value});
        assert_eq!(ask(services, service, "n1", request), json!({"type": "write_ok"}));
    }

    fn read(services: &mut Services, service: &str, client: &str) -> Option<u64> {
        ask(services, service, client, json!({"type": "read", "key": "x"}))["value"].as_u64()
    }

    #[test]
    fn a_key_value_store_reads_writes_and_compares() {
        let mut services = Services::new(Seed(1));
        let mut ask = |request| ask(&mut services, "lin-kv", "n1", request);
        let code = |reply: Value| reply["code"].as_u64();
        assert_eq!(code(ask(json!({"type": "read", "key": [1, "a"]}))), Some(20));
        let cas = |from: u64, to: u64, create: bool| json!({"type": "cas", "key": [1, "a"], "from": from, "to": to, "create_if_not_exists": create});
        assert_eq!(code(ask(cas(0, 5, false))), Some(20));
        assert_eq!(ask(cas(0, 5, true)), json!({"type": "cas_ok"}));
        assert_eq!(code(ask(cas(4, 6, true))), Some(22));
        assert_eq!(ask(json!({"type": "read", "key": [1, "a"]})), json!({"type": "read_ok", "value": 5}));
        assert_eq!(ask(json!({"type": "write", "key": 1})), json!({"type": "write_ok"}));
        assert_eq!(ask(json!({"type": "read", "key": 1})), json!({"type": "read_ok", "value": null}));
        let without_from = json!({"type": "cas", "key": 2, "to": 1, "create_if_not_exists": true});
        assert_eq!(ask(without_from.clone()), json!({"type": "cas_ok"}));
        assert_eq!(code(ask(without_from)), Some(22));
        assert_eq!(ask(json!({"type": "grow"})), Value::Null);
    }

    #[test]
    fn a_client_of_the_sequential_store_sees_old_states_but_never_goes_back() {
        let mut services = Services::new(Seed(1));
        let mut old = 0;
        for value in 1..=300 {
            write(&mut services, "seq-kv", value);
            assert_eq!(read(&mut services, "seq-kv", "n1"), Some(value), "a client sees its own writes");
            let first = read(&mut services, "seq-kv", "n2");
            let second = read(&mut services, "seq-kv", "n2");
            assert!(first <= second, "{first:?} before {second:?}");
            assert!(second.is_none_or(|seen| seen + WINDOW >= value));
            old += u64::from(second < Some(value));
        }
        assert!(old > 30, "{old}");
        let latest = (0..100).any(|_| read(&mut services, "seq-kv", "n3") == Some(300));
        assert!(latest, "the last write becomes visible");
        assert!(services.sequential.values["\"x\""].len() <= WINDOW as usize + 1);
    }

    #[test]
    fn only_a_write_of_a_new_value_lets_a_client_of_the_sequential_store_catch_up() {
        let stale_reads = |barrier: fn(u64) -> Value| {
            let mut services = Services::new(Seed(1));
            ask(&mut services, "seq-kv", "n2", json!({"type": "write", "key": "y", "value": 0}));
            let is_stale = |value: &u64| {
                write(&mut services, "seq-kv", *value);
                assert_ne!(ask(&mut services, "seq-kv", "n2", barrier(*value))["type"], "error");
                read(&mut services, "seq-kv", "n2") != Some(*value)
            };
            (1..100).filter(is_stale).count()
        };
        assert!(stale_reads(|_| json!({"type": "cas", "key": "y", "from": 0, "to": 0})) > 0);
        assert!(stale_reads(|_| json!({"type": "write", "key": "y", "value": 0})) > 0);
        assert_eq!(stale_reads(|new| json!({"type": "write", "key": "y", "value": new})), 0);
    }

    #[test]
    fn the_replicas_differ_at_times_and_the_last_write_wins() {
        let mut services = Services::new(Seed(1));
        let mut old = 0;
        for value in 1..=300 {
            write(&mut services, "lww-kv", value);
            old += u64::from(read(&mut services, "lww-kv", "n1") != Some(value));
        }
        assert!(old > 30, "{old}");
        services.replicated.exchange();
        let last = read(&mut services, "lww-kv", "n1");
        assert!((0..20).all(|_| read(&mut services, "lww-kv", "n1") == last));
    }

    #[test]
    fn timestamps_count_from_zero() {
        let mut services = Services::new(Seed(1));
        for expected in 0..3 {
            let reply = ask(&mut services, "lin-tso", "n1", json!({"type": "ts"}));
            assert_eq!(reply, json!({"type": "ts_ok", "ts": expected}));
        }
    }
}
