//! The fields of a system file, and their conversion to Rust types.

use std::fmt;
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use rashomon_core::{Value, unknown, unknown_of};

use super::{ProgramError, Scope, Table};
use crate::secrets::redact;
use crate::template::{JsonTemplate, Template};

/// A key and its value, with their location for error messages.
#[derive(Clone, Debug)]
pub struct Field {
    /// The key in the table.
    pub name: String,
    pub(super) origin: Rc<str>,
    /// `None` if the field does not come from a TOML file.
    pub(super) line: Option<usize>,
    /// The name of the TOML type.
    pub(super) kind: &'static str,
    pub(super) content: Content,
    /// What its placeholders and paths refer to.
    pub scope: Rc<Scope>,
}

#[derive(Clone, Debug)]
pub(super) enum Content {
    Text(String),
    /// A number or a boolean; `null` for values that JSON cannot express.
    Scalar(Value),
    List(Vec<Field>),
    Table(Vec<Field>),
}

impl Field {
    /// Creates a field from JSON. Errors name `origin` as its file.
    pub fn of_json(origin: &str, name: &str, value: &Value) -> Field {
        let (kind, content) = match value {
            Value::String(text) => ("string", Content::Text(text.clone())),
            Value::Array(list) => (
                "array",
                Content::List(list.iter().map(|value| Field::of_json(origin, name, value)).collect()),
            ),
            Value::Object(fields) => {
                let fields = fields.iter().map(|(name, value)| Field::of_json(origin, name, value));
                ("table", Content::Table(fields.collect()))
            }
            scalar => ("scalar", Content::Scalar(scalar.clone())),
        };
        Field {
            name: name.to_owned(),
            origin: origin.into(),
            line: None,
            kind,
            content,
            scope: Rc::default(),
        }
    }

    /// Returns the same field, with its placeholders resolved in `scope`.
    pub fn within(self, scope: &Rc<Scope>) -> Field {
        Field { scope: Rc::clone(scope), ..self }
    }

    fn at(&self, reason: &str) -> ProgramError {
        ProgramError { origin: self.origin.to_string(), line: self.line, reason: redact(reason) }
    }

    /// The file, line and name of the field, as a prefix for messages.
    pub fn place(&self) -> String {
        self.at(&format!("`{}`", self.name)).to_string()
    }

    /// An error about the value.
    pub fn error(&self, reason: impl fmt::Display) -> ProgramError {
        self.at(&format!("`{}`: {reason}", self.name))
    }

    /// An error for an unknown field name, which suggests the closest name in `known`.
    pub fn unknown(&self, what: &str, known: &[&str]) -> ProgramError {
        self.at(&unknown(what, &self.name, known.iter().copied()))
    }

    /// Like [`Field::unknown`], with the name of the table that has no such field.
    pub fn unknown_in(&self, table: &str, known: &[&str]) -> ProgramError {
        self.at(&unknown_of("field", &self.name, table, known.iter().copied()))
    }

    fn wrong(&self, expected: &str) -> ProgramError {
        self.error(format!("{expected} is needed, not a TOML {}", self.kind))
    }

    /// The string, without expanding placeholders.
    pub fn raw(&self) -> Result<&str, ProgramError> {
        if let Content::Text(text) = &self.content { Ok(text) } else { Err(self.wrong("a string")) }
    }

    /// A string, number or boolean as text, without expanding placeholders.
    pub fn word(&self) -> Result<String, ProgramError> {
        match &self.content {
            Content::Scalar(value) if !value.is_null() => Ok(value.to_string()),
            _ => self.raw().map(str::to_owned),
        }
    }

    /// A string that is the same for all nodes. Braces that do not form a placeholder are literal.
    pub fn text(&self) -> Result<String, ProgramError> {
        self.constant(&self.pattern()?)
    }

    /// A string with placeholders, in which other braces are literal.
    pub fn pattern(&self) -> Result<Template, ProgramError> {
        self.scope.lenient(self.raw()?).map_err(|reason| self.error(reason))
    }

    /// A string that is the same for all nodes, in which all placeholders must be known.
    pub fn checked_text(&self) -> Result<String, ProgramError> {
        self.constant(&self.template(&[])?)
    }

    /// Converts a template of this field to a string. Fails if a placeholder depends on the node.
    /// Placeholders for the fields of a request are left as they are.
    pub fn constant(&self, template: &Template) -> Result<String, ProgramError> {
        match template.placeholders().find(|name| template.fields().all(|field| field != *name)) {
            Some(name) => Err(self.error(format!("it belongs to no node, so `{{{name}}}` has no value"))),
            None => Ok(template.expand(|name| format!("{{{name}}}"))),
        }
    }

    /// A number or a boolean, which may come from a setting; `null` for anything else.
    pub fn scalar(&self) -> Result<Value, ProgramError> {
        Ok(match &self.content {
            Content::Scalar(value) => value.clone(),
            Content::Text(text) if text.starts_with('{') => self.checked_text()?.parse().unwrap_or_default(),
            _ => Value::Null,
        })
    }

    /// An integer in `range`.
    pub fn number(&self, range: Range<u16>) -> Result<u16, ProgramError> {
        let integer = self.scalar()?.as_i64().ok_or_else(|| self.wrong("a number"))?;
        u16::try_from(integer).ok().filter(|number| range.contains(number)).ok_or_else(|| {
            self.error(format!("{integer} is not between {} and {}", range.start, range.end - 1))
        })
    }

