//! Programs for Maelstrom as systems, and `rashomon maelstrom test`. The programs are those of
//! `examples/maelstrom/rust`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use macro_rules_attribute::apply;
use serde_json::Value;
use tempfile::TempDir;

use crate::live_test;
use crate::support::{self, Ended, example, store};

const PARTITIONS: [&str; 4] = ["--nemesis", "partition", "--nemesis-interval", "1"];

fn rashomon(workload: &str, bin: &Path, flags: &[&str], arguments: &[&str]) -> Ended {
    let folder = tempfile::tempdir().unwrap();
    let mut command = support::command(&folder, "maelstrom test --seed 5 --json -w");
    command.args([workload, "--bin"]).arg(bin).args(flags).arg("--").args(arguments);
    support::feed_command(&mut command, "")
}

/// Runs an example for a few seconds. Returns the exit code, the verdict, and the names of the anomalies.
fn run(workload: &str, flags: &[&str], arguments: &[&str]) -> (Option<i32>, Value, Vec<String>) {
    let usual = ["--rate", "200", "--concurrency", "2n", "--settle", "1s"];
    let short = ["--time-limit", "3"].iter().filter(|_| !flags.contains(&"--time-limit"));
    let flags: Vec<&str> = usual.iter().chain(short).chain(flags).copied().collect();
    let ended = rashomon(workload, &example("maelstrom"), &flags, arguments);
    let verdict: Value = ended.json();
    let checkers = verdict["checkers"].as_array().unwrap().iter();
    let anomalies = checkers.flat_map(|checker| checker["anomalies"].as_array().into_iter().flatten());
    let names = anomalies.map(|anomaly| anomaly["name"].as_str().unwrap().to_owned()).collect();
    (ended.code, verdict, names)
}

/// The program is valid, and with the bug it shows one of these anomalies.
fn checks(workload: &str, flags: &[&str], program: &str, bug: &str, anomalies: &[&str]) {
    let (code, verdict, _) = run(workload, flags, &[program]);
    assert_eq!(code, Some(0), "{verdict:#}");
    let (code, verdict, found) = run(workload, flags, &[program, bug]);
    assert_eq!(code, Some(1), "{verdict:#}");
    assert!(found.iter().any(|name| anomalies.contains(&name.as_str())), "{found:?}");
}

#[apply(live_test!)]
fn echo() {
    checks("echo", &[], "echo", "late", &["wrong-echo"]);
}

#[apply(live_test!)]
fn unique_ids() {
    checks("unique-ids", &["--availability", "total"], "unique-ids", "count", &["duplicate-id"]);
}

#[apply(live_test!)]
fn a_partition_of_nodes_that_never_talk_to_each_other_is_a_note() {
    let (code, verdict, _) = run("unique-ids", &PARTITIONS, &["unique-ids"]);
    assert_eq!((code, verdict["notes"][0]["kind"].as_str()), (Some(0), Some("idle-fault")), "{verdict:#}");
}

#[apply(live_test!)]
fn a_partition_of_one_node_is_not_tested() {
    let flags = [&PARTITIONS[..], &["--node-count", "1", "--time-limit", "0.5"]].concat();
    let (code, verdict, _) = run("unique-ids", &flags, &["unique-ids"]);
    assert_eq!(
        (code, verdict["untested_faults"][0]["kind"].as_str()),
        (Some(0), Some("partition")),
        "{verdict:#}"
    );
}

#[apply(live_test!)]
fn a_node_receives_the_fields_and_types_that_maelstrom_sends() {
    let flags = ["--node-count", "2", "--rate", "100", "--time-limit", "0.3", "--log-net-recv"];
    for (workload, field, fits) in
        [("echo", "echo", Value::is_string as fn(&Value) -> bool), ("lin-kv", "from", Value::is_u64)]
    {
        let log = rashomon(workload, &example("maelstrom"), &flags, &[workload]).stderr;
        let received = log.lines().filter_map(|line| line.split_once(" received {"));
        let messages: Vec<Value> = received.map(|(_, rest)| format!("{{{rest}").parse().unwrap()).collect();
        assert!(messages.iter().all(|message| message["id"].is_u64()), "{log}");
        let values: Vec<_> = messages.iter().filter_map(|message| message["body"].get(field)).collect();
        assert!(!values.is_empty() && values.into_iter().all(fits), "{log}");
    }
}

