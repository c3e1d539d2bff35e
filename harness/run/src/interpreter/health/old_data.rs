//! Checks that a system is in the initial state of its workload, before the first write. Checkers would
//! report old data as values that no client wrote, and the run would overwrite it.
//!
//! The check reads the keys with which the workload begins, and then those that will replace them.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::generator::{Invocation, Mix, MixOption};
use rashomon_core::rpc::{Body, without_text};
use rashomon_core::{Fallback, Kind, NodeId, Outcome, ReasonKind, Value};
use rashomon_plan::secrets::redact;
use rashomon_workloads::{Bank, Workload};

use super::request_line;
use super::selectors::has_result;
use super::warm_up::await_open;
use crate::interpreter::clients::parse_strings;
use crate::interpreter::{Interpreter, InterpreterError, Report, Step, TICK, serving};

/// How long the first read waits for a cluster that does not serve yet, and how long it is repeated after
/// other errors. Failing for longer is no error, because a program may refuse a key that it has never stored.
const MAX_WAIT: Duration = Duration::from_secs(10);
const MAX_ERROR_TIME: Duration = Duration::from_secs(1);
/// The number of reads that are always sent, and the time after which no more follow.
const MIN_READS: usize = 5;
const MAX_TIME: Duration = Duration::from_secs(1);
/// The most keys that are read in addition to the first ones.
const MAX_LATER_KEYS: u64 = 1000;

/// The types of request that show stored data, each with the fields of its reply that have the data.
const READS: [(&str, &[&str]); 15] = [
    ("read", &["value", "messages"]),
    ("read_set", &["value"]),
    ("read_accounts", &["accounts"]),
    ("read_file", &["blocks", "values"]),
    ("txn", &["txn"]),
    ("dequeue", &["value"]),
    ("receive", &["value"]),
    ("learn", &["value"]),
    ("poll", &["msgs"]),
    ("range", &["kvs"]),
    ("get", &["node"]),
    ("children", &["children"]),
    ("ledger", &["entries"]),
    ("results", &["counts", "windows", "late"]),
    ("list", &["instances"]),
];
/// The workloads whose keys begin at 0.
const COUNTERS: [&str; 3] = ["counter", "g-counter", "pn-counter"];

/// Returns an error if a read shows data. Otherwise returns how long the check has taken, or zero without
/// any answer. A system that answers keeps its whole timeout for the first write.
pub(crate) fn check_empty(run: &mut Interpreter<'_>) -> Step<Duration> {
    let Some(advice) = run.policy().old_data_advice else { return Ok(Duration::ZERO) };
    let operations = u64::from(run.plan().rate).saturating_mul(run.plan().time_limit.as_secs());
    let operations = if run.plan().rate == 0 { u64::MAX } else { operations };
    let reads = first_reads(run.workload_mut(), operations);
    let mut reader = Reader { advice, attempts: 0, has_malformed: false };
    let Some((first, others)) = reads.split_first() else { return Ok(Duration::ZERO) };
    let begun = run.now();
    if !reader.await_service(run, first)? {
        let text = format!("`{}` gets no answer, so the run cannot look for old data", first.f);
        run.report(Report::Warning(text));
        return Ok(Duration::ZERO);
    }
    let start = run.now();
    for (count, read) in (1..).zip(others) {
        if count >= MIN_READS && run.elapsed(start) >= MAX_TIME || run.has_result() {
            break;
        }
        reader.read(run, read)?;
    }
    Ok(run.elapsed(begun))
}

/// The reads of the keys that a run with this many operations is likely to use, in the order of their use.
fn first_reads(workload: &mut dyn Workload, operations: u64) -> Vec<Invocation> {
    let own_keys = workload.keys().map(|keys| {
        // Faults and mixes replace keys sooner.
        let later = operations.saturating_mul(2) / keys.option(MixOption::KeyLifetime).max(1);
        let mut more = keys.scratch();
        more.start_at(keys.first());
        more.set_mix(
            Mix::default().with(MixOption::Keys, keys.all().len() as u64 + later.min(MAX_LATER_KEYS)),
        );
        std::mem::replace(keys, more)
    });
    let mut reads = workload.first_reads();
    if let (Some(keys), Some(own_keys)) = (workload.keys(), own_keys) {
        *keys = own_keys;
    }
    let mut seen = BTreeSet::new();
    reads.retain(|read| {
        let body = workload.request(read).body;
        !data_fields(&body).is_empty() && seen.insert(Value::Object(body).to_string())
    });
    reads
}

/// Sends the first reads.
struct Reader {
    /// How the user gets rid of old data.
    advice: &'static str,
    attempts: usize,
    /// Whether a malformed reply has been reported. More would pass for a mistake in the system file.
    has_malformed: bool,
}

