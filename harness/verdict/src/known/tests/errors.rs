//! The errors that a verdict quotes from the logs.

use super::*;

#[test]
fn a_verdict_quotes_repeated_errors_or_new_tracebacks() {
    let traceback = |at, message| [(at, "  File \"kv.py\", line 3, in put"), (at, message)];
    let repeated = [(2, "error: request 1 timed out"), (3, "error: request 2 timed out"), (4, "error: once")];
    let repeated = [&repeated[..], &[(4, "INFO errors=0"); 3]].concat();
    let lines = [&repeated[..], &traceback(5, "OSError: old"), &traceback(21, "KeyError: new")].concat();
    let history = history("60 a write 1");
    let quoted = |row: Verdict| {
        let verdict = triage(vec![row], &history, &entry("other", None, None), &Log(&lines));
        verdict.notes.into_iter().find(|note| note.kind == NoteKind::LogErrors).unwrap().excerpt
    };
    let valid = Log(&[]).check(REGISTER, &super::history("1 a write 1; 2 a read 1"));
    assert_eq!(quoted(valid), ["n1: KeyError: new (1 time)"]);
    let unknown = Log(&[]).check(REGISTER, &super::history(""));
    assert_eq!(quoted(unknown), ["n1: error: request 1 timed out (2 times)"]);
}

#[test]
fn a_verdict_quotes_the_first_error_before_its_consequences() {
    let consequences = [(2, "Error: a"), (2, "Error: b"), (2, "Error: c")].repeat(2);
    let start = [(1, r#"{"level":"info","error":"no default route"}"#), (2, "NameError: timer")];
    let lines = [&start[..], &consequences[..]].concat();
    let unknown = Log(&[]).check(REGISTER, &history(""));
    let verdict = triage(vec![unknown], &history("60 a write 1"), &entry("other", None, None), &Log(&lines));
    let note = verdict.notes.iter().find(|note| note.kind == NoteKind::LogErrors).unwrap();
    assert_eq!(note.excerpt[..2], ["n1: NameError: timer (1 time)", "n1: Error: a (2 times)"]);
}

const FRAME: &str = "  File \"kv.py\", line 3, in put";

/// What is quoted from lines at this second, in a run whose last operation is at 60 s.
fn quoted(row: Verdict, second: u64, lines: &[&str]) -> Vec<String> {
    let log: Vec<_> = lines.iter().map(|line| (second, *line)).collect();
    let verdict = Triage { evidence: &Log(&log), ..run(&history("60 a write 1")) }.verdict(vec![row]);
    verdict.notes.into_iter().flat_map(|note| note.excerpt).collect()
}

fn unknown() -> Verdict {
    Verdict::unknown("own", "out of time")
}

#[test]
fn an_error_is_quoted_if_the_program_repeats_it_before_the_shutdown() {
    for (second, line, count, is_quoted) in [
        (60, "error: refused", 2, true),
        (60, "error: refused", 1, false),
        (61, "error: refused", 2, false),
        (21, "error in the request:", 2, true),
        (21, "Exception in thread \"main\" java.io.IOException", 2, true),
        (21, "Exception in thread Thread-1:", 2, false),
        (21, "During handling of the above exception, another exception occurred:", 2, false),
        (21, "[rashomon] failed to connect", 2, false),
    ] {
        assert_eq!(quoted(unknown(), second, &vec![line; count]).len(), usize::from(is_quoted), "{line}");
    }
}

#[test]
fn a_traceback_comes_before_a_commoner_error() {
    let lines = [&["error: first"][..], &["error: common"; 3], &[FRAME, "KeyError: 7"].repeat(2)].concat();
    let expected = ["n1: error: first (1 time)", "n1: KeyError: 7 (2 times)", "n1: error: common (3 times)"];
    assert_eq!(quoted(unknown(), 21, &lines), expected);
}

#[test]
fn the_message_of_a_traceback_is_found_among_other_lines() {
    let tracebacks = |lines: &[&str]| quoted(Verdict::valid("own", ""), 21, lines);
    let python =
        ["serving now", "OSError: before", FRAME, "GET /a ok", "12:00 tick", "KeyError: 7", "OSError: after"];
    assert_eq!(tracebacks(&python), ["n1: KeyError: 7 (1 time)"]);
    let java = ["java.io.IOException: closed", "\tat kv.Log.open(Log.java:1)"];
    assert_eq!(tracebacks(&java), ["n1: java.io.IOException: closed (1 time)"]);
}

#[test]
fn beyond_the_limit_of_different_errors_only_earlier_ones_are_counted() {
    let errors = different_lines("error ", story::MAX_PATTERNS);
    let mut lines: Vec<&str> = errors.iter().map(String::as_str).collect();
    lines.extend(["error g", "error: late", "error: late"]);
    assert_eq!(quoted(unknown(), 21, &lines), ["n1: error g (2 times)"]);
}
