//! Servers in virtual time. The server is the program in `programs/store`.

use std::fs;

use serde_json::Value;
use tempfile::TempDir;

use crate::support::{self, store};

fn folder_with(overrides: &str) -> TempDir {
    store::folder(&format!("workloads = ['read-write']\n{overrides}"), "{}")
}

fn read(folder: &TempDir, file: &str) -> String {
    fs::read_to_string(folder.path().join("runs/latest").join(file)).unwrap()
}

pub(crate) fn a_seed_repeats_its_history_and_its_logs_under_each_fault() {
    let folder = folder_with("nodes = 2");
    let files = |seed: u64, faults: &str| {
        let flags = format!("--seed {seed} --nemesis {faults} --nemesis-interval 300ms -t 5s --rate 40");
        let ended = support::run(&folder, &format!("sim store.toml {flags}"));
        assert!(matches!(ended.code, Some(0 | 2)), "{}", ended.screen());
        ["history.jsonl", "nodes/n1/stderr.log"].map(|file| read(&folder, file))
    };
    for faults in
        ["kill,restart,stop,pause,clock,drain", "partition,delay,loss,reorder,reset,stall,blackhole"]
    {
        let [first, again, other] = [1, 1, 2].map(|seed| files(seed, faults));
        assert_eq!(first, again);
        assert_ne!(first[0], other[0]);
        assert!(
            first[0].contains(r#""type":"ok""#) && first[0].contains(r#""process":"nemesis""#),
            "{}",
            first[0]
        );
    }
}

pub(crate) fn a_flaw_is_invalid_unless_it_is_known() {
    let known = "[[known]]\nanomaly = ['lost-write', 'stale-read', 'lost-update', 'data-loss']\nreason = 'it has no disk'";
    let folder = folder_with(known);
    let sim = "sim store.toml --seed 1 --nemesis kill -t 3s --no-shrink";
    support::run(&folder, sim).exits(0).prints("VALID").prints("Only real time has");
    let flawed = format!("{sim} --set behaviour=in-memory");
    support::run(&folder, &flawed).exits(0).prints("KNOWN");
    support::run(&folder, &format!("{flawed} --no-known")).exits(1).prints("--no-known");
}

pub(crate) fn a_search_finds_a_lost_write_in_virtual_time_and_shrinks_it_there() {
    let folder = folder_with("settings.behaviour = 'in-memory'");
    let search = "explore store.toml --budget 30m --seed 1 --jobs 1 -t 3s --nemesis kill --rate 20 --json";
    let suite: Value = support::run(&folder, search).exits(1).json();
    assert_eq!(suite["cases"][0]["name"], "seed 1 in virtual time", "{suite:#}");
    let result: Value = support::run(&folder, "shrink --json").exits(0).json();
    assert!(result["shrunk"]["after"]["ops"].as_u64().unwrap() <= 10, "{result:#}");
    let mut repeat = support::command(&folder, "sim --plan");
    support::feed_command(repeat.arg(result["plan"].as_str().unwrap()), "").exits(1);
}

pub(crate) fn what_only_real_time_has_is_refused_with_its_cause() {
    let datagram = "node.init = ['logger --udp --server 10.77.0.2 hello']\nnodes = 2";
    for (overrides, flags, text) in [
        ("", "--nemesis power-off", "power-off cannot be injected: only real time has it"),
        ("settings.behaviour = 'cannot-start'", "", "it did not start in virtual time"),
        (datagram, "", "it uses UDP between machines"),
    ] {
        let folder = folder_with(overrides);
        support::run(&folder, &format!("sim store.toml --seed 1 {flags}")).exits(254).logs(text);
    }
    support::run(folder_with(""), "sim compose.yaml").exits(254).logs("only real time has Compose projects");
}
