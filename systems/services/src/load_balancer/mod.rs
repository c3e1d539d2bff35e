//! A load balancer: it spreads calls over backends, avoids those that have failed, and retries only what is
//! safe to retry.
//!
//! # The problem
//!
//! One server is too small and may fail, so a service has several, and a balancer chooses one for each call.
//! When a backend does not answer, the balancer cannot know whether it has done the work. A retry may charge
//! a customer twice, and an error may tell the customer that a charge failed although it was made. Meanwhile
//! backends fail, recover and are taken out of service, and each must still get its share of the calls.
//!
//! The design follows the upstream module of nginx. The hashing policy is by Daniel Eisenbud et al., *Maglev:
//! A Fast and Reliable Software Network Load Balancer* (2016).
//!
//! # The protocol
//!
//! Two *balancers* work independently. Each keeps a weight for each backend on disk, which sets the backend's
//! share of the calls. Weight 0 *drains* a backend: it gets no new calls, and those in progress finish. A
//! balancer checks the health of all backends. The option `fall` is the number of missed checks in a row that
//! mark a backend as down, and `rise` the number of answered checks that mark it as up again. `balancer.rs`,
//! `upstream.rs`
//!
//! The option `policy` selects among the backends that are up and not drained. `systems/kit/src/balancing`
//!
//! | policy        | chooses                                                                                             |
//! |---------------|-----------------------------------------------------------------------------------------------------|
//! | `smooth`      | in turn by weight, evenly interleaved as in nginx: weights 5, 1, 1 give `a a b a c a a`             |
//! | `round-robin` | the next in the list; a backend takes part in as many rounds as its weight                          |
//! | `random`      | a random backend, in proportion to the weights                                                      |
//! | `two-choices` | of two random backends, the one with fewer calls in progress                                        |
//! | `maglev`      | the backend that this client had before (3.3), or else the one in a table of consistent hashes (3.4) |
//!
//! A call needs a *connection*: an idle one from the pool, or a new one from a handshake. As in HTTP/1.1, a
//! connection carries one call at a time, and the next response belongs to that call. So a connection is
//! closed after a timeout. Otherwise a late response would be mistaken for the response to the next call.
//!
//! The handshake lets the balancer tell two kinds of failure apart. If the handshake fails, the call was
//! never sent, so it can safely go to another backend or be refused. If the response is missing, the backend
//! may have done the work. The balancer then retries only an *idempotent* call, one that may safely run
//! twice. For any other call, it reports that the outcome is unknown.
//!
//! Each retry uses up part of a *budget* that new calls refill. So retries cannot multiply the load on
//! backends that are already too slow.
//!
//! A *backend* works on a call, persists an entry in its *ledger*, the list of everything that it has done,
//! and responds. Like TCP it drops copies of a message on one connection, but it does not recognise a call
//! that the balancer retries. `backend.rs`
//!
//! # What must hold
//!
//! | invariant        | says                                                                    |
//! |------------------|-------------------------------------------------------------------------|
//! | `only-available` | a balancer chooses no backend that is drained or down                   |
//! | `flows-stick`    | a tracked client keeps its backend while that stays available (3.3)     |
//! | `all-healthy`    | after the faults, all backends are up and no call is left in a balancer |
//!
//! In addition, the checker `effects` compares the ledgers with the replies to clients. It verifies that no
//! acknowledged call is lost, that only idempotent calls run twice, and that the backends' shares follow
//! their weights.
//!
//! # What is left out
//!
//! - The real Maglev forwards network packets, and routers spread the packets over its machines. Here the
//!   unit that stays with one backend, a *flow*, is a client's session, and each client chooses a balancer
//!   itself.
//! - Connections do not retransmit: a lost message is a timeout.
//! - Only health checks mark a backend down, and failed calls do not. There is no slow start: a recovered
//!   backend gets its full share at once.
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
mod upstream;

mod backend;

mod bugs;
mod invariants;
mod views;
mod figures;

#[cfg(test)]
mod tests;

pub use protocol::{BalancerProtocol, Message, Probe, Record, Timer};
pub use system::LoadBalancer;
