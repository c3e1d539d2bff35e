//! The address of a node. A name is resolved for each connection, because a pod or host may move.

use std::io;
use std::net::{SocketAddr, SocketAddrV4, ToSocketAddrs};

use crate::error::AdapterError;

/// A host and a port.
#[derive(Clone, Debug)]
pub(crate) struct Address {
    /// The address at the start. It identifies the node.
    pub(crate) initial: SocketAddrV4,
    /// The host and port, if the host is a name.
    name: Option<String>,
}

impl Address {
    /// Parses a host and a port. A name that does not resolve now is an error.
    pub(crate) fn parse(text: &str) -> Result<Address, AdapterError> {
        let all = text.to_socket_addrs().map_err(|error| {
            AdapterError::Address(format!("`{text}` is not an address such as 127.0.0.1:6379: {error}"))
        })?;
        let initial =
            first_ipv4(all).ok_or_else(|| AdapterError::Address(format!("`{text}` has no IPv4 address")))?;
        Ok(Address { initial, name: text.parse::<SocketAddr>().is_err().then(|| text.to_owned()) })
    }

    /// The current address.
    pub(crate) async fn resolve(&self) -> io::Result<SocketAddrV4> {
        let Some(name) = &self.name else { return Ok(self.initial) };
        first_ipv4(tokio::net::lookup_host(name).await?).ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

impl From<SocketAddrV4> for Address {
    fn from(initial: SocketAddrV4) -> Address {
        Address { initial, name: None }
    }
}

fn first_ipv4(mut all: impl Iterator<Item = SocketAddr>) -> Option<SocketAddrV4> {
    all.find_map(|address| if let SocketAddr::V4(address) = address { Some(address) } else { None })
}
