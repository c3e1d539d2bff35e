//! `effects` against a search through all legal executions, and against the exact binomial distribution.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use crate::cases::cases;
use crate::effects::{call, found, outcome, read, saga, shares};

/// The entries of all ledgers in the order of time, each with its backend.
type Trace = Vec<(&'static str, i32)>;
/// Reads in the order of time, each with its backend.
type Reads = Vec<(&'static str, Vec<i32>)>;

fn ledger(trace: &[(&str, i32)], backend: &str) -> Vec<i32> {
    trace.iter().filter(|(other, _)| *other == backend).map(|(_, entry)| *entry).collect()
}

/// After each entry, reads the backends that `gaps` names. Reads both backends at the end.
fn observe(trace: &Trace, gaps: &[Vec<&'static str>]) -> Reads {
    let times = gaps
        .iter()
        .zip(0..=trace.len())
        .flat_map(|(gap, time)| gap.iter().map(move |backend| (*backend, time)));
    let times = times.chain([("a", trace.len()), ("b", trace.len())]);
    times.map(|(backend, time)| (backend, ledger(&trace[..time], backend))).collect()
}

/// Whether the reads can have seen the trace, from `time` on. The last two see all of it.
fn explains(trace: &Trace, time: usize, reads: &[(&str, Vec<i32>)]) -> bool {
    let [(backend, entries), rest @ ..] = reads else { return true };
    let first = if rest.len() < 2 { trace.len() } else { time };
    (first..=trace.len())
        .any(|time| ledger(&trace[..time], backend) == *entries && explains(trace, time, rest))
}

fn is_reported(first: String, reads: &Reads, end: Option<String>) -> bool {
    let mut ops = vec![first];
    ops.extend(reads.iter().map(|(backend, entries)| read(backend, entries)));
    ops.splice(ops.len() - 2..ops.len() - 2, end);
    !["valid", "unknown"].contains(&found(&ops).as_str())
}

fn gaps() -> impl Strategy<Value = Vec<Vec<&'static str>>> {
    vec(vec(select(&["a", "b"][..]), 0..3), 9)
}

const SAGAS: [(&str, &[i32]); 5] = [
    ("committed", &[1, 2, 3]),
    ("compensated", &[]),
    ("compensated", &[1, -1]),
    ("compensated", &[1, 2, -2, -1]),
    ("compensated", &[1, 2, 3, -3, -2, -1]),
];

fn placed(steps: &[i32]) -> Trace {
    steps.iter().map(|step| (if step.abs() == 2 { "b" } else { "a" }, *step)).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases(100)))]

    #[test]
    fn a_saga_is_reported_unless_a_legal_trace_explains_it(
        (state, steps) in select(&SAGAS[..]),
        edits in vec((0..4, 0..6_usize, select(&[1, 2, 3, -1, -2, -3][..])), 0..3),
        gaps in gaps(),
    ) {
        let mut steps = steps.to_vec();
        for (edit, at, step) in edits {
            match edit {
                0 => steps.insert(at.min(steps.len()), step),
                1 => steps.retain(|other| *other != step),
                _ if at + 1 < steps.len() => steps.swap(at, at + 1),
                _ => {}
            }
        }
        let reads = observe(&placed(&steps), &gaps);
        let is_legal = SAGAS.iter().any(|(end, steps)| *end == state && explains(&placed(steps), 0, &reads));
        prop_assert_eq!(is_reported(saga("ok"), &reads, Some(outcome(state))), !is_legal);
    }

    #[test]
    fn a_call_is_reported_unless_a_legal_trace_explains_it(
        end in select(&["ok", "fail", "info"][..]),
        idempotent: bool,
        trace in vec(select(&[("a", 1), ("b", 1)][..]), 0..4),
        gaps in gaps(),
    ) {
        let reads = observe(&trace, &gaps);
        let most = if end == "fail" { 0 } else if idempotent { 3 } else { 1 };
        let is_legal = (0..=most).any(|length| (0..1_usize << length).any(|bits| {
            let trace: Trace = (0..length).map(|bit| (["a", "b"][bits >> bit & 1], 1)).collect();
            let answered = if end == "ok" { (1..=length).find(|time| trace[time - 1].0 == "a") } else { Some(0) };
            answered.is_some_and(|time| explains(&trace, time, &reads))
        }));
        prop_assert_eq!(is_reported(call(end, idempotent), &reads, None), !is_legal);
    }
}

#[test]
fn a_skipped_step_is_reported_although_its_ledger_is_read_first() {
    assert!(is_reported(saga("ok"), &observe(&placed(&[2, -2]), &[]), Some(outcome("compensated"))));
}

#[test]
fn a_random_policy_is_reported_in_less_than_one_of_a_billion_histories() {
    const CALLS: usize = 60;
    let (mut probability, mut reported) = (0.75_f64.powi(CALLS as i32), 0.0);
    for calls in 0..=CALLS {
        if found(&shares("random", [1, 3], [calls, CALLS - calls])) == "skew" {
            reported += probability;
        }
        probability *= (CALLS - calls) as f64 / (calls + 1) as f64 / 3.0;
    }
    assert!((1e-13..1e-9).contains(&reported), "{reported}");
}
