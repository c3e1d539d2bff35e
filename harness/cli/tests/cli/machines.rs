//! A run uses what the machine allows, names the faults that it lacks, and has its cluster to itself.

use std::fs::{read_to_string, write};

use macro_rules_attribute::apply;
use serde_json::Value;
use tempfile::TempDir;

use crate::live_test;
use crate::support::{machine, run};

/// A client that needs no node: it keeps each register in a file, above the folder of its node.
const CLIENT: &str = r#"field() { rest=${line#*\"$1\":}; echo "${rest%%[,\}]*}"; }
while read -r line; do
    file=${1%/*/*}/key$(field key)
    case $line in
        *'"write"'*) field value >"$file"; reply='"write_ok"' ;;
        *) reply='"read_ok","value":'$(cat "$file" || echo null) ;;
    esac
    echo "{\"type\":$reply,\"in_reply_to\":$(field msg_id)}"
done"#;
const NODE: &str = "count = 2\ncommand = \"sh -c 'echo up; exec sleep 1000'\"\nready = { log = '^up' }";
const TEST: &str = "test files.toml --time-limit 1s --rate 100 --concurrency 1";

fn system(role: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let file = format!(
        "name = 'files'\nworkloads = ['read-write']\n[client.command]\ncommand = 'sh client.sh {{dir}}'\ntimeout = '20s'\n\
         [roles.node]\n{role}"
    );
    write(folder.path().join("files.toml"), file).unwrap();
    write(folder.path().join("client.sh"), CLIENT).unwrap();
    folder
}

#[test]
fn a_program_gets_the_tun_fabric_if_doctor_says_that_it_works() {
    let folder = system(NODE);
    let works = machine::check(machine::TUN).is_ok();
    let ended = run(&folder, &format!("{TEST} --nemesis none"));
    assert!(!ended.stdout.contains("not possible"), "no fault was wanted: {}", ended.stdout);
    ended.logs(if works { "fabric tun" } else { "fabric loopback" });
}

#[apply(live_test!)]
fn shards_without_a_seed_do_not_overlap_and_can_be_merged() {
    let folder = tempfile::tempdir().unwrap();
    let search = "explore raft --nodes 1 --nemesis none --rate 100 --time-limit 1s --seeds 2 --json";
    for shard in 1..=2 {
        let ended = run(&folder, &format!("{search} --shard {shard}/2 --out {shard}"));
        let case = &serde_json::from_str::<Value>(&ended.stdout).unwrap()["cases"][0];
        let seed = case["seed"].as_u64().unwrap();
        assert_eq!(seed % 2, shard - 1);
        assert!(shard == 2 || case["workload"] == "register", "{case}");
        ended.logs(&format!("from seed {}", seed - seed % 2));
    }
    let merged = run(&folder, "merge 1 2 --out merged").stdout;
    assert!(merged.contains("2 cases") && !merged.contains("missing"), "{merged}");
}

#[apply(live_test!)]
fn every_output_names_the_faults_that_were_not_possible() {
    for command in [
        TEST,
        &format!("{TEST} --nemesis all --seeds 1"),
        &TEST.replace("test", "explore --seed 0 --seeds 1"),
    ] {
        let folder = system(NODE);
        let ended =
            run(&folder, &format!("{command} --fabric loopback --junit junit.xml --summary summary.md"));
        ended.prints("not possible: partition");
        let of_run = ["report.html", "junit.xml", "verdict.json"].map(|name| format!("runs/latest/{name}"));
        for file in of_run.iter().map(String::as_str).chain(["junit.xml", "summary.md", "runs/index.html"]) {
            assert!(
                read_to_string(folder.path().join(file)).unwrap().contains("--fabric tun"),
                "{command}: {file}"
            );
        }
    }
}

#[test]
fn runs_on_the_same_hosts_do_not_overlap() {
    let setup = "sh -c 'rm -f key*; find runs -name verdict.json | wc -l >>finished'";
    let folder = system(&format!("hosts = ['127.0.0.1']\n[cluster]\nsetup = \"{setup}\""));
    run(&folder, &format!("{TEST} --seeds 2 --jobs 2")).prints("2 cases");
    assert_eq!(read_to_string(folder.path().join("finished")).unwrap(), "0\n1\n");
}

#[test]
fn a_comparison_names_the_faults_that_were_not_possible() {
    let command = "compare files.toml --search 0s --fabric loopback --nemesis-interval 300ms --time-limit 1s --rate 20 \
                   --concurrency 1 --seeds 1 --json";
    let folder = system(NODE);
    run(&folder, command).prints("Not possible: partition");
}

#[test]
fn parallel_runs_have_their_own_harness_logs() {
    let folder = system(NODE);
    run(&folder, &format!("{TEST} --nemesis none --seeds 2 --jobs 2 -v")).logs("INFO n2 is ready");
    let log = read_to_string(folder.path().join("runs/latest/harness.log")).unwrap();
    for line in ["phase: starting nodes", "n1 starts, incarnation 1"] {
        assert_eq!(log.matches(line).count(), 1, "{log}");
    }
}

#[test]
fn the_harness_log_has_no_secrets() {
    let folder = system(&format!("{NODE}\nenv.TOKEN = '{{env.TOKEN}}'"));
    let mut test = crate::support::command(&folder, &format!("{TEST} --nemesis none"));
    test.env("TOKEN", "starting nodes").output().unwrap();
    let log = read_to_string(folder.path().join("runs/latest/harness.log")).unwrap();
    assert!(log.contains("phase: {env.TOKEN}"), "{log}");
}

#[test]
fn a_failed_start_shows_the_quotes_of_its_command_and_explains_them() {
    let folder =
        system("count = 1\ncommand = 'test {words} = b'\nready = { log = '^up' }\n[settings]\nwords = 'a b'");
    run(&folder, &format!("{TEST} --nemesis none"))
        .exits(254)
        .logs("incarnation 1: test 'a b' = b")
        .logs("the value of `{words}` has spaces, but is one argument");
}

#[test]
fn a_failed_start_on_a_host_is_quoted_and_its_kill_is_counted() {
    let mut node = std::process::Command::new("sleep").arg("1000").spawn().unwrap();
    let folder = system(&format!(
        "hosts = ['127.0.0.1']\nready = {{ command = 'true' }}\nagent = '\"{}\"'\nfind = 'echo {}'\nstart = 'echo no such unit >&2; exit 5'",
        env!("CARGO_BIN_EXE_rashomon"),
        node.id()
    ));
    let plan = "version = 1\nnemesis.script = [{ at = '0s', for = '100ms', do = { fault = 'kill', target = 'all' } }]";
    write(folder.path().join("plan.toml"), plan).unwrap();
    let ended = run(&folder, &format!("{TEST} --plan plan.toml"));
    node.kill().unwrap();
    node.wait().unwrap();
    let screen = ended.exits(255).screen();
    for text in ["still down", "`start` exited with status 5", "no such unit", "kill had begun"] {
        assert!(screen.contains(text), "{text}: {screen}");
    }
    assert!(!screen.contains("never") && !screen.contains("effect"), "{screen}");
}
