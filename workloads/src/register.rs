//! Registers: read, write and, where the system has them, compare-and-set and delete.

use std::collections::BTreeMap;

use rashomon_core::generator::{
    Choice, Generator, GeneratorContext, Invocation, Keys, Mix, MixOption, Next, WorkloadOption,
};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, Rng, Value};

use crate::Field;
use crate::emptying::Emptying;
use crate::expected::Versions;
use crate::latest::LatestWrites;
use crate::numbers::Numbers;
use crate::options::{self, Reads};
use crate::overwrites::{Access, OverwriteGuard};
use crate::rehearsal::{Rehearsal, Step, has_content};
use crate::workload::{Request, RequestExample, ValuesPerReply, Workload, WorkloadInfo, expect_type};

/// The register workload.
///
/// Written values are unique, so a read identifies the write that it saw. A `cas` expects the last value that
/// the generator saw on its key, so that many of them succeed. A fast program may then never see a conflict,
/// so for programs, some expect a value that the key does not have. Keys are regularly replaced by new
/// ones, which limits how many operations with an unknown outcome a checker must consider per key.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct Register {
    keys: Keys,
    /// The last value seen on each key.
    seen: BTreeMap<String, Value>,
    numbers: Numbers,
    guard: Option<OverwriteGuard>,
    /// For a program whose reads must not be stale.
    latest: Option<LatestWrites>,
    /// For a program whose reads may be stale.
    expected: Option<Versions>,
    may_be_stale: bool,
    /// Whether a read may find nothing at any time, as in a cache.
    may_miss: bool,
    has_cas: bool,
    /// The share of deletes among the changes, in percent.
    deletes: u64,
    /// Replaces the usual operations while the mix [deletes every key](Mix::emptying).
    emptying: Option<Emptying>,
    /// The key of the latest delete, until a read is sent to it. A write would hide that a program has
    /// acknowledged the delete and kept the key.
    unread_delete: Option<String>,
    /// For a program, the number of `cas` operations on keys with a known value.
    cas_count: Option<u64>,
    /// Whether keys and `from` are always integers, as in the requests of Maelstrom.
    has_only_integers: bool,
}

/// The steps of a rehearsal.
enum Rehearsed {
    ReadNothing,
    Write,
    ReadValue,
    Overwrite,
    Cas,
    Delete,
    ReadDeleted,
}

const READS: WorkloadOption = Reads.of(50, (10, 90));
const MANY_KEYS: &[WorkloadOption] = &options::with_deletes(READS, 200);
const OPTIONS: &[WorkloadOption] = &options::with_deletes(READS, 5);
/// One in this many `cas` operations of a program has to fail.
const FAILING_CAS_ONE_IN: u64 = 4;

