//! A field that is left out must not change a verdict.

use rashomon_checkers::formats::Format;
use rashomon_checkers::{Budget, by_name, check_stream};
use rashomon_core::Validity::{self, Invalid, Unknown, Valid};

use super::{check_text, in_json};

/// Asserts the verdict in both formats of JSON, and that a streamed file gets no other.
#[track_caller]
fn is(events: &[&str], expected: Validity, words: &str) {
    let events: Vec<String> = events.iter().map(|event| event.replace('\'', "\"")).collect();
    for text in in_json(&events) {
        let verdict = check_text(&text).unwrap();
        assert!(verdict.valid == expected && verdict.summary.contains(words), "{text}{verdict:?}");
        let (format, checker) = (Format::detect(&text).unwrap(), by_name("register").unwrap());
        let streamed =
            check_stream(&text.as_bytes(), format, checker.as_ref(), &Budget::unlimited()).unwrap();
        assert!(streamed.is_none_or(|streamed| streamed.verdict.valid == expected), "{text}");
    }
}

#[test]
fn a_field_that_could_hold_a_missing_value_is_named() {
    let start = ["invoke write 'value':1", "ok write 'value':1", "invoke read 'value':null"];
    let with = |more: &[&'static str]| [&start, more].concat();
    let named = "no `value`, and the unknown field `result`";
    is(&with(&["ok read 'result':2"]), Unknown, named);
    is(&with(&["ok read 'value':null,'result':2"]), Unknown, named);
    is(&with(&["ok read 'value':1", "invoke read 'value':null", "ok read 'result':2"]), Unknown, named);
    is(&["invoke write 'arg':1", "ok write 'arg':1"], Unknown, "`arg`");
    is(&with(&["ok read 'value':2,'result':1"]), Invalid, "");
    is(
        &[
            "invoke write 'value':1",
            "ok write 'took':3",
            "invoke read 'a':true",
            "ok read 'value':1,'took':4",
        ],
        Valid,
        "",
    );
}

#[test]
fn a_field_that_could_hold_a_missing_key_is_named() {
    let history = |name: &str, keys: [&str; 3]| {
        let operations = [("write", "1", "1"), ("write", "2", "2"), ("read", "null", "1")];
        let events = operations.into_iter().zip(keys).flat_map(|((f, argument, result), key)| {
            [("invoke", argument), ("ok", result)]
                .map(|(kind, value)| format!("{kind} {f} 'value':{value},'{name}':{key}"))
        });
        events.collect::<Vec<String>>()
    };
    for (name, keys, expected) in [
        ("key", ["'a'", "'b'", "'a'"], Valid),
        ("Key", ["'a'", "'b'", "'c'"], Unknown),
        ("k", ["1", "2", "1"], Unknown),
        ("register", ["'a'", "'b'", "'a'"], Unknown),
        ("register", ["'a'", "'a'", "'a'"], Invalid),
        ("request", ["1", "2", "3"], Invalid),
        ("thread", ["1", "2", "1"], Invalid),
    ] {
        let words = if expected == Unknown {
            format!("no `key`, and the unknown field `{name}`")
        } else {
            String::new()
        };
        is(&history(name, keys).iter().map(String::as_str).collect::<Vec<_>>(), expected, &words);
    }
}
