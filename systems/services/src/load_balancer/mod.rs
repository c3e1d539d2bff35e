//! A load balancer: it spreads calls over backends, avoids those that have failed, and retries only what is
//! safe to retry.
//!
//! # The problem
//!
//! One server is too small and may fail, so a service has several, and a balancer chooses one for each call.
//! When a backend does not answer, the balancer cannot know whether it has done the work. A retry may charge
//! a customer twice, and a refusal may deny a charge that was made. Meanwhile backends fail, recover and are
//! drained, and each must still get its share.
//!
//! The design follows the upstream module of nginx. The hashing policy is by Daniel Eisenbud et al., *Maglev:
//! A Fast and Reliable Software Network Load Balancer* (2016).
//!
//! # The protocol
//!
//! Two *balancers* work independently. Each keeps a weight for each backend on disk. Weight 0 *drains* a
//! backend: it gets no new calls, and those in progress finish. A balancer checks the health of all backends.
//! A backend is down after `fall` missed checks in a row, and up after `rise` answered ones. `balancer.rs`,
//! `upstream.rs`
//!
//! The option `policy` selects among the backends that are up and not drained. `policy.rs`, `maglev.rs`
//!
//! | policy        | chooses                                                                                             |
//! |---------------|-----------------------------------------------------------------------------------------------------|
//! | `smooth`      | the backend with the most credit, as nginx does: weights 5, 1, 1 give `a a b a c a a`               |
//! | `round-robin` | the next in the list; a backend takes part in as many rounds as its weight                          |
//! | `random`      | a draw by weight                                                                                    |
//! | `two-choices` | the one with fewer calls in progress of two such draws                                              |
//! | `maglev`      | the backend that this client had before (3.3), or else the one in a table of consistent hashes (3.4) |
//!
//! A call needs a *connection*: an idle one from the pool, or a new one from a handshake. As in HTTP/1.1, a
//! connection carries one call at a time, and the next response belongs to that call. So a connection is
//! closed after a timeout.
//!
//! The handshake separates two failures. If it fails, the call was never sent, and may go to another backend
//! or be refused. If the response is missing, only an idempotent call is sent again; the outcome of another
//! is unknown. Retries take from a *budget* that new calls fill, so they cannot multiply the load on backends
//! that are already too slow.
//!
//! A *backend* works on a call, persists an entry in its ledger, and responds. Like TCP it drops copies of a
//! message on one connection, but it does not recognise a call that is sent again. `backend.rs`
//!
//! # What must hold
//!
//! | invariant        | says                                                                    |
//! |------------------|-------------------------------------------------------------------------|
//! | `only-available` | a balancer chooses no backend that is drained or down                   |
//! | `flows-stick`    | a tracked client keeps its backend while that stays available (3.3)     |
//! | `all-healthy`    | after the faults, all backends are up and no call is left in a balancer |
//!
//! The checker `effects` shows the rest from the ledgers: no call is lost or runs twice, and shares follow
//! the weights.
//!
//! # What is left out
//!
//! - Maglev forwards packets, and routers spread them over its machines. Here a flow is a client's session,
//!   and clients choose.
//! - Connections do not retransmit: a lost message is a timeout.
//! - Only health checks mark a backend down, and failed calls do not. There is no slow start.
//!
//! # Try it
//!
//! Calls follow the weights. Weight 0 drains a backend, and health checks remove a dead one.
//!
//! ```sh
//! rashomon shell load_balancer --set timeout=600 <<'END'
//! configure n3 3 until ok
//! call until ok
//! repeat 5 call
//! configure n3 0 until ok
//! kill n4
//! sleep 1s
//! repeat 3 call
//! heal
//! ledger
//! END
//! ```

mod protocol;
mod system;

mod balancer;
mod maglev;
mod policy;
mod upstream;

mod backend;

mod bugs;
mod invariants;
mod views;

#[cfg(test)]
mod tests;

pub use protocol::{BalancerProtocol, Message, Probe, Record, Timer};
pub use system::LoadBalancer;
