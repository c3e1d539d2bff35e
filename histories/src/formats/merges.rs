//! Finds different keys or values of a file that would be equal in its history.
//!
//! A history has the values of JSON, and its keys are strings. So `:a` and `"a"` would become one value, and
//! `1` and `"1"` one key. That could hide a stale read, or invent one, so such a file is refused.
//!
//! [`Merges`] decides this for a whole file. A file that is checked as a stream keeps only its [`TypesSeen`],
//! and is read as a whole if these could merge.

use std::collections::hash_map::Entry;
use std::fmt;

use rashomon_core::{Op, Value};
use rustc_hash::{FxHashMap, FxHashSet};

use super::edn::Edn;
use super::jepsen::{TUPLE, text_of};
use crate::scan::{KeyTypes, Notation};

/// The verbs of the micro-ops of transactions.
const VERBS: [&str; 7] = ["r", "read", "w", "write", "append", "send", "poll"];

/// What a part of an op is used for. Checkers compare only parts with the same role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Role {
    /// The key of an op.
    Key,
    /// The key of a micro-op. Its checkers distinguish strings from numbers.
    MicroOpKey,
    /// The key of a `send`. A poll has it as the key of a map, so it becomes a string.
    Log,
    MapKey,
    /// A value that becomes a string.
    Text,
    /// A value that becomes a list. The whole value of an op may be a pair of a key and a value, so it is not
    /// compared with the parts of other values.
    List {
        is_whole: bool,
    },
    Map,
}

/// The type that a key or a value has in its file.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Type {
    Nil,
    Boolean,
    Number,
    String,
    Character,
    Keyword,
    Symbol,
    List,
    Set,
    Map,
    Tagged(String),
}

impl Type {
    fn of_edn(value: &Edn) -> Type {
        match value {
            Edn::Nil => Type::Nil,
            Edn::Bool(_) => Type::Boolean,
            Edn::Number(_) | Edn::LongNumber(_) => Type::Number,
            Edn::Text(_) | Edn::DamagedText(..) => Type::String,
            Edn::Character(_) => Type::Character,
            Edn::Keyword(_) => Type::Keyword,
            Edn::Symbol(_) => Type::Symbol,
            Edn::Sequence(_) => Type::List,
            Edn::Set(_) => Type::Set,
            Edn::Map(_) => Type::Map,
            Edn::Tagged(tag, _) => Type::Tagged(tag.clone()),
        }
    }

    fn of_json(value: &Value) -> Type {
        match value {
            Value::Null => Type::Nil,
            Value::Bool(_) => Type::Boolean,
            Value::Number(_) => Type::Number,
            Value::String(_) => Type::String,
            Value::Array(_) => Type::List,
            Value::Object(_) => Type::Map,
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Type::Nil => "nil",
            Type::Boolean => "a boolean",
            Type::Number => "a number",
            Type::String => "a string",
            Type::Character => "a character",
            Type::Keyword => "a keyword",
            Type::Symbol => "a symbol",
            Type::List => "a list",
            Type::Set => "a set",
            Type::Map => "a map",
            Type::Tagged(tag) => return write!(f, "tagged #{tag:.80}"),
        })
    }
}

/// The types that a part of a file has in each role.
#[derive(Clone, Debug, Default)]
pub(super) struct TypesSeen(Vec<(Role, Type)>);

impl TypesSeen {
    /// Whether some role has several types.
    pub(super) fn could_merge(&self) -> bool {
        let has_several = |role: &Role| self.0.iter().filter(|(other, _)| other == role).count() > 1;
        self.0.iter().any(|(role, _)| has_several(role))
    }

    fn add(&mut self, role: Role, one: Type) {
        // Two types are enough to know that a role has several.
        let mut known = self.0.iter().filter(|(other, _)| *other == role);
        if known.next().is_none_or(|(_, first)| *first != one && known.next().is_none()) {
            self.0.push((role, one));
        }
    }

    pub(super) fn append(&mut self, other: TypesSeen) {
        other.0.into_iter().for_each(|(role, one)| self.add(role, one));
    }

