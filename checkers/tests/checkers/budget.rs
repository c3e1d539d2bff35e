//! What happens when the budget runs out: the verdict is unknown and says how far the checker came.

use std::cell::Cell;

use rashomon_checkers::collections::set::Set;
use rashomon_checkers::generate::{HistoryConfig, HistoryKind, Violation};
use rashomon_checkers::isolation::Isolated;
use rashomon_checkers::linearizable::Linearizable;
use rashomon_checkers::linearizable::models::Register;
use rashomon_checkers::notation::history;
use rashomon_checkers::registry::checkers;
use rashomon_checkers::{Budget, Checker, Job, SingleThread, Workers, by_name};
use rashomon_core::{Cause, History, Op, Process, Seed, Validity};

use crate::samples::sample;
use crate::transactions::transactions;

/// A register checker that uses only the general search.
fn search_only() -> Linearizable<Register> {
    Linearizable::new(Register::cas()).by_search()
}

fn long_history() -> History {
    HistoryConfig { operations: 20_000, clients: 8, open_per_mille: 5, seed: Seed(1) }
        .history(HistoryKind::Register, None)
}

#[test]
fn a_timeout_is_unknown_and_names_the_candidates() {
    let checks = Cell::new(0);
    let expired = || {
        checks.set(checks.get() + 1);
        checks.get() > 20
    };
    let verdict = search_only().check(&long_history(), &Budget::new(usize::MAX, &expired));
    assert_eq!(verdict.valid, Validity::Unknown);
    assert_eq!(verdict.unknown[0], "time budget exhausted");
    assert!(verdict.unknown[1].contains("operations placed; no order found gets past "), "{verdict:?}");
    assert!(verdict.unknown[1].contains("; candidates for the next place: "), "{verdict:?}");
    assert!(verdict.stats["configurations"].as_u64() > Some(1000), "{verdict:?}");
    assert!(!verdict.stats["window"]["ops"].as_array().unwrap().is_empty());
    assert!(verdict.summary.contains("1 of 1 keys undecided"), "{}", verdict.summary);
}

#[test]
fn a_timeout_names_the_blocking_operation_and_counts_the_other_candidates_and_keys() {
    let config = HistoryConfig { operations: 3000, clients: 60, open_per_mille: 5, seed: Seed(1) };
    let easy = history("900000 invoke read key=easy\n900000 ok read key=easy");
    let history =
        History::new([config.history(HistoryKind::Register, None).ops(), easy.ops()].concat()).unwrap();
    let checks = Cell::new(0);
    let expired = || checks.replace(checks.get() + 1) > 5;
    let verdict = search_only().check(&history, &Budget::new(usize::MAX, &expired));
    assert!(verdict.summary.ends_with(" 1 of 2 keys undecided"), "{}", verdict.summary);
    let window = &verdict.stats["window"];
    let stuck = history.op(window["stuck"].as_u64().unwrap()).unwrap();
    assert_eq!(window["farthest"], history.partner_of(stuck).unwrap().index);
    let unnamed = window["ops"].as_array().unwrap().len() - 8;
    assert!(verdict.unknown[1].ends_with(&format!(" and {unnamed} more")), "{verdict:?}");
}

#[test]
fn every_checker_stops_when_its_time_is_over() {
    let mut problems = Vec::new();
    for entry in checkers() {
        let (checker, history) = (entry.checker(None), sample(entry.name));
        let whole = checker.check(&history, &Budget::unlimited());
        let cut = checker.check(&history, &Budget::new(usize::MAX, &|| true));
        if (whole.valid, cut.cause) != (Validity::Valid, Some(Cause::Budget)) {
            problems.push(format!("{}: `{}`, and without time `{}`", entry.name, whole.summary, cut.summary));
        }
    }
    assert!(problems.is_empty(), "{problems:#?}");
}

/// Counts how often a checker asks for the time.
fn polls(checker: &str, history: &History) -> u32 {
    let polls = Cell::new(0);
    let expired = || polls.replace(polls.get() + 1) == u32::MAX;
    let verdict = by_name(checker).unwrap().check(history, &Budget::new(usize::MAX, &expired));
    assert_eq!(verdict.valid, Validity::Valid, "{}", verdict.summary);
    polls.get()
}

#[test]
fn a_cache_with_few_values_is_checked_in_steps_whatever_the_indices_are() {
    let round =
        |value| format!("0 invoke write {value}\n0 ok write {value}\n0 invoke read\n0 ok read {value}\n");
    let rounds: String = (0..10_240).map(|number| round(number % 3)).collect();
    // After this event, every invocation has an odd index.
    let history = history(&format!("nemesis info kill\n{rounds}"));
    assert_eq!(polls("cache", &history), 3 * 10_240 / 512);
}

