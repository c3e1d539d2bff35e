//! The process that serves a disk. One thread answers the harness, and one answers the kernel.

mod session;

mod cache;
mod syncs;
mod users;

mod calls;
mod fuse;

use std::fs::{self, File};
use std::io::{self, BufRead, BufWriter, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::SystemTime;

use rustix::process::{Signal, getegid, geteuid, set_parent_process_death_signal};
use serde_json::{Value, json};

use crate::evidence::Trace;
use crate::model::{Attributes, Model};
use crate::protocol::{Message, Request, receive_descriptor, send};
use crate::snapshot::BUFFER;
use crate::{Phase, UserId};
use session::Session;
use users::Users;

const NOT_POISONED: &str = "no thread of the disk has panicked";

struct Shared {
    state: Mutex<State>,
    /// Signals each request of the harness, which may end the wait of an operation.
    changed: Condvar,
    redact: fn(&str) -> String,
}

struct State {
    model: Model,
    users: Users,
    trace: Trace,
    /// The user whose operation waits at a crash point.
    held: Option<UserId>,
    are_points_suspended: bool,
    power_failures: u64,
    /// The first failure of the disk itself.
    failure: Option<String>,
    harness: UnixStream,
}

/// Serves a disk until the harness ends. The data is kept in an unnamed file in `folder`.
///
/// `redact` removes secrets from the paths of crash points. That must happen here: once the numbers in a path
/// are replaced by `#`, a secret no longer matches.
pub fn serve(folder: &Path, redact: fn(&str) -> String) -> io::Result<()> {
    // The server cannot rely on the end of its input: a killed harness keeps its sockets open while one of
    // its threads waits for this disk.
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let mut lines = io::stdin().lock().lines().map_while(Result::ok);
    let rules = serde_json::from_str(&lines.next().unwrap_or_default())?;
    // The file is created and then unlinked, since some file systems lack `O_TMPFILE`.
    let path = folder.join("pages");
    let store = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
    fs::remove_file(path)?;
    let (uid, gid) = (geteuid().as_raw(), getegid().as_raw());
    let root = Attributes { mode: libc::S_IFDIR | 0o755, uid, gid, ..Attributes::default() };
    let state = State {
        model: Model::new(rules, Box::new(store), root, SystemTime::now()),
        users: Users::default(),
        trace: Trace::default(),
        held: None,
        are_points_suspended: false,
        power_failures: 0,
        failure: None,
        harness: io::stdin().as_fd().try_clone_to_owned()?.into(),
    };
    let shared = Arc::new(Shared { state: Mutex::new(state), changed: Condvar::new(), redact });
    for line in lines {
        let mut state = shared.lock();
        let reply =
            shared.answer(&mut state, serde_json::from_str(&line)?).map_err(|error| error.to_string());
        shared.changed.notify_all();
        if send(&state.harness, &Message::Reply(reply)).is_err() {
            break;
        }
    }
    Ok(())
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect(NOT_POISONED)
    }

    fn answer(self: &Arc<Self>, state: &mut State, (id, request): (UserId, Request)) -> io::Result<Value> {
        let user = state.users.get(id);
        match request {
            Request::Mount => self.start_session(state.power_failures)?,
            Request::ExpectStart(phase) => user.points.next_phase = Some(phase),
            Request::SetRoot(process) => state.users.set_root(id, process),
            Request::MarkReady => user.points.phase = user.points.phase.and(Some(Phase::Serving)),
            Request::MarkDown => {
                (user.points.phase, user.points.next_phase) = (None, None);
                user.is_interrupted = false;
                return Ok(json!(state.held == Some(id) || user.syncs.waiting > 0));
            }
            Request::DelaySyncs(limits, seed) => user.syncs.set_delay(limits, seed),
            Request::FailSyncs(fail) => user.syncs.set_failing(fail),
            Request::MarkFailedSync => state.model.has_failed_sync |= !state.users.is_shared,
            Request::Classes => return Ok(json!(user.points.counts.iter().collect::<Vec<_>>())),
            Request::Arm(patterns) => user.points.arm(patterns),
            Request::Disarm => {
                state.users.disarm();
                state.held = None;
            }
            Request::SuspendPoints(are_suspended) => {
                state.are_points_suspended = are_suspended;
                state.held = None;
            }
            Request::Interrupt => {
                user.is_interrupted = true;
                state.held.take_if(|held| *held == id);
            }
            Request::Crash(seed) => {
                state.model.now = SystemTime::now();
                state.power_failures += u64::from(seed.is_some());
                let outcome = match seed {
                    Some(seed) => state.model.power_off(seed).inspect_err(|error| state.fail(error))?,
                    None => state.model.kill(),
                };
                return Ok(json!(state.trace.crash(&outcome, state.model.window().start, seed.is_some())));
            }
            Request::Snapshot(max_bytes) => self.send_snapshot(&state.model, max_bytes)?,
            Request::LimitSpace(pages) => return Ok(json!(state.model.limit_space(pages))),
            Request::ProcessId => return Ok(json!(std::process::id())),
            Request::Check => {
                state.failure.clone().map_or(Ok(()), |failure| Err(io::Error::other(failure)))?;
            }
        }
        Ok(Value::Null)
    }

    /// Takes a snapshot now, and sends it in the background.
    fn send_snapshot(self: &Arc<Self>, model: &Model, max_bytes: u64) -> io::Result<()> {
        let stream = UnixStream::from(receive_descriptor(io::stdout())?);
        let (entries, blocks) = model.snapshot(max_bytes)?;
        let shared = Arc::clone(self);
        // After an error, the harness sees a stream that ends too early.
        let run = move || {
            send(&stream, &entries)?;
            let mut stream = BufWriter::with_capacity(BUFFER, stream);
            for block in blocks {
                let bytes = shared.lock().model.read_block(&block)?;
                stream.write_all(&bytes)?;
            }
            stream.flush()
        };
        std::thread::Builder::new().spawn(run).map(drop)
    }

    /// Serves a new mount until it is unmounted.
    fn start_session(self: &Arc<Self>, power_failures: u64) -> io::Result<()> {
        let (files, device) =
            (Session::new(Arc::clone(self), power_failures), receive_descriptor(io::stdout())?);
        let (acl, config) = (fuser::SessionACL::All, fuser::Config::default());
        let session = fuser::Session::from_fd(files.clone(), device, acl, config)?;
        files.notifier.get_or_init(|| session.notifier());
        let shared = Arc::clone(self);
        let run = move || session.run().unwrap_or_else(|error| shared.lock().fail(&error));
        std::thread::Builder::new().spawn(run).map(drop)
    }
}

impl State {
    fn fail(&mut self, error: &io::Error) {
        self.failure.get_or_insert_with(|| error.to_string());
    }
}
