//! The table `[client.etcd]`.

use std::sync::Arc;

use rashomon_core::rpc::RequestExample;
use rashomon_user_text::Template;
use rashomon_user_text::fields::{ProgramError, Table};

use super::Etcd;
use crate::adapter::{Adapter, Expand, Login, address};
use crate::address::Address;
use crate::error::AdapterError;
use crate::requests::RequestType;
use crate::server::{Endpoint, Server};
use crate::{SharedState, Tls};

/// Configuration of etcd clients. The mapping of requests is fixed.
#[derive(Clone, Debug)]
pub(crate) struct EtcdClient {
    pub(crate) address: Template,
    pub(crate) login: Option<Login>,
    tls: Option<Tls>,
    pub(crate) options: EtcdOptions,
}

/// The etcd features that clients rely on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EtcdOptions {
    /// Whether a member answers register reads locally, so that they may be stale.
    pub(crate) serializable: bool,
    pub(crate) watch: EtcdWatch,
}

/// Which features of etcd's watches the clients use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EtcdWatch {
    /// Use only features that are correct in all releases.
    Plain,
    /// Request progress notifications.
    Progress,
    /// Allow a watch to begin at the revision of a compaction.
    Compaction,
}

pub(crate) const READS: [(&str, bool); 2] = [("linearizable", false), ("serializable", true)];
pub(crate) const WATCHES: [(&str, EtcdWatch); 3] =
    [("plain", EtcdWatch::Plain), ("progress", EtcdWatch::Progress), ("compaction", EtcdWatch::Compaction)];

impl EtcdClient {
    pub(crate) fn read(mut table: Table) -> Result<EtcdClient, ProgramError> {
        let address = address(&mut table)?;
        let options = EtcdOptions {
            serializable: table.need("read")?.choice("kind of read", READS)?,
            watch: table.need("watch")?.choice("kind of watch", WATCHES)?,
        };
        let (login, tls) = (Login::read(&mut table)?, table.read("tls", Tls::read)?);
        table.end()?;
        Ok(EtcdClient { address, login, tls, options })
    }
}

impl Adapter for EtcdClient {
    fn address(&self) -> &Template {
        &self.address
    }

    fn expresses(&self, example: &RequestExample<'_>) -> Result<(), AdapterError> {
        let (kind, needed) = RequestType::of(example);
        needed.is_among(&kind, &super::REQUESTS).map_err(AdapterError::Request)
    }

    fn tls(&self) -> Option<&Tls> {
        self.tls.as_ref()
    }

    fn endpoint(
        self: Arc<Self>,
        expand: Expand<'_>,
        shared: &SharedState,
    ) -> Result<Box<dyn Endpoint>, AdapterError> {
        let host = expand(&self.address);
        let (address, tls) =
            (Address::parse(&host)?, self.tls.as_ref().map(|tls| tls.of_node(&host, expand)));
        let etcd =
            Etcd { host, tls, login: self.login.clone(), options: self.options, shared: shared.clone() };
        Ok(Box::new(Server::new(address, etcd)))
    }
}