#[test]
fn memory_is_bounded() {
    let verdict = search_only().check(&long_history(), &Budget::new(2_000_000, &|| false));
    assert_eq!(verdict.valid, Validity::Unknown);
    assert_eq!(verdict.unknown[0], "memory budget exhausted");
}

#[test]
fn without_budget_the_verdict_is_unknown() {
    let verdict = search_only().check(&long_history(), &Budget::new(usize::MAX, &|| true));
    assert_eq!(verdict.valid, Validity::Unknown);
}

#[test]
fn monitors_respect_the_budget() {
    let monitor = Linearizable::new(Register::cas());
    let verdict = monitor.check(&long_history(), &Budget::new(usize::MAX, &|| true));
    assert_eq!((verdict.valid, verdict.unknown[0].as_str()), (Validity::Unknown, "time budget exhausted"));
    let verdict = monitor.check(&long_history(), &Budget::new(100_000, &|| false));
    assert_eq!((verdict.valid, verdict.unknown[0].as_str()), (Validity::Unknown, "memory budget exhausted"));
    let verdict = monitor.check(&long_history(), &Budget::new(2_000_000, &|| false));
    assert_eq!(verdict.valid, Validity::Valid);
}

#[test]
fn a_hard_key_does_not_hide_an_easy_violation() {
    let mut ops = long_history().ops().to_vec();
    for op in &mut ops {
        op.key = Some("hard".to_owned());
    }
    let bad = history(
        "900000 invoke write 1 key=easy\n900000 ok write 1 key=easy\n900001 invoke read key=easy\n900001 ok read key=easy",
    );
    ops.extend(bad.ops().iter().cloned());
    let history = History::new(ops).unwrap();
    let checks = Cell::new(0);
    let expired = || {
        checks.set(checks.get() + 1);
        checks.get() > 20
    };
    let verdict = search_only().check(&history, &Budget::new(usize::MAX, &expired));
    assert_eq!(verdict.valid, Validity::Invalid);
    assert_eq!(verdict.anomalies[0].key.as_deref(), Some("easy"));
    assert_eq!(verdict.anomalies[0].events.len(), 4);
}

#[test]
fn a_core_that_was_not_reduced_in_time_is_not_called_minimal() {
    let bad = HistoryConfig { operations: 2000, clients: 8, open_per_mille: 5, seed: Seed(3) }
        .history(HistoryKind::Register, Some(Violation::StaleRead));
    let minimal = |limit: u32| {
        let checks = Cell::new(0);
        let expired = || {
            checks.set(checks.get() + 1);
            checks.get() > limit
        };
        let verdict = search_only().check(&bad, &Budget::new(usize::MAX, &expired));
        // However large the core is, only some of it is described.
        assert!(verdict.anomalies.iter().all(|anomaly| anomaly.events.len() <= 200), "{limit}");
        (verdict.valid, verdict.anomalies.first().map(|anomaly| anomaly.details["minimal"].clone()))
    };
    assert_eq!(minimal(u32::MAX), (Validity::Invalid, Some(true.into())));
    assert!((0..200).map(minimal).all(|(valid, _)| valid != Validity::Valid));
    // The smallest limit that confirms the violation leaves no time to reduce its core.
    let (mut low, mut high) = (0, 1 << 20);
    assert_eq!(minimal(low), (Validity::Unknown, None));
    while low + 1 < high {
        let middle = low.midpoint(high);
        let (valid, _) = minimal(middle);
        assert_ne!(valid, Validity::Valid);
        *(if valid == Validity::Unknown { &mut low } else { &mut high }) = middle;
    }
    assert_eq!(minimal(high), (Validity::Invalid, Some(false.into())));
}

/// A register that four clients read and write, with the values 0 to 4, as in Jepsen. The last tenth of the
/// reads is wrong.
fn few_values(events: usize) -> History {
    let (mut lines, mut value, mut random) = (Vec::new(), 0, 1_u64);
    let mut open = [None; 4];
    for event in 0..events {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let (process, next, is_write) = ((random >> 33) as usize % 4, (random >> 40) % 5, random >> 60 < 8);
        lines.push(match open[process].take() {
            None => {
                open[process] = Some(is_write.then_some(next));
                let op = if is_write { format!("write {next}") } else { "read".to_owned() };
                format!("{process} invoke {op}\n")
            }
            Some(Some(written)) => {
                value = written;
                format!("{process} ok write {written}\n")
            }
            Some(None) if event > events / 10 * 9 => format!("{process} ok read {}\n", (value + 2) % 5),
            Some(None) => format!("{process} ok read {value}\n"),
        });
    }
    history(&lines.concat())
}

