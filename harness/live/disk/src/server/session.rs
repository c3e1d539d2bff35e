//! One mount: how its requests reach the model, pass crash points and are recorded.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::SystemTime;

use fuser::{Errno, FileHandle, FileType, Notifier, Request};

use super::cache::Cache;
use super::syncs::OpenFiles;
use super::{NOT_POISONED, Shared, State};
use crate::model::{InodeId, Model, Name};
use crate::protocol::{Message, send};
use crate::{Event, Fate, Operation, UserId};

pub(super) type Listing = Vec<(OsString, InodeId, FileType)>;

/// Serves the requests of one mount. Clones share that mount.
#[derive(Clone)]
pub(super) struct Session {
    pub(super) shared: Arc<Shared>,
    /// The number of power failures before the mount.
    power_failures: u64,
    pub(super) notifier: Arc<OnceLock<Notifier>>,
    mount: Arc<Mutex<Mount>>,
    /// The user whose request is served: see [`Session::of`].
    pub(super) user: UserId,
}

/// State that is discarded when the disk is unmounted.
#[derive(Default)]
pub(super) struct Mount {
    pub(super) last_handle: u64,
    /// The entries of each open folder, as they were when the program began to read them.
    pub(super) listings: BTreeMap<u64, Listing>,
    pub(super) files: OpenFiles,
    pub(super) cache: Cache,
}

/// What an operation changes.
#[derive(Clone, Copy)]
pub(super) enum Subject<'a> {
    Name(&'a Name),
    Inode(InodeId),
    /// Pages of a file that have already changed in the kernel's cache. A kill does not undo that change.
    Cached(InodeId),
}

impl Session {
    pub(super) fn new(shared: Arc<Shared>, power_failures: u64) -> Session {
        Session { shared, power_failures, notifier: Arc::default(), mount: Arc::default(), user: 0 }
    }

    /// The session for a request that changes or syncs files.
    pub(super) fn of(&self, request: &Request) -> Session {
        Session { user: self.shared.lock().users.of_thread(request.pid()), ..self.clone() }
    }

    pub(super) fn mount(&self) -> MutexGuard<'_, Mount> {
        self.mount.lock().expect(NOT_POISONED)
    }

    pub(super) fn new_handle(&self) -> FileHandle {
        let mut mount = self.mount();
        mount.last_handle += 1;
        FileHandle(mount.last_handle)
    }

    /// Runs a part of a request in a thread of its own.
    pub(super) fn in_background(&self, rest: impl FnOnce(&Session) + Send + 'static) {
        let session = self.clone();
        // If the thread cannot start, the reply is dropped, which sends an error to the kernel.
        if let Err(error) = std::thread::Builder::new().spawn(move || rest(&session)) {
            self.shared.lock().fail(&error);
        }
    }

    pub(super) fn state(&self) -> Result<MutexGuard<'_, State>, Errno> {
        self.if_current(self.shared.lock())
    }

    pub(super) fn if_current<'a>(
        &self,
        state: MutexGuard<'a, State>,
    ) -> Result<MutexGuard<'a, State>, Errno> {
        if state.power_failures == self.power_failures { Ok(state) } else { Err(Errno::EIO) }
    }

    /// Serves a request that is neither a crash point nor recorded, because no power failure can undo it.
    pub(super) fn with<T>(&self, act: impl FnOnce(&mut Model) -> io::Result<T>) -> Result<T, Errno> {
        self.state()?.apply(act)
    }

    /// Serves a request that changes or syncs files.
    pub(super) fn change<T>(
        &self,
        call: &str,
        subject: Subject<'_>,
        detail: String,
        act: impl FnOnce(&mut Model) -> io::Result<T>,
    ) -> Result<T, Errno> {
        let (mut state, operation) = self.admit(call, subject, detail)?;
        state.record(self.user, operation, matches!(subject, Subject::Cached(_)), act)
    }

    /// Counts an operation, and holds it if it is an armed crash point.
    pub(super) fn admit(
        &self,
        call: &str,
        subject: Subject<'_>,
        detail: String,
    ) -> Result<(MutexGuard<'_, State>, Operation), Errno> {
        let mut state = self.state()?;
        let path = match subject {
            Subject::Name(name) => state.model.path_of(name),
            Subject::Inode(id) | Subject::Cached(id) => state.model.path(id),
        };
        if !state.are_points_suspended
            && let Some(class) = state.users.get(self.user).points.observe(call, &(self.shared.redact)(&path))
        {
            send(&state.harness, &Message::Event(self.user, Event::Held(class)))?;
            state.users.disarm();
            state.held = Some(self.user);
            // A mount has one thread, so all other requests wait as well.
            let released = self.shared.changed.wait_while(state, |state| state.held.is_some());
            state = self.if_current(released.expect(NOT_POISONED))?;
        }
        Ok((state, Operation { call: call.to_owned(), path, detail, fate: Fate::Kept }))
    }
}

impl State {
    /// Applies and records an operation, unless its program was killed.
    pub(super) fn record<T>(
        &mut self,
        user: UserId,
        operation: Operation,
        outlives_kill: bool,
        act: impl FnOnce(&mut Model) -> io::Result<T>,
    ) -> Result<T, Errno> {
        if self.users.get(user).is_interrupted && !outlives_kill {
            return Err(self.refuse(operation));
        }
        let start = self.model.window().end;
        let result = self.apply(act)?;
        self.trace.record(operation, start..self.model.window().end);
        Ok(result)
    }

    /// Records an operation that takes no effect, and returns its error.
    pub(super) fn refuse(&mut self, operation: Operation) -> Errno {
        let end = self.model.window().end;
        self.trace.record(Operation { fate: Fate::Interrupted, ..operation }, end..end);
        Errno::EIO
    }

    pub(super) fn apply<T>(&mut self, act: impl FnOnce(&mut Model) -> io::Result<T>) -> Result<T, Errno> {
        self.model.now = SystemTime::now();
        act(&mut self.model).map_err(|error| {
            if let Some(number) = error.raw_os_error() {
                return Errno::from_i32(number);
            }
            self.fail(&error);
            if error.kind() == io::ErrorKind::Unsupported { Errno::EOPNOTSUPP } else { Errno::EIO }
        })
    }
}
