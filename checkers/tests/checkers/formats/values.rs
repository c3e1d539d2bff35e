//! Two values of a history are equal exactly if its format says so.

use rashomon_core::Validity::{self, Invalid, Valid};

use super::{check_text, in_json, in_turn};

/// Histories of a register that is written with one value, and then read with another.
fn histories_in_json(written: &str, read: &str) -> [String; 2] {
    let [written, read] = [written, read].map(|value| format!("{{\"a\":{value}}}"));
    let events =
        [("invoke write", &*written), ("ok write", &written), ("invoke read", "null"), ("ok read", &read)];
    in_json(&events.map(|(event, value)| format!("{event} \"value\":{value}")))
}

fn history_in_edn(written: &str, read: &str) -> String {
    in_turn(&[&format!("write {{:a {written}}}"), &format!("read nil -> {{:a {read}}}")])
}

fn validity(text: &str) -> Validity {
    check_text(text).unwrap().valid
}

#[test]
fn values_of_json() {
    for (written, read, expected) in [
        ("1", "1.0", Valid),
        ("1000000", "1e+06", Valid),
        ("18446744073709551617", "18446744073709551617", Valid),
        ("18446744073709551617", "18446744073709551618", Invalid),
        ("1767000000.123456781", "1767000000.123456782", Invalid),
        ("1", "\"1\"", Invalid),
        (r#""\ud83d\ude01""#, "\"😁\"", Valid),
    ] {
        for text in histories_in_json(written, read) {
            assert_eq!(validity(&text), expected, "{text}");
        }
    }
}

#[test]
fn values_of_edn() {
    for (written, read, expected) in [
        ("1", "1.0", Invalid),
        ("1", "1M", Valid),
        ("1", "1N", Valid),
        ("18446744073709551616N", "0x10000000000000000", Valid),
        ("1767000000.123456781M", "1767000000.123456782M", Invalid),
        ("#{1 2}", "#{2 1}", Valid),
        ("[1 2]", "[2 1]", Invalid),
        (r#""\ud83d\ude01""#, r#""\ud83d\ude02""#, Invalid),
    ] {
        assert_eq!(validity(&history_in_edn(written, read)), expected, "{written} {read}");
    }
}

#[test]
fn a_long_number_is_never_taken_for_a_string() {
    let (number, string) = ("18446744073709551617", "\"18446744073709551617\"");
    for (written, read) in [(number, string), (string, number)] {
        let text = format!(
            "0 :invoke :write {written}\n0 :ok :write {written}\n0 :invoke :read nil\n0 :ok :read {read}"
        );
        for text in histories_in_json(written, read).into_iter().chain([history_in_edn(written, read), text])
        {
            assert!(check_text(&text).unwrap_err().contains("as a number and as a string"), "{text}");
        }
    }
}

#[test]
fn nesting_beyond_the_limit_is_refused() {
    let deep = "[".repeat(200) + &"]".repeat(200);
    for text in histories_in_json(&deep, "1") {
        assert!(check_text(&text).unwrap_err().contains("nested deeper than 128"));
    }
}
