//! Nodes that run from a container image.
//!
//! Docker or Podman builds, pulls and exports an image, but never runs it. Their containers descend from a
//! daemon, so they would not inherit a node's network, disk and seccomp filter, and would outlive the
//! harness. Instead, the node's machine mounts the exported files, and an ordinary child of the supervisor
//! enters them. So every fault works as it does for any other program.
//!
//! # Invariants
//!
//! - A node writes only to its own disk and to memory. Folders of the user are mounted read-only, or below a
//!   writable layer on that disk.
//! - No path that an image or a container controls is resolved outside its root. Such a path is opened once,
//!   with `open_inside` or `open_below`, and all later steps use the descriptor.
//! - A command inherits only its standard streams, and cannot change the executable of the harness.
//! - A command has at most the capabilities, system calls and kernel files that Docker allows by default.
//! - A process of the harness that a container can see has more capabilities than the container, or is not
//!   dumpable. Either keeps the container from its memory, its environment and its descriptors.
//! - Other users cannot reach any file that an image or a node has created.
//!
//! The fixture `.ci/cases/change/confinement.toml` attacks these rules.

pub mod cache;
mod unpack;

pub mod command;

pub mod root;
mod kernel;
mod enter;

pub use enter::enter;
pub use unpack::export;
