//! Clients that are programs: their end, and what they leave behind.

use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use rashomon_core::client::Outcome;
use rashomon_core::{Call, Disruption, Event, NodeId, Time, World};
use rashomon_live::{Config, LiveWorld};
use serde_json::json;

use crate::support::{self, TestCluster, is_alive};

tests![
    clients_end_with_the_run_and_leave_nothing: check_loopback,
    a_client_that_crashes_leaves_nothing: check_loopback,
    a_killed_harness_leaves_nothing_of_a_client: check_loopback,
    a_client_sees_the_disk_of_its_node_after_each_power_failure: check_own_disks,
];

/// A client with a child, which would keep its output open.
const CLIENT: &str = r#"sleep 1000 &
echo $$ > client; echo $! > child
while read -r line; do
    id=${line#*\"msg_id\":}; id=${id%%[,\}]*}
    echo "{\"type\":\"read_ok\",\"in_reply_to\":$id}"
done
"#;

/// A configuration whose clients run this shell script.
fn config(script: &str, dir: &Path) -> Config {
    let client = "[client.command]\ncommand = \"sh script.sh\"";
    let config = support::program("sh -c 'echo serving; exec sleep 1000'", client, script, dir);
    let policy = rashomon_core::client::Policy { deadline: TIMEOUT, attempt: TIMEOUT, ..config.policy };
    Config { policy, ..config }
}

const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(20);

fn cluster(script: &str) -> TestCluster {
    TestCluster::with(1, |own| *own = config(script, &own.dir.clone()))
}

/// The client and its child.
fn pids(dir: &Path) -> [i32; 2] {
    ["client", "child"].map(|name| std::fs::read_to_string(dir.join(name)).unwrap().trim().parse().unwrap())
}

fn clients_end_with_the_run_and_leave_nothing() {
    let mut cluster = cluster(CLIENT);
    cluster.ok(1, &json!({"type": "read"}));
    let pids = pids(cluster.dir.path());
    assert!(pids.iter().all(|pid| is_alive(*pid)));
    cluster.world.shutdown().unwrap();
    assert!(!pids.iter().any(|pid| is_alive(*pid)));
}

fn a_client_that_crashes_leaves_nothing() {
    let mut cluster = cluster(&CLIENT.replace("echo \"{", "echo wrong key >&2; exit 7; echo \"{"));
    let outcome = cluster.call(1, &json!({"type": "read"}));
    let expected = "the client exited with status 7: wrong key";
    assert!(matches!(&outcome, Outcome::Info(reason) if reason.text.contains(expected)), "{outcome:?}");
    assert!(!pids(cluster.dir.path()).iter().any(|pid| is_alive(*pid)));
}

/// Runs another harness with the client above, and continues until it is killed.
pub(crate) fn run_harness(dir: &Path) -> ExitCode {
    let mut world = LiveWorld::start(config(CLIENT, dir)).unwrap();
    let body = json!({"type": "read"}).as_object().unwrap().clone();
    world.call(Call::new(1, vec![NodeId(1)], body));
    loop {
        if let Some(Event::Completion { .. }) = world.poll(Time::MAX) {
            println!("started");
            std::io::stdout().flush().unwrap();
        }
    }
}

fn a_killed_harness_leaves_nothing_of_a_client() {
    support::kill_harness("client-harness", |dir, _| pids(dir).into());
}

fn a_client_sees_the_disk_of_its_node_after_each_power_failure() {
    let node = "sh -c 'touch {dir}/started; echo serving; exec sleep 1000'";
    let client = "[client.command]\ncommand = 'sh script.sh {dir}'";
    let script = CLIENT.replace("line; do", "line; do rm \"$1/started\" || exit");
    let mut cluster = TestCluster::with(1, |own| {
        let policy = config("", &own.dir).policy;
        *own = Config {
            disk: Some(rashomon_live::best_disk()),
            policy,
            ..support::program(node, client, &script, &own.dir)
        };
    });
    for _ in 0..3 {
        let outcome = cluster.call(1, &json!({"type": "read"}));
        assert!(matches!(outcome, Outcome::Ok(..)), "{outcome:?}");
        let fault = cluster.inject(&Disruption::PowerOff { nodes: support::nodes(&[1]) });
        cluster.heal(fault);
        cluster.world.verify_healed().unwrap();
    }
}
