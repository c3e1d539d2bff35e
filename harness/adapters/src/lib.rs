//! Client adapters for the wire protocols of tested systems.
//!
//! Each protocol is one module. It reads its `[client.*]` table of a system file, encodes requests, decodes
//! replies, and decides what each reply means for the outcome. To add a protocol, implement [`Adapter`],
//! list it in `adapter.rs`, and define its keys in `client_keys.rs`.
//!
//! An attempt fails only if it certainly had no effect.

mod adapter;
mod client_keys;
mod error;
mod limits;
mod shared_state;
mod reply;
mod requests;
mod address;
mod server;
mod stream;
mod timeout;
mod tls;
pub mod transcript;
mod value_size;

mod etcd;
mod http;
pub mod json_lines;
pub mod maelstrom;
mod nats;
mod postgres;
mod redis;
mod zookeeper;

pub use adapter::{Adapter, ClientProtocol, Expand, HTTP_HOST, HTTP_PORT};
pub use client_keys::CLIENT;
pub use error::{AdapterError, StreamError};
pub use http::http_status;
pub use limits::ReplyLimit;
pub use requests::ANY_FIELD;
pub use server::{Endpoint, NewSocket, PendingAttempt};
pub use shared_state::SharedState;
pub use timeout::{TimeLeft, within};
pub use tls::Tls;
pub use value_size::{DamagedValue, ValueSize};
