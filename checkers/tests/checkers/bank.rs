//! A hand-written bad history for each anomaly of a bank, and similar valid histories.

use rashomon_checkers::coordination::atomic_commitment::AtomicCommitment;
use rashomon_checkers::formats::{Format, read as read_recording};
use rashomon_checkers::isolation::bank::{Bank, EqualBalances};
use rashomon_checkers::linearizable::Linearizable;
use rashomon_checkers::linearizable::models;
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, Checker, Question, check};
use rashomon_core::{Validity, Verdict};

use crate::verdicts::{assert_anomaly, assert_is_valid};

const FIRST_BALANCES: EqualBalances = EqualBalances { accounts: 2, balance: 10 };

fn atomic(text: &str) -> Verdict {
    AtomicCommitment.check(&history(text), &Budget::unlimited())
}

fn bank(text: &str) -> Verdict {
    Bank::new(FIRST_BALANCES).check(&history(text), &Budget::unlimited())
}

fn strict(text: &str) -> Verdict {
    Linearizable::new(models::Bank::new(FIRST_BALANCES)).check(&history(text), &Budget::unlimited())
}

/// `process` moves `amount` from account 0 to 1, as transfer `id`. The operation completes with the kind
/// `end`.
fn transfer(process: u64, id: u64, amount: u64, end: &str) -> String {
    let value = format!(r#"{{"id":{id},"from":0,"to":1,"amount":{amount}}}"#);
    format!("{process} invoke transfer {value}\n{process} {end} transfer {value}\n")
}

/// A read that returns the balance and the transfers of account 0, and of account 1.
fn read(process: u64, zero: (i64, &str), one: (i64, &str)) -> String {
    let line = |(balance, ids): (i64, &str)| format!(r#"{{"balance":{balance},"transfers":[{ids}]}}"#);
    format!(
        "{process} invoke read node=n2\n{process} ok read {{\"0\":{},\"1\":{}}} node=n2\n",
        line(zero),
        line(one)
    )
}

#[test]
fn committed_and_aborted_transfers_are_valid() {
    let text = transfer(0, 1, 3, "ok") + &transfer(0, 2, 1, "fail") + &read(1, (7, "1"), (13, "1"));
    assert_is_valid(&atomic(&text));
    assert_is_valid(&bank(&text));
    assert_is_valid(&strict(&text));
}

#[test]
fn an_account_may_list_its_transfers_in_any_order() {
    let text = transfer(0, 2, 3, "ok")
        + &transfer(0, 1, 1, "ok")
        + &read(1, (6, "1,2"), (14, "2,1"))
        + &read(1, (6, "2,1"), (14, "1,2"));
    for check in [atomic, bank, strict] {
        assert_is_valid(&check(&text));
    }
}

#[test]
fn an_overdraft_between_two_reads_is_not_linearizable() {
    let back = transfer(0, 1, 5, "ok").replace(r#""from":0,"to":1"#, r#""from":1,"to":0"#);
    let (large, last) = (transfer(0, 2, 12, "ok"), read(1, (3, "1,2"), (17, "1,2")));
    assert_is_valid(&strict(&format!("{back}{large}{last}")));
    assert_eq!(strict(&format!("{large}{back}{last}")).valid, Validity::Invalid);
}

#[test]
fn a_stale_read_is_shown_with_the_transfer_that_it_missed() {
    let transfers: String = (1..=4).map(|id| transfer(0, id, 1, "ok")).collect();
    let verdict = strict(&(transfers + &read(1, (7, "4,2,1"), (13, "4,2,1"))));
    assert_eq!(verdict.anomalies[0].details["core"], serde_json::json!([4, 8]));
}

#[test]
fn partial_visibility() {
    let text = transfer(0, 1, 3, "ok") + &read(1, (7, "1"), (10, ""));
    assert_anomaly(
        &atomic(&text),
        "partial-visibility",
        &[0, 1, 2, 3],
        "a read from n2 (op 2) shows transfer 1 from account 0 to 1 (op 0) on account 0 but not on account 1",
    );
    assert_anomaly(
        &bank(&text),
        "wrong-total",
        &[2, 3],
        "n2 (op 2) returned the balances [7, 10], whose total is 17 instead of 20",
    );
    assert_eq!(strict(&text).valid, Validity::Invalid);
}

#[test]
fn two_partial_transfers_that_cancel_out_are_found() {
    let back = r#"{"id":2,"from":1,"to":0,"amount":3}"#;
    let text = transfer(0, 1, 3, "ok")
        + &format!("0 invoke transfer {back}\n0 ok transfer {back}\n")
        + &read(1, (10, "1,2"), (10, ""));
    assert_is_valid(&bank(&text));
    assert_eq!(atomic(&text).anomalies.len(), 2, "one for each transfer");
}

#[test]
fn aborted_read() {
    let text = transfer(0, 1, 3, "fail") + &read(1, (7, "1"), (13, "1"));
    assert_anomaly(
        &atomic(&text),
        "aborted-read",
        &[0, 1, 2, 3],
        "transfer 1 from account 0 to 1 (op 0) failed, so it did not happen, but a read from n2 (op 2) shows it",
    );
    assert_is_valid(&bank(&text));
    assert_eq!(strict(&text).valid, Validity::Invalid);
    assert_is_valid(&atomic(&text.replace("fail", "info")));
    assert_is_valid(&strict(&text.replace("fail", "info")));
}

#[test]
fn lost_commit() {
    let text = transfer(0, 2, 1, "ok")
        + &transfer(0, 1, 3, "ok")
        + &read(1, (9, "2"), (11, "2"))
        + &read(1, (9, "2"), (11, "2"));
    assert_anomaly(
        &atomic(&text),
        "lost-commit",
        &[2, 3, 4, 5],
        "transfer 1 from account 0 to 1 (op 2) was acknowledged, but a read from n2 (op 4), which began later, does not \
         show it, and neither does any read after it",
    );
    assert_is_valid(&bank(&text));
    assert_eq!(strict(&text).valid, Validity::Invalid);
}

#[test]
fn a_stale_read_is_atomic_and_not_linearizable() {
    let text = transfer(0, 1, 3, "ok") + &read(1, (10, ""), (10, "")) + &read(1, (7, "1"), (13, "1"));
    assert_is_valid(&atomic(&text));
    assert_is_valid(&bank(&text));
    assert_eq!(strict(&text).valid, Validity::Invalid);
}

#[test]
fn reversed_decision() {
    let text = transfer(0, 1, 3, "info") + &read(1, (7, "1"), (13, "1")) + &read(2, (10, ""), (10, ""));
    assert_anomaly(
        &atomic(&text),
        "reversed-decision",
        &[0, 1, 2, 3, 4, 5],
        "a read from n2 (op 2) shows transfer 1 from account 0 to 1 (op 0), but a read from n2 (op 4), which began \
         later, does not show it, and neither does any read after it",
    );
    assert_is_valid(&atomic(
        &(transfer(0, 1, 3, "info") + &transfer(1, 2, 1, "ok") + &read(1, (9, "2"), (11, "2"))),
    ));
}

#[test]
fn phantom_transfer() {
    let text = read(1, (7, "1"), (13, "1"));
    assert_anomaly(
        &atomic(&text),
        "phantom-transfer",
        &[0, 1],
        "a read from n2 (op 0) shows transfer 1, but no operation requested it",
    );
    let late = atomic(&(text + &transfer(0, 1, 3, "ok") + &read(1, (7, "1"), (13, "1"))));
    assert!(late.anomalies[0].because.ends_with("but it was requested later, in op 2"), "{late:?}");
}

#[test]
fn duplicate_effect() {
    let text = transfer(0, 1, 3, "ok") + &read(1, (4, "1,1"), (16, "1,1"));
    assert_anomaly(
        &atomic(&text),
        "duplicate-effect",
        &[0, 1, 2, 3],
        "a read from n2 (op 2) shows transfer 1 from account 0 to 1 (op 0) more than once on account 0",
    );
    assert_is_valid(&bank(&text));
    assert_eq!(strict(&text).valid, Validity::Invalid);
}

#[test]
fn misplaced_effect() {
    let text = transfer(0, 1, 3, "ok").replace(r#""to":1"#, r#""to":5"#) + &read(1, (7, "1"), (13, "1"));
    let verdict = atomic(&text);
    let names: Vec<&str> = verdict.anomalies.iter().map(|anomaly| anomaly.name.as_str()).collect();
    assert_eq!(names, ["partial-visibility", "misplaced-effect"]);
}

#[test]
fn lost_update() {
    let text = transfer(0, 1, 3, "ok") + &transfer(0, 2, 1, "ok") + &read(1, (9, "1,2"), (14, "1,2"));
    let verdict = bank(&text);
    assert_eq!(verdict.anomalies[0].name, "wrong-total");
    assert_eq!(
        verdict.anomalies[1].because,
        "n2 (op 4) returned 9 for account 0, but the first balance 10 and the transfers [1, 2] make 6"
    );
    assert_eq!(verdict.anomalies[1].events, [0, 1, 2, 3, 4, 5]);
}

#[test]
fn negative_balance() {
    let text = transfer(0, 1, 12, "ok") + &read(1, (-2, "1"), (22, "1"));
    assert_anomaly(&bank(&text), "negative-balance", &[2, 3], "n2 (op 2) returned -2 for account 0");
    assert_is_valid(&atomic(&text));
}

#[test]
fn wrong_accounts() {
    let verdict = bank("0 invoke read\n0 ok read {\"0\":20}");
    assert_anomaly(
        &verdict,
        "wrong-accounts",
        &[0, 1],
        "the read (op 0) returned the accounts [0], but the bank has [0, 1]",
    );
}

#[test]
fn balances_without_transfers_are_added_up() {
    assert_is_valid(&bank("0 invoke read\n0 ok read {\"0\":3,\"1\":17}"));
    assert_eq!(bank("0 invoke read\n0 ok read {\"0\":3,\"1\":18}").anomalies[0].name, "wrong-total");
    let plain = atomic("0 invoke read\n0 ok read {\"0\":3,\"1\":17}");
    assert_eq!(plain.valid, Validity::Unknown);
    assert!(plain.summary.contains("must return the transfers"), "{}", plain.summary);
}

#[test]
fn banks_are_checked_separately() {
    let text = transfer(0, 1, 3, "ok").replace('\n', " key=a\n")
        + &read(1, (10, ""), (10, "")).replace('\n', " key=b\n");
    assert_eq!(atomic(&text).valid, Validity::Unknown, "no read of that bank");
    assert_is_valid(&bank(&text));
}

#[test]
fn a_bank_that_cannot_be_read_after_the_last_fault_is_unknown() {
    let before = transfer(0, 1, 3, "ok") + &read(1, (7, "1"), (13, "1")) + &transfer(0, 2, 1, "info");
    let healed = "nemesis info kill\nnemesis info heal\n";
    let failed = "5 invoke read\n5 fail read\n6 invoke read\n6 fail read\n";
    let verdict = atomic(&(before.clone() + healed + failed));
    assert_eq!(verdict.valid, Validity::Unknown);
    assert_eq!(
        verdict.unknown,
        [
            "AC5: the bank could not be read after all faults were healed; the transfers without a known outcome are ops \
             [4]"
        ]
    );
    assert_is_valid(&atomic(&(before + healed + failed + &read(6, (7, "1"), (13, "1")))));
}

#[test]
fn a_history_in_which_no_read_shows_a_transfer_is_unknown() {
    for text in ["", &transfer(0, 1, 3, "ok"), "0 invoke read\n0 fail read"] {
        assert_eq!(atomic(text).valid, Validity::Unknown);
        assert_eq!(bank(text).valid, Validity::Unknown);
    }
    assert_eq!(atomic(&read(0, (10, ""), (10, ""))).valid, Validity::Unknown, "no read showed a transfer");
}

#[test]
fn malformed_operations_are_named_and_make_the_verdict_unknown() {
    let reason = |text: &str| atomic(text).summary;
    assert!(reason("0 invoke deposit 5").contains("op 0: a bank has no operation `deposit`"));
    assert!(reason("0 invoke transfer 5").contains("op 0: a transfer has an id"));
    assert!(reason("0 invoke read\n0 ok read 5").contains("op 0: a read of a bank returns"));
    let twice = transfer(0, 1, 3, "ok") + &transfer(0, 1, 3, "ok");
    assert!(reason(&twice).contains("op 2: transfer 1 was already requested in op 0"));
    assert_eq!(bank("0 invoke read\n0 ok read 5").valid, Validity::Unknown);
}

#[test]
fn an_exhausted_budget_is_unknown() {
    let text = transfer(0, 1, 3, "ok") + &read(1, (7, "1"), (13, "1"));
    let history = history(&text);
    for budget in [Budget::new(usize::MAX, &|| true), Budget::new(1, &|| false)] {
        let checkers: [&dyn Checker; 2] = [&AtomicCommitment, &Bank::new(FIRST_BALANCES)];
        for checker in checkers {
            let verdict = checker.check(&history, &budget);
            assert_eq!(verdict.valid, Validity::Unknown, "{verdict:?}");
            assert!(verdict.summary.contains("budget exhausted"), "{}", verdict.summary);
        }
    }
}

#[test]
fn a_recording_of_transfers_is_recognized_as_a_bank() {
    let accounts = |balances: [i64; 6], ids: [&str; 6]| {
        let line = |place: usize| {
            format!(r#""{place}":{{"balance":{},"transfers":[{}]}}"#, balances[place], ids[place])
        };
        (0..6).map(line).collect::<Vec<String>>().join(",")
    };
    let with_transfer = |accounts: String| {
        let ops = transfer(0, 1, 3, "ok") + &format!("1 invoke read\n1 ok read {{{accounts}}}\n");
        let lines: Vec<String> =
            history(&ops).ops().iter().map(|op| serde_json::to_string(op).unwrap()).collect();
        format!("{}\n{}\n", rashomon_core::history::HEADER, lines.join("\n"))
    };
    let checked = |accounts: String, checker: Option<&str>| {
        let recording = {
            let text = with_transfer(accounts);
            read_recording(Format::detect(&text).unwrap(), &text).unwrap()
        };
        let question = Question { checker: checker.map(str::to_owned), ..Question::default() };
        check(&recording, &question, &Budget::unlimited()).unwrap()
    };
    let current = || accounts([17, 23, 20, 20, 20, 20], ["1", "1", "", "", "", ""]);
    let stale = || accounts([20; 6], [""; 6]);
    for checker in [None, Some("bank"), Some("atomic-commitment"), Some("linearizable-bank")] {
        assert_is_valid(&checked(current(), checker));
    }
    assert_eq!(checked(stale(), None).valid, Validity::Invalid, "linearizability is checked by default");
    assert_is_valid(&checked(stale(), Some("bank")));
    // Without transfers in the reads only the total can be checked.
    let balances = || r#""0":17,"1":23,"2":20,"3":20,"4":20,"5":20"#.to_owned();
    assert_is_valid(&checked(balances(), None));
}
