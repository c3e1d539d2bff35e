//! The tables of a system file, and how a file overrides the tables of its base.

use std::rc::Rc;

use serde_json::Number;
use toml::de::{DeTable, DeValue};

use super::field::Content;
use super::{Field, Keys, ProgramError, Scope};

/// The text of a file and its name.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    /// The name of the file, for error messages.
    pub origin: &'a str,
    /// The contents of the file.
    pub text: &'a str,
}

impl Source<'_> {
    /// Parses the file.
    pub fn parse(self) -> Result<Table, ProgramError> {
        let parser = Parser {
            origin: self.origin.into(),
            line_ends: self.text.match_indices('\n').map(|(at, _)| at).collect(),
            scope: Rc::default(),
        };
        let document = DeTable::parse(self.text).map_err(|error| {
            let offset = error.span().unwrap_or_default().start;
            // The parser does not name its limit.
            let reason = error
                .message()
                .replace('\n', ", ")
                .replace("max recursion depth met", "the limit is 80 levels");
            let hint =
                rashomon_core::text::odd_space(self.text, offset).map_or_default(|hint| format!("; {hint}"));
            ProgramError {
                origin: self.origin.to_owned(),
                line: Some(parser.line(offset)),
                reason: reason + &hint,
            }
        })?;
        parser.field("", 0, &DeValue::Table(document.into_inner())).table("the file")
    }
}

struct Parser {
    origin: Rc<str>,
    line_ends: Vec<usize>,
    scope: Rc<Scope>,
}

impl Parser {
    fn line(&self, offset: usize) -> usize {
        self.line_ends.partition_point(|end| *end < offset) + 1
    }

    fn field(&self, name: &str, offset: usize, value: &DeValue<'_>) -> Field {
        let content = match value {
            DeValue::String(text) => Content::Text(text.to_string()),
            DeValue::Boolean(flag) => Content::Scalar((*flag).into()),
            DeValue::Integer(number) => {
                Content::Scalar(i64::from_str_radix(number.as_str(), number.radix()).ok().into())
            }
            DeValue::Float(number) => {
                Content::Scalar(number.as_str().parse().ok().and_then(Number::from_f64).into())
            }
            DeValue::Datetime(_) => Content::Scalar(().into()),
            DeValue::Array(list) => Content::List(
                list.iter().map(|value| self.field(name, value.span().start, value.get_ref())).collect(),
            ),
            DeValue::Table(table) => {
                let mut entries: Vec<_> = table.iter().collect();
                entries.sort_unstable_by_key(|(key, _)| key.span().start);
                let fields = entries
                    .iter()
                    .map(|(key, value)| self.field(key.get_ref(), key.span().start, value.get_ref()));
                Content::Table(fields.collect())
            }
        };
        let (origin, scope) = (Rc::clone(&self.origin), Rc::clone(&self.scope));
        Field {
            name: name.to_owned(),
            origin,
            line: Some(self.line(offset)),
            kind: value.type_str(),
            content,
            scope,
        }
    }
}

/// A table, from which fields are taken one by one. Any remaining fields are reported as unknown.
#[derive(Clone, Debug)]
pub struct Table {
    /// The name in messages, such as `[node]`.
    pub(super) name: String,
    pub(super) place: ProgramError,
    pub(super) fields: Vec<Field>,
    /// The keys that the table may have. `None` if the user chooses all names.
    pub(super) keys: Option<&'static Keys>,
    /// The scope in which fields resolve their placeholders. A field gets the scope when it is taken.
    pub scope: Rc<Scope>,
}

impl Table {
    /// Declares the keys that the table may have. Taking any other key is a bug in the parser, and panics.
    pub fn with(self, keys: &'static Keys) -> Table {
        Table { keys: Some(keys), ..self }
    }

    /// Fills in missing fields from `base`, merging nested tables recursively.
    pub fn based_on(self, mut base: Table) -> Table {
        merge(&mut base.fields, self.fields, &[]);
        Table { fields: base.fields, name: base.name, keys: self.keys.or(base.keys), ..self }
    }

    /// A table in the same place, with other fields.
    #[must_use]
    pub fn with_fields(&self, fields: impl IntoIterator<Item = Field>) -> Table {
        Table { fields: fields.into_iter().collect(), ..self.clone() }
    }

    /// Turns the table into the new value of a field.
    pub fn into_value_of(self, field: Field) -> Field {
        Field { content: Content::Table(self.fields), ..field }
    }

    /// Whether the table has this field.
    pub fn has(&self, key: &str) -> bool {
        self.fields.iter().any(|field| field.name == key)
    }

    /// Removes and returns an optional field.
    pub fn take(&mut self, key: &str) -> Option<Field> {
        assert!(self.keys.is_none_or(|keys| keys.find(key).is_some()), "`{key}` is not defined");
        self.take_other(key)
    }

    /// Like [`Table::take`], for a field whose name is not among the declared keys.
    pub fn take_other(&mut self, key: &str) -> Option<Field> {
        let position = self.fields.iter().position(|field| field.name == key)?;
        Some(self.fields.remove(position).within(&self.scope))
    }

    /// Removes and parses an optional field.
    pub fn read<T>(
        &mut self,
        key: &str,
        read: impl FnOnce(&Field) -> Result<T, ProgramError>,
    ) -> Result<Option<T>, ProgramError> {
        self.take(key).as_ref().map(read).transpose()
    }

