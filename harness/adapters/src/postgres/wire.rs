//! Encodes statements and decodes rows. All values travel as text.

use std::io;

use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use postgres_protocol::escape::escape_literal;
use postgres_protocol::message::backend::{DataRowBody, RowDescriptionBody};
use postgres_protocol::message::frontend;
use postgres_protocol::{IsNull, Oid};
use rashomon_core::Value;
use rashomon_user_text::{Template, plain};

use crate::reply::{with_numbers, without_text};
use crate::transcript;

/// The type `boolean`.
const BOOLEAN: Oid = 16;
/// The types whose text is JSON: the integers, `real`, `double precision`, `numeric`, `json` and `jsonb`.
const JSON: [Oid; 8] = [20, 21, 23, 700, 701, 1700, 114, 3802];
/// The arrays of all those types and of `text`, `character`, `varchar` and `uuid`, each with the type of its
/// elements.
const ARRAYS: [(Oid, Oid); 13] = [
    (1000, BOOLEAN),
    (1016, 20),
    (1005, 21),
    (1007, 23),
    (1021, 700),
    (1022, 701),
    (1231, 1700),
    (199, 114),
    (3807, 3802),
    (1009, 25),
    (1014, 1042),
    (1015, 1043),
    (2951, 2950),
];

/// Writes the messages that execute a statement. Each placeholder is a parameter of its own, whose type the
/// server infers.
pub(super) fn statement(sql: &Template, value: impl Fn(&str) -> Value, out: &mut BytesMut) -> io::Result<()> {
    transcript::sent(|| sql.expand(|name| literal(&value(name))));
    let mut parameters = Vec::new();
    let text = sql.expand(|name| {
        parameters.push(value(name));
        format!("${}", parameters.len())
    });
    // PostgreSQL accepts no parameters in a string of several statements or in a code block, so the values
    // are inserted as literals.
    if text.trim_end().trim_end_matches(';').contains(';') {
        return frontend::query(&sql.expand(|name| literal(&value(name))), out);
    }
    let encode = |value: Value, out: &mut BytesMut| {
        if value.is_null() {
            return Ok(IsNull::Yes);
        }
        out.extend_from_slice(plain(&value).as_bytes());
        Ok(IsNull::No)
    };
    // The statement and the portal have no names.
    frontend::parse("", &text, [], out)?;
    frontend::bind("", "", [], parameters, encode, [], out)
        .map_err(|_| io::Error::other("too many parameters"))?;
    frontend::describe(b'P', "", out)?;
    frontend::execute("", 0, out)?;
    frontend::sync(out);
    Ok(())
}

/// The name and the type of each column.
pub(super) fn columns(description: &RowDescriptionBody) -> io::Result<(Vec<String>, Vec<Oid>)> {
    description.fields().map(|field| Ok((field.name().to_owned(), field.type_oid()))).unzip()
}

/// The values of a row whose columns have these types. `keeps_text` says whether a text that looks like JSON
/// stays a text.
pub(super) fn row(row: &DataRowBody, types: &[Oid], keeps_text: bool) -> io::Result<Vec<Value>> {
    let values = row.ranges().enumerate().map(|(column, range)| {
        let text = range.map(|range| String::from_utf8_lossy(&row.buffer()[range]));
        let kind = types.get(column).copied().unwrap_or_default();
        Ok(text.map_or(Value::Null, |text| value(&text, kind, keeps_text)))
    });
    values.collect()
}

fn value(text: &str, kind: Oid, keeps_text: bool) -> Value {
    if let Some((_, kind)) = ARRAYS.iter().find(|(array, _)| *array == kind)
        && let Some(elements) = elements(text)
    {
        let element = |text: Option<String>| text.map_or(Value::Null, |text| value(&text, *kind, keeps_text));
        return elements.into_iter().map(element).collect();
    }
    match kind {
        BOOLEAN => (text == "t").into(),
        _ if !keeps_text => without_text(text.into()),
        _ if JSON.contains(&kind) => rashomon_core::json::parse(text).unwrap_or_else(|_| text.into()),
        _ => with_numbers(text.into()),
    }
}

/// The elements of an array with one dimension, such as `{1,NULL,"a \"b\""}`. `postgres-protocol` decodes
/// only the binary form, which a string of several statements cannot ask for.
fn elements(array: &str) -> Option<Vec<Option<String>>> {
    let mut letters = array.strip_prefix('{')?.strip_suffix('}')?.chars().peekable();
    let mut elements = Vec::new();
    while letters.peek().is_some() {
        let (mut text, mut is_quoted) = (String::new(), false);
        let may_be_null = letters.peek() != Some(&'"');
        while let Some(letter) = letters.next() {
            match letter {
                '"' => is_quoted = !is_quoted,
                '\\' => text.push(letters.next()?),
                ',' if !is_quoted => break,
                '{' if !is_quoted => return None,
                letter => text.push(letter),
            }
        }
        elements.push((!may_be_null || text != "NULL").then_some(text));
    }
    Some(elements)
}

/// Formats a value as an SQL literal. A quoted number can be compared with numbers and with strings.
fn literal(value: &Value) -> String {
    if value.is_null() { "null".to_owned() } else { escape_literal(&plain(value)) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_array_is_a_list() {
        assert_eq!(value("{1,2,NULL}", 1007, false), json!([1, 2, null]));
        assert_eq!(value("{}", 1007, false), json!([]));
        assert_eq!(value("{t,f}", 1000, true), json!([true, false]));
        let texts = r#"{7,true,"NULL","","a, \"{b}\" \\"}"#;
        assert_eq!(value(texts, 1009, true), json!([7, "true", "NULL", "", r#"a, "{b}" \"#]));
        assert_eq!(value("{{1},{2}}", 1007, true), json!("{{1},{2}}"));
        assert_eq!(value("{1,2}", 25, false), json!("{1,2}"), "a text is no array");
    }

    #[test]
    fn the_type_of_a_column_decides_whether_its_text_is_json() {
        for (text, parsed) in [("null", json!(null)), ("true", json!(true)), (r#"["[1]"]"#, json!(["[1]"]))] {
            assert_eq!((value(text, 25, true), value(text, 3802, true)), (json!(text), parsed));
        }
        assert_eq!((value("1.50", 1700, true), value("3", 25, true)), (json!(1.5), json!(3)));
    }
}
