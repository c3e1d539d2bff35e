//! Apps that a cluster scheduler must run, with reads of its control plane and of each worker.

mod closing;
mod replies;
mod round;
mod typed;

use std::collections::BTreeSet;
use std::time::Duration;

use rand::RngExt;
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, NodeId, Op, Rng, Time, Value};
use serde_json::json;

use crate::rehearsal::{Rehearsal, Step, has_content};
use crate::{Request, RequestExample, Workload, WorkloadInfo};
use closing::Closing;

const TENANTS: u64 = 2;

/// The desired state of an app, whose number is its position in [`APPS`].
#[derive(Clone, Copy, Debug)]
struct App {
    tenant: u64,
    kind: &'static str,
    /// The CPUs and gigabytes of a replica.
    size: [u64; 2],
    priority: u64,
    /// Maximum number of replicas that clients request before the closing phase.
    most: u64,
    replicas: u64,
    version: u64,
}

const fn app(tenant: u64, kind: &'static str, size: [u64; 2], priority: u64, most: u64) -> App {
    App { tenant, kind, size, priority, most, replicas: 0, version: 1 }
}

/// The apps of the workload, which together need about 12 CPUs. The last five are used only in the closing
/// phase, after all faults are healed.
const APPS: [App; 10] = [
    app(0, "stateful", [1, 2], 2, 3),
    app(1, "service", [1, 3], 1, 4),
    app(0, "task", [2, 1], 0, 2),
    app(1, "task", [1, 1], 0, 4),
    app(0, "service", [1, 1], 1, 5),
    app(1, "service", [1, 1], 0, 0),
    app(0, "service", [2, 1], 1, 0),
    app(0, "task", [1, 1], 1, 0),
    app(1, "task", [1, 1], 1, 0),
    app(0, "task", [1, 1], 0, 0),
];
const FILLER: usize = 5;
const LARGE: usize = 6;
const URGENT_TASKS: usize = 7;
const WAITING_TASKS: usize = 9;

/// The apps of `busy-cluster` with their replicas: a service, and the tasks of each tenant.
const BUSY_DEMAND: &[(usize, u64)] = &[(4, 4), (2, 18), (MEMORY_TASKS, 6)];
/// In `busy-cluster`, the tasks of this app need much memory, while those of the other tenant need much CPU.
const MEMORY_TASKS: usize = 3;

/// What an operation changes or reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    App(usize),
    Tenant(u64),
    /// A worker, by its position.
    Worker(usize),
}

/// Schedules the operations on one subject, such as a worker. Only one is in progress at a time, so a dead
/// node blocks only one client.
#[derive(Debug)]
struct Turn {
    subject: Subject,
    due: Time,
    thread: Option<usize>,
}

/// The clients' shared view of the cluster: the apps that they have requested, and what replies have shown.
#[derive(Debug)]
struct Knowledge {
    apps: [App; APPS.len()],
    generation: u64,
    /// Each worker, with the run number from which the next `inspect` reads: the first run that is new, or
    /// that is a task whose end was not seen yet.
    workers: Vec<(NodeId, u64)>,
}

impl Knowledge {
    fn reads(&self) -> impl Iterator<Item = Subject> + use<> {
        (0..TENANTS).map(Subject::Tenant).chain((0..self.workers.len()).map(Subject::Worker))
    }

    fn invocation(&self, subject: Subject) -> Invocation {
        let (f, value, node) = match subject {
            Subject::App(app) => {
                let App { tenant, kind, size: [cpu, mem], priority, replicas, version, .. } = self.apps[app];
                let value = json!({
                    "app": app, "generation": self.generation, "tenant": tenant, "kind": kind, "replicas": replicas,
                    "cpu": cpu, "mem": mem, "priority": priority, "version": version,
                });
                ("apply", value, None)
            }
            Subject::Tenant(tenant) => ("list", json!({"tenant": tenant}), None),
            Subject::Worker(worker) => {
                ("inspect", json!({"from": self.workers[worker].1}), Some(self.workers[worker].0))
            }
        };
        Invocation { f: f.into(), key: None, value, node }
    }

