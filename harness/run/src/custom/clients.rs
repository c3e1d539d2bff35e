//! The requests of a custom workload. Their fields are chosen randomly from the values that the system file
//! allows, or by a generator program.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, Rng, SmallMap, Value, unknown};
use rashomon_live::command::{LineProtocol, Task};
use rashomon_system_file::{CustomOperation, CustomWorkload, Domain};
use rashomon_user_text::plain;
use rashomon_workloads::{Request, Workload};
use serde_json::json;

use super::redactions::Redactions;

/// Maximum number of final reads per operation, and of values remembered per field for those reads.
const MAX_READS: usize = 1_000;
/// The pause after a generator had no request.
const PAUSE: Duration = Duration::from_millis(10);

pub(super) struct Clients {
    workload: Arc<CustomWorkload>,
    last_unique: u64,
    /// The latest distinct values of each field in writes.
    written: BTreeMap<String, VecDeque<Value>>,
    /// The request of each busy thread, and whether it is sent again when it has ended.
    open: SmallMap<usize, (Invocation, bool)>,
    retries: VecDeque<Invocation>,
    generator: Option<Task>,
    line_protocol: Option<LineProtocol>,
    /// The operations that have ended since the generator was last asked.
    completed: Vec<Value>,
    failure: Arc<OnceLock<String>>,
    redactions: Redactions,
}

impl Clients {
    pub(super) fn new(
        workload: Arc<CustomWorkload>,
        generator: Option<Task>,
        failure: Arc<OnceLock<String>>,
        redactions: Redactions,
    ) -> Clients {
        Clients {
            workload,
            last_unique: 0,
            written: BTreeMap::new(),
            open: SmallMap::new(),
            retries: VecDeque::new(),
            generator,
            line_protocol: None,
            completed: Vec::new(),
            failure,
            redactions,
        }
    }

    fn is_read(&self, f: &str) -> bool {
        self.workload.reads.iter().any(|read| read == f)
    }

    /// Builds a request with the `given` fields, and chooses the other fields randomly.
    fn draw(
        &mut self,
        operation: &CustomOperation,
        mut given: Body,
        rng: &mut Rng,
    ) -> Result<Invocation, String> {
        let is_read = self.is_read(&operation.name);
        let mut fields = Body::new();
        for (name, domain) in &operation.fields {
            let written = self.written.entry(name.clone()).or_default();
            let value = match (given.remove(name), domain) {
                (Some(value), _) => self.redactions.redact(value),
                (None, Domain::Range(range)) => rng.random_range(range.clone()).into(),
                (None, Domain::Choice(values)) => {
                    values.choose(rng).ok_or_else(|| format!("it has no `{name}`"))?.clone()
                }
                // Reads use a value that was written, since a read of a new unique value would never find
                // anything.
                (None, Domain::Unique) if is_read && !written.is_empty() => {
                    written[rng.random_range(0..written.len())].clone()
                }
                (None, Domain::Unique) => {
                    self.last_unique += 1;
                    self.last_unique.into()
                }
            };
            if !is_read && !written.contains(&value) {
                written.push_front(value.clone());
                written.truncate(MAX_READS);
            }
            fields.insert(name.clone(), value);
        }
        match given.keys().next() {
            Some(name) => Err(unknown("field", name, fields.keys().map(String::as_str))),
            None => Ok(invocation(operation, fields)),
        }
    }

    /// A new request for a thread, unless the generator has none now.
    fn generate(&mut self, thread: usize, rng: &mut Rng) -> Result<Option<Invocation>, String> {
        let workload = Arc::clone(&self.workload);
        let operations = &workload.operations;
        let Some(task) = &self.generator else {
            return operations
                .choose(rng)
                .map(|operation| self.draw(operation, Body::new(), rng))
                .transpose();
        };
        let timeout = self.workload.timeout.unwrap_or(super::ANSWER_TIMEOUT);
        let line_protocol = self
            .line_protocol
            .take()
            .map_or_else(|| LineProtocol::start(task, timeout), Ok)
            .map_err(|error| error.to_string())?;
        let question = json!({ "thread": thread, "random": rng.random::<u32>(), "completed": std::mem::take(&mut self.completed) });
        let line = self
            .line_protocol
            .insert(line_protocol)
            .ask(&self.redactions.restore(question).to_string())
            .map_err(|error| error.to_string())?;
        let wrong =
            |reason: &str| format!("printed `{:.200}`: {reason}", rashomon_user_text::secrets::redact(&line));
        let answer = rashomon_core::json::parse(&line).map_err(|_| wrong("that is not JSON"))?;
        if answer.is_null() {
            return Ok(None);
        }
        let (f, input) = answer["f"]
            .as_str()
            .zip(answer["input"].as_object())
            .ok_or_else(|| wrong("it needs `f` and `input`"))?;
        let names = operations.iter().map(|operation| operation.name.as_str());
        let operation = operations
            .iter()
            .find(|operation| operation.name == f)
            .ok_or_else(|| wrong(&unknown("operation", f, names)))?;
        self.draw(operation, input.clone(), rng).map(Some).map_err(|reason| wrong(&reason))
    }

