//! Waits for many descriptors at once, with timeouts finer than the milliseconds of `mio`.
//!
//! The switch and every node process run one loop each. At tens of thousands of small messages a second,
//! passing work from thread to thread would cost more than the work itself.

use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::sync::Arc;
use std::time::Duration;

use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token, Waker};
use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// A set of descriptors to wait for. A closed descriptor is removed automatically.
///
/// A descriptor is reported only when it *becomes* ready. A caller that stops reading before the descriptor
/// would block must call [`Poller::again`].
#[derive(Debug)]
pub struct Poller {
    poll: Poll,
    events: Events,
    unfinished: Vec<u64>,
}

impl Poller {
    /// A poller without sources.
    pub fn new() -> io::Result<Poller> {
        Ok(Poller { poll: Poll::new()?, events: Events::with_capacity(128), unfinished: Vec::new() })
    }

    /// Adds a source, whose events have this token.
    pub fn add(&self, source: impl AsFd, token: u64, interest: Interest) -> io::Result<()> {
        let descriptor = source.as_fd().as_raw_fd();
        self.poll.registry().register(&mut SourceFd(&descriptor), Token(token as usize), interest)
    }

    /// Creates a waker with which other threads make [`Poller::wait`] return this token. A poller can have
    /// only one waker.
    pub fn waker(&self, token: u64) -> io::Result<Arc<Waker>> {
        Waker::new(self.poll.registry(), Token(token as usize)).map(Arc::new)
    }

    /// Makes the next wait report this token at once.
    pub fn again(&mut self, token: u64) {
        self.unfinished.push(token);
    }

    /// Waits no longer than `timeout`, or without a limit, and replaces `ready` by the tokens that are ready.
    pub fn wait(&mut self, timeout: Option<Duration>, ready: &mut Vec<u64>) -> io::Result<()> {
        ready.clear();
        ready.append(&mut self.unfinished);
        let timeout = if ready.is_empty() { timeout } else { Some(Duration::ZERO) };
        if let Some(timeout) = timeout.filter(|timeout| !timeout.is_zero()) {
            let timeout = Timespec::try_from(timeout).ok();
            match poll(&mut [PollFd::new(self.poll.registry(), PollFlags::IN)], timeout.as_ref()) {
                Ok(_) | Err(rustix::io::Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        match self.poll.poll(&mut self.events, timeout.map(|_| Duration::ZERO)) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(()),
            result => result?,
        }
        for token in self.events.iter().map(|event| event.token().0 as u64) {
            if !ready.contains(&token) {
                ready.push(token);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wake_from_another_thread_is_seen_once_unless_it_is_unfinished() {
        let mut poller = Poller::new().unwrap();
        let mut ready = Vec::new();
        let waker = poller.waker(7).unwrap();
        poller.wait(Some(Duration::ZERO), &mut ready).unwrap();
        assert!(ready.is_empty());
        std::thread::scope(|scope| scope.spawn(|| waker.wake().unwrap()).join().unwrap());
        for _ in 0..2 {
            poller.wait(None, &mut ready).unwrap();
            assert_eq!(ready, [7]);
            poller.again(7);
        }
        waker.wake().unwrap();
        poller.wait(None, &mut ready).unwrap();
        assert_eq!(ready, [7]);
        poller.wait(Some(Duration::from_nanos(1)), &mut ready).unwrap();
        assert!(ready.is_empty());
    }
}
