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
//! - No path in an image is followed outside the image, neither when it is unpacked nor when it is mounted.
//! - Other users cannot reach any file that an image or a node has created.
//!
//! These rules guard against accidents. They are not a sandbox for untrusted code.

pub mod cache;
pub(crate) mod unpack;

pub(crate) mod command;

pub(crate) mod root;
pub(crate) mod enter;
