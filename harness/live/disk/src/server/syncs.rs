//! Syncs, which a fault can delay or fail.
//!
//! A failing disk imitates two behaviours of Linux. First, one sync fails and drops the file's dirty pages,
//! so that a retry succeeds without writing them. After a few more syncs, every sync fails.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use fuser::{Errno, ReplyEmpty};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::NOT_POISONED;
use super::session::{Session, Subject};
use crate::model::{InodeId, Scope};
use crate::protocol::{Message, send};
use crate::{Event, Operation};

/// The number of syncs that succeed after the first failure.
const SUCCESSES: u32 = 8;

#[derive(Default)]
pub(super) struct SyncFaults {
    delay: Option<(Duration, Duration, ChaCha8Rng)>,
    /// The number of syncs since the disk began to fail.
    since_failure: Option<u32>,
    /// The number of delayed syncs that still wait.
    pub(super) waiting: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Succeeds,
    DropsPages,
    Fails,
}

impl SyncFaults {
    pub(super) fn set_delay(&mut self, limits: Option<(Duration, Duration)>, seed: u64) {
        self.delay = limits.map(|(min, max)| (min, max.max(min), ChaCha8Rng::seed_from_u64(seed)));
    }

    pub(super) fn set_failing(&mut self, fail: bool) {
        self.since_failure = fail.then_some(0);
    }

    /// The outcome and the delay of the next sync.
    fn next(&mut self) -> (Outcome, Option<Duration>) {
        let outcome = match self.since_failure {
            Some(0) => Outcome::DropsPages,
            None | Some(1..=SUCCESSES) => Outcome::Succeeds,
            Some(_) => Outcome::Fails,
        };
        self.since_failure = self.since_failure.map(|count| count.saturating_add(1));
        let delay = self.delay.as_mut().filter(|_| outcome == Outcome::Succeeds);
        (outcome, delay.map(|(min, max, rng)| rng.random_range(*min..=*max)))
    }
}

/// A thread and the handle of its open file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Caller {
    pub(super) thread: u32,
    pub(super) handle: u64,
}

/// What a sync needs to know about the files that are open.
#[derive(Default)]
pub(super) struct OpenFiles {
    /// The byte range of each pending write with `O_SYNC` or `O_DSYNC`. It is remembered because the sync
    /// that the kernel sends next does not say which bytes it covers.
    written: BTreeMap<Caller, Range<u64>>,
    /// For each file whose pages a failed sync has dropped: the newest handle at that time, and the handles
    /// that have already received the error.
    errors: BTreeMap<InodeId, (u64, BTreeSet<u64>)>,
}

impl OpenFiles {
    /// Records a part of a synchronous write.
    pub(super) fn add_written(&mut self, caller: Caller, part: Range<u64>) {
        let all = self.written.entry(caller).or_insert(part.clone());
        *all = all.start.min(part.start)..all.end.max(part.end);
    }

    /// Whether a sync on this handle must report an earlier loss of pages. Linux reports a loss once to each
    /// handle that was open at the time.
    fn take_error(&mut self, id: InodeId, handle: u64) -> bool {
        self.errors.get_mut(&id).is_some_and(|(last, reported)| handle <= *last && reported.insert(handle))
    }
}

impl Session {
    pub(super) fn sync(&self, id: InodeId, caller: Caller, is_data_only: bool, reply: ReplyEmpty) {
        let scope = Scope { is_data_only, range: self.mount().files.written.remove(&caller) };
        let (operation, outcome, delay) = match self.begin_sync(id) {
            Ok(begun) => begun,
            Err(error) => return reply.error(error),
        };
        let finish =
            move |session: &Session| match session.finish_sync(id, caller, &scope, operation, outcome) {
                Ok(()) => reply.ok(),
                Err(error) => reply.error(error),
            };
        let Some(delay) = delay else { return finish(self) };
        self.in_background(move |session| {
            let shared = &session.shared;
            let woken = shared.changed.wait_timeout_while(shared.lock(), delay, |state| {
                !state.users.get(session.user).is_interrupted
            });
            woken.expect(NOT_POISONED).0.users.get(session.user).syncs.waiting -= 1;
            finish(session);
        });
    }

    fn begin_sync(&self, id: InodeId) -> Result<(Operation, Outcome, Option<Duration>), Errno> {
        let (mut state, operation) = self.admit("fsync", Subject::Inode(id), String::new())?;
        // A program counts as down just before it is killed. A last sync must not save its data then.
        if state.model.has_failed_sync {
            return Ok((operation, Outcome::Fails, None));
        }
        let user = state.users.get(self.user);
        if user.points.phase.is_none() {
            return Ok((operation, Outcome::Succeeds, None));
        }
        let (outcome, delay) = user.syncs.next();
        user.syncs.waiting += usize::from(delay.is_some());
        let event = Event::Sync { is_slow: delay.is_some(), fails: outcome != Outcome::Succeeds };
        send(&state.harness, &Message::Event(self.user, event))?;
        Ok((operation, outcome, delay))
    }

    fn finish_sync(
        &self,
        id: InodeId,
        caller: Caller,
        scope: &Scope,
        operation: Operation,
        outcome: Outcome,
    ) -> Result<(), Errno> {
        let mut mount = self.mount();
        let mut state = self.state()?;
        // On a shared disk, dropped pages would also harm the users that have no fault.
        if outcome == Outcome::DropsPages && !state.users.is_shared {
            let dropped = state.apply(|model| model.drop_writes(id))?;
            state.trace.lose(&dropped);
            let last = mount.last_handle;
            mount.files.errors.insert(id, (last, BTreeSet::new()));
        }
        if mount.files.take_error(id, caller.handle) || outcome != Outcome::Succeeds {
            return Err(state.refuse(Operation { detail: "failed with EIO".to_owned(), ..operation }));
        }
        state.record(self.user, operation, false, |model| model.sync(id, scope))
    }
}