#[apply(live_test!)]
fn messages_per_operation_and_stable_latencies_are_shown() {
    let (_, verdict, _) = run("broadcast", &["--latency", "20"], &["broadcast"]);
    let row =
        verdict["checkers"].as_array().unwrap().iter().find(|row| row["checker"] == "efficiency").unwrap();
    assert!(row["stats"]["messages_per_op"].as_f64() > Some(0.0), "{row}");
    assert!(row["summary"].as_str().unwrap().contains("stable latency: median"), "{row}");
}

/// Tests an example under these faults, with a system file that waits only briefly for missing data.
fn test_eventual(workload: &str, program: &str, flags: &str) -> store::Outcome {
    let folder = class(&[("node", program)]);
    let file = format!(
        "name = 'node'\nworkloads = ['{workload}']\nnodes = 3\nsettle = '1s'\nrecovery-timeout = '2s'\n\
         client.maelstrom = {{}}\nnode.command = './node'"
    );
    fs::write(folder.path().join("node.toml"), file).unwrap();
    store::run(&mut support::command(&folder, &format!("test node.toml --seed 5 --rate 100 {flags}")))
}

/// The program converges after partitions, and with the bug it shows the anomaly.
fn converges(workload: &str, program: &str, bug: &str, anomaly: &str) {
    let flags = "--time-limit 3s --nemesis partition --nemesis-interval 1s";
    test_eventual(workload, program, flags).ended.exits(0);
    test_eventual(workload, &format!("{program} {bug}"), flags).ended.exits(1).prints(anomaly);
}

#[apply(live_test!)]
fn broadcast() {
    converges("broadcast", "broadcast", "once", "lost-element");
}

#[apply(live_test!)]
fn g_set() {
    converges("g-set", "g-set", "replace", "lost-element");
}

#[apply(live_test!)]
fn counters() {
    converges("g-counter", "counter", "one-sum", "wrong-sum");
    converges("pn-counter", "counter", "one-sum", "wrong-sum");
}

#[apply(live_test!)]
fn lin_kv() {
    checks("lin-kv", &PARTITIONS, "lin-kv", "cache", &["stale-read", "lost-write", "nonlinearizable"]);
}

#[apply(live_test!)]
fn transactions() {
    // What shows first depends on which micro-ops of other transactions come between.
    let cycles = ["G0", "G1c", "G-single", "G-nonadjacent", "G2-item", "cyclic-commit-order"];
    let others = ["internal", "lost-update", "G1b", "unserializable", "no-snapshot-order"];
    let split = [&cycles[..], &others].concat();
    checks("txn-list-append", &[], "txn", "split", &split);
    checks("txn-rw-register", &[], "txn", "split", &split);
}

#[apply(live_test!)]
fn kafka() {
    checks("kafka", &[], "kafka", "alone", &["inconsistent-offsets"]);
}

#[apply(live_test!)]
fn every_fault_works_on_links_and_processes() {
    let kinds = "partition,isolate,delay,jitter,loss,duplicate,reorder,corrupt,bandwidth,kill,pause,restart";
    let flags = format!("--time-limit 8s --nemesis {kinds} --nemesis-interval 400ms --full-length");
    // What a killed node of this program had not sent to others is lost, so its verdict does not matter here.
    let verdict = test_eventual("g-set", "g-set", &flags).verdicts.remove(0);
    let coverage = verdict["coverage"].as_array().unwrap();
    assert_eq!(coverage.len(), 12);
    let took_effect = coverage.iter().filter(|fault| fault["took_effect"].as_u64() > Some(0)).count();
    assert!(took_effect > 8, "{verdict:#}");
}

#[apply(live_test!)]
fn a_low_availability_is_invalid() {
    let flags =
        ["--node-count", "2", "--nemesis", "isolate", "--nemesis-interval", "1", "--availability", "total"];
    let (code, verdict, anomalies) = run("lin-kv", &flags, &["lin-kv"]);
    assert_eq!((code, &anomalies[..]), (Some(1), &["low-availability".to_owned()][..]), "{verdict:#}");
}

