//! What clients ask of a system, and which checkers verify the answers.
//!
//! A [`Workload`] generates operations, turns each into a request, and parses the reply. It never sees a
//! system: any system that serves its requests can run it. `docs/reference/workloads.md` lists them. To add
//! one, write a module like `set.rs` and add it to [`all`].
//!
//! The requests are those of Maelstrom where it has such a workload. Its programs need few translations:
//!
//! - `register` is its `lin-kv`: keys are digits in text here and integers there; a read of a missing key
//!   answers error 20 there and `null` here; a `cas` from `null` has no counterpart.
//! - `echo` has its payload in `value` here and in `echo` there.
//! - `append` and `rw-register` are its `txn-list-append` and `txn-rw-register`. The names of `unique-ids`,
//!   `g-set`, `g-counter`, `pn-counter`, `broadcast` and `kafka` are the same. `broadcast` needs its
//!   `topology` message first.

mod ack_queue;
mod append_only;
mod backlog;
mod bank;
mod batch;
mod cluster;
mod consensus;
mod consumer_group;
mod counter;
mod echo;
mod effects;
mod election;
mod emptying;
mod eventual_counter;
mod eventual_set;
mod expected;
mod files;
mod kafka;
mod keyed;
mod latest;
mod lines;
mod lock;
mod lookup;
mod mutex;
mod no_clients;
mod numbers;
mod options;
mod overwrites;
mod queue;
mod records;
mod register;
mod rehearsal;
mod removal_set;
mod set;
mod stream;
mod syntax;
mod transactions;
mod unique_ids;
mod watch;
mod workload;
mod znodes;

pub use ack_queue::AckQueue;
pub use append_only::AppendOnly;
pub use backlog::{Backlog, Canary};
pub use bank::Bank;
pub use batch::{Batch, SerialRun};
pub use cluster::Cluster;
pub use consensus::Consensus;
pub use consumer_group::ConsumerGroup;
pub use counter::Counter;
pub use echo::Echo;
pub use effects::Effects;
pub use election::Election;
pub use eventual_counter::EventualCounter;
pub use eventual_set::EventualSet;
pub use expected::{Absence, Sightings};
pub use files::Files;
pub use kafka::Kafka;
pub use keyed::KeyedWorkload;
pub use lines::FlatMap;
pub use lock::Lock;
pub use lookup::Lookup;
pub use mutex::Mutex;
pub use no_clients::NoClients;
pub use queue::Queue;
pub use records::Records;
pub use register::Register;
#[doc(hidden)]
pub use rehearsal::{Goal, Rehearsal, Step, StepSource};
pub use removal_set::RemovalSet;
pub use set::Set;
pub use stream::Stream;
pub use syntax::{Field, Syntax};
pub use transactions::Transactions;
pub use unique_ids::UniqueIds;
pub use watch::Watch;
pub use workload::{Request, RequestExample, ValuesPerReply, Workload, WorkloadInfo, all, by_name};
pub use znodes::Znodes;
