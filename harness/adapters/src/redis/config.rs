//! The table `[client.redis]`.

use std::sync::Arc;

use rashomon_core::rpc::RequestExample;
use rashomon_core::{SmallMap, Value};
use rashomon_user_text::Template;
use rashomon_user_text::fields::{Field, ProgramError, Table};

use super::Redis;
use crate::SharedState;
use crate::adapter::{Adapter, Expand, Login, address};
use crate::address::Address;
use crate::client_keys::{REDIS, REDIS_REQUEST};
use crate::error::AdapterError;
use crate::requests::{RequestType, RequestTypes, defined};
use crate::server::{Endpoint, Server};

/// Configuration of Redis clients.
#[derive(Clone, Debug)]
pub(crate) struct RedisClient {
    pub(crate) address: Template,
    pub(crate) login: Option<Login>,
    /// Additional error prefixes that mean a definite failure.
    pub(crate) fail: Vec<String>,
    /// The requests, by type.
    pub(crate) requests: SmallMap<String, RedisRequest>,
}

/// How a request of one type is expressed as a command of Redis.
#[derive(Clone, Debug)]
pub(crate) struct RedisRequest {
    pub(crate) command: Vec<Template>,
    /// The expected reply. A different reply means that the request had no effect.
    pub(crate) expect: Option<Value>,
    /// The schema of the request and its reply.
    pub(crate) known: RequestType,
    /// The location in the file, for error messages.
    pub(crate) place: String,
    /// The field of the reply that gets the command's result.
    pub(crate) field: Option<String>,
}

impl RedisClient {
    pub(crate) fn read(mut table: Table, types: &RequestTypes) -> Result<RedisClient, ProgramError> {
        let address = address(&mut table)?;
        let login = Login::read(&mut table)?;
        let fail = match table.take("fail") {
            Some(field) => field.list()?.iter().map(Field::text).collect::<Result<_, _>>()?,
            None => Vec::new(),
        };
        let read = |field: Field| {
            let known = types.get(&field, &REDIS)?;
            Ok((field.name.clone(), RedisRequest::read(&field, known)?))
        };
        let requests = table.rest().map(read).collect::<Result<_, _>>()?;
        Ok(RedisClient { address, login, fail, requests })
    }
}

impl RedisRequest {
    /// Reads `"GET {key}"`, or a table with such a `command` and what to `expect`.
    fn read(field: &Field, known: &RequestType) -> Result<RedisRequest, ProgramError> {
        let placeholders = known.placeholders();
        let several = field.error("its reply has several fields; use [client.command]");
        let (command, expect) = if field.is_table() {
            let mut table = field.table("the request")?.with(&REDIS_REQUEST);
            let command = table.need("command")?.command(&placeholders)?;
            let expect = table.take("expect").map(|value| value.expected_json()).transpose()?;
            table.end()?;
            (command, expect)
        } else {
            (field.command(&placeholders)?, None)
        };
        let place = field.place();
        let mut fields = known.reply_fields.iter();
        match (fields.next(), fields.next()) {
            (_, Some(_)) => Err(several),
            (field, None) => {
                let field = field.cloned().or_else(|| known.is_open.then(|| "value".to_owned()));
                Ok(RedisRequest { command, expect, known: known.clone(), place, field })
            }
        }
    }
}

impl Adapter for RedisClient {
    fn address(&self) -> &Template {
        &self.address
    }

    fn expresses(&self, example: &RequestExample<'_>) -> Result<(), AdapterError> {
        let (kind, needed) = RequestType::of(example);
        let request = defined(&self.requests, &kind)?;
        needed.fits(&kind, &request.command, &request.field).map_err(AdapterError::Request)
    }

    fn has_selectors(&self, kind: &str) -> bool {
        self.requests.get(kind).is_some_and(|request| request.field.is_some())
    }

    fn endpoint(
        self: Arc<Self>,
        expand: Expand<'_>,
        shared: &SharedState,
    ) -> Result<Box<dyn Endpoint>, AdapterError> {
        let address = Address::parse(&expand(&self.address))?;
        Ok(Box::new(Server::new(address, Redis { client: self, shared: shared.clone() })))
    }
}

#[cfg(test)]
mod tests {
    use rashomon_user_text::fields::Source;
    use serde_json::json;

    use super::*;
    use crate::requests::register;

    #[test]
    fn commands_of_redis_may_say_what_they_expect() {
        let text = r#"address = "{ip}:6379"
            read = "GET {key}"
            cas = { command = "EVAL 'a b' 1 {key} {from} {to}", expect = 1 }"#;
        let redis = RedisClient::read(Source { origin: "", text }.parse().unwrap(), &register()).unwrap();
        assert_eq!(redis.requests["cas"].expect, Some(json!(1)));
        assert_eq!(redis.requests["cas"].command.len(), 6);
        assert_eq!(redis.requests["read"].field.as_deref(), Some("value"));
    }
}