impl Register {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "register",
        summary: "read, write and compare-and-set registers",
        notes: "Each register must be [linearizable](linearizability.md), so no node may return a stale \
                value.\n\n\
                A `cas` must fail with error 22 if the register does not hold the value `from`. These \
                failures are checked too: error 22 is a violation if the register held `from` throughout \
                the operation.\n\n\
                A register that was never written reads as `null`, which a `cas` can expect with \
                `from: null`. Such a `cas` may still fail with error 22, because many systems do not \
                treat a missing value as `null`.\n\n\
                With the option [`deletes`](#deletes), clients also delete registers.",
        ops: &["read", "write", "cas", "delete"],
        requests: &[
            RequestExample {
                request: r#"{"type":"read","key":"0"}"#,
                reply: r#"{"type":"read_ok","value":3}"#,
            },
            RequestExample {
                request: r#"{"type":"write","key":"0","value":3}"#,
                reply: r#"{"type":"write_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"cas","key":"0","from":3,"to":4}"#,
                reply: r#"{"type":"cas_ok"}"#,
            },
        ],
        options: OPTIONS,
        checkers: &["linearizable-register", "stats", "availability"],
        make: || Box::new(Register::new()),
        implies: &["read-write", "write-once", "cache"],
        values_per_reply: Some(ValuesPerReply::Fixed(1)),
        fields: &[
            Field::required("value").signed(),
            Field::required("from").signed().or_null(),
            Field::required("to").signed(),
        ],
        ..WorkloadInfo::DEFAULT
    };

    /// Registers with only reads and writes, for systems without compare-and-set.
    pub const READ_WRITE: WorkloadInfo = WorkloadInfo {
        name: "read-write",
        summary: "read and write registers, without compare-and-set",
        notes: "Use this workload for a store that has no compare-and-set. Every system that supports \
                `register` supports it too.\n\n\
                As in `register`, reads must not be stale, and a register that was never written reads \
                as `null`.",
        ops: &["read", "write", "delete"],
        requests: &[
            RequestExample {
                request: r#"{"type":"read","key":"0"}"#,
                reply: r#"{"type":"read_ok","value":3}"#,
            },
            RequestExample {
                request: r#"{"type":"write","key":"0","value":3}"#,
                reply: r#"{"type":"write_ok"}"#,
            },
        ],
        make: || Box::new(Register { has_cas: false, ..Register::new() }),
        implies: &["write-once", "cache"],
        ..Register::INFO
    };

    /// Registers with so many keys that a lost write is read before the next write hides it.
    pub const MANY: WorkloadInfo = WorkloadInfo {
        name: "many-registers",
        summary: "read and write 200 registers, so that a value must last for a long time",
        notes: "The rules are those of `read-write`.",
        options: MANY_KEYS,
        make: || Box::new(Register { keys: Keys::of(MANY_KEYS), has_cas: false, ..Register::new() }),
        ..Register::READ_WRITE
    };

    /// Registers whose replicas may be stale, as long as no client can notice that from its own operations.
    pub const SESSIONS: WorkloadInfo = WorkloadInfo {
        name: "session-register",
        summary: "read and write registers that may be stale, but never contradict what the same client did before",
        notes: "The writes of each key must have one order that satisfies all four [session \
                guarantees](checkers.md#session-guarantees). A register that was never written reads as \
                `null`. Stale reads do not hide a lost write: the final reads are also checked for \
                durability.\n\n\
                A node may need to know what a client has already seen at other nodes. For that, a reply \
                can have a field `context` of any type, such as a version. The client sends the same \
                `context` with its next request for that key, to whichever node it asks.",
        ops: &["read", "write"],
        options: &options::keyed(READS, 5),
        implies: &["write-once"],
        checkers: &["session-guarantees", "stats", "availability"],
        make: || Box::new(Register { may_be_stale: true, has_cas: false, ..Register::new() }),
        fields: &[Field::unique("value")],
        ..Register::READ_WRITE
    };

    /// Registers that may forget their values at any time.
    pub const CACHE: WorkloadInfo = WorkloadInfo {
        name: "cache",
        summary: "read and write entries that may be missing at any time, but are never outdated",
        notes: "A read may always miss, and then returns `null`. It must not return a value that a completed \
                write or [delete](#deletes) has replaced. If no read hits, the verdict is `unknown`.",
        checkers: &["cache", "stats", "availability"],
        make: || Box::new(Register { may_miss: true, has_cas: false, ..Register::new() }),
        implies: &[],
        fields: &[Field::unique("value")],
        ..Register::READ_WRITE
    };

    /// Creates the workload for one run.
    pub fn new() -> Register {
        Register {
            keys: Keys::of(OPTIONS),
            seen: BTreeMap::new(),
            numbers: Numbers::default(),
            guard: None,
            latest: None,
            expected: None,
            may_be_stale: false,
            may_miss: false,
            has_cas: true,
            deletes: 0,
            emptying: None,
            unread_delete: None,
            cas_count: None,
            has_only_integers: false,
        }
    }

    /// Counts a `cas` on a key with a known value, and decides whether it expects another value.
    fn must_cas_fail(&mut self) -> bool {
        let Some(count) = &mut self.cas_count else { return false };
        *count += 1;
        *count % FAILING_CAS_ONE_IN == 1
    }

    /// The request for an operation on the register `key`.
    pub(crate) fn plain_request(invocation: &Invocation, key: Value) -> Request {
        let key = ("key", key);
        match &*invocation.f {
            "read" => Request::new("read", [key]).read_only(),
            "delete" => Request::new("delete", [key]),
            "write" => Request::new("write", [key, ("value", invocation.value.clone())]),
            _ => Request::new(
                "cas",
                [key, ("from", invocation.value[0].clone()), ("to", invocation.value[1].clone())],
            ),
        }
    }

    /// The result of an operation on a register. See [`Workload::response`].
    pub(crate) fn plain_response(invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        match &*invocation.f {
            "read" => {
                expect_type(reply, "read_ok")?;
                match reply.get("value") {
                    Some(value) if value.is_i64() || value.is_null() => Ok(value.clone()),
                    _ => Err("`value` is not an integer or null".to_owned()),
                }
            }
            "delete" => expect_type(reply, "delete_ok").map(|()| Value::Null),
            "write" => expect_type(reply, "write_ok").map(|()| invocation.value.clone()),
            _ => expect_type(reply, "cas_ok").map(|()| invocation.value.clone()),
        }
    }
}

