//! An inverted index: for each word, the lines of a text that have it.
//!
//! `cargo run --example inverted-index -- test inverted-index --input LICENSE`

use std::process::ExitCode;

use rashomon::Extensions;
use rashomon::functions::{Jobs, MapReduceJob};

struct InvertedIndex;

impl MapReduceJob for InvertedIndex {
    const NAME: &str = "inverted-index";
    type Key = String;
    type Value = u64;
    type Output = Vec<u64>;

    fn map(number: u64, line: &str) -> Vec<(String, u64)> {
        let words = line.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty());
        words.map(|word| (word.to_lowercase(), number)).collect()
    }

    fn reduce(_word: &String, mut lines: Vec<u64>) -> Vec<u64> {
        // The values come in the order in which map tasks happened to deliver them.
        lines.sort_unstable();
        lines.dedup();
        lines
    }
}

fn main() -> ExitCode {
    rashomon::main_with(Extensions::default().map_reduce::<InvertedIndex>())
}
