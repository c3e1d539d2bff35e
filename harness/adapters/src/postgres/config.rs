//! The table `[client.postgres]`.

use std::sync::Arc;

use rashomon_core::SmallMap;
use rashomon_core::rpc::{Body, RequestExample};
use rashomon_user_text::Template;
use rashomon_user_text::fields::{Field, ProgramError, Table};

use super::{Postgres, Shape};
use crate::SharedState;
use crate::adapter::{Adapter, Expand, Login, address};
use crate::address::Address;
use crate::client_keys::{POSTGRES, POSTGRES_REQUEST};
use crate::error::AdapterError;
use crate::requests::{RequestType, RequestTypes, defined};
use crate::server::{Endpoint, Server};

/// Configuration of PostgreSQL clients, which send requests as SQL statements.
#[derive(Clone, Debug)]
pub(crate) struct PostgresClient {
    pub(crate) address: Template,
    pub(crate) login: Option<Login>,
    pub(crate) user: String,
    pub(crate) database: String,
    /// The requests, by type.
    pub(crate) requests: SmallMap<String, PostgresRequest>,
}

/// The SQL for one type of request.
#[derive(Clone, Debug)]
pub(crate) enum PostgresRequest {
    /// One statement, which is a transaction by itself.
    Statement(Statement),
    /// A transaction with a statement for each micro-op.
    Transaction(Transaction),
}

/// The statements of `txn`.
#[derive(Clone, Debug)]
pub(crate) struct Transaction {
    /// By the name of each micro-op, its statement and its location in the file.
    pub(super) steps: SmallMap<String, (Template, String)>,
    /// What a read returns.
    pub(super) shape: Shape,
}

/// An SQL statement and its expected result.
#[derive(Clone, Debug)]
pub(crate) struct Statement {
    pub(crate) sql: Template,
    /// The expected command tag, such as `UPDATE 1`. With any other tag, the request does not count as
    /// successful.
    pub(crate) expect: Option<String>,
    /// The schema of the request and its reply.
    pub(crate) known: RequestType,
    /// The field of the reply that gets the result.
    pub(crate) field: Option<String>,
    pub(super) shape: Shape,
    /// The location in the file, for error messages.
    pub(crate) place: String,
}

impl PostgresClient {
    pub(crate) fn read(mut table: Table, types: &RequestTypes) -> Result<PostgresClient, ProgramError> {
        let address = address(&mut table)?;
        let user = table.need("user")?.checked_text()?;
        let database = table.read("database", Field::checked_text)?.unwrap_or_else(|| user.clone());
        let login = Login::read(&mut table)?;
        let read = |field: Field| {
            let known = types.get(&field, &POSTGRES)?;
            Ok((field.name.clone(), PostgresRequest::read(&field, known)?))
        };
        let requests = table.rest().map(read).collect::<Result<_, _>>()?;
        Ok(PostgresClient { address, login, user, database, requests })
    }
}

impl PostgresRequest {
    /// Reads a statement, a table with a statement in `sql` and what to `expect`, or for `txn` a table with a
    /// statement for each micro-op.
    fn read(field: &Field, known: &RequestType) -> Result<PostgresRequest, ProgramError> {
        if field.name == "txn" && !known.is_open {
            let step = |op: Field| Ok((op.name.clone(), (op.template(&["key", "value"])?, op.place())));
            let steps: SmallMap<_, _> = field.table("`txn`")?.rest().map(step).collect::<Result<_, _>>()?;
            // With `w`, the same read may have to return the value of a register.
            let shape = if steps.contains_key("w") { Shape::Value } else { Shape::List };
            return Ok(PostgresRequest::Transaction(Transaction { steps, shape }));
        }
        let placeholders = known.placeholders();
        let several = field.error("its reply has several fields; use [client.command]");
        let (sql, expect) = if field.is_table() {
            let mut table = field.table("the request")?.with(&POSTGRES_REQUEST);
            let sql = table.need("sql")?.template(&placeholders)?;
            let expect = table.read("expect", Field::text)?;
            table.end()?;
            (sql, expect)
        } else {
            (field.template(&placeholders)?, None)
        };
        let shape = match field.name.as_str() {
            _ if known.is_open => Shape::Columns,
            "read_set" => Shape::List,
            _ => Shape::Value,
        };
        let place = field.place();
        let mut fields = known.reply_fields.iter();
        match (fields.next(), fields.next()) {
            (_, Some(_)) => Err(several),
            (field, None) => {
                let statement =
                    Statement { sql, expect, known: known.clone(), field: field.cloned(), shape, place };
                Ok(PostgresRequest::Statement(statement))
            }
        }
    }
}

impl Adapter for PostgresClient {
    fn address(&self) -> &Template {
        &self.address
    }

    fn expresses(&self, example: &RequestExample<'_>) -> Result<(), AdapterError> {
        let (kind, needed) = RequestType::of(example);
        match defined(&self.requests, &kind)? {
            PostgresRequest::Statement(statement) => {
                needed.fits(&kind, [&statement.sql], &statement.field).map_err(AdapterError::Request)
            }
            PostgresRequest::Transaction(Transaction { steps, .. }) => {
                let missing = micro_ops(example).into_iter().find(|name| !steps.contains_key(name));
                missing
                    .map_or(Ok(()), |name| Err(format!("`txn` has no statement for `{name}`")))
                    .map_err(AdapterError::Request)
            }
        }
    }

    fn has_selectors(&self, kind: &str) -> bool {
        matches!(self.requests.get(kind), Some(PostgresRequest::Statement(Statement { field: Some(_), .. })))
    }

    fn endpoint(
        self: Arc<Self>,
        expand: Expand<'_>,
        shared: &SharedState,
    ) -> Result<Box<dyn Endpoint>, AdapterError> {
        let address = Address::parse(&expand(&self.address))?;
        Ok(Box::new(Server::new(address, Postgres { client: self, shared: shared.clone() })))
    }
}

/// The names of the micro-ops in an example of a transaction.
fn micro_ops(example: &RequestExample<'_>) -> Vec<String> {
    let request: Body = serde_json::from_str(example.request).expect("an example is a JSON object");
    let micro_ops = request["txn"].as_array().into_iter().flatten();
    micro_ops.filter_map(|micro_op| micro_op[0].as_str().map(str::to_owned)).collect()
}
