//! One mount: how its requests reach the model, pass crash points and are recorded.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::SystemTime;

use fuser::{Errno, FileType};

use super::{Gate, Shared, State};
use crate::model::{InodeId, Model, Name};
use crate::protocol::{Message, send};
use crate::{Fate, Operation};

pub(super) type Listing = Vec<(OsString, InodeId, FileType)>;

pub(super) struct Session {
    shared: Arc<Shared>,
    /// The number of power failures before the mount.
    power_failures: u64,
    /// The entries of each open folder, as they were when the program began to read them.
    pub(super) listings: Mutex<BTreeMap<u64, Listing>>,
    pub(super) next_handle: AtomicU64,
}

/// What an operation changes.
#[derive(Clone, Copy)]
pub(super) enum Subject<'a> {
    Name(&'a Name),
    Inode(InodeId),
    /// Mapped pages that the kernel writes back. They outlive a killed process.
    Mapping(InodeId),
}

impl Session {
    pub(super) fn new(shared: Arc<Shared>, power_failures: u64) -> Session {
        Session { shared, power_failures, listings: Mutex::default(), next_handle: AtomicU64::new(0) }
    }

    pub(super) fn state(&self) -> Result<MutexGuard<'_, State>, Errno> {
        self.if_current(self.shared.lock())
    }

    fn if_current<'a>(&self, state: MutexGuard<'a, State>) -> Result<MutexGuard<'a, State>, Errno> {
        if state.power_failures == self.power_failures { Ok(state) } else { Err(Errno::EIO) }
    }

    /// Serves a request that no power failure can undo.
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
        let mut state = self.state()?;
        let path = match subject {
            Subject::Name(name) => state.model.path_of(name),
            Subject::Inode(id) | Subject::Mapping(id) => state.model.path(id),
        };
        if let Some(class) = state.points.observe(call, &(self.shared.redact)(&path)) {
            send(&state.harness, &Message::Held(class))?;
            state.gate = Gate::Holding;
            // A mount has one thread, so all other requests wait as well.
            let released = self.shared.gate_changed.wait_while(state, |state| state.gate == Gate::Holding);
            state = self.if_current(released.map_err(|_| Errno::EIO)?)?;
        }
        let operation = |fate| Operation { call: call.to_owned(), path, detail, fate };
        let start = state.model.window().end;
        if state.gate == Gate::Closed && !matches!(subject, Subject::Mapping(_)) {
            state.trace.record(operation(Fate::Interrupted), start..start);
            return Err(Errno::EIO);
        }
        let result = state.apply(act)?;
        let end = state.model.window().end;
        state.trace.record(operation(Fate::Kept), start..end);
        Ok(result)
    }
}

impl State {
    fn apply<T>(&mut self, act: impl FnOnce(&mut Model) -> io::Result<T>) -> Result<T, Errno> {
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
