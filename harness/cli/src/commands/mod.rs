//! One module for each command: it validates the arguments, does the work, and returns the exit code.

pub(crate) mod new;

pub(crate) mod compare;
pub(crate) mod explore;
pub(crate) mod maelstrom;
pub(crate) mod shell;
pub(crate) mod shrink_live;
pub(crate) mod sim;
pub(crate) mod test;
pub(crate) mod zoo;

pub(crate) mod check;
pub(crate) mod convert;
pub(crate) mod generate;
pub(crate) mod merge;

pub(crate) mod cluster;
pub(crate) mod completions;
pub(crate) mod doctor;
pub(crate) mod list;
pub(crate) mod node;
pub(crate) mod report;

mod compressed;
mod driver;
mod history;
mod output_file;
mod plan;
mod results;
mod shrink;
mod stores;
mod systems;