    fn learn(&mut self, subject: Subject, op: &Op) {
        if let Subject::Worker(worker) = subject {
            let (runs, from) = (rows(&op.value, "runs"), &mut self.workers[worker].1);
            let number = |run: &Value| run["run"].as_u64();
            let next = runs.clone().filter_map(number).map(|number| number + 1).fold(*from, u64::max);
            let open = runs.filter(|run| run["kind"] == "task" && run["state"] == "running");
            *from = open.filter_map(number).fold(next, u64::min);
        }
    }
}

fn rows<'v>(reply: &'v Value, field: &str) -> impl Iterator<Item = &'v Value> + Clone + use<'v> {
    reply[field].as_array().into_iter().flatten()
}

fn has_instances(list: &Value) -> bool {
    has_content(&list["instances"])
}

/// Scales and updates apps, lists their instances, and inspects the workers.
#[derive(Debug)]
pub struct Cluster {
    knowledge: Knowledge,
    /// The apps with their constant numbers of replicas. If there are none, the apps change at random.
    demand: &'static [(usize, u64)],
    turns: Vec<Turn>,
    closing: Option<Closing>,
    /// The apps that a user has applied in `rashomon shell`.
    typed: BTreeSet<usize>,
}

impl Cluster {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "cluster",
        summary: "scale and update apps, list their instances, and ask each worker what it runs",
        notes: "This workload tests a cluster manager such as Kubernetes. It compares what the manager \
                reports with what its workers really run. [The checker](checkers.md#cluster) has the full \
                specification.\n\n\
                `apply` sets the desired state of an app, unless the app already has a higher `generation`. \
                An app of the kind `service` or `stateful` keeps its `replicas` running. An app of the kind \
                `task` keeps that many short tasks going. A new `version` replaces the replicas.\n\n\
                `list` returns the current instances of a tenant, and may leave out those that have ended. \
                The optional `share` is the percentage of the cluster that the tenant is promised. A tenant \
                within its share preempts the replicas of a tenant that exceeds its own share. Without \
                shares, a higher `priority` preempts a lower one. A system that does not preempt returns \
                `\"preempts\":false`.\n\n\
                `inspect` asks one worker directly, even during a partition. The worker numbers each start \
                of an instance as a `run`, from 0. It returns the runs from the number `from` on, and all \
                that are still running. Its `capacity` must be at least 2 CPUs and 3 GB.\n\n\
                Regardless of `--rate`, an app changes about once a second, and a worker is inspected about \
                ten times a second.\n\n\
                The `node` of an instance is the name of its worker, such as `n6`, or `null` if it has \
                none yet.",
        ops: &["apply", "list", "inspect"],
        requests: &[
            RequestExample {
                request: r#"{"type":"apply","app":0,"generation":7,"tenant":0,"kind":"stateful","replicas":2,"cpu":1,"mem":2,"priority":2,"version":3}"#,
                reply: r#"{"type":"apply_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"list","tenant":0}"#,
                reply: r#"{"type":"list_ok","share":50,"preempts":true,"instances":[{"id":12,"app":0,"ordinal":1,"node":"n6","state":"running"}]}"#,
            },
            RequestExample {
                request: r#"{"type":"inspect","from":4}"#,
                reply: r#"{"type":"inspect_ok","capacity":{"cpu":4,"mem":8},"runs":[{"run":3,"id":12,"app":0,"kind":"stateful","ordinal":1,"cpu":1,"mem":2,"version":3,"state":"running"}]}"#,
            },
        ],
        fields: typed::FIELDS,
        checkers: &["cluster", "stats", "availability"],
        make: || Box::new(Cluster::new(&[NodeId(1)], &[])),
        implies: &["busy-cluster"],
        ..WorkloadInfo::DEFAULT
    };

    /// A constant demand that exceeds the cluster.
    pub const BUSY: WorkloadInfo = WorkloadInfo {
        name: "busy-cluster",
        summary: "keep a service running, while two tenants want more tasks than fit",
        notes: "The demand is constant, so that placement and fairness can be measured. Tenant 0 wants a \
                service with 4 replicas of 1 CPU and 1 GB, and 18 tasks of 2 CPUs and 1 GB with a lower \
                priority. Tenant 1 wants 6 tasks of 1 CPU and 3 GB. The rest is as in `cluster`.",
        make: || Box::new(Cluster::new(&[NodeId(1)], BUSY_DEMAND)),
        implies: &[],
        ..Cluster::INFO
    };

    fn new(workers: &[NodeId], demand: &'static [(usize, u64)]) -> Cluster {
        let mut knowledge =
            Knowledge { apps: APPS, generation: 0, workers: workers.iter().map(|node| (*node, 0)).collect() };
        if !demand.is_empty() {
            knowledge.apps[MEMORY_TASKS].size = [1, 3];
        }
        let apps: Vec<usize> = match demand {
            [] => (0..APPS.len()).filter(|app| APPS[*app].most > 0).collect(),
            _ => demand.iter().map(|(app, _)| *app).collect(),
        };
        let subjects = apps.into_iter().map(Subject::App).chain(knowledge.reads());
        let turns = subjects.map(|subject| Turn { subject, due: Time::ZERO, thread: None }).collect();
        Cluster { knowledge, demand, turns, closing: None, typed: BTreeSet::new() }
    }
}

