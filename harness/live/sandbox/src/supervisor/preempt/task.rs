//! What `/proc` says about a thread.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rashomon_linux::ptrace::{SystemCall, Tracee};
use rashomon_linux::tree;
use rustix::net::sockopt::{Timeout, socket_timeout};
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use super::calls::{Interruption, Subject};

/// A thread, with its status at one moment.
pub(super) struct Task {
    folder: PathBuf,
    status: String,
}

impl Task {
    /// `None` if the thread has ended.
    pub(super) fn of(Tracee(id): Tracee) -> Option<Task> {
        Task::read(format!("/proc/{id}").into())
    }

    fn read(folder: PathBuf) -> Option<Task> {
        let status = String::from_utf8_lossy(&fs::read(folder.join("status")).ok()?).into_owned();
        Some(Task { folder, status })
    }

    /// The threads of a process, beginning with its main thread.
    pub(super) fn of_process(pid: i32) -> impl Iterator<Item = Task> {
        tree::thread_folders(pid).filter_map(Task::read)
    }

    fn field(&self, name: &str) -> &str {
        self.status.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default().trim()
    }

    pub(super) fn id(&self) -> i32 {
        self.field("Pid:").parse().unwrap_or(0)
    }

    /// The main thread of the same process, if that is another thread and we trace it.
    pub(super) fn traced_main_thread(&self) -> Option<Tracee> {
        let main = Tracee(self.field("Tgid:").parse().ok().filter(|id| *id != self.id())?);
        let task = Task::of(main)?;
        (task.is_our_tracee() && !task.field("State:").starts_with('Z')).then_some(main)
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.field("State:").starts_with('T')
    }

    pub(super) fn is_our_tracee(&self) -> bool {
        Path::new("/proc/self/task").join(self.field("TracerPid:")).exists()
    }

    /// How often the thread has gone to sleep.
    pub(super) fn sleeps(&self) -> u64 {
        self.field("voluntary_ctxt_switches:").parse().unwrap_or(0)
    }

    /// What an interruption would do to the call in which the thread sleeps. `None` while the thread runs.
    pub(super) fn interruption(&self) -> Option<Interruption> {
        let call = blocked_call(self.id())?;
        Some(match Interruption::of(&call) {
            Interruption::Fails if self.socket_timeout(&call).is_some() => Interruption::LosesTimeout,
            other => other,
        })
    }

    /// The timeout of the socket on which a call waits to receive, accept or connect.
    fn socket_timeout(&self, call: &SystemCall) -> Option<Duration> {
        // Closing the copy of a regular file would wait for its disk.
        if !self.file_name(call, Subject::Descriptor)?.starts_with("socket:[") {
            return None;
        }
        let pid = Pid::from_raw(self.field("Tgid:").parse().ok()?)?;
        let process = pidfd_open(pid, PidfdFlags::empty()).ok()?;
        let socket = pidfd_getfd(process, call.arguments[0] as i32, PidfdGetfdFlags::empty()).ok()?;
        let direction = if call.number == libc::SYS_connect { Timeout::Send } else { Timeout::Recv };
        socket_timeout(socket, direction).ok()?
    }

    /// The signals that have no effect on the thread, as a mask.
    pub(super) fn ignored_signals(&self) -> u64 {
        let mask = |name| u64::from_str_radix(self.field(name), 16).unwrap_or(0);
        mask("SigIgn:") | (ignored_by_default() & !mask("SigCgt:"))
    }

    /// The name of the file that a call of this thread acts on.
    pub(super) fn file_name(&self, call: &SystemCall, subject: Subject) -> Option<String> {
        let path = match subject {
            Subject::None => return None,
            Subject::Descriptor => {
                fs::read_link(self.folder.join(format!("fd/{}", call.arguments[0] as i32))).ok()?
            }
            Subject::Path(index) => {
                let mut bytes = [0; 512];
                File::open(self.folder.join("mem")).ok()?.read_at(&mut bytes, call.arguments[index]).ok()?;
                std::ffi::CStr::from_bytes_until_nul(&bytes).ok()?.to_str().ok()?.into()
            }
        };
        Some(path.file_name()?.to_string_lossy().into_owned())
    }
}

/// The call in which a thread sleeps. `None` while the thread runs.
fn blocked_call(thread: i32) -> Option<SystemCall> {
    let text = fs::read_to_string(format!("/proc/{thread}/syscall")).ok()?;
    let mut words = text.split_whitespace();
    let mut call = SystemCall { number: words.next()?.parse().ok()?, arguments: [0; 6], result: 0 };
    for (argument, word) in call.arguments.iter_mut().zip(words) {
        *argument = u64::from_str_radix(word.strip_prefix("0x")?, 16).ok()?;
    }
    Some(call)
}

/// The signals whose default action is to do nothing, as a mask.
pub(super) fn ignored_by_default() -> u64 {
    let signals = [libc::SIGCHLD, libc::SIGCONT, libc::SIGURG, libc::SIGWINCH];
    signals.iter().map(|signal| 1_u64 << (signal - 1)).sum()
}
