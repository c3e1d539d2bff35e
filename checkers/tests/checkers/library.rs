//! Tests the library interface with which users check models written as their own Rust types.

use std::cell::Cell;
use std::collections::BTreeSet;

use proptest::prelude::*;
use rashomon_checkers::{Budget, Model, Operation, Operations, Report, Validity};

use crate::histories::cases;

/// A register for each key. An operation swaps its value.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Swap(u8);

impl Model for Swap {
    type Input = (char, u8);
    type Output = u8;

    fn step(&mut self, (_, value): &(char, u8)) -> u8 {
        std::mem::replace(&mut self.0, *value)
    }

    fn key((key, _): &(char, u8)) -> Option<String> {
        Some(key.to_string())
    }
}

#[test]
fn an_open_call_may_take_effect_and_a_failed_one_may_not() {
    let history = Operations::new();
    assert_eq!(history.check(Swap(0)).verdict.valid, Validity::Unknown);
    let call = history.invoke(0, ('x', 1));
    history.record(0, ('x', 2), || 1);
    history.record(0, ('y', 3), || 0);
    assert!(history.check(Swap(0)).is_valid());
    assert_eq!(history.check_within(Swap(0), &Budget::new(0, &|| true)).verdict.valid, Validity::Unknown);
    call.fail();
    let report = history.check(Swap(0));
    assert!(report.to_string().starts_with("invalid: key x: "), "{report}");
    #[cfg(feature = "html")]
    assert!(report.html().contains("<b>impossible</b>"));
}

#[test]
fn the_readme_shows_the_example() {
    let (_, example) = include_str!("../../examples/counter.rs").split_once("\n\n").unwrap();
    assert!(include_str!("../../README.md").contains(example));
}

/// A set. If it is `KEYED`, the operations on single elements have keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Set<const KEYED: bool>(BTreeSet<u8>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum SetInput {
    Insert(u8),
    Remove(u8),
    Len,
}

impl<const KEYED: bool> Model for Set<KEYED> {
    type Input = SetInput;
    type Output = usize;

    fn step(&mut self, input: &SetInput) -> usize {
        match input {
            SetInput::Insert(element) => self.0.insert(*element).into(),
            SetInput::Remove(element) => self.0.remove(element).into(),
            SetInput::Len => self.0.len(),
        }
    }

    fn key(input: &SetInput) -> Option<String> {
        match input {
            SetInput::Insert(element) | SetInput::Remove(element) => KEYED.then(|| element.to_string()),
            SetInput::Len => None,
        }
    }
}

/// A cache of three entries. An input is a key, and the value to put or `None` to get. The output is the
/// previous value, or 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Lru(Vec<(usize, usize)>);

impl Model for Lru {
    type Input = (usize, Option<usize>);
    type Output = usize;

    fn step(&mut self, &(key, new): &Self::Input) -> usize {
        let old = self.0.iter().position(|entry| entry.0 == key).map(|at| self.0.remove(at).1);
        if let Some(value) = new.or(old) {
            self.0.insert(0, (key, value));
            self.0.truncate(3);
        }
        old.unwrap_or(0)
    }
}

/// A generator of increasing numbers, which may skip one number at a time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Sequence(usize);

impl Model for Sequence {
    type Input = ();
    type Output = usize;

    fn step(&mut self, (): &()) -> usize {
        self.0 += 1;
        self.0
    }

    fn accepts(&mut self, (): &(), output: &usize) -> bool {
        let last = std::mem::replace(&mut self.0, *output);
        [last + 1, last + 2].contains(output)
    }
}

/// An output that no model of these tests returns.
const GARBAGE: usize = 99_999;

/// The process of the operation that a report blames. Asserts that its sentence and its details agree.
fn blamed(report: &Report) -> usize {
    let anomaly = &report.verdict.anomalies[0];
    let call = anomaly.details["illegal"].as_u64().unwrap();
    let process = report.history.op(call).unwrap().process;
    assert!(anomaly.events.contains(&call));
    assert!(anomaly.because.contains(&format!("(op {call}) by process {process} is impossible")), "{report}");
    process.to_string().parse().unwrap()
}

