//! The replies that are shown with an anomaly, since the system file may have misread them.

use super::*;

/// The evidence that is added to an anomaly which cites the last event of a history.
fn replies(name: &str, text: &str) -> Vec<String> {
    let history = history(text);
    let row = Verdict::invalid("own", "", vec![citing(name, &[history.ops().len() as u64 - 1])]);
    run(&history).verdict(vec![row]).checkers.remove(0).anomalies.remove(0).evidence
}

#[test]
fn a_reply_is_shown_if_it_gave_a_cited_operation_a_definite_result() {
    assert_eq!(
        replies("lost", "2 a read null reply=404"),
        ["op 0 counts as null because of this reply: 404"]
    );
    assert!(replies("lost", "2 a read null").is_empty());
    assert!(replies("lost", "2 a write 1 info reply=timeout").is_empty());
}

#[test]
fn a_dirty_read_shows_why_its_write_counts_as_failed() {
    let others = "1 b write 7 fail reply=key; 2 a write 6 fail reply=value; 3 a write 7 info reply=outcome";
    for (write, read) in [("write 7", "read 7"), ("cas [1,7]", "cas [7,8]")] {
        let text = format!("{others}; 4 a {write} fail reply=busy; 5 a {read}");
        assert_eq!(replies("dirty-read", &text), ["op 6 counts as `fail` because of this reply: busy"]);
        assert!(replies("stale-read", &text).is_empty());
    }
}

#[test]
fn a_reply_loses_its_middle_only_if_that_makes_it_shorter() {
    let shown = |middle| {
        let (start, end) = ("a".repeat(55), "z".repeat(56));
        let line = replies("lost", &format!("2 a read null reply={start}{middle}{end}")).remove(0);
        line.split_once(&start).unwrap().1.strip_suffix(&end).unwrap().to_owned()
    };
    assert_eq!([shown("m"), shown("mm")], ["m", "…"]);
}

#[test]
fn a_value_that_comes_back_is_traced_to_a_write_that_was_sent_twice_around_another() {
    let text = "1 a write 1 until=5 retried; 2 a write 2; 6 a read 1";
    let question = "op 0 wrote this value, and was sent again after n1 refused it. Can a refusal in \
                    `fail-if` or `fail` take effect?";
    assert_eq!(replies("stale-read", text), [question]);
    for (old, new) in [
        (" retried", ""),
        ("until=5", "until=1"),
        ("a write 2", "b write 2"),
        ("write 2", "write 2 fail"),
        ("write 2", "read 2"),
        ("read 1", "read 2"),
        ("read 1", "write 1"),
        (" a ", " - "),
    ] {
        assert!(replies("stale-read", &text.replace(old, new)).is_empty(), "{old} -> {new}");
    }
}
