//! Before its first write, a run knows that the server is its own, and has no old data.

use std::fs;
use std::io::Read;
use std::net::TcpListener;
use std::os::unix::net::UnixListener;

use macro_rules_attribute::apply;

use crate::live_test;
use crate::support::{Ended, command, run, store, wait};

const TEST: &str = "test store.toml --fabric loopback --nemesis none --time-limit 1s --seed 1";

fn test(overrides: &str, flags: &str) -> Ended {
    store::run(&mut command(&store::folder(overrides, ""), &format!("{TEST} {flags}"))).ended
}

#[apply(live_test!)]
fn a_server_of_the_user_gets_no_request() {
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = server.local_addr().unwrap();
    for (key, overrides) in [
        ("`ready`", "node.ready = 'tcp://localhost:PORT'"),
        ("`ready`", "node.ready = { command = 'true -p PORT' }"),
        ("[client]", "client.http.base = 'http://localhost:PORT'"),
        (
            "[client]",
            "client.redis = { address = '127.0.0.1:PORT', read = 'GET {key}', write = 'SET {key} {value}' }",
        ),
        ("[client]", "client.command.command = 'true localhost PORT'"),
    ] {
        let overrides = overrides.replace("PORT", &address.port().to_string());
        test(&format!("workloads = ['read-write']\n{overrides}"), "")
            .exits(254)
            .logs(&format!("another server already listens at {address}, which {key} names"));
        assert_eq!(server.accept().unwrap().0.read(&mut [0]).unwrap(), 0);
    }
    // The node has another address.
    test(
        &format!(
            "node.peer = '{{ip}}:{}'\nnode.command = 'test-store correct n1 {{ip}} {{dir}} {{ip}}'",
            address.port()
        ),
        "",
    )
    .exits(0);
}

#[apply(live_test!)]
fn a_client_program_that_needs_no_node_gets_no_write() {
    let client = "workloads = ['read-write']\n\
                  client.command.command = \"sh -c 'tee -a requests | test-store correct lines'\"";
    let folder = store::folder(client, "");
    run(&folder, TEST).exits(254).logs("a read succeeded before any node had started").logs(r#""code":20"#);
    assert!(!fs::read_to_string(folder.path().join("requests")).unwrap().contains("write"));
}

#[apply(live_test!)]
fn a_client_program_may_be_the_store_of_a_placeholder() {
    let node = "node = { command = 'sleep 600', ready = { command = 'true' } }";
    let client = "client.command.command = 'test-store correct lines'";
    let folder = store::folder(&format!("nodes = 1\nworkloads = ['read-write']\n{node}\n{client}"), "");
    run(&folder, TEST).exits(0);
}

#[apply(live_test!)]
fn a_unix_socket_of_the_user_is_not_taken_for_the_node() {
    let folder = store::folder("node.ready = { command = 'true --socket=db.sock' }", "");
    let _server = UnixListener::bind(folder.path().join("db.sock")).unwrap();
    run(&folder, TEST)
        .exits(254)
        .logs("another server already listens at")
        .logs("db.sock")
        .logs("docs another-server-already-listens");
}

#[apply(live_test!)]
fn the_port_of_another_run_is_taken_even_while_its_node_does_not_listen() {
    // The node has an address of its own, so this port stays closed.
    let folder = store::folder(
        "node.peer = 'localhost:1'\nnode.command = 'test-store correct n1 {ip} {dir} {ip}'",
        "",
    );
    let mut shell = command(&folder, "shell store.toml --fabric loopback").spawn().unwrap();
    while !folder.path().join("runs/latest/nodes/n1/pid").exists() {
        assert!(shell.try_wait().unwrap().is_none());
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    let second = run(&folder, &format!("{TEST} --out second"));
    wait(shell);
    second.exits(254).logs("another run of Rashomon uses 127.0.0.1:1");
}

#[apply(live_test!)]
fn the_data_of_the_last_run_is_a_usage_error() {
    let folder = store::folder("node.command = 'test-store correct n1 {ip} . {ip}'", "");
    run(&folder, &format!("{TEST} --seeds 3"))
        .exits(254)
        .logs("has data before the first write")
        .logs("docs data-before-the-first-write")
        .logs("keep its data in {dir}");
    let log = fs::read(folder.path().join("log")).unwrap();
    run(&folder, TEST).exits(254);
    assert_eq!(fs::read(folder.path().join("log")).unwrap(), log);
}

#[apply(live_test!)]
fn old_data_under_a_later_key_is_found_too() {
    let setup = "cluster.setup = 'test-store get {ip}:8000 /7/5'";
    test(setup, "--set workload.key-lifetime=10").exits(254).logs(":8000/7\n");
}

#[apply(live_test!)]
fn a_register_that_begins_at_zero_needs_missing_if() {
    let zero = "settings.behaviour = 'zero-for-missing'";
    test(zero, "").exits(254).logs("reads as 0").logs(r#"missing-if = { "/value" = 0 }"#);
    test(&format!("{zero}\nclient.http.missing-if = {{ '/value' = 0 }}"), "").exits(0);
}

#[apply(live_test!)]
fn a_malformed_reply_to_a_first_read_is_a_violation() {
    test("settings.behaviour = 'first-read-is-empty'", "").exits(1).prints("`value` is not an integer");
}
