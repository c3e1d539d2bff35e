//! The processes of a program: their starts, their ids, and their ends.

use std::fs;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use rashomon_linux::{foreign_memory, tree};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, retry_on_intr};
use rustix::process::{Pid, PidfdFlags, getpriority_pgrp, pidfd_open};

use crate::calls::Call;
use crate::calls::signals::{Sent, SignalPipe};
use crate::scheduler::MAX_REAL_TIME;
use crate::{Obstacle, Scheduler, inspect};

#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) id: u32,
    pub(crate) pidfd: OwnedFd,
    /// The process and the thread that have started it. `None` for the first process.
    pub(crate) parent: Option<(u32, u32)>,
    /// The thread whose child has ended last. The kernel prefers it for `SIGCHLD`.
    pub(crate) bereaved: u32,
    /// Its id in each PID namespace that it belongs to, from that of the host to its own.
    ids: Vec<InnerId>,
    /// Whether it is the harness of a guest or one of its subprocesses, and so not under test.
    pub(crate) is_harness: bool,
    /// The nearest such process above it.
    pub(crate) supervisor: Option<u32>,
    pub(crate) signal_pipes: Vec<SignalPipe>,
    /// Whether its parent is outside of its PID namespace.
    is_visitor: bool,
    /// Whether it is the first process of a PID namespace, and has ended. The kernel reports that only when
    /// all visitors of the namespace have been waited for.
    is_lingering: bool,
}

/// The id of a process in a PID namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InnerId {
    namespace: u64,
    pub(crate) number: i32,
}

impl Process {
    pub(crate) fn inner_id(&self) -> InnerId {
        *self.ids.last().expect("a process has a namespace")
    }

    /// The id by which this process knows another.
    pub(crate) fn id_of(&self, other: &Process) -> Option<i32> {
        other.ids.iter().find(|id| id.namespace == self.inner_id().namespace).map(|id| id.number)
    }

    /// The id by which this process knows the process group of another.
    pub(crate) fn group_of(&self, other: &Process) -> Option<i32> {
        self.id_of(other)?;
        inspect::status(other.id)?.nspgid?.into_iter().nth_back(other.ids.len() - self.ids.len())
    }

    /// Whether it ends within `time`.
    pub(crate) fn has_ended(&self, time: Duration) -> bool {
        let timeout = Timespec::try_from(time).ok();
        retry_on_intr(|| poll(&mut [PollFd::new(&self.pidfd, PollFlags::IN)], timeout.as_ref())) == Ok(1)
    }
}

impl Scheduler {
    pub(crate) fn process(&self, id: u32) -> Option<&Process> {
        self.processes.iter().find(|process| process.id == id)
    }

    pub(crate) fn process_mut(&mut self, id: u32) -> Option<&mut Process> {
        self.processes.iter_mut().find(|process| process.id == id)
    }

    pub(crate) fn is_harness(&self, id: u32) -> bool {
        self.process(id).is_some_and(|process| process.is_harness)
    }

    /// Adds the process that this call has started, or else the first one.
    pub(crate) fn add_process(&mut self, id: u32, start: Option<Call>) -> Result<(), Obstacle> {
        let pidfd = pidfd_open(Pid::from_raw(id.cast_signed()).ok_or(Errno::SRCH)?, PidfdFlags::empty())?;
        let own = fs::metadata(format!("/proc/{id}/ns/pid"))?.ino();
        let parent = start.and_then(|call| self.process(call.process));
        let mut namespaces: Vec<u64> =
            parent.iter().flat_map(|parent| &parent.ids).map(|id| id.namespace).collect();
        let is_visitor = namespaces.last() != Some(&own);
        namespaces.extend(is_visitor.then_some(own));
        let numbers = inspect::status(id).and_then(|status| status.nspid).ok_or(Errno::SRCH)?;
        let numbers = &numbers[numbers.len().saturating_sub(namespaces.len())..];
        let ids =
            namespaces.into_iter().zip(numbers).map(|(namespace, &number)| InnerId { namespace, number });
        self.processes.push(Process {
            id,
            pidfd,
            parent: start.map(|call| (call.process, call.thread)),
            bereaved: id,
            ids: ids.collect(),
            is_harness: parent.map_or(self.network.is_some(), |parent| parent.is_harness),
            supervisor: parent
                .and_then(|parent| if parent.is_harness { Some(parent.id) } else { parent.supervisor }),
            signal_pipes: Vec::new(),
            is_visitor,
            is_lingering: false,
        });
        Ok(())
    }

