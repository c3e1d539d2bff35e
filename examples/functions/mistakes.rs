//! Jobs with the usual mistakes. Each is invalid.
//!
//! `cargo run --example mistakes -- sim unsorted-index`

use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};

use rashomon::Extensions;
use rashomon::functions::{Data, FlinkJob, Jobs, MapReduceJob, Rdd, SparkJob};

/// Its result depends on the order of the values.
struct UnsortedIndex;

impl MapReduceJob for UnsortedIndex {
    const NAME: &str = "unsorted-index";
    type Key = String;
    type Value = u64;
    type Output = Vec<u64>;

    fn map(number: u64, line: &str) -> Vec<(String, u64)> {
        line.split_whitespace().map(|word| (word.to_owned(), number)).collect()
    }

    fn reduce(_word: &String, lines: Vec<u64>) -> Vec<u64> {
        lines
    }
}

/// State outside the framework is not restored when a task runs again.
fn next_id() -> u64 {
    static LAST: AtomicU64 = AtomicU64::new(0);
    LAST.fetch_add(1, Ordering::Relaxed)
}

struct NumberedLines;

impl SparkJob for NumberedLines {
    const NAME: &str = "numbered-lines";

    fn transform(lines: Rdd<u64, String>) -> Rdd<impl Data, impl Data> {
        lines.map(|_number, line| (line, next_id()))
    }
}

struct NumberedStream;

impl FlinkJob for NumberedStream {
    const NAME: &str = "numbered-stream";
    type Key = String;
    type Value = ();
    type State = ();
    type Output = u64;

    fn flat_map(line: &str) -> Vec<(String, ())> {
        vec![(line.to_owned(), ())]
    }

    fn process(_line: &String, (): &mut (), (): ()) -> u64 {
        next_id()
    }
}

/// It gives the same result twice in one process, and another one in the next.
struct ProcessIds;

impl SparkJob for ProcessIds {
    const NAME: &str = "process-ids";

    fn transform(lines: Rdd<u64, String>) -> Rdd<impl Data, impl Data> {
        lines.map(|number, _line| (number, std::process::id()))
    }
}

/// It panics on a line that is no number.
struct Numbers;

impl SparkJob for Numbers {
    const NAME: &str = "numbers";

    fn transform(lines: Rdd<u64, String>) -> Rdd<impl Data, impl Data> {
        lines.map(|number, line| (number, line.parse::<u64>().expect("each line is a number")))
    }
}

fn main() -> ExitCode {
    let jobs = Extensions::default().map_reduce::<UnsortedIndex>().flink::<NumberedStream>();
    rashomon::main_with(jobs.spark::<NumberedLines>().spark::<ProcessIds>().spark::<Numbers>())
}
