//! Transactions over several lists or registers.

use std::collections::BTreeSet;

use rand::RngExt;
use rashomon_core::generator::MixOption::{self, ReadOnly, ReadOnlyLength, TransactionLength};
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Keys, Next, WorkloadOption};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, Rng, Value};
use serde_json::json;

use crate::expected::Versions;
use crate::numbers::Numbers;
use crate::options::{self, Reads};
use crate::overwrites::{Access, OverwriteGuard};
use crate::rehearsal::{Rehearsal, Step, has_content, has_element};
use crate::workload::{Request, RequestExample, ValuesPerReply, Workload, WorkloadInfo, expect_type};

/// The workloads of transactions: a list of micro-ops `[f, key, value]`, which take effect together.
///
/// `["r", 3, null]` reads key 3, and the reply has its value instead of `null`. `["append", 3, 7]` appends 7
/// to the list of key 3; `["w", 3, 7]` sets its register to 7. The reply repeats both unchanged. An empty
/// list is `[]` or `null`, and a register that was never written is `null`. Keys and values are integers,
/// since programs for Maelstrom expect that.
///
/// Written values are unique, so a read identifies the transactions that it saw. The isolation level that a
/// system promises is `isolation` in its [`SystemInfo`](rashomon_core::SystemInfo), and a plan can name a
/// weaker one.
#[derive(Debug)]
pub struct Transactions {
    keys: Keys,
    numbers: Numbers,
    guard: Option<OverwriteGuard>,
    /// The name of the micro-op that writes.
    write: &'static str,
    /// The keys and values of the writes that a user has entered in `rashomon shell`.
    typed: BTreeSet<(u64, i64)>,
    expected: Option<Versions>,
}

/// Each step of a transaction counts as an operation in the life of its key. Most cycles need two keys, and
/// a few transactions that meet on both.
const OPTIONS: &[WorkloadOption] = &{
    let [arrivals, reads, _, skew, lifetime, length] = options::with_lifetime(Reads.of(50, (10, 80)), 5, 100);
    [
        arrivals,
        reads,
        MixOption::Keys.of(5, (2, 6)),
        skew,
        lifetime,
        length,
        TransactionLength.of(4, (1, 8)),
        ReadOnly.of(0, (0, 70)),
        ReadOnlyLength.of(4, (4, 6)),
    ]
};

impl Transactions {
    /// Transactions that append to lists and read them. Each read shows the order of all appends before it.
    pub const APPEND: WorkloadInfo = WorkloadInfo {
        name: "append",
        summary: "append unique values to lists and read the lists, several in one transaction",
        notes: "A transaction is a list of steps that take effect together. Each step is `[operation, key, \
                value]`. The reply repeats the steps, and fills in the result of each read. An empty list \
                can be `[]` or `null`.\n\n\
                Transactions must be strictly serializable, unless the system, the plan or `--isolation` \
                names another [isolation level](isolation.md).\n\n\
                A read returns the values in the order of their appends, including those of earlier \
                steps of its own transaction. Even at a level that allows stale reads, the final reads \
                are checked for durability.",
        ops: &["txn"],
        requests: &[RequestExample {
            request: r#"{"type":"txn","txn":[["r",3,null],["append",3,2]]}"#,
            reply: r#"{"type":"txn_ok","txn":[["r",3,[1]],["append",3,2]]}"#,
        }],
        options: OPTIONS,
        checkers: &["list-append", "stats", "availability"],
        make: || Box::new(Transactions::new("append")),
        values_per_reply: Some(ValuesPerReply::OfKeys(4)),
        ..WorkloadInfo::DEFAULT
    };

    /// Transactions that write and read registers, for systems without lists.
    pub const RW_REGISTER: WorkloadInfo = WorkloadInfo {
        name: "rw-register",
        summary: "write unique values to registers and read them, several in one transaction",
        notes: "Transactions have the same form as in `append`, but the step `w` replaces the \
                value of a key. A register that was never written reads as `null`.\n\n\
                The isolation level and durability are checked as in `append`.",
        requests: &[RequestExample {
            request: r#"{"type":"txn","txn":[["r",3,null],["w",3,2]]}"#,
            reply: r#"{"type":"txn_ok","txn":[["r",3,1],["w",3,2]]}"#,
        }],
        checkers: &["rw-register", "stats", "availability"],
        make: || Box::new(Transactions::new("w")),
        values_per_reply: Some(ValuesPerReply::Fixed(4)),
        ..Transactions::APPEND
    };

