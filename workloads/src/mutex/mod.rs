//! Lock services: acquire a lock and release it.

mod last_acquires;

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::generator::{
    Generator, GeneratorContext, Invocation, Keys, MixOption, Next, WorkloadOption,
};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, NodeId, Op, Rng, SmallMap, Time, Value};
use serde_json::json;

use crate::Field;
use crate::options;
use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, Workload, WorkloadInfo, expect_type};
use last_acquires::LastAcquires;

/// The workloads of lock services: a client acquires a lock, holds it for a moment, and releases it.
///
/// They check the service alone: at no time may two clients believe that they hold the same lock. That is
/// more than a lock with a lease can promise to a client that stops for long. The workload `lock` checks the
/// other half: whether the work that the lock protects overlaps at a resource, which must cooperate.
///
/// Each acquisition has a unique owner, so a service can ignore a release that arrives late. After a failed
/// release, or an acquire with an unknown outcome, a lock may stay taken forever. So a new key replaces it
/// after several unsuccessful operations. The key is not replaced at once, because a lost lock shows only
/// when another client acquires it.
///
/// Some clients send a *foreign release*, for a lock that another client holds. Its reply is not checked. If
/// it frees the lock, a second holder shows that.
///
/// At the end of a run, the holders release their locks, and each lock must be granted once more.
#[derive(Debug)]
pub struct Mutex {
    keys: Keys,
    last_owner: u64,
    /// The lock that each thread holds or waits for.
    held: SmallMap<usize, Lock>,
    has_tokens: bool,
    last: LastAcquires,
}

/// A lock that a client holds or waits for.
#[derive(Debug)]
struct Lock {
    key: String,
    owner: Value,
    /// When the client releases it.
    until: Time,
    /// True if the client holds the lock, and false while it waits for it.
    is_acquired: bool,
    /// The node that has granted it. If locks belong to a process, no other node can release it.
    node: Option<NodeId>,
}

/// Some locks are held for up to this long, so that a fault hits while they are held. Others are released at
/// once.
const LONGEST_HOLD: Duration = Duration::from_millis(500);
const HELD_ONE_IN: u32 = 2;
/// One in this many clients that choose a lock which is taken sends a foreign release.
const FOREIGN_ONE_IN: u32 = 5;

/// Locks are few, so that clients compete for them. Their histories must be short, because checking fencing
/// tokens needs a search.
const OPTIONS: &[WorkloadOption] = &{
    let [arrivals, keys, skew, lifetime, length] = options::of_keys(3, 60);
    [arrivals, keys, skew, lifetime, length, MixOption::Lease.of(0, (0, 0))]
};

impl Mutex {
    /// Locks without fencing tokens.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "mutex",
        summary: "acquire and release locks, which at most one client holds",
        notes: "If the lock is taken, `acquire` may wait, or fail with error 11 or 22. A free lock must not \
                cause error 22, and must be granted in the end. A `release` by another `owner`, which clients also send, must have no \
                effect.\n\n\
                If your locks expire, set the option `lease` to their shortest lifetime, as in `--set workload.lease=2s`. \
                It counts from when the `acquire` was sent. A second holder before that time is a violation. \
                Clients hold a lock for at most half a second, so a longer lease is mostly tested by faults.\n\n\
                In the end, clients acquire each lock once more. If a lock may still be taken, because a \
                request got no reply, they first send a `release` in the name of each possible `owner`, from \
                another connection and to each node. If that does not free the lock, the verdict is unknown.\n\n\
                A lock must stay taken when its node crashes. If your locks end with the process that \
                holds them, as those of `flock` do, set `locks-end-with-node = true` in the system file. \
                [Another client may then get a lock](checkers.md#ephemeral-mutex) once a fault has ended \
                the node that granted it. A client sends its `release` to that node first.",
        ops: &["acquire", "release"],
        requests: &[
            RequestExample {
                request: r#"{"type":"acquire","key":"0","owner":7}"#,
                reply: r#"{"type":"acquire_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"release","key":"0","owner":7}"#,
                reply: r#"{"type":"release_ok"}"#,
            },
        ],
        options: OPTIONS,
        checkers: &["linearizable-mutex", "free-locks", "stats", "availability"],
        make: || Box::new(Mutex::new(false)),
        fields: &[Field::of_client("owner")],
        ..WorkloadInfo::DEFAULT
    };

    /// Locks whose fencing tokens must increase.
    pub const FENCED: WorkloadInfo = WorkloadInfo {
        name: "fenced-mutex",
        summary: "acquire and release locks, which at most one client holds, with fencing tokens that increase",
        notes: "The rules of `mutex` apply. A `token` is a non-negative integer. It must be higher than \
                all earlier tokens of that key, even after a crash.",
        requests: &[
            RequestExample {
                request: r#"{"type":"acquire","key":"0","owner":7}"#,
                reply: r#"{"type":"acquire_ok","token":4}"#,
            },
            RequestExample {
                request: r#"{"type":"release","key":"0","owner":7}"#,
                reply: r#"{"type":"release_ok"}"#,
            },
        ],
        checkers: &["linearizable-fenced-mutex", "free-locks", "stats", "availability"],
        make: || Box::new(Mutex::new(true)),
        ..Mutex::INFO
    };

    fn new(has_tokens: bool) -> Mutex {
        let keys = Keys::of(OPTIONS);
        Mutex { keys, last_owner: 0, held: SmallMap::new(), has_tokens, last: LastAcquires::default() }
    }

    fn is_taken(&self, key: &str) -> bool {
        self.held.values().any(|lock| lock.is_acquired && lock.key == key)
    }
}

