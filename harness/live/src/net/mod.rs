//! The network of a run: its addresses and names, and the fabrics that carry its messages.

pub(crate) mod address;
pub(crate) mod names;

pub(crate) mod fabric;
mod relay;
pub(crate) mod tun;
pub(crate) mod connections;

pub(crate) mod frame;
mod packet;
mod pcap;
pub(crate) mod poller;
pub(crate) mod presence;
