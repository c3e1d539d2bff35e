//! A hand-written bad history for each anomaly of critical sections and locks, and similar valid histories.

use rashomon_checkers::coordination::critical_sections::CriticalSections;
use rashomon_checkers::linearizable::Linearizable;
use rashomon_checkers::linearizable::models::Mutex;
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::{Validity, Verdict};

fn check(text: &str) -> Verdict {
    CriticalSections.check(&history(text), &Budget::unlimited())
}

/// Two sections, one after the other, and then a read of the journal.
fn two_sections(journal: &str) -> Verdict {
    check(&format!(
        "0 invoke work 1\n0 ok work {{\"token\":1,\"read\":0,\"wrote\":2}}\n\
         1 invoke work 2\n1 ok work {{\"token\":2,\"read\":2,\"wrote\":4}}\n\
         2 invoke read\n2 ok read {journal}"
    ))
}

/// Two concurrent sections without a known outcome, a third that is acknowledged, and then a read of the
/// journal.
fn two_pending_sections(journal: &str) -> Verdict {
    check(&format!(
        "0 invoke work 1\n1 invoke work 2\n0 info work 1\n1 info work 2\n\
         3 invoke work 3\n3 ok work {{\"token\":9,\"read\":7,\"wrote\":8}}\n2 invoke read\n2 ok read {journal}"
    ))
}

#[track_caller]
fn assert_anomaly(verdict: &Verdict, name: &str) {
    assert_eq!(verdict.valid, Validity::Invalid, "{verdict:?}");
    let names: Vec<&str> = verdict.anomalies.iter().map(|anomaly| anomaly.name.as_str()).collect();
    assert!(names.contains(&name), "{names:?}");
    for anomaly in &verdict.anomalies {
        assert!(!anomaly.events.is_empty() && !anomaly.because.is_empty(), "{anomaly:?}");
    }
}

const FIRST: &str = r#"[1,1,"read",0],[1,1,"write",1],[1,1,"write",2]"#;
const SECOND: &str = r#"[2,2,"read",2],[2,2,"write",3],[2,2,"write",4]"#;

#[test]
fn consecutive_sections_are_valid() {
    let verdict = two_sections(&format!("[{FIRST},{SECOND}]"));
    assert_eq!(verdict.valid, Validity::Valid, "{verdict:?}");
    assert_eq!(verdict.stats["confirmed"], 2);
}

#[test]
fn a_section_without_a_known_outcome_may_have_done_any_part() {
    let third = r#"[3,9,"read",7],[3,9,"write",8]"#;
    // The third section read 7. The two pending ones explain it with different numbers of writes.
    for journal in [
        r#"[1,1,"read",0],[1,1,"write",1],[1,1,"write",2],[1,1,"write",3],[2,2,"read",3],[2,2,"write",4],[2,2,"write",5],[2,2,"write",6],[2,2,"write",7]"#,
        r#"[2,2,"read",0],[2,2,"write",1],[2,2,"write",2],[2,2,"write",3],[2,2,"write",4],[2,2,"write",5],[2,2,"write",6],[2,2,"write",7],[1,3,"read",7]"#,
    ] {
        let verdict = two_pending_sections(&format!("[{journal},{third}]"));
        assert_eq!(verdict.valid, Validity::Valid, "{verdict:?}");
    }
}

#[test]
fn overlapping_sections() {
    let verdict = check(
        "0 invoke work 1\n1 invoke work 2\n1 ok work {\"token\":2,\"read\":0,\"wrote\":2}\n\
         0 ok work {\"token\":1,\"read\":0,\"wrote\":2}\n2 invoke read\n\
         2 ok read [[1,1,\"read\",0],[2,2,\"read\",0],[2,2,\"write\",1],[2,2,\"write\",2],[1,1,\"write\",1],[1,1,\"write\",2]]",
    );
    assert_anomaly(&verdict, "overlapping-sections");
    assert_anomaly(&verdict, "stale-token");
    assert_anomaly(&verdict, "lost-update");
    assert_eq!(
        verdict.anomalies[0].because,
        "work 1 (op 0) wrote 1 at the resource and overwrote 2 after work 2 (op 1) had begun there: both were in their \
         critical section"
    );
    assert_eq!(verdict.anomalies[0].events, [0, 1, 2, 3, 4, 5]);
}

#[test]
fn an_overlap_is_found_without_tokens() {
    let verdict = check(
        "0 invoke work 1\n1 invoke work 2\n1 ok work {\"token\":null,\"read\":0,\"wrote\":1}\n0 info work 1\n\
         2 invoke read\n2 ok read [[1,null,\"read\",0],[2,null,\"read\",0],[2,null,\"write\",1],[1,null,\"write\",1]]",
    );
    assert_anomaly(&verdict, "overlapping-sections");
}

