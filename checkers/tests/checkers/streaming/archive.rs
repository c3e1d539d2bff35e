//! Reading operations of a file again, for a verdict.

use proptest::prelude::*;
use rashomon_checkers::formats::{Format, read};
use rashomon_checkers::generate::{HistoryConfig, HistoryKind};
use rashomon_checkers::{
    Archive, Budget, Checker, EventBatch, EventRanges, EventSink, ReadBatches, StreamingChecker, check_stream,
};
use rashomon_core::history::Pair;
use rashomon_core::{History, HistoryError, Op, Seed, Verdict};

use super::{register, texts, with_all_fields};
use crate::histories::{cases, choices};

/// A checker whose verdict lists the operations of these ranges.
#[derive(Clone)]
struct Lister {
    ranges: EventRanges,
    /// The invocations that it reports as pending.
    pending: Vec<u64>,
}

impl Lister {
    /// Checks `text` as a stream, and returns the verdict that lists the operations.
    fn list(&self, format: Format, text: &str) -> Verdict {
        let streamed = check_stream(&text.as_bytes(), format, self, &Budget::unlimited());
        streamed.unwrap().unwrap().verdict
    }
}

/// Ignores events.
struct Sink;

impl EventSink for Sink {
    fn push(&mut self, _line: usize, _op: &mut Op) {}
}

impl EventBatch for Sink {
    fn clear(&mut self) {}
}

impl StreamingChecker for Lister {
    fn read(&mut self, read_batches: &mut ReadBatches<'_>, _budget: &Budget<'_>) -> Result<(), HistoryError> {
        while read_batches(&mut [&mut Sink, &mut Sink]).more? {}
        Ok(())
    }

    fn pending(&self) -> Vec<u64> {
        self.pending.clone()
    }

    fn verdict(self: Box<Self>, archive: &dyn Archive, _budget: &Budget<'_>) -> Verdict {
        let mut all = Vec::new();
        let mut add = |pair: &Pair<'_>| {
            all.push((pair.invoke.clone(), pair.completion.cloned()));
        };
        archive.for_each_in(&self.ranges, &mut add).unwrap();
        all.sort_by_key(|(invoke, _)| invoke.index);
        Verdict::unknown("lister", serde_json::to_string(&all).unwrap())
    }
}

impl Checker for Lister {
    fn name(&self) -> &'static str {
        "lister"
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        Box::new(self.clone()).verdict(history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(self.clone()))
    }
}

#[test]
fn operations_in_the_middle_of_a_long_file_are_found_again() {
    for seed in 0..3_u64 {
        let clients = HistoryConfig { operations: 3_000, clients: 6, open_per_mille: 5, seed: Seed(seed) };
        let history = clients.history(HistoryKind::CasRegister, None);
        let history = with_all_fields(&history, 0);
        let open = history.pairs().filter(|pair| pair.completion.is_none());
        let pending: Vec<u64> = open.map(|pair| pair.invoke.index).collect();
        assert!(pending.len() > 5, "{} never ended", pending.len());
        let events = history.ops().len() as u64;
        let files = texts(&history).map(|(format, text)| {
            let whole = read(format, &text).unwrap().history;
            (format, text, whole)
        });
        for at in
            [vec![], vec![0], vec![events - 1], vec![255, 256, 257, 3_000], vec![events / 2, events / 2 + 90]]
        {
            let near = pending.iter().copied().skip(seed as usize).step_by(4).take(2);
            let ranges = EventRanges::around(at.iter().copied().chain(near), seed * 7);
            for pending in [Vec::new(), pending.clone()] {
                let lister = Lister { ranges: ranges.clone(), pending };
                for (format, text, whole) in &files {
                    let there = lister.check(whole, &Budget::unlimited());
                    assert_eq!(lister.list(*format, text), there, "{format} {ranges:?}");
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: cases(200),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn operations_of_a_file_are_found_again(
        choices in choices(12),
        events in proptest::collection::vec(0..40_u64, 0..4),
        around in 0..5_u64,
    ) {
        // EDN files with keys are always read as a whole.
        let history = with_all_fields(&register(&choices), 0);
        let lister = Lister { ranges: EventRanges::around(events, around), pending: Vec::new() };
        for (format, text) in texts(&history) {
            let there = lister.check(&read(format, &text).unwrap().history, &Budget::unlimited());
            prop_assert_eq!(lister.list(format, &text), there);
        }
    }
}
