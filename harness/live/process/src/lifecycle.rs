//! The life cycle of a node's process.
//!
//! | method | state before | state after |
//! |---|---|---|
//! | `start` | `Killed`, `Exited` | `Running` |
//! | `attach_external` | `Killed` | `External` |
//! | `end` | `Running`, `External` | `Killed`, `Crashed`, `Exited` |
//! | `crash_external` | any state but `Running` | `Crashed` |
//! | `revive` | `Crashed` | `Exited` |
//! | `keep_down` | any state but `Running` | `Killed` |
//! | `shut_down` | any state | `Killed` |
//!
//! A running node also becomes ready, and may be paused. The two are independent: a fault can pause a node
//! that is still starting, and the report that it is ready can arrive during the pause.
//!
//! The state is the harness's own record. A process that dies stays `Running` until its world notices that
//! and calls `end`. So any other transition is a bug of the harness and panics. A program cannot cause it.

use rashomon_core::{Deadline, Time};

/// Whether a node has a process, and if not, why not. `P` is the world's handle of a process.
#[derive(Debug)]
pub enum ProcessState<P> {
    /// The process exists. It may be starting or paused.
    Running(P),
    /// A fault killed the process, or it was never started.
    Killed,
    /// The process ended by itself or did not get ready, and the node stays down. The text says why.
    Crashed(String),
    /// The process exited in an allowed way, and restarts at this time.
    Exited(Time),
    /// The process runs on another host, or in a pod.
    External,
}

/// The state machine of one node. It only records transitions; the world starts and signals the process.
#[derive(Debug)]
pub struct Lifecycle<P> {
    state: ProcessState<P>,
    is_ready: bool,
    is_paused: bool,
    /// The time by which the node must be ready. It outlasts the process, so that a program which keeps
    /// exiting and restarting can be held to its first deadline.
    deadline: Deadline,
}

impl<P> Default for Lifecycle<P> {
    fn default() -> Self {
        Lifecycle::new()
    }
}

impl<P> Lifecycle<P> {
    /// A node that was never started.
    pub fn new() -> Self {
        Lifecycle {
            state: ProcessState::Killed,
            is_ready: false,
            is_paused: false,
            deadline: Deadline::NEVER,
        }
    }

    /// Records a new process, which must be ready by `deadline`.
    pub fn start(&mut self, process: P, deadline: Deadline) {
        assert!(self.can_start(), "only a node that was killed or has exited can start");
        self.state = ProcessState::Running(process);
        self.deadline = deadline;
    }

    /// Records that the node runs on another host, and must be ready by `deadline`.
    pub fn attach_external(&mut self, deadline: Deadline) {
        assert!(self.is_killed(), "only a node that is not started can be external");
        self.state = ProcessState::External;
        self.deadline = deadline;
    }

    /// Records that the node has finished starting. A repeated report changes nothing.
    pub fn mark_ready(&mut self) {
        assert!(!self.is_down(), "a node that is down cannot get ready");
        self.is_ready = true;
    }

    /// Records that a fault has paused the process.
    pub fn pause(&mut self) {
        assert!(!self.is_down(), "only a process can be paused");
        self.is_paused = true;
    }

    /// Records the end of a pause. A paused node cannot get ready, so it now has at least until `deadline`.
    pub fn resume(&mut self, deadline: Deadline) {
        assert!(self.is_paused, "only a paused process can be resumed");
        self.is_paused = false;
        self.extend_deadline(deadline);
    }

    /// Records the end of the process, and returns its handle. `next` says why the node is down.
    pub fn end(&mut self, next: ProcessState<P>) -> Option<P> {
        assert!(!self.is_down(), "a node that is down cannot end again");
        let process = self.replace(next);
        assert!(self.is_down(), "a node must be down after its end");
        process
    }

    /// Takes a node that runs elsewhere out of the run.
    pub fn crash_external(&mut self, reason: String) {
        assert!(!self.is_alive(), "a local process must end instead");
        self.replace(ProcessState::Crashed(reason));
    }

    /// Schedules the restart of a node, if it has crashed.
    pub fn revive(&mut self, at: Time) {
        if let ProcessState::Crashed(_) = self.state {
            self.state = ProcessState::Exited(at);
        }
    }

    /// Treats a node without a process as killed. This cancels a scheduled restart, and forgets a crash.
    pub fn keep_down(&mut self) {
        assert!(!self.is_alive(), "a process must end before its node is kept down");
        self.replace(ProcessState::Killed);
    }

    /// Takes the node down at the end of a run. Returns the process, if any, which the caller must kill.
    pub fn shut_down(&mut self) -> Option<P> {
        self.replace(ProcessState::Killed)
    }

    fn replace(&mut self, next: ProcessState<P>) -> Option<P> {
        self.is_ready = false;
        self.is_paused = false;
        match std::mem::replace(&mut self.state, next) {
            ProcessState::Running(process) => Some(process),
            _ => None,
        }
    }

    /// The time by which the node must be ready.
    pub fn deadline(&self) -> &Deadline {
        &self.deadline
    }

    /// Sets the time by which the node must be ready.
    pub fn set_deadline(&mut self, deadline: Deadline) {
        self.deadline = deadline;
    }

