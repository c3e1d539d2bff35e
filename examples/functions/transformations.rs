//! A job for `spark`, and one for `flink`.
//!
//! `cargo run --example transformations -- test common-words --input LICENSE`

use std::process::ExitCode;

use rashomon::Extensions;
use rashomon::functions::{Data, FlinkJob, Jobs, Rdd, SparkJob};

fn words(line: &str) -> impl Iterator<Item = String> {
    line.split(|c: char| !c.is_alphabetic()).filter(|word| !word.is_empty()).map(str::to_lowercase)
}

/// For each length, the most common word that occurs more than once.
struct CommonWords;

impl SparkJob for CommonWords {
    const NAME: &str = "common-words";

    fn transform(lines: Rdd<u64, String>) -> Rdd<impl Data, impl Data> {
        lines
            .flat_map(|_number, line| words(&line).map(|word| (word, 1_u64)).collect())
            .reduce_by_key(|one, two| one + two)
            .filter(|_word, count| *count > 1)
            .cache()
            .repartition()
            .map(|word, count| (word.chars().count(), (count, word)))
            .reduce_by_key(Ord::max)
    }
}

/// For each word of a stream, the word that followed it the time before.
struct Predictions;

impl FlinkJob for Predictions {
    const NAME: &str = "predictions";
    type Key = String;
    type Value = String;
    type State = Option<String>;
    type Output = (Option<String>, String);

    fn flat_map(line: &str) -> Vec<(String, String)> {
        words(line).zip(words(line).skip(1)).collect()
    }

    fn process(_word: &String, last: &mut Option<String>, next: String) -> (Option<String>, String) {
        (last.replace(next.clone()), next)
    }
}

fn main() -> ExitCode {
    rashomon::main_with(Extensions::default().spark::<CommonWords>().flink::<Predictions>())
}
