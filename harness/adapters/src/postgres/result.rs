//! Collects the result of a query from the messages of the server.

use postgres_protocol::Oid;
use postgres_protocol::message::backend::{DataRowBody, RowDescriptionBody};
use rashomon_core::Value;
use rashomon_core::client::Attempt;

use super::{invalid_row, unparsable, wire};
use crate::limits::{MAX_REPLY, ReplyLimit};

/// What a request takes from the rows of its query.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Shape {
    /// The first column of the first row.
    #[default]
    Value,
    /// That value if it is a list, and otherwise the first column of all rows.
    List,
    /// All columns of the first row, for a custom workload.
    Columns,
}

/// The result of a query. Of several statements, the first that returns a value counts.
#[derive(Debug, Default)]
pub(super) struct QueryResult {
    shape: Shape,
    /// The names and the types of the columns.
    columns: Vec<String>,
    types: Vec<Oid>,
    /// The first row; empty without rows.
    row: Vec<Value>,
    /// The first column of the further rows of a list, and the size of those rows in bytes.
    further: Vec<Value>,
    size: usize,
    /// Whether the statement that returned `row` has ended.
    has_all_rows: bool,
    /// The command tag of the last statement, such as `UPDATE 1`.
    pub(super) tag: String,
    /// Whether one of the statements was an `UPDATE`.
    pub(super) has_update: bool,
    /// Whether one of the statements has counted a row that it changed.
    pub(super) has_changed_rows: bool,
}

impl QueryResult {
    pub(super) fn new(shape: Shape) -> QueryResult {
        QueryResult { shape, ..QueryResult::default() }
    }

    fn has_value(&self) -> bool {
        self.row.first().is_some_and(|value| !value.is_null())
    }

    pub(super) fn describe(&mut self, description: &RowDescriptionBody) -> Result<(), Attempt> {
        if !self.has_value() {
            (self.columns, self.types) = wire::columns(description).map_err(unparsable)?;
        }
        Ok(())
    }

    pub(super) fn add_row(&mut self, row: &DataRowBody) -> Result<(), Attempt> {
        let values = || wire::row(row, &self.types, self.shape == Shape::Columns).map_err(|_| invalid_row());
        if !self.has_value() {
            self.row = values()?;
        } else if self.shape == Shape::List && !self.has_all_rows && !self.row[0].is_array() {
            self.size += row.buffer().len();
            if self.size > MAX_REPLY {
                return Err(ReplyLimit::Size.into());
            }
            self.further.extend(values()?.into_iter().next());
        }
        Ok(())
    }

    pub(super) fn end_statement(&mut self, tag: &str) {
        let command = tag.split(' ').next().unwrap_or_default();
        self.has_update |= command == "UPDATE";
        self.has_changed_rows |=
            ["INSERT", "UPDATE", "DELETE", "MERGE"].contains(&command) && !tag.ends_with(" 0");
        self.has_all_rows = self.has_value();
        tag.clone_into(&mut self.tag);
    }

    /// The command tag and the first row, such as `SELECT 1 [7]`.
    pub(super) fn summary(&self) -> String {
        if self.row.is_empty() {
            return self.tag.clone();
        }
        format!("{} {}", self.tag, Value::from(self.row.clone()))
    }

    pub(super) fn into_value(self) -> Value {
        let first = self.row.into_iter().next().unwrap_or_default();
        if self.shape != Shape::List || first.is_array() || first.is_null() {
            return first;
        }
        [first].into_iter().chain(self.further).collect()
    }

    /// The first row by the names of its columns, or else the number of rows that were changed.
    pub(super) fn fields(&self) -> Vec<(String, Value)> {
        if self.columns.is_empty() {
            let rows = self.tag.rsplit(' ').next().and_then(|count| count.parse::<u64>().ok());
            return vec![("rows".to_owned(), rows.into())];
        }
        let values = self.row.iter().cloned().chain(std::iter::repeat(Value::Null));
        self.columns.iter().cloned().zip(values).collect()
    }
}
