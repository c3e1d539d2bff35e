//! Valid means healthy: no broken program passes, no correct one fails, and the cause is on the screen.
//!
//! The program is `programs/flawed_store.rs`.

mod support;

use std::process::Command;

use serde_json::{Value, json};

use support::example;

/// Restarts n1 when every key has been written.
const RESTART: &str =
    r#"{"at": "1500ms", "do": {"fault": "kill", "target": {"nodes": ["n1"]}}, "for": "200ms"}"#;
const HTTP: &str = r#"[client.http]
base = "http://{ip}:8000"
read = { get = "/{key}", value = "/value" }
write = { put = "/{key}/{value}" }
fail = [409, 503]"#;

/// A test of the store.
struct Test {
    flaw: &'static str,
    nodes: u16,
    /// More lines of `[node]`.
    node: &'static str,
    has_client_program: bool,
    script: &'static str,
}

fn store(flaw: &'static str) -> Test {
    Test { flaw, nodes: 1, node: "", has_client_program: false, script: RESTART }
}

fn cluster(flaw: &'static str) -> Test {
    Test { nodes: 3, ..store(flaw) }
}

impl Test {
    fn run(self) -> Run {
        let Test { flaw, nodes, node, has_client_program, script } = self;
        let command = format!("command = \"'{}' {flaw}", example("flawed-store").display());
        let client = if has_client_program {
            format!("[client.command]\ntimeout = \"2s\"\n{command} client\"")
        } else {
            HTTP.to_owned()
        };
        let file = format!(
            "name = \"store\"\nnodes = {nodes}\nworkloads = [\"read-write\"]\nrecovery-timeout = \"3s\"\n\
             [node]\n{command} {{node}} {{ip}} {{dir}}\"\nready = \"tcp://{{ip}}:8000\"\ntimeout = \"4s\"\n{node}\n{client}"
        );
        let plan = format!(
            r#"{{"version": 1, "time-limit": "2s", "rate": 200, "nemesis": {{"script": [{script}]}}}}"#
        );
        rashomon(
            &[("store.toml", &file), ("plan.json", &plan)],
            &["test", "store.toml", "--plan", "plan.json", "--seed", "4"],
        )
    }
}

struct Run {
    code: Option<i32>,
    /// Standard output and standard error.
    screen: String,
    verdict: Value,
}

fn rashomon(files: &[(&str, &str)], arguments: &[&str]) -> Run {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_rashomon"));
    let output = command.args(arguments).env("RUST_BACKTRACE", "0").current_dir(&folder).output().unwrap();
    let verdict = std::fs::read_to_string(folder.path().join("runs/latest/verdict.json"));
    let screen = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(!screen.contains("Some("), "{screen}");
    Run {
        code: output.status.code(),
        screen,
        verdict: verdict.map_or(Value::Null, |text| text.parse().unwrap()),
    }
}

impl Run {
    fn exits(self, code: i32) -> Run {
        assert_eq!(self.code, Some(code), "{}", self.screen);
        self
    }

    fn violates(self, class: &str) -> Run {
        assert_eq!(self.verdict["class"], class, "{}", self.screen);
        self.exits(1)
    }

    /// It has this liveness violation. On a starved machine, that must be `unknown`.
    fn stalls(self, anomaly: &str) -> Run {
        let is_starved = self.verdict["problems"][0]["cause"] == "starved";
        if is_starved { self.exits(2) } else { self.violates("liveness") }.shows(anomaly)
    }

    /// The screen has these words, wherever its lines break.
    fn shows(self, text: &str) -> Run {
        assert!(
            self.screen.split_whitespace().collect::<Vec<_>>().join(" ").contains(text),
            "no `{text}` in {}",
            self.screen
        );
        self
    }

    fn shows_once(self, lines: &str) -> Run {
        assert_eq!(self.screen.matches(lines).count(), 1, "{}", self.screen);
        self
    }

    fn notes(self, kind: &str) -> Run {
        assert!(
            self.verdict["notes"].as_array().unwrap().iter().any(|note| note["kind"] == kind),
            "{}",
            self.screen
        );
        self
    }
}

#[test]
fn correct_programs_are_valid() {
    cluster("none").run().exits(0).shows("and a new write at every node");
    store("slow-election").run().exits(0);
}

#[test]
fn followers_need_not_serve_clients() {
    cluster("redirects").run().exits(0);
    cluster("rejects").run().exits(0).notes("nodes-do-not-serve");
}