    fn new(write: &'static str) -> Transactions {
        let keys = Keys::of(OPTIONS);
        Transactions {
            keys,
            numbers: Numbers::default(),
            guard: None,
            write,
            typed: BTreeSet::new(),
            expected: None,
        }
    }

    fn max_length(&self) -> usize {
        self.keys.option(TransactionLength) as usize
    }

    /// Whether a read may return this value.
    fn can_be_read(&self, value: &Value) -> bool {
        match value {
            Value::Null => true,
            Value::Array(list) => self.write == "append" && list.iter().all(Value::is_i64),
            other => self.write == "w" && other.is_i64(),
        }
    }
}

/// The micro-ops of a transaction; none if it is not a list.
fn micro_ops(transaction: &Value) -> &[Value] {
    transaction.as_array().map_or(&[], Vec::as_slice)
}

/// The key as a number: the names of [`Keys`] are numbers.
fn number(key: &str) -> Value {
    key.parse::<u64>().map_or_else(|_| key.into(), Value::from)
}

fn read(key: &str) -> Value {
    json!(["r", number(key), null])
}

fn transaction(micro_ops: Vec<Value>) -> Invocation {
    Invocation { f: "txn".into(), key: None, value: micro_ops.into(), node: None }
}

impl Generator<Invocation> for Transactions {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let read_only = self.keys.option(ReadOnly) as u32;
        if read_only > 0 && context.rng.random_ratio(read_only, 100) {
            let keys = self.keys.draw_distinct(self.keys.option(ReadOnlyLength) as usize, context.rng);
            return Next::Do(context.thread(), transaction(keys.iter().map(|key| read(key)).collect()));
        }
        let length = context.rng.random_range(1..=self.max_length());
        let must_write = (read_only > 0).then(|| context.rng.random_range(0..length));
        let micro_ops = (0..length).map(|step| {
            let key = self.keys.draw(context.rng);
            if self.keys.choose(context.rng).is_read() && must_write != Some(step) {
                return read(&match &mut self.guard {
                    Some(guard) => guard.key_to_read(key, &self.keys, context.rng),
                    None => key,
                });
            }
            let new = self.guard.as_mut().and_then(|guard| guard.key_to_write(&key, &self.keys, context.rng));
            json!([self.write, number(&new.unwrap_or(key)), self.numbers.draw(context.rng)])
        });
        let invocation = transaction(micro_ops.collect());
        Next::Do(context.thread(), invocation)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        if let Some(guard) = &mut self.guard {
            let access = |micro_op: &Value| Some((micro_op[1].as_u64()?, micro_op[0] != "r"));
            guard.update(thread, op.kind, || Access::of(micro_ops(&op.value).iter().filter_map(access)));
        }
        self.expected.iter_mut().for_each(|expected| expected.update(thread, op, &self.keys));
        if op.kind == Kind::Info {
            for micro_op in micro_ops(&op.value) {
                self.keys.info(&micro_op[1].to_string());
            }
        }
    }
}

impl Workload for Transactions {
    fn request(&self, invocation: &Invocation) -> Request {
        let request = Request::new("txn", [("txn", invocation.value.clone())]);
        let only_reads = micro_ops(&invocation.value).iter().all(|micro_op| micro_op[0] == "r");
        if only_reads { request.read_only() } else { request }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        expect_type(reply, "txn_ok")?;
        let asked = micro_ops(&invocation.value);
        let done = match reply.get("txn") {
            Some(Value::Array(done)) if done.len() == asked.len() => done,
            _ => return Err(format!("`txn` is not a list of {} micro-ops", asked.len())),
        };
        for (asked, done) in asked.iter().zip(done) {
            let is_answer = match done.as_array().map(Vec::as_slice) {
                Some([f, key, value]) if asked[0] == "r" => {
                    *f == asked[0] && *key == asked[1] && self.can_be_read(value)
                }
                _ => done == asked,
            };
            if !is_answer {
                return Err(format!("txn_ok with the micro-op {done} as the answer to {asked}"));
            }
        }
        Ok(done.clone().into())
    }

