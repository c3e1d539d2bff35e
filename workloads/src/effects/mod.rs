//! Calls with side effects, through a load balancer or a service mesh, or as sagas. Each backend records the
//! calls that it applied in a *ledger*, which clients read.

mod balanced;
mod meshed;
mod sagas;

use std::time::Duration;

use rand::RngExt;
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, NodeId, Op, Rng, Value};
use serde_json::json;

use crate::Field;
use crate::rehearsal::{Rehearsal, Step, has_content};
use crate::workload::{Request, RequestExample, Workload, WorkloadInfo, expect_type, list};
use balanced::Balanced;
use meshed::Meshed;
use sagas::Sagas;

/// The page size of ledger reads. A read that returns fewer entries has reached the end of the ledger.
const PAGE: usize = 500;
/// Maximum number of concurrent operations in the closing phase, which must not overload the system.
const AT_ONCE: usize = 4;

const CALL: RequestExample<'_> = RequestExample {
    request: r#"{"type":"call","id":7,"idempotent":false,"steps":[["any",3]]}"#,
    reply: r#"{"type":"call_ok","id":7,"backend":"n3"}"#,
};
const LEDGER: RequestExample<'_> = RequestExample {
    request: r#"{"type":"ledger","from":0}"#,
    reply: r#"{"type":"ledger_ok","entries":[[7,0,"do",3]]}"#,
};

/// The workloads whose clients compare what a call has answered with what the backends have done.
#[derive(Debug)]
pub struct Effects {
    calls: Calls,
    cluster: Cluster,
    /// How many entries of each backend were read.
    cursors: Vec<u64>,
    is_closing: bool,
}

#[derive(Debug)]
enum Calls {
    Balanced(Balanced),
    Sagas(Sagas),
    Meshed(Meshed),
}

/// The state that all kinds of calls need, such as the nodes of each role.
#[derive(Debug)]
struct Cluster {
    /// See [`Workload::keep_routes`].
    keeps_routes: bool,
    balancers: Vec<NodeId>,
    callers: Vec<NodeId>,
    backends: Vec<NodeId>,
    last_id: u64,
}

impl Cluster {
    fn call(&mut self, idempotent: bool, steps: &Value) -> Invocation {
        self.last_id += 1;
        invocation("call", json!({"id": self.last_id, "idempotent": idempotent, "steps": steps}), None)
    }
}

fn invocation(f: &'static str, value: Value, node: Option<NodeId>) -> Invocation {
    Invocation { f: f.into(), key: None, value, node }
}

/// Marks an operation as sent after all faults were healed, so that the checker can require it to succeed.
fn closing(mut invocation: Invocation) -> Invocation {
    invocation.value["closing"] = true.into();
    invocation
}

fn ledger(from: u64, backend: Option<NodeId>) -> Invocation {
    invocation("ledger", json!({"from": from}), backend)
}

fn has_entries(page: &Value) -> bool {
    has_content(&page["entries"])
}

/// The position of a node, given by its name.
fn position(nodes: &[NodeId], name: Option<&str>) -> Option<usize> {
    let node: NodeId = name?.parse().ok()?;
    nodes.iter().position(|other| *other == node)
}

/// The length of the page that a read has returned, and the position after it.
fn page(read: &Op) -> Option<(usize, u64)> {
    let length = read.value["entries"].as_array()?.len();
    Some((length, read.value["from"].as_u64()?.saturating_add(length as u64)))
}

