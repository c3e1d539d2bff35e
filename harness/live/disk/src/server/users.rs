//! The programs that use a disk. Each has its own crash points and faults, and can be killed alone.
//!
//! A request names only its thread. On a shared disk, the ancestors of that thread show its program.

use std::collections::BTreeMap;

use super::syncs::SyncFaults;
use crate::UserId;
use crate::points::Points;

/// Maximum number of threads whose user is remembered. It is small, because thread ids are reused.
const MAX_THREADS: usize = 256;

#[derive(Default)]
pub(super) struct User {
    pub(super) points: Points,
    pub(super) syncs: SyncFaults,
    /// Whether the program was killed while it waited for the disk, so that its operations fail.
    pub(super) is_interrupted: bool,
    /// The ancestor of all its processes.
    root: Option<u32>,
}

#[derive(Default)]
pub(super) struct Users {
    all: BTreeMap<UserId, User>,
    threads: BTreeMap<u32, UserId>,
    /// Whether the disk has several users. Otherwise, all requests belong to user 0.
    pub(super) is_shared: bool,
}

impl Users {
    pub(super) fn get(&mut self, id: UserId) -> &mut User {
        self.all.entry(id).or_default()
    }

    pub(super) fn set_root(&mut self, id: UserId, process: u32) {
        for user in self.all.values_mut() {
            user.root.take_if(|root| *root == process);
        }
        self.get(id).root = Some(process);
        self.threads.clear();
        self.is_shared = true;
    }

    pub(super) fn disarm(&mut self) {
        self.all.values_mut().for_each(|user| user.points.arm(Vec::new()));
    }

    /// The user of a thread. It is 0 for the kernel, and for a process outside all programs.
    pub(super) fn of_thread(&mut self, thread: u32) -> UserId {
        if !self.is_shared {
            return 0;
        }
        if self.threads.len() == MAX_THREADS {
            self.threads.clear();
        }
        *self.threads.entry(thread).or_insert_with(|| {
            std::iter::successors(process_and_parent(thread), |(_, parent)| process_and_parent(*parent))
                .find_map(|(process, _)| self.all.iter().find(|(_, user)| user.root == Some(process)))
                .map_or(0, |(id, _)| *id)
        })
    }
}

fn process_and_parent(thread: u32) -> Option<(u32, u32)> {
    // Reading `stat` would wait for an `exec` of the process, which may in turn wait for this disk.
    let status = std::fs::read(format!("/proc/{thread}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    field("Tgid:").zip(field("PPid:"))
}
