//! The requests of the workload `cluster`, and their replies.

use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{NodeId, Ticket};
use rashomon_kit::worker::{Inspected, Instance, Kind, Resources, State, Worker};
use serde::{Deserialize, Serialize};

use super::protocol::{Chapter, Cx};

pub(crate) const TENANTS: usize = 2;
const MAX_APPS: u32 = 16;
const MAX_REPLICAS: u32 = 256;
/// The number of ticks for which a request may wait for the store.
const REQUEST_TIMEOUT: u32 = 10;

/// The desired state of an app.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Spec {
    pub(crate) app: u32,
    /// Orders the specs of an app, so that a late or repeated request changes nothing.
    pub(crate) generation: u64,
    pub(crate) tenant: usize,
    pub(crate) kind: Kind,
    pub(crate) replicas: u32,
    pub(crate) cpu: u32,
    pub(crate) mem: u32,
    pub(crate) priority: u32,
    pub(crate) version: u64,
}

impl Spec {
    /// What one replica needs.
    pub(crate) fn resources(&self) -> Resources {
        Resources { cpu: self.cpu, mem: self.mem }
    }

    pub(crate) fn instance(&self, id: u64, ordinal: u32) -> Instance {
        let Spec { app, tenant, kind, version, .. } = *self;
        Instance { id, app, tenant, kind, ordinal, version, resources: self.resources(), scheduler: 0 }
    }

    /// Whether this spec is newer than the stored one. Returns an error if it changes the app's tenant, kind
    /// or resources.
    pub(crate) fn replaces(&self, stored: Option<&Spec>) -> Result<bool, RpcError> {
        let fixed = |spec: &Spec| (spec.tenant, spec.kind, spec.resources());
        if stored.is_some_and(|stored| fixed(stored) != fixed(self)) {
            return Err(RpcError::new(
                ErrorCode::Abort,
                "the tenant, kind and resources of an app cannot change",
            ));
        }
        Ok(stored.is_none_or(|stored| stored.generation < self.generation))
    }

    pub(crate) fn describe(&self) -> String {
        let Spec { app, kind, replicas, version, .. } = self;
        format!("app {app}: {kind} v{version}, {replicas} × {}", self.resources())
    }
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(crate) enum Request {
    Apply(Spec),
    List { tenant: usize },
    Inspect { from: usize },
}

impl Request {
    /// Validates a request to the behaviour plane, and returns its tenant. `capacity` is that of one worker.
    pub(crate) fn validate(&self, capacity: Resources) -> Result<usize, RpcError> {
        let reason = match *self {
            Request::Inspect { .. } => return Err(RpcError::wrong_role()),
            Request::Apply(spec) if spec.app >= MAX_APPS => format!("`app` must be below {MAX_APPS}"),
            Request::Apply(spec) if spec.replicas > MAX_REPLICAS => {
                format!("an app has at most {MAX_REPLICAS} replicas")
            }
            Request::Apply(Spec { kind: Kind::Master, .. }) => {
                "`kind` must be service, stateful or task".to_owned()
            }
            Request::Apply(spec) if spec.cpu == 0 || spec.mem == 0 => {
                "`cpu` and `mem` must be at least 1".to_owned()
            }
            Request::Apply(spec) if !spec.resources().fits(capacity) => {
                format!("a replica with {} fits nowhere: a worker has {capacity}", spec.resources())
            }
            Request::Apply(Spec { tenant, .. }) | Request::List { tenant } if tenant < TENANTS => {
                return Ok(tenant);
            }
            Request::Apply(_) | Request::List { .. } => format!("`tenant` must be below {TENANTS}"),
        };
        Err(RpcError::new(ErrorCode::MalformedRequest, reason))
    }
}

/// An instance in the reply to `list`.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Listed {
    pub(crate) id: u64,
    pub(crate) app: u32,
    pub(crate) ordinal: u32,
    pub(crate) node: Option<NodeId>,
    pub(crate) state: State,
}

#[derive(Clone, Debug, Serialize)]
#[serde(tag = "type")]
pub(crate) enum Reply {
    #[serde(rename = "apply_ok")]
    Apply,
    /// `share` is the percentage of the cluster that the tenant is promised. `preempts` says whether
    /// replicas are stopped to make room for others.
    #[serde(rename = "list_ok")]
    List { instances: Vec<Listed>, share: Option<u64>, preempts: bool },
    #[serde(rename = "inspect_ok")]
    Inspect { capacity: Resources, runs: Vec<Inspected> },
}

/// Answers a request to a worker.
pub(crate) fn inspect<C: Chapter>(worker: &Worker, ticket: Ticket, request: Request, cx: &mut Cx<'_, C>) {
    let Request::Inspect { from } = request else { return cx.refuse(ticket, RpcError::wrong_role()) };
    cx.reply(ticket, Reply::Inspect { capacity: worker.capacity, runs: worker.inspect(from) });
}

/// A request that waits for the store.
#[derive(Debug)]
pub(crate) struct Waiting {
    ticket: Ticket,
    pub(crate) request: Request,
    /// Identifies the read of the store's revision that a `list` needs.
    pub(crate) nonce: u64,
    /// The result of that read.
    pub(crate) revision: Option<u64>,
    ticks: u32,
}

/// The requests that wait at a node. Each is answered, if only with a timeout.
#[derive(Debug, Default)]
pub(crate) struct Requests(Vec<Waiting>);

impl Requests {
    pub(crate) fn add(&mut self, ticket: Ticket, request: Request, nonce: u64) {
        self.0.push(Waiting { ticket, request, nonce, revision: None, ticks: 0 });
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Waiting> {
        self.0.iter()
    }

    pub(crate) fn on_revision(&mut self, nonce: u64, revision: u64) {
        if let Some(waiting) = self.0.iter_mut().find(|waiting| waiting.nonce == nonce) {
            waiting.revision.get_or_insert(revision);
        }
    }

    /// Answers the waiting requests for which a copy of the store at `revision` is recent enough. `stored`
    /// looks up an app in that copy, and `list` lists a tenant's instances.
    pub(crate) fn answer<C: Chapter>(
        &mut self,
        revision: u64,
        stored: impl Fn(u32) -> Option<Spec>,
        list: impl Fn(usize) -> Reply,
        cx: &mut Cx<'_, C>,
    ) {
        self.0.retain(|waiting| {
            match waiting.request {
                Request::Apply(spec) => match spec.replaces(stored(spec.app).as_ref()) {
                    Ok(true) => return true,
                    Ok(false) => cx.reply(waiting.ticket, Reply::Apply),
                    Err(error) => cx.refuse(waiting.ticket, error),
                },
                Request::List { tenant } if waiting.revision.is_some_and(|needed| needed <= revision) => {
                    cx.reply(waiting.ticket, list(tenant));
                }
                Request::List { .. } | Request::Inspect { .. } => return true,
            }
            false
        });
    }

    pub(crate) fn tick<C: Chapter>(&mut self, cx: &mut Cx<'_, C>) {
        self.0.retain_mut(|waiting| {
            waiting.ticks += 1;
            if waiting.ticks == REQUEST_TIMEOUT {
                cx.refuse(
                    waiting.ticket,
                    RpcError::new(ErrorCode::Timeout, "the store did not answer in time"),
                );
            }
            waiting.ticks < REQUEST_TIMEOUT
        });
    }
}
