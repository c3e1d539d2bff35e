//! `[tests]` with `programs/store`.

use std::fs;

use tempfile::TempDir;

use crate::support::store::{self, Outcome};
use crate::support::{command, run};

const TRIALS: &str =
    r#"{"version": 1, "seed": 1, "nemesis": {"kinds": ["kill"], "adaptive": true, "at-least": "1s"}}"#;
const KILL: &str = r#"{"version": 1, "seed": 1, "time-limit": "1s",
    "nemesis": {"script": [{"at": "100ms", "do": {"fault": "kill"}, "for": "100ms"}]}}"#;
const NO_CLIENT: &str = "client = false\nworkloads = false\nworkload = false\n";
/// The beginning of both scripts. `restarted` succeeds after the first kill.
const PRELUDE: &str = r#"cd "$1"
get() { test-store get localhost:8000 "$1"; }
restarted() { grep -q 'incarnation 2' ../nodes/n1/stderr.log; }
"#;
const WRITE_ONCE: &str = "get /own; [ -e written ] || { get /own/7 && touch written; }; false";
const READ: &str = "get /own | grep 7";

fn folder(lines: &str, load: &str, verify: &str) -> TempDir {
    let tests = "tests.load = 'sh load {dir}'\ntests.verify = 'sh verify {dir}'";
    let folder = store::folder(&format!("recovery-timeout = '2s'\n{tests}\n{lines}\n"), KILL);
    for (name, script) in [("load", load), ("verify", verify)] {
        fs::write(folder.path().join(name), format!("{PRELUDE}{script}")).unwrap();
    }
    folder
}

fn test(folder: &TempDir) -> Outcome {
    store::run(&mut command(folder, "test store.toml --plan plan.json"))
}

pub(crate) fn a_failed_test_is_a_finding_whose_entry_accepts_no_other() {
    // The folder of a control run lies two levels deeper.
    let verify = format!("{READ} || {{ cat ../../../failures ../../../../../failures 2>/dev/null; false; }}");
    let folder = folder(&format!("{NO_CLIENT}settings.behaviour = 'in-memory'"), WRITE_ONCE, &verify);
    let [failures, file, plan] = ["failures", "store.toml", "plan.json"].map(|name| folder.path().join(name));
    fs::write(&plan, TRIALS).unwrap();
    fs::write(&failures, "FAILED e2e.py::read - lost\n").unwrap();
    let Outcome { ended, verdicts } = test(&folder);
    ended.exits(1).prints("after `kill n1`").prints("FAILED e2e.py::read - lost");
    // On a busy machine, the run goes on, and a control run confirms the failure.
    let is_repeated = verdicts[0]["notes"].to_string().contains("control-run");
    assert!(is_repeated || verdicts[0]["ended"] == "violation", "a recovery check shows it");
    fs::write(&plan, KILL).unwrap();
    let entry = verdicts[0]["findings"][0]["entry"].as_str().unwrap();
    fs::write(&file, fs::read_to_string(&file).unwrap() + entry).unwrap();
    test(&folder).ended.exits(0).prints("KNOWN");
    fs::write(&failures, "FAILED e2e.py::read - lost\nFAILED e2e.py::list\n").unwrap();
    test(&folder).ended.exits(1);
}

pub(crate) fn a_suite_that_proves_nothing_is_neither_valid_nor_invalid() {
    for (load, verify, code, text) in [
        (WRITE_ONCE, "get /own && mkdir user", 254, "when it runs again"),
        (WRITE_ONCE, "true", 254, "`verify` got no reply from any node"),
        ("restarted || get /own/1", "get /own", 2, "`load` gets no reply"),
        ("true", "get /own/1", 2, "`load` got no reply from any node"),
        (WRITE_ONCE, "restarted || get /own", 2, "got no reply from any node any more"),
    ] {
        let outcome = test(&folder(NO_CLIENT, load, verify));
        outcome.ended.exits(code).logs(text);
    }
}

pub(crate) fn a_command_that_hangs_is_ended_with_its_children() {
    let verify = "setsid sleep 1000 & echo $! >../../../child; wait";
    let folder = folder(&format!("{NO_CLIENT}tests.timeout = '1s'"), WRITE_ONCE, verify);
    let outcome = test(&folder);
    outcome.ended.exits(254).logs("did not end within 1s");
    let child = fs::read_to_string(folder.path().join("child")).unwrap();
    assert!(!fs::exists(format!("/proc/{}/cwd", child.trim())).unwrap());
}

pub(crate) fn an_assertion_of_the_load_is_checked() {
    let line = r#"{"antithesis_assert": {"id": "sum", "message": "the sum is right", "assert_type": "always", "display_type": "Always", "hit": true, "must_hit": true, "condition": false}}"#;
    let load = format!("{WRITE_ONCE}; mkdir first || echo '{line}' >$ANTITHESIS_SDK_LOCAL_OUTPUT");
    let outcome = test(&folder(NO_CLIENT, &load, READ));
    outcome.ended.exits(1).prints("the sum is right");
}

pub(crate) fn a_wrong_table_has_an_error_with_its_line() {
    for (line, text) in [
        ("tests = {}", "needs `load`, `verify`, or both"),
        ("tests.verify = 'true && false'", "`&&` needs a shell"),
        ("tests.verify = 'no-such-suite'", "no program `no-such-suite`"),
        ("tests = { verify = 'true', in = 'node' }", "has no image"),
        ("client.http.any-status = true", "only the workload `recovery`"),
    ] {
        run(store::folder(line, ""), "test store.toml").exits(254).logs("store.toml:3").logs(text);
    }
}
