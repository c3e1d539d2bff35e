//! The interface of workloads, and the list of them.

use std::time::Duration;

use rashomon_core::generator::{Generator, Invocation, Keys, Mix, WorkloadOption};
use rashomon_core::rpc::Body;
pub use rashomon_core::rpc::RequestExample;
use rashomon_core::{Kind, NodeId, Op, ParseError, Rng, Value};

use crate::rehearsal::{Rehearsal, Step, has_content};
use crate::{
    AckQueue, AppendOnly, Backlog, Bank, Batch, Cluster, Consensus, ConsumerGroup, Counter, Echo, Effects,
    Election, EventualCounter, EventualSet, Field, Files, Kafka, Lock, Lookup, Mutex, Queue, Records,
    Register, RemovalSet, Set, Sightings, Stream, Transactions, UniqueIds, Watch, Znodes,
};

/// A request body, and whether the request only reads.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    /// The request as a JSON object, with its `type`.
    pub body: Body,
    /// Whether the request leaves the state of the system unchanged.
    pub read_only: bool,
}

impl Request {
    /// A body of type `kind` with the given fields.
    pub fn new<const N: usize>(kind: &str, fields: [(&str, Value); N]) -> Request {
        let mut body = Body::new();
        body.insert("type".to_owned(), kind.into());
        body.extend(fields.into_iter().map(|(name, value)| (name.to_owned(), value)));
        Request { body, read_only: false }
    }

    /// Marks this request as one that changes nothing.
    pub fn read_only(self) -> Request {
        Request { read_only: true, ..self }
    }
}

/// Generates the operations of the clients in one run, and translates them to requests and from replies. A
/// workload can generate operations forever; the plan sets their rate and when they end.
pub trait Workload: Generator<Invocation> {
    /// The request that carries out an invocation.
    fn request(&self, invocation: &Invocation) -> Request;

    /// The value of the `ok` event, taken from the reply to `invocation`. An error says why the reply is
    /// malformed, which is a violation. The verdict shows the reply itself.
    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String>;

    /// The result to record as `ok` if the system replies that the request's precondition does not hold, as
    /// in a compare-and-set. With the default, `None`, the operation is recorded as `fail`, from which a
    /// checker learns nothing about the state.
    fn mismatch(&self, _invocation: &Invocation) -> Option<Value> {
        None
    }

    /// Whether an operation stores something new. At the end of a run, a healthy system accepts such an
    /// operation.
    fn is_write(&self, invocation: &Invocation) -> bool {
        !self.request(invocation).read_only
    }

    /// Whether a healthy system may refuse this operation or let it wait, as for a lock that is taken.
    fn may_block(&self, _invocation: &Invocation) -> bool {
        false
    }

    /// Whether the success of `write` shows that the data of an `earlier` write can still be changed.
    fn covers(&self, write: &Invocation, earlier: &Invocation) -> bool {
        write.key.is_some() && write.key == earlier.key
    }

    /// A read that should show the effect of this write. `None` unless any client may send such a read at any
    /// time.
    fn read_back(&self, _write: &Invocation) -> Option<Invocation> {
        None
    }

    /// A write of a new value to the keys of an earlier `write`, even if they have retired. `None` unless any
    /// client may send such a write at any time.
    fn write_again(&mut self, _write: &Invocation, _rng: &mut Rng) -> Option<Invocation> {
        None
    }

    /// Whether [`write_again`](Self::write_again) replaces earlier values, and so could hide their loss.
    fn overwrites(&self) -> bool {
        false
    }

    /// Called before the first operation if the system is a program with its own storage. A workload that
    /// overwrites values then writes numbers of varying length, and chooses keys so that overwrites do not
    /// hide a lost write.
    #[doc(hidden)]
    fn test_storage(&mut self) {}

    /// Called before the first operation if the system is a program for Maelstrom, which may accept only the
    /// types of value that Maelstrom sends.
    #[doc(hidden)]
    fn use_types_of_maelstrom(&mut self) {}

