//! The tables in `[workload]`.

use std::ops::RangeInclusive;
use std::time::Duration;

use rashomon_adapters::{ANY_FIELD, CLIENT};
use rashomon_core::rpc::RequestExample;
use rashomon_core::{Value, unknown};
use rashomon_user_text::fields::{Field, Key, ProgramError, Shape, Table};
use rashomon_user_text::secrets;
use serde_json::json;

use super::commands::CommandTemplate;

/// The workload that sends each request of `[client]`, and checks only that it succeeds again.
const RECOVERY: &str = "recovery";

/// A workload that a system file defines.
#[derive(Clone, Debug, Default)]
pub struct CustomWorkload {
    /// Its name.
    pub name: String,
    /// The operations that clients request.
    pub operations: Vec<CustomOperation>,
    /// The names of the read-only operations.
    pub reads: Vec<String>,
    /// The share of requests that are sent again.
    pub retry: f64,
    /// A command that reads a history and prints its anomalies.
    pub check: Option<CommandTemplate>,
    /// A command that implements a sequential specification of the system.
    pub model: Option<CommandTemplate>,
    /// A command that chooses the requests.
    pub generator: Option<CommandTemplate>,
    /// How long the check, or one answer of model or generator, may take.
    pub timeout: Option<Duration>,
    /// An example request and reply for each operation, as JSON.
    examples: Vec<(String, String)>,
}

/// An operation of a custom workload.
#[derive(Clone, Debug)]
pub struct CustomOperation {
    /// Its name, which is the type of its request.
    pub name: String,
    /// The fields of its request.
    pub fields: Vec<(String, Domain)>,
}

/// The values from which a request field is chosen.
#[derive(Clone, Debug)]
pub enum Domain {
    /// One of these numbers.
    Range(RangeInclusive<i64>),
    /// A number that no request had before.
    Unique,
    /// One of these values. If the list is empty, the generator must supply the value.
    Choice(Vec<Value>),
}

impl CustomWorkload {
    pub(super) fn read(field: &Field) -> Result<CustomWorkload, ProgramError> {
        let name = super::plain_name(field, &field.name)?;
        let mut table = field.table(format!("[workload.{name}]"))?.with(&super::keys::WORKLOAD);
        let generator = table.read("generator", |field| CommandTemplate::read_global(field, &[]))?;
        let operation = |field| CustomOperation::read(&field, generator.is_some());
        let operations: Vec<CustomOperation> =
            table.entries("operations")?.into_iter().map(operation).collect::<Result<_, _>>()?;
        let read = |field: &Field| {
            let (name, names) = (field.text()?, operations.iter().map(|operation| operation.name.as_str()));
            if names.clone().any(|known| known == name) {
                Ok(name)
            } else {
                Err(field.error(unknown("operation", &name, names)))
            }
        };
        let share = |field: &Field| {
            let share = field.scalar()?.as_f64().filter(|share| (0.0..=1.0).contains(share));
            share.ok_or_else(|| field.error("it must be a number from 0 to 1"))
        };
        let workload = CustomWorkload {
            reads: table.read("reads", |list| list.list()?.iter().map(read).collect())?.unwrap_or_default(),
            retry: share(&table.need("retry")?)?,
            check: table.read("check", |field| CommandTemplate::read_global(field, &["history"]))?,
            model: table.read("model", |field| CommandTemplate::read_global(field, &[]))?,
            timeout: table.read("timeout", Field::duration)?,
            examples: operations.iter().map(CustomOperation::example).collect(),
            name,
            operations,
            generator,
        };
        table.end()?;
        workload.validate().map_err(|reason| field.error(reason))?;
        let commands = workload.check.iter().chain(&workload.model).chain(&workload.generator);
        let missing = commands.into_iter().find_map(|command| command.missing.clone());
        missing.map_or(Ok(workload), Err)
    }