#[apply(live_test!)]
fn a_run_ends_when_every_node_has_crashed() {
    let (code, verdict, _) = run("echo", &["--node-count", "2", "--time-limit", "3600"], &["echo", "crash"]);
    assert_eq!((code, verdict["ended"].as_str()), (Some(1), Some("crashed")));
    let checks = verdict["checkers"].to_string();
    assert!(checks.contains("exited with status 101"), "{checks}");
    assert!(checks.contains("this program has the bug `crash`"), "{checks}");
}

#[apply(live_test!)]
fn what_is_no_message_is_reported() {
    let (code, verdict, _) = run("echo", &["--node-count", "1"], &["echo", "chatter"]);
    let checks = verdict["checkers"].to_string();
    assert!(code == Some(1) && checks.contains("this is not JSON"), "{checks}");
    assert!(checks.contains("`request Please echo 1`"), "{checks}");
}

/// Runs something that cannot work, and returns the exit code and the error.
fn error(workload: &str, bin: &str, flags: &[&str], arguments: &[&str]) -> (Option<i32>, String) {
    let ended = rashomon(workload, Path::new(bin), flags, arguments);
    (ended.code, ended.stderr)
}

#[apply(live_test!)]
fn a_program_that_does_not_start_is_reported_with_its_last_lines() {
    let (code, text) = error("echo", "/bin/sh", &[], &["-c", "echo no disk >&2; exit 3"]);
    assert!(code == Some(254) && text.contains("exited with status 3"), "{text}");
    assert!(text.contains("  no disk"), "{text}");
    let (code, text) = error("echo", "/bin/sh", &[], &["-c", "echo Hello; cat > /dev/null"]);
    assert!(code == Some(254) && text.contains("this is not JSON") && text.contains("`Hello`"), "{text}");
}