#[test]
fn a_history_in_which_only_some_operations_have_a_key_is_unknown() {
    fn check<const KEYED: bool>(len: usize) -> Report {
        let history = Operations::new();
        history.record(0, SetInput::Insert(7), || 1);
        history.record(0, SetInput::Len, || len);
        history.check(Set::<KEYED>::default())
    }
    for (len, without_keys) in [(1, Validity::Valid), (0, Validity::Invalid)] {
        assert_eq!(check::<false>(len).verdict.valid, without_keys);
        let report = check::<true>(len);
        assert_eq!(report.verdict.valid, Validity::Unknown);
        assert!(report.to_string().contains("Insert(7) has a key and Len has none"), "{report}");
    }
}

#[test]
fn one_wrong_output_of_a_sequential_history_is_explained_with_linear_effort() {
    for (count, wrong) in [(80, None), (80, Some(0)), (80, Some(40)), (80, Some(79)), (5000, Some(4000))] {
        let (history, mut cache, mut state_before) = (Operations::new(), Lru::default(), String::new());
        for number in 0..count {
            let input = (number * number / 3 % 5, (number % 7 < 4).then_some(number));
            if wrong == Some(number) {
                state_before = format!("{cache:?}");
            }
            let output = cache.step(&input);
            history.record(number, input, || if wrong == Some(number) { GARBAGE } else { output });
        }
        // A search checks its budget at regular intervals, so these checks measure its effort.
        let checks = Cell::new(0);
        let expired = || checks.replace(checks.get() + 1) >= count;
        let report = history.check_within(Lru::default(), &Budget::new(usize::MAX, &expired));
        assert!(checks.get() < count, "{report}");
        assert_eq!(report.is_valid(), wrong.is_none(), "{report}");
        if let Some(wrong) = wrong {
            assert_eq!(blamed(&report), wrong);
            assert!(report.to_string().contains(&state_before), "{report}");
            #[cfg(feature = "html")]
            assert!(report.html().contains("<b>impossible</b>"));
        }
    }
}

#[test]
fn an_operation_that_saw_an_update_with_a_wrong_output_is_not_blamed() {
    let history = Operations::new();
    let put = history.invoke(0, (1, Some(5)));
    let slow_get = history.invoke(1, (2, None));
    history.record(2, (1, None), || 5);
    put.ok(GARBAGE);
    slow_get.ok(0);
    assert_eq!(blamed(&history.check(Lru::default())), 0);
}

/// The random choices for one operation.
#[derive(Clone, Debug)]
struct Choice<I> {
    input: I,
    /// The time from its call until it takes effect.
    before: u64,
    /// The time from then until it returns, if it does.
    after: Option<u64>,
    /// An output that replaces the correct one.
    output: Option<usize>,
}

fn choices<I: Strategy>(input: I) -> impl Strategy<Value = Vec<Choice<I::Value>>> {
    let after = prop::option::weighted(0.85, 0..5_u64);
    let output = prop::option::weighted(0.2, 0..5_usize);
    let choice = (input, 0..5_u64, after, output).prop_map(|(input, before, after, output)| Choice {
        input,
        before,
        after,
        output,
    });
    prop::collection::vec(choice, 1..8)
}

fn lru_input() -> impl Strategy<Value = (usize, Option<usize>)> {
    (0..4_usize, prop::option::of(1..4_usize))
}

fn set_update() -> impl Strategy<Value = SetInput> {
    prop_oneof![(0..2_u8).prop_map(SetInput::Insert), (0..2_u8).prop_map(SetInput::Remove)]
}