    /// The workload that a file gets without defining it. A file that lists `recovery` gets that workload. A
    /// file with `[tests]` and no client gets the workload `tests`, which sends no requests.
    pub(super) fn implied(mut file: Table) -> Result<Option<CustomWorkload>, ProgramError> {
        if !file.has("client") {
            if !file.has("tests") {
                return Ok(None);
            }
            let other = file.take("workloads").or(file.take("workload"));
            let tests = CustomWorkload { name: "tests".to_owned(), ..CustomWorkload::default() };
            return other.map_or(Ok(Some(tests)), |field| Err(field.error("it needs a [client]")));
        }
        let listed = file.read("workloads", Field::list)?.unwrap_or_default();
        let is_defined = file.entries("workload")?.iter().any(|own| own.name == RECOVERY);
        let named = listed.iter().find(|name| name.text().is_ok_and(|name| name == RECOVERY) && !is_defined);
        let mut operations = Vec::new();
        for protocol in file.entries("client")?.iter().filter(|protocol| protocol.is_table()) {
            let Some(Key { shape: Shape::Table(keys), .. }) = CLIENT.find(&protocol.name) else { continue };
            for field in protocol.table("")?.rest() {
                if keys.find(&field.name).is_none() {
                    operations.push(CustomOperation { name: field.name, fields: Vec::new() });
                } else if field.name == "any-status" && named.is_none() && field.flag()? {
                    return Err(field.error("only the workload `recovery` can have it"));
                }
            }
        }
        match named {
            None => Ok(None),
            Some(name) if listed.len() > 1 => {
                Err(name.error("`recovery` must be the only one; the others include it"))
            }
            Some(name) if operations.is_empty() => {
                Err(name.error("`recovery` needs a request in [client.http], such as home = { get = \"/\" }"))
            }
            Some(_) => Ok(Some(CustomWorkload {
                name: RECOVERY.to_owned(),
                reads: operations.iter().map(|operation| operation.name.clone()).collect(),
                examples: operations.iter().map(CustomOperation::example).collect(),
                operations,
                ..CustomWorkload::default()
            })),
        }
    }

    /// Whether it checks replies. Only `recovery` and `tests` do not.
    pub fn has_rules(&self) -> bool {
        self.check.is_some() || self.model.is_some()
    }

    fn validate(&self) -> Result<(), &'static str> {
        let keyed =
            self.operations.iter().filter(|operation| operation.fields.iter().any(|(name, _)| name == "key"));
        if self.operations.is_empty() {
            Err("it needs `operations`")
        } else if !self.has_rules() {
            Err("it needs a `check` or a `model`; otherwise every history would pass")
        } else if self.model.is_some() && (1..self.operations.len()).contains(&keyed.count()) {
            Err("a model checks each `key` alone, so all operations need that field, or none")
        } else {
            Ok(())
        }
    }

    pub(super) fn requests(&self) -> Vec<RequestExample<'_>> {
        self.examples.iter().map(|(request, reply)| RequestExample { request, reply }).collect()
    }

    /// Whether the workload has an operation with the name of this request.
    pub(super) fn redefines(&self, example: &RequestExample<'_>) -> bool {
        let request: Value = example.request.parse().unwrap_or_default();
        self.operations.iter().any(|operation| request["type"] == operation.name)
    }
}

impl CustomOperation {
    fn read(field: &Field, has_generator: bool) -> Result<CustomOperation, ProgramError> {
        let fields = field.table("the operation")?.rest().map(|field| match Domain::read(&field)? {
            _ if ["type", "session", "sequence", "msg_id"].contains(&field.name.as_str()) => {
                Err(field.error("every request has a field of this name; choose another"))
            }
            Domain::Choice(values) if values.is_empty() && !has_generator => Err(field.error("it is empty")),
            domain => Ok((field.name, domain)),
        });
        Ok(CustomOperation {
            name: super::plain_name(field, &field.name)?,
            fields: fields.collect::<Result<_, _>>()?,
        })
    }

    fn example(&self) -> (String, String) {
        let mut request = json!({ "type": self.name });
        for (name, _) in &self.fields {
            request[name] = 0.into();
        }
        let reply = json!({ "type": format!("{}_ok", self.name), ANY_FIELD: 0 });
        (request.to_string(), reply.to_string())
    }
}

impl Domain {
    fn read(field: &Field) -> Result<Domain, ProgramError> {
        let value = field.json()?;
        match value {
            Value::String(text) if text == "unique" => Ok(Domain::Unique),
            Value::String(text) => {
                let range = text
                    .split_once("..")
                    .and_then(|(low, high)| Some(low.parse().ok()?..=high.parse().ok()?));
                let wrong = || {
                    field.error(format!(
                        "`{text}` is not a range such as \"1..20\", \"unique\", or a list to choose from"
                    ))
                };
                range.filter(|range| !range.is_empty()).map(Domain::Range).ok_or_else(wrong)
            }
            _ if has_secret(&value) => Err(field.error("it would put a secret into the history")),
            Value::Array(values) => Ok(Domain::Choice(values)),
            constant => Ok(Domain::Choice(vec![constant])),
        }
    }
}

/// Whether a string in a value has a secret.
fn has_secret(value: &Value) -> bool {
    match value {
        Value::String(text) => secrets::contains_secret(text),
        Value::Array(list) => list.iter().any(has_secret),
        Value::Object(fields) => fields.values().any(has_secret),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}