#[test]
fn stale_token() {
    assert_anomaly(&two_pending_sections(r#"[[1,2,"read",0],[2,1,"read",0],[3,9,"read",7]]"#), "stale-token");
}

#[test]
fn token_reuse() {
    assert_anomaly(&two_pending_sections(r#"[[1,2,"read",0],[2,2,"read",0]]"#), "token-reuse");
    let verdict = check(
        "0 invoke work 1\n1 invoke work 2\n0 ok work {\"token\":1,\"read\":0,\"wrote\":1}\n\
         1 ok work {\"token\":1,\"read\":1,\"wrote\":2}\n2 invoke read\n2 ok read []",
    );
    assert_anomaly(&verdict, "token-reuse");
}

#[test]
fn token_changed() {
    assert_anomaly(&two_pending_sections(r#"[[1,1,"read",0],[1,2,"write",1]]"#), "token-changed");
}

#[test]
fn token_went_back() {
    let verdict = check(
        "0 invoke work 1\n0 ok work {\"token\":5,\"read\":0,\"wrote\":1}\n\
         1 invoke work 2\n1 ok work {\"token\":4,\"read\":1,\"wrote\":2}\n2 invoke read\n2 ok read []",
    );
    assert_anomaly(&verdict, "token-went-back");
}

#[test]
fn lost_update() {
    let verdict = check(
        "0 invoke work 1\n1 invoke work 2\n0 ok work {\"token\":1,\"read\":0,\"wrote\":2}\n\
         1 ok work {\"token\":2,\"read\":0,\"wrote\":2}",
    );
    assert_anomaly(&verdict, "lost-update");
    assert_eq!(verdict.anomalies[0].events, [0, 1, 2, 3]);
}

#[test]
fn lost_effect() {
    assert_anomaly(&two_sections(&format!("[{FIRST}]")), "lost-effect");
    assert_anomaly(
        &two_sections(&format!("[{FIRST},{}]", r#"[2,2,"read",2],[2,2,"write",3]"#)),
        "lost-effect",
    );
    let shrunk = check(
        "0 invoke work 1\n0 ok work {\"token\":1,\"read\":0,\"wrote\":1}\n1 invoke work 2\n\
         2 invoke read\n2 ok read [[1,1,\"read\",0],[1,1,\"write\",1],[2,2,\"read\",1]]\n\
         2 invoke read\n2 ok read [[1,1,\"read\",0],[1,1,\"write\",1]]",
    );
    assert_anomaly(&shrunk, "lost-effect");
}

#[test]
fn an_effect_that_happens_after_a_read_began_is_not_lost() {
    let verdict = check(
        "2 invoke read\n0 invoke work 1\n0 ok work {\"token\":1,\"read\":0,\"wrote\":1}\n2 ok read []\n\
         2 invoke read\n2 ok read [[1,1,\"read\",0],[1,1,\"write\",1]]",
    );
    assert_eq!(verdict.valid, Validity::Valid, "{verdict:?}");
}

#[test]
fn rewritten_journal() {
    let verdict = check(
        "0 invoke work 1\n1 invoke work 2\n0 info work 1\n1 ok work {\"token\":2,\"read\":0,\"wrote\":1}\n\
         2 invoke read\n2 ok read [[1,1,\"read\",0]]\n\
         2 invoke read\n2 ok read [[2,2,\"read\",0],[2,2,\"write\",1]]",
    );
    assert_anomaly(&verdict, "rewritten-journal");
}

#[test]
fn phantom_effect() {
    assert_anomaly(&two_pending_sections(r#"[[7,1,"read",0]]"#), "phantom-effect");
    let verdict = check(
        "0 invoke work 1\n0 fail work 1\n1 invoke work 2\n1 ok work {\"token\":2,\"read\":0,\"wrote\":1}\n\
         2 invoke read\n2 ok read [[1,1,\"read\",0],[2,2,\"read\",0],[2,2,\"write\",1]]",
    );
    assert_anomaly(&verdict, "phantom-effect");
    let verdict = check(
        "1 invoke work 2\n1 ok work {\"token\":2,\"read\":0,\"wrote\":1}\n\
         2 invoke read\n2 ok read [[2,2,\"read\",0],[2,2,\"write\",1],[1,3,\"read\",1]]\n0 invoke work 1\n0 info work 1",
    );
    assert_anomaly(&verdict, "phantom-effect");
}

#[test]
fn repeated_effect() {
    assert_anomaly(&two_sections(&format!("[{FIRST},[1,1,\"write\",2],{SECOND}]")), "repeated-effect");
    assert_anomaly(&two_pending_sections(r#"[[1,1,"write",1]]"#), "repeated-effect");
}

#[test]
fn wrong_read() {
    assert_anomaly(&two_pending_sections(r#"[[1,1,"read",0],[1,1,"write",1],[2,2,"read",0]]"#), "wrong-read");
}

#[test]
fn wrong_answer() {
    let verdict = check(
        "0 invoke work 1\n0 ok work {\"token\":3,\"read\":0,\"wrote\":1}\n\
         2 invoke read\n2 ok read [[1,1,\"read\",0],[1,1,\"write\",1]]",
    );
    assert_anomaly(&verdict, "wrong-answer");
}

#[test]
fn out_of_order() {
    let verdict = check(
        "0 invoke work 1\n0 ok work {\"token\":null,\"read\":1,\"wrote\":2}\n\
         1 invoke work 2\n1 info work 2\n2 invoke read\n\
         2 ok read [[2,null,\"read\",0],[2,null,\"write\",1],[1,null,\"read\",1],[1,null,\"write\",2]]",
    );
    assert_anomaly(&verdict, "out-of-order");
}

#[test]
fn a_history_without_effects_is_unknown() {
    assert_eq!(check("0 invoke work 1\n0 info work 1\n1 invoke read\n1 ok read []").valid, Validity::Unknown);
    let unseen = check("0 invoke work 1\n0 ok work {\"token\":1,\"read\":0,\"wrote\":1}");
    assert_eq!(unseen.valid, Validity::Unknown);
    assert!(unseen.summary.contains("too little tested"), "{}", unseen.summary);
}

#[test]
fn malformed_operations_are_named_and_make_the_verdict_unknown() {
    let reason = |text: &str| {
        let verdict = check(text);
        assert_eq!(verdict.valid, Validity::Unknown, "{verdict:?}");
        verdict.summary
    };
    let ok = "0 invoke work 1\n0 ok work {\"token\":1,\"read\":0,\"wrote\":1}\n";
    assert!(reason(&format!("{ok}1 invoke read\n1 ok read 7")).contains("op 3: a read returns a journal"));
    assert!(reason(&format!("{ok}1 invoke read\n1 ok read [[1]]")).contains("op 3: [1] is not an effect"));
    assert!(reason(&format!("{ok}1 invoke work 1")).contains("op 2: work 1 is requested a second time"));
    assert!(reason(&format!("{ok}1 invoke zap")).contains("no operation `zap`"));
    assert!(reason("0 invoke work 1\n0 ok work 5").contains("op 1: work returns"));
}

fn mutex(text: &str) -> Validity {
    Linearizable::new(Mutex::plain()).check(&history(text), &Budget::unlimited()).valid
}

fn fenced(text: &str) -> Validity {
    Linearizable::new(Mutex::fenced()).check(&history(text), &Budget::unlimited()).valid
}

#[test]
fn a_mutex_has_one_owner() {
    let taken = "0 invoke acquire\n0 ok acquire\n1 invoke acquire\n";
    assert_eq!(mutex(&format!("{taken}0 invoke release\n0 ok release\n1 ok acquire")), Validity::Valid);
    assert_eq!(mutex(&format!("{taken}1 ok acquire")), Validity::Invalid);
    assert_eq!(mutex("0 invoke acquire\n0 ok acquire\n1 invoke release\n1 ok release"), Validity::Invalid);
    let open = "0 invoke acquire\n0 info acquire\n1 invoke acquire\n1 ok acquire";
    assert_eq!(mutex(open), Validity::Valid, "the first may not have happened yet");
    let twice = history(&format!("{taken}1 ok acquire"));
    let verdict = Linearizable::new(Mutex::plain()).check(&twice, &Budget::unlimited());
    assert_eq!(
        verdict.anomalies[0].because,
        "acquire (op 0) by process 0 and acquire (op 2) by process 1 both took the lock, and neither holder had \
         begun to release it"
    );
}

#[test]
fn the_tokens_of_a_lock_increase() {
    let again = |token: u64| {
        fenced(&format!(
            "0 invoke acquire\n0 ok acquire 3\n0 invoke release\n0 ok release\n1 invoke acquire\n1 ok acquire {token}"
        ))
    };
    assert_eq!(again(4), Validity::Valid);
    assert_eq!(again(9), Validity::Valid);
    assert_eq!(again(3), Validity::Invalid);
    assert_eq!(again(2), Validity::Invalid);
}

#[test]
fn two_holders_are_shown_as_two_acquires() {
    let first = "3 invoke acquire\n3 ok acquire 1\n3 invoke release\n";
    let both = "3 ok release\n1 invoke acquire\n2 invoke acquire\n2 ok acquire 2\n1 ok acquire 3\n2 invoke release\n2 ok release";
    let anomaly = |model, rest: &str| {
        Linearizable::new(model)
            .check(&history(&format!("{first}{rest}")), &Budget::unlimited())
            .anomalies
            .remove(0)
    };
    for model in [Mutex::plain(), Mutex::fenced(), Mutex::plain().without_owner()] {
        let found = anomaly(model, both);
        assert_eq!((found.name.as_str(), found.events), ("two-holders", vec![4, 5, 6, 7]));
    }
    let same_token = "3 info release\n1 invoke acquire\n1 ok acquire 1";
    assert_eq!(anomaly(Mutex::fenced(), same_token).name, "nonlinearizable");
}