    /// Called before the first operation of a measured run. Requests then no longer change which nodes get
    /// the load, since a fault at an idle node would measure nothing.
    #[doc(hidden)]
    fn keep_routes(&mut self) {}

    /// Starts tracking the [`backlog`](Self::backlog), if writes may take a while to become visible.
    #[doc(hidden)]
    fn track_backlog(&mut self) {}

    /// Called before the first operation if `settle` may not be long enough for the system. The workload then
    /// follows what its final reads must find, so that the run can [wait for it](Self::is_behind).
    #[doc(hidden)]
    fn allow_lag(&mut self) {}

    /// The data that each node has shown, if the workload [allows lag](Self::allow_lag) and follows that.
    #[doc(hidden)]
    fn sightings(&mut self) -> Option<&mut Sightings> {
        None
    }

    /// The acknowledged writes that no read has shown yet.
    #[doc(hidden)]
    fn backlog(&mut self) -> Option<&mut Backlog> {
        None
    }

    /// The name of the operation that reads one key, to see whether its acknowledged writes have become
    /// visible.
    #[doc(hidden)]
    fn backlog_operation(&self) -> &'static str {
        "read"
    }

    /// Called when a node may just have crashed or restarted. One crash can cause several calls.
    #[doc(hidden)]
    fn observe_crash(&mut self) {}

    /// Called before the first operation. `serving` returns the nodes that serve a given type of request.
    fn set_nodes(&mut self, _serving: &dyn Fn(&str) -> Vec<NodeId>) {}

    /// Whether only one node can answer an operation. Its client then tries no other node.
    fn is_pinned(&self, _invocation: &Invocation) -> bool {
        false
    }

    /// Whether a client may send an operation again after a refusal. Return false if a refusal can itself be
    /// a violation, which a retry would hide.
    fn may_retry(&self, _invocation: &Invocation) -> bool {
        true
    }

    /// Begins the *closing phase*, or returns false if the workload has none. All faults are healed, and the
    /// system has settled.
    ///
    /// A workload with long-running jobs uses this phase to wait for them, and to submit some more that must
    /// succeed. It waits at most `timeout` for each step, and its checker reports the jobs that are stuck.
    /// The phase ends when the generator is done. It comes before the final reads, and replaces the write
    /// with which a run otherwise checks that the system works again.
    fn close(&mut self, _timeout: Duration) -> bool {
        false
    }

    /// The reads that would show data from before the run, if they were sent before the first operation.
    #[doc(hidden)]
    fn first_reads(&self) -> Vec<Invocation> {
        self.final_reads()
    }

    /// Whether the result of one of the [first reads](Self::first_reads) differs from the initial state.
    #[doc(hidden)]
    fn shows_data(&self, result: &Value) -> bool {
        has_content(result)
    }

    /// The number of the first key that is written outside the sequence of [`keys`](Self::keys), if any is.
    #[doc(hidden)]
    fn first_extra_key(&self) -> Option<u64> {
        None
    }

    /// The next step of a rehearsal, or `None` after the last. A step that has not worked is asked for again,
    /// and must then write a new value.
    #[doc(hidden)]
    fn rehearse(&mut self, _rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        None
    }

    /// The operations with which these clients give up their [state](Self::has_state) before the final reads.
    #[doc(hidden)]
    fn last_operations(&self) -> Vec<(usize, Invocation)> {
        Vec::new()
    }

    /// A read of every key, for the end of a run when all faults are healed. Each is done through every node.
    fn final_reads(&self) -> Vec<Invocation>;

    /// Given how one of the final reads ended, returns the next operation for the same node, or `None` if it
    /// is done.
    ///
    /// By default, the read is repeated until it succeeds. A workload that needs several operations to read
    /// an object continues here, for example until a queue is empty.
    fn after_final(&self, invocation: &Invocation, completion: &Op) -> Option<Invocation> {
        (completion.kind != Kind::Ok).then(|| invocation.clone())
    }

    /// Another round of final reads, which begins after the system has settled again. The run asks until
    /// there is none. A read that names a node is done only once, and any node may answer it.
    #[doc(hidden)]
    fn more_final_reads(&mut self) -> Vec<Invocation> {
        Vec::new()
    }

    /// A last round of final reads, for the objects that a correct system may keep blocked for good. If one
    /// of them keeps failing, the verdict is unknown.
    #[doc(hidden)]
    fn indeterminate_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }

    /// Whether a step of the final reads only prepares a later one. Neither its success nor its failure
    /// counts.
    #[doc(hidden)]
    fn is_preparation(&self, _invocation: &Invocation) -> bool {
        false
    }

    /// Whether a successful final read lacks work that may still appear. The run then repeats the read until
    /// its wait for missing data is over. If the read has no argument, the last time is with `Phase::Final`.
    #[doc(hidden)]
    fn is_behind(&self, _invocation: &Invocation, _completion: &Op) -> bool {
        false
    }

    /// Whether the nodes may need time to agree. A checker believes each read with `Phase::Final`, so the run
    /// first repeats the final reads without that argument, until none is behind and all nodes agree.
    #[doc(hidden)]
    fn converges(&self) -> bool {
        false
    }

    /// The part of a read's result on which all nodes must agree in the end, if the workload
    /// [converges](Self::converges).
    #[doc(hidden)]
    fn shared_state(&self, read: &Op) -> Value {
        read.value.clone()
    }

    /// Takes the text that the user gives with `--input`, or says what is wrong with it. `None` if it needs
    /// no input.
    #[doc(hidden)]
    fn set_input(&mut self, _text: &str) -> Option<Result<(), ParseError>> {
        None
    }

    /// What the system has computed for the user: the name and the text of a file for the folder of the run.
    #[doc(hidden)]
    fn result_file(&self) -> Option<(&'static str, String)> {
        None
    }

    /// The workload's keys, if it replaces them by new ones from time to time.
    fn keys(&mut self) -> Option<&mut Keys> {
        None
    }

    /// Gives its [options](WorkloadInfo::options) new values, before the first operation or at any later
    /// time.
    #[doc(hidden)]
    fn set_mix(&mut self, mix: Mix) {
        if let Some(keys) = self.keys() {
            keys.set_mix(mix);
        }
    }

    /// Whether the mix [deletes every key](Mix::emptying), and none is left.
    #[doc(hidden)]
    fn has_emptied_store(&self) -> bool {
        false
    }

    /// Whether a client has state that its next requests need, such as a lock. Otherwise the run may let it
    /// pause for long, and may give its connection to another client.
    #[doc(hidden)]
    fn has_state(&self, _thread: usize) -> bool {
        false
    }

    /// Whether two operations use the same key. Operations without keys all use the same object.
    #[doc(hidden)]
    fn shares_key(&self, one: &Invocation, other: &Invocation) -> bool {
        one.key == other.key
    }

    /// Called before the first operation if the system may have the data of earlier runs. No run has used the
    /// keys from `first` on. A workload with a fixed set of keys ignores this.
    #[doc(hidden)]
    fn start_keys_at(&mut self, first: u64) {
        if let Some(keys) = self.keys() {
            keys.start_at(first);
        }
    }

    /// Stops sending the operation `f`, if the workload has others and checks no data.
    #[doc(hidden)]
    fn leave_out(&mut self, _f: &str) {}

    /// Adapts an operation that was recorded in another run, so that `thread` can replay it. By default it is
    /// unchanged.
    ///
    /// Override this if requests carry state from earlier replies, such as a session or a cursor. That state
    /// may be different in this run.
    fn repeat(&mut self, _thread: usize, invocation: Invocation) -> Invocation {
        invocation
    }

    /// Prepares an operation that a user has entered in `rashomon shell` for this thread, in place of a
    /// generated one.
    ///
    /// The workload fills in the [fields of the client](Field::of_client), and remembers what its closing
    /// phase and final reads must cover. It refuses an operation that its checkers would misread, and says
    /// why.
    #[doc(hidden)]
    fn adopt(&mut self, _thread: usize, _invocation: &mut Invocation) -> Result<(), String> {
        Ok(())
    }
}