impl Reader {
    /// Repeats a read until a node has executed it. Returns false if the cluster does not even return errors.
    fn await_service(&mut self, run: &mut Interpreter<'_>, read: &Invocation) -> Step<bool> {
        // The warm-up needs the rest of its timeout.
        let end = run.deadline(run.now(), MAX_WAIT.min(run.baseline().warm_up_timeout / 2));
        let mut first_error = None;
        while !end.has_passed(run.now()) && !run.has_result() {
            match self.read(run, read)? {
                Some(
                    ReasonKind::Unavailable
                    | ReasonKind::Overloaded
                    | ReasonKind::TimedOut
                    | ReasonKind::Unsent,
                ) => {}
                Some(ReasonKind::Indeterminate | ReasonKind::Throttled) => {
                    if run.elapsed(*first_error.get_or_insert(run.now())) >= MAX_ERROR_TIME {
                        return Ok(true);
                    }
                }
                Some(
                    ReasonKind::Declined
                    | ReasonKind::Aborted
                    | ReasonKind::Rejected
                    | ReasonKind::BeyondLimit
                    | ReasonKind::WrongFile,
                )
                | None => {
                    return Ok(true);
                }
            }
            run.wait(TICK)?;
        }
        Ok(false)
    }

    /// Sends a read, each time to another node first. Returns why it has failed, or an error if it shows
    /// data.
    fn read(&mut self, run: &mut Interpreter<'_>, read: &Invocation) -> Step<Option<ReasonKind>> {
        let request = run.workload().request(read);
        let servers = serving(run.roles(), &request.body);
        let node = servers[self.attempts % servers.len()];
        self.attempts += 1;
        let fields = data_fields(&request.body);
        let (result, malformed) = if request.read_only {
            read_unrecorded(run, read, NodeId::starting_at(node, &servers))?
        } else {
            (read_recorded(run, read, node)?, None)
        };
        let (reply, failure) = result.map_or_else(|failure| (Body::new(), failure), |reply| (reply, None));
        let begins_at_zero = COUNTERS.contains(&run.plan().workload.as_str());
        let data: Vec<&Value> =
            data(&reply, fields).filter(|value| !(begins_at_zero && is_zero(value))).collect();
        if data.is_empty() {
            // The workload reads new keys too, so these replies must fit. Its other reads may never come this
            // early.
            let is_of_key = read.key.is_some() && request.body["type"] == "read";
            if let Some((node, reason)) = malformed.filter(|_| is_of_key && !self.has_malformed) {
                self.has_malformed = true;
                run.report_first_reply(node, read, &redact(&reason))?;
            }
            return Ok(failure);
        }
        let (problem, advice) = if data.iter().all(|value| is_zero(value)) {
            ("a key that was never written reads as 0", missing_key_advice(run, "0"))
        } else {
            let advice =
                format!("{}\n  If there is no such data: {}", self.advice, missing_key_advice(run, "VALUE"));
            ("the system has data before the first write, probably from an earlier run", advice)
        };
        let reply = redact(&Value::Object(reply).to_string());
        let text = format!("{problem}\n  {}\n  reply:   {reply:.200}\n  {advice}", request_line(run, read));
        Err(InterpreterError::OldData(text).into())
    }
}

/// The reply to a read, or why there is none. A reply without the result has neither.
type ReadResult = Result<Body, Option<ReasonKind>>;

/// Sends a read that is not in the history. For a malformed reply, also returns its node and what is wrong.
fn read_unrecorded(
    run: &mut Interpreter<'_>,
    read: &Invocation,
    nodes: Vec<NodeId>,
) -> Step<(ReadResult, Option<(NodeId, String)>)> {
    let mut outcome = run.request(nodes, run.workload().request(read).body)?;
    parse_strings(run.workload(), read, &mut outcome);
    let has_result = has_result(&outcome);
    Ok(match outcome {
        Outcome::Ok(node, reply) => {
            let wrong = run.workload().response(read, &reply).err();
            if wrong.is_none() {
                // This reply may be the only one that shows how the program says that a key is missing.
                run.record_match(&read.f, has_result);
            }
            let text = |reason| format!("{reason}\nreply:   {}", Value::Object(reply.clone()));
            let malformed = wrong.map(|reason| (node, text(reason)));
            (Ok(reply), malformed)
        }
        Outcome::Malformed(node, reason) => (Err(None), Some((node, reason))),
        Outcome::Fail(reason) | Outcome::Info(reason) => (Err(Some(reason.kind)), None),
        Outcome::Mismatch(..) => (Err(None), None),
    })
}

