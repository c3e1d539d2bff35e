//! Finds out whether a program keeps its data on the disks whose power can fail.
//!
//! A durable system changes a disk before it acknowledges a write. So some file must change between the first
//! write that succeeds and the end of the warm-up. A file from the start of a node, such as a pid file, is
//! older than that.

use std::collections::BTreeMap;

use rashomon_backends::{Backends, Nodes};
use rashomon_core::{Call, Outcome, WorldError};
use rashomon_process::doing;
use rashomon_sandbox::disk::FileTime;

#[derive(Debug)]
pub(crate) enum DiskUse {
    /// No write has succeeded yet. Has the time at which the open write of each process was sent.
    Unwritten(BTreeMap<u64, FileTime>),
    /// When the first write that has succeeded was sent.
    WrittenSince(FileTime),
    /// The system has acknowledged writes, and has changed no disk.
    Unused,
    /// A disk has changed, or the warm-up could not show whether one would.
    NotInDoubt,
}

impl DiskUse {
    pub(crate) fn new(has_disks: bool) -> DiskUse {
        if has_disks { DiskUse::Unwritten(BTreeMap::new()) } else { DiskUse::NotInDoubt }
    }

    pub(crate) fn observe_call(&mut self, call: &Call) {
        if let DiskUse::Unwritten(open) = self
            && !call.read_only
        {
            open.insert(call.process, FileTime::now());
        }
    }

    pub(crate) fn observe_completion(&mut self, process: u64, outcome: &Outcome) {
        if let DiskUse::Unwritten(open) = self
            && let (Some(sent), Outcome::Ok(..)) = (open.remove(&process), outcome)
        {
            *self = DiskUse::WrittenSince(sent);
        }
    }

    pub(crate) fn end_warm_up(&mut self, nodes: &Nodes, backends: &Backends) -> Result<(), WorldError> {
        let is_unused = match *self {
            DiskUse::WrittenSince(since) => !backends
                .programs
                .disks
                .have_changed(nodes, since)
                .map_err(doing("listing the files of the nodes"))?,
            DiskUse::Unused => true,
            DiskUse::Unwritten(_) | DiskUse::NotInDoubt => false,
        };
        *self = if is_unused { DiskUse::Unused } else { DiskUse::NotInDoubt };
        Ok(())
    }
}
