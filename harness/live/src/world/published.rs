//! Forwards the published ports at 127.0.0.1 of the clients' machine to their nodes.
//!
//! Like Docker's proxy, the forwarder first accepts a connection, and resets it if the node then refuses the
//! connection.

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::atomic::Ordering;
use std::time::Duration;

use rashomon_core::FabricKind;
use rashomon_process::job::Job;
use rashomon_process::logging::OrLog;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

use super::LiveWorld;

const POLL: Duration = Duration::from_millis(50);

impl LiveWorld {
    /// Starts to forward the ports that the nodes publish. If several nodes publish the same port, the first
    /// node gets it.
    pub(super) fn publish_ports(&mut self) -> io::Result<()> {
        let mut ports = std::collections::BTreeMap::new();
        for context in self.contexts() {
            for (outside, port) in context.published_ports() {
                ports.entry(outside).or_insert(SocketAddrV4::new(self.ips[&context.node], port));
            }
        }
        if ports.is_empty() || self.config.fabric != FabricKind::Tun {
            return Ok(());
        }
        let runtime = self.clients_machine.run(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            for (port, node) in ports {
                let listener = runtime.block_on(TcpListener::bind((Ipv4Addr::LOCALHOST, port)));
                runtime.spawn(accept(listener.map_err(rashomon_linux::doing(port))?, node));
            }
            Ok(runtime)
        })?;
        self.port_forwarder = Some(Job::start(&self.clients_machine, move |cancelled| {
            while !cancelled.load(Ordering::Relaxed) {
                runtime.block_on(async { sleep(POLL).await });
            }
            Ok(String::new())
        }));
        Ok(())
    }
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
