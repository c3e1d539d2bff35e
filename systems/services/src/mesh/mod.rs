//! A service mesh: proxies route the calls between microservices, by rules that change while calls flow.
//!
//! # The problem
//!
//! Every service must find the instances of others, retry safely, and check who calls it. A mesh moves that
//! work into a *sidecar*, a proxy beside each instance. A *control plane* configures the sidecars. But a
//! change reaches them at different times, and no call may fail because of that.
//!
//! The design follows Envoy's *xDS REST and gRPC protocol*, with one aggregated stream for each sidecar.
//!
//! # The protocol
//!
//! The service `frontend` calls the service `backend`, which has the versions `stable` and `canary`. The
//! *rules* list the instances of each version, the canary's percentage of the calls, and the denied callers.
//! Each *revision* replaces all rules. `rules.rs`
//!
//! A sidecar subscribes to the control plane, which sends it updates and waits for the acknowledgement of
//! each. Their order *makes before it breaks*, so a route always has somewhere to go: `control_plane.rs`
//!
//! | update           | for       | effect                                                  |
//! |------------------|-----------|---------------------------------------------------------|
//! | `Clusters`       | frontends | adds a *cluster* for each version that will get calls   |
//! | `Endpoints`      | frontends | lists the instances of these clusters                   |
//! | `Routes`         | frontends | splits the calls among these clusters                   |
//! | `RemoveClusters` | frontends | removes all other clusters                              |
//! | `Authorization`  | backends  | lists the denied callers                                |
//!
//! A revision is *applied* once every sidecar has acknowledged its last update.
//!
//! A sidecar is not *ready* before it has one whole revision. It sends its version in regular pings, so a
//! lost update is sent again. If the pings get no answer, it opens a new stream, and keeps its configuration
//! meanwhile. `sidecar.rs`
//!
//! A call passes both sidecars. As in [the load balancer](crate::load_balancer), it is retried only if it is
//! idempotent or was never sent, and backends record it in a ledger. `frontend.rs`, `backend.rs`
//!
//! # What must hold
//!
//! | invariant           | says                                                      |
//! |---------------------|-----------------------------------------------------------|
//! | `make-before-break` | each route of a ready sidecar leads to an instance        |
//! | `revisions-grow`    | no sidecar returns to an earlier revision                 |
//! | `honest-refusals`   | no call is refused that a backend may have applied        |
//! | `converged`         | after the faults, every sidecar has the latest rules      |
//!
//! The [checker `effects`](../reference/checkers.md#effects) verifies the calls against the ledgers and the
//! applied rules. The scenario `control-plane-outage` requires that calls go on without the control plane.
//!
//! # What is left out
//!
//! - Certificates, listeners, health checks and retry budgets. A sidecar rejects no update.
//! - An instance and its sidecar are one process.
//! - The control plane is one node. It never gives up on a sidecar, so nothing is applied while one is down.
//!
//! # Try it
//!
//! `apply` keeps the rules that you do not name. Each frontend sends the `call`.
//!
//! ```sh
//! rashomon shell mesh <<'END'
//! call until ok
//! apply percent=100 denied=n2
//! rollout until applied 1
//! kill n1
//! call
//! END
//! ```

mod protocol;
mod rules;
mod system;

mod control_plane;
mod sidecar;

mod frontend;
mod backend;

mod bugs;
mod invariants;
mod views;

#[cfg(test)]
mod tests;

pub use protocol::{MeshProtocol, Message, Probe, Record, Refusal, Reply, Request, Timer, Update, Version};
pub use rules::{Cluster, Configuration, Rules};
pub use system::Mesh;
