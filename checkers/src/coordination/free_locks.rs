//! Whether a lock that is free can be acquired.
//!
//! A lock service that grants nothing is linearizable, so this checker looks at the acquires that did not
//! succeed. It uses only those that were alone with a lock that was *certainly free*: every earlier acquire
//! has failed, or its holder has released the lock with success. So a lock whose `release` was lost may stay
//! taken forever. A fault may undo a release, so nothing after the first fault counts against the system.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::rpc::ErrorCode;
use rashomon_core::{History, Kind, Op, Verdict};

use crate::archive::Archive;
use crate::findings::Findings;
use crate::recorder::{self, Recorder, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};

const NAME: &str = "free-locks";

/// A free lock is reported if it is called taken this many times in a row.
const MIN_REFUSALS: usize = 3;
/// Other errors and timeouts may come from an outage. They are reported only if this many locks were granted
/// once and never again. Clients use half as many at a time, so one outage cannot cause that.
const MIN_STUCK_LOCKS: usize = 6;

/// Checks that free locks can be acquired.
///
/// - *refused-free-lock*: several acquires in a row fail with error 22, which says that the lock is taken;
/// - *stuck-lock*: no lock is ever acquired after its release, although clients have tried that with several.
///
/// Otherwise the verdict is *unknown* if no lock was acquired after its release.
#[derive(Clone, Copy, Debug, Default)]
pub struct FreeLocks;

impl Checker for FreeLocks {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::<Locks>::default(), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<Locks>::default())))
    }
}

/// Whether an event belongs to a client that does not count as a holder of the lock. A service may answer a
/// `release` of such a client in any way, but the lock must stay with its holder. An `acquire` is marked in
/// this way only at the end of a run, after the lock was released in the names of its possible holders.
pub(crate) fn is_foreign(invoke: &Op) -> bool {
    invoke.value["holds"] == false
}

#[derive(Default)]
struct Locks {
    by_key: BTreeMap<Option<String>, Lock>,
    /// The number of acquires that have succeeded after a release of their lock.
    handovers: usize,
    has_fault: bool,
}

/// The state of one lock. Operations are given by the indices of their invocations.
#[derive(Default)]
struct Lock {
    /// The number of acquires that hold the lock, or may do so.
    claims: usize,
    /// The last acquire, if the lock was certainly free when it began.
    alone: Option<u64>,
    /// The last successful release.
    release: Option<u64>,
    /// The acquires that found the free lock taken, since the last one that succeeded.
    refusals: Vec<u64>,
    /// A release, and an acquire of the free lock that did not succeed after it.
    stuck: Option<[u64; 2]>,
}

impl Recorder for Locks {
    fn name(&self) -> &'static str {
        NAME
    }

    fn fault(&mut self, _event: &Op) {
        self.has_fault = true;
    }

    fn invoke(&mut self, invoke: &Op) -> usize {
        if invoke.f == "acquire" && !is_foreign(invoke) {
            let lock = self.by_key.entry(invoke.key.clone()).or_default();
            lock.alone = (lock.claims == 0).then_some(invoke.index);
            lock.claims += 1;
        }
        0
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        let Some(completion) = pair.completion.filter(|_| !is_foreign(pair.invoke)) else {
            return Ok(());
        };
        let lock = self.by_key.entry(pair.invoke.key.clone()).or_default();
        let index = pair.invoke.index;
        match (pair.invoke.f.as_str(), completion.kind) {
            ("release", Kind::Ok) => {
                lock.claims = lock.claims.saturating_sub(1);
                lock.release = Some(index);
            }
            ("release", _) => {}
            ("acquire", Kind::Ok) => {
                self.handovers += usize::from(lock.release.is_some());
                if lock.refusals.len() < MIN_REFUSALS {
                    lock.refusals.clear();
                }
            }
            ("acquire", kind) => {
                lock.claims = lock.claims.saturating_sub(usize::from(kind == Kind::Fail));
                if lock.alone == Some(index) && !self.has_fault {
                    lock.add_failure(index, completion);
                }
            }
            (other, _) => return Err(format!("op {index}: a lock has no operation `{other}`")),
        }
        Ok(())
    }

    fn bytes(&self) -> usize {
        self.by_key.len() * size_of::<Lock>() * 2
    }

    fn check(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut findings = Findings::within(budget);
        for lock in self.by_key.values().filter(|lock| lock.refusals.len() == MIN_REFUSALS) {
            findings.report("refused-free-lock", &lock.refusals, || {
                format!(
                    "{MIN_REFUSALS} acquires in a row (from op {}) found the lock taken, although no client \
                     held it or waited for it",
                    lock.refusals[0]
                )
            });
        }
        let stuck: Vec<[u64; 2]> = self.by_key.values().filter_map(|lock| lock.stuck).collect();
        if self.handovers == 0 && stuck.len() >= MIN_STUCK_LOCKS {
            for [release, acquire] in stuck {
                findings.report("stuck-lock", &[release, acquire], || {
                    format!(
                        "the lock was released (op {release}), but could not be acquired again (op \
                         {acquire}); no lock was ever acquired after its release"
                    )
                });
            }
        }
        let facts = format!("{} locks, {} acquires after a release", self.by_key.len(), self.handovers);
        let tested =
            if self.handovers == 0 { Err("no `acquire` succeeded after a `release`") } else { Ok("") };
        let order = ["stuck-lock", "refused-free-lock"];
        let counts = [("handovers", self.handovers)];
        Ok(findings.read_operations(archive)?.conclude(NAME, &order, &facts, tested, &counts))
    }
}

impl Lock {
    /// Adds an acquire that did not succeed, although it was alone with the free lock.
    fn add_failure(&mut self, index: u64, completion: &Op) {
        self.stuck = self.stuck.or(self.release.map(|release| [release, index]));
        let is_taken =
            completion.kind == Kind::Fail && completion.error_code() == Some(ErrorCode::PreconditionFailed);
        if is_taken && self.refusals.len() < MIN_REFUSALS {
            self.refusals.push(index);
        }
    }
}