impl Generator<Invocation> for Cluster {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        if let Some(closing) = &mut self.closing {
            return closing.next(&self.knowledge, context);
        }
        let idle = self.turns.iter_mut().filter(|turn| turn.thread.is_none());
        let Some(turn) = idle.min_by_key(|turn| turn.due) else { return Next::Wait(None) };
        if turn.due > context.now {
            return Next::Wait(Some(turn.due));
        }
        let pause = match turn.subject {
            // The request is repeated, since it may have failed.
            Subject::App(app)
                if let Some((_, replicas)) = self.demand.iter().find(|(other, _)| *other == app) =>
            {
                self.knowledge.generation += 1;
                self.knowledge.apps[app].replicas = *replicas;
                500..1000
            }
            Subject::App(app) => {
                self.knowledge.generation += 1;
                let app = &mut self.knowledge.apps[app];
                app.replicas =
                    if context.rng.random_ratio(1, 10) { 0 } else { context.rng.random_range(1..=app.most) };
                app.version += u64::from(context.rng.random_ratio(1, 3));
                300..2500
            }
            Subject::Tenant(_) => 100..400,
            Subject::Worker(_) => 50..150,
        };
        let thread = context.thread();
        (turn.thread, turn.due) =
            (Some(thread), context.now + Duration::from_millis(context.rng.random_range(pause)));
        Next::Do(thread, self.knowledge.invocation(turn.subject))
    }

    fn update(&mut self, thread: usize, op: &Op) {
        if op.kind == Kind::Invoke {
            return;
        }
        if let Some(closing) = &mut self.closing {
            closing.update(&mut self.knowledge, op);
        } else if let Some(turn) = self.turns.iter_mut().find(|turn| turn.thread == Some(thread)) {
            turn.thread = None;
            self.knowledge.learn(turn.subject, op);
        }
    }
}

impl Workload for Cluster {
    fn request(&self, invocation: &Invocation) -> Request {
        let mut body = invocation.value.as_object().cloned().unwrap_or_default();
        body.remove("closing");
        body.insert("type".to_owned(), invocation.f.clone().into());
        Request { body, read_only: invocation.f != "apply" }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        replies::parse(invocation, reply)
    }

    fn set_nodes(&mut self, serving: &dyn Fn(&str) -> Vec<NodeId>) {
        *self = Cluster::new(&serving("inspect"), self.demand);
    }

    fn is_pinned(&self, invocation: &Invocation) -> bool {
        invocation.f == "inspect"
    }

    fn close(&mut self, timeout: Duration) -> bool {
        self.closing = Some(if self.typed.is_empty() {
            Closing::new(timeout, &mut self.knowledge)
        } else {
            Closing::of_typed(timeout, &mut self.knowledge, &self.typed)
        });
        true
    }

    fn shows_data(&self, result: &Value) -> bool {
        has_instances(result)
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        match rehearsal.done.len() {
            0 => Some(Step::of_load("apply")),
            1 => Some(Step::of_load("list").shows("an instance", has_instances).may_lag()),
            2 => Some(Step::of_load("inspect")),
            _ => None,
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        (0..TENANTS).map(|tenant| self.knowledge.invocation(Subject::Tenant(tenant))).collect()
    }

    fn adopt(&mut self, thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        self.adopt_typed(thread, invocation)
    }
}
