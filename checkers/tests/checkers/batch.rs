//! Tests the checker of batch jobs with hand-written histories, and against a literal implementation of its
//! definitions.

use proptest::prelude::*;
use rashomon_checkers::{Budget, by_name};
use rashomon_core::{Class, History, Kind, Validity, Value};
use serde_json::json;

use crate::cases::cases;
use crate::corruption::Edit::{Accept, Decrement, Increment, Insert, Invent, Refuse, Replace, Swap};
use crate::corruption::{Change, assert_catches_corruption, harmless, recording};
use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, assert_valid, check};

const JOB: &str = r#"{"rows":3,"splits":2,"steps":[["key",2],["group",2]]}"#;
const RIGHT: &str = "[[1,[1]],[0,[2,0]]]";

fn op(f: &str, value: &str, result: &str) -> String {
    format!("0 invoke {f} {value} key=1\n0 ok {f} {result} key=1\n")
}

fn submit(job: &str) -> String {
    op("submit", job, "null")
}

fn status(state: &str, counter: usize) -> String {
    op("status", "null", &json!({"state": state, "counter": counter}).to_string())
}

fn output(rows: &str) -> String {
    op("output", "null", rows)
}

fn succeeded() -> String {
    submit(JOB) + &status("succeeded", 3)
}

#[test]
fn the_output_after_a_success_is_that_of_a_serial_run() {
    assert_valid(
        "batch",
        &[submit(JOB), output("[[1,[1]]]"), status("succeeded", 3), output(RIGHT)].concat(),
    );
    for (rows, name) in [
        ("[[1,[1]],[0,[2]]]", "lost"),
        ("[[1,[1]],[0,[2,0]],[1,[1]]]", "duplicate"),
        ("[[1,[1]],[0,[2]],[0,[0]]]", "wrong-rows"),
        ("[[1,[1,7]],[0,[2,0]]]", "wrong-rows"),
    ] {
        let verdict = assert_invalid("batch", &(succeeded() + &output(rows)), &[(name, &[0, 1, 2, 3, 4, 5])]);
        assert_eq!(verdict.class, Class::Safety);
    }
    assert_invalid("batch", &(submit(JOB) + &status("succeeded", 4)), &[("wrong-counter", &[0, 1, 2, 3])]);
}

#[test]
fn a_refused_upload_stores_nothing() {
    let verdict = |first: &str| {
        let upload = |text: &str, outcome: &str| {
            let value = json!({"file": 1, "part": 0, "text": text});
            format!("{} invoke upload {value}\n{0} {outcome} upload\n", text.len())
        };
        let text = upload("a", first) + &upload("bb", "fail") + &succeeded() + &output(RIGHT);
        let mut ops = rashomon_checkers::notation::history(&text).ops().to_vec();
        ops[3].error = Some("n1: the part exists (21)".to_owned());
        by_name("batch").unwrap().check(&History::new(ops).unwrap(), &Budget::unlimited())
    };
    assert_eq!(verdict("ok").valid, Validity::Valid);
    assert_eq!(verdict("info").valid, Validity::Valid);
    assert_eq!(verdict("fail").anomalies[0].because, "part 0 of file 1 exists, but its upload was refused");
}

#[test]
fn a_result_does_not_change() {
    let right = succeeded() + &output(RIGHT);
    assert_valid("batch", &[right.clone(), succeeded(), output(RIGHT)].concat());
    for later in [status("running", 0), status("failed", 3), status("succeeded", 2)] {
        assert_invalid("batch", &(succeeded() + &later), &[("changed", &[2, 3, 4, 5])]);
    }
    assert_invalid("batch", &(right + &output("[]")), &[("changed", &[2, 3, 4, 5, 6, 7])]);
}

#[test]
fn only_a_submit_that_may_have_happened_starts_a_job() {
    let text = |outcome| {
        format!("1 invoke submit {JOB} key=1\n1 {outcome} submit key=1\n")
            + &status("succeeded", 3)
            + &output(RIGHT)
    };
    assert_valid("batch", &text("info"));
    assert_invalid("batch", &text("fail"), &[("phantom", &[0, 1, 2, 3])]);
    let running = status("running", 0);
    let refused_later = format!("1 invoke submit {JOB} key=1\n{running}1 fail submit key=1");
    assert_invalid("batch", &refused_later, &[("phantom", &[0, 1, 2, 3])]);
    assert_invalid("batch", &(output(RIGHT) + &succeeded()), &[("phantom", &[0, 1])]);
    assert_valid("batch", &[output("[]"), succeeded(), output(RIGHT)].concat());
}

