//! Writes into the read-only memory of another process, such as its code.
//!
//! A write to `/proc/PID/mem` gives the process its own copy of the page. With the setting
//! `proc_mem.force_override=ptrace`, the kernel allows that only to the tracer of the process, and others get
//! `EIO`. So after that error, [`write()`] traces the process for a moment.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::ptrace::Tracee;
use crate::{doing, tree};

/// Writes each run of bytes to its address, in order. `pid` is the id of the process in `/proc`.
///
/// This works on every kernel that allows it at all, if the process is stopped or the calling thread traces
/// it. Otherwise a kernel that needs a tracer gives [`io::ErrorKind::ResourceBusy`], and the caller can stop
/// the process and try again. A running process is never traced, since it could lose a signal.
pub fn write(pid: i32, changes: &[(u64, &[u8])]) -> io::Result<()> {
    let thread = tree::thread_folders(pid).next().ok_or(io::ErrorKind::NotFound)?;
    let memory = File::options().write(true).open(thread.join("mem"))?;
    let write_all = || changes.iter().try_for_each(|(address, bytes)| memory.write_all_at(bytes, *address));
    match write_all() {
        Err(error) if error.raw_os_error() == Some(libc::EIO) => {}
        result => return result,
    }
    if !tree::is_stopped(pid) {
        return Err(io::Error::new(
            io::ErrorKind::ResourceBusy,
            "it must be stopped for a change of its code",
        ));
    }
    as_tracer(&thread, || {
        write_all().map_err(doing("the kernel lets not even a tracer write to read-only memory"))
    })
}

/// Runs `act` as the tracer of the stopped thread with this folder in `/proc`. The thread stays stopped.
fn as_tracer(thread: &Path, act: impl FnOnce() -> io::Result<()> + Send) -> io::Result<()> {
    let id = local_id(thread)?;
    let trace = || {
        let tracee = Tracee::seize(id, 0).map_err(|error| match error.raw_os_error() {
            Some(libc::ESRCH) => error,
            _ => doing("only a tracer may write to read-only memory here, and ptrace fails")(error),
        })?;
        let result = act();
        // This fails if the tracee was continued or killed meanwhile. The end of this thread then detaches
        // it, which needs no `wait`. Another thread of the caller may be waiting for all children.
        let _ = tracee.detach(0);
        result
    };
    std::thread::scope(|scope| {
        let tracer = std::thread::Builder::new().name("writer".to_owned()).spawn_scoped(scope, trace)?;
        tracer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// The id of a thread in the PID namespace of this process. `/proc` may belong to an outer namespace.
fn local_id(thread: &Path) -> io::Result<i32> {
    let ids = |folder: &Path| -> io::Result<Vec<i32>> {
        let status = fs::read(folder.join("status"))?;
        let status = String::from_utf8_lossy(&status);
        let field = |name| status.lines().find_map(|line| line.strip_prefix(name));
        let ids = field("NSpid:").or_else(|| field("Pid:")).unwrap_or_default();
        Ok(ids.split_whitespace().filter_map(|id| id.parse().ok()).collect())
    };
    let depth = ids("/proc/self".as_ref())?.len().saturating_sub(1);
    ids(thread)?.get(depth).copied().ok_or_else(|| io::Error::other("it is outside of this PID namespace"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fork::StoppedChild;

    static CONSTANT: [u8; 4] = *b"same";

    #[test]
    fn only_the_other_process_sees_the_new_bytes() {
        let (child, address) = (StoppedChild::fork().unwrap(), CONSTANT.as_ptr().addr() as u64);
        write(child.pid(), &[(address, b"n"), (address + 2, b"p")]).unwrap();
        for (process, expected) in [(child.pid().to_string(), b"nape"), ("self".to_owned(), b"same")] {
            let mut bytes = [0; 4];
            File::open(format!("/proc/{process}/mem")).unwrap().read_exact_at(&mut bytes, address).unwrap();
            assert_eq!(&bytes, expected);
        }
    }

    #[test]
    fn a_process_is_traced_only_during_the_write_and_stays_stopped() {
        let child = StoppedChild::fork().unwrap();
        let thread = tree::thread_folders(child.pid()).next().unwrap();
        let is_traced = || !fs::read_to_string(thread.join("status")).unwrap().contains("TracerPid:\t0\n");
        for _ in 0..20 {
            as_tracer(&thread, || is_traced().then_some(()).ok_or(io::Error::other("not traced"))).unwrap();
            assert!(!is_traced());
            // The thread leaves the stop of the tracer, and stops again at once.
            while tree::state(child.pid()) == Some('R') {}
            assert_eq!(tree::state(child.pid()), Some('T'));
        }
    }
}