    fn test_storage(&mut self) {
        // An append overwrites nothing.
        if self.write == "w" {
            self.numbers.has_mixed_lengths = true;
            self.guard = Some(OverwriteGuard::default());
        }
    }

    fn observe_crash(&mut self) {
        if let Some(guard) = &mut self.guard {
            guard.observe_crash();
        }
    }

    fn write_again(&mut self, write: &Invocation, rng: &mut Rng) -> Option<Invocation> {
        let writes = micro_ops(&write.value).iter().filter(|micro_op| micro_op[0] != "r");
        Some(transaction(
            writes.map(|micro_op| json!([self.write, micro_op[1], self.numbers.draw(rng)])).collect(),
        ))
    }

    fn overwrites(&self) -> bool {
        self.write == "w"
    }

    fn keys(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }

    fn shares_key(&self, one: &Invocation, other: &Invocation) -> bool {
        let others = micro_ops(&other.value);
        micro_ops(&one.value).iter().any(|step| others.iter().any(|other| step[1] == other[1]))
    }

    fn read_back(&self, write: &Invocation) -> Option<Invocation> {
        Some(transaction(
            micro_ops(&write.value).iter().map(|micro_op| read(&micro_op[1].to_string())).collect(),
        ))
    }

    fn allow_lag(&mut self) {
        self.expected = Some(Versions::default());
    }

    fn is_behind(&self, _invocation: &Invocation, completion: &Op) -> bool {
        self.expected.as_ref().is_some_and(|expected| expected.is_behind(completion))
    }

    fn shows_data(&self, result: &Value) -> bool {
        micro_ops(result).iter().any(|micro_op| has_content(&micro_op[2]))
    }

