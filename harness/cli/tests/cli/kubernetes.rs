//! `--kubernetes` without a cluster, and the shards of different jobs.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::support::arguments::{Arguments, words};
use crate::support::{Ended, command, feed_command, run};

/// Its program is installed only in the image.
const SYSTEM: &str = r#"
name = "store"
nodes = 2
workloads = ["read-write"]
node = { command = "remote-store start.sh server.key {env.PASSWORD}", ready = "tcp://{ip}:6379" }
client.redis = { address = "{ip}:6379", read = "GET {key}", write = "SET {key} {value}" }
variants.gentle.defaults.nemesis = "pause"
"#;

fn print(folder: &Path, arguments: impl Into<Arguments>) -> Ended {
    for (name, text) in [("store.toml", SYSTEM), ("start.sh", "a script"), ("server.key", "planted-key")] {
        fs::write(folder.join(name), text).unwrap();
    }
    let mut command = command(folder, arguments.into().words("--kubernetes tests:1 --print-manifests"));
    feed_command(command.env("PASSWORD", "planted-password"), "").exits(0)
}

fn container(ended: &Ended) -> Value {
    let list: Value = ended.json();
    list["items"].as_array().unwrap().last().unwrap()["spec"]["template"]["spec"]["containers"][0].clone()
}

#[test]
fn manifests_have_the_files_and_flags_but_no_secret() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("store.toml:gentle");
    let flags = "--keep-going --shards 3 --junit junit.xml --system-version $(HOME)";
    let ended = print(folder.path(), words("explore").path(file).words(flags))
        .prints("a script")
        .prints("secretKeyRef")
        .logs("--from-literal=PASSWORD=\"$PASSWORD\"")
        .logs("/server.key");
    assert!(!ended.screen().contains("planted"), "{}", ended.screen());
    let words = container(&ended)["command"].to_string();
    let expected = r#""--","explore","store.toml:gentle","--keep-going","--system-version=$$(HOME)"]"#;
    assert!(words.ends_with(expected), "{words}");
}

#[test]
fn a_shard_whose_container_has_vanished_starts_again() {
    // What containerd reports for such a container.
    const VANISHED: i32 = 255;
    let folder = tempfile::tempdir().unwrap();
    let list: Value = print(folder.path(), "test echo").json();
    let rules = &list["items"].as_array().unwrap().last().unwrap()["spec"]["podFailurePolicy"]["rules"];
    let final_codes = rules[0]["onExitCodes"]["values"].as_array().unwrap();
    assert!(final_codes.contains(&json!(1)) && !final_codes.contains(&json!(VANISHED)), "{rules}");
}

#[test]
fn a_job_takes_several_systems_along_but_not_their_baseline() {
    let folder = tempfile::tempdir().unwrap();
    run(&folder, "sim echo --seeds 1 --time-limit 1s --out monday").exits(0);
    let file = folder.path().join("store.toml");
    let ended = print(folder.path(), words("test echo").path(file).words("--baseline monday --shards 2"));
    let container = container(&ended.prints("a script"));
    assert!(container["command"].to_string().ends_with(r#""--","test","echo","store.toml"]"#), "{container}");
    assert_eq!(container["securityContext"]["privileged"], true);
    run(&folder, "sim --all --baseline nowhere --kubernetes tests:1").exits(254).logs("--baseline: nowhere");
}

#[test]
fn privileges_follow_the_faults() {
    let folder = tempfile::tempdir().unwrap();
    let context = |arguments| container(&print(folder.path(), arguments))["securityContext"].take();
    assert_eq!(context("test raft")["runAsNonRoot"], true);
    for arguments in ["test store.toml --nemesis kill,pause", "explore store.toml:gentle"] {
        assert_eq!(context(arguments), json!({ "allowPrivilegeEscalation": false }));
    }
    let network = context("test store.toml --nemesis partition");
    assert!(network["privileged"].is_null() && network.to_string().contains("NET_ADMIN"), "{network}");
    assert_eq!(context("test store.toml")["privileged"], true);
}

#[test]
fn mistakes_are_found_before_a_job_exists() {
    let folder = tempfile::tempdir().unwrap();
    for (arguments, error) in [
        ("test raft --seeds 2 --shards 2", "--kubernetes"),
        ("test raft --kubernetes a --shards 2", "--shards 2 needs --seeds 2"),
        ("test raft --kubernetes a --seeds 2 --shard 1/2", "cannot be used with"),
        ("test raft --kubernetes a --bug no-such-bug", "no-such-bug"),
        ("test raft --kubernetes a", "no program `kubectl` is installed"),
    ] {
        feed_command(command(&folder, arguments).env("PATH", folder.path()), "").exits(254).logs(error);
    }
}

#[test]
fn a_shard_of_another_job_hides_no_missing_shard() {
    let folder = tempfile::tempdir().unwrap();
    let shard = |job: &str, index: u8, out: &str| {
        let sim = format!("sim echo --seeds 2 --time-limit 1s --nemesis none --shard {index}/2 --out {out}");
        feed_command(command(&folder, &sim).env("RASHOMON_JOB", job), "").exits(0);
    };
    shard("old", 2, "old");
    shard("new", 1, "new");
    run(&folder, "merge old new --out a").exits(2).prints("shard 2/2 is missing in the job new");
    shard("new", 2, "new");
    run(&folder, "merge new --out b").exits(0);
    for index in [1, 2, 1] {
        shard("", index, "reused");
    }
    run(&folder, "merge reused --out c").exits(2).prints("shard 2/2 is missing in at least one of 2 jobs");
}
