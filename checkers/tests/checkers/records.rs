//! Records with ids that the server makes.

use rashomon_core::Validity;

use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, check};

const RECORDS: &str = "records";
const CREATE: &str = "0 invoke create 7 key=7\n0 ok create 1 key=7\n";
const MISSING: &str = r#"{"missing":"404"}"#;
const PENDING: &str = r#"{"pending":"open"}"#;

/// The history of one record with these fetches: whether each is final, and its result.
fn fetches(all: &[(bool, &str)]) -> String {
    all.iter().fold(CREATE.to_owned(), |text, (is_final, result)| {
        let value = if *is_final { "\"final\"" } else { "null" };
        format!("{text}0 invoke fetch {value} key=7\n0 ok fetch {result} key=7\n")
    })
}

#[test]
fn every_history_of_three_fetches_has_the_verdict_of_the_definition() {
    for code in 0..512_usize {
        let all = [0, 3, 6]
            .map(|shift| code >> shift)
            .map(|bits| (bits & 4 > 0, ["7", "8", MISSING, PENDING][bits & 3]));
        let expected = if all.iter().any(|&(is_final, result)| result == "8" || is_final && result != "7") {
            Validity::Invalid
        } else if all[2].1 == "7" {
            Validity::Valid
        } else {
            Validity::Unknown
        };
        assert_eq!(check(RECORDS, &fetches(&all)).valid, expected, "{all:?}");
    }
}

#[test]
fn each_anomaly_names_its_operations() {
    let lost = fetches(&[(false, "7"), (false, MISSING), (false, MISSING), (true, MISSING)]);
    assert_invalid(RECORDS, &lost, &[("lost-record", &[0, 1, 2, 3, 4, 5, 8, 9])]);
    assert_invalid(
        RECORDS,
        &fetches(&[(false, PENDING), (true, PENDING)]),
        &[("unfinished-job", &[0, 1, 4, 5])],
    );
    assert_invalid(RECORDS, &fetches(&[(false, "8")]), &[("wrong-value", &[0, 1, 2, 3])]);
    assert_invalid(RECORDS, &(CREATE.replace('7', "8") + CREATE), &[("duplicate-id", &[0, 1, 2, 3])]);
}

#[test]
fn a_record_that_was_not_fetched_proves_nothing() {
    let other = CREATE.replace('7', "8").replace('1', "2");
    assert_unknown(RECORDS, &(fetches(&[(false, "7")]) + &other), "some records have no final fetch");
    assert_unknown(RECORDS, &CREATE.repeat(2), "a key of its own");
    assert_respects_budget(RECORDS, CREATE);
}

#[test]
fn a_write_once_key_may_lag_until_its_final_read() {
    for code in 0..216_usize {
        let all = [1, 6, 36].map(|unit| code / unit % 6).map(|n| (n >= 3, ["7", "8", "null"][n % 3]));
        let expected = if all.iter().any(|&(is_final, result)| result == "8" || is_final && result != "7") {
            Validity::Invalid
        } else if all[2].1 == "7" {
            Validity::Valid
        } else {
            Validity::Unknown
        };
        let history = fetches(&all).replace("create 1", "create 7").replace("create", "write");
        assert_eq!(check("write-once", &history.replace("fetch", "read")).valid, expected, "{all:?}");
    }
}
