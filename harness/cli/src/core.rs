//! The interface that a system implements: a [`Protocol`], its [`Node`], and a [`System`] that starts nodes.
//!
//! In this example, the nodes find the highest id among them. They serve no clients, so an [`Invariant`] is
//! the only check. `docs/guide/tutorial.md` builds a system with clients and a disk.
//!
//! ```
//! use std::time::Duration;
//!
//! use rashomon::core::{BootError, Context, Invariant, Node, NodeId, Protocol, Setup, System, SystemInfo};
//! use serde::{Deserialize, Serialize};
//!
//! struct Gossip {
//!     nodes: Vec<NodeId>,
//!     highest: NodeId,
//! }
//!
//! #[derive(Clone, Debug, Serialize, Deserialize)]
//! enum Status {
//!     Knows { highest: NodeId },
//! }
//!
//! impl Protocol for Gossip {
//!     type Message = NodeId;
//!     type Timer = ();
//!     type Record = ();
//!     type Request = ();
//!     type Reply = ();
//!     type Probe = Status;
//! }
//!
//! impl Node<Gossip> for Gossip {
//!     fn on_start(&mut self, cx: &mut Context<Gossip>) {
//!         self.on_timer((), cx);
//!     }
//!
//!     fn on_timer(&mut self, (): (), cx: &mut Context<Gossip>) {
//!         cx.broadcast(&self.nodes, &self.highest);
//!         cx.set_timer((), Duration::from_millis(100));
//!     }
//!
//!     fn on_message(&mut self, _: NodeId, id: NodeId, _: &mut Context<Gossip>) {
//!         self.highest = self.highest.max(id);
//!     }
//!
//!     fn status(&self) -> Option<Status> {
//!         Some(Status::Knows { highest: self.highest })
//!     }
//! }
//!
//! impl System for Gossip {
//!     type Protocol = Gossip;
//!
//!     fn info() -> SystemInfo {
//!         SystemInfo { name: "gossip", durable: false, ..SystemInfo::DEFAULT }
//!     }
//!
//!     fn boot(setup: &Setup, _: Vec<()>) -> Result<Box<dyn Node<Gossip>>, BootError> {
//!         Ok(Box::new(Gossip { nodes: setup.nodes.clone(), highest: setup.me }))
//!     }
//!
//!     fn invariants() -> Vec<Invariant<Status>> {
//!         vec![Invariant::once_recovered("agreement", "all nodes know the highest id", |nodes| {
//!             for Status::Knows { highest } in nodes.values() {
//!                 assert_eq!(Some(highest), nodes.keys().max());
//!             }
//!             Ok(())
//!         })]
//!     }
//! }
//!
//! rashomon::simulate::<Gossip>().nodes(3).seeds(0..5).assert_valid();
//! ```

pub use rashomon_core::{
    AnyProbe, BootError, BugInfo, Context, FoundIn, Invariant, Links, MembershipChange, Node, NodeId,
    OptionInfo, ParseError, Probe, Protocol, Recovery, Rng, RoleInfo, Roles, Seed, Serves, Setup, System,
    SystemInfo, Ticket, Time, Tolerance, Unit, Validity, Wipes,
};
#[doc(no_inline)]
pub use rashomon_core::{Map, Value, rand};

/// Requests, and the errors with which a node refuses them.
pub mod rpc {
    pub use rashomon_core::rpc::{Body, ErrorCode, RpcError};
}