    fn first_extra_key(&self) -> Option<u64> {
        self.guard.as_ref().map(|_| OverwriteGuard::first_key(&self.keys))
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, rng: &mut Rng) -> Option<Step> {
        let send = |micro_op| Step::send(transaction(vec![micro_op]));
        match rehearsal.done.len() {
            0 => Some(send(json!([self.write, number(&rehearsal.key), self.numbers.draw(rng)]))),
            1 => {
                let value = rehearsal.argument(0)[0][2].clone();
                let text = format!("a read with the value {value}");
                let has_value = move |txn: &Value| txn[0][2] == value || has_element(&txn[0][2], &value);
                Some(send(read(&rehearsal.key)).shows(text, has_value).may_lag())
            }
            _ => None,
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let reads = |keys: &[String]| transaction(keys.iter().map(|key| read(key)).collect());
        OverwriteGuard::final_keys(self.guard.as_ref(), &self.keys)
            .chunks(self.max_length())
            .map(reads)
            .collect()
    }

    fn adopt(&mut self, _thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        let mut typed = self.typed.clone();
        for micro_op in invocation.value.as_array_mut().into_iter().flatten() {
            let length = micro_ops(micro_op).len();
            match (micro_op[0].as_str(), micro_op[1].as_u64(), micro_op[2].as_i64(), length) {
                (Some("r"), Some(key), _, 2) => *micro_op = read(&key.to_string()),
                (Some(f), Some(key), Some(value), 3) if f == self.write => {
                    if !typed.insert((key, value)) {
                        return Err(format!("{value} was used before, and the checker needs new values"));
                    }
                }
                _ => {
                    return Err(format!(
                        "a micro-op is `r KEY` or `{} KEY VALUE`, with integers",
                        self.write
                    ));
                }
            }
        }
        self.typed = typed;
        for micro_op in micro_ops(&invocation.value) {
            self.keys.adopt(&micro_op[1].to_string());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use rashomon_core::{Seed, Time};

    use super::*;

    fn drawn(workload: &mut Transactions, count: usize) -> Vec<Invocation> {
        let mut rng = Seed(5).rng();
        let mut next = || {
            let mut context = GeneratorContext {
                now: Time::ZERO,
                stalls: &rashomon_core::Stalls::NONE,
                free: &[0, 1],
                threads: 2,
                rng: &mut rng,
            };
            match workload.next(&mut context) {
                Next::Do(_, invocation) => invocation,
                other => panic!("{other:?}"),
            }
        };
        (0..count).map(|_| next()).collect()
    }

    #[test]
    fn written_values_are_unique_and_keys_retire() {
        for write in ["append", "w"] {
            let (mut values, mut counts) = (BTreeSet::new(), BTreeMap::new());
            let mut several = 0;
            for invocation in drawn(&mut Transactions::new(write), 3000) {
                let list = micro_ops(&invocation.value);
                several += usize::from(list.len() > 1);
                for micro_op in list {
                    *counts.entry(micro_op[1].as_u64().unwrap()).or_insert(0) += 1;
                    if micro_op[0] == write {
                        assert!(values.insert(micro_op[2].as_i64().unwrap()));
                    } else {
                        assert_eq!(*micro_op, json!(["r", micro_op[1], null]));
                    }
                }
            }
            assert!(several > 2000);
            assert!(counts.values().all(|count| *count <= 100), "{counts:?}");
            assert!(counts.len() > 60);
        }
    }

    #[test]
    fn a_mix_can_have_short_writes_and_long_reads() {
        let mut workload = Transactions::new("append");
        let mix = json!({"read-only": "60%", "transaction-length": 1, "keys": 4});
        workload.set_mix(serde_json::from_value(mix).unwrap());
        let all = drawn(&mut workload, 1000);
        let (long, short): (Vec<_>, Vec<_>) = all.iter().partition(|one| micro_ops(&one.value).len() > 1);
        assert!((550..650).contains(&long.len()), "{}", long.len());
        for one in long {
            let keys: BTreeSet<_> = micro_ops(&one.value).iter().map(|step| step[1].as_u64()).collect();
            assert!(workload.request(one).read_only && keys.len() == 4, "{one:?}");
        }
        assert!(short.iter().all(|one| !workload.request(one).read_only));
    }

    #[test]
    fn unknown_outcomes_retire_the_keys_of_a_transaction() {
        let mut workload = Transactions::new("append");
        let info = Op {
            index: 0,
            time: Time::ZERO,
            kind: Kind::Info,
            process: rashomon_core::Process::Client(0),
            f: "txn".into(),
            value: json!([["append", 0, 1], ["append", 3, 2]]),
            key: None,
            error: None,
            node: None,
        };
        (0..Keys::MAX_INFOS).for_each(|_| workload.update(0, &info));
        assert_eq!(workload.keys.all().len(), 5 + 2);
    }

    #[test]
    fn a_reply_answers_every_micro_op() {
        let lists = Transactions::new("append");
        let asked = transaction(vec![read("3"), json!(["append", 3, 2])]);
        let answer = |workload: &Transactions, txn: Value| {
            workload.response(&asked, json!({"type": "txn_ok", "txn": txn}).as_object().unwrap())
        };
        for list in [json!([]), json!([1]), Value::Null] {
            let txn = json!([["r", 3, list], ["append", 3, 2]]);
            assert_eq!(answer(&lists, txn.clone()), Ok(txn));
        }
        for wrong in [
            json!([["r", 3, [1]]]),
            json!([["r", 4, [1]], ["append", 3, 2]]),
            json!([["r", 3, [1]], ["append", 3, 5]]),
            json!([["r", 3, ["a"]], ["append", 3, 2]]),
            json!([["r", 3, 1], ["append", 3, 2]]),
            json!([["r", 3], ["append", 3, 2]]),
            json!("done"),
        ] {
            assert!(answer(&lists, wrong.clone()).is_err(), "{wrong}");
        }
        let registers = Transactions::new("w");
        assert!(answer(&registers, json!([["r", 3, 1], ["append", 3, 2]])).is_ok());
        assert!(answer(&registers, json!([["r", 3, [1]], ["append", 3, 2]])).is_err());
    }

    #[test]
    fn only_transactions_without_writes_may_be_repeated() {
        let workload = Transactions::new("w");
        assert!(workload.request(&transaction(vec![read("3"), read("4")])).read_only);
        assert!(!workload.request(&transaction(vec![read("3"), json!(["w", 4, 1])])).read_only);
        assert!(workload.final_reads().iter().all(|read| workload.request(read).read_only));
    }
}
