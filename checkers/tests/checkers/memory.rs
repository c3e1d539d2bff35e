//! How much of the memory budget checkers claim for what they keep.

use rashomon_checkers::formats::Format;
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, by_name, check_stream};
use rashomon_core::{History, Verdict};
use serde_json::json;

use crate::isolation_streams::jsonl;
use crate::stream::{Entry, emit, read};

/// The number of items in each history.
const ITEMS: u64 = 100;

/// The verdict on a history that is checked while it is read, if the checker can do that.
fn streamed(checker: &str, text: &str, bytes: usize) -> Option<Verdict> {
    let (checker, budget) = (by_name(checker).unwrap(), Budget::new(bytes, &|| false));
    let streamed = check_stream(&text.as_bytes(), Format::Jsonl, checker.as_ref(), &budget).unwrap();
    streamed.map(|streamed| streamed.verdict)
}

fn fits(checker: &str, history: &History, bytes: u64) -> bool {
    let whole = || by_name(checker).unwrap().check(history, &Budget::new(bytes as usize, &|| false));
    let verdict = streamed(checker, &jsonl(history), bytes as usize).unwrap_or_else(whole);
    !verdict.summary.contains("memory budget exhausted")
}

fn each(item: impl Fn(u64) -> String) -> String {
    (0..ITEMS).map(item).collect()
}

#[test]
fn a_checker_that_runs_out_of_memory_while_it_reads_names_itself() {
    let text = jsonl(&history(&emit(1, 0, "ok")));
    for checker in ["stats", "availability", "stream"] {
        let verdict = streamed(checker, &text, 1).expect(checker);
        assert_eq!(
            (verdict.checker.as_str(), verdict.summary.as_str()),
            (checker, "memory budget exhausted")
        );
    }
}

/// The estimates depend on the layout of types and on the growth of hash tables, so they may be off by a
/// tenth.
#[test]
fn an_item_costs_about_this_many_bytes() {
    let all: Vec<u64> = (0..ITEMS).collect();
    let late: Vec<Entry> = (0..ITEMS).map(Entry::Late).collect();
    let get = |zxid| {
        let node = json!({"value": 1, "version": 0, "modified": 1, "owner": null});
        let (request, reply) = (json!({"path": "/a"}), json!({"zxid": zxid, "events": [], "node": node}));
        format!("0 invoke get {request}\n0 ok get {reply}\n")
    };
    for (checker, item, bytes, history) in [
        ("znodes", "repeated read", 92, history(&each(get))),
        ("stats", "latency", 16, history(&"0 invoke read\n0 ok read\n".repeat(100))),
        ("set", "element of a read", 4, history(&format!("0 invoke read\n0 ok read {}", json!(all)))),
        ("stream", "record", 235, history(&each(|id| emit(id, 0, "ok")))),
        ("stream", "refused record", 27, history(&each(|id| emit(id, 0, "fail")))),
        ("stream", "entry", 99, history(&read(0, 0, &late))),
        ("stream", "page", 194, history(&each(|id| read(0, id as usize, &[Entry::Late(id)])))),
    ] {
        let budgets = [bytes * ITEMS * 9 / 10, bytes * ITEMS * 11 / 10];
        assert_eq!(budgets.map(|bytes| fits(checker, &history, bytes)), [false, true], "{checker}: {item}");
    }
}
