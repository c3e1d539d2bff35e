//! Messages, settings and extensions of simulations.

use std::process::Command;
use std::time::Duration;

use rashomon_checkers::{Budget, Checker};
use rashomon_core::{History, Validity, Verdict};
use rashomon_plan::registry::ExternalChecker;
use rashomon_search::testing::simulate;
use rashomon_systems::raft::Raft;
use rashomon_workloads::{Echo, WorkloadInfo};

use crate::mirror::{Behaviour, Replies, test};
use crate::{assert_contains, assert_reported};

struct Correct;

impl Behaviour for Correct {}

struct Wrong;

impl Behaviour for Wrong {
    fn replies() -> Replies {
        Replies::Wrongly
    }
}

struct Custom;

impl Behaviour for Custom {
    const WORKLOADS: &[&str] = &["mine"];
}

/// A checker that gives the same verdict on every history.
struct Constant(Verdict);

impl Checker for Constant {
    fn name(&self) -> &'static str {
        "constant"
    }

    fn check(&self, _: &History, _: &Budget<'_>) -> Verdict {
        self.0.clone()
    }
}

const MINE: WorkloadInfo = WorkloadInfo { name: "mine", checkers: &["constant"], ..Echo::INFO };
const ACCEPTS: ExternalChecker = ExternalChecker {
    name: "constant",
    summary: "",
    make: || Box::new(Constant(Verdict::valid("constant", "fine"))),
};
const GIVES_UP: ExternalChecker =
    ExternalChecker { make: || Box::new(Constant(Verdict::unknown("constant", "out of ideas"))), ..ACCEPTS };

#[test]
fn a_failure_has_its_anomaly_faults_report_and_command() {
    let plan = r#"{"version": 1, "simulation": {}, "both-sides": true,
        "nemesis": {"script": [{"at": "1s", "do": {"fault": "partition", "shape": "leader"}}]}}"#;
    let test = simulate::<Raft>().bug("local-read").nodes(3).rate(50).plan(plan).jobs(1);
    let outcome = test.time_limit(Duration::from_secs(3)).run().unwrap();
    assert!(assert_reported(&outcome, Validity::Invalid).original().is_dir());
    assert_eq!(outcome.nondeterminism, None);
    assert_eq!(outcome.failures[0].report, outcome.report);

    let panic = std::panic::catch_unwind(|| outcome.assert_valid()).unwrap_err();
    let seed = format!("RASHOMON_SEED={} cargo test", outcome.failures[0].seeds[0]);
    let name = "--include-ignored --exact simulation::a_failure_has_its_anomaly_faults_report_and_command";
    let parts = ["stale-read", "shrunk  faults", "partition from", &seed, name];
    assert_contains(panic.downcast_ref::<String>().unwrap(), &parts);
}

#[test]
#[should_panic(expected = "found by echo")]
fn a_violation_panics() {
    test::<Wrong>().assert_valid();
}

#[test]
fn the_variable_selects_one_seed() {
    let output = |seed| {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["--exact", "simulation::a_violation_panics", "--nocapture"]).env("RASHOMON_SEED", seed);
        String::from_utf8(command.output().unwrap().stderr).unwrap()
    };
    assert_contains(&output("77"), &["1 case", "RASHOMON_SEED=77 "]);
    assert_contains(&output("x"), &["RASHOMON_SEED is `x`"]);
}

#[test]
fn a_sweep_ends_with_its_first_failure_unless_it_keeps_going() {
    let test = test::<Wrong>().seeds(0..4).shrink_attempts(0);
    assert_eq!(test.run().unwrap().failures[0].seeds, [0]);
    assert_eq!(test.keep_going().run().unwrap().failures[0].seeds.len(), 4);
}

#[test]
#[should_panic(expected = "UNKNOWN")]
fn runs_that_prove_nothing_are_no_pass() {
    let vacuous = ExternalChecker {
        make: || Box::new(Constant(Verdict::vacuous("constant", "no evidence"))),
        ..ACCEPTS
    };
    test::<Custom>().with_workload(MINE).with_checker(vacuous).seeds(0..3).assert_valid();
}

#[test]
fn each_test_has_its_own_workload_and_checker() {
    let test = test::<Custom>().with_workload(MINE);
    test.clone().with_checker(ACCEPTS).assert_valid();
    let outcome = test.with_checker(GIVES_UP).run().unwrap();
    assert_reported(&outcome, Validity::Unknown);
    assert_contains(&outcome.failures[0].summary, &["out of ideas"]);
}

#[test]
fn a_failure_of_an_own_workload_is_shrunk() {
    struct WrongAndCustom;
    impl Behaviour for WrongAndCustom {
        const WORKLOADS: &[&str] = &["mine"];

        fn replies() -> Replies {
            Replies::Wrongly
        }
    }
    let echo = ExternalChecker { make: || rashomon_checkers::by_name("echo").unwrap(), ..ACCEPTS };
    let outcome = test::<WrongAndCustom>().with_workload(MINE).with_checker(echo).run().unwrap();
    assert_eq!(assert_reported(&outcome, Validity::Invalid).shrunk().unwrap().unwrap().after.ops, 1);
}

#[test]
fn a_system_without_a_disk_is_killed_on_request() {
    let test = simulate::<rashomon_systems::echo::Echo>().nodes(3).rate(20).seeds(0..1);
    // A run is valid only if its fault has taken effect.
    test.faults("kill").assert_valid();
}

#[test]
fn a_panic_in_a_destructor_names_its_seed() {
    struct Fragile;
    impl Behaviour for Fragile {
        fn replies() -> Replies {
            Replies::AndPanicsInDrop
        }
    }
    let test = test::<Fragile>().nodes(1).seeds(7..9);
    assert_contains(&test.run().unwrap_err().to_string(), &["panicked", "RASHOMON_SEED=7 "]);
}

#[test]
fn a_system_that_does_not_start_names_its_seed() {
    struct Broken;
    impl Behaviour for Broken {
        fn replies() -> Replies {
            panic!("no quorum")
        }
    }
    let outcome = test::<Broken>().seeds(7..9).run().unwrap();
    assert_eq!(outcome.validity, Validity::Unknown);
    assert_contains(&outcome.to_string(), &["did not start", "quorum", "RASHOMON_SEED=7 "]);
}

#[test]
fn wrong_settings_are_errors() {
    struct Misnamed;
    impl Behaviour for Misnamed {
        const NAME: &str = "My Raft";
    }
    struct Unchecked;
    impl Behaviour for Unchecked {
        const WORKLOADS: &[&str] = &[];
    }
    let correct = test::<Correct>;
    for (test, expected) in vec![
        (correct().seeds(3..3), "no seed"),
        (correct().nodes(0), "0 nodes"),
        (correct().faults("kil"), "kill"),
        (correct().option("speed", 1), "speed"),
        (correct().plan("version = 1\nnods = 3"), "the plan:2"),
        (correct().with_workload(Echo::INFO), "two workloads"),
        (correct().with_workload(MINE), "never run"),
        (correct().with_checker(ACCEPTS), "never run"),
        (correct().with_checker(ExternalChecker { name: "echo", ..ACCEPTS }), "two checkers"),
        (test::<Unchecked>(), "needs `workloads` or `invariants`"),
        (test::<Misnamed>(), "cannot name a system"),
        (test::<Custom>(), "with_workload"),
        (test::<Custom>().with_workload(MINE), "with_checker"),
    ] {
        assert_contains(&test.run().unwrap_err().to_string(), &[expected]);
    }
}