    /// Looks up the value in `choices`. `what` names the kind of choice in errors.
    pub fn choice<T: Copy, const N: usize>(
        &self,
        what: &str,
        choices: [(&str, T); N],
    ) -> Result<T, ProgramError> {
        let text = self.text()?;
        let chosen = choices.iter().find(|(name, _)| *name == text).map(|(_, choice)| *choice);
        chosen.ok_or_else(|| self.error(unknown(what, &text, choices.map(|(name, _)| name))))
    }

    /// `true` or `false`.
    pub fn flag(&self) -> Result<bool, ProgramError> {
        self.scalar()?.as_bool().ok_or_else(|| self.wrong("true or false"))
    }

    /// A duration with its unit, such as `"500ms"`.
    pub fn duration(&self) -> Result<Duration, ProgramError> {
        let text = self.text()?;
        match humantime::parse_duration(&text) {
            Ok(time) if time > Duration::from_hours(24) => Err(self.error("it is longer than a day")),
            parsed => {
                parsed.map_err(|error| self.error(format!("`{text}` is not a time such as 500ms: {error}")))
            }
        }
    }

    /// The elements of a list.
    pub fn list(&self) -> Result<Vec<Field>, ProgramError> {
        let Content::List(list) = &self.content else { return Err(self.wrong("a list")) };
        Ok(list.iter().map(|element| element.clone().within(&self.scope)).collect())
    }

    /// The value as a table, called `name` in errors.
    pub fn table(&self, name: impl Into<String>) -> Result<Table, ProgramError> {
        let Content::Table(fields) = &self.content else { return Err(self.wrong("a table")) };
        Ok(Table {
            name: name.into(),
            place: self.at(""),
            fields: fields.clone(),
            keys: None,
            scope: Rc::clone(&self.scope),
        })
    }

    /// Whether the value is a table.
    pub fn is_table(&self) -> bool {
        matches!(self.content, Content::Table(_))
    }

    /// The value as JSON, which must be the same for all nodes.
    pub fn json(&self) -> Result<Value, ProgramError> {
        let json = self.json_template(&[])?;
        json.templates().into_iter().try_for_each(|text| self.constant(text).map(drop))?;
        Ok(json.of_request(&rashomon_core::Map::new()))
    }

    /// Like [`Field::json`], for a value that is compared with replies, in which `1.0` is `1`.
    pub fn expected_json(&self) -> Result<Value, ProgramError> {
        rashomon_core::json::parse(self.json()?.to_string()).map_err(|error| self.error(error))
    }

    /// The value as JSON. Its strings may have placeholders for the request fields in `fields`.
    pub fn json_template(&self, fields: &[&str]) -> Result<JsonTemplate, ProgramError> {
        let below = |field: &Field| {
            Field { name: self.name.clone(), ..field.clone() }.within(&self.scope).json_template(fields)
        };
        Ok(match &self.content {
            Content::Text(text) => JsonTemplate::Text(self.parse_template(text, fields)?),
            Content::Scalar(Value::Null) => return Err(self.error("JSON has no such value")),
            Content::Scalar(value) => JsonTemplate::Fixed(value.clone()),
            Content::List(list) => JsonTemplate::List(list.iter().map(below).collect::<Result<_, _>>()?),
            Content::Table(table) => {
                let entry = |field: &Field| Ok((self.parse_template(&field.name, fields)?, below(field)?));
                JsonTemplate::Object(table.iter().map(entry).collect::<Result<_, _>>()?)
            }
        })
    }

    /// The string as a template. It may use the file's placeholders, and the request fields in `fields`.
    pub fn template(&self, fields: &[&str]) -> Result<Template, ProgramError> {
        self.parse_template(self.raw()?, fields)
    }

    /// A command, split as by a shell into words with placeholders.
    pub fn command(&self, fields: &[&str]) -> Result<Vec<Template>, ProgramError> {
        let words = crate::split_command(self.raw()?).map_err(|reason| self.error(reason))?;
        words.iter().map(|word| self.parse_template(word, fields)).collect()
    }

    /// Parses a part of this field as [`template`](Field::template) does.
    pub fn parse_template(&self, text: &str, fields: &[&str]) -> Result<Template, ProgramError> {
        Template::parse(text)
            .and_then(|template| self.scope.resolve(template, fields))
            .map_err(|reason| self.error(reason))
    }

    /// Checks that the first word of this command names a program, if it has no placeholders.
    pub fn check_executable(&self, word: &Template) -> Result<(), ProgramError> {
        let folder = &self.scope.folder;
        if word.placeholders().next().is_some() {
            return Ok(());
        }
        let name = word.expand(|_| "");
        let is_program = |path: &Path| {
            std::fs::metadata(path).is_ok_and(|file| file.is_file() && file.permissions().mode() & 0o111 != 0)
        };
        if name.contains('/') {
            let path: PathBuf = folder.join(&name).components().collect();
            return match is_program(&path) {
                true => Ok(()),
                false if path.exists() => Err(self.error(format!("{} is not executable", path.display()))),
                false => Err(self.error(format!("there is no program {}", path.display()))),
            };
        }
        let folders = std::env::var_os("PATH").unwrap_or_default();
        if std::env::split_paths(&folders)
            .chain(self.scope.path.clone())
            .any(|folder| is_program(&folder.join(&name)))
        {
            return Ok(());
        }
        let nearby = if is_program(&folder.join(&name)) {
            format!("; perhaps it is `./{name}`")
        } else {
            String::new()
        };
        Err(self.error(format!("no program `{name}` is installed{nearby}")))
    }
}
