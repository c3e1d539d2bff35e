//! Starts programs in namespaces of their own, where they get the same process ids and paths in every run.

mod channel;
mod server;

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rashomon_core::{DurationRange, Seed};
use rashomon_linux::mount::path_of;
use rashomon_process::subprocess::Subprocess;
use rustix::net::{AddressFamily, Shutdown, SocketFlags, SocketType, shutdown, socketpair};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};

use crate::network::Network;
use crate::{Clocks, Obstacle, Progress, Scheduler, Streams, calls};
use channel::{Channel, Launch, Order, Reply};
pub use server::serve;

/// A folder in memory that the programs of one host share. It is empty at first.
pub const FOLDER: &str = "/dev/shm";
/// How many bytes the files in that folder may have.
pub(crate) const MAX_DATA: u64 = 2 << 30;

const OPEN_FILES: u64 = 16_384;

/// The file system of that folder.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Data {
    pub(crate) device: u64,
    /// A real time before its first file.
    pub(crate) created: SystemTime,
}

/// The machine of some programs. Dropping it ends them, and deletes their files.
///
/// It runs this executable as a [`Subprocess`], which must call [`serve`].
#[derive(Debug)]
pub struct Host {
    server: Server,
    folder: File,
    data: Data,
}

#[derive(Debug)]
struct Server {
    process: Child,
    channel: Channel,
}

impl Host {
    /// Creates the namespaces. An error says what this machine lacks.
    pub fn start() -> io::Result<Host> {
        calls::patch()?;
        // We have a descriptor for each socket and each waiting thread of all runs. Programs inherit the
        // limit.
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        let current = current.map(|current| current.max(OPEN_FILES.min(maximum.unwrap_or(u64::MAX))));
        setrlimit(Resource::Nofile, Rlimit { current, maximum })?;
        // The times of files come from this clock, which lags behind the exact one.
        let created = UNIX_EPOCH
            + Duration::try_from(clock_gettime(ClockId::RealtimeCoarse)).map_err(io::Error::other)?;
        let (own, other) =
            socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?;
        // With a process group of its own, it does not get the Ctrl-C of a terminal.
        let process = Command::new("/proc/self/exe")
            .args(Subprocess::VirtualTime.arguments())
            .process_group(0)
            .stdin(other)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        let server = Server { process, channel: Channel(own) };
        let (_, folder) = server.reply_with_descriptor()?;
        let folder = File::from(folder);
        let data = Data { device: folder.metadata()?.dev(), created };
        Ok(Host { server, folder, data })
    }

    /// The path by which this thread reaches a path that programs see below [`FOLDER`].
    pub fn reach(&self, path: &Path) -> PathBuf {
        path_of(&self.folder).join(path.strip_prefix(FOLDER).expect("the path is in the host's folder"))
    }

    /// Starts a program with these standard streams. It does nothing until it is [run](Scheduler::run).
    pub fn spawn(&self, command: &Command, streams: &[OwnedFd; 3], seed: Seed) -> io::Result<Scheduler> {
        self.launch(command, streams, None, seed)
    }

    /// Like [`Host::spawn`], for a [guest](rashomon_process::guest) whose packets have this latency.
    pub fn spawn_guest(
        &self,
        command: &Command,
        streams: &[OwnedFd; 3],
        latency: DurationRange,
        seed: Seed,
    ) -> io::Result<Scheduler> {
        self.launch(command, streams, Some(Network::new(latency, seed.split("network"))?), seed)
    }

    fn launch(
        &self,
        command: &Command,
        streams: &[OwnedFd; 3],
        network: Option<Network>,
        seed: Seed,
    ) -> io::Result<Scheduler> {
        let launch = Launch {
            program: command.get_program().to_owned(),
            arguments: command.get_args().map(Into::into).collect(),
            environment: command
                .get_envs()
                .map(|(name, value)| (name.into(), value.map(Into::into)))
                .collect(),
            folder: command.get_current_dir().map(Into::into),
            is_guest: network.is_some(),
        };
        self.server.channel.send(&Order::Start(launch), &streams.each_ref().map(AsFd::as_fd))?;
        let (id, listener) = self.server.reply_with_descriptor()?;
        let mut program = Scheduler::new(listener.into(), id, self.data, network, seed)?;
        program.settle(&mut NoStreams).map_err(io::Error::other)?;
        Ok(program)
    }

    /// Kills what is left of a program, and returns the status of its first process.
    pub fn end(&self, mut program: Scheduler) -> io::Result<ExitStatus> {
        program.kill();
        self.server.channel.send(&Order::Reap(program.inner_id), &[])?;
        Ok(ExitStatus::from_raw(self.server.reply()?.0))
    }
}

impl Server {
    fn reply(&self) -> io::Result<(i32, Vec<OwnedFd>)> {
        let received = self.channel.receive::<Reply>()?;
        let (reply, descriptors) =
            received.ok_or_else(|| io::Error::other("the host of programs has ended"))?;
        Ok((reply.map_err(io::Error::other)?, descriptors))
    }

    fn reply_with_descriptor(&self) -> io::Result<(i32, OwnedFd)> {
        let (number, mut descriptors) = self.reply()?;
        Ok((number, descriptors.pop().ok_or_else(|| io::Error::other("too many files are open"))?))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // These calls fail only if the process has ended already.
        let _ = shutdown(&self.channel.0, Shutdown::Both);
        let _ = self.process.wait();
    }
}

/// Checks once that this machine can run programs in virtual time. The error says why it cannot.
pub fn check() -> Result<(), String> {
    static RESULT: LazyLock<Result<(), String>> = LazyLock::new(|| {
        try_out().map_err(|obstacle| match obstacle {
            Obstacle::Io(error) => error.to_string(),
            other => format!("`sleep` does not run: {other}"),
        })
    });
    RESULT.clone()
}

/// Lets a program sleep for an hour.
fn try_out() -> Result<(), Obstacle> {
    const HOUR: Duration = Duration::from_hours(1);
    let host = Host::start()?;
    let null = || File::options().read(true).write(true).open("/dev/null").map(OwnedFd::from);
    let mut command = Command::new("sleep");
    let mut program =
        host.spawn(command.arg(HOUR.as_secs().to_string()), &[null()?, null()?, null()?], Seed(0))?;
    let mut now = Duration::ZERO;
    while let Progress::WaitsUntil(next) =
        program.run(Clocks { monotonic: now, wall: now }, &mut NoStreams)?
    {
        now = next;
    }
    let status = host.end(program)?;
    if status.success() && now >= HOUR {
        return Ok(());
    }
    Err(io::Error::other(format!("`sleep` has ended after {now:?} instead of an hour, with {status}")).into())
}

/// The streams of a program whose caller has no pipes.
#[derive(Debug)]
pub struct NoStreams;

impl Streams for NoStreams {
    fn transfer(&mut self) -> Result<bool, Obstacle> {
        Ok(false)
    }
}