impl Default for Register {
    fn default() -> Register {
        Register::new()
    }
}

impl Generator<Invocation> for Register {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        if let Some(emptying) = &mut self.emptying {
            return Next::Do(context.thread(), emptying.next());
        }
        let mut key = self.keys.draw(context.rng);
        let (choice, mut is_new_key) = (self.keys.choose(context.rng), false);
        if let Some(guard) = &mut self.guard {
            if choice.is_read() {
                let deleted = self.unread_delete.take().filter(|key| self.keys.is_active(key));
                key = deleted.unwrap_or_else(|| guard.key_to_read(key, &self.keys, context.rng));
            } else if let Some(new) = guard.key_to_write(&key, &self.keys, context.rng) {
                (key, is_new_key) = (new, true);
            }
        }
        let old = self.seen.get(&key).and_then(Value::as_i64);
        let invocation = match choice {
            Choice::Read(_) => Invocation::new("read", key, Value::Null),
            Choice::Write(share) if share < self.deletes && !is_new_key => {
                Invocation::new("delete", key, Value::Null)
            }
            Choice::Write(60..) if self.has_cas && !is_new_key => {
                let to = self.numbers.draw_after(old, context.rng);
                let from = old.map(|old| if self.must_cas_fail() { to + 1 } else { old });
                // No client writes 0, so a key that is still missing has to refuse it.
                let from = from.or(self.has_only_integers.then_some(0));
                Invocation::new("cas", key, vec![Value::from(from), to.into()])
            }
            Choice::Write(_) => Invocation::new("write", key, self.numbers.draw_after(old, context.rng)),
        };
        Next::Do(context.thread(), invocation)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        let Some(key) = &op.key else { return };
        if let Some(guard) = &mut self.guard {
            guard.update(thread, op.kind, || Access::of(key.parse().map(|key| (key, op.f != "read"))));
        }
        if let Some(emptying) = &mut self.emptying {
            emptying.update(key, op);
        }
        if op.kind == Kind::Ok && op.f == "delete" {
            self.unread_delete = Some(key.clone());
        }
        if let Some(latest) = &mut self.latest {
            latest.update(thread, op);
        }
        self.expected.iter_mut().for_each(|expected| expected.update(thread, op, &self.keys));
        let seen = match (op.kind, op.f.as_str()) {
            (Kind::Info, _) => return self.keys.info(key),
            (Kind::Ok, "read" | "write" | "delete") => &op.value,
            (Kind::Ok, "cas") if op.value != false => &op.value[1],
            (Kind::Invoke | Kind::Fail | Kind::Ok, _) => return,
        };
        if self.seen.insert(key.clone(), seen.clone()).is_none() {
            // Forget the keys that were replaced by new ones.
            self.seen.retain(|key, _| self.keys.is_active(key));
        }
    }
}