/// The value of an operation that checkers ignore, because its client does not count as a holder.
fn foreign(owner: u64) -> Value {
    json!({"owner": owner, "holds": false})
}

fn is_foreign(value: &Value) -> bool {
    value["holds"] == false
}

/// The owner in the value of an invocation.
fn owner(value: &Value) -> Option<u64> {
    value.get("owner").unwrap_or(value).as_u64()
}

fn node(op: &Op) -> Option<NodeId> {
    op.node.as_ref()?.parse().ok()
}

impl Lock {
    fn release(&self) -> Invocation {
        Invocation { node: self.node, ..Invocation::new("release", self.key.as_str(), self.owner.clone()) }
    }
}

impl Generator<Invocation> for Mutex {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let until = |thread: &usize| self.held.get(thread).map_or(Time::ZERO, |lock| lock.until);
        let ready: Vec<usize> =
            context.free.iter().copied().filter(|thread| until(thread) <= context.now).collect();
        let Some(thread) = ready.choose(context.rng).copied() else {
            return Next::Wait(context.free.iter().map(until).min());
        };
        if let Some(lock) = self.held.get(&thread) {
            return Next::Do(thread, lock.release());
        }
        self.last_owner += 1;
        let (key, owner) = (self.keys.draw(context.rng), Value::from(self.last_owner));
        if self.is_taken(&key) && context.rng.random_ratio(1, FOREIGN_ONE_IN) {
            return Next::Do(thread, Invocation::new("release", key, foreign(self.last_owner)));
        }
        let longest = if context.rng.random_ratio(1, HELD_ONE_IN) { LONGEST_HOLD } else { Duration::ZERO };
        let until = context.now + context.rng.random_range(Duration::ZERO..=longest);
        self.held.insert(
            thread,
            Lock { key: key.clone(), owner: owner.clone(), until, is_acquired: false, node: None },
        );
        Next::Do(thread, Invocation::new("acquire", key, owner))
    }

    fn update(&mut self, thread: usize, op: &Op) {
        self.last.update(op, self.held.get(&thread).and_then(|lock| lock.node));
        if op.kind == Kind::Invoke {
            self.last_owner = self.last_owner.max(owner(&op.value).unwrap_or_default());
        }
        let Some(key) = op.key.as_ref().filter(|_| !is_foreign(&op.value)) else { return };
        match (op.kind, op.f.as_str()) {
            (Kind::Ok, "release") => drop(self.held.remove(&thread)),
            (Kind::Ok, "acquire") => {
                if let Some(lock) = self.held.get_mut(&thread) {
                    lock.is_acquired = true;
                    lock.node = node(op);
                }
            }
            // Another client holds the lock, and will release it.
            (Kind::Fail, "acquire") if self.is_taken(key) => {
                self.held.remove(&thread);
            }
            (Kind::Info | Kind::Fail, _) => {
                self.held.remove(&thread);
                self.keys.info(key);
            }
            (Kind::Invoke | Kind::Ok, _) => {}
        }
    }
}

impl Workload for Mutex {
    fn request(&self, invocation: &Invocation) -> Request {
        let owner = invocation.value.get("owner").unwrap_or(&invocation.value);
        let fields = [("key", invocation.key.clone().into()), ("owner", owner.clone())];
        Request::new(&invocation.f, fields)
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        expect_type(reply, &format!("{}_ok", invocation.f))?;
        if invocation.f == "release" || !self.has_tokens {
            return Ok(invocation.value.clone());
        }
        match reply.get("token") {
            Some(token) if token.is_u64() => Ok(token.clone()),
            _ => Err("`token` is not a non-negative integer".to_owned()),
        }
    }

    fn keys(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }

    fn may_block(&self, invocation: &Invocation) -> bool {
        invocation.f == "acquire" || is_foreign(&invocation.value)
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        invocation.f == "acquire"
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        match &rehearsal.done[..] {
            [] => {
                let mut acquire = Invocation::new("acquire", rehearsal.key.as_str(), Value::Null);
                self.adopt(rehearsal.thread, &mut acquire).ok()?;
                Some(Step::send(acquire))
            }
            [(acquire, granted)] => {
                Some(Step::send(Invocation { f: "release".into(), node: node(granted), ..acquire.clone() }))
            }
            _ => None,
        }
    }

