//! What nodes write through `tracing` and `log`.

use rashomon_core::NodeId;
use rashomon_sim::Config;
use serde_json::json;

use crate::test_system::{MILLISECOND, TestCluster, config};

#[test]
fn each_node_has_its_own_log_in_virtual_time() {
    let mut cluster = TestCluster::new(Config { logs: true, ..config(1) });
    cluster.ok(2, json!({"type": "set-timer", "number": 7, "after": 60_000}));
    cluster.begin(3, json!({"type": "misbehave", "how": "panic"}));
    log::error!("this is not the output of a node");
    cluster.pass(61_000 * MILLISECOND);
    let fired = cluster.probes("timer")[0].0;
    let logs = cluster.world.take_node_logs();
    let lines = ["DEBUG timer{number=7}: test: fires late=false", "WARN test: has fired"];
    assert_eq!(logs[&NodeId(2)], lines.map(|line| (fired, line.to_owned())));
    assert_eq!(logs[&NodeId(3)][0].1, "ERROR test: last words");
    assert_eq!(logs.len(), 2);
}
