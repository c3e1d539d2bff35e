//! The table `[client.nats]`.

use std::sync::Arc;

use rashomon_core::rpc::RequestExample;
use rashomon_user_text::Template;
use rashomon_user_text::fields::{ProgramError, Table};

use super::Nats;
use crate::SharedState;
use crate::adapter::{Adapter, Expand, Login, address};
use crate::address::Address;
use crate::error::AdapterError;
use crate::requests::RequestType;
use crate::server::{Endpoint, Server};

/// Configuration of NATS JetStream clients, for sets and logs. The mapping of requests is fixed.
#[derive(Clone, Debug)]
pub(crate) struct NatsClient {
    pub(crate) address: Template,
    pub(crate) login: Option<Login>,
    /// How many servers store each message.
    pub(crate) replicas: u16,
}

impl NatsClient {
    pub(crate) fn read(mut table: Table) -> Result<NatsClient, ProgramError> {
        let address = address(&mut table)?;
        let replicas = table.need("replicas")?.number(1..6)?;
        let login = Login::read(&mut table)?;
        table.end()?;
        Ok(NatsClient { address, login, replicas })
    }
}

impl Adapter for NatsClient {
    fn address(&self) -> &Template {
        &self.address
    }

    fn expresses(&self, example: &RequestExample<'_>) -> Result<(), AdapterError> {
        let (kind, needed) = RequestType::of(example);
        let has = |field| needed.fields.contains(field);
        match kind.as_str() {
            "add" if has("element") => Ok(()),
            "send" | "poll" | "commit_offsets" if !has("producer") && !has("generation") => Ok(()),
            "read_set" | "list_committed_offsets" => Ok(()),
            _ => Err(AdapterError::Request(format!(
                "it needs `{kind}`, and clients of NATS only serve the workloads `set` and `kafka`"
            ))),
        }
    }

    fn endpoint(
        self: Arc<Self>,
        expand: Expand<'_>,
        _: &SharedState,
    ) -> Result<Box<dyn Endpoint>, AdapterError> {
        let address = Address::parse(&expand(&self.address))?;
        Ok(Box::new(Server::new(address, Nats::new(self))))
    }
}
