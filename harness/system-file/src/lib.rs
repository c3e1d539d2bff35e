//! System files, which describe external programs.
//!
//! A TOML file describes a program: how to start a node, when it is ready, and how clients express their
//! requests. `docs/reference/system-files.md` documents it for users. [`Program::read`] checks everything
//! that can be checked before a run, so the rest of the harness never meets an unknown placeholder or a
//! request that the client cannot express.
//!
//! The crate starts no node. It runs only the tools that reading a file needs: Compose, the engine of images,
//! and the command that prints a version.

mod definition;
mod description;
mod executable;
mod simulation;
mod installation;
mod localhost;
mod sources;
mod git;

mod compose;
mod file;
mod image;
mod user;

mod context;
mod plain_paths;
mod templates;

mod exit;
pub mod tool;
pub mod testing;

pub use compose::{Project, Service};
pub use context::{NodeAddresses, NodeContext};
pub use definition::{Durable, PlanDefault, Program, WorkloadRequests};
pub use exit::{describe, fatal_signal};
pub use file::commands::{CommandTemplate, CustomFault, NodeCondition, Pattern};
pub use file::known::KnownTable;
pub use file::launch::{BackendCapabilities, Launch, LogPatterns, MAX_NODES, ProcessSpec, Restart};
pub use file::remote::{HostControl, PodPermissions, Pods};
pub use file::roles::Role;
pub use file::schema::{schema, tables};
pub use file::suite::TestSuite;
pub use file::workload::{CustomOperation, CustomWorkload, Domain};
pub use file::{Folder, Selection};
pub use git::IgnoredFiles;
pub use image::container::{Container, DEFAULT_CAPABILITIES, DIR, MountUser, Options, SHARED};
pub use image::engine::{Description, Engine, progress};
pub use image::mount::{Mount, Source};
pub use image::user::ImageUser;
pub use image::{ExportImage, HealthCheck, Image, ImageConfig, check_engine};
pub use installation::local_command;
pub use localhost::{SharedPorts, shared_ports};
pub use plain_paths::{PlainPaths, is_plain_path};
pub use rashomon_adapters::maelstrom::{Distribution, Topology};
pub use rashomon_adapters::{ClientProtocol, ValueSize};
pub use rashomon_user_text::fields::ProgramError;
pub use sources::{Sources, relative};
pub use templates::{FileTemplate, RenderedFile, example_addresses};
pub use user::User;

#[cfg(test)]
mod tests;
