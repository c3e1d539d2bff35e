//! Parses the operations that a user enters in `rashomon shell`, such as `write x 1`.
//!
//! The syntax follows from the request examples of a workload: the name of the operation, and then the fields
//! of its request, in their order and with their types. A workload only declares the [`Field`]s that differ
//! from that, and fills in the state of its clients in [`Workload::adopt`].

use std::collections::BTreeSet;

use rashomon_core::generator::{Invocation, MixOption};
use rashomon_core::rpc::{Body, RequestExample};
use rashomon_core::{OrderBy, Value, unknown};

use crate::{Workload, WorkloadInfo};

/// The largest number that a user may enter, unless the field has its own limit. Sums of such numbers do not
/// overflow.
const MAX_NUMBER: i64 = 1_000_000_000;
/// Maximum length of a key. System files put keys into commands, queries and URLs.
const MAX_KEY: usize = 64;

/// How a user enters one field of a request in the shell: whether it is required, and which values it allows.
#[derive(Clone, Copy, Debug)]
pub struct Field {
    /// The name of the field. The form `operation.field` applies to only one operation.
    name: &'static str,
    source: Source,
    range: (i64, i64),
    is_nullable: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    Required,
    /// The user may omit the field. The text is its default, as the user would enter it.
    Optional(&'static str),
    Unique,
    Client,
}

impl Field {
    /// A field that the user must enter. If it is a number, it must not be negative.
    pub const fn required(name: &'static str) -> Field {
        Field { name, source: Source::Required, range: (0, MAX_NUMBER), is_nullable: false }
    }

    /// A field with a default. An empty default leaves the field to [`Workload::adopt`].
    pub const fn optional(name: &'static str, default: &'static str) -> Field {
        Field { source: Source::Optional(default), ..Field::required(name) }
    }

    /// A number by which a checker recognizes its operation, so it can be used only once. The default is a
    /// new number.
    pub const fn unique(name: &'static str) -> Field {
        Field { source: Source::Unique, ..Field::required(name) }.within(1, MAX_NUMBER)
    }

    /// A field that the user never enters: [`Workload::adopt`] fills it in from the state of the client.
    pub const fn of_client(name: &'static str) -> Field {
        Field { source: Source::Client, ..Field::required(name) }
    }

    /// Allows only numbers from `least` to `most`.
    pub const fn within(self, least: i64, most: i64) -> Field {
        Field { range: (least, most), ..self }
    }

    /// Allows negative numbers.
    pub const fn signed(self) -> Field {
        self.within(-MAX_NUMBER, MAX_NUMBER)
    }

    /// Allows `null`.
    pub const fn or_null(self) -> Field {
        Field { is_nullable: true, ..self }
    }
}

/// One field of the request of an operation.
#[derive(Clone, Debug)]
struct Argument {
    name: String,
    /// A value with the type of the field. `null` stands for any type.
    example: Value,
    field: Field,
}

/// How the fields of a request make up the value of its operation.
#[derive(Clone, Copy, Debug)]
enum Shape {
    /// The value of the only field, or `null` without fields.
    Single,
    Object,
    List,
}

/// The syntax of one operation.
#[derive(Clone, Debug)]
pub struct Syntax {
    /// The name of the operation.
    pub name: String,
    /// An example of the operation's request and reply.
    pub example: Option<RequestExample<'static>>,
    /// The arguments, in the order of the fields in the example request.
    arguments: Vec<Argument>,
    /// The position of the argument that is the key of the operation, and no part of its value.
    key: Option<usize>,
    shape: Shape,
}

impl Syntax {
    /// The syntax of each operation that has a request example.
    pub fn of(info: &WorkloadInfo) -> Vec<Syntax> {
        let workload = (info.make)();
        let has_deletes = info.options.iter().any(|one| one.option == MixOption::Deletes);
        let examples = info.requests.iter().chain(has_deletes.then_some(&RequestExample::DELETE));
        examples.filter_map(|example| Syntax::derive(info, workload.as_ref(), *example)).collect()
    }

