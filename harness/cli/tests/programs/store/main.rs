//! A key-value store for testing the harness. It is correct unless its behaviour names a flaw.
//!
//! - `test-store BEHAVIOUR NODE IP DIR PRIMARY` is a node that serves `GET /KEY` and `PUT /KEY/VALUE`.
//! - `test-store BEHAVIOUR lines` is a client program, or a node for Maelstrom.
//! - `test-store BEHAVIOUR records IP DIR` is an API with jobs and a login.
//! - `test-store model` is the model of a custom workload.
//! - `test-store get HOST:PORT PATH` prints the reply of a node, and fails unless its status is 200.
//!
//! The node with the address `PRIMARY` executes all requests under one lock, so the store is linearizable.
//! Other nodes forward requests to it, and keep a copy of the writes that they forward. There is no failover.
//! A node exits if its log is damaged or cannot be written.
//!
//! A behaviour with the prefix `then-` begins at the first restart.

mod http;
mod lines;
mod log;
mod node;
mod records;

use std::io;

fn main() -> io::Result<()> {
    let words: Vec<&str> = std::env::args().skip(1).map(|word| &*word.leak()).collect();
    match words[..] {
        ["model"] => lines::model(),
        ["get", address, path] => http::get(address, path),
        [behaviour, "lines"] => lines::serve(behaviour),
        [behaviour, "records", ip, dir] => records::serve(behaviour, ip, dir.as_ref()),
        [behaviour, name, ip, dir, primary] => node::run(behaviour, name, ip, dir.as_ref(), primary),
        _ => Err(io::Error::other("unknown arguments")),
    }
}