#[apply(live_test!)]
fn a_reply_beyond_our_limits_makes_the_verdict_unknown() {
    let dest = r#"$(echo "$line" | grep -o '"c[0-9]*"' | tr -d '"')"#;
    let reply = |fields: &str| {
        format!(r#"read -r line; echo '{{"src":"n0","dest":"'{dest}'","body":{{{fields}}}}}'"#)
    };
    let deep = format!(r#""type":"echo_ok","in_reply_to":1,"echo":{}{}"#, "[".repeat(200), "]".repeat(200));
    let script = [&reply(r#""type":"init_ok","in_reply_to":1"#), &reply(&deep), "cat >&2"].join("; ");
    let ended = rashomon("echo", Path::new("/bin/sh"), &["--node-count", "1"], &["-c", &script]);
    ended.exits(2).prints("128 levels of JSON");
}

#[apply(live_test!)]
fn wrong_flags_are_refused_with_the_reason() {
    for (workload, bin, flags, reason) in [
        ("echo", "/no/program", &[][..], "--bin /no/program: there is no such file"),
        ("ecco", "/bin/sh", &[], "did you mean `echo`?"),
        ("echo", "/bin/sh", &["--nemesis", "reset"], "reset needs TCP, and the nodes of sh use pipes"),
        ("echo", "/bin/sh", &["--topology", "line"], "--topology is for the workload broadcast"),
        ("lin-kv", "/bin/sh", &["--key-count", "3"], "--key-count is for transactions and kafka"),
        ("echo", "/bin/sh", &["--concurrency", "n"], "a number from 1 to 1000"),
        ("echo", "/bin/sh", &["--availability", "99"], "from 0 to 1"),
    ] {
        let (code, text) = error(workload, bin, flags, &[]);
        assert!(code == Some(254) && text.contains(reason), "{text}");
    }
}

/// A folder with these programs, each an example with its arguments.
fn class(programs: &[(&str, &str)]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, arguments) in programs {
        let file = folder.path().join(name);
        fs::write(&file, format!("#!/bin/sh\nexec '{}' {arguments}\n", example("maelstrom").display()))
            .unwrap();
        fs::set_permissions(file, Permissions::from_mode(0o755)).unwrap();
    }
    folder
}

/// Runs a command in a folder. Returns the exit code and all output.
fn in_folder(folder: &TempDir, words: &str) -> (Option<i32>, String) {
    let ended = support::run(folder, words);
    (ended.code, ended.screen())
}

fn latest(folder: &TempDir, file: &str) -> String {
    fs::read_to_string(folder.path().join("runs/latest").join(file)).unwrap()
}

#[apply(live_test!)]
fn an_executable_is_a_system_whose_runs_can_be_replayed() {
    let folder = class(&[("kv", "lin-kv cache")]);
    let (code, text) = in_folder(&folder, "test kv -w lin-kv -t 3s --rate 200 --nemesis none");
    assert!(code == Some(1) && text.contains("register, 3 nodes"), "{text}");
    assert!(text.contains("kill (Maelstrom's rules have no crashes"), "{text}");
    let (code, text) = in_folder(&folder, "test --replay runs/latest");
    assert_eq!(code, Some(1), "{text}");
}

#[apply(live_test!)]
fn a_system_file_gives_each_node_a_folder_and_may_ask_for_crashes() {
    let folder = class(&[("ids", "unique-ids")]);
    let file = "name = 'ids'\nworkloads = ['unique-ids']\nclient.maelstrom = {}\n\
                node.command = \"sh -c 'touch started; exec $0' ./ids\"\n";
    for (key, has_kills) in [("", false), ("durable = true", true)] {
        fs::write(folder.path().join("ids.toml"), format!("{file}{key}")).unwrap();
        let (_, text) = in_folder(&folder, "test ids.toml -t 2s --nemesis-interval 200ms --keep-data");
        assert_eq!(latest(&folder, "plan.json").contains("\"kill\""), has_kills, "{text}");
        assert!(has_kills || folder.path().join("runs/latest/nodes/n0/data/started").exists(), "{text}");
    }
}

#[apply(live_test!)]
fn messages_are_duplicated_only_if_the_user_names_that_fault() {
    let folder = class(&[("ids", "unique-ids")]);
    for (faults, has_duplicates) in [("all", false), ("all,duplicate", true)] {
        let (_, text) = in_folder(
            &folder,
            &format!("test ./ids -w unique-ids -t 1s --nemesis-interval 200ms --nemesis {faults}"),
        );
        assert_eq!(latest(&folder, "plan.json").contains("\"duplicate\""), has_duplicates, "{text}");
    }
}

#[apply(live_test!)]
fn a_fault_waits_for_a_type_of_message_and_the_trace_has_its_fields() {
    let folder = class(&[("gossip", "broadcast")]);
    let plan = "version = 1\nworkload = 'broadcast'\ntime-limit = '3s'\nrate = 50\n[[nemesis.script]]\n\
                point = { request = 'spread' }\nfor = '500ms'\ndo = { fault = 'pause', target = 'one' }";
    fs::write(folder.path().join("plan.toml"), plan).unwrap();
    let (code, text) = in_folder(&folder, "test ./gossip --plan plan.toml --set settle=1s");
    assert_eq!(code, Some(0), "{text}");
    assert!(latest(&folder, "schedule.jsonl").contains(r#""request":"spread""#));
    assert!(latest(&folder, "trace.jsonl").contains(r#"\"type\":\"spread\""#));
}

#[apply(live_test!)]
fn each_program_of_a_class_gets_a_row() {
    let folder = class(&[("good", "lin-kv"), ("Müller", "lin-kv cache"), ("broken", "no-such-program")]);
    fs::write(folder.path().join("plain"), "").unwrap();
    let (code, text) =
        in_folder(&folder, "explore good Müller broken plain --seeds 1 --seed 1 -t 6s --nemesis partition");
    assert_eq!(code, Some(1), "{text}");
    let table = text.lines().find_map(|line| line.strip_prefix("  table   ")).unwrap();
    let table = fs::read_to_string(folder.path().join(table)).unwrap();
    let rows: Vec<&str> = table.lines().skip(1).collect();
    let expected = [
        ["good", "\"valid\"", "report.html"],
        ["\"Müller\",\"Müller\"", "\"invalid\"", "report.html"],
        ["broken", "\"unknown\"", "did not start"],
        ["plain", "\"unknown\"", "not executable"],
    ];
    assert_eq!(rows.len(), expected.len(), "{table}");
    for (row, parts) in rows.iter().zip(expected) {
        assert!(parts.iter().all(|part| row.contains(part)), "{table}");
    }
    assert!(rows[0].split(',').nth(4).unwrap().parse::<u64>().is_ok(), "{table}");
}