    /// An operation whose value is an object with these fields, each with an example of its type.
    pub fn object(name: &str, fields: impl IntoIterator<Item = (String, Value, Field)>) -> Syntax {
        let arguments = fields.into_iter().map(|(name, example, field)| Argument { name, example, field });
        let arguments = arguments.collect();
        Syntax { name: name.to_owned(), example: None, arguments, key: None, shape: Shape::Object }
    }

    /// Derives the syntax from an example request, by searching for an operation that the workload turns into
    /// that request. If there is none, the operation's value is an object, which [`Workload::adopt`] must
    /// convert.
    fn derive(
        info: &WorkloadInfo,
        workload: &dyn Workload,
        example: RequestExample<'static>,
    ) -> Option<Syntax> {
        let body: Body = serde_json::from_str(example.request).ok()?;
        let kind = body.get("type")?;
        let mut fields: Vec<_> = body.iter().filter(|(name, _)| *name != "type").collect();
        fields.order_by_key(|(name, _)| example.request.find(&format!("\"{name}\":")));
        let with_name = |name: &str| {
            let declared = |wanted: &str| info.fields.iter().find(|field| field.name == wanted).copied();
            let fields = fields.iter().map(|(field, value)| {
                let declared = declared(&format!("{name}.{field}")).or(declared(field));
                ((*field).clone(), (*value).clone(), declared.unwrap_or(Field::required("")))
            });
            Syntax { example: Some(example), ..Syntax::object(name, fields) }
        };
        let values: Vec<Value> = fields.iter().map(|(_, value)| (*value).clone()).collect();
        let request = |syntax: &Syntax| workload.request(&syntax.invocation(values.clone())).body;
        let mut names = info.ops.iter().filter(|name| kind == *name).chain(info.ops);
        let plain =
            names.find_map(|name| Some(with_name(name)).filter(|plain| request(plain)["type"] == *kind))?;
        let keys = (0..values.len()).map(Some).chain([None]);
        let shapes = [Shape::Single, Shape::Object, Shape::List];
        let mut candidates = keys.flat_map(|key| shapes.map(|shape| Syntax { key, shape, ..plain.clone() }));
        Some(candidates.find(|syntax| request(syntax) == body).unwrap_or(plain))
    }

    fn invocation(&self, values: Vec<Value>) -> Invocation {
        let mut fields: Vec<_> =
            self.arguments.iter().map(|argument| argument.name.clone()).zip(values).collect();
        let key = self.key.map(|position| words(&fields.remove(position).1));
        let value = match self.shape {
            Shape::Single => fields.pop().map_or_default(|(_, value)| value),
            Shape::Object => Value::Object(fields.into_iter().collect()),
            Shape::List => fields.into_iter().map(|(_, value)| value).collect(),
        };
        Invocation { f: self.name.clone().into(), key, value, node: None }
    }

    /// The arguments in the order in which a user enters them, each with its position in the request. A list
    /// takes all remaining words, so any argument after it must be given by name.
    fn typed(&self) -> Vec<(usize, &Argument)> {
        let mut typed: Vec<_> = self.arguments.iter().enumerate().collect();
        typed.retain(|(_, argument)| argument.field.source != Source::Client);
        typed.order_by_key(|(_, argument)| match argument.field.source {
            _ if argument.example.is_array() => 1,
            Source::Required => 0,
            Source::Unique => 2,
            Source::Optional(_) | Source::Client => 3,
        });
        typed
    }

    /// The form of the command, such as `cas KEY FROM TO`.
    pub fn usage(&self) -> String {
        self.line(|Argument { name, example, field }| match field.source {
            Source::Required => Some(name.to_uppercase()),
            Source::Optional("") => Some(format!("[{name}=...]")),
            Source::Optional(default) if !example.is_array() => Some(format!("[{name}={default}]")),
            Source::Optional(_) | Source::Unique | Source::Client => {
                Some(format!("[{}]", name.to_uppercase()))
            }
        })
    }

    /// The shell command that sends the example request. Most optional arguments are left out.
    pub fn sample(&self) -> Option<String> {
        self.example?;
        Some(self.line(|Argument { example, field, .. }| match (field.source, example) {
            (Source::Optional(default), Value::Array(_)) => Some(default.to_owned()),
            (Source::Optional(_), _) => None,
            (_, Value::String(text)) if text.contains(' ') => Some(example.to_string()),
            _ => Some(words(example)),
        }))
    }

