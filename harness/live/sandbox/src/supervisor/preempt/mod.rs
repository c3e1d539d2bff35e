//! The fault `preempt`: holds single threads of a program before system calls.
//!
//! A thread of the supervisor traces the program with ptrace, but only while the fault lasts. A preloaded
//! library would miss Go and static programs. A seccomp filter would cost time in the whole run, and a signal
//! could fail any held call. The supervisor is an ancestor of the program, so Yama needs no privilege.

mod calls;
mod choice;
mod task;
mod tracer;
mod waking;

use std::sync::OnceLock;
use std::sync::mpsc::{Sender, channel};

use rashomon_core::FaultKind;
use rashomon_linux::ptrace::Tracee;
use rashomon_linux::tree;
use rashomon_process::Unsupported;
use rashomon_process::clock::Clock;
use rashomon_process::control::{Preemption, Report, report};
use rustix::process::{Pid, WaitStatus};
use rustix::thread::{CapabilitySet, capabilities};

use super::faults::report_not_injected;
use task::Task;
use tracer::Tracer;

pub use calls::holdable_calls;

enum Message {
    Set(Option<Preemption>),
    Status(Tracee, WaitStatus),
}

/// The channel to the tracer's thread, which starts with the first fault.
static TRACER: OnceLock<Sender<Message>> = OnceLock::new();

/// Checks that the threads of programs can be held on this machine. The error says why not.
pub fn check_threads() -> Result<(), Unsupported> {
    let scope = std::fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
    let is_privileged = capabilities(None).is_ok_and(|own| own.effective.contains(CapabilitySet::SYS_PTRACE));
    // No thread has this id, so any other error comes from a filter.
    let refusal = Tracee::seize(i32::MAX, 0).err().filter(|error| error.raw_os_error() != Some(libc::ESRCH));
    Err(Unsupported::Threads(match (scope.trim(), refusal) {
        _ if !cfg!(target_arch = "x86_64") => "threads can be held only on x86-64".to_owned(),
        (_, Some(error)) => format!("ptrace is forbidden here: {error}"),
        ("3", _) => "ptrace is forbidden here: kernel.yama.ptrace_scope is 3".to_owned(),
        ("2", _) if !is_privileged => "ptrace needs root here: kernel.yama.ptrace_scope is 2".to_owned(),
        _ => return Ok(()),
    }))
}

/// Begins or ends the fault for the descendants of `root`, which is this process.
pub(super) fn set(preemption: Option<Preemption>, root: i32, clock: Clock) {
    let tracer = TRACER.get_or_init(|| {
        let (sender, messages) = channel();
        let trace = move || {
            if let Err(error) = Tracer::new(root, clock).run(&messages) {
                log!("the program is ended, since its threads cannot be traced any more: {error}");
                report(&Report::LostControl);
                super::end_tree();
            }
        };
        if let Err(error) = super::thread("tracer", trace) {
            log!("{error}");
        }
        sender
    });
    let begins = preemption.is_some();
    if tracer.send(Message::Set(preemption)).is_err() && begins {
        report_not_injected(FaultKind::Preempt, &"the thread that traces the program did not start");
    }
}

/// Passes a result of `wait` to the tracer. The tracer cannot wait itself, because the kernel reports its
/// tracees to any waiting thread of this process.
pub(super) fn notify(thread: Pid, status: WaitStatus) {
    if let Some(tracer) = TRACER.get() {
        let _ = tracer.send(Message::Status(Tracee(thread.as_raw_pid()), status));
    }
}

/// Whether a signal has stopped each thread of a process. Our tracees also look stopped at each system call,
/// but they are detached when a signal stops them.
pub(super) fn is_stopped(pid: i32) -> bool {
    let is_traced = || TRACER.get().is_some() && Task::of_process(pid).any(|task| task.is_our_tracee());
    // Tracing may begin or end between the readings.
    !is_traced() && tree::is_stopped(pid) && !is_traced()
}