impl Workload for Register {
    fn request(&self, invocation: &Invocation) -> Request {
        let name = invocation.key.clone().unwrap_or_default();
        let number = name.parse::<u64>().ok().filter(|_| self.has_only_integers);
        Register::plain_request(invocation, number.map_or_else(|| name.into(), Value::from))
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        Register::plain_response(invocation, reply)
    }

    /// Records a `cas` whose comparison failed as `false`, which shows the checker that the register had
    /// another value. A `cas` from `null` is an exception, because many systems never treat `null` as equal
    /// to a missing value.
    fn mismatch(&self, invocation: &Invocation) -> Option<Value> {
        (invocation.f == "cas" && !invocation.value[0].is_null()).then_some(Value::Bool(false))
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        matches!(&*invocation.f, "write" | "cas")
    }

    fn set_mix(&mut self, mix: Mix) {
        self.keys.set_mix(mix);
        self.deletes = mix.get(MixOption::Deletes).unwrap_or(self.deletes);
        self.emptying = mix.is_emptying().then(|| {
            let write_once = self.guard.iter().flat_map(|guard| guard.write_once_keys(&self.keys));
            Emptying::new(self.keys.all().iter().cloned().chain(write_once).collect())
        });
    }

    fn has_emptied_store(&self) -> bool {
        self.emptying.as_ref().is_some_and(Emptying::is_done)
    }

    fn read_back(&self, write: &Invocation) -> Option<Invocation> {
        Some(Invocation::new("read", write.key.clone()?, Value::Null))
    }

    fn use_types_of_maelstrom(&mut self) {
        self.has_only_integers = true;
    }

    fn test_storage(&mut self) {
        self.numbers.has_mixed_lengths = true;
        self.cas_count = Some(0);
        self.guard = Some(OverwriteGuard::default());
        self.latest = (!self.may_be_stale && !self.may_miss).then(LatestWrites::default);
    }

    fn observe_crash(&mut self) {
        if let Some(guard) = &mut self.guard {
            guard.observe_crash();
        }
    }

    fn write_again(&mut self, write: &Invocation, rng: &mut Rng) -> Option<Invocation> {
        Some(Invocation::new("write", write.key.clone()?, self.numbers.draw(rng)))
    }

    fn overwrites(&self) -> bool {
        true
    }

    fn keys(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }

    fn first_extra_key(&self) -> Option<u64> {
        self.guard.as_ref().map(|_| OverwriteGuard::first_key(&self.keys))
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, rng: &mut Rng) -> Option<Step> {
        let (has_cas, has_deletes) = (self.has_cas, self.deletes > 0);
        // Maelstrom lets a program answer the read of a missing key with any error.
        let reads_nothing = !self.has_only_integers;
        let steps = [
            reads_nothing.then_some(Rehearsed::ReadNothing),
            Some(Rehearsed::Write),
            Some(Rehearsed::ReadValue),
            Some(Rehearsed::Overwrite),
            has_cas.then_some(Rehearsed::Cas),
            has_deletes.then_some(Rehearsed::Delete),
            has_deletes.then_some(Rehearsed::ReadDeleted),
        ];
        let written = || rehearsal.result(rehearsal.done.len() - 1);
        let read = || rehearsal.send("read", Value::Null);
        Some(match steps.into_iter().flatten().nth(rehearsal.done.len())? {
            Rehearsed::ReadNothing => read(),
            Rehearsed::Write | Rehearsed::Overwrite => rehearsal.send("write", self.numbers.draw(rng)),
            // A cache may admit only the keys that are in demand.
            Rehearsed::ReadValue if self.may_miss => read().shows("a hit", has_content).or_of_load(),
            Rehearsed::ReadValue if self.may_be_stale => read().returns(written()).may_lag(),
            Rehearsed::ReadValue => read().returns(written()),
            Rehearsed::Cas => rehearsal.send("cas", vec![written().clone(), self.numbers.draw(rng).into()]),
            Rehearsed::Delete => rehearsal.send("delete", Value::Null),
            Rehearsed::ReadDeleted => read().shows("a missing key", Value::is_null),
        })
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let keys = OverwriteGuard::final_keys(self.guard.as_ref(), &self.keys);
        keys.into_iter().map(|key| Invocation::new("read", key, Value::Null)).collect()
    }