    /// Removes a table with user-defined keys and returns its fields; empty if the table is missing.
    pub fn entries(&mut self, key: &str) -> Result<Vec<Field>, ProgramError> {
        self.take(key).map_or(Ok(Vec::new()), |field| Ok(field.table(key)?.rest().collect()))
    }

    /// Removes and returns a field, which is required unless its key has a default.
    pub fn need(&mut self, key: &str) -> Result<Field, ProgramError> {
        let default = self.keys.and_then(|keys| keys.find(key)?.default).map(|json| {
            Field::of_json(&self.place.origin, key, &json.parse().expect("a default is valid JSON"))
        });
        self.take(key).or(default).ok_or_else(|| self.error(format!("{} needs `{key}`", self.name)))
    }

    /// Takes all fields that are left, in the order of the file.
    pub fn rest(&mut self) -> std::vec::IntoIter<Field> {
        let fields: Vec<Field> = self.fields.drain(..).map(|field| field.within(&self.scope)).collect();
        fields.into_iter()
    }

    /// Rejects any remaining field as unknown.
    pub fn end(self) -> Result<(), ProgramError> {
        self.fields.first().map_or(Ok(()), |field| Err(self.unknown(field, [])))
    }

    /// Rejects any field that is not a declared key. Call this first, so that a misspelt key is reported
    /// instead of the errors that follow from it.
    pub fn check_names(&self) -> Result<(), ProgramError> {
        let is_unknown = |field: &&Field| self.keys.is_some_and(|keys| keys.find(&field.name).is_none());
        self.fields.iter().find(is_unknown).map_or(Ok(()), |field| Err(self.unknown(field, [])))
    }

    /// The error for an unknown field. It suggests a key or one of `others`.
    pub fn unknown<'a>(&self, field: &Field, others: impl IntoIterator<Item = &'a str>) -> ProgramError {
        let known: Vec<&str> = self.keys.map_or_default(Keys::names);
        field.unknown_in(&self.name, &[known, others.into_iter().collect()].concat())
    }

    /// An error about the table as a whole.
    pub fn error(&self, reason: impl Into<String>) -> ProgramError {
        ProgramError { reason: reason.into(), ..self.place.clone() }
    }
}

/// Merges `over` into `base`, which are the fields of the table at `path`. `false` removes a string, a list
/// or a table. The entries of `[[known]]` are appended instead of replaced.
fn merge(base: &mut Vec<Field>, over: Vec<Field>, path: &[&str]) {
    base.retain(|old| {
        !over.iter().any(|new| new.name != old.name && are_alternatives(path, &old.name, &new.name))
    });
    let is_data = !path.ends_with(&["explore", "settings"])
        && path.iter().any(|name| ["settings", "env", "json", "expect", "eventually"].contains(name));
    for new in over {
        let Some(position) = base.iter().position(|old| old.name == new.name) else {
            base.push(new);
            continue;
        };
        match (&mut base[position].content, new.content) {
            (Content::Table(old), Content::Table(fields)) => {
                merge(old, fields, &[path, &[&new.name]].concat());
                // A request that fails is shown with the line that has changed it last.
                if let ["client", _] = path {
                    (base[position].origin, base[position].line) = (new.origin, new.line);
                }
            }
            (Content::List(old), Content::List(entries)) if path.is_empty() && new.name == "known" => {
                old.extend(entries);
            }
            (Content::Text(_) | Content::List(_) | Content::Table(_), Content::Scalar(value))
                if value == false && !is_data =>
            {
                base.remove(position);
            }
            (_, content) => base[position] = Field { content, ..new },
        }
    }
}

/// Whether setting the key `other` removes the key `one` of the base, because the table at `path` cannot have
/// both.
fn are_alternatives(path: &[&str], one: &str, other: &str) -> bool {
    let groups: &[&[&str]] = match path {
        ["client"] if [one, other].contains(&"value-size") => return false,
        ["client"] | ["node", "ready" | "leader"] | ["roles", _, "ready" | "leader"] => return true,
        // Setting `roles` removes the base's `nodes`, but setting `nodes` keeps the base's `roles`.
        [] if (one, other) == ("roles", "nodes") => return false,
        [] => &[&["node", "roles"], &["nodes", "roles"]],
        ["node"] | ["roles", _] => &[&["command", "hosts"], &["count", "hosts"], &["image", "hosts"]],
        ["defaults", "nemesis"] => &[&["kinds", "script"], &["interval", "script"]],
        ["client", "http", request] if *request != "headers" => {
            &[&["get", "put", "post", "delete", "patch"], &["json", "text", "form"]]
        }
        _ => &[],
    };
    groups.iter().any(|group| group.contains(&one) && group.contains(&other))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changed_request_has_the_place_of_its_change() {
        let file = |origin, text| Source { origin, text }.parse().unwrap();
        let base = file("base.toml", "client.http.read = { get = '/a', value = '' }");
        let mut table = file("own.toml", "\nclient.http.read.get = '/b'").based_on(base);
        for name in ["client", "http"] {
            table = table.take(name).unwrap().table(name).unwrap();
        }
        assert_eq!(table.take("read").unwrap().place(), "own.toml:2: `read`");
    }
}