    /// The values of a field in final reads: all if they are few, or else those that were written.
    fn final_values(&self, name: &str, domain: &Domain) -> Vec<Value> {
        match (domain, self.written.get(name).filter(|written| !written.is_empty())) {
            (Domain::Choice(values), _) if !values.is_empty() => values.clone(),
            (Domain::Range(range), written)
                if written.is_none() || range.clone().nth(MAX_READS).is_none() =>
            {
                range.clone().take(MAX_READS).map(Value::from).collect()
            }
            (_, written) => written.into_iter().flatten().cloned().collect(),
        }
    }
}

fn invocation(operation: &CustomOperation, fields: Body) -> Invocation {
    Invocation {
        f: operation.name.clone().into(),
        key: fields.get("key").map(plain),
        value: fields.into(),
        node: None,
    }
}

impl Generator<Invocation> for Clients {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        if self.failure.get().is_some() {
            return Next::Done;
        }
        let thread = context.thread();
        let retry = self.retries.pop_front();
        let is_repeated = retry.is_none() && context.rng.random_bool(self.workload.retry);
        let invocation =
            match retry.map_or_else(|| self.generate(thread, context.rng), |retry| Ok(Some(retry))) {
                Ok(Some(invocation)) => invocation,
                Ok(None) => return Next::Wait(Some(context.now + PAUSE)),
                Err(reason) => {
                    self.failure.get_or_init(|| {
                        format!("{} {reason}", self.generator.as_ref().map_or("", |task| &task.place))
                    });
                    return Next::Done;
                }
            };
        // Half of the repeated requests are sent before the first has ended, as a client does after a short
        // timeout.
        let is_early = is_repeated && context.rng.random_bool(0.5);
        if is_early {
            self.retries.push_back(invocation.clone());
        }
        self.open.insert(thread, (invocation.clone(), is_repeated && !is_early));
        Next::Do(thread, invocation)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        if op.kind != Kind::Invoke
            && let Some((invocation, is_repeated)) = self.open.remove(&thread)
        {
            if self.generator.is_some() {
                let output = (op.kind == Kind::Ok).then_some(&op.value);
                self.completed.push(json!({ "thread": thread, "type": op.kind, "f": op.f, "input": invocation.value, "output": output }));
            }
            if is_repeated {
                self.retries.push_back(invocation);
            }
        }
    }
}

impl Workload for Clients {
    fn request(&self, invocation: &Invocation) -> Request {
        let mut body =
            self.redactions.restore(invocation.value.clone()).as_object().cloned().unwrap_or_default();
        body.insert("type".to_owned(), invocation.f.clone().into());
        Request { body, read_only: self.is_read(&invocation.f) }
    }

    fn response(&self, _: &Invocation, reply: &Body) -> Result<Value, String> {
        let fields =
            reply.clone().into_iter().filter(|(name, _)| name != "type" && name != "msg_id").collect();
        Ok(self.redactions.redact(fields))
    }

    fn adopt(&mut self, _thread: usize, typed: &mut Invocation) -> Result<(), String> {
        let workload = Arc::clone(&self.workload);
        let given = typed.value.as_object().cloned().unwrap_or_default();
        let operation = workload.operations.iter().find(|operation| operation.name == typed.f);
        let operation = operation.expect("the syntax has only operations of the workload");
        for (name, domain) in &operation.fields {
            match domain {
                Domain::Choice(values) if !values.is_empty() && !values.contains(&given[name]) => {
                    return Err(format!("{} must be one of {}", name.to_uppercase(), json!(values)));
                }
                Domain::Unique => {
                    self.last_unique = self.last_unique.max(given[name].as_u64().unwrap_or_default());
                }
                Domain::Choice(_) | Domain::Range(_) => {}
            }
        }
        // Every field is given, so the seed does not matter.
        *typed = Invocation {
            node: typed.node,
            ..self.draw(operation, given, &mut rashomon_core::Seed(0).rng())?
        };
        Ok(())
    }

    fn leave_out(&mut self, f: &str) {
        Arc::make_mut(&mut self.workload).operations.retain(|operation| operation.name != f);
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let reads = |operation: &CustomOperation| {
            let mut requests = vec![Body::new()];
            for (name, domain) in &operation.fields {
                let values = self.final_values(name, domain);
                let with = |fields: &Body, value: &Value| {
                    fields.clone().into_iter().chain([(name.clone(), value.clone())]).collect()
                };
                requests = requests
                    .iter()
                    .flat_map(|fields| values.iter().map(|value| with(fields, value)))
                    .take(MAX_READS)
                    .collect();
            }
            requests.into_iter().map(|fields| invocation(operation, fields)).collect::<Vec<_>>()
        };
        self.workload
            .operations
            .iter()
            .filter(|operation| self.is_read(&operation.name))
            .flat_map(reads)
            .collect()
    }

    fn has_state(&self, _thread: usize) -> bool {
        self.generator.is_some()
    }
}
