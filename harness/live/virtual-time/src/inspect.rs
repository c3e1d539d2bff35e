//! What `/proc` says about a thread. Each function finds nothing if the thread is gone.

use std::fs;
use std::time::Duration;

use procfs_core::FromRead;
use procfs_core::process::Status;
use rashomon_linux::tree;

pub(crate) fn status(thread: u32) -> Option<Status> {
    // The name of a thread need not be UTF-8.
    let text = fs::read(format!("/proc/{thread}/status")).ok()?;
    Status::from_read(String::from_utf8_lossy(&text).as_bytes()).ok()
}

/// The id that a program itself sees, among the ids of one thread or group in all namespaces.
pub(crate) fn inner_id(ids: Option<&Vec<i32>>) -> Option<i32> {
    ids?.last().copied()
}

/// The children of a thread, with those that have ended and were not waited for.
pub(crate) fn children(thread: u32) -> Vec<u32> {
    let text = fs::read_to_string(format!("/proc/{thread}/task/{thread}/children")).unwrap_or_default();
    text.split_whitespace().filter_map(|id| id.parse().ok()).collect()
}

/// The system call in which a thread sleeps. It is -1 if the thread waits for a page of memory.
pub(crate) fn sleeping_call(thread: u32) -> Option<i64> {
    // The file says `running` for a thread that only waits for a core, which its state does not always show.
    fs::read_to_string(format!("/proc/{thread}/syscall")).ok()?.split(' ').next()?.parse().ok()
}

/// Whether a thread sleeps until an event, as opposed to waiting for a disk or a lock of the kernel.
pub(crate) fn awaits_event(thread: u32) -> bool {
    matches!(tree::state(thread.cast_signed()), Some('S' | 'T'))
}

/// Whether a debugger has stopped a thread.
pub(crate) fn is_in_debugger(thread: u32) -> bool {
    tree::state(thread.cast_signed()) == Some('t')
}

pub(crate) fn cpu_time(thread: u32) -> Option<Duration> {
    let text = fs::read_to_string(format!("/proc/{thread}/schedstat")).ok()?;
    text.split(' ').next()?.parse().ok().map(Duration::from_nanos)
}
