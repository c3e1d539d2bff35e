//! What a *guest* asks of its scheduler.
//!
//! To simulate servers, a whole live run takes place in virtual time. Its harness and its supervisors are
//! then the guest. They work as usual, except that they leave TCP and the clocks of programs to the
//! scheduler.

use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::unix::fs::MetadataExt;

use rashomon_core::WallClock;
pub use rashomon_linux::guest::is_active;
use rashomon_linux::guest::{ask, ask_for_file};
use serde::{Deserialize, Serialize};

use crate::clock::Clock;

/// A request. Its *machine* is the network namespace of the calling thread.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Gives the machine this address. The answer is a file that has its packets, as a TUN device would.
    Connect(Ipv4Addr),
    /// Lets ports of the machine's localhost lead to other machines.
    SharePorts {
        /// The ports that other machines reach at this one.
        own: Vec<u16>,
        /// Where the other ports lead.
        remote: Vec<SocketAddrV4>,
    },
    /// Sets how often the machine's TCP retransmits a packet before it gives up.
    SetRetries(u16),
    /// The answer is a file like `/proc/net/tcp` for the [namespace](network_namespace) with this number.
    TcpTable(u64),
    /// Sets the wall clock of the programs that the calling process starts.
    SetClock {
        /// The clock, as a function of the time of the run.
        wall: WallClock,
        /// The clock of the run.
        run: Clock,
    },
    /// The answer is how often those programs have read a wrong clock.
    WrongReadings,
}

impl Request {
    /// Sends a request whose answer is a number.
    pub fn send(&self) -> io::Result<u64> {
        ask(&serde_json::to_vec(self)?)
    }

    /// Sends a request whose answer is a file.
    pub fn open(&self) -> io::Result<File> {
        ask_for_file(&serde_json::to_vec(self)?)
    }
}

/// The number of the network namespace of the thread that has this folder in `/proc`.
pub fn network_namespace(folder: &str) -> io::Result<u64> {
    Ok(fs::metadata(format!("{folder}/ns/net"))?.ino())
}
