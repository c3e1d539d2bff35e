//! The network of programs for Maelstrom, which send and receive JSON lines on their standard streams.
//!
//! The harness has the other ends of those pipes. The thread of the fabric reads each message from its
//! sender, asks the switch about it, and writes it to its receiver. So every fault of links works without
//! privileges, also for the messages of clients. No fault affects `init`, `topology` and the services.
//!
//! | file | what it does |
//! |---|---|
//! | this one | lets other threads connect a process and send a request |
//! | `exchange` | carries out those orders in the thread of the fabric |
//! | `router` | finds the receiver of each line, also in virtual time |
//! | `process` | the pipes of one process, and its start |
//! | `calls` | the open requests of clients |
//! | `message`, `services` | the protocol |

mod exchange;
mod router;
mod process;
mod calls;
mod message;
mod services;

use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};

use rashomon_adapters::maelstrom::{Latency, Maelstrom, Schemas, Topology};
use rashomon_core::rpc::Body;
use rashomon_core::{NodeId, Seed, Shown};
use rashomon_process::notice::Notices;

use calls::Call;
pub use calls::PendingReply;
use exchange::Exchange;
pub use message::{kind, label};
use process::Process;
pub use router::Router;

pub use crate::ports::Received;

/// How the network behaves without a fault.
#[derive(Clone, Copy, Debug, Default)]
pub struct Settings {
    /// How long messages between nodes take.
    pub latency: Latency,
    /// Set if each node gets a message `topology` after `init`.
    pub topology: Option<Topology>,
    /// Which messages are printed.
    pub shown: Shown,
    /// Set if replies must have exactly the fields that Maelstrom allows.
    pub schemas: Option<Schemas>,
}

impl Settings {
    /// The settings of `[client.maelstrom]` in a workload.
    pub fn new(client: &Maelstrom, workload: &str, shown: Shown) -> Settings {
        Settings {
            latency: client.latency,
            topology: (workload == "broadcast").then_some(client.topology),
            shown,
            schemas: client.is_strict.then(|| Schemas::of(workload)),
        }
    }

    /// What is missing if a node has not become ready.
    pub fn why_not_ready(&self) -> &'static str {
        match self.topology {
            Some(_) => "it did not answer `topology`, or some node did not answer `init`",
            None => "it did not answer `init`",
        }
    }
}

/// What another thread asks of the [`Exchange`].
#[derive(Debug)]
enum Order {
    Connect(NodeId, Box<Process>),
    Call(Call),
}

/// A handle to the pipes of all nodes.
#[derive(Clone, Debug)]
pub struct Pipes {
    orders: Sender<Order>,
    /// A byte on this socket tells the exchange that there are orders.
    bell: Arc<UnixStream>,
}

impl Pipes {
    /// The handle, and the ports for the thread of the fabric.
    pub(crate) fn new(
        settings: Settings,
        nodes: &[NodeId],
        seed: Seed,
        notices: Notices,
    ) -> io::Result<(Pipes, Exchange)> {
        let (orders, received) = channel();
        let (bell, rung) = UnixStream::pair()?;
        bell.set_nonblocking(true)?;
        rung.set_nonblocking(true)?;
        let exchange =
            Exchange { router: Router::new(settings, nodes, seed), notices, orders: received, bell: rung };
        Ok((Pipes { orders, bell: Arc::new(bell) }, exchange))
    }

    /// Returns the standard input and output for a new process of a node. The process gets `init`, and a
    /// notice says when it is ready.
    pub fn connect(&self, node: NodeId, incarnation: u32) -> io::Result<[OwnedFd; 2]> {
        let (process, streams) = Process::new(incarnation)?;
        self.order(Order::Connect(node, Box::new(process)));
        Ok(streams)
    }

    /// Sends a request of a client process to a node. `request` has its `msg_id`.
    pub fn call(&self, process: u64, node: NodeId, request: Body) -> PendingReply {
        let (call, reply) = Call::new(process, node, request);
        self.order(Order::Call(call));
        reply
    }

    fn order(&self, order: Order) {
        // If the fabric has stopped, the order is dropped, which closes its pipes or ends its call.
        let _ = self.orders.send(order);
        // If the socket is full, the exchange has yet to hear the earlier bytes.
        let _ = (&*self.bell).write(&[0]);
    }
}