    /// Waits until the thread of a call has ended, while others of its process go on.
    pub(crate) fn await_exit(&mut self, call: Call) -> Result<(), Obstacle> {
        // The kernel clears the word on which `pthread_join` waits before the thread loses its memory.
        await_kernel(|| !has_memory(call.thread))?;
        self.threads.retain(|thread| thread.id != call.thread);
        self.wake_changed_futexes();
        // A child may have asked for a signal at the end of its parent thread. That comes last.
        let is_child = |child: &&Process| child.parent == Some((call.process, call.thread));
        for child in self.processes.iter().filter(is_child) {
            await_kernel(|| !matches!(tree::state(call.thread.cast_signed()), Some('R' | 'D')))?;
            self.signals.push(Sent::new(child.id, 0));
        }
        Ok(())
    }

    /// Waits until a process has ended, and forgets it.
    pub(crate) fn await_end(&mut self, id: u32) -> Result<(), Obstacle> {
        let Some(InnerId { namespace, number }) = self.process(id).map(Process::inner_id) else {
            return Ok(());
        };
        self.threads.retain(|thread| thread.process != id);
        self.timers.remove_process(id);
        self.clock.remove_skew(id);
        if number == 1 && self.end_namespace(id, namespace)? {
            return Ok(());
        }
        let process =
            self.processes.extract_if(.., |process| process.id == id).next().expect("it was just found");
        if !process.has_ended(MAX_REAL_TIME) {
            return Err(Obstacle::Slow(MAX_REAL_TIME));
        }
        // The kernel reports the end just before it sends `SIGCHLD`, under a lock that this call needs too.
        getpriority_pgrp(None)?;
        if process.is_visitor && number != 1 {
            self.forget_reaped_visitors();
            self.ended_visitors.push((namespace, id));
        }
        self.notify_relatives(&process);
        Ok(())
    }

    /// Waits for the processes that the kernel kills when the first one of their namespace ends. Returns
    /// whether that one lingers.
    fn end_namespace(&mut self, first: u32, namespace: u64) -> Result<bool, Obstacle> {
        let is_member = |other: &&Process| {
            other.id != first && !other.is_lingering && other.ids.iter().any(|id| id.namespace == namespace)
        };
        while let Some(member) = self.processes.iter().find(is_member) {
            self.await_end(member.id)?;
        }
        self.forget_reaped_visitors();
        let lingers = self.ended_visitors.iter().any(|(visited, _)| *visited == namespace);
        if lingers {
            // By then it has closed its files.
            let is_asleep = |thread: i32| {
                !has_memory(thread.cast_unsigned()) && inspect::awaits_event(thread.cast_unsigned())
            };
            await_kernel(|| tree::threads(first.cast_signed()).all(is_asleep))?;
            self.process_mut(first).expect("it was just found").is_lingering = true;
        }
        Ok(lingers)
    }

    fn forget_reaped_visitors(&mut self) {
        self.ended_visitors.retain(|(_, id)| Path::new(&format!("/proc/{id}")).exists());
    }

    /// Completes the end of each lingering process whose last visitor was just waited for.
    pub(crate) fn end_lingering(&mut self) -> Result<(), Obstacle> {
        let lingering =
            self.processes.iter().filter(|process| process.is_lingering).map(|process| process.id);
        lingering.collect::<Vec<u32>>().into_iter().try_for_each(|id| self.await_end(id))
    }

    /// Notes the signals that the end of a process may have caused.
    fn notify_relatives(&mut self, ended: &Process) {
        let adopter = tree::parent(ended.id.cast_signed()).map(i32::cast_unsigned);
        let parent = adopter.or(ended.parent.map(|(parent, _)| parent));
        for process in &mut self.processes {
            if Some(process.id) == parent {
                process.bereaved = ended.parent.map_or(process.id, |(_, thread)| thread);
                let sender = process.id_of(ended).unwrap_or(0);
                self.signals.push(Sent { sender, ..Sent::new(process.id, libc::SIGCHLD) });
            } else if process.parent.is_some_and(|(parent, _)| parent == ended.id)
                // It gets the orphans, which may have ended already.
                || process.inner_id() == (InnerId { number: 1, ..ended.inner_id() })
            {
                self.signals.push(Sent::new(process.id, 0));
            }
        }
    }
}

/// A thread that has ended has no memory, although it may still be listed.
pub(crate) fn has_memory(thread: u32) -> bool {
    foreign_memory::read(thread, 0, &mut [0]) != Err(Errno::SRCH)
}

/// Waits in real time for something that the kernel does by itself.
fn await_kernel(is_done: impl Fn() -> bool) -> Result<(), Obstacle> {
    const YIELDS: u32 = 100;
    const PAUSE: Duration = Duration::from_micros(50);
    let begun = Instant::now();
    for attempt in (0..).take_while(|_| !is_done()) {
        if attempt < YIELDS {
            std::thread::yield_now();
        } else if begun.elapsed() < MAX_REAL_TIME {
            std::thread::sleep(PAUSE);
        } else {
            return Err(Obstacle::Slow(MAX_REAL_TIME));
        }
    }
    Ok(())
}