impl Effects {
    /// Calls through a load balancer.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "effects",
        summary: "send calls through load balancers, change their weights, and read the ledgers of the backends",
        notes: "Each backend keeps a *ledger* of the calls that it has executed, which shows whether a call \
                was lost or ran twice. The backend persists an entry `[id, step, \"do\", amount]`, and then \
                replies with its own name. `ledger` asks one backend for its entries from the position \
                `from` on. The reply must have all of them, or at least 500.\n\n\
                Clients never repeat a call with an unknown outcome, such as HTTP status 5xx. So the system \
                itself has caused any duplicate. After the faults and the `settle` time, every call must \
                succeed.\n\n\
                `configure` sets the weight of a backend at one balancer, which must keep the weight across \
                restarts. The weight 0 drains the backend. In the reply, `sharing` says how the balancer \
                follows the weights, and so how exact the shares must be: by `rotation`, at `random` (the \
                default), or in some `other` way, which promises only to drain.\n\n\
                A backend is named as its node is: `n1`, `n2` and so on. A ledger only grows, in the \
                order of execution. Its positions and the steps of a call count from 0. Only a call with \
                `\"idempotent\":true` may run more than once. [The checker](checkers.md#effects) has the \
                full specification.",
        ops: &["call", "configure", "ledger"],
        requests: &[
            CALL,
            RequestExample {
                request: r#"{"type":"configure","backend":"n3","weight":2}"#,
                reply: r#"{"type":"configure_ok","sharing":"rotation"}"#,
            },
            LEDGER,
        ],
        checkers: &["effects", "stats", "availability"],
        make: || Effects::of(Calls::Balanced(Balanced::default())),
        fields: &[
            Field::of_client("call.id"),
            Field::of_client("from"),
            Field::optional("steps", "1"),
            Field::optional("idempotent", "false"),
            Field::required("weight").within(0, 4),
        ],
        ..WorkloadInfo::DEFAULT
    };

    /// Calls that begin sagas.
    pub const SAGAS: WorkloadInfo = WorkloadInfo {
        name: "saga-effects",
        summary: "begin sagas, poll their outcomes, and read the ledgers of the services",
        notes: "This workload extends `effects` to sagas: calls with several steps, which must \
                all be applied or else be compensated. Each step names a node and an amount. The steps go \
                to the nodes with a ledger in turn. A service may refuse a positive amount, and records a \
                compensation as a ledger entry with `\"undo\"`.\n\n\
                The reply to `call` promises only that the saga will end. `outcome` returns its `state`: \
                `running`, `committed`, `compensated` or `unknown`. After the faults, all sagas must end. \
                New sagas without positive amounts must then commit, since no service may refuse them. In \
                `rashomon shell`, you type only the amount of each step.\n\n\
                Steps must be applied once and in order, and compensated in reverse order. The states \
                `committed` and `compensated` are final.",
        ops: &["call", "outcome", "ledger"],
        requests: &[
            RequestExample {
                request: r#"{"type":"call","id":7,"idempotent":false,"steps":[["n4",3],["n5",-2]]}"#,
                reply: r#"{"type":"call_ok","id":7}"#,
            },
            RequestExample {
                request: r#"{"type":"outcome","id":7}"#,
                reply: r#"{"type":"outcome_ok","state":"committed"}"#,
            },
            LEDGER,
        ],
        make: || Effects::of(Calls::Sagas(Sagas::default())),
        fields: &[
            Field::of_client("call.id"),
            Field::of_client("from"),
            Field::optional("steps", "2 2 2"),
            Field::of_client("idempotent"),
        ],
        ..Effects::INFO
    };

    /// Calls through a service mesh.
    pub const MESH: WorkloadInfo = WorkloadInfo {
        name: "mesh-effects",
        summary: "send calls through a service mesh, change its rules, and read the ledgers",
        notes: "This workload extends `effects`. The node that gets a `call` is its caller. Clients never \
                retry a call, so even a short refusal counts. `apply` replaces all rules, unless this \
                `revision` or a later one is stored. It lists the instances of two versions, the canary's \
                `percent` of the calls, and the denied callers. `rollout` returns the stored revision, and \
                the latest that every sidecar has; either may be 0 for none.\n\n\
                If the mesh does not pass a call on, the reply has `refused` instead of `backend`: \
                `denied` or `no-route`.",
        ops: &["call", "apply", "rollout", "ledger"],
        requests: &[
            CALL,
            RequestExample {
                request: r#"{"type":"apply","revision":2,"stable":["n4"],"canary":["n6"],"percent":10,"denied":["n2"]}"#,
                reply: r#"{"type":"apply_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"rollout"}"#,
                reply: r#"{"type":"rollout_ok","revision":2,"applied":1}"#,
            },
            LEDGER,
        ],
        make: || Effects::of(Calls::Meshed(Meshed::default())),
        fields: &[
            Field::of_client("call.id"),
            Field::of_client("from"),
            Field::optional("steps", "1"),
            Field::optional("idempotent", "false"),
            Field::of_client("revision"),
            Field::optional("stable", ""),
            Field::optional("canary", ""),
            Field::optional("percent", "").within(0, 100),
            Field::optional("denied", ""),
        ],
        ..Effects::INFO
    };

    fn of(calls: Calls) -> Box<dyn Workload> {
        let one = || NodeId::first(1);
        let cluster =
            Cluster { keeps_routes: false, balancers: one(), callers: one(), backends: one(), last_id: 0 };
        Box::new(Effects { calls, cluster, cursors: vec![0], is_closing: false })
    }
}