#[test]
fn an_impossible_read_of_a_value_that_is_written_often_has_a_small_core() {
    let model = |initial: u64| Linearizable::new(Register::cas().with_initial(&initial.into()));
    for events in [600, 2_000, 40_000] {
        let history = few_values(events);
        let verdict = model(0).check(&history, &Budget::unlimited());
        assert_eq!(verdict.valid, Validity::Invalid);
        let anomaly = &verdict.anomalies[0];
        assert!(anomaly.events.len() <= 16, "{anomaly:?}");
        assert!(anomaly.because.starts_with("read -> "), "{}", anomaly.because);
        let end = *anomaly.events.last().unwrap();
        assert_eq!(history.op(end).unwrap().f, "read");
        // The operations since that event have no order, whatever the value was then. Writes that were open
        // may have happened.
        let since = anomaly.details["since"].as_u64().unwrap();
        let (mut before, mut after) = (Vec::new(), Vec::new());
        for pair in history.pairs().filter(|pair| pair.invoke.index <= end) {
            let completion = pair.completion.filter(|op| op.index <= end);
            if pair.invoke.index >= since {
                after.extend([Some(pair.invoke), completion].into_iter().flatten().cloned());
            } else if pair.invoke.f == "write" && pair.completion.is_none_or(|op| op.index > since) {
                before.push(Op { process: Process::Client(pair.invoke.index + 9), ..pair.invoke.clone() });
            }
        }
        after.sort_by_key(|op| op.index);
        let recent = History::new(before.into_iter().chain(after).collect()).unwrap();
        assert!(recent.ops().len() < 200);
        for value in 0..5 {
            let verdict = model(value).by_search().check(&recent, &Budget::unlimited());
            assert_eq!(verdict.valid, Validity::Invalid, "from {value}");
        }
    }
}

#[test]
fn the_set_checker_respects_the_budget() {
    let many: Vec<u32> = (0..2000).collect();
    let list = serde_json::to_string(&many).unwrap();
    let bad = history(&format!("0 invoke add 0\n0 ok add 0\n1 invoke read\n1 ok read {list}"));
    let verdict = Set::default().check(&bad, &Budget::new(1000, &|| false));
    assert_eq!((verdict.valid, verdict.summary.as_str()), (Validity::Unknown, "memory budget exhausted"));
    let verdict = Set::default().check(&bad, &Budget::new(usize::MAX, &|| true));
    assert_eq!((verdict.valid, verdict.summary.as_str()), (Validity::Unknown, "time budget exhausted"));
}

/// Runs the last job first.
struct ReverseOrder;

impl Workers for ReverseOrder {
    fn run(&self, jobs: Vec<Job<'_>>) {
        for job in jobs.into_iter().rev() {
            job();
        }
    }
}

#[test]
fn the_verdict_does_not_depend_on_the_workers() {
    // Forty keys. Some have a stale read, and some have equal sizes.
    let mut ops = Vec::new();
    for key in 0..40_u64 {
        let clients =
            HistoryConfig { operations: 200 + key % 5 * 40, clients: 4, open_per_mille: 10, seed: Seed(key) };
        let violation = (key % 3 == 0).then_some(Violation::StaleRead);
        let history = match key % 2 {
            0 => clients.history(HistoryKind::Register, violation),
            _ => clients.cas_register(4),
        };
        for op in history.ops() {
            let Process::Client(process) = op.process else { continue };
            let process = Process::Client(process + key * 1000);
            ops.push(Op { process, key: Some(key.to_string()), ..op.clone() });
        }
    }
    let history = History::new(ops).unwrap();
    for checker in [Linearizable::new(Register::cas()), search_only()] {
        let verdict = |workers: &dyn Workers| {
            checker.check(&history, &Budget::new(usize::MAX, &|| false).with_workers(workers))
        };
        let in_order = verdict(&SingleThread);
        assert_eq!(in_order.valid, Validity::Invalid);
        assert_eq!(in_order, verdict(&ReverseOrder));
    }
}

#[test]
fn the_sort_of_transactions_does_not_wait_for_another_job() {
    let budget = Budget::unlimited().with_workers(&ReverseOrder);
    assert_eq!(Isolated::lists().check(&transactions("0 ok x+1 x=1"), &budget).valid, Validity::Valid);
}
