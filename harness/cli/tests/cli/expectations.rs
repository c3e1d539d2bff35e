//! What the output says about seeded bugs and flawed designs.

use serde_json::Value;

use crate::support::{Ended, run};

fn rashomon(arguments: &str) -> Ended {
    run(tempfile::tempdir().unwrap(), arguments)
}

#[test]
fn a_bug_that_did_not_show_comes_with_a_command_that_finds_it() {
    let calm = "sim raft --bug leader-counts-twice --nodes 1 --nemesis none --time-limit 2s --rate 50";
    let search = "sim raft --bug leader-counts-twice --seeds 2000";
    for seeds in ["--seed 1", "--seeds 2"] {
        rashomon(&format!("{calm} {seeds}"))
            .exits(0)
            .prints("leader-counts-twice did not show")
            .prints(search);
    }
    assert!(!rashomon(&format!("{search} --no-shrink --no-trace")).exits(1).stdout.contains("did not show"));
}

#[test]
fn redlock_says_that_it_fails_by_design() {
    rashomon("sim redlock --seeds 2000 --no-shrink --no-trace")
        .exits(1)
        .prints("redlock fails by design: a holder");
    rashomon("list systems redlock").exits(0).prints("fails by design");
}

#[test]
fn the_bugs_of_one_system_can_be_listed() {
    let bugs: Vec<Value> = rashomon("list bugs raft --json").exits(0).json();
    assert!(!bugs.is_empty() && bugs.iter().all(|bug| bug["system"] == "raft"));
    rashomon("list bugs rafft").exits(254).logs("raft");
    rashomon("list faults raft").exits(254).logs("takes no name");
}
