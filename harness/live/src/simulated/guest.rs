//! A live run of servers in virtual time.
//!
//! This executable starts again as a [guest](rashomon_process::guest), and carries out the run as usual. One
//! scheduler gives turns to its threads and to those of all programs.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rashomon_core::{DurationRange, Seed, Time, excerpt};
use rashomon_process::subprocess::Subprocess;
use rashomon_system_file::{Program, describe};
use rashomon_virtual_time::{Clocks, FOLDER, Host, NoStreams, Obstacle, Progress};

use super::calendar::{self, UPTIME};

/// The files in the host's folder, with the order for the guest and with what it has printed.
const ORDER: &str = "order";
const OUTPUT: &str = "output";
/// The virtual time between two calls of the observer.
const TICK: Duration = Duration::from_millis(100);

/// The namespaces and the files of a run in virtual time.
#[derive(Debug)]
pub struct Guest {
    host: Host,
}

/// Why a guest has not come to its end.
#[derive(Debug, thiserror::Error)]
pub enum GuestError {
    /// A program does something that virtual time cannot follow.
    #[error("{}at {at}, {obstacle}", program.as_ref().map_or_default(|name| format!("in `{name}`, ")))]
    Obstacle {
        /// The name of the program, if it is known.
        program: Option<String>,
        /// The time in the run.
        at: Time,
        /// What it does.
        obstacle: Obstacle,
    },
    /// The guest has failed, or could not be started.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Guest {
    /// The folder in memory in which a guest keeps its files.
    pub const FOLDER: &str = FOLDER;

    /// Creates the namespaces.
    pub fn new() -> io::Result<Guest> {
        Ok(Guest { host: Host::start()? })
    }

    /// The path by which this thread reaches a path of the guest below its [folder](Guest::FOLDER).
    pub fn reach(&self, path: &Path) -> PathBuf {
        self.host.reach(path)
    }

    /// Runs the guest with this order until it ends. `observe` gets the virtual time now and then. The guest
    /// learns when `interrupted` is set.
    pub fn run(
        &self,
        order: &[u8],
        program: &Program,
        (seed, latency): (Seed, DurationRange),
        observe: &mut dyn FnMut(Time),
        interrupted: &AtomicBool,
    ) -> Result<(), GuestError> {
        let [order_file, output_file] = [ORDER, OUTPUT].map(|name| self.reach(&Path::new(FOLDER).join(name)));
        fs::write(order_file, order)?;
        let ((input, mut interruption), output) = (io::pipe()?, File::create(&output_file)?);
        let mut command = Command::new("/proc/self/exe");
        // The folder is looked up again, since the guest has a /tmp of its own.
        command.args(Subprocess::Guest.arguments()).current_dir(std::env::current_dir()?);
        let streams = [input.into(), output.try_clone()?.into(), output.into()];
        let mut scheduler = self.host.spawn_guest(&command, &streams, latency, seed)?;
        let certified =
            calendar::date_of_certificates(&program.folder_in(&self.reach(FOLDER.as_ref())), seed);
        let date = certified.unwrap_or_else(|| calendar::date(seed));
        let (mut now, mut next_tick, mut has_interrupted) = (Duration::ZERO, Duration::ZERO, false);
        loop {
            if now >= next_tick {
                next_tick = now + TICK;
                observe(now.into());
            }
            if interrupted.load(Ordering::Relaxed) && !std::mem::replace(&mut has_interrupted, true) {
                interruption.write_all(b"\n")?;
            }
            match scheduler.run(Clocks { monotonic: UPTIME + now, wall: date + now }, &mut NoStreams) {
                Ok(Progress::WaitsUntil(next)) => now = next.saturating_sub(UPTIME),
                Ok(Progress::WaitsForInput) => {
                    return Err(io::Error::other("the harness in it is stuck").into());
                }
                Ok(Progress::Ended) => break,
                Err(obstacle) => {
                    return Err(GuestError::Obstacle {
                        program: scheduler.last_program(),
                        at: now.into(),
                        obstacle,
                    });
                }
            }
        }
        let status = self.host.end(scheduler)?;
        if status.success() {
            return Ok(());
        }
        let lines: Vec<String> = fs::read_to_string(output_file)?.lines().map(str::to_owned).collect();
        Err(io::Error::other(format!(
            "the harness in it {}{}",
            describe(status),
            excerpt("its output", &lines)
        ))
        .into())
    }

    /// The guest's side of [`Guest::run`]: returns the order, and sets `interrupted` on request.
    pub fn take_order(interrupted: &'static AtomicBool) -> io::Result<Vec<u8>> {
        let file = Path::new(FOLDER).join(ORDER);
        let order = fs::read(&file)?;
        // It may have secrets.
        fs::remove_file(file)?;
        std::thread::Builder::new().name("interruption".to_owned()).spawn(|| {
            // The end of the input counts too.
            let _ = io::stdin().read(&mut [0]);
            interrupted.store(true, Ordering::Relaxed);
        })?;
        Ok(order)
    }
}
