//! One node that serves the workload `echo`, and may behave differently in each run.

use std::marker::PhantomData;
use std::time::Duration;

use rashomon_core::rpc::Body;
use rashomon_core::{BootError, Context, Node, NodeId, Protocol, Setup, System, SystemInfo, Ticket, Value};
use rashomon_search::testing::{Simulation, simulate};
use serde_json::json;

/// How the node replies during one run.
pub(crate) enum Replies {
    Correctly,
    AfterSync,
    Wrongly,
    AndPanicsInDrop,
}

impl Drop for Replies {
    fn drop(&mut self) {
        assert!(!matches!(self, Replies::AndPanicsInDrop), "it was dropped");
    }
}

pub(crate) trait Behaviour: Send + Sync + 'static {
    const NAME: &str = "mirror";
    const WORKLOADS: &[&str] = &["echo"];

    /// Called once per run.
    fn replies() -> Replies {
        Replies::Correctly
    }
}

/// A short test of one seed, without faults.
pub(crate) fn test<B: Behaviour>() -> Simulation {
    let test = simulate::<Mirror<B>>().seeds(0..1).jobs(1).faults("none").scenario("none");
    test.rate(20).time_limit(Duration::from_secs(2))
}

struct Mirror<B>(PhantomData<B>);

impl Protocol for Replies {
    type Message = ();
    type Timer = ();
    type Record = ();
    type Request = Body;
    type Reply = Value;
    type Probe = ();
}

impl Node<Replies> for Replies {
    fn on_start(&mut self, _: &mut Context<'_, Replies>) {}

    fn on_timer(&mut self, (): (), _: &mut Context<'_, Replies>) {}

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Context<'_, Replies>) {}

    fn on_request(&mut self, ticket: Ticket, mut request: Body, cx: &mut Context<'_, Replies>) {
        match self {
            Replies::Correctly | Replies::AndPanicsInDrop => {}
            Replies::AfterSync => cx.persist(()),
            Replies::Wrongly => request["echo"] = "wrong".into(),
        }
        cx.reply(ticket, json!({"type": "echo_ok", "echo": request["echo"]}));
    }
}

impl<B: Behaviour> System for Mirror<B> {
    type Protocol = Replies;

    fn info() -> SystemInfo {
        SystemInfo { name: B::NAME, nodes: 1, workloads: B::WORKLOADS, ..SystemInfo::DEFAULT }
    }

    fn boot(_: &Setup, _: Vec<()>) -> Result<Box<dyn Node<Replies>>, BootError> {
        Ok(Box::new(B::replies()))
    }
}
