//! The commands and settings that operate a program: `exec`, `heal`, custom faults and TLS.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use macro_rules_attribute::apply;
use serde_json::{Value, json};

use crate::live_test;
use crate::support::store::{self, folder};
use crate::support::{Ended, command, example, run};

const TEST: &str = "test store.toml --plan plan.json --fabric loopback --seed 1";

fn plan(time_limit: &str, script: &[Value]) -> String {
    json!({"version": 1, "time-limit": time_limit, "rate": 200, "nemesis": {"script": script}}).to_string()
}

fn drain() -> Value {
    json!({"at": "1s", "do": {"fault": "custom", "name": "drain"}})
}

fn test(folder: impl AsRef<Path>) -> Ended {
    store::run(&mut command(&folder, TEST)).ended
}

/// A process that is killed when it is dropped.
struct Background(Child);

impl Background {
    /// Starts a process, and waits for a line of its standard error.
    fn until(command: &mut Command, text: &str) -> Background {
        let mut process = Background(command.stderr(Stdio::piped()).spawn().unwrap());
        let mut stderr = BufReader::new(process.0.stderr.as_mut().unwrap());
        let mut seen = String::new();
        while !seen.contains(text) {
            assert_ne!(stderr.read_line(&mut seen).unwrap(), 0, "no `{text}` in {seen}");
        }
        process
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

#[apply(live_test!)]
fn exec_has_the_environment_of_a_node_and_returns_the_exit_code() {
    let folder = folder("nodes = 3\nnode.env.GREETING = 'hello from {node}'", &plan("5m", &[drain()]));
    let _test = Background::until(&mut command(&folder, TEST), "drain");
    run(&folder, "exec n2 -- printenv GREETING").exits(0).prints("hello from n2");
    run(&folder, "exec n2 -- ls {dir}").exits(0).prints("log");
    run(&folder, "exec n2 -- false").exits(1);
    run(&folder, "exec n4 -- true").exits(254);
}

#[apply(live_test!)]
fn heal_ends_the_fault_that_a_killed_test_left_on_a_host() {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let ip = format!("127.{}.{middle}.{low}", high + 128);
    // The fault blocks until this test reads the pipe.
    let file = format!(
        "upgrade-to = false\nroles.host.hosts = ['{ip}']\n\
         faults.drain.start = \"sh -c 'touch n1.drained; echo >started'\""
    );
    let folder = folder(&file, &plan("5m", &[drain()]));
    let mut node = Command::new(example("test-store"));
    let _host =
        Background::until(node.args(["correct", "n1", &ip, ".", &ip]).current_dir(&folder), "listening");
    let (started, drained) = (folder.path().join("started"), folder.path().join("n1.drained"));
    rustix::fs::mkfifoat(rustix::fs::CWD, &started, rustix::fs::Mode::RWXU).unwrap();
    let test = Background::until(&mut command(&folder, TEST), "drain");
    fs::read(started).unwrap();
    drop(test);
    assert!(drained.exists());
    run(&folder, "heal runs/latest").exits(0);
    assert!(!drained.exists());
}

#[apply(live_test!)]
fn a_custom_fault_must_start_and_heal() {
    let plan = plan("2s", &[drain()]);
    store::run(command(&folder("", &plan), TEST).arg("-v")).ended.exits(0).prints("503: drained");
    for (key, cause) in [("start", "vacuous"), ("heal", "harness")] {
        let file = format!("recovery-timeout = '2s'\n[faults.drain]\ntimeout = '2s'\n{key} = 'false'");
        let folder = folder(&file, &plan);
        let outcome = store::run(&mut command(&folder, TEST));
        outcome.ended.exits(2).prints("drain").prints("store.toml:6:").prints(&format!("`{key}`"));
        assert_eq!(outcome.verdicts[0]["problems"][0]["cause"], cause);
    }
}

#[apply(live_test!)]
fn a_system_need_not_recover_from_a_fault_whose_heal_has_failed() {
    let folder =
        folder("recovery-timeout = '2s'\n[faults.drain]\ntimeout = '1s'\nheal = 'false'", &plan("2s", &[]));
    let outcome =
        store::run(&mut command(&folder, "test store.toml --nemesis drain --fabric loopback --seed 1"));
    outcome.ended.exits(2);
    assert_eq!(outcome.verdicts[0]["tolerated_failures"][0]["tolerance"], "failed-heal");
}

#[apply(live_test!)]
fn an_interruption_gives_no_effect_to_a_command_that_fails_by_itself() {
    let file = "faults.drain.start = \"sh -c 'test ! -e tried || sleep 9; touch tried; exit 3'\"";
    let drain = |at| json!({"at": at, "for": "100ms", "do": {"fault": "custom", "name": "drain"}});
    let kill = json!({"at": "5s", "for": "500ms", "do": {"fault": "kill"}});
    let folder = folder(file, &plan("7s", &[drain("100ms"), drain("4s"), kill]));
    store::run(&mut command(&folder, TEST)).ended.exits(2).prints("its `start` failed");
}

#[apply(live_test!)]
fn clients_verify_the_name_in_a_certificate() {
    let test_with = |name: &str| {
        let file = format!(
            "settings.behaviour = 'tls'\nrecovery-timeout = '3s'\n[client.http]\nbase = 'https://{{ip}}:8000'\n\
             tls = {{ ca = 'ca.pem', server-name = '{name}' }}"
        );
        let folder = folder(&file, &plan("1s", &[]));
        fs::write(folder.path().join("ca.pem"), include_str!("../programs/store/store.test.pem")).unwrap();
        test(&folder)
    };
    test_with("store.test").exits(0);
    test_with("other.test").exits(254).logs("certificate");
}
