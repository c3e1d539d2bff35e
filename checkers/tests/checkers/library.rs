//! Tests the library interface with which users check models written as their own Rust types.

use proptest::prelude::*;
use rashomon_checkers::{Budget, Model, Operation, Operations, Validity};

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

/// Whether some order of the operations explains all outputs.
fn has_order(state: u8, left: &[Operation<Swap>]) -> bool {
    let Some((first_end, _)) = left.iter().filter_map(|one| one.returned).min() else { return true };
    left.iter().enumerate().any(|(position, next)| {
        next.invoked <= first_end
            && next.returned.is_none_or(|(_, output)| output == state)
            && has_order(next.input.1, &[&left[..position], &left[position + 1..]].concat())
    })
}

proptest! {
    #[test]
    fn verdicts_agree_with_the_oracle(choices in proptest::collection::vec((0..6_u64, 0..5_u64, 0..2_u8, 0..2_u8), 1..7)) {
        let operation = |(invoked, length, value, output)| {
            let returned = (length < 4).then_some((invoked + length, output));
            Operation { process: 0, input: ('x', value), invoked, returned }
        };
        let list: Vec<Operation<Swap>> = choices.into_iter().map(operation).collect();
        prop_assume!(list.iter().any(|one| one.returned.is_some()));
        let expected = if has_order(0, &list) { Validity::Valid } else { Validity::Invalid };
        prop_assert_eq!(Operations::from_iter(list).check(Swap(0)).verdict.valid, expected);
    }
}
