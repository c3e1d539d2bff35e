//! Session guarantees and sequential consistency: hand-written histories, and oracles that try every order.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use rashomon_checkers::isolation::sessions::{Guarantee, Sequential, SessionGuarantees};
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Process, Validity, Value, Verdict};

use crate::histories::{apply_to_register, cases, choices, observe, random_results, register};
use crate::verdicts::{assert_anomaly, assert_invalid, assert_unknown, check};

/// One operation: the value that it must read, the value that it writes, and whether it certainly took
/// effect.
struct Step {
    reads: Option<Value>,
    writes: Option<Value>,
    is_ok: bool,
    process: Process,
    /// The earlier operations of its session that ended ok.
    after: Vec<usize>,
}

fn steps(history: &History) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for pair in history.pairs().filter(|pair| pair.outcome() != Kind::Fail) {
        let (reads, writes) = effect(&pair);
        let process = pair.invoke.process;
        let after = (0..steps.len()).filter(|place| steps[*place].is_ok && steps[*place].process == process);
        let after = after.collect();
        let is_ok = pair.outcome() == Kind::Ok;
        if is_ok || writes.is_some() {
            steps.push(Step { reads, writes, is_ok, process, after });
        }
    }
    steps
}

fn effect(pair: &Pair<'_>) -> (Option<Value>, Option<Value>) {
    let argument = &pair.invoke.value;
    match pair.invoke.f.as_str() {
        "read" => (pair.completion.map(|op| op.value.clone()), None),
        "write" => (None, Some(argument.clone())),
        _ => (Some(argument[0].clone()), Some(argument[1].clone())),
    }
}

/// Whether some order respects every session and explains every result. All orders are tried.
fn has_serial_order(
    steps: &[Step],
    placed: &mut Vec<bool>,
    state: &Value,
    seen: &mut BTreeSet<(Vec<bool>, String)>,
) -> bool {
    if steps.iter().zip(placed.iter()).all(|(step, placed)| *placed || !step.is_ok) {
        return true;
    }
    if !seen.insert((placed.clone(), state.to_string())) {
        return false;
    }
    for (place, step) in steps.iter().enumerate() {
        let ready = step.after.iter().all(|before| placed[*before]);
        if placed[place] || !ready || step.reads.as_ref().is_some_and(|value| value != state) {
            continue;
        }
        placed[place] = true;
        let found = has_serial_order(steps, placed, step.writes.as_ref().unwrap_or(state), seen);
        placed[place] = false;
        if found {
            return true;
        }
    }
    false
}

/// Whether some order of the values satisfies these guarantees. All orders are tried.
fn satisfies(history: &History, guarantees: &[Guarantee]) -> bool {
    let all = steps(history);
    // The values that the register certainly held: those that were read, and those that a cas replaced by
    // them.
    let mut there: BTreeSet<String> = BTreeSet::new();
    let mut next: Vec<&Value> =
        all.iter().filter(|step| step.is_ok).filter_map(|step| step.reads.as_ref()).collect();
    while let Some(value) = next.pop() {
        if there.insert(value.to_string()) {
            let givers = all.iter().filter(|step| step.writes.as_ref() == Some(value));
            next.extend(givers.filter_map(|step| step.reads.as_ref()));
        }
    }
    let takes_part = |step: &Step| {
        step.is_ok || step.writes.as_ref().is_some_and(|value| there.contains(&value.to_string()))
    };
    let mut values: Vec<Value> =
        all.iter().filter(|step| takes_part(step)).filter_map(|step| step.writes.clone()).collect();
    if all
        .iter()
        .filter(|step| takes_part(step))
        .filter_map(|step| step.reads.as_ref())
        .any(|found| !found.is_null() && !values.contains(found))
    {
        return false;
    }
    let mut pairs: Vec<(Value, Value)> = Vec::new();
    for later in all.iter().filter(|step| takes_part(step)) {
        for guarantee in guarantees {
            pairs.extend(constraints_of(*guarantee, later, &all));
        }
    }
    some_order_satisfies(&mut values, &mut vec![Value::Null], &pairs)
}