/// What the harness needs to know about a workload before it runs.
#[derive(Clone, Copy, Debug)]
pub struct WorkloadInfo {
    /// Its name on the command line.
    pub name: &'static str,
    /// What clients do, in one line.
    pub summary: &'static str,
    /// What else the author of a system must know, as Markdown; empty if there is nothing.
    pub notes: &'static str,
    /// The names of its operations, final reads included.
    pub ops: &'static [&'static str],
    /// An example of each request with its reply. A system must serve them to run the workload.
    pub requests: &'static [RequestExample<'static>],
    /// How users enter request fields in `rashomon shell`. Lists only the fields whose syntax does not follow
    /// from the examples in `requests`.
    #[doc(hidden)]
    pub fields: &'static [Field],
    /// What a plan can set and a run can vary. The workload gets the values through [`Workload::set_mix`].
    #[doc(hidden)]
    pub options: &'static [WorkloadOption],
    /// The names of the checkers for its histories.
    pub checkers: &'static [&'static str],
    /// Makes a workload for one run.
    pub make: fn() -> Box<dyn Workload>,
    /// Whether its checkers allow a node to fail permanently.
    pub allows_failover: bool,
    /// The meaning of `settle` for this workload, if a system file must set it.
    pub needs_settle: Option<&'static str>,
    /// The workloads that use a subset of this workload's requests. Any system that serves this one can run
    /// them too.
    pub implies: &'static [&'static str],
    /// How many written values one reply can contain. `None` if the plan's `value-size` cannot be used with
    /// this workload, because the system must interpret the values or a reply can have any number of them.
    #[doc(hidden)]
    pub values_per_reply: Option<ValuesPerReply>,
}