    fn line(&self, word: impl Fn(&Argument) -> Option<String>) -> String {
        let words = self.typed().into_iter().filter_map(|(_, argument)| word(argument));
        [self.name.clone()].into_iter().chain(words).collect::<Vec<_>>().join(" ")
    }

    /// Parses the words after the operation's name. `used` holds the numbers that unique fields have had so
    /// far, and the numbers of this operation are added to it.
    pub fn parse(&self, words: &[String], used: &mut BTreeSet<i64>) -> Result<Invocation, String> {
        let typed = self.typed();
        let (mut values, mut unnamed) = (vec![None; self.arguments.len()], Vec::new());
        for word in words {
            let is_name =
                |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_lowercase() || c == '_');
            let Some((name, text)) = word.split_once('=').filter(|(name, _)| is_name(name)) else {
                unnamed.push(word.as_str());
                continue;
            };
            let names = typed.iter().map(|(_, argument)| argument.name.as_str());
            let found = typed.iter().find(|(_, argument)| argument.name == name);
            let (position, argument) = found.ok_or_else(|| unknown("argument", name, names))?;
            values[*position] = Some(argument.parse(text)?);
        }
        let (mut unnamed, mut unique) = (&unnamed[..], used.clone());
        for (position, argument) in typed {
            let value = match (values[position].take(), argument.field.source) {
                (Some(value), _) => value,
                (None, _) if !unnamed.is_empty() => {
                    let own;
                    (own, unnamed) =
                        unnamed.split_at(if argument.example.is_array() { unnamed.len() } else { 1 });
                    argument.parse(&own.join(" "))?
                }
                (None, Source::Required) => {
                    return Err(format!("{} is missing", argument.name.to_uppercase()));
                }
                (None, Source::Optional("") | Source::Client) => Value::Null,
                (None, Source::Optional(default)) => argument.parse(default)?,
                (None, Source::Unique) => (unique.last().unwrap_or(&0) + 1).into(),
            };
            if argument.field.source == Source::Unique
                && !value.as_i64().is_some_and(|new| unique.insert(new))
            {
                return Err(format!(
                    "{value} was used before, and the checker needs a new {} each time",
                    argument.name
                ));
            }
            values[position] = Some(value);
        }
        if let Some(word) = unnamed.first() {
            return Err(format!("`{word}` is one argument too many"));
        }
        *used = unique;
        Ok(self.invocation(values.into_iter().map(Option::unwrap_or_default).collect()))
    }
}

impl Argument {
    fn parse(&self, text: &str) -> Result<Value, String> {
        let (least, most) = self.field.range;
        let is_key = || {
            (1..=MAX_KEY).contains(&text.len())
                && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
        };
        let value = match &self.example {
            _ if text == "null" && self.field.is_nullable => Ok(Value::Null),
            Value::String(_) if self.name == "key" && !is_key() => {
                Err(format!("a name of up to {MAX_KEY} letters, digits, `-` and `_`"))
            }
            Value::String(_) => Ok(text.into()),
            Value::Number(_) => (text.parse::<i64>().ok())
                .filter(|number| (least..=most).contains(number))
                .map(Value::from)
                .ok_or_else(|| format!("an integer from {least} to {most}")),
            Value::Bool(_) => text.parse::<bool>().map(Value::from).map_err(|_| "true or false".to_owned()),
            Value::Array(rows) if rows.first().is_some_and(Value::is_array) => {
                Ok(text.split(',').map(|row| row.split_whitespace().map(any).collect::<Value>()).collect())
            }
            Value::Array(items) if items.first().is_some_and(Value::is_string) => {
                Ok(text.split_whitespace().collect())
            }
            Value::Array(_) => Ok(text.split_whitespace().map(any).collect()),
            Value::Null | Value::Object(_) => Ok(any(text)),
        };
        value.map_err(|expected| format!("{} is `{text}`; it must be {expected}", self.name.to_uppercase()))
    }
}