impl Generator<Invocation> for Effects {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let cluster = &mut self.cluster;
        let invocation = match &mut self.calls {
            Calls::Balanced(calls) if self.is_closing => return calls.next_closing(context),
            Calls::Sagas(calls) if self.is_closing => return calls.next_closing(cluster, context),
            Calls::Meshed(calls) if self.is_closing => return calls.next_closing(cluster, context),
            _ if context.rng.random_ratio(1, 6) => {
                let backend = context.rng.random_range(0..self.cursors.len());
                ledger(self.cursors[backend], Some(cluster.backends[backend]))
            }
            Calls::Balanced(calls) => calls.next(cluster, context),
            Calls::Sagas(calls) => calls.next(cluster, context),
            Calls::Meshed(calls) => calls.next(cluster, context),
        };
        Next::Do(context.thread(), invocation)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        if let Some((_, end)) = page(op)
            && let Some(backend) = position(&self.cluster.backends, op.node.as_deref())
        {
            self.cursors[backend] = self.cursors[backend].max(end);
        }
        match &mut self.calls {
            Calls::Balanced(calls) => calls.update(&self.cluster, op),
            Calls::Sagas(calls) => calls.update(thread, op),
            Calls::Meshed(calls) => calls.update(op),
        }
    }
}

impl Workload for Effects {
    fn keep_routes(&mut self) {
        self.cluster.keeps_routes = true;
    }

    fn request(&self, invocation: &Invocation) -> Request {
        let field = |name| (name, invocation.value[name].clone());
        match &*invocation.f {
            "call" => Request::new("call", ["id", "idempotent", "steps"].map(field)),
            "configure" => Request::new("configure", ["backend", "weight"].map(field)),
            "apply" => {
                Request::new("apply", ["revision", "stable", "canary", "percent", "denied"].map(field))
            }
            "rollout" => Request::new("rollout", []).read_only(),
            "outcome" => Request::new("outcome", [field("id")]).read_only(),
            _ => Request::new("ledger", [field("from")]).read_only(),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        expect_type(reply, &format!("{}_ok", invocation.f))?;
        let (asked, field) = (&invocation.value, |name: &str| reply.get(name).unwrap_or(&Value::Null));
        let one_of = |name: &str, words: &[&str]| {
            let word = field(name).as_str().filter(|word| words.contains(word));
            word.ok_or_else(|| format!("`{name}` is not one of {}", words.join(", ")))
        };
        Ok(match (&*invocation.f, &self.calls) {
            ("call", _) if !field("id").is_u64() => {
                return Err("`id` is not a non-negative integer".to_owned());
            }
            ("call", Calls::Sagas(_)) => json!({"id": field("id")}),
            ("call", Calls::Meshed(_)) if !field("refused").is_null() => {
                json!({"id": field("id"), "refused": one_of("refused", &["denied", "no-route"])?})
            }
            ("call", _) => {
                json!({"id": field("id"), "backend": field("backend").as_str().ok_or("`backend` is not a string")?})
            }
            ("configure", _) if field("sharing").is_null() => asked.clone(),
            ("configure", _) => {
                let sharing = one_of("sharing", &["rotation", "random", "other"])?;
                json!({"backend": asked["backend"], "weight": asked["weight"], "sharing": sharing})
            }
            ("apply", _) => asked.clone(),
            ("rollout", _) if field("revision").is_u64() && field("applied").is_u64() => {
                json!({"revision": field("revision"), "applied": field("applied")})
            }
            ("rollout", _) => return Err("`revision` or `applied` is not a non-negative integer".to_owned()),
            ("outcome", _) => {
                json!({"state": one_of("state", &["running", "committed", "compensated", "unknown"])?})
            }
            _ => {
                let entries = list(reply, "entries", r#"[id, step, "do" or "undo", amount]"#, |entry| {
                    matches!(entry.as_array().map(Vec::as_slice), Some([id, step, action, amount])
                        if id.is_u64() && step.is_u64() && (action == "do" || action == "undo") && amount.is_i64())
                })?;
                Value::from_iter([("from", asked["from"].clone()), ("entries", entries)])
            }
        })
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        invocation.f == "call"
    }