    /// Adds an op of JSON, or one of EDN that has only the types of JSON.
    pub(super) fn add_plain(&mut self, op: &Op, notation: Notation) {
        if op.key.is_some() {
            self.add(Role::Key, Type::String);
        }
        logs(&op.value).for_each(|key| self.add(Role::Log, Type::of_json(key)));
        if notation == Notation::Edn {
            self.add_plain_value(&op.value, true);
        }
    }

    fn add_plain_value(&mut self, value: &Value, is_whole: bool) {
        match value {
            Value::String(_) => {
                self.add(Role::Text, Type::String);
                self.add(Role::MicroOpKey, Type::String);
            }
            Value::Array(list) => {
                // The lists in a cas count as whole values.
                self.add(Role::List { is_whole: true }, Type::List);
                self.add(Role::List { is_whole }, Type::List);
                for element in list {
                    self.add_plain_value(element, false);
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => {}
        }
    }

    /// Adds the keys of a transaction that a checker has parsed itself.
    pub(super) fn add_micro_op_keys(&mut self, keys: KeyTypes) {
        if keys.has_string {
            self.add(Role::MicroOpKey, Type::String);
        }
        if keys.has_keyword {
            self.add(Role::MicroOpKey, Type::Keyword);
        }
    }
}

/// The keys of the `send` micro-ops in the value of an op.
fn logs(value: &Value) -> impl Iterator<Item = &Value> {
    let micro_ops = value.as_array().into_iter().flatten().filter_map(Value::as_array);
    micro_ops.filter(|parts| parts.len() == 3 && parts[0] == "send").map(|parts| &parts[1])
}

/// The keys and values of a file so far. Each method fails if it adds one that would merge with another.
#[derive(Debug, Default)]
pub(super) struct Merges {
    pub(super) seen: TypesSeen,
    /// The type of each key and value, by its role and its text in the history.
    types: FxHashMap<(Role, String), Type>,
    /// The types and lengths of the collections in `types`. Only those of invocations are kept, since the
    /// results of reads are large, and matter only if they equal what was written.
    collections: FxHashSet<(Type, usize)>,
}

impl Merges {
    /// Adds the `key` of an op of JSON.
    pub(super) fn add_json_key(&mut self, key: &Value) -> Result<(), String> {
        if key.is_null() { Ok(()) } else { self.add(Role::Key, text_of(key), Type::of_json(key)) }
    }

    /// Adds the `value` of an op of JSON. Its values are kept as they are, so only the keys in it can merge.
    pub(super) fn add_json_value(&mut self, value: &Value) -> Result<(), String> {
        logs(value).try_for_each(|key| self.add(Role::Log, text_of(key), Type::of_json(key)))
    }

    /// Adds the key and the value of an op of EDN. `field` finds its other fields. Checkers ignore the values
    /// of the nemesis, and those of unsuccessful completions, which are often errors.
    pub(super) fn add_edn_op<'a>(
        &mut self,
        key: &Edn,
        mut value: &Edn,
        field: impl Fn(&str) -> Option<&'a Edn>,
    ) -> Result<(), String> {
        let has_key = !matches!(key, Edn::Nil);
        if !has_key && is_plain(value) {
            return Ok(());
        }
        let name = |name: &str| field(name).and_then(Edn::name);
        let is_written = name("type") == Some("invoke");
        if name("process") == Some("nemesis") || !is_written && name("type") != Some("ok") {
            return Ok(());
        }
        if has_key {
            self.add_key(Role::Key, key)?;
        }
        if let Edn::Tagged(tag, pair) = value
            && let Edn::Sequence(pair) = &**pair
            && let ([key, inner], TUPLE) = (pair.as_slice(), tag.as_str())
        {
            self.add_key(Role::Key, key)?;
            value = inner;
        }
        match value {
            Edn::Sequence(values) if name("f") == Some("cas") => {
                values.iter().try_for_each(|value| self.add_value(value, true, is_written))
            }
            _ => self.add_value(value, true, is_written),
        }
    }

    /// Adds a key that is identified by its text.
    fn add_key(&mut self, role: Role, key: &Edn) -> Result<(), String> {
        self.add(role, text(key), Type::of_edn(key))?;
        self.add_parts(key, true)
    }

    fn add_value(&mut self, value: &Edn, is_whole: bool, is_written: bool) -> Result<(), String> {
        if is_plain(value) {
            return Ok(());
        }
        match value.untagged() {
            Edn::Sequence(parts) if is_micro_op(value) => return self.add_micro_op(parts, is_written),
            Edn::Sequence(micro_ops) if micro_ops.first().is_some_and(is_micro_op) => {}
            Edn::Sequence(list) | Edn::Set(list) => {
                self.add_collection(Role::List { is_whole }, value, list.len(), is_written)?;
            }
            Edn::Map(entries) => self.add_collection(Role::Map, value, entries.len(), is_written)?,
            _ => self.add(Role::Text, text(value), Type::of_edn(value))?,
        }
        self.add_parts(value, is_written)
    }

    /// Adds the elements of a collection.
    fn add_parts(&mut self, value: &Edn, is_written: bool) -> Result<(), String> {
        match value.untagged() {
            Edn::Sequence(list) | Edn::Set(list) => {
                list.iter().try_for_each(|element| self.add_value(element, false, is_written))
            }
            Edn::Map(entries) => entries.iter().try_for_each(|(key, value)| {
                self.add_key(Role::MapKey, key)?;
                self.add_value(value, false, is_written)
            }),
            _ => Ok(()),
        }
    }

    fn add_micro_op(&mut self, parts: &[Edn], is_written: bool) -> Result<(), String> {
        let rest = match (parts[0].name(), &parts[1..]) {
            (Some("send"), [key, rest @ ..]) => self.add_key(Role::Log, key).map(|()| rest)?,
            (Some("poll"), rest) | (_, [Edn::Number(_), rest @ ..]) => rest,
            (_, [key, rest @ ..]) => self.add_key(Role::MicroOpKey, key).map(|()| rest)?,
            (_, []) => &[],
        };
        rest.iter().try_for_each(|value| self.add_value(value, false, is_written))
    }

    fn add_collection(
        &mut self,
        role: Role,
        value: &Edn,
        length: usize,
        is_written: bool,
    ) -> Result<(), String> {
        let own = Type::of_edn(value);
        if is_written {
            self.collections.insert((own.clone(), length));
            return self.add(role, text(value), own);
        }
        self.seen.add(role, own.clone());
        if self.collections.iter().all(|(other, other_length)| *other == own || *other_length != length) {
            return Ok(());
        }
        let place = (role, text(value));
        self.types.get(&place).map_or(Ok(()), |earlier| compare(&place, earlier, &own))
    }

    fn add(&mut self, role: Role, text: String, own: Type) -> Result<(), String> {
        self.seen.add(role, own.clone());
        match self.types.entry((role, text)) {
            Entry::Occupied(earlier) => compare(earlier.key(), earlier.get(), &own),
            Entry::Vacant(entry) => {
                entry.insert(own);
                Ok(())
            }
        }
    }
}

/// Whether nothing else is read as this value.
fn is_plain(value: &Edn) -> bool {
    matches!(value, Edn::Nil | Edn::Bool(_) | Edn::Number(_))
}

fn is_micro_op(value: &Edn) -> bool {
    let Edn::Sequence(parts) = value else { return false };
    parts.len() <= 3 && parts.first().and_then(Edn::name).is_some_and(|verb| VERBS.contains(&verb))
}

/// The text of a key or a value in the history.
fn text(value: &Edn) -> String {
    text_of(&value.clone().into_json())
}

fn compare((role, text): &(Role, String), earlier: &Type, own: &Type) -> Result<(), String> {
    if earlier == own {
        return Ok(());
    }
    let noun = match role {
        Role::Key | Role::MicroOpKey | Role::Log | Role::MapKey => "key",
        Role::Text | Role::List { .. } | Role::Map => "value",
    };
    Err(format!(
        "the {noun} `{text:.80}` is {own} here, and {earlier} before; a history would have one {noun} for both, \
         so rename one of them"
    ))
}

#[cfg(test)]
mod tests {
    use crate::formats::{Format, read};

