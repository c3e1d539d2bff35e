//! Calls that start, end and wait for threads and processes.

use std::os::unix::fs::MetadataExt;
use std::sync::LazyLock;
use std::time::Duration;
use std::{fs, io};

use rand::RngExt;
use rashomon_linux::vdso::virtual_clock::Patch;
use rashomon_linux::{doing, tree};
use rustix::fs::{OFlags, fcntl_getfl};

use super::descriptors::{Watch, without_waiting};
use super::{Begun, Call};
use crate::threads::{Answer, Awaited, Interruption, Wait};
use crate::{Obstacle, Scheduler, inspect};

/// The longest time that a guest needs to start a program. Nodes that start at one instant would have their
/// timeouts at the same instants.
const START_DELAY: Duration = Duration::from_millis(20);

/// The children that a call waits for. Ids are those that the program sees.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Children {
    All,
    One(i32),
    /// Those in this process group, or else in that of the caller.
    Group(Option<i32>),
}

impl Children {
    /// Whether the real call returns at once: one of the children has ended, or there is none.
    pub(super) fn can_be_reaped(self, scheduler: &Scheduler, parent: u32) -> bool {
        let Some(own) = scheduler.process(parent) else { return true };
        if let Children::One(id) = self {
            let child = scheduler.processes.iter().find(|other| own.id_of(other) == Some(id));
            return child
                .is_none_or(|child| tree::parent(child.id.cast_signed()) != Some(parent.cast_signed()));
        }
        let group = |process| inspect::inner_id(inspect::status(process)?.nspgid.as_ref());
        let is_meant = |child: &u32| match self {
            Children::Group(id) => group(*child) == id.or_else(|| group(parent)),
            Children::All | Children::One(_) => true,
        };
        let all = scheduler.threads_of(parent).flat_map(|thread| inspect::children(thread.id));
        let children: Vec<u32> = all.filter(is_meant).collect();
        children.is_empty() || children.iter().any(|child| scheduler.process(*child).is_none())
    }
}

pub(super) fn clone(_: &mut Scheduler, call: Call) -> Begun {
    Ok(Answer::Clone(call.argument(0)).into())
}

pub(super) fn clone3(_: &mut Scheduler, call: Call) -> Begun {
    let [flags] = call.read_words(call.argument(0))?;
    Ok(Answer::Clone(flags).into())
}

pub(super) fn fork(_: &mut Scheduler, _: Call) -> Begun {
    Ok(Answer::Clone(0).into())
}

pub(super) fn vfork(_: &mut Scheduler, _: Call) -> Begun {
    Ok(Answer::Clone(libc::CLONE_VFORK as u64).into())
}

pub(super) fn exit(_: &mut Scheduler, _: Call) -> Begun {
    Ok(Answer::Exit.into())
}

pub(super) fn exit_group(_: &mut Scheduler, _: Call) -> Begun {
    Ok(Answer::ExitProcess.into())
}

pub(super) fn wait4(_: &mut Scheduler, call: Call) -> Begun {
    let children = match call.int(0) {
        -1 => Children::All,
        0 => Children::Group(None),
        id @ 1.. => Children::One(id),
        group => Children::Group(Some(group.saturating_neg())),
    };
    Ok(await_child(Awaited::Child(children), call.int(2)))
}

pub(super) fn waitid(scheduler: &mut Scheduler, call: Call) -> Begun {
    let (id, mut options) = (call.int(1), call.int(3));
    let awaited = match call.int(0).cast_unsigned() {
        libc::P_ALL => Awaited::Child(Children::All),
        libc::P_PID => Awaited::Child(Children::One(id)),
        libc::P_PGID => Awaited::Child(Children::Group((id != 0).then_some(id))),
        libc::P_PIDFD => {
            let pidfd = scheduler.descriptor(call.process, id)?;
            if fcntl_getfl(&pidfd)?.contains(OFlags::NONBLOCK) {
                options |= libc::WNOHANG;
            }
            // Go waits for its own process, to find out whether the kernel has this kind of id.
            if !has_children(scheduler, call.process) {
                return Ok(Answer::Execute.into());
            }
            Awaited::Descriptors(vec![Watch::readable(pidfd)])
        }
        _ => return Ok(Answer::Execute.into()),
    };
    Ok(await_child(awaited, options))
}

fn has_children(scheduler: &Scheduler, parent: u32) -> bool {
    scheduler.threads_of(parent).any(|thread| !inspect::children(thread.id).is_empty())
}

fn await_child(awaited: Awaited, options: i32) -> Wait {
    if options & libc::WNOHANG == 0 {
        Wait::new(awaited, None, Interruption::Restarts)
    } else {
        without_waiting(awaited)
    }
}

/// The change of the vDSO for this machine.
pub(crate) fn patch() -> io::Result<&'static Patch> {
    static PATCH: LazyLock<Result<Patch, String>> = LazyLock::new(Patch::new);
    PATCH.as_ref().map_err(|reason| io::Error::other(reason.clone()))
}

/// Every runtime makes this call after `exec`, before it reads a clock or its first random bytes.
pub(super) fn arch_prctl(scheduler: &mut Scheduler, call: Call) -> Begun {
    let install = patch().and_then(|patch| patch.install(call.thread, || scheduler.entropy.random()));
    if !install.map_err(doing("replacing its clocks")).map_err(Obstacle::Io)? {
        return Ok(Answer::Pass.into());
    }
    scheduler.threads.retain(|thread| thread.process != call.process || thread.id == call.thread);
    scheduler.timers.remove_posix_timers(call.process);
    if scheduler.is_harness(call.process) && !runs_own_executable(call.thread) {
        scheduler.process_mut(call.process).expect("it is the harness").is_harness = false;
        let delay = scheduler.choices.random_range(Duration::ZERO..START_DELAY);
        return Ok(Wait::delayed(Answer::Execute, scheduler.clock.after(delay)));
    }
    Ok(Answer::Pass.into())
}

fn runs_own_executable(thread: u32) -> bool {
    let identity = |path: &str| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
    identity(&format!("/proc/{thread}/exe")) == identity("/proc/self/exe")
}
