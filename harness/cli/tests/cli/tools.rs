//! The programs that the harness calls, such as Docker, end with it. Scripts stand in for them.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use rashomon_linux::tree;
use tempfile::TempDir;

use crate::support::{command, wait};

/// Waits for a child that ignores SIGTERM, as Docker does while its plugin for Compose is busy.
const BUSY: &str = r#"sh -c 'trap "" TERM; echo $$ >>"$PIDS"; exec sleep 100' & wait"#;
const COMPOSE_VERSION: &str = r#"[ "$2" = version ] && echo 2.40.0 && exit"#;
const SYSTEM: &str = r#"
name = "store"
nodes = 1
workloads = ["read-write"]
node.ready = "tcp://{ip}:6379"
client.redis = { address = "{ip}:6379", read = "GET {key}", write = "SET {key} {value}" }
"#;

/// Starts the binary in a process group of its own, with this script as the program `name`.
fn start(name: &str, script: &str, arguments: &str) -> (TempDir, Child) {
    let folder = tempfile::tempdir().unwrap();
    let path = |name| folder.path().join(name);
    fs::create_dir(path("bin")).unwrap();
    fs::create_dir(path(".git")).unwrap();
    fs::write(path("bin").join(name), format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(path("bin").join(name), Permissions::from_mode(0o755)).unwrap();
    fs::write(path("compose.yaml"), "services: {}").unwrap();
    fs::write(path("image.toml"), format!("node.image = 'store'{SYSTEM}")).unwrap();
    fs::write(path("store.toml"), format!("node.command = 'sleep 100'\nversion = 'store'{SYSTEM}")).unwrap();
    fs::write(path("plain.toml"), format!("node.command = 'sleep 100'{SYSTEM}")).unwrap();
    let mut command = command(&folder, arguments);
    command.env("PATH", format!("{}:{}", path("bin").display(), std::env::var("PATH").unwrap()));
    let child = command.env("PIDS", path("pids")).env_remove("RASHOMON_ENGINE").process_group(0).spawn();
    (folder, child.unwrap())
}

/// The processes that the script has recorded, and that are still running.
fn running(folder: &TempDir) -> Vec<i32> {
    let pids = fs::read_to_string(folder.path().join("pids")).unwrap_or_default();
    let pids = pids.lines().map(|pid| pid.parse().unwrap());
    pids.filter(|pid| tree::state(*pid).is_some_and(|state| state != 'Z')).collect()
}

#[track_caller]
fn await_that(what: &str, holds: impl Fn() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < Duration::from_mins(1), "timeout before {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn no_process_of_a_tool_outlives_sigkill() {
    for (name, script, arguments) in [
        ("docker", format!("{COMPOSE_VERSION}\n{BUSY}"), "test compose.yaml"),
        ("docker", BUSY.to_owned(), "test image.toml"),
        ("git", BUSY.to_owned(), "test plain.toml --fabric loopback"),
        ("store", BUSY.to_owned(), "test store.toml --fabric loopback"),
        ("kubectl", BUSY.to_owned(), "test echo --kubernetes tests:1"),
    ] {
        let (folder, mut harness) = start(name, &script, arguments);
        await_that(&format!("`{arguments}` starts {name}"), || !running(&folder).is_empty());
        harness.kill().unwrap();
        harness.wait().unwrap();
        await_that(&format!("{name} ends after `{arguments}`"), || running(&folder).is_empty());
    }
}

#[test]
fn no_process_of_a_tool_outlives_sigterm_to_the_whole_group() {
    let (folder, mut harness) = start("docker", &format!("{COMPOSE_VERSION}\n{BUSY}"), "test compose.yaml");
    await_that("Compose starts twice", || running(&folder).len() == 2);
    assert!(
        Command::new("kill").args(["-TERM", "--", &format!("-{}", harness.id())]).status().unwrap().success()
    );
    harness.wait().unwrap();
    await_that("Compose ends", || running(&folder).is_empty());
}

#[test]
fn a_command_for_the_version_leaves_no_process_behind() {
    let script = r#"sleep 100 >/dev/null & echo $! >"$PIDS""#;
    let (folder, harness) = start("store", script, "test store.toml --fabric loopback");
    wait(harness).exits(254).logs("prints no version");
    assert!(folder.path().join("pids").exists());
    assert!(running(&folder).is_empty());
}

#[test]
fn a_project_that_expands_without_end_is_refused() {
    // `tail` keeps its input, which has no line end.
    let script = format!("{COMPOSE_VERSION}\n{{ head -c 300M /dev/zero; sleep 100; }} | tail");
    let (_folder, harness) = start("docker", &script, "test compose.yaml");
    wait(harness).exits(254).logs("more than 256 MiB of memory").logs("YAML aliases");
}