/// The largest number of written values in one reply.
#[derive(Clone, Copy, Debug)]
pub enum ValuesPerReply {
    /// A reply has at most this many values.
    Fixed(u64),
    /// A reply can have all values that were written to this many [keys](Workload::keys).
    OfKeys(u64),
}

impl WorkloadInfo {
    /// The default properties. A workload must set all fields from `name` to `make`, except for `notes`,
    /// `fields` and `options`.
    pub const DEFAULT: WorkloadInfo = WorkloadInfo {
        name: "",
        summary: "",
        notes: "",
        ops: &[],
        requests: &[],
        fields: &[],
        options: &[WorkloadOption::PACED],
        checkers: &[],
        make: || panic!("the workload does not set `make`"),
        allows_failover: true,
        needs_settle: None,
        implies: &[],
        values_per_reply: None,
    };
}

/// Every workload.
pub fn all() -> &'static [WorkloadInfo] {
    const ALL: &[WorkloadInfo] = &[
        Register::INFO,
        Register::READ_WRITE,
        Register::MANY,
        Register::SESSIONS,
        Register::CACHE,
        Records::WRITE_ONCE,
        Set::INFO,
        RemovalSet::INFO,
        Records::INFO,
        Counter::INFO,
        Transactions::APPEND,
        Transactions::RW_REGISTER,
        Bank::INFO,
        Queue::INFO,
        Queue::FIFO,
        Queue::AT_LEAST_ONCE,
        AckQueue::INFO,
        Kafka::INFO,
        ConsumerGroup::INFO,
        Watch::INFO,
        Files::INFO,
        AppendOnly::INFO,
        Znodes::INFO,
        Election::INFO,
        Batch::INFO,
        Batch::DAG,
        Batch::ITERATIVE,
        Batch::WORD_COUNT,
        Stream::INFO,
        Lock::INFO,
        Mutex::INFO,
        Mutex::FENCED,
        Effects::INFO,
        Effects::SAGAS,
        Effects::MESH,
        Consensus::INFO,
        Lookup::INFO,
        Cluster::INFO,
        Cluster::BUSY,
        UniqueIds::INFO,
        EventualSet::G_SET,
        EventualSet::BROADCAST,
        EventualCounter::GROW_ONLY,
        EventualCounter::POSITIVE_NEGATIVE,
        Echo::INFO,
    ];
    ALL
}

