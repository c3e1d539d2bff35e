//! Whole runs against stores that are a few lines of shell.

use std::process::{Command, Stdio};

use macro_rules_attribute::apply;
use tempfile::TempDir;

use crate::live_test;
use crate::support::wait;

const BASE: &str = r#"
name = "store"
nodes = 1
recovery-timeout = "4s"
defaults = { time-limit = "2s", rate = 100, concurrency = 1, nemesis = "none" }
node = { command = "sh -c 'echo up; exec sleep 600'", ready = { log = "up" } }
client.command = { command = "sh client.sh {dir}", timeout = "10s" }
"#;
const CUSTOM: &str = r#"
[workload.own]
operations = { store = { value = "unique" }, load = {} }
reads = ["load"]
check = "sh check.sh {history}"
"#;

struct Project(TempDir);

impl Project {
    /// `answer` is shell code that sets `reply` to the fields of the reply to the request in `line`.
    fn new(system: &str, answer: &str) -> Project {
        let project = Project(tempfile::tempdir().unwrap());
        project.write("base.toml", BASE);
        project.write("store.toml", &format!("base = 'base.toml'\n{system}"));
        project.write("check.sh", "");
        let client = r#"while read -r line; do
            ANSWER
            id=${line#*\"msg_id\":}
            echo "{\"in_reply_to\":${id%%[!0-9]*},$reply}"
        done"#;
        project.write("client.sh", &client.replace("ANSWER", answer));
        project
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.0.path().join(name), text).unwrap();
    }

    /// Runs a shell script, in which `$R` is Rashomon. Returns its exit code and output.
    fn run(&self, script: &str) -> (Option<i32>, String) {
        let mut command = Command::new("sh");
        command.args(["-ec", script]).env("R", env!("CARGO_BIN_EXE_rashomon")).current_dir(&self.0);
        let ended = wait(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap());
        (ended.code, ended.screen())
    }
}

#[apply(live_test!)]
fn a_store_that_keeps_only_the_write_of_the_rehearsal_is_not_durable() {
    let echo = r#"[ -n "$kept" ] || kept=$(echo "$line" | sed -nE 's/.*"append",([0-9]+),([0-9]+).*/s|"r",\1,null|"r",\1,[\2]|/p')
        txn=${line#*\"txn\":}; reply="\"type\":\"txn_ok\",\"txn\":${txn%%]]*}]]"
        reply=$(echo "$reply" | sed "$kept")"#;
    let project = Project::new("workloads = ['append']\nisolation = 'read-committed'", echo);
    let (code, output) = project.run(r#""$R" test store.toml --seed 1 --full-length --json"#);
    assert!(code == Some(1) && output.contains("every node lacks it"), "{output}");
}

#[apply(live_test!)]
fn only_a_mismatch_counts_as_a_refused_write() {
    for (error, is_healthy) in [(22, true), (14, false)] {
        let answer = format!(
            r#"reply='"type":"ok"'
            case $line in *store*) mkdir "$1/full" 2>&- || reply='"type":"error","code":{error}';; esac"#
        );
        let (_, output) = Project::new(CUSTOM, &answer).run(r#""$R" test store.toml --seed 1 --json"#);
        let expected = if is_healthy { "a new write was answered" } else { "no write succeeded" };
        assert!(output.contains(expected), "{output}");
    }
}

#[apply(live_test!)]
fn rules_see_replies_that_contain_a_secret_and_results_do_not() {
    let system = format!("node.env.PASSWORD = '{{env.WORD}}'\n{CUSTOM}model = 'sh model.sh'");
    let project = Project::new(&system, r#"reply='"type":"ok","fruit":"pineapple"'"#);
    project.write("check.sh", r#"grep -q pineapple "$1""#);
    let model = r#"while read -r line; do
        case $line in *WORD*) echo '{"states":[]}';; *) echo '{"states":["pineapple"]}';; esac
    done"#;
    project.write("model.sh", model);
    let (code, output) = project.run(r#"WORD=neappl "$R" test store.toml --seed 1; ! grep -rl neappl runs"#);
    assert_eq!(code, Some(0), "{output}");
}

#[apply(live_test!)]
fn no_file_has_a_secret_from_a_result_or_a_flag() {
    let system =
        "workloads = ['unique-ids']\nsettings.own = ''\nnode.env = { KEY = '{env.KEY}', OWN = '{own}' }";
    let project = Project::new(system, r#"reply='"type":"generate_ok","id":"Walrus_<4711>"'"#);
    let (code, output) = project.run(
        r#"export KEY='Walrus_<4711>'
        "$R" test store.toml --seed 1 --set "own=$KEY" --junit runs/all.xml --summary runs/all.md || [ $? = 1 ]
        grep -qF '{env.KEY}' runs/latest/history.jsonl
        ls runs/all.xml runs/all.md runs/index.html
        "$R" report runs/latest
        ! grep -rl Walrus runs"#,
    );
    assert_eq!(code, Some(0), "{output}");
}