    /// A lock cannot be read.
    fn final_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }

    fn set_nodes(&mut self, serving: &dyn Fn(&str) -> Vec<NodeId>) {
        self.last.servers = serving("release");
    }

    fn is_pinned(&self, invocation: &Invocation) -> bool {
        invocation.f == "release" && is_foreign(&invocation.value) && invocation.node.is_some()
    }

    fn last_operations(&self) -> Vec<(usize, Invocation)> {
        self.held.iter().map(|(thread, lock)| (*thread, lock.release())).collect()
    }

    fn more_final_reads(&mut self) -> Vec<Invocation> {
        self.last.begin(self.keys.all(), self.last_owner)
    }

    fn indeterminate_reads(&self) -> Vec<Invocation> {
        self.last.indeterminate()
    }

    fn is_preparation(&self, invocation: &Invocation) -> bool {
        self.last.is_preparation(invocation)
    }

    fn after_final(&self, invocation: &Invocation, completion: &Op) -> Option<Invocation> {
        self.last.after(invocation, completion)
    }

    fn adopt(&mut self, thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        let key = invocation.key.clone().unwrap_or_default();
        match (&*invocation.f, self.held.get(&thread)) {
            ("release", Some(lock)) if lock.key == key => invocation.value = lock.owner.clone(),
            ("release", _) => return Err("this client does not hold that lock".to_owned()),
            (_, Some(lock)) => return Err(format!("this client holds {}; use another `client`", lock.key)),
            (_, None) => {
                self.last_owner += 1;
                invocation.value = self.last_owner.into();
                let owner = invocation.value.clone();
                self.held
                    .insert(thread, Lock { key, owner, until: Time::ZERO, is_acquired: false, node: None });
            }
        }
        Ok(())
    }

    fn has_state(&self, thread: usize) -> bool {
        self.held.contains_key(&thread)
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Process, Seed};

    use super::*;

    #[test]
    fn a_lock_is_released_by_its_owner() {
        let (mut mutex, mut rng) = (Mutex::new(true), Seed(5).rng());
        let mut next = |mutex: &mut Mutex| {
            let now = Time::ZERO + 2 * LONGEST_HOLD * mutex.last_owner as u32;
            let mut context = GeneratorContext {
                now,
                stalls: &rashomon_core::Stalls::NONE,
                free: &[3],
                threads: 4,
                rng: &mut rng,
            };
            match mutex.next(&mut context) {
                Next::Do(3, invocation) => invocation,
                other => panic!("{other:?}"),
            }
        };
        let op = |kind, invocation: &Invocation, value: Value| Op {
            index: 0,
            time: Time::ZERO,
            kind,
            process: Process::Client(3),
            f: invocation.f.to_string(),
            value,
            key: invocation.key.clone(),
            error: None,
            node: Some("n2".to_owned()),
        };
        let acquire = next(&mut mutex);
        mutex.update(3, &op(Kind::Invoke, &acquire, acquire.value.clone()));
        mutex.update(3, &op(Kind::Ok, &acquire, 77.into()));
        let release = next(&mut mutex);
        assert_eq!((&*release.f, &release.key, &release.value), ("release", &acquire.key, &acquire.value));
        assert_eq!(release.node, Some(NodeId(2)));
        mutex.update(3, &op(Kind::Invoke, &release, release.value.clone()));
        mutex.update(3, &op(Kind::Fail, &release, release.value.clone()));
        assert!(mutex.held.is_empty(), "it is not released again");
        let other = next(&mut mutex);
        assert_eq!(other.f, "acquire");
        assert_ne!(other.value, acquire.value);
        for _ in 1..Keys::MAX_INFOS {
            mutex.update(3, &op(Kind::Fail, &acquire, acquire.value.clone()));
        }
        assert_eq!(mutex.keys.all().len(), 3 + 1, "the lock seems to stay taken");
    }

    #[test]
    fn a_token_is_a_number() {
        let acquire = Invocation::new("acquire", "0", 7);
        let answer = |has_tokens, text: &str| {
            Mutex::new(has_tokens).response(&acquire, &serde_json::from_str(text).unwrap())
        };
        assert_eq!(answer(true, r#"{"type":"acquire_ok","token":4}"#), Ok(4.into()));
        assert!(answer(true, r#"{"type":"acquire_ok"}"#).is_err());
        assert_eq!(answer(false, r#"{"type":"acquire_ok"}"#), Ok(7.into()));
        assert!(answer(false, r#"{"type":"release_ok"}"#).is_err());
    }
}