#[test]
fn a_success_with_impossible_content_is_a_violation() {
    store("garbage").run().violates("malformed-reply").shows(r#""value":"@@garbage""#);
    cluster("then-not-json").run().violates("malformed-reply").shows("status 200: <html>");
    let flags = ["maelstrom", "test", "-w", "txn-rw-register", "--time-limit", "1", "--bin"];
    let arguments = [example("flawed-store").to_str().unwrap(), "--", "none", "maelstrom"].map(str::to_owned);
    let all: Vec<&str> = flags.into_iter().chain(arguments.iter().map(String::as_str)).collect();
    rashomon(&[], &all).violates("malformed-reply").shows(r#""type":"txn_ok""#);
}

#[test]
fn a_reply_that_was_cut_short_is_not() {
    store("cut-short").run().exits(0).shows("in the middle of a reply");
}

#[test]
fn every_key_must_be_readable_at_the_end() {
    let run = store("then-unreadable-keys").run().stalls("unreadable").shows("checksum mismatch");
    let commonest = &run.verdict["errors"][0];
    assert_eq!((&commonest["nodes"], &commonest["ops"]), (&json!(["n1"]), &json!(["read"])));
}

#[test]
fn other_nodes_do_not_hide_one_that_is_broken() {
    for flaw in ["then-unreadable-keys", "then-unavailable"] {
        cluster(flaw).run().stalls("unreadable").shows("through n1");
    }
    cluster("then-read-only").run().stalls("unwritable").shows("n1 accepted no write");
}

#[test]
fn a_new_write_must_succeed_at_the_end() {
    store("then-read-only").run().stalls("unwritable").shows("read only");
}

#[test]
fn a_deadlock_is_a_violation() {
    store("then-deadlock").run().stalls("unreadable").shows("timed out");
    store("then-never-listens").run().stalls("not-ready");
}

#[test]
fn a_crash_is_a_violation_and_its_log_appears_once() {
    store("aborts").run().violates("crash").shows("signal 6");
    store("then-cannot-start").run().violates("crash").shows_once("  corrupt log\n");
}

#[test]
fn a_program_may_exit_if_its_file_says_so_but_must_start_again() {
    let node = r#"restart = "on-failure""#;
    Test { node, ..store("aborts") }.run().exits(0).notes("exits");
    let run = Test { node, ..store("then-cannot-start") }.run();
    if run.verdict["class"] == "crash" { run.exits(1) } else { run.stalls("not-ready") }.notes("exits");
}

#[test]
fn reports_in_a_log_are_pointed_out_or_fatal() {
    // The pattern is only in the command.
    Test { node: r#"fatal-log = "race n1""#, ..store("then-race") }
        .run()
        .exits(0)
        .notes("suspicious-log")
        .shows_once("DATA RACE\n      main.put()");
    Test { node: r#"fatal-log = "DATA R.CE""#, ..store("then-race") }
        .run()
        .violates("assertion")
        .shows_once("main.put()");
    Test { node: r#"fatal-log = "(""#, ..store("none") }.run().exits(254).shows("store.toml");
}

#[test]
fn a_target_that_cannot_be_resolved_is_refused() {
    let script = r#"{"at": "1s", "do": {"fault": "kill", "target": "source"}}"#;
    Test { script, ..cluster("none") }.run().exits(254).shows("cannot be resolved");
    // Only the run shows that no leader can be inferred.
    let script = r#"{"at": "1s", "do": {"fault": "kill", "target": "leader"}}"#;
    Test { script, ..cluster("none") }.run().exits(2).shows("targets the leader, and there was none");
    let plan = r#"{"version": 1, "nemesis": {"script": [{"at": "1s", "do": {"fault": "partition", "shape": "leader"}}]}}"#;
    rashomon(&[("plan.json", plan)], &["sim", "dynamo", "--plan", "plan.json"])
        .exits(254)
        .shows("cannot be resolved");
}

#[test]
fn a_run_that_tested_little_says_so() {
    let script = r#"{"at": "300ms", "do": {"fault": "kill", "target": "all"}}"#;
    Test { script, ..store("none") }.run().exits(0).notes("little-tested").shows("--time-limit");
}

#[test]
fn a_wrong_description_stops_the_run_before_any_fault() {
    store("unauthorized").run().exits(254).shows(r#"request: {"key":"#).shows("status 401: no token");
    store("cannot-start").run().exits(254).shows("corrupt log");
    Test { has_client_program: true, ..store("import") }
        .run()
        .exits(254)
        .shows_once("Traceback:\n      File");
}

#[test]
fn the_start_of_a_client_does_not_count_against_the_timeout() {
    let run = Test { has_client_program: true, script: "", ..store("slow-start") }.run().exits(0);
    assert!(!run.screen.contains("timed out"), "{}", run.screen);
}