/// The workload of that name.
pub fn by_name(name: &str) -> Option<&'static WorkloadInfo> {
    all().iter().find(|info| info.name == name)
}

/// Returns an error unless the reply is of this type.
pub(crate) fn expect_type(reply: &Body, expected: &str) -> Result<(), String> {
    match reply.get("type").and_then(Value::as_str) {
        Some(kind) if kind == expected => Ok(()),
        _ => Err(format!("the type is not `{expected}`")),
    }
}

/// Whether a value is a list of non-negative integers.
pub(crate) fn is_integers(value: &Value) -> bool {
    value.as_array().is_some_and(|items| items.iter().all(Value::is_u64))
}

/// Extracts the list in a field of a reply, and checks each element with `fits`. `expected` describes the
/// elements for the error message. `null` counts as an empty list, since programs in Go write it so.
pub(crate) fn list(
    reply: &Body,
    field: &str,
    expected: &str,
    fits: fn(&Value) -> bool,
) -> Result<Value, String> {
    match reply.get(field) {
        Some(Value::Array(elements)) if elements.iter().all(fits) => Ok(elements.clone().into()),
        Some(Value::Null) => Ok(Value::Array(Vec::new())),
        _ => Err(format!("`{field}` is not a list of {expected}")),
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::generator::MixOption;
    use std::fmt::Write as _;

    use rashomon_core::Time;
    use rashomon_core::generator::{GeneratorContext, Next};
    use serde_json::json;

    use super::*;

    #[test]
    fn names_are_unique_and_found() {
        for info in all() {
            assert_eq!(by_name(info.name).map(|found| found.summary), Some(info.summary));
            if let Some(ValuesPerReply::OfKeys(_)) = info.values_per_reply {
                assert!((info.make)().keys().is_some(), "{} cannot limit its replies", info.name);
            }
            assert!(!info.checkers.is_empty(), "{} has no checker", info.name);
        }
        assert!(by_name("registr").is_none());
    }

    #[test]
    fn every_op_that_is_drawn_is_listed() {
        let mut rng = rashomon_core::Seed(3).rng();
        for info in all() {
            let mut workload = (info.make)();
            let mut drawn = workload.final_reads();
            for _ in 0..300 {
                let free = [0, 1, 2, 3];
                let mut context = GeneratorContext {
                    now: Time::ZERO,
                    stalls: &rashomon_core::Stalls::NONE,
                    free: &free,
                    threads: 4,
                    rng: &mut rng,
                };
                if let Next::Do(_, invocation) = workload.next(&mut context) {
                    drawn.push(invocation);
                }
            }
            assert!(!drawn.is_empty(), "{} generates nothing", info.name);
            for invocation in drawn {
                assert!(info.ops.contains(&&*invocation.f), "{} generates {}", info.name, invocation.f);
            }
        }
    }

    /// The keys of a JSON object, and its type.
    fn shape(body: &Body) -> (String, Vec<&String>) {
        (body["type"].to_string(), body.keys().collect())
    }

    /// Copies of a value in which one part, at any depth, is of another type.
    fn with_garbage(value: &Value) -> Vec<Value> {
        let parts: Vec<String> = match value {
            Value::Array(items) => (0..items.len()).map(|index| format!("/{index}")).collect(),
            Value::Object(fields) => fields.keys().map(|name| format!("/{name}")).collect(),
            _ => Vec::new(),
        };
        let mut copies = Vec::new();
        for part in parts {
            for garbage in with_garbage(value.pointer(&part).unwrap()).into_iter().chain([json!(0.5)]) {
                let mut copy = value.clone();
                *copy.pointer_mut(&part).unwrap() = garbage;
                copies.push(copy);
            }
        }
        copies
    }

    #[test]
    fn the_examples_are_what_clients_send_and_accept() {
        let mut rng = rashomon_core::Seed(3).rng();
        for info in all() {
            let mut workload = (info.make)();
            let examples: Vec<(Body, Body)> = info
                .requests
                .iter()
                .map(|example| {
                    (
                        serde_json::from_str(example.request).unwrap(),
                        serde_json::from_str(example.reply).unwrap(),
                    )
                })
                .collect();
            let mut unused: Vec<usize> = (0..examples.len()).collect();
            for second in 0..300 {
                let now = Time(second * 1_000_000_000);
                let mut context = GeneratorContext {
                    now,
                    stalls: &rashomon_core::Stalls::NONE,
                    free: &[0],
                    threads: 1,
                    rng: &mut rng,
                };
                let Next::Do(_, mut invocation) = workload.next(&mut context) else { break };
                let body = workload.request(&invocation).body;
                let matching = examples.iter().position(|(request, _)| shape(request) == shape(&body));
                let Some(example) = matching else { panic!("{}: no example is like {body:?}", info.name) };
                unused.retain(|other| *other != example);
                // These replies refer to what was asked.
                let request = &examples[example].0;
                match &*invocation.f {
                    "txn" => invocation.value = request["txn"].clone(),
                    "poll" => invocation.value = json!([["poll", null, request["offsets"]]]),
                    _ => {}
                }
                let mut op = Op {
                    index: 0,
                    time: Time::ZERO,
                    kind: Kind::Invoke,
                    process: rashomon_core::Process::Client(0),
                    f: invocation.f.to_string(),
                    value: invocation.value.clone(),
                    key: invocation.key.clone(),
                    error: None,
                    node: None,
                };
                workload.update(0, &op);
                let response = workload.response(&invocation, &examples[example].1);
                assert!(response.is_ok(), "{}: {response:?}", info.name);
                // The checkers of these two accept or refuse any value.
                if !["echo", "unique-ids"].contains(&info.name) {
                    for reply in with_garbage(&Value::Object(examples[example].1.clone())) {
                        let accepted = workload.response(&invocation, reply.as_object().unwrap());
                        assert!(accepted.is_err(), "{} accepts {reply}", info.name);
                    }
                }
                (op.kind, op.value) = (Kind::Ok, response.unwrap_or_default());
                workload.update(0, &op);
            }
            assert!(unused.is_empty(), "{}: clients never send request {unused:?}", info.name);
        }
    }

    /// The section on options: their meanings, and the defaults of the workloads that have several.
    fn options() -> String {
        let mut text = String::from(
            "\n## Options\n\n\
             Set an option with `--set workload.reads=90%`, or in `workload-options` of a plan or of a system \
             file's `[defaults]`. Runs [vary the others](mixes.md). `rashomon list workloads` shows all \
             defaults, and the ranges in which they vary.\n\n\
             | option | meaning | values | in `append` |\n|---|---|---|---|\n",
        );
        for one in Transactions::APPEND.options {
            let (name, summary, allowed) = (one.option.name(), one.option.summary(), one.option.allowed());
            writeln!(text, "| `{name}` | {summary} | {allowed} | {} |", one.describe()).unwrap();
        }
        assert_eq!(
            Transactions::APPEND.options.len() + 2,
            MixOption::ALL.len(),
            "`deletes` and `lease` are missing"
        );
        text += "\nEvery workload has `arrivals`. Only transactions have the last three options. Registers also have \
                 [`deletes`](#deletes), and mutexes [`lease`](#mutex).\n\n\
                 | workloads | `reads` | `keys` | `key-lifetime` |\n|---|---|---|---|\n";
        let mut rows: Vec<(Vec<String>, String)> = Vec::new();
        for info in all().iter().filter(|info| info.options.len() > 1) {
            let cells = [MixOption::Reads, MixOption::Keys, MixOption::KeyLifetime].map(|option| {
                Mix::defaults(info.options).get(option).map_or_default(|default| option.text(default))
            });
            let (name, cells) = (format!("`{}`", info.name), cells.join(" | "));
            match rows.iter_mut().find(|(_, other)| *other == cells) {
                Some((names, _)) => names.push(name),
                None => rows.push((vec![name], cells)),
            }
        }
        for (names, cells) in rows {
            writeln!(text, "| {} | {cells} |", names.join(", ")).unwrap();
        }
        let (RequestExample { request, reply }, allowed) =
            (RequestExample::DELETE, MixOption::Deletes.allowed());
        text + &format!(
            "\n### Deletes\n\n\
             Data that comes back after a delete is a classic bug of tombstones, repairs and snapshots. In \
             `register`, `read-write`, `many-registers` and `cache`, the option `deletes` is the share of \
             deletes among the changes, from {allowed}. The request is `{request}`, and its reply `{reply}`. \
             A deleted register reads as `null`.\n\n\
             If a system file [defines the request](clients.md#deletes), the share is 10% by default. A built-in \
             `base` does not pass that on. For such a file, or for a client program, set \
             `workload-options.deletes = \"10%\"` in `[defaults]`. \
             A system in Rust sets `deletes` in its `SystemInfo`, and sweeps then vary the share. The measured runs \
             of `compare` have deletes only if `--set` or a plan file asks for them. Programs for Maelstrom never \
             get one.\n"
        )
    }

    /// `docs/reference/workloads.md`, made from the list of workloads.
    fn page() -> String {
        let mut page = String::from(
            "# Workloads\n\n\
             <!-- Generated from workloads/src by `UPDATE_DOCS=1 cargo test -p rashomon-workloads`. -->\n\n\
             A workload decides which requests the clients send, and which [checkers](checkers.md) verify \
             the replies. Choose the workload that matches what your system promises.\n\n\
             This page shows each request and reply as a JSON object. A [system \
             file](system-files.md#clients) can map the fields to another protocol, such as HTTP or SQL. A \
             program that speaks JSON directly gets one object per line, with three more fields. The reply \
             must repeat `msg_id` as `in_reply_to`. `session` and `sequence` are the same in every attempt \
             of one operation, so that a system can recognise a retry.\n\n\
             An error reply is `{\"type\":\"error\",\"code\":11,\"text\":\"...\"}`, with Maelstrom's codes. \
             The code matters, because the checkers must know whether the request may have had an \
             effect:\n\n\
             | code | meaning |\n\
             |---|---|\n\
             | 1, 11 | the request was not started, and another node may accept it |\n\
             | 10, 12 | the request is not supported, or is malformed |\n\
             | 14, 30 | the request was aborted, or had a conflict. It has no effect |\n\
             | 20, 21, 22 | the key is missing, exists already, or has another value. The request has no \
             effect |\n\
             | 0, 13, any other | the request may have taken effect, or may still do so |\n",
        );
        page += &options();
        for info in all() {
            let checkers: Vec<String> = info.checkers.iter().map(|name| format!("`{name}`")).collect();
            let (name, summary, checkers) = (info.name, info.summary, checkers.join(", "));
            write!(page, "\n## {name}\n\nClients {summary}. Checkers: {checkers}.\n\n").unwrap();
            if !info.notes.is_empty() {
                write!(page, "{}\n\n", info.notes).unwrap();
            }
            page += "| request | reply |\n|---|---|\n";
            for RequestExample { request, reply } in info.requests {
                writeln!(page, "| `{request}` | `{reply}` |").unwrap();
            }
        }
        page
    }

    #[test]
    fn the_page_lists_every_workload() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/workloads.md");
        if std::env::var_os("UPDATE_DOCS").is_some() {
            std::fs::write(path, page()).unwrap();
        }
        assert_eq!(std::fs::read_to_string(path).unwrap(), page(), "run the test with UPDATE_DOCS=1");
    }
}
