//! Forwards the published ports at 127.0.0.1 of the clients' machine to their nodes.
//!
//! Like Docker's proxy, the forwarder first accepts a connection, and resets it if the node then refuses the
//! connection.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::atomic::Ordering;
use std::time::Duration;

use rashomon_core::SmallMap;
use rashomon_process::job::Job;
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Machine;
use rashomon_system_file::NodeContext;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

const POLL: Duration = Duration::from_millis(50);

/// Starts to forward the ports that the nodes publish, if there are any. If several nodes publish the same
/// port, the first node gets it.
pub(crate) fn forward_ports<'a>(
    nodes: impl Iterator<Item = NodeContext<'a>>,
    clients: &Machine,
) -> io::Result<Option<Job>> {
    let mut ports = SmallMap::new();
    for context in nodes {
        for (outside, port) in context.published_ports() {
            ports.entry(outside).or_insert(SocketAddrV4::new(context.addresses[&context.node], port));
        }
    }
    if ports.is_empty() {
        return Ok(None);
    }
    let runtime = clients.run(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        for (port, node) in ports {
            let listener = runtime.block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, port)));
            runtime.spawn(accept(listener.map_err(rashomon_linux::doing(port))?, node));
        }
        Ok(runtime)
    })?;
    Ok(Some(Job::start(clients, move |cancelled| {
        while !cancelled.load(Ordering::Relaxed) {
            runtime.block_on(async { sleep(POLL).await });
        }
        Ok(String::new())
    })))
}

async fn accept(listener: TcpListener, node: SocketAddrV4) {
    loop {
        match listener.accept().await {
            Ok((client, _)) => drop(tokio::spawn(forward(client, node))),
            Err(error) => {
                tracing::warn!("accepting a connection for {node}: {error}");
                sleep(POLL).await;
            }
        }
    }
}

async fn forward(mut client: TcpStream, node: SocketAddrV4) {
    let copy = async {
        let mut server = TcpStream::connect(node).await?;
        server.set_nodelay(true).and(client.set_nodelay(true))?;
        copy_bidirectional(&mut client, &mut server).await
    };
    if copy.await.is_err() {
        // Reset the connection, because a normal close would make a truncated reply look complete.
        client.set_zero_linger().or_log("resetting a connection");
    }
}
