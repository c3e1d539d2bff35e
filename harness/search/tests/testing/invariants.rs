//! A system that has only invariants: no clients, and no disk.

use std::time::Duration;

use rashomon_core::{
    BootError, BugInfo, Context, Invariant, Node, NodeId, Protocol, Setup, SmallSet, System, SystemInfo,
    Validity,
};
use rashomon_search::testing::{Simulation, simulate};
use serde::{Deserialize, Serialize};

use crate::{assert_contains, assert_reported};

const SILENT: BugInfo = BugInfo { name: "silent", ..BugInfo::DEFAULT };
const COUNTS_ITSELF: BugInfo = BugInfo { name: "counts-itself", ..SILENT };
/// A node stops sending after a second, so a node that restarts later misses it.
const STOPS: BugInfo = BugInfo { name: "stops", ..SILENT };

/// One of three nodes that discover each other by heartbeats.
struct Discovery {
    peers: SmallSet<NodeId>,
    heartbeats: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Probe {
    Knows { peers: usize },
}

impl Protocol for Discovery {
    type Message = ();
    type Timer = ();
    type Record = ();
    type Request = ();
    type Reply = ();
    type Probe = Probe;
}

impl Node<Discovery> for Discovery {
    fn on_start(&mut self, cx: &mut Context<'_, Discovery>) {
        if cx.has(COUNTS_ITSELF) {
            self.peers.insert(cx.me());
        }
        self.on_timer((), cx);
    }

    fn on_timer(&mut self, (): (), cx: &mut Context<'_, Discovery>) {
        cx.broadcast(&NodeId::first(3), &());
        self.heartbeats += 1;
        if !cx.has(STOPS) || self.heartbeats < 10 {
            cx.set_timer((), Duration::from_millis(100));
        }
    }

    fn on_message(&mut self, from: NodeId, (): (), cx: &mut Context<'_, Discovery>) {
        if self.peers.insert(from) && !cx.has(SILENT) {
            cx.probe(Probe::Knows { peers: self.peers.len() });
        }
    }

    fn status(&self) -> Option<Probe> {
        Some(Probe::Knows { peers: self.peers.len() })
    }
}

impl System for Discovery {
    type Protocol = Discovery;

    fn info() -> SystemInfo {
        let bugs = &[SILENT, COUNTS_ITSELF, STOPS];
        SystemInfo { name: "discovery", durable: false, bugs, ..SystemInfo::DEFAULT }
    }

    fn boot(_: &Setup, _: Vec<()>) -> Result<Box<dyn Node<Discovery>>, BootError> {
        Ok(Box::new(Discovery { peers: SmallSet::new(), heartbeats: 0 }))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        vec![
            Invariant::new("only-peers", "a node knows only its peers", |_, _, Probe::Knows { peers }| {
                assert!(*peers <= 2, "{peers} peers");
                Ok(())
            }),
            Invariant::new("prompt", "a node is never late", |_, _, _| Ok(())).if_nodes_are_timely(),
            Invariant::once_recovered("all-peers", "a node knows all its peers", |nodes| {
                for Probe::Knows { peers } in nodes.values() {
                    assert_eq!(*peers, 2);
                }
                Ok(())
            }),
        ]
    }
}

fn test() -> Simulation {
    simulate::<Discovery>().nodes(3).seeds(0..20).jobs(1)
}

#[test]
fn invariants_need_no_workload() {
    test().assert_valid();
    test().seeds(0..3).scenario("all").assert_valid();
}

#[test]
fn an_invariant_that_saw_nothing_is_no_pass() {
    let outcome = test().seeds(0..2).bug("silent").run().unwrap();
    assert_reported(&outcome, Validity::Unknown);
    assert_contains(&outcome.to_string(), &["no node emitted a probe"]);
}

#[test]
fn a_sweep_names_an_invariant_that_every_seed_has_skipped() {
    let text = |faults| test().seeds(0..2).faults(faults).run().unwrap().to_string();
    assert_contains(&text("pause"), &["the invariant prompt was never checked"]);
    assert!(!text("partition").contains("never checked"));
}

#[test]
fn a_scenario_with_clients_is_refused() {
    assert_contains(&test().scenario("liveness").run().unwrap_err().to_string(), &["`liveness`"]);
}

#[test]
fn a_failed_assertion_is_a_violation_with_its_place() {
    let outcome = test().bug("counts-itself").run().unwrap();
    assert_reported(&outcome, Validity::Invalid);
    assert_contains(&outcome.to_string(), &["`only-peers` failed", file!(), "3 peers"]);
}

#[test]
fn nodes_are_killed_by_default() {
    let outcome = test().bug("stops").run().unwrap();
    let shrunk = assert_reported(&outcome, Validity::Invalid).shrunk().unwrap().unwrap();
    assert_eq!((shrunk.after.faults, shrunk.unfinished), (1, false));
    let text = outcome.to_string();
    assert_contains(&text, &["all-peers"]);
    assert!(text.contains("kill from") || text.contains("restart from"), "{text}");
}

#[test]
fn shrinking_gets_equally_far_with_any_number_of_jobs() {
    let [alone, together] = [1, 4].map(|jobs| {
        let test = test().seeds(0..1).bug("counts-itself").faults("kill,pause");
        let outcome = test.shrink_attempts(5).jobs(jobs).run().unwrap();
        let shrunk = assert_reported(&outcome, Validity::Invalid).shrunk().unwrap().unwrap();
        assert_eq!((shrunk.attempts, shrunk.unfinished), (5, true));
        shrunk.after
    });
    assert_eq!(alone, together);
}
