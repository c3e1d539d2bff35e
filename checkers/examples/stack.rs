//! Tests a concurrent stack under `proptest`: threads run random programs, and each history must be
//! linearizable.
//!
//! `cargo run --example stack` passes. `cargo run --example stack -- racy` finds a race in `pop`.

use std::sync::{Barrier, Mutex};

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use rashomon_checkers::{Model, Operations};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Input {
    Push(u8),
    Pop,
}

/// The specification.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Stack(Vec<u8>);

impl Model for Stack {
    type Input = Input;
    type Output = Option<u8>;

    fn step(&mut self, input: &Input) -> Option<u8> {
        let Input::Push(value) = input else { return self.0.pop() };
        self.0.push(*value);
        None
    }
}

/// The object under test. Its `pop` is optimistic: it reads the top, and removes it if that has not changed.
struct SharedStack {
    values: Mutex<Vec<u8>>,
    is_racy: bool,
}

impl SharedStack {
    fn call(&self, input: Input) -> Option<u8> {
        let values = || self.values.lock().expect("no thread panics");
        if let Input::Push(value) = input {
            values().push(value);
            return None;
        }
        loop {
            let top = *values().last()?;
            std::thread::yield_now();
            if values().pop_if(|now| self.is_racy || *now == top).is_some() {
                return Some(top);
            }
        }
    }
}

fn test(is_racy: bool) {
    let programs = vec(vec(prop_oneof![any::<u8>().prop_map(Input::Push), Just(Input::Pop)], 1..6), 2..4);
    let mut runner =
        TestRunner::new(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() });
    let result = runner.run(&programs, |programs| {
        let stack = &SharedStack { values: Mutex::default(), is_racy };
        let (history, start) = (&Operations::new(), &Barrier::new(programs.len()));
        std::thread::scope(|scope| {
            for (thread, program) in programs.into_iter().enumerate() {
                scope.spawn(move || {
                    start.wait();
                    for input in program {
                        history.record(thread, input, || stack.call(input));
                    }
                });
            }
        });
        let report = history.check(Stack::default());
        prop_assert!(report.is_valid(), "{report}");
        Ok(())
    });
    result.unwrap_or_else(|error| panic!("{error}"));
}

fn main() {
    test(std::env::args().any(|argument| argument == "racy"));
    println!("all histories are linearizable");
}

#[test]
fn the_stack_is_linearizable() {
    test(false);
}
