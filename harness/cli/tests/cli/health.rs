//! Live runs of `programs/store`: the harness gathers each kind of evidence, and prints the reason for its
//! verdict.
//!
//! `verdict_table` checks the verdicts under all faults. The rules of recovery are tested on model programs,
//! in `harness/search/tests/model`, and on recorded timelines, in `harness/verdict/src/recovery/tests`.

use std::process::Command;

use macro_rules_attribute::apply;
use serde_json::{Value, json};

use crate::live_test;
use crate::support::store::{Outcome, folder};
use crate::support::{command, example};

/// Restarts the only node when every key has been written.
const RESTART: &str = r#"{"at": "1500ms", "do": {"fault": "kill"}, "for": "200ms"}"#;
const RESTART_FOLLOWER: &str = r#"{"at": "1500ms", "do": {"fault": "kill", "target": "n3"}, "for": "200ms"}"#;

/// A test of the store.
struct Test {
    flaw: &'static str,
    nodes: u16,
    recovery_timeout: &'static str,
    /// More keys of the whole system.
    system: &'static str,
    /// More lines of `[node]`.
    node: &'static str,
    has_client_program: bool,
    script: &'static str,
}

fn store(flaw: &'static str) -> Test {
    Test {
        flaw,
        nodes: 1,
        recovery_timeout: "3s",
        system: "",
        node: "",
        has_client_program: false,
        script: RESTART,
    }
}

fn cluster(flaw: &'static str) -> Test {
    Test { nodes: 3, script: RESTART_FOLLOWER, ..store(flaw) }
}

impl Test {
    fn run(self) -> Run {
        let Test { flaw, nodes, recovery_timeout, system, node, has_client_program, script } = self;
        let client = if has_client_program {
            // The clients start one after the other, so a few are enough. Each is a store itself.
            format!(
                "[defaults]\nconcurrency = 3\n\
                 [client.command]\ntimeout = '2s'\ncommand = \"sh -c 'cd {{dir}}; exec test-store {flaw} lines'\""
            )
        } else {
            String::new()
        };
        let file = format!(
            "nodes = {nodes}\nrecovery-timeout = '{recovery_timeout}'\nsettings.behaviour = '{flaw}'\n\
             {system}\n[node]\ntimeout = '4s'\n{node}\n{client}"
        );
        let plan = format!(
            r#"{{"version": 1, "time-limit": "2s", "rate": 200, "nemesis": {{"script": [{script}]}}}}"#
        );
        rashomon(&mut command(&folder(&file, &plan), "test store.toml --plan plan.json --seed 4"))
    }
}

struct Run {
    code: Option<i32>,
    /// Standard output and standard error.
    screen: String,
    verdict: Value,
}

