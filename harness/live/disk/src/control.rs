//! Starts the process that serves a disk, and controls it from the harness.

use std::io::{self, BufRead, BufReader};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::protocol::{Message, Reply, Request, send, send_descriptor};
use crate::{Class, Crash, Pattern, Phase, Rules, Snapshot};

/// Identifies one of the programs that share a disk. The only program of any other disk is 0.
pub type UserId = u16;

/// Something that a disk reports about its program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// An operation waits at a crash point.
    Held(Class),
    /// A sync begins.
    Sync {
        /// Whether it is delayed.
        is_slow: bool,
        /// Whether it fails.
        fails: bool,
    },
}

/// The process that serves a disk. Dropping it ends the process and discards the files.
#[derive(Debug)]
pub struct Server {
    control: Control,
    parent: Option<JoinHandle<()>>,
}

impl Server {
    /// Spawns `command`, which must call [`serve`](crate::serve). The calling thread must not be in a mount
    /// namespace that will have the disk. `on_event` must not block.
    pub fn start(
        mut command: Command,
        rules: Rules,
        on_event: impl Fn(UserId, Event) + Send + 'static,
    ) -> io::Result<Server> {
        let ((socket, stdin), (descriptors, stdout)) = (UnixStream::pair()?, UnixStream::pair()?);
        // Ctrl-C at the terminal must reach only the harness.
        command.process_group(0).stdin(OwnedFd::from(stdin)).stdout(OwnedFd::from(stdout));
        send(&socket, &rules)?;
        let ((sender, replies), messages) = (channel(), socket.try_clone()?);
        // The kernel kills the server when the thread that spawned it ends.
        let parent = Builder::new().name("disk".to_owned()).spawn(move || {
            if let Err(error) = run(command, messages, &sender, on_event) {
                let _ = sender.send(Err(error.to_string()));
            }
        })?;
        let connection = Arc::new(Connection { socket, descriptors, replies: Mutex::new(replies) });
        let control = Control { connection, user: 0 };
        let server = Server { control, parent: Some(parent) };
        server.control.check().map(|()| server)
    }

    /// Sends requests to the server.
    pub fn control(&self) -> &Control {
        &self.control
    }
}

fn run(
    mut command: Command,
    messages: UnixStream,
    replies: &Sender<Reply>,
    on_event: impl Fn(UserId, Event),
) -> io::Result<()> {
    let mut process = command.spawn()?;
    // `command` still holds the server's ends of the sockets. They must be closed, or the loop below would
    // not notice when the server exits.
    drop(command);
    for message in BufReader::new(messages).lines().map_while(|line| serde_json::from_str(&line.ok()?).ok()) {
        match message {
            Message::Reply(reply) => drop(replies.send(reply)),
            Message::Event(user, event) => on_event(user, event),
        }
    }
    process.kill()?;
    process.wait().map(drop)
}

impl Drop for Server {
    fn drop(&mut self) {
        // Both calls fail only if the server has already ended.
        let _ = self.control.connection.socket.shutdown(Shutdown::Both);
        let _ = self.parent.take().map(JoinHandle::join);
    }
}

/// A handle for sending commands to a disk's server. It works from any thread, even while the disk holds an
/// operation at a crash point.
#[derive(Clone, Debug)]
pub struct Control {
    connection: Arc<Connection>,
    user: UserId,
}

#[derive(Debug)]
struct Connection {
    socket: UnixStream,
    descriptors: UnixStream,
    replies: Mutex<Receiver<Reply>>,
}

impl Control {
    /// The handle for one of several programs that share the disk. Phases, crash points, faults of syncs and
    /// interruptions then concern only that program.
    #[must_use]
    pub fn for_user(&self, user: UserId) -> Control {
        Control { user, ..self.clone() }
    }

    /// On a shared disk, declares that the program consists of this process and its descendants.
    pub fn set_root(&self, process: u32) -> io::Result<()> {
        self.ask(&Request::SetRoot(process))
    }

    /// Lets a held operation of any program continue, and holds no other while `act` runs.
    pub fn without_points<T>(&self, act: impl FnOnce() -> T) -> T {
        // If the server has failed, it holds nothing either. `check` reports that.
        let _ = self.ask::<()>(&Request::SuspendPoints(true));
        let result = act();
        let _ = self.ask::<()>(&Request::SuspendPoints(false));
        result
    }

    /// Mounts the disk in the namespace of the calling thread.
    pub fn mount(&self, folder: &Path) -> io::Result<()> {
        send_descriptor(&self.connection.descriptors, crate::mount(folder)?)?;
        self.ask(&Request::Mount)
    }