fn some_order_satisfies(left: &mut Vec<Value>, line: &mut Vec<Value>, pairs: &[(Value, Value)]) -> bool {
    if left.is_empty() {
        let place = |value: &Value| line.iter().position(|other| other == value);
        return pairs.iter().all(|(one, two)| place(one) < place(two));
    }
    (0..left.len()).any(|place| {
        let value = left.remove(place);
        line.push(value);
        let found = some_order_satisfies(left, line, pairs);
        left.insert(place, line.pop().expect("it was put there"));
        found
    })
}

/// The pairs of values whose order a guarantee requires because of one operation.
fn constraints_of(guarantee: Guarantee, later: &Step, all: &[Step]) -> Vec<(Value, Value)> {
    let mut pairs = Vec::new();
    // The value that a cas reads precedes the one that it writes.
    if let (Guarantee::WritesFollowReads, Some(from), Some(to)) = (guarantee, &later.reads, &later.writes) {
        pairs.push((from.clone(), to.clone()));
    }
    for earlier in later.after.iter().map(|place| &all[*place]) {
        let read = later.reads.as_ref().filter(|_| later.is_ok);
        let (one, two) = match guarantee {
            Guarantee::ReadYourWrites => (&earlier.writes, read),
            Guarantee::MonotonicReads => (&earlier.reads, read),
            Guarantee::MonotonicWrites => (&earlier.writes, later.writes.as_ref()),
            Guarantee::WritesFollowReads => (&earlier.reads, later.writes.as_ref()),
        };
        if let (Some(one), Some(two)) = (one, two)
            && (guarantee == Guarantee::WritesFollowReads || one != two)
        {
            pairs.push((one.clone(), two.clone()));
        }
    }
    pairs
}

fn observed(history: &History) -> bool {
    history.pairs().any(|pair| pair.outcome() == Kind::Ok && pair.invoke.f != "write")
}

fn validity(yes: bool) -> Validity {
    if yes { Validity::Valid } else { Validity::Invalid }
}

fn compare_with_oracles(history: &History) -> Result<(), TestCaseError> {
    if !observed(history) {
        return Ok(());
    }
    let verdict = Sequential::default().check(history, &Budget::unlimited());
    let all = steps(history);
    let expected = has_serial_order(&all, &mut vec![false; all.len()], &Value::Null, &mut BTreeSet::new());
    prop_assert_eq!(verdict.valid, validity(expected), "{:?}\n{:?}", verdict, history);
    for guarantee in Guarantee::ALL {
        let verdict = SessionGuarantees::only(guarantee).check(history, &Budget::unlimited());
        let expected = match guarantee {
            Guarantee::MonotonicWrites if !satisfies(history, &[Guarantee::MonotonicReads]) => {
                Validity::Unknown
            }
            Guarantee::MonotonicWrites => {
                validity(satisfies(history, &[Guarantee::MonotonicReads, Guarantee::MonotonicWrites]))
            }
            _ => validity(satisfies(history, &[guarantee])),
        };
        if verdict.anomalies.iter().all(|anomaly| !anomaly.name.ends_with("-read")) {
            prop_assert_eq!(verdict.valid, expected, "{:?}\n{:?}", verdict, history);
        }
        // An anomaly has at least one event, even if it is about a cas that never completed.
        prop_assert!(verdict.anomalies.iter().all(|anomaly| !anomaly.events.is_empty()), "{:?}", verdict);
    }
    let verdict = SessionGuarantees::default().check(history, &Budget::unlimited());
    prop_assert_eq!(
        verdict.valid,
        validity(satisfies(history, &Guarantee::ALL)),
        "{:?}\n{:?}",
        verdict,
        history
    );
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(200), ..ProptestConfig::default() })]

    #[test]
    fn registers_with_random_results(choices in choices(8)) {
        // No cas.
        let act = register(0);
        compare_with_oracles(&random_results(3, 8, &choices, |f, one, two| act(f % 6, one, two)))?;
    }

    #[test]
    fn registers_with_random_results_and_cas(choices in choices(8)) {
        compare_with_oracles(&random_results(3, 8, &choices, register(0)))?;
    }

    #[test]
    fn registers_with_few_errors(choices in choices(9)) {
        compare_with_oracles(&observe(3, 9, &choices, Value::Null, register(0), apply_to_register))?;
    }
}