fn rashomon(command: &mut Command) -> Run {
    let Outcome { ended, mut verdicts } = crate::support::store::run(command);
    let screen = ended.screen();
    assert!(!screen.contains("Some("), "{screen}");
    Run { code: ended.code, screen, verdict: verdicts.pop().unwrap_or_default() }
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

    /// Asserts that the run has this liveness violation.
    fn violates_liveness(self, anomaly: &str) -> Run {
        self.violates("liveness").shows(anomaly)
    }

    /// Asserts that the output has these words, wherever its lines break.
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

#[apply(live_test!)]
fn correct_programs_are_valid() {
    cluster("correct").run().exits(0).shows("and a new write");
}

#[apply(live_test!)]
fn a_success_with_impossible_content_is_a_violation() {
    store("garbage").run().violates("malformed-reply").shows(r#""value":"@@garbage""#);
    cluster("then-not-json").run().violates("malformed-reply").shows("status 200: <html>");
    let folder = tempfile::tempdir().unwrap();
    let mut maelstrom = command(&folder, "maelstrom test -w txn-rw-register --time-limit 1 --bin");
    maelstrom.arg(example("test-store")).args(["--", "correct", "lines"]);
    rashomon(&mut maelstrom).violates("malformed-reply").shows(r#""type":"txn_ok""#);
}

#[apply(live_test!)]
fn a_reply_that_was_cut_short_is_only_an_error() {
    let test = Test { system: "expected-errors = '50%'", script: "", ..store("cut-short") };
    let errors = test.run().exits(0).verdict["errors"].to_string();
    assert!(errors.contains("in the middle of a reply"), "{errors}");
}

#[apply(live_test!)]
fn other_nodes_do_not_hide_one_that_is_broken() {
    cluster("then-unavailable").run().violates("liveness").shows("the end of the log of n3");
}

#[apply(live_test!)]
fn a_kill_must_not_leave_a_key_locked() {
    store("keeps-locks").run().violates("liveness").shows("the key is locked");
}

#[apply(live_test!)]
fn a_crash_without_a_fault_is_a_violation() {
    Test { script: "", ..store("aborts") }.run().violates("crash").shows("SIGABRT");
}

#[apply(live_test!)]
fn the_retries_of_a_client_hide_no_errors() {
    store("then-overloaded").run().violates_liveness("slow-recovery").shows("status 503: overloaded");
}

#[apply(live_test!)]
fn a_node_must_pass_its_own_health_check_again() {
    let node = "ready = 'http://{ip}:8000/health'";
    Test { node, ..store("then-unhealthy") }
        .run()
        .violates_liveness("slow-recovery")
        .shows("its own health check");
    Test { node, ..store("correct") }.run().exits(0);
}

#[apply(live_test!)]
fn lasting_429s_are_neither_valid_nor_invalid() {
    store("then-rate-limit").run().exits(2).shows("A rate limit may explain that");
}

#[apply(live_test!)]
fn a_program_may_exit_if_its_file_says_so_but_must_start_again() {
    let node = r#"restart = "on-failure""#;
    let script = r#"{"at": "1500ms", "do": {"fault": "kill", "target": "all"}, "for": "200ms"}"#;
    Test { node, script, ..cluster("then-exits") }.run().exits(0).notes("exits");
    // Its own restart has broken no connection of the new process.
    Test { node, ..store("then-exits") }.run().violates("crash").shows("no fault explains that");
    // The restarts end in the last quarter of the timeout, which must be longer than one start.
    Test { node, recovery_timeout: "6s", ..store("then-cannot-start") }
        .run()
        .violates("crash")
        .shows("again and again")
        .notes("exits");
}

#[apply(live_test!)]
fn no_peer_is_awaited_after_a_node_has_exited_for_good() {
    let node = r#"command = """sh -c 'mode=needs-primary; [ {node} = n1 ] && mode=then-cannot-start; \
        exec test-store $mode {node} {ip} {dir} {first}'""""#;
    let script = r#"{"at": "1500ms", "do": {"fault": "kill", "target": "all"}, "for": "200ms"}"#;
    let run = Test { node, script, recovery_timeout: "30s", ..cluster("correct") }.run().violates("crash");
    assert!(!run.verdict.to_string().contains("not-ready"), "{}", run.screen);
}

#[apply(live_test!)]
fn a_crash_ends_the_wait_for_the_errors_of_the_start() {
    // The primary ends after a few writes, and the other nodes then fail all requests.
    let file = r#"nodes = 3
        node.command = """sh -c 'test-store correct {node} {ip} {dir} {first} & [ {node} = n1 ] || wait; \
        until [ -n "$(find {dir} -name log -size +2k)" ]; do sleep 0.2; done; exit 3'""""#;
    let run = rashomon(&mut command(&folder(file, ""), "test store.toml --rate 20 --seed 4 --full-length"));
    let run = run.violates("crash");
    assert!(!run.screen.contains("the errors of the start"), "{}", run.screen);
}

#[apply(live_test!)]
fn the_restart_policy_decides_whether_a_program_returns_after_it_lost_a_child() {
    let run = |policy: &str| {
        let parent = r#"node.command = 'sh -c "test-store correct {node} {ip} {dir} {first}; exit 0"'"#;
        let plan = r#"{"version": 1, "time-limit": "2s", "rate": 200,
            "nemesis": {"script": [{"at": "1s", "do": {"fault": "kill-child"}}]}}"#;
        let folder = folder(&format!("{policy}\n{parent}"), plan);
        rashomon(&mut command(&folder, "test store.toml --plan plan.json --seed 4"))
    };
    run("restart = 'on-failure'").violates("crash").shows("leaves it down");
    run("restart = 'always'").exits(0);
    run("").exits(0);
}

#[apply(live_test!)]
fn reports_in_a_log_are_pointed_out_or_fatal() {
    store("then-race").run().violates("assertion").shows("DATA RACE").shows_once("main.put()");
    let known = "[[known]]\nanomaly = 'fatal-log'\nlog = 'DATA RACE'\nreason = 'a counter has no lock'";
    Test { node: known, ..store("then-race") }.run().exits(0).shows("a counter has no lock");
    // The pattern is only in the command.
    Test { node: r#"fatal-log = "panic n1""#, ..store("then-panic") }
        .run()
        .exits(0)
        .notes("suspicious-log")
        .shows_once("panic: nil map\n      main.put()");
    Test { node: r#"fatal-log = "nil m.p""#, ..store("then-panic") }
        .run()
        .violates("assertion")
        .shows_once("main.put()");
    Test { node: r#"fatal-log = "(""#, ..store("correct") }.run().exits(254).shows("store.toml");
}

#[apply(live_test!)]
fn a_target_that_cannot_be_resolved_is_refused() {
    let script = r#"{"at": "1s", "do": {"fault": "kill", "target": "source"}}"#;
    Test { script, ..cluster("correct") }.run().exits(254).shows("cannot be resolved");
    // Only the run shows that no leader can be found.
    let node = "leader = { log = 'elected' }";
    let script = r#"{"at": "1s", "do": {"fault": "kill", "target": "leader"}}"#;
    Test { script, nodes: 3, node, ..store("correct") }
        .run()
        .exits(2)
        .shows("targets the leader, and there was none");
    let plan = r#"{"version": 1, "nemesis": {"script": [{"at": "1s", "do": {"fault": "partition", "shape": "leader"}}]}}"#;
    rashomon(&mut command(&folder("", plan), "sim dynamo --plan plan.json"))
        .exits(254)
        .shows("cannot be resolved");
}

#[apply(live_test!)]
fn a_wrong_description_stops_the_run_before_any_fault() {
    store("unauthorized").run().exits(254).shows("GET /").shows("status 401: no token");
    store("cannot-start").run().exits(254).shows("corrupt log");
    Test { has_client_program: true, ..store("import") }
        .run()
        .exits(254)
        .shows_once("Traceback:\n      File");
}

#[apply(live_test!)]
fn the_start_of_a_client_does_not_count_against_the_timeout() {
    let run = Test { has_client_program: true, script: "", ..store("slow-start") }.run().exits(0);
    assert!(!run.screen.contains("timed out"), "{}", run.screen);
}

fn fault(at: &str, kind: &str, node: &str) -> Value {
    json!({"at": at, "do": {"fault": kind, "target": node}, "for": "1s"})
}

/// Runs three nodes at such a low rate that hardly any request meets the restart of a control run. `node` has
/// more lines of `[node]`.
fn run_with_damage(behaviour: &str, node: &str, script: &[Value]) -> Outcome {
    let file = format!(
        "nodes = 3
        recovery-timeout = '4s'
        settings.behaviour = '{behaviour}'
        [node]
        timeout = '4s'
        {node}"
    );
    let plan = json!({"version": 1, "concurrency": 3, "time-limit": "5s", "nemesis": {"script": script}});
    let folder = folder(&file, &plan.to_string());
    let test = "test store.toml --plan plan.json --fabric loopback --seed 1 --rate 5";
    crate::support::store::run(&mut command(&folder, test))
}

#[apply(live_test!)]
fn killing_a_process_that_hangs_on_a_damaged_file_does_not_restore_the_file() {
    let in_shell = r#"command = "sh -c 'test-store {behaviour} {node} {ip} {dir} {first}; exit $?'""#;
    let script = [fault("1s", "bit-flip", "n3"), fault("3s", "kill-child", "n3")];
    run_with_damage("hangs-on-damage", in_shell, &script).ended.exits(1).prints("n3 was not ready");
}

#[apply(live_test!)]
fn a_node_that_opens_its_port_may_refuse_to_get_ready_with_a_damaged_file() {
    let ready = "ready = { log = 'listening as' }";
    let outcome = run_with_damage("refuses-damage", ready, &[fault("1s", "bit-flip", "n3")]);
    outcome.ended.exits(2).prints("may refuse to serve");
}

#[apply(live_test!)]
fn a_start_may_wait_for_another_node_that_refuses_a_damaged_file() {
    let script = [fault("1s", "bit-flip", "n1"), fault("1s", "kill", "n3")];
    run_with_damage("needs-primary", "", &script).ended.exits(2).prints("may refuse to serve");
}
