//! The machine of a node: a thread that runs jobs, and the threads that spawn the node's processes.
//!
//! Namespaces belong to a thread, and the threads and processes that it starts inherit them. So a job that
//! enters a namespace or mounts a disk does it for all later jobs and processes of the machine, and for
//! nothing else.

use std::io;
use std::os::fd::OwnedFd;
use std::process::{Child, Command};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;

use rashomon_linux::namespace;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, pidfd_open};

type Job = Box<dyn FnOnce() + Send>;

/// Where the processes of a machine run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Among the other processes of the host.
    None,
    /// Each process has its own PID namespace, so its descendants end with it.
    PidNamespace,
}

/// The environment of one node or of the clients: a thread whose namespaces and mounts all its jobs and
/// processes inherit.
#[derive(Debug)]
pub struct Machine {
    /// Where its processes run.
    pub isolation: Isolation,
    jobs: Option<Sender<Job>>,
    thread: Option<JoinHandle<()>>,
}

/// A process that a machine has spawned.
#[derive(Debug)]
pub struct Spawned {
    /// The process.
    pub child: Child,
    /// Refers to this process even after its PID is reused.
    pub pidfd: OwnedFd,
    /// A thread that ends when the process exits.
    pub watcher: JoinHandle<()>,
}

/// The result of a job, which may not have run yet.
#[derive(Debug)]
pub struct Pending<T>(Receiver<io::Result<T>>);

impl<T> Pending<T> {
    /// Waits for the job.
    pub fn wait(self) -> io::Result<T> {
        self.0.recv().map_err(|_| ended())?
    }
}

fn ended() -> io::Error {
    io::Error::other("the machine's thread has ended")
}

impl Machine {
    /// Starts the thread for jobs.
    pub fn start(name: String, isolation: Isolation) -> io::Result<Machine> {
        let (jobs, queue) = channel::<Job>();
        let thread = std::thread::Builder::new().name(name).spawn(crate::logging::inherit(move || {
            while let Ok(job) = queue.recv() {
                job();
            }
        }))?;
        Ok(Machine { isolation, jobs: Some(jobs), thread: Some(thread) })
    }

    /// The process id of the harness as the machine's processes see it; 0 if they cannot see it.
    pub fn harness_pid(&self) -> i32 {
        match self.isolation {
            Isolation::None => std::process::id().cast_signed(),
            Isolation::PidNamespace => 0,
        }
    }

    /// Hands a job to the machine's thread. Jobs run one at a time, in order.
    pub fn submit<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<Pending<T>> {
        let (answer, answered) = channel();
        let job = Box::new(move || {
            // The caller may no longer be waiting for the result.
            let _ = answer.send(job());
        });
        self.jobs.as_ref().ok_or_else(ended)?.send(job).map_err(|_| ended())?;
        Ok(Pending(answered))
    }

    /// Runs a job in the machine's thread and waits for its result.
    pub fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        self.submit(job)?.wait()
    }

    /// Spawns a process on the machine. `on_exit` runs when it has ended.
    ///
    /// The process should ask for a parent-death signal, which the kernel sends when the *thread* that
    /// spawned it ends. So each process has a thread, which lives as long as the process.
    pub fn spawn(
        &self,
        mut command: Command,
        on_exit: impl FnOnce() + Send + 'static,
    ) -> io::Result<Spawned> {
        let isolation = self.isolation;
        let (answer, answered) = channel();
        let mut spawn = move || -> io::Result<(Child, OwnedFd, OwnedFd)> {
            if isolation == Isolation::PidNamespace {
                namespace::isolate_processes(&mut command)?;
            }
            let child = command.spawn()?;
            let pidfd = pidfd_open(Pid::from_child(&child), PidfdFlags::empty())?;
            Ok((child, pidfd.try_clone()?, pidfd))
        };
        let watch = move || match spawn() {
            Ok((child, for_caller, pidfd)) => {
                // `spawn` waits for the answer, so this cannot fail.
                let _ = answer.send(Ok((child, for_caller)));
                // The descriptor is readable when the process has ended. A signal may interrupt the wait.
                while poll(&mut [PollFd::new(&pidfd, PollFlags::IN)], None) == Err(Errno::INTR) {}
                on_exit();
            }
            Err(error) => drop(answer.send(Err(error))),
        };
        // The new thread inherits the namespaces of the machine's thread, and the machine can go on with
        // other jobs.
        let watcher = self.run(|| std::thread::Builder::new().name("watcher".to_owned()).spawn(watch))?;
        let (child, pidfd) = answered.recv().map_err(|_| ended())??;
        Ok(Spawned { child, pidfd, watcher })
    }

    /// Ends the thread for jobs. The processes must have ended.
    pub fn stop(&mut self) {
        self.jobs = None;
        if let Some(thread) = self.thread.take() {
            // Even if a job had panicked, the thread has ended.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Stdio;

    use super::*;

    #[test]
    fn jobs_run_in_one_thread_and_a_panic_is_an_error() {
        let mut machine = Machine::start("n1".to_owned(), Isolation::None).unwrap();
        let id = || Ok(std::thread::current().id());
        let thread = machine.run(id).unwrap();
        assert_eq!(machine.run(id).unwrap(), thread);
        assert_ne!(std::thread::current().id(), thread);
        assert!(machine.run::<()>(|| panic!("as the test wants")).is_err());
        assert!(machine.run(id).is_err());
        machine.stop();
    }

    #[test]
    fn the_end_of_a_process_is_reported() {
        let machine = Machine::start("n1".to_owned(), Isolation::None).unwrap();
        let (sender, ended) = channel();
        let mut command = Command::new("cat");
        command.stdin(Stdio::piped());
        let mut spawned = machine.spawn(command, move || sender.send(()).unwrap()).unwrap();
        assert!(ended.try_recv().is_err());
        drop(spawned.child.stdin.take());
        ended.recv().unwrap();
        assert!(spawned.child.wait().unwrap().success());
        spawned.watcher.join().unwrap();
        assert!(machine.spawn(Command::new("/does/not/exist"), || {}).is_err());
    }
}
