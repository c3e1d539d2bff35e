//! A store that is divided into shards, which move between groups of servers while clients use them.
//!
//! # The problem
//!
//! A replicated log makes a store survive the loss of a server, but every server has all the data and one
//! leader runs all commands. To serve more clients, the keys are divided into *shards*, and each shard
//! belongs to one *group* of servers with a log of its own. Load changes, and groups come and go, so shards
//! must move. Meanwhile clients read and write. They must not be able to see that a shard moved: not by a
//! lost write, an old value, or a command that runs twice.
//!
//! Many systems are built like this. Spanner moves directories between Paxos groups (Corbett et al., 2012),
//! and Slicer moves slices of the keys between the servers of an application (Adya et al., 2016). This
//! implementation follows the smallest of them, the sharded store of MIT's course 6.5840 (before: 6.824): a
//! configuration service, and groups that are each replicated by Raft.
//!
//! # The protocol
//!
//! **Configurations** say which group owns which shard. The number of a configuration is its *epoch*. Three
//! *controllers* keep the configurations in a replicated key-value store, which is the unchanged code of the
//! system [`raft`](rashomon_consensus::raft). The controllers' leader periodically creates a new
//! configuration that moves some shards, as a load balancer would. `configuration.rs`, `controller.rs`
//!
//! **A group** is a Raft cluster too. Its replicated state consists of its current epoch and its shards. Each
//! shard is a small key-value store with its own *session table*, which records each client's last request so
//! that a retry does not run twice. Every change to this state goes through the group's log. `shards.rs`,
//! `server.rs`
//!
//! **A move** takes four entries in two logs. Both groups enter the epoch with `Configure`, at which the
//! former owner freezes the shard. The new owner installs it with `Receive`, and the former owner then
//! deletes it with `Discard`.
//!
//! The former owner repeats all parts of the shard until the new owner confirms that it has them.
//!
//! A group enters an epoch only when all its moves of the previous epoch are finished. So it never has to
//! hand over a shard that it does not have. The controllers make a configuration only when every group has
//! finished the latest one. So no group falls far behind, and a shard is served for a while between two
//! moves, however slow the moves are.
//!
//! # What must hold
//!
//! | invariant           | says                                                                            |
//! |---------------------|---------------------------------------------------------------------------------|
//! | `epochs-rise`       | a group enters one epoch after the other                                        |
//! | `one-configuration` | all groups see the same owners in an epoch                                      |
//! | `shards-move`       | new configurations move shards                                                  |
//! | `moves-go-first`    | a group gets the next configuration only after its moves                        |
//! | `one-owner`         | in an epoch, one group runs commands on a shard                                 |
//! | `moved-intact`      | the new owner of a shard begins with the state in which the former one left it  |
//! | `moves-end`         | once the faults are over, every move ends, and all servers enter new epochs     |
//! | `all-caught-up`     | once the faults are over, every node applies what others of its group have      |
//!
//! The invariants of [`raft`](rashomon_consensus::raft) must hold in each group. Clients see registers and
//! sets that are linearizable.
//!
//! # Why a shard has one owner at a time
//!
//! The entry `Configure` marks an exact point in the former owner's log. Commands before it run, and are part
//! of the state that moves. Commands after it are refused, no matter when they arrived or which server leads.
//! The new owner serves nothing until it has that state.
//!
//! Reads are not in the log. But a Raft leader answers a read only from a state that includes everything
//! committed before the read arrived. If the new owner had already served the shard by then, that state
//! includes the `Configure`, so the former owner refuses the read.
//!
//! A client may repeat a request at the new owner, although it has run before the move. So the session table
//! moves with the shard.
//!
//! # Deadlock
//!
//! Groups wait for each other: a group stays in an epoch until its new shards have arrived, and until the
//! shards that it gave up are confirmed. This cannot deadlock. Take a group G in the earliest epoch, which
//! all other groups have therefore reached too.
//!
//! A group that must send G a shard cannot have left that epoch, so it still has the shard. A group that
//! receives a shard from G may be in a later epoch, but still confirms moves of earlier epochs. So all of G's
//! moves can finish.
//!
//! # What is left out
//!
//! - A shard is a fixed part of the keys: ranges do not split or merge.
//! - The servers of a group are fixed.
//! - Old configurations are never deleted.
//! - While a shard moves, no group serves it. The whole state is sent after the `Configure`. Copying most of
//!   it in advance would shorten this outage.
//!
//! # Departures
//!
//! - In MIT's exercise, clients fetch configurations. Here they follow the hint in a server's refusal.
//! - In MIT's exercise, the controller asks groups to freeze, install and delete shards. Here the groups do
//!   this by themselves.
//!
//! # Try it
//!
//! Shards move all the time, and the groups go on without the controllers.
//!
//! ```sh
//! rashomon shell sharding <<'END'
//! write a 1 until ok
//! write b 2 until ok
//! sleep 2s
//! read a until 1
//! kill controller
//! write b 3 until ok
//! heal
//! kill leader
//! read b until 3
//! END
//! ```

mod configuration;
mod protocol;

mod config;
mod replica;

mod controller;

mod server;
mod shards;

mod bugs;
mod invariants;
mod views;

mod system;

#[cfg(test)]
mod golden;

pub use configuration::{Configuration, Epoch, Group, Shard};
pub use protocol::{ControllerMessage, Message, Move, Probe, Record, ServerMessage, ShardingProtocol, Timer};
pub use shards::{Chunk, Command, Shards, Status};
pub use system::Sharding;
