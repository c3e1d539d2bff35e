//! How a node follows its pods, with made-up reports of a watch.

use rashomon_core::Counter;
use rashomon_remote::pods::Pod;
use serde_json::json;
use tokio::sync::mpsc::channel;

use super::node::Container;
use super::node::Removal;
use super::*;
use crate::testing::{N1, create, program};

/// A pod whose container runs. The number is also its uid, its container's id and the end of its address.
fn pod(number: u8, is_ready: bool, is_deleted: bool) -> Pod {
    let id = number.to_string();
    let status = json!({
        "podIPs": [{"ip": format!("10.0.0.{id}")}],
        "conditions": [{"type": "Ready", "status": if is_ready { "True" } else { "False" }}],
        "containerStatuses": [{"name": "db", "containerID": id, "state": {"running": {}}}],
    });
    let metadata = json!({"name": id, "uid": id, "deletionTimestamp": is_deleted.then_some("now")});
    Pod::new(json!({"metadata": metadata, "status": status}), Some("db"))
}

/// One node, which runs in the pod 1 and is not ready yet.
struct TestPods {
    pods: Pods,
    nodes: Nodes,
    impacts: Impacts,
}

impl TestPods {
    fn new() -> TestPods {
        let (nodes, _, config, _) = create(Some(program("db.pods = 'app=db'")));
        let pods = Pods::new(&config, nodes.iter(), &channel(1).0);
        let mut test = TestPods { pods, nodes, impacts: Impacts::default() };
        assert_eq!(test.apply(&[pod(1, false, false)]), ["Moved", "Runs"]);
        // `start` would also run `kubectl logs`.
        attach(&config, &mut test.nodes[N1], Duration::ZERO);
        let container = Container { id: "1".to_owned(), log: None, log_ended: None };
        test.pods.own(N1).containers.insert("db".to_owned(), container);
        test.pods.situation.has_started = true;
        test
    }

    /// Returns the names of the changes.
    fn apply(&mut self, pods: &[Pod]) -> Vec<String> {
        self.pods.apply(&mut self.nodes, &mut self.impacts, &[N1], pods);
        let name = |change| format!("{change:?}").split('(').next().unwrap().to_owned();
        self.pods.changes.drain(..).map(name).collect()
    }
}

#[test]
fn a_node_moves_to_a_new_pod_only_when_its_old_container_has_ended() {
    let mut test = TestPods::new();
    assert_eq!(test.apply(&[pod(1, true, false)]), ["Ready"]);
    assert_eq!(test.apply(&[pod(1, true, true), pod(2, true, false)]), [""; 0]);
    assert_eq!(test.apply(&[pod(2, true, false)]), ["Ended", "ContainerEnded", "Moved", "Runs", "Ready"]);
    assert_eq!(test.nodes[N1].sources, Some(vec![[10, 0, 0, 2].into()]));
}

#[test]
fn a_pod_that_vanishes_without_a_fault_is_noted_and_its_address_is_no_longer_used() {
    let mut test = TestPods::new();
    assert_eq!(test.apply(&[]), ["Ended", "ContainerEnded", "Moved"]);
    assert_eq!(test.nodes[N1].context().unwrap().value("ip"), "127.0.0.1");
    assert_eq!(test.pods.notes(), ["n1 lost its pod 1, which no fault had asked for"]);
}

#[test]
fn an_eviction_counts_once_when_the_deletion_shows_and_lasts_while_the_pod_is_gone() {
    let (mut test, fault) = (TestPods::new(), FaultId(1));
    test.impacts.begin(fault);
    test.pods.own(N1).removal = Some(Removal { fault, is_rollout: false, request: None });
    test.apply(&[pod(1, true, true)]);
    test.apply(&[]);
    assert!(test.pods.is_in_progress(&test.nodes, fault));
    assert_eq!(test.impacts.end(fault).counts.get(Counter::Stops), 1);
    assert_eq!(test.pods.notes(), [""; 0]);
}
