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
//! chapter follows the smallest of them, the sharded store of MIT's course 6.5840 (before: 6.824): a
//! configuration service, and groups that are each replicated by Raft.
//!
//! # The protocol
//!
//! **Configurations** say which group owns which shard. They are numbered by *epochs*. Three *controllers*
//! store them in a store that is the chapter [`raft`](rashomon_consensus::raft) as it stands. Their leader
//! makes new ones again and again, as a balancer does when load changes. `configuration.rs`, `controller.rs`
//!
//! **A group** is a cluster of Raft too. It replicates another state machine: its epoch, and its shards, each
//! of which is a small store with its own session table. Everything that changes them is an entry of the
//! group's log: clients' commands, configurations, and the parts of shards that arrive. `shards.rs`,
//! `server.rs`
//!
//! **A move** takes four entries in two logs:
//!
//! | log of       | entry       | effect                                                                     |
//! |--------------|-------------|----------------------------------------------------------------------------|
//! | former owner | `Configure` | The group enters the epoch. It serves the shard no more, and keeps its state. |
//! | new owner    | `Configure` | The group enters the epoch, and waits for the state of the shard.          |
//! | new owner    | `Receive`   | The state arrives, in one or more parts. With the last, the group serves the shard. |
//! | former owner | `Discard`   | The new owner has confirmed the shard, and the former one deletes it.      |
//!
//! The former owner sends all parts again and again. The new owner confirms the shard when a part arrives
//! after it has all.
//!
//! A group enters an epoch only when all its moves of the one before are finished. So it never has to hand
//! over a shard that it does not have. The controllers make a configuration only when every group has
//! finished the latest one. So no group falls far behind, and a shard is served for a while between two
//! moves, however slow these are.
//!
//! A server that does not serve a key refuses the request, which then has no effect. Its answer names a
//! server that may know more.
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
//! Those of [`raft`](rashomon_consensus::raft) must hold in each group. Clients see registers and sets that
//! are linearizable. After all faults, every key must be served again: the final reads of a run check that.
//!
//! # Why a shard has one owner at a time
//!
//! `Configure` is one entry in the log of the former owner. Commands before it run, and are part of the state
//! that moves. Commands behind it are refused. It does not matter when they arrived, or which server leads.
//! The new owner serves nothing before it has that state. Reads are not in the log, but a leader confirms
//! that it leads after a read has arrived, and answers from a state that is at least as new as that moment.
//! If another group has served the shard before, this state contains the `Configure`.
//!
//! A client that gets no answer repeats its request, perhaps at another group. The first attempt may have run
//! before the shard moved. So the session table moves with the shard.
//!
//! # Deadlock
//!
//! A group stays in an epoch until its new shards have arrived, and until others have confirmed those that it
//! gave up. Take a group in the earliest epoch. All others have entered this epoch too. A group that must
//! send it a shard is still in this epoch, and has the shard. A group that gets a shard from it may be
//! further, but confirms moves of earlier epochs too. So each of its moves can finish.
//!
//! # What is left out
//!
//! - A shard is a fixed part of the keys: ranges do not split or merge.
//! - The servers of a group are fixed.
//! - Old configurations are never deleted.
//! - While a shard moves, no group serves it. The whole state is sent after the `Configure`, and not most of
//!   it before.
//!
//! # Departures
//!
//! - In the lab, clients fetch configurations. Here they ask any server, and follow the hint in its refusal.
//! - In the lab, the controller has groups freeze, install and delete shards. Here the groups do this by
//!   themselves.
//!
//! # Try it
//!
//! Shards move between the groups all the time, and take their keys with them. The groups go on without the
//! controllers.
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
