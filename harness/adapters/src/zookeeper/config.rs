//! The table `[client.zookeeper]`.

use std::sync::Arc;

use rashomon_core::rpc::RequestExample;
use rashomon_user_text::Template;
use rashomon_user_text::fields::{ProgramError, Table};

use super::ZooKeeper;
use super::sessions::Node;
use crate::SharedState;
use crate::adapter::{Adapter, Expand, address};
use crate::address::Address;
use crate::error::AdapterError;
use crate::requests::RequestType;
use crate::server::{Endpoint, Server};

/// Configuration of ZooKeeper clients. The mapping of requests is fixed.
#[derive(Debug)]
pub(crate) struct ZooKeeperClient {
    address: Template,
    read: ZooKeeperRead,
}

/// The read mode. Only `Sync` and `Write` are expected to respect real-time order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ZooKeeperRead {
    /// From the connected server, which may lag.
    Local,
    /// After a `sync`, which lets that server catch up with the leader.
    Sync,
    /// After a write, which lets the server catch up with a majority.
    Write,
}

pub(crate) const READS: [(&str, ZooKeeperRead); 3] =
    [("local", ZooKeeperRead::Local), ("sync", ZooKeeperRead::Sync), ("write", ZooKeeperRead::Write)];

impl ZooKeeperClient {
    pub(crate) fn read(mut table: Table) -> Result<ZooKeeperClient, ProgramError> {
        let address = address(&mut table)?;
        let read = table.need("read")?.choice("kind of read", READS)?;
        table.end()?;
        Ok(ZooKeeperClient { address, read })
    }
}

impl Adapter for ZooKeeperClient {
    fn address(&self) -> &Template {
        &self.address
    }

    fn expresses(&self, example: &RequestExample<'_>) -> Result<(), AdapterError> {
        let (kind, needed) = RequestType::of(example);
        needed.is_among(&kind, &super::REQUESTS).map_err(AdapterError::Request)
    }

    fn reuses_versions(&self) -> bool {
        true
    }

    fn endpoint(
        self: Arc<Self>,
        expand: Expand<'_>,
        shared: &SharedState,
    ) -> Result<Box<dyn Endpoint>, AdapterError> {
        let address = Address::parse(&expand(&self.address))?;
        let registers = Server::new(address.clone(), ZooKeeper { read: self.read, shared: shared.clone() });
        Ok(Box::new(Node { address: address.initial, registers, sessions: Arc::clone(&shared.sessions) }))
    }
}