    /// Sets the phase that begins with the next [`announce_start`](crate::announce_start).
    pub fn expect_start(&self, phase: Phase) -> io::Result<()> {
        self.ask(&Request::ExpectStart(phase))
    }

    /// Begins [`Phase::Serving`].
    pub fn mark_ready(&self) -> io::Result<()> {
        self.ask(&Request::MarkReady)
    }

    /// Records that the program is down: no operation is held, delayed or failed until its next start.
    /// Returns whether a request is already being held or delayed.
    pub fn mark_down(&self) -> io::Result<bool> {
        self.ask(&Request::MarkDown)
    }

    /// Delays each later sync by a time between the two limits, which `seed` chooses. `None` ends the delays.
    pub fn delay_syncs(&self, limits: Option<(Duration, Duration)>, seed: u64) -> io::Result<()> {
        self.ask(&Request::DelaySyncs(limits, seed))
    }

    /// Turns sync failures on or off. When they are on, the first sync fails and drops its dirty pages, the
    /// next few succeed, and all later syncs fail.
    pub fn fail_syncs(&self, fail: bool) -> io::Result<()> {
        self.ask(&Request::FailSyncs(fail))
    }

    /// Makes the next power failure lose everything that was not synced, since a failed sync wrote nothing.
    /// Until then, every sync fails.
    pub fn mark_failed_sync(&self) -> io::Result<()> {
        self.ask(&Request::MarkFailedSync)
    }

    /// The number of operations of each class so far.
    pub fn classes(&self) -> io::Result<Vec<(Class, u64)>> {
        self.ask(&Request::Classes)
    }

    /// Sets crash points. The first operation that matches a pattern, after the pattern's `skip` earlier
    /// matches, is held before it takes effect. All later requests wait behind that operation.
    pub fn arm(&self, patterns: Vec<Pattern>) -> io::Result<()> {
        self.ask(&Request::Arm(patterns))
    }

    /// Undoes [`Control::arm`] for all programs, and lets a held request continue.
    pub fn disarm(&self) -> io::Result<()> {
        self.ask(&Request::Disarm)
    }

    /// Fails the held and delayed requests, and all changes until [`Control::mark_down`]. This is needed
    /// because a killed process cannot exit while it waits for a FUSE reply. Send SIGKILL first, so that the
    /// program never sees the error.
    pub fn interrupt(&self) -> io::Result<()> {
        self.ask(&Request::Interrupt)
    }

    /// Records that the program was killed, and returns its last file operations.
    pub fn killed(&self) -> io::Result<Crash> {
        self.ask(&Request::Crash(None))
    }

    /// Simulates a power failure, which loses a random part of the unsynced changes. Existing mounts stop
    /// working, since the kernel still caches their old contents.
    pub fn power_off(&self, seed: u64) -> io::Result<Crash> {
        self.ask(&Request::Crash(Some(seed)))
    }

    /// The files as they are now. An error if their sizes add up to more than `max_bytes`.
    pub fn snapshot(&self, max_bytes: u64) -> io::Result<Snapshot> {
        let (reader, writer) = UnixStream::pair()?;
        send_descriptor(&self.connection.descriptors, writer)?;
        self.ask(&Request::Snapshot(max_bytes)).map(|()| Snapshot(reader))
    }

    /// Limits the free space to `blocks` blocks of 4 KiB; `None` removes the limit. Returns whether an
    /// operation has run out of space since the last call.
    pub fn limit_space(&self, blocks: Option<u64>) -> io::Result<bool> {
        self.ask(&Request::LimitSpace(blocks))
    }

    /// Returns an error if the disk has ever failed a request that a real disk would have served.
    pub fn check(&self) -> io::Result<()> {
        self.ask(&Request::Check)
    }

    /// The id of the server's process.
    pub fn process_id(&self) -> io::Result<i32> {
        self.ask(&Request::ProcessId)
    }

    fn ask<T: DeserializeOwned>(&self, request: &Request) -> io::Result<T> {
        let replies = self.connection.replies.lock().unwrap_or_else(PoisonError::into_inner);
        if send(&self.connection.socket, &(self.user, request)).is_err() {
            // Closing the socket ends the thread that reads replies. That thread may report a more precise
            // error.
            let _ = self.connection.socket.shutdown(Shutdown::Both);
        }
        let reply =
            replies.recv().map_err(|_| io::Error::other("the process of the file system has ended"))?;
        Ok(serde_json::from_value(reply.map_err(io::Error::other)?)?)
    }
}