/// Runs the operations on the model, one in each unit of time. The process of each is its position.
fn run<M: Model<Output = usize> + Default>(choices: Vec<Choice<M::Input>>) -> Vec<Operation<M>> {
    let mut state = M::default();
    let operation = |(process, Choice { input, before, after, output })| {
        let (now, correct) = (process as u64, state.step(&input));
        let returned = after.map(|after| (now + after, output.unwrap_or(correct)));
        Operation { process, input, invoked: now.saturating_sub(before), returned }
    };
    choices.into_iter().enumerate().map(operation).collect()
}

/// When an operation returned. Returns at the same time are in the order of their operations.
fn end<M: Model>(operation: &Operation<M>) -> Option<(u64, usize)> {
    operation.returned.as_ref().map(|(time, _)| (*time, operation.process))
}

/// Whether some order of the operations explains all outputs up to the return `last`. Tries every order.
fn has_order<M: Model>(state: &M, left: &[Operation<M>], last: (u64, usize)) -> bool {
    let Some((first_end, _)) = left.iter().filter_map(end).filter(|end| *end <= last).min() else {
        return true;
    };
    left.iter().enumerate().filter(|(_, next)| next.invoked <= first_end).any(|(position, next)| {
        let mut after = state.clone();
        if !next.returned.as_ref().is_some_and(|(_, output)| after.accepts(&next.input, output)) {
            if end(next).is_some_and(|end| end <= last) {
                return false;
            }
            after = state.clone();
            after.step(&next.input);
        }
        has_order(&after, &[&left[..position], &left[position + 1..]].concat(), last)
    })
}

/// The process with the first output that no order explains.
fn first_impossible<M: Model + Default>(list: &[Operation<M>]) -> Option<usize> {
    let ends: BTreeSet<_> = list.iter().filter_map(end).collect();
    ends.into_iter().find(|last| !has_order(&M::default(), list, *last)).map(|(_, process)| process)
}

/// Asserts that the verdict is that of the oracle for the whole object, and that it blames the first
/// impossible output of its key.
fn assert_agreement<M: Model + Default>(mut list: Vec<Operation<M>>) -> Result<(), TestCaseError> {
    let report = Operations::from_iter(list.clone()).check(M::default());
    let expected = match first_impossible(&list) {
        Some(_) => Validity::Invalid,
        None if list.iter().any(|one| one.returned.is_some()) => Validity::Valid,
        None => Validity::Unknown,
    };
    prop_assert_eq!(report.verdict.valid, expected, "{}", report);
    if let Some(anomaly) = report.verdict.anomalies.first() {
        list.retain(|one| M::key(&one.input) == anomaly.key);
        prop_assert_eq!(Some(blamed(&report)), first_impossible(&list), "{}", report);
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(400), ..ProptestConfig::default() })]

    #[test]
    fn a_cache_agrees_with_the_oracle(choices in choices(lru_input())) {
        assert_agreement(run::<Lru>(choices))?;
    }

    #[test]
    fn a_set_with_keys_agrees_with_the_oracle(choices in choices(set_update())) {
        assert_agreement(run::<Set<true>>(choices))?;
    }

    #[test]
    fn a_set_without_keys_agrees_with_the_oracle(
        choices in choices(prop_oneof![set_update(), Just(SetInput::Len)]),
    ) {
        assert_agreement(run::<Set<false>>(choices))?;
    }

    #[test]
    fn a_model_with_several_correct_outputs_agrees_with_the_oracle(choices in choices(Just(()))) {
        assert_agreement(run::<Sequence>(choices))?;
    }

    #[test]
    fn the_only_wrong_output_is_blamed(mut choices in choices(lru_input()), wrong: prop::sample::Index) {
        let wrong = wrong.index(choices.len());
        for (position, choice) in choices.iter_mut().enumerate() {
            choice.output = (position == wrong).then_some(GARBAGE);
        }
        choices[wrong].after.get_or_insert(4);
        let report = Operations::from_iter(run::<Lru>(choices)).check(Lru::default());
        prop_assert_eq!(blamed(&report), wrong, "{}", report);
    }
}
