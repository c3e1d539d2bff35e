//! The monitor of registers.

use std::collections::BTreeSet;

use proptest::prelude::*;
use rashomon_checkers::generate::{HistoryConfig, HistoryKind};
use rashomon_checkers::linearizable::Linearizable;
use rashomon_checkers::linearizable::models::Register;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::{History, Kind, Seed, Validity, Value};
use serde_json::json;

use super::agreement::assert_agreement;
use crate::histories::{apply_to_register, cases, choices, observe, random_results, register};

/// Whether the conditions of the monitor are met: every value was written only once.
fn monitor_applies(history: &History) -> bool {
    let mut written = BTreeSet::from(["null".to_owned()]);
    history.pairs().filter(|pair| pair.outcome() != Kind::Fail).all(|pair| {
        match (pair.invoke.f.as_str(), &pair.invoke.value) {
            ("write", value) => written.insert(value.to_string()),
            // A cas that changes nothing is a read.
            ("cas", both) => both[0] == both[1] || written.insert(both[1].to_string()),
            _ => true,
        }
    })
}

fn check(history: &History) -> Result<(), TestCaseError> {
    assert_agreement(&Register::cas(), history, "register-monitor", monitor_applies(history))
}

/// Regression test: the search must accept reads that overlap a later write.
#[test]
fn a_long_search_has_no_false_positive() {
    for seed in [2, 3, 5] {
        let config = HistoryConfig { operations: 6_000, clients: 10, open_per_mille: 10, seed: Seed(seed) };
        let history =
            History::new(HistoryKind::Register.generate(config, None).collect()).expect("a history");
        let verdict = Linearizable::new(Register::cas()).by_search().check(&history, &Budget::unlimited());
        assert_eq!(verdict.valid, Validity::Valid, "seed {seed}: {}", verdict.summary);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(400), ..ProptestConfig::default() })]

    #[test]
    fn registers_with_random_results(choices in choices(9)) {
        check(&random_results(4, 9, &choices, register(0)))?;
    }

    #[test]
    fn registers_with_some_repeated_values(choices in choices(8)) {
        check(&random_results(4, 8, &choices, register(9)))?;
    }

    #[test]
    fn nearly_valid_registers(choices in choices(11)) {
        check(&observe(4, 11, &choices, Value::Null, register(0), apply_to_register))?;
    }

    #[test]
    fn long_registers(choices in choices(60)) {
        let history = observe(6, 60, &choices, Value::Null, register(0), apply_to_register);
        let checker = Linearizable::new(Register::cas());
        let monitored = checker.check(&history, &Budget::unlimited());
        let searched = checker.by_search().check(&history, &Budget::unlimited());
        prop_assert_eq!(monitored.valid, searched.valid, "{:?}\n{:?}", monitored, searched);
        for anomaly in &monitored.anomalies {
            prop_assert_eq!(&anomaly.details["minimal"], &json!(true));
            let ops = anomaly.details["ops"].as_array().expect("ops");
            let pending = ops.iter().filter(|op| op["outcome"] == "info").count();
            let core = anomaly.details["core"].as_array().expect("a core");
            prop_assert!(core.len() <= 4 + pending, "{:?}", anomaly);
        }
    }
}