fn violated_guarantees(text: &str) -> BTreeMap<String, Value> {
    let verdict = SessionGuarantees::default().check(&history(text), &Budget::unlimited());
    let found = verdict.stats["guarantees"].as_object().expect("a table").clone();
    found.into_iter().filter(|(_, state)| state == "violated").collect()
}

fn assert_violated(text: &str, names: &[&str]) {
    let found = violated_guarantees(text);
    assert_eq!(found.keys().map(String::as_str).collect::<Vec<_>>(), names);
    for guarantee in Guarantee::ALL {
        let verdict = SessionGuarantees::only(guarantee).check(&history(text), &Budget::unlimited());
        let expected = match guarantee {
            _ if names.contains(&guarantee.name()) => Validity::Invalid,
            Guarantee::MonotonicWrites if names.contains(&"monotonic-reads") => Validity::Unknown,
            _ => Validity::Valid,
        };
        assert_eq!(verdict.valid, expected, "{verdict:?}");
    }
}

fn check_sequential(text: &str) -> Verdict {
    Sequential::default().check(&history(text), &Budget::unlimited())
}

#[test]
fn read_your_writes() {
    assert_violated("0 invoke write 1\n0 ok write 1\n0 invoke read\n0 ok read", &["read-your-writes"]);
    // The write of another process may have come after its own.
    assert_violated(
        "0 invoke write 1\n0 ok write 1\n1 invoke write 2\n1 ok write 2\n0 invoke read\n0 ok read 2",
        &[],
    );
}

#[test]
fn monotonic_reads() {
    assert_violated(
        "0 invoke write 1\n0 ok write 1\n1 invoke read\n1 ok read 1\n1 invoke read\n1 ok read",
        &["monotonic-reads"],
    );
}

#[test]
fn monotonic_writes_and_writes_follow_reads() {
    assert_violated(
        "0 invoke write 1\n0 ok write 1\n0 invoke write 2\n0 ok write 2\n1 invoke read\n1 ok read 2\n1 invoke read\n1 ok \
         read 1",
        &["monotonic-writes"],
    );
    assert_violated("0 invoke read\n0 ok read 1\n0 invoke write 1\n0 ok write 1", &["writes-follow-reads"]);
    // Each guarantee holds by itself, but no order satisfies all of them.
    let text = "0 invoke write 1\n0 ok write 1\n0 invoke write 2\n0 ok write 2\n1 invoke read\n1 ok read 2\n1 invoke write \
                3\n1 ok write 3\n2 invoke read\n2 ok read 3\n2 invoke read\n2 ok read 1";
    assert_violated(text, &[]);
    let verdict = SessionGuarantees::default().check(&history(text), &Budget::unlimited());
    assert_eq!(verdict.valid, Validity::Invalid);
    assert_eq!(verdict.anomalies[0].name, "monotonic-reads+monotonic-writes+writes-follow-reads");
    assert_eq!(verdict.anomalies[0].events, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]);
}

#[test]
fn a_stale_read_may_be_sequentially_consistent() {
    let stale = "0 invoke write 1\n0 ok write 1\n1 invoke read\n1 ok read";
    assert_eq!(check_sequential(stale).valid, Validity::Valid);
    let back = format!("{stale}\n1 invoke read\n1 ok read 1\n1 invoke read\n1 ok read");
    let verdict = check_sequential(&back);
    assert_eq!((verdict.valid, verdict.anomalies[0].name.as_str()), (Validity::Invalid, "not-sequential"));
    assert_eq!(verdict.anomalies[0].events, [0, 1, 4, 5, 6, 7]);
}

#[test]
fn a_write_of_unknown_outcome_may_take_effect_after_later_operations() {
    let late = "0 invoke write 1\n0 info write 1\n0 invoke read\n0 ok read\n1 invoke read\n1 ok read 1";
    assert_eq!(check_sequential(late).valid, Validity::Valid);
    assert_violated(late, &[]);
    // It takes effect after the earlier operations of its session.
    let early = "0 invoke read\n0 ok read 1\n0 invoke write 1\n0 info write 1";
    assert_eq!(check_sequential(early).valid, Validity::Invalid);
    assert_violated(early, &["writes-follow-reads"]);
}

