//! An eventually consistent system: numbers that spread by gossip, read as a set or as their sum. It is
//! correct, so no run may call it invalid.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::rpc::Body;
use rashomon_core::{
    BootError, Context, Node, NodeId, Protocol, Setup, System, SystemInfo, Ticket, Validity, Value,
};
use rashomon_plan::{Request, parse};
use rashomon_run::in_memory;
use rashomon_verdict::check::Limits;
use serde_json::json;

/// What was added, by the node that accepted it and its number there. So an amount that arrives twice counts
/// once.
type Added = Vec<((NodeId, u64), Value)>;

pub(crate) struct Gossip<const SETTLES: bool>;

impl<const SETTLES: bool> Protocol for Gossip<SETTLES> {
    type Message = Added;
    type Timer = ();
    type Record = Value;
    type Request = Body;
    type Reply = Value;
    type Probe = ();
}

pub(crate) struct GossipNode {
    nodes: Vec<NodeId>,
    me: NodeId,
    added: BTreeMap<(NodeId, u64), Value>,
    own: u64,
}

const SPREAD_EVERY: Duration = Duration::from_millis(300);

impl GossipNode {
    fn add(&mut self, value: Value) {
        self.own += 1;
        self.added.insert((self.me, self.own), value);
    }
}

impl<const SETTLES: bool> Node<Gossip<SETTLES>> for GossipNode {
    fn on_start(&mut self, cx: &mut Context<'_, Gossip<SETTLES>>) {
        cx.set_timer((), SPREAD_EVERY);
    }

    fn on_timer(&mut self, (): (), cx: &mut Context<'_, Gossip<SETTLES>>) {
        let added: Added = self.added.iter().map(|(id, value)| (*id, value.clone())).collect();
        for part in added.chunks(100) {
            cx.broadcast(&self.nodes, &part.to_vec());
        }
        cx.set_timer((), SPREAD_EVERY);
    }

    fn on_message(&mut self, _: NodeId, added: Added, _: &mut Context<'_, Gossip<SETTLES>>) {
        self.added.extend(added);
    }

    fn on_request(&mut self, ticket: Ticket, request: Body, cx: &mut Context<'_, Gossip<SETTLES>>) {
        let kind = request["type"].as_str().unwrap_or_default();
        if kind != "read" {
            let added = match request.get("delta") {
                Some(delta) => json!({"delta": delta}),
                None => request.get("element").or(request.get("message")).expect("a number to add").clone(),
            };
            self.add(added.clone());
            cx.persist(added);
            return cx.reply(ticket, json!({"type": format!("{kind}_ok")}));
        }
        let all: Vec<&Value> = self.added.values().collect();
        let deltas: Vec<i64> = all.iter().filter_map(|value| value["delta"].as_i64()).collect();
        let value = if deltas.is_empty() { Value::Null } else { deltas.iter().sum::<i64>().into() };
        cx.reply(ticket, json!({"type": "read_ok", "value": value, "messages": all}));
    }
}

impl<const SETTLES: bool> System for Gossip<SETTLES> {
    type Protocol = Gossip<SETTLES>;

    fn info() -> SystemInfo {
        SystemInfo {
            name: if SETTLES { "gossip" } else { "hasty-gossip" },
            workloads: &["g-set", "broadcast", "g-counter", "pn-counter"],
            settle: if SETTLES { Duration::from_secs(1) } else { Duration::ZERO },
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Value>) -> Result<Box<dyn Node<Self>>, BootError> {
        let nodes = setup.nodes.clone();
        let me = setup.me;
        let mut node = GossipNode { nodes, me, added: BTreeMap::new(), own: 0 };
        for record in records {
            node.add(record);
        }
        Ok(Box::new(node))
    }
}

/// The verdicts on some seeds.
fn verdicts(system: &str, workload: &str, faults: &str) -> Vec<Validity> {
    let verdict = |seed| {
        let plan = format!(
            r#"{{"version":1,"system":"{system}","workload":"{workload}","time-limit":"2s","rate":100,"seed":{seed},
                "nemesis":{{"kinds":[{faults}]}}}}"#
        );
        let file = parse("test", &plan).unwrap();
        let plan = Request::new(file).resolve_or(0).unwrap();
        in_memory(&plan, Limits::default(), &AtomicBool::new(false)).unwrap().valid
    };
    (0..10).map(verdict).collect()
}

#[test]
fn final_reads_wait_until_the_system_has_settled() {
    crate::register_systems();
    for workload in Gossip::<true>::info().workloads {
        let settled = verdicts("gossip", workload, r#""partition""#);
        assert_eq!(settled, [Validity::Valid; 10], "{workload}");
        let hasty = verdicts("hasty-gossip", workload, "");
        assert!(hasty.contains(&Validity::Invalid), "{workload} without a settle time: {hasty:?}");
    }
}
