//! The workload `records`, logins, and files that do not fit the API of `programs/store/records.rs`.

use std::process::Command;

use macro_rules_attribute::apply;

use crate::live_test;
use crate::support::{Ended, command, example, store};

const FILE: &str = r#"
name = "jobs"
nodes = 1
workloads = ["records"]
recovery-timeout = "2s"
settings.behaviour = "correct"
node = { command = "'PROGRAM' {behaviour} records {ip} {dir}", ready = "tcp://{ip}:8000" }
defaults = { rate = 60, time-limit = "2s", nemesis.script = [{ at = "1s", do.fault = "kill", for = "50ms" }] }

[variants.api.client.http]
base = "http://{ip}:8000"
login = { post = "/login", token = "/token" }
create = { post = "/{login.token}/create/{value}", id = "/id" }
fetch = { get = "/{login.token}/fetch/{id}", value = "/title", eventually = { "/state" = "done" } }
"#;

/// Tests the API with these overrides. No token may be in the results.
fn test(lines: &str) -> Ended {
    let folder = tempfile::tempdir().unwrap();
    let base = FILE.replace("PROGRAM", example("test-store").to_str().unwrap());
    for (name, text) in [("base.toml", base), ("jobs.toml", format!("base = 'base.toml:api'\n{lines}"))] {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    let ended = store::run(&mut command(&folder, "test jobs.toml --seed 1")).ended;
    let found =
        Command::new("grep").args(["-r", "secret-[0-9]", "runs"]).current_dir(&folder).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&found.stdout), "");
    ended
}

#[apply(live_test!)]
fn jobs_that_run_again_after_a_restart_are_valid() {
    test("").exits(0);
    test("client.http.fetch.value = false").exits(0).prints("states");
}

#[apply(live_test!)]
fn lost_records_and_stuck_jobs_are_invalid() {
    test("settings.behaviour = 'forgets'").exits(1).prints("lost-record");
    test("settings.behaviour = 'stuck'").exits(1).prints("unfinished-job");
}

#[apply(live_test!)]
fn reads_from_a_copy_that_has_stopped_following_are_invalid() {
    // With a login, a 404 may also mean that the token has expired, and then counts as an error.
    let lines = "settle = '1s'
        client.http.login = false
        client.http.create.post = '/public/create/{value}'
        client.http.fetch.get = '/public/fetch/{id}'";
    let with = |behaviour| test(&format!("{lines}\nsettings.behaviour = 'public-{behaviour}'"));
    with("correct").exits(0);
    with("stuck-replica").exits(1).prints("no-progress");
    with("stale-reads").exits(1).prints("stale-answers");
}

#[apply(live_test!)]
fn a_selector_that_never_matches_fails_the_rehearsal() {
    test("client.http.create.id = '/key'").exits(254).logs("no `/key` in the reply").logs(r#"{"id":"#);
    test("client.http.fetch.value = '/state'").exits(2).prints("is not an integer");
    test("client.http.fetch.eventually.'/state' = 'ok'").exits(2).prints(r#"is "done" and not "ok""#);
}

#[apply(live_test!)]
fn a_constant_401_is_a_wrong_file() {
    test("recovery-timeout = '1m'\nclient.http.create.post = '/create/{value}'")
        .exits(254)
        .logs(r#"401 "who are you""#)
        .logs("who are you");
}
