//! Session guarantees and sequential consistency of registers whose written values are unique.
//!
//! A *session* is the sequence of operations of one process. Unlike [`linearizable`](crate::linearizable),
//! both checks ignore real time. So replicas may lag, as long as each session sees the versions in a
//! consistent order.
//!
//! - The four *session guarantees* (Terry et al. 1994) ask for an order of the versions of each key.
//!   *Monotonic reads*: no read of a session returns an older version than an earlier read. *Read your
//!   writes*: no read returns an older version than an earlier write. *Monotonic writes*: no write comes
//!   before an earlier write. *Writes follow reads*: no write comes before a version that was read earlier.
//!   Each guarantee is a set of constraints, and each constraint says that one version precedes another. A
//!   guarantee holds exactly if its constraints have no cycle.
//! - *Sequential consistency* (Lamport 1979) asks for one order of all operations that respects every session
//!   and explains every result. That is serializability, where each operation is a transaction: so
//!   [`isolation`](crate::isolation) decides it.
//!
//! If a value was written twice, a read does not identify its write. The problems are then NP-hard, and the
//! verdict is `unknown`.
//!
//! A write or cas that ended `info` counts if its value was read. It took effect after the earlier operations
//! of its session, but perhaps only after later ones, too.

mod history;

mod constraints;

mod guarantees;
mod sequential;

pub use guarantees::{Guarantee, SessionGuarantees};
pub use sequential::Sequential;