    /// Reads invocations, each an `f` and the fields that follow it.
    fn error(ops: &[&str]) -> Option<String> {
        let op = |(process, op)| format!("{{:process {process} :type :invoke :f :{op}}}\n");
        let text: String = ops.iter().enumerate().map(op).collect();
        read(Format::JepsenEdn, &text).err().map(|error| error.to_string())
    }

    #[test]
    fn different_values_of_edn_that_would_be_equal_are_refused() {
        for (one, other, expected) in [
            (":a", "\"a\"", "the value `a` is a string here, and a keyword before"),
            ("a", ":a", "is a keyword here, and a symbol before"),
            ("\\a", "\"a\"", "and a character before"),
            ("#uuid \"a\"", "\"a\"", "and tagged #uuid before"),
            ("#\"a\"", "\"a\"", "and tagged #regex before"),
            ("[1 [:a]]", "[2 [\"a\"]]", "the value `a`"),
            ("#{2 1}", "[1 2]", "the value `[1,2]` is a list here, and a set before"),
            ("#my.Record{:a 1}", "{:a 1}", "is a map here, and tagged #my.Record before"),
            ("{1 2}", "{\"1\" 2}", "the key `1` is a string here, and a number before"),
            ("{:a 1}", "{\"a\" 1}", "the key `a`"),
            ("5 :key 1", "6 :key \"1\"", "the key `1`"),
            ("5 :key :k", "#jepsen.independent/tuple [\"k\" 6]", "the key `k`"),
            ("[[:w :x 1]]", "[[:w \"x\" 2]]", "the key `x`"),
            ("[[:send 1 1]]", "[[:send \"1\" 2]]", "the key `1`"),
        ] {
            let [one, other] = [one, other].map(|value| format!("write :value {value}"));
            let found = error(&[&one, &other]).unwrap_or_default();
            assert!(found.starts_with("line 2: ") && found.contains(expected), "{one}, {other}: {found}");
            assert_eq!(error(&[&one, &one]), None, "{one}");
        }
        assert!(error(&["write :value [1 2]", "cas :value [#{1 2} 3]"]).is_some());
    }