    /// Moves the deadline to this time, unless it is later already.
    pub fn extend_deadline(&mut self, deadline: Deadline) {
        if deadline.time() > self.deadline.time() {
            self.deadline = deadline;
        }
    }

    /// The state of the node's process.
    pub fn state(&self) -> &ProcessState<P> {
        &self.state
    }

    /// The process, if it is running.
    pub fn process(&self) -> Option<&P> {
        if let ProcessState::Running(process) = &self.state { Some(process) } else { None }
    }

    /// Like [`Lifecycle::process`], but mutable.
    pub fn process_mut(&mut self) -> Option<&mut P> {
        if let ProcessState::Running(process) = &mut self.state { Some(process) } else { None }
    }

    /// The time of the scheduled restart, if there is one.
    pub fn restart_at(&self) -> Option<Time> {
        if let ProcessState::Exited(at) = self.state { Some(at) } else { None }
    }

    fn can_start(&self) -> bool {
        matches!(self.state, ProcessState::Killed | ProcessState::Exited(_))
    }

    /// Whether a fault killed the process, or it was never started.
    pub fn is_killed(&self) -> bool {
        matches!(self.state, ProcessState::Killed)
    }

    /// Whether the process ended by itself or did not get ready, and no restart is scheduled.
    pub fn has_crashed(&self) -> bool {
        matches!(self.state, ProcessState::Crashed(_))
    }

    /// Whether the process runs on another host, or in a pod.
    pub fn is_external(&self) -> bool {
        matches!(self.state, ProcessState::External)
    }

    /// Whether the node has a process on this machine, even a paused one.
    pub fn is_alive(&self) -> bool {
        self.process().is_some()
    }

    /// Whether the node has no process, neither on this machine nor on another host.
    pub fn is_down(&self) -> bool {
        !self.is_alive() && !self.is_external()
    }

    /// Whether the node has a process on this machine that is not paused.
    pub fn is_running(&self) -> bool {
        self.is_alive() && !self.is_paused
    }

    /// Whether the node is on its way to being ready, so that its deadline applies.
    pub fn is_starting(&self) -> bool {
        !self.is_down() && !self.is_paused && !self.is_ready
    }

    /// Whether the node has become ready.
    pub fn is_ready(&self) -> bool {
        self.is_ready
    }

    /// Whether a fault has paused the node.
    pub fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// Why the node stays out of service unless the harness acts: it is paused, killed or crashed.
    pub fn problem(&self) -> Option<&str> {
        match &self.state {
            _ if self.is_paused => Some("is paused"),
            ProcessState::Killed => Some("is not running"),
            ProcessState::Crashed(reason) => Some(reason),
            ProcessState::Running(_) | ProcessState::Exited(_) | ProcessState::External => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(time: u64) -> Deadline {
        rashomon_core::ActiveClock::default().deadline(Time(time), std::time::Duration::ZERO)
    }

    fn started() -> Lifecycle<&'static str> {
        let mut node = Lifecycle::new();
        node.start("first", at(10));
        node
    }

    #[test]
    fn a_new_process_is_neither_ready_nor_paused() {
        let mut node = started();
        node.mark_ready();
        node.pause();
        assert_eq!(node.end(ProcessState::Killed), Some("first"));
        assert_eq!(node.problem(), Some("is not running"));
        node.start("second", at(20));
        assert!(node.is_starting());
        assert_eq!(node.shut_down(), Some("second"));
        assert_eq!(node.shut_down(), None);
    }

    #[test]
    fn a_pause_suspends_the_deadline_and_never_shortens_it() {
        let mut node = started();
        for (offered, expected) in [(5, 10), (30, 30)] {
            node.pause();
            assert!(!node.is_starting());
            node.resume(at(offered));
            assert!(node.is_starting());
            assert_eq!(node.deadline().time(), Time(expected));
        }
    }

    #[test]
    fn readiness_may_be_reported_during_a_pause_and_twice() {
        let mut node = started();
        node.pause();
        node.mark_ready();
        node.mark_ready();
        assert!(node.is_ready());
        assert_eq!(node.problem(), Some("is paused"));
    }

    #[test]
    fn a_fault_cancels_the_restart_of_a_revived_node() {
        let mut node = started();
        node.end(ProcessState::Crashed("exited with status 1".to_owned()));
        assert_eq!(node.problem(), Some("exited with status 1"));
        node.revive(Time(7));
        assert_eq!(node.restart_at(), Some(Time(7)));
        node.keep_down();
        assert_eq!(node.restart_at(), None);
    }

    #[test]
    fn an_external_node_can_miss_its_deadline() {
        let mut node = Lifecycle::<()>::new();
        node.attach_external(at(10));
        assert!(node.is_starting());
        assert_eq!(node.end(ProcessState::Crashed("was not ready".to_owned())), None);
        assert!(node.is_down());
    }

    #[test]
    #[should_panic(expected = "can start")]
    fn a_node_cannot_have_two_processes() {
        started().start("second", at(20));
    }

    #[test]
    #[should_panic(expected = "a process must end")]
    fn a_running_process_cannot_be_forgotten() {
        started().keep_down();
    }
}