/// Sends a read that takes an element from a queue. If it times out, it may take one of the run's own
/// elements later, so it must be an ordinary operation of the history.
fn read_recorded(run: &mut Interpreter<'_>, read: &Invocation, node: NodeId) -> Step<ReadResult> {
    let thread = run.new_client(node);
    run.invoke(thread, Invocation { value: Value::Null, ..read.clone() }, Fallback::Always)?;
    let completed = await_open(run)?.pop();
    run.end_client(thread);
    Ok(match completed {
        Some(completed) if completed.op.kind == Kind::Ok => {
            Ok(Body::from_iter([("value".to_owned(), completed.op.value)]))
        }
        other => Err(other.and_then(|completed| completed.failure)),
    })
}

fn missing_key_advice(run: &Interpreter<'_>, value: &str) -> String {
    let rule = "A key without a value must read as null";
    if run.policy().system_file.is_none() {
        return format!("{rule}.");
    }
    format!(
        "{rule}. For HTTP, add `missing-if` to [client.http], as in: missing-if = {{ \"/value\" = {value} }}"
    )
}

/// The fields that have stored data in the reply to this request.
fn data_fields(request: &Body) -> &'static [&'static str] {
    READS.iter().find(|(kind, _)| request["type"] == *kind).map_or(&[], |(_, fields)| fields)
}

/// The parts of a reply that an empty system would not return.
fn data<'a>(reply: &'a Body, fields: &'a [&str]) -> impl Iterator<Item = &'a Value> {
    let parts = |name: &&str| -> Vec<&Value> {
        let elements = reply.get(*name).and_then(Value::as_array).into_iter().flatten();
        match *name {
            "txn" => elements.map(|step| &step[2]).collect(),
            "accounts" => {
                let is_changed =
                    |account: &Value| account["balance"].as_i64().is_some_and(|own| own != Bank::OPENING);
                elements
                    .map(|account| if is_changed(account) { account } else { &account["transfers"] })
                    .collect()
            }
            _ => reply.get(*name).into_iter().collect(),
        }
    };
    fields.iter().flat_map(parts).filter(|value| !is_empty(value))
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Array(elements) => elements.iter().all(Value::is_null),
        Value::Object(fields) => fields.values().all(is_empty),
        _ => value.is_null() || *value == "",
    }
}

fn is_zero(value: &Value) -> bool {
    without_text(value.clone()) == 0 || *value == 0.0
}

#[cfg(test)]
mod tests {
    use rashomon_workloads::{all, by_name};

    use super::*;

    #[test]
    fn initial_states_are_no_data() {
        let has_data = |field, text| data(&serde_json::from_str(text).unwrap(), &[field]).count() > 0;
        for (field, empty, used) in [
            ("value", r#"{"value":null}"#, r#"{"value":0}"#),
            ("value", r#"{"value":[]}"#, r#"{"value":[0]}"#),
            ("txn", r#"{"txn":[["r",3,[]]]}"#, r#"{"txn":[["r",3,[1]]]}"#),
            ("msgs", r#"{"msgs":{"0":[]}}"#, r#"{"msgs":{"0":[[0,5]]}}"#),
            ("accounts", r#"{"accounts":[{"transfers":[]}]}"#, r#"{"accounts":[{"transfers":[1]}]}"#),
            ("accounts", r#"{"accounts":[{"balance":20}]}"#, r#"{"accounts":[{"balance":9}]}"#),
        ] {
            assert!(!has_data(field, empty) && has_data(field, used), "{used}");
        }
    }

    #[test]
    fn every_workload_reads_its_initial_state_if_it_can() {
        let mut unread = Vec::new();
        for info in all() {
            let mut workload = (info.make)();
            let Some(read) = first_reads(workload.as_mut(), 0).pop() else {
                unread.push(info.name);
                continue;
            };
            let request = workload.request(&read).body;
            let parse = |text| serde_json::from_str::<Body>(text).unwrap();
            let example =
                info.requests.iter().find(|example| parse(example.request)["type"] == request["type"]);
            let reply = parse(example.unwrap().reply);
            assert!(data(&reply, data_fields(&request)).count() > 0, "{}", info.name);
        }
        // These have no read, or can read only what they have created.
        assert_eq!(
            unread.join(" "),
            "records batch batch-dag batch-iterative word-count mutex fenced-mutex lookup unique-ids echo"
        );
    }

    #[test]
    fn later_keys_are_read_without_being_used_up() {
        let mut workload = (by_name("read-write").unwrap().make)();
        workload.start_keys_at(10);
        let keys = |reads: Vec<Invocation>| {
            reads.into_iter().filter_map(|read| read.key).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(keys(first_reads(workload.as_mut(), 200)), "10 11 12 13 14 15 16");
        assert_eq!(keys(workload.final_reads()), "10 11 12 13 14");
    }
}
