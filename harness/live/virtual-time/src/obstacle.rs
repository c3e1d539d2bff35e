//! Why a program cannot go on in virtual time.

use std::io;
use std::time::Duration;

use rustix::io::Errno;

/// Something that a program does, and that virtual time cannot follow.
#[derive(Debug, thiserror::Error)]
pub enum Obstacle {
    /// A system call, or a use of one, that is not emulated.
    #[error("it uses {0}")]
    Unsupported(&'static str),
    /// The program wants to reach the Unix socket with this path.
    #[error("it uses a socket of a server outside the simulation: {0}")]
    ForeignSocket(String),
    /// A thread has used this much CPU time in one turn. No other thread runs meanwhile.
    #[error("a thread has computed for {} s without a system call that lets time pass", .0.as_secs())]
    Spins(Duration),
    /// A thread sleeps in the system call with this number, which is not parked.
    #[error("a thread waits in real time, in system call {0}")]
    Blocks(i64),
    /// The program has taken this much real time for less than a virtual second.
    #[error("it has taken {} s of real time for less than a virtual second", .0.as_secs())]
    Slow(Duration),
    /// The program has exceeded a limit. The text says how.
    #[error("{0}, which is Rashomon's limit")]
    Limit(String),
    /// A system call of the harness has failed.
    #[error("its processes cannot be controlled: {0}")]
    Io(#[from] io::Error),
}

impl From<Errno> for Obstacle {
    fn from(errno: Errno) -> Obstacle {
        Obstacle::Io(errno.into())
    }
}
