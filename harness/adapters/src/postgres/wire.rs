//! Encodes statements and decodes rows. All values travel as text.

use std::io;

use bytes::BytesMut;
use fallible_iterator::FallibleIterator;
use postgres_protocol::escape::escape_literal;
use postgres_protocol::message::backend::{DataRowBody, RowDescriptionBody};
use postgres_protocol::message::frontend;
use postgres_protocol::{IsNull, Oid};
use rashomon_core::Value;

use crate::reply::without_text;
use crate::template::{Template, plain};

/// The type `boolean`.
const BOOLEAN: Oid = 16;

/// Writes the messages that execute a statement. Each placeholder is a parameter of its own, whose type the
/// server infers.
pub(super) fn statement(sql: &Template, value: impl Fn(&str) -> Value, out: &mut BytesMut) -> io::Result<()> {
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

/// The values of a row whose columns have these types.
pub(super) fn row(row: &DataRowBody, types: &[Oid]) -> io::Result<Vec<Value>> {
    let values = row.ranges().enumerate().map(|(column, range)| {
        Ok(match range.map(|range| String::from_utf8_lossy(&row.buffer()[range])) {
            None => Value::Null,
            Some(text) if types.get(column) == Some(&BOOLEAN) => (text == "t").into(),
            Some(text) => without_text(text.into()),
        })
    });
    values.collect()
}

/// Formats a value as an SQL literal. A quoted number can be compared with numbers and with strings.
fn literal(value: &Value) -> String {
    if value.is_null() { "null".to_owned() } else { escape_literal(&plain(value)) }
}