    fn allow_lag(&mut self) {
        self.expected = self.may_be_stale.then(Versions::default);
    }

    /// Where a stale read is a violation anyway, its repetitions show whether the node only lags.
    fn is_behind(&self, _invocation: &Invocation, completion: &Op) -> bool {
        self.latest.as_ref().is_some_and(|latest| latest.is_stale(completion))
            || self.expected.as_ref().is_some_and(|expected| expected.is_behind(completion))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rashomon_core::{Seed, Time};

    use super::*;

    fn invocations(count: usize) -> Vec<Invocation> {
        asked_of(&mut Register::new(), count)
    }

    fn asked_of<G: Generator<Invocation> + ?Sized>(register: &mut G, count: usize) -> Vec<Invocation> {
        let mut rng = Seed(5).rng();
        (0..count)
            .map(|_| {
                let mut context = GeneratorContext {
                    now: Time::ZERO,
                    stalls: &rashomon_core::Stalls::NONE,
                    free: &[0, 1],
                    threads: 2,
                    rng: &mut rng,
                };
                match register.next(&mut context) {
                    Next::Do(_, invocation) => invocation,
                    other => panic!("{other:?}"),
                }
            })
            .collect()
    }

    #[test]
    fn the_next_read_of_a_program_checks_its_latest_delete() {
        let (mut register, mut rng) = (Register::new(), Seed(1).rng());
        register.test_storage();
        for key in ["3", "0", "4", "1"] {
            let delete = Op::new(rashomon_core::Process::Client(0), Kind::Ok, "delete", Value::Null);
            register.update(0, &Op { key: Some(key.to_owned()), ..delete });
            let stalls = &rashomon_core::Stalls::NONE;
            let mut context =
                GeneratorContext { now: Time::ZERO, stalls, free: &[0], threads: 1, rng: &mut rng };
            let read = loop {
                match register.next(&mut context) {
                    Next::Do(_, invocation) if invocation.f == "read" => break invocation,
                    _ => {}
                }
            };
            assert_eq!(read.key.as_deref(), Some(key));
        }
    }

    #[test]
    fn the_emptying_mix_deletes_every_key_and_then_writes_nothing() {
        let (mut register, mut rng) = (Register::new(), Seed(1).rng());
        register.test_storage();
        let mut store = BTreeSet::new();
        let mut serve = |register: &mut Register, count| {
            for _ in 0..count {
                let stalls = &rashomon_core::Stalls::NONE;
                let mut context =
                    GeneratorContext { now: Time::ZERO, stalls, free: &[0], threads: 1, rng: &mut rng };
                let Next::Do(_, asked) = register.next(&mut context) else { panic!("it never waits") };
                match &*asked.f {
                    "read" => {}
                    "delete" => drop(store.remove(&asked.key)),
                    _ => drop(store.insert(asked.key.clone())),
                }
                for kind in [Kind::Invoke, Kind::Ok] {
                    let op = Op::new(rashomon_core::Process::Client(0), kind, &*asked.f, asked.value.clone());
                    register.update(0, &Op { key: asked.key.clone(), ..op });
                }
            }
            store.len()
        };
        assert!(serve(&mut register, 2000) > 30, "some keys have retired, and some were written only once");
        register.set_mix(Mix::emptying());
        assert!(!register.has_emptied_store());
        assert_eq!((serve(&mut register, 200), register.has_emptied_store()), (0, true));
        register.set_mix(Mix::defaults(OPTIONS));
        assert!(serve(&mut register, 50) > 0);
    }

    #[test]
    fn written_values_are_unique() {
        let mut seen = BTreeSet::new();
        for invocation in invocations(2000) {
            let written = match &*invocation.f {
                "write" => invocation.value,
                "cas" => invocation.value[1].clone(),
                _ => continue,
            };
            assert!(seen.insert(written.to_string()), "{written} was written twice");
        }
        assert!(seen.len() > 500);
    }

    #[test]
    fn read_write_has_no_cas() {
        let asked: BTreeSet<_> = asked_of(&mut *(Register::READ_WRITE.make)(), 500)
            .into_iter()
            .map(|invocation| invocation.f)
            .collect();
        assert_eq!(asked, BTreeSet::from(["read".into(), "write".into()]));
        assert!(invocations(500).iter().any(|invocation| invocation.f == "cas"));
    }

    fn for_maelstrom() -> Register {
        let mut register = Register::new();
        register.use_types_of_maelstrom();
        register
    }

    #[test]
    fn keys_are_text_or_integers() {
        let read = Invocation::new("read", "7", Value::Null);
        assert_eq!(Register::new().request(&read).body["key"], "7");
        assert_eq!(for_maelstrom().request(&read).body["key"], 7);
    }

    #[test]
    fn a_program_for_maelstrom_gets_no_cas_from_null() {
        let is_from_null = |one: &Invocation| one.f == "cas" && one.value[0].is_null();
        let asked = asked_of(&mut for_maelstrom(), 100);
        assert!(asked.iter().any(|one| one.f == "cas") && !asked.iter().any(is_from_null));
        assert!(invocations(100).iter().any(is_from_null));
    }

    #[test]
    fn a_key_serves_two_hundred_ops() {
        let mut counts = BTreeMap::new();
        for invocation in invocations(5000) {
            *counts.entry(invocation.key.unwrap()).or_insert(0_u64) += 1;
        }
        assert!(counts.values().all(|count| *count <= Keys::MAX_OPS), "{counts:?}");
        assert!(counts.len() >= 25);
    }

    #[test]
    fn cas_goes_from_the_last_value_seen() {
        let mut register = Register::new();
        let key = register.keys.all()[0].clone();
        let mut ok = Op {
            index: 0,
            time: Time::ZERO,
            kind: Kind::Ok,
            process: rashomon_core::Process::Client(0),
            f: "cas".into(),
            value: vec![1, 7].into(),
            key: Some(key.clone()),
            error: None,
            node: None,
        };
        register.update(0, &ok);
        assert_eq!(register.seen[&key], 7);
        ok.f = "read".into();
        ok.value = 9.into();
        register.update(0, &ok);
        assert_eq!(register.seen[&key], 9);
        ok.kind = Kind::Fail;
        ok.value = 1.into();
        register.update(0, &ok);
        assert_eq!(register.seen[&key], 9, "a failed op saw nothing");
    }

    #[test]
    fn a_program_gets_a_cas_that_has_to_fail() {
        let mut register = Register::new();
        register.test_storage();
        register.seen = (0..100).map(|key| (key.to_string(), Value::from(-1))).collect();
        let asked = asked_of(&mut register, 500);
        let (right, wrong): (Vec<_>, Vec<_>) =
            asked.iter().filter(|one| one.f == "cas").partition(|cas| cas.value[0] == -1);
        assert!(!wrong.is_empty() && wrong.len() < right.len(), "{wrong:?}");
    }

    #[test]
    fn an_invalid_reply_is_an_error() {
        let register = Register::new();
        let read = Invocation::new("read", "0", Value::Null);
        let body = |text: &str| serde_json::from_str::<Body>(text).unwrap();
        assert_eq!(register.response(&read, &body(r#"{"type":"read_ok","value":4}"#)), Ok(4.into()));
        assert!(register.response(&read, &body(r#"{"type":"read_ok","value":"four"}"#)).is_err());
        assert!(register.response(&read, &body(r#"{"type":"read_ok"}"#)).is_err());
        assert!(register.response(&read, &body(r#"{"type":"write_ok"}"#)).is_err());
    }
}