/// Parses a word as JSON, or takes it as a string if it is not JSON.
fn any(word: &str) -> Value {
    rashomon_core::json::parse(word).unwrap_or_else(|_| word.into())
}

/// Formats a value as a user would enter it in the shell.
fn words(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => {
            let separator = if items.iter().any(Value::is_array) { ", " } else { " " };
            items.iter().filter(|item| !item.is_null()).map(words).collect::<Vec<_>>().join(separator)
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{all, by_name};

    /// Passes each line to the workload as a shell command, and returns the request of the last.
    fn request(workload: &str, lines: &[&str]) -> Result<Value, String> {
        let info = by_name(workload).unwrap();
        let (mut workload, mut used, mut last) = ((info.make)(), BTreeSet::new(), Value::Null);
        for line in lines {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let syntax = Syntax::of(info).into_iter().find(|syntax| syntax.name == words[0]).unwrap();
            let mut invocation = syntax.parse(&words[1..], &mut used)?;
            workload.adopt(0, &mut invocation)?;
            last = workload.request(&invocation).body.into();
        }
        Ok(last)
    }

    #[test]
    fn every_operation_of_every_workload_can_be_typed() {
        for info in all() {
            let all = Syntax::of(info);
            let names: BTreeSet<&str> = all.iter().map(|syntax| syntax.name.as_str()).collect();
            assert_eq!(names, info.ops.iter().copied().collect(), "{}", info.name);
            for syntax in all {
                let sample = syntax.sample().unwrap();
                let words: Vec<String> = match sample.split_once(" \"") {
                    Some((_, text)) => vec![text.to_owned()],
                    None => sample.split(' ').skip(1).map(str::to_owned).collect(),
                };
                let parsed = syntax.parse(&words, &mut BTreeSet::new());
                let mut invocation =
                    parsed.unwrap_or_else(|error| panic!("{}: {sample}: {error}", info.name));
                let mut workload = (info.make)();
                invocation.node = Some(rashomon_core::NodeId(1));
                // Some operations need earlier ones.
                if workload.adopt(0, &mut invocation).is_ok() {
                    let example: Body = serde_json::from_str(syntax.example.unwrap().request).unwrap();
                    let body = workload.request(&invocation).body;
                    let is_missing = |name: &&String| body.get(*name).is_none_or(Value::is_null);
                    let missing = example.keys().find(|name| is_missing(name) && !example[*name].is_null());
                    assert_eq!(missing, None, "{}: {sample} is {body:?}", info.name);
                }
            }
        }
    }

    #[test]
    fn words_become_the_fields_of_the_request() {
        let cases = [
            ("register", "cas x null -2", json!({"type": "cas", "key": "x", "from": null, "to": -2})),
            ("register", "write value=1 x", json!({"type": "write", "key": "x", "value": 1})),
            (
                "append",
                "txn r 1, append 2 3",
                json!({"type": "txn", "txn": [["r", 1, null], ["append", 2, 3]]}),
            ),
            ("kafka", "send a", json!({"type": "send", "key": "a", "msg": 1})),
            ("files", "append f 2 7", json!({"type": "append_record", "key": "f", "length": 2, "value": 7})),
        ];
        for (workload, line, expected) in cases {
            assert_eq!(request(workload, &[line]), Ok(expected));
        }
    }

    #[test]
    fn what_a_checker_could_misread_is_refused() {
        let cases: [(_, &[_], _); 8] = [
            ("register", &["write x"], "VALUE is missing"),
            ("register", &["write x 1 2"], "one argument too many"),
            ("register", &["write x valeu=1"], "did you mean `value`"),
            ("register", &["read x';--"], "letters, digits"),
            ("set", &["add x 1", "add x 1"], "1 was used before"),
            ("append", &["txn append 1 1", "txn append 1 1"], "used before"),
            ("bank", &["transfer b 0 6 1"], "from 0 to 5"),
            ("files", &["append f 1", "write f 0 1"], "either"),
        ];
        for (workload, lines, reason) in cases {
            let error = request(workload, lines).unwrap_err();
            assert!(error.contains(reason), "{lines:?}: {error}");
        }
    }
}