#[test]
fn lost_update() {
    let verdict = check_sequential(
        "0 invoke cas [null,1]\n1 invoke cas [null,2]\n0 ok cas [null,1]\n1 ok cas [null,2]",
    );
    assert_eq!((verdict.valid, verdict.anomalies[0].name.as_str()), (Validity::Invalid, "lost-update"));
}

#[test]
fn repeated_values_and_exhausted_budgets_are_unknown() {
    // Each of the two keys has an order by itself, but together they have none.
    let two = "0 invoke write 1 key=x\n0 ok write 1 key=x\n0 invoke read key=y\n0 ok read key=y\n\
               1 invoke write 1 key=y\n1 ok write 1 key=y\n1 invoke read key=x\n1 ok read key=x";
    let verdict = check_sequential(two);
    assert_eq!((verdict.valid, verdict.anomalies[0].name.as_str()), (Validity::Invalid, "not-sequential"));
    assert_eq!(check_sequential(&two.replace("1 ok read key=x", "1 ok read 1 key=x")).valid, Validity::Valid);
    let twice = "0 invoke write 1\n0 ok write 1\n0 invoke write 1\n0 ok write 1";
    for verdict in
        [check_sequential(twice), check_sequential(""), check_sequential("0 invoke write 1\n0 info write 1")]
    {
        assert_eq!(verdict.valid, Validity::Unknown, "{verdict:?}");
    }
    let verdict = SessionGuarantees::default().check(&history(twice), &Budget::unlimited());
    assert_eq!(verdict.valid, Validity::Unknown);
    let expired = Budget::new(usize::MAX, &|| true);
    assert_eq!(Sequential::default().check(&history(two), &expired).valid, Validity::Unknown);
    assert_eq!(SessionGuarantees::default().check(&history(two), &expired).valid, Validity::Unknown);
}

#[test]
fn dirty_read() {
    let verdict = check_sequential("0 invoke write 1\n0 fail write 1\n1 invoke read\n1 ok read 1");
    assert_eq!((verdict.valid, verdict.anomalies[0].name.as_str()), (Validity::Invalid, "dirty-read"));
}

#[test]
fn the_first_read_of_a_value_that_was_never_written_is_reported() {
    // Only a failed write of the same value would make it a dirty read.
    let text = "0 invoke write 1 key=x\n0 ok write 1 key=x\n0 invoke write 2 key=y\n0 fail write 2 key=y\n\
                1 invoke read key=y\n1 ok read 7 key=y\n1 invoke read key=x\n1 ok read 8 key=x";
    let because = "process 1's read -> 7 (op 4), but no operation wrote that value";
    assert_anomaly(&check("session-guarantees", text), "garbage-read", &[4, 5], because);
}

#[test]
fn the_last_read_of_a_cycle_is_the_impossible_operation() {
    let text = "0 invoke write 1\n0 ok write 1\n0 invoke read\n0 ok read 1\n\
                0 invoke write 2\n0 ok write 2\n0 invoke read\n0 ok read 1";
    let cycle: (_, &[u64]) = ("read-your-writes+monotonic-writes", &[0, 1, 4, 5, 6, 7]);
    assert_eq!(assert_invalid("session-guarantees", text, &[cycle]).anomalies[0].details["illegal"], 6);
}

#[test]
fn a_value_that_is_written_again_is_named() {
    let text = |value: &str| {
        format!(
            "0 invoke write 1\n0 ok write 1\n0 invoke read\n0 ok read 1\n0 invoke write {value}\n0 ok write"
        )
    };
    assert_unknown("session-guarantees", &text("1"), "op 4: a value was written again");
    assert_unknown("session-guarantees", &text("null"), "op 4: the initial value was written again");
}

#[test]
fn a_cas_of_unknown_outcome_that_took_effect_follows_the_value_that_it_replaced() {
    let text = "0 invoke write 1\n0 ok write 1\n1 invoke cas [1,2]\n1 info cas [1,2]\n\
                2 invoke read\n2 ok read 2\n2 invoke read\n2 ok read 1";
    assert_invalid(
        "session-guarantees",
        text,
        &[("monotonic-reads+writes-follow-reads", &[2, 3, 4, 5, 6, 7])],
    );
}