    #[test]
    fn what_no_checker_compares_may_have_the_same_text() {
        for ops in [
            ["txn :value [[:w :x \"x\"]]", "txn :value [[:w 1 \"w\"] [:w \"1\" 2]]"],
            ["write :value #{1 2}", "cas :value [1 2]"],
            ["add :value [1 2]", "add :value [1 #{1 2}]"],
            ["write :value :k :key \"k\"", "write :value {\"k\" 1} :key \"k\""],
            ["write :value 1", "write :value #celsius 1"],
        ] {
            assert_eq!(error(&ops), None, "{ops:?}");
        }
        let log = "0 :invoke :write \"lost\"\n0 :info :write :lost\n:nemesis :info :kill :lost\n";
        assert!(read(Format::JepsenText, log).is_ok());
    }

    #[test]
    fn every_format_refuses_its_merges() {
        let json = |fields: [&str; 2]| -> String {
            let op = |(index, fields)| {
                format!(
                    r#"{{"index":{index},"time":0,"process":{index},"type":"invoke","f":"txn",{fields}}}"#
                ) + "\n"
            };
            fields.into_iter().enumerate().map(op).collect()
        };
        let sends = json([r#""value":[["send",1,1]]"#, r#""value":[["send","1",2]]"#]);
        let sets = "0 :invoke :write #{1}\n0 :ok :write #{1}\n0 :invoke :read nil\n0 :ok :read [1]";
        for (format, text, expected) in [
            (Format::JepsenText, sets, "line 4: the value `[1]`"),
            (Format::JepsenJson, &json([r#""key":1"#, r#""key":"1""#]), "line 2: the key `1`"),
            (Format::JepsenJson, &json([r#""key":"1e400""#, r#""key":1e400"#]), "line 2: the file has 1e400"),
            (Format::JepsenJson, &sends, "line 2: the key `1`"),
            (Format::Jsonl, &format!("{}\n{sends}", rashomon_core::history::HEADER), "line 3: the key `1`"),
        ] {
            let found = read(format, text).unwrap_err().to_string();
            assert!(found.starts_with(expected), "{format}: {found}");
        }
    }
}