    fn set_nodes(&mut self, serving: &dyn Fn(&str) -> Vec<NodeId>) {
        let Cluster { balancers, callers, backends, .. } = &mut self.cluster;
        for (nodes, request) in [(balancers, "configure"), (callers, "call"), (backends, "ledger")] {
            if !serving(request).is_empty() {
                *nodes = serving(request);
            }
        }
        self.cursors = vec![0; self.cluster.backends.len()];
    }

    fn is_pinned(&self, invocation: &Invocation) -> bool {
        matches!(&*invocation.f, "ledger" | "configure")
            || matches!(self.calls, Calls::Balanced(_)) && invocation.value["closing"] == true
            // The rules of a mesh depend on the caller, which must be known even without a reply.
            || matches!(self.calls, Calls::Meshed(_)) && invocation.f == "call"
    }

    /// In a mesh, only the sidecar retries. A client that retried too would hide calls that fail while the
    /// rules change.
    fn may_retry(&self, invocation: &Invocation) -> bool {
        !(matches!(self.calls, Calls::Meshed(_)) && invocation.f == "call")
    }

    fn close(&mut self, timeout: Duration) -> bool {
        match &mut self.calls {
            Calls::Balanced(calls) => calls.close(&mut self.cluster, timeout),
            Calls::Sagas(calls) => calls.close(timeout),
            Calls::Meshed(calls) => calls.close(&self.cluster, timeout),
        }
        self.is_closing = true;
        true
    }

    fn shows_data(&self, result: &Value) -> bool {
        has_entries(result)
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        match rehearsal.done.len() {
            0 => Some(Step::of_load("call")),
            1 => Some(Step::of_load("ledger").shows("an entry", has_entries).may_lag()),
            _ => None,
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![ledger(0, None)]
    }

    fn after_final(&self, invocation: &Invocation, completion: &Op) -> Option<Invocation> {
        if completion.kind != Kind::Ok {
            return Some(invocation.clone());
        }
        page(completion).filter(|(length, _)| *length >= PAGE).map(|(_, end)| ledger(end, None))
    }

    /// Adapts a ledger read from another run, so that it starts no later than the first unread entry. This
    /// run may have fewer calls and so a shorter ledger, and the read must not skip entries.
    fn repeat(&mut self, _thread: usize, invocation: Invocation) -> Invocation {
        let backend = self.cluster.backends.iter().position(|backend| Some(*backend) == invocation.node);
        match backend.zip(invocation.value["from"].as_u64()) {
            Some((backend, from)) => ledger(from.min(self.cursors[backend]), invocation.node),
            None => invocation,
        }
    }

    fn adopt(&mut self, _thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        let (cluster, typed) = (&mut self.cluster, &invocation.value);
        let steps = typed["steps"].as_array().into_iter().flatten().filter_map(Value::as_array).flatten();
        let amounts = steps.map(|amount| amount.as_i64().filter(|amount| (-1000..=1000).contains(amount)));
        let amounts =
            amounts.collect::<Option<Vec<i64>>>().ok_or("type only the amounts of the steps, up to 1000")?;
        invocation.value = match (&*invocation.f, &mut self.calls, &amounts[..]) {
            ("call", Calls::Balanced(_) | Calls::Meshed(_), [amount @ (1..)]) => {
                cluster.call(typed["idempotent"] == true, &json!([["any", amount]])).value
            }
            ("call", Calls::Balanced(_) | Calls::Meshed(_), _) => {
                return Err("a call has one positive amount".to_owned());
            }
            ("call", Calls::Sagas(_), _) if (2..=cluster.backends.len() + 1).contains(&amounts.len()) => {
                let mut next = amounts.iter().copied();
                cluster.saga(amounts.len(), || next.next().unwrap_or_default()).value
            }
            ("call", ..) => return Err(format!("a saga has 2 to {} amounts", cluster.backends.len() + 1)),
            ("configure", Calls::Balanced(calls), _) => {
                position(&cluster.backends, typed["backend"].as_str())
                    .ok_or("that is no backend; see `status`")?;
                calls.track_all_weights(cluster);
                return Ok(());
            }
            ("apply", Calls::Meshed(calls), _) => calls.adopt(cluster, typed)?.value,
            ("ledger", ..) => ledger(0, None).value,
            _ => return Ok(()),
        };
        Ok(())
    }
}