#[test]
fn partial_output_is_a_part_of_the_result() {
    for (rows, name) in
        [("[[1,[1,1]]]", "duplicate"), ("[[1,[0]]]", "wrong-rows"), ("[[1,[]]]", "wrong-rows")]
    {
        assert_invalid("batch", &(submit(JOB) + &output(rows)), &[(name, &[0, 1, 2, 3])]);
    }
}

#[test]
fn an_id_has_one_content() {
    let other =
        |outcome| format!("1 invoke submit {} key=1\n1 {outcome} submit key=1\n", JOB.replace('3', "4"));
    let right = succeeded() + &output(RIGHT);
    for outcome in ["fail", "info"] {
        assert_valid("batch", &(other(outcome) + &right));
        assert_valid("batch", &(right.clone() + &other(outcome)));
        assert_valid("batch", &(other(outcome) + &right.replace("ok submit", "info submit")));
    }
    assert_invalid("batch", &(right + &other("ok")), &[("reused", &[0, 1, 6, 7])]);
    let upload = |text| op("upload", &json!({"file": 0, "part": 0, "text": text}).to_string(), "null");
    assert_invalid("batch", &(upload("a") + &upload("b")), &[("reused", &[0, 1, 2, 3])]);
}

#[test]
fn after_the_faults_jobs_end_and_new_ones_succeed() {
    let overdue = |status: String| status.replace("null", "\"overdue\"");
    let closing = submit(&JOB.replace('}', r#","closing":true}"#));
    let other = (succeeded() + &output(RIGHT)).replace("key=1", "key=2");
    for good in [
        submit(JOB) + &overdue(status("failed", 0)),
        closing.clone() + &status("succeeded", 3) + &output(RIGHT),
    ] {
        assert_valid("batch", &(good + &other));
    }
    assert_unknown("batch", &(submit(JOB) + &status("running", 0) + &other), "the end of job 1");
    assert_unknown("batch", &(succeeded() + &other), "after the success of job 1");
    for (bad, name) in
        [(submit(JOB) + &overdue(status("running", 0)), "stuck"), (closing + &status("failed", 0), "failed")]
    {
        assert_eq!(assert_invalid("batch", &bad, &[(name, &[0, 1, 2, 3])]).class, Class::Liveness);
    }
}

#[test]
fn words_are_counted() {
    let upload = op("upload", r#"{"file":0,"part":0,"text":"so\tbe\n\nso"}"#, "null");
    let job = upload + &submit(r#"{"file":0,"splits":1}"#) + &status("succeeded", 3);
    let text = |counts| job.clone() + &op("counts", "null", &format!(r#"[["be",1],{counts}]"#));
    assert_valid("batch", &text(r#"["so",2]"#));
    for (counts, name) in
        [(r#"["so",1]"#, "lost"), (r#"["so",3]"#, "duplicate"), (r#"["so",1],["so",1]"#, "wrong-rows")]
    {
        assert_invalid("batch", &text(counts), &[(name, &[2, 3, 4, 5, 6, 7])]);
    }
}

#[test]
fn what_cannot_be_checked_is_unknown() {
    assert_unknown("batch", &succeeded(), "no output was read");
    for job in ["7", r#"{"rows":1,"steps":[["key",0]]}"#, r#"{"rows":18446744073709551615,"steps":[]}"#] {
        assert_unknown("batch", &submit(job), "malformed or too large");
    }
    assert_unknown(
        "batch",
        &(submit(r#"{"rows":1,"steps":[["join",1]]}"#) + &status("succeeded", 1)),
        "not in the history",
    );
    assert_unknown("batch", &(succeeded() + &output("[1]")), "a list of");
    assert_respects_budget("batch", &succeeded());
}

/// The other replies to `f` about the job of a change, each with the index of its completion.
fn about_job<'h>(change: &Change<'h>, f: &'h str) -> impl Iterator<Item = (u64, &'h Value)> {
    let others = change.others(f).filter(|(pair, _)| pair.invoke.key == change.invoke.key);
    others.map(|(pair, result)| (pair.completion.unwrap().index, result))
}

fn is_before_success(change: &Change<'_>) -> bool {
    !about_job(change, "status")
        .any(|(at, status)| status["state"] == "succeeded" && at < change.invoke.index)
}

fn is_submitted_again(change: &Change<'_>) -> bool {
    change.history.pairs().any(|other| {
        other.invoke.index != change.invoke.index
            && other.invoke.value == change.invoke.value
            && other.outcome() != Kind::Fail
    })
}

#[test]
fn corrupted_histories_are_not_valid() {
    let harmless = [
        harmless("submit", &[Refuse, Accept], "another submit of this job may have started it")
            .when(is_submitted_again),
        harmless("status", &[Refuse], "a read may fail"),
        harmless("output", &[Refuse], "a read may fail"),
        harmless("counts", &[Refuse], "a read may fail"),
        harmless("status", &[Accept], "the job had this status")
            .when(|change| about_job(change, "status").any(|(_, status)| *status == change.new)),
        harmless(
            "status/counter",
            &[Increment, Decrement, Invent],
            "only the counter of a success means anything",
        )
        .when(|change| change.at(0)["state"] != "succeeded"),
        harmless("status/state", &[Replace], "the job may end sooner or later, in the same way").when(
            |change| {
                let states = [change.old(), &change.new];
                states.contains(&&json!("running"))
                    && about_job(change, "status")
                        .any(|(_, other)| other["state"] != "running" && states.contains(&&other["state"]))
            },
        ),
        harmless("status/state", &[Replace], "under faults, a job may fail after it has written its output")
            .when(|change| {
                change.new == "failed"
                    && about_job(change, "status").all(|(_, other)| other["state"] == "running")
            }),
        harmless("output/*", &[Swap], "rows have no order"),
        harmless("output/*/1/*", &[Swap], "ids have no order"),
        harmless("counts/*", &[Swap], "words have no order"),
        harmless("output", &[Insert], "partial output may have more rows of the result").when(|change| {
            is_before_success(change)
                && about_job(change, "output").any(|(_, rows)| rows.as_array().unwrap().contains(&change.new))
        }),
    ];
    assert_catches_corruption("batch", &["mapreduce", "spark", "word-count"].map(recording), &harmless);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases(100)))]

    /// Job 1 joins job 2. Each read has a start, a duration, a kind, and a corruption, which is usually none.
    #[test]
    fn it_agrees_with_a_comparison_of_all_pairs_of_reads(
        sides in [(1..7_usize, 1..4_usize), (1..7_usize, 1..4_usize)],
        reads in prop::collection::vec((0..20_usize, 1..8_usize, 0..8_usize, 0..16_usize), 0..6),
    ) {
        let ids = |key| sides.map(|(rows, modulus)| (0..rows).filter(|id| id % modulus == key).collect::<Vec<_>>());
        let shared = (0..4).rev().filter(|key| ids(*key).iter().all(|side| !side.is_empty()));
        let rows: Vec<(usize, Vec<usize>)> = shared.map(|key| (key, ids(key).concat())).collect();
        let counter: usize = rows.iter().map(|row| row.1.len()).sum();
        let [(left, one), (right, two)] = sides;
        let mut text = submit(&json!({"rows": right, "steps": [["key", two]]}).to_string()).replace("key=1", "key=2");
        text += &submit(&json!({"rows": left, "steps": [["key", one], ["repartition", 2], ["join", 2]]}).to_string());
        let (mut events, mut seen) = (Vec::new(), Vec::new());
        for (process, (start, length, kind, damage)) in reads.into_iter().enumerate() {
            let mut rows = rows.clone();
            match damage {
                0 => drop(rows[0].1.pop()),
                1 => rows.push(rows[0].clone()),
                2 => rows[0].0 += 1,
                _ => {}
            }
            let is_part = damage == 0 && !rows[0].1.is_empty();
            let (is_wrong, kind) = (damage < 3, *["running", "failed", "succeeded", "succeeded", "succeeded"].get(kind).unwrap_or(&"output"));
            let (f, result) = if kind == "output" { (kind, json!(rows)) } else { ("status", json!({"state": kind, "counter": counter + usize::from(is_wrong)})) };
            let (start, end) = ((start, process), (start + length, process));
            events.extend([(start, format!("{process} invoke {f} key=1\n")), (end, format!("{process} ok {f} {result} key=1\n"))]);
            seen.push((start, end, kind, is_wrong, is_part));
        }
        events.sort();
        text.extend(events.into_iter().map(|(_, line)| line));
        let is_invalid = seen.iter().any(|(_, end, first, ..)| seen.iter().any(|(start, _, second, is_wrong, is_part)| match (*first, *second) {
            (_, "succeeded") => *is_wrong || *first == "failed",
            ("succeeded" | "failed", "running") => end < start,
            (_, "output") if *is_wrong && !is_part => true,
            ("succeeded", "output") => end < start && *is_wrong,
            _ => false,
        }));
        prop_assert_eq!(check("batch", &text).valid == Validity::Invalid, is_invalid, "{}", text);
    }
}
