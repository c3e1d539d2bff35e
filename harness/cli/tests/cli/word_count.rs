//! `mapreduce` and `spark` count the words of a text under faults, as `sort | uniq -c` does.

use std::fs;
use std::process::Command;

use macro_rules_attribute::apply;

use crate::live_test;
use crate::support::run;

fn assert_counts(command: &str) {
    let folder = tempfile::tempdir().unwrap();
    let text =
        [" 羅生門\r\n\u{1}\"\\\x0bno\u{a0}break\x0c", include_str!("../../../../LICENSE"), "end"].concat();
    fs::write(folder.path().join("text"), text.repeat(3)).unwrap();
    let pipeline = r"export LC_ALL=C; tr -s '[:space:]' '\n' < text | grep -a . | sort | uniq -c";
    let expected = Command::new("sh").args(["-c", pipeline]).current_dir(&folder).output().unwrap().stdout;
    let flags = "--input text --seed 1 --rate 200 --time-limit 3s --nemesis kill,partition,wipe";
    let output = run(&folder, &format!("{command} {flags}"));
    // In so short a run a fault may miss, which makes it unknown.
    assert!(matches!(output.code, Some(0 | 2)), "{output:?}");
    let counts = fs::read_to_string(folder.path().join("runs/latest/counts.txt")).unwrap();
    assert_eq!(counts, String::from_utf8(expected).unwrap());
}

#[apply(live_test!)]
fn mapreduce_counts_words() {
    assert_counts("sim mapreduce --no-trace");
    assert_counts("test mapreduce");
}

#[apply(live_test!)]
fn spark_counts_words() {
    assert_counts("sim spark --no-trace");
    assert_counts("test spark");
}

#[apply(live_test!)]
fn a_bad_input_is_refused_with_its_reason() {
    let folder = tempfile::tempdir().unwrap();
    for (name, bytes) in
        [("binary", vec![0xff]), ("word", vec![b'a'; 70_000]), ("large", vec![b' '; 2 << 20])]
    {
        fs::write(folder.path().join(name), bytes).unwrap();
    }
    for (flags, reason) in [
        ("missing", "No such file"),
        (".", "not a regular file"),
        ("binary", "UTF-8"),
        ("word", "too long"),
        ("large", "more than 1048576 bytes"),
        ("word --workload batch", "takes no input"),
    ] {
        run(&folder, &format!("sim spark --input {flags}")).exits(254).logs(reason);
    }
}
