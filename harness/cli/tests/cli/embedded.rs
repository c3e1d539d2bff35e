//! Nodes that read requests on standard input, `durable = "process-crash"` and `locks-end-with-node`.

use macro_rules_attribute::apply;

use crate::live_test;
use crate::support::{self, Ended, store};

const PLAN: &str = r#"{"version": 1, "system": "store.toml", "time-limit": "3s", "nemesis": {"script": [
    {"on": {"probe": "ack"}, "after": "1s", "do": {"fault": "kill", "target": "all"}, "for": "300ms"}]}}"#;

/// Tests a node that runs the shell command `first` at each start.
fn test(workload: &str, first: &str) -> Ended {
    let overrides = format!(
        r#"workloads = ["{workload}"]
        durable = "process-crash"
        node.command = "sh -c 'cd {{dir}}; {first}; echo opened; exec test-store correct lines'"
        node.ready = {{ log = "^opened" }}
        [client.stdio]"#
    );
    store::run(&mut support::command(&store::folder(&overrides, PLAN), "test --plan plan.json --seed 1"))
        .ended
}

#[apply(live_test!)]
fn a_node_serves_on_standard_input_and_a_kill_may_lose_nothing() {
    test("many-registers", "true").exits(0);
    test("many-registers", "rm -f key-*").exits(1).prints("<-- impossible");
}

#[apply(live_test!)]
fn a_workload_that_cannot_allow_losses_is_refused() {
    for workload in ["set", "custom"] {
        test(workload, "true").exits(254).logs("store.toml:4").logs("Use register, read-write");
    }
}

/// Tests a node whose locks are in memory. It is correct at first, and has this behaviour after a restart.
fn test_locks(behaviour: &str) -> Ended {
    let plan = r#"{"version": 1, "system": "store.toml", "time-limit": "3s", "rate": 200, "nemesis": {"script": [
        {"on": {"probe": "ack"}, "after": "500ms", "do": {"fault": "kill", "target": "all"}, "for": "600ms"}]}}"#;
    let overrides = format!(
        r#"workloads = ["mutex"]
        locks-end-with-node = true
        node.command = """sh -c 'cd {{dir}}; echo opened
            test -e started && exec test-store {behaviour} lines
            touch started; exec test-store correct lines'"""
        node.ready = {{ log = "^opened" }}
        [client.stdio]"#
    );
    store::run(&mut support::command(&store::folder(&overrides, plan), "test --plan plan.json --seed 1"))
        .ended
}

#[apply(live_test!)]
fn a_kill_may_end_locks_but_explains_no_later_second_holder() {
    test_locks("correct").exits(0).prints("ephemeral-mutex");
    test_locks("shared-locks").exits(1).prints("two-holders");
}
