//! Benchmarks of the monitors and of the search, including the verification of their results.
//!
//! `cargo bench -p rashomon-checkers -F benches`. If `RASHOMON_HISTORIES` is a folder with recorded histories
//! (`etcd/*.log` and `kv/*.txt`), these are measured too.

use std::fs;
use std::path::Path;
use std::time::Duration;

use criterion::{Criterion, criterion_group, criterion_main};
use rashomon_checkers::formats::{Format, Recording, read};
use rashomon_checkers::generate::{HistoryConfig, HistoryKind, Violation};
use rashomon_checkers::linearizable::models::{ElementSet, PriorityQueue, Queue, Register, Stack};
use rashomon_checkers::linearizable::{DataType, Linearizable};
use rashomon_checkers::{Budget, Checker, Question, check};
use rashomon_core::{History, Seed, Validity};

fn clients(operations: u64, clients: u64, open_per_mille: u64) -> HistoryConfig {
    HistoryConfig { operations, clients, open_per_mille, seed: Seed(1) }
}

/// Returns `violation` if the generated history should be invalid, and `None` otherwise.
fn violation(expected: Validity, violation: Violation) -> Option<Violation> {
    (expected == Validity::Invalid).then_some(violation)
}

fn solve<M: DataType>(model: M, history: &History, expected: Validity) {
    let verdict = Linearizable::new(model).check(history, &Budget::unlimited());
    assert_eq!(verdict.valid, expected, "{}", verdict.summary);
}

fn search(history: &History, expected: Validity) {
    let verdict = Linearizable::new(Register::cas()).by_search().check(history, &Budget::unlimited());
    assert_eq!(verdict.valid, expected, "{}", verdict.summary);
}

/// Generated histories. Registers are checked by the monitor and, if that does not take too long, also by the
/// search.
fn generated(criterion: &mut Criterion) {
    use Validity::{Invalid, Valid};
    let mut group = criterion.benchmark_group("generated");
    group.sample_size(10).measurement_time(Duration::from_secs(3));
    for (name, clients, expected, also_search) in [
        ("register 1k ops, 10 clients, 1% info", clients(1000, 10, 10), Valid, true),
        ("register 1k ops, 10 clients, 1% info, stale", clients(1000, 10, 10), Invalid, true),
        ("register 100k ops, 5 clients", clients(100_000, 5, 0), Valid, true),
        ("register 100k ops, 5 clients, stale", clients(100_000, 5, 0), Invalid, true),
        ("register 100k ops, 5 clients, 1% info", clients(100_000, 5, 10), Valid, true),
        ("register 1M ops, 5 clients", clients(1_000_000, 5, 0), Valid, false),
        ("register 1M ops, 10 clients, stale", clients(1_000_000, 10, 0), Invalid, false),
        ("register 1M ops, 10 clients, 1% info", clients(1_000_000, 10, 10), Valid, false),
        ("register 1M ops, 30 clients, 1% info, stale", clients(1_000_000, 30, 10), Invalid, false),
    ] {
        let history = clients.history(HistoryKind::Register, violation(expected, Violation::StaleRead));
        group.bench_function(name, |bencher| bencher.iter(|| solve(Register::cas(), &history, expected)));
        if also_search {
            let name = format!("{name}, search");
            group.bench_function(name, |bencher| bencher.iter(|| search(&history, expected)));
        }
    }
    for (name, operations, expected) in [
        ("queue 1k ops, 10 clients", 1000, Valid),
        ("queue 1k ops, 10 clients, one out of order", 1000, Invalid),
        ("queue 1M ops, 10 clients", 1_000_000, Valid),
        ("queue 1M ops, 10 clients, one out of order", 1_000_000, Invalid),
    ] {
        let history =
            clients(operations, 10, 0).history(HistoryKind::Queue, violation(expected, Violation::Duplicate));
        group.bench_function(name, |bencher| {
            bencher.iter(|| solve(Queue::default(), &history, expected));
        });
    }
    for (name, expected) in [("1M ops, 10 clients", Valid), ("1M ops, 10 clients, one out of order", Invalid)]
    {
        let (clients, reordered) = (clients(1_000_000, 10, 0), violation(expected, Violation::Reordered));
        let stack = clients.history(HistoryKind::Stack, reordered);
        group.bench_function(format!("stack {name}"), |bencher| {
            bencher.iter(|| solve(Stack::default(), &stack, expected));
        });
        let queue = clients.history(HistoryKind::PriorityQueue, reordered);
        group.bench_function(format!("priority queue {name}"), |bencher| {
            bencher.iter(|| solve(PriorityQueue::default(), &queue, expected));
        });
    }
    let set = clients(1_000_000, 10, 10).element_set(10_000);
    group.bench_function("set of 10k elements, 1M ops, 10 clients, 1% info", |bencher| {
        bencher.iter(|| solve(ElementSet::default(), &set, Valid));
    });
    let few = clients(170, 5, 50).cas_register(5);
    group.bench_function("cas register 170 ops of 5 values, 5% info", |bencher| {
        bencher.iter(|| solve(Register::cas(), &few, Valid));
    });
    group.finish();
}

fn recordings(folder: &Path, extension: &str) -> Vec<(String, Recording)> {
    let mut files: Vec<_> = fs::read_dir(folder)
        .unwrap_or_else(|error| panic!("{}: {error}", folder.display()))
        .map(|entry| entry.expect("a readable folder").path())
        .filter(|path| path.extension().is_some_and(|end| end == extension))
        .collect();
    files.sort();
    let open = |path: &Path| {
        let text = fs::read_to_string(path).expect("a readable file");
        let format = Format::detect(&text).expect("a known format");
        read(format, &text).expect("a history")
    };
    let name = |path: &Path| path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    files.iter().map(|path| (name(path), open(path))).collect()
}

fn recorded(criterion: &mut Criterion) {
    let Some(folder) = std::env::var_os("RASHOMON_HISTORIES") else {
        eprintln!("skipped recorded histories: RASHOMON_HISTORIES is not set");
        return;
    };
    let folder = Path::new(&folder);
    let validity = |recording: &Recording| {
        check(recording, &Question::default(), &Budget::unlimited()).expect("a verdict").valid
    };
    let mut group = criterion.benchmark_group("recorded");
    let etcd = recordings(&folder.join("etcd"), "log");
    group.bench_function(format!("etcd, {} files summed", etcd.len()), |bencher| {
        bencher.iter(|| etcd.iter().filter(|(_, file)| validity(file) == Validity::Valid).count());
    });
    for (name, recording) in recordings(&folder.join("kv"), "txt") {
        group.bench_function(format!("kv {name}"), |bencher| bencher.iter(|| validity(&recording)));
    }
    group.finish();
}

criterion_group!(benches, generated, recorded);
criterion_main!(benches);
