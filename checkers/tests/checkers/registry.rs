//! The registry of checkers, and the pages that describe checkers and formats.

use std::collections::BTreeSet;

use rashomon_checkers::formats::Format;
use rashomon_checkers::registry::{Description, checkers, find};
use rashomon_checkers::{Budget, by_name};
use rashomon_core::{History, Validity};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/checkers.md");
const HISTORIES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/history-formats.md");

#[test]
fn a_verdict_has_the_name_of_the_registry_and_an_empty_history_is_not_valid() {
    for entry in checkers() {
        let verdict = entry.checker(None).check(&History::default(), &Budget::unlimited());
        assert_eq!(verdict.checker, entry.name);
        assert_eq!(entry.checker(None).name(), entry.name);
        assert_eq!(verdict.valid, Validity::Unknown, "{}", entry.name);
    }
}

#[test]
fn every_name_and_alias_belongs_to_one_checker() {
    let mut names = BTreeSet::new();
    for entry in checkers() {
        for name in [entry.name].iter().chain(entry.aliases) {
            assert!(names.insert(*name), "`{name}` has two meanings");
            assert_eq!(find(name).map(|found| found.name), Some(entry.name));
        }
    }
    assert!(by_name("nonesuch").is_none());
}

/// The page describes exactly the checkers of the registry, in its order.
#[test]
fn the_page_describes_every_checker() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let described: Vec<&str> = page.lines().filter_map(|line| line.strip_prefix("### ")).collect();
    assert_eq!(described, checkers().map(|entry| entry.name).collect::<Vec<_>>());
    for entry in checkers() {
        let Description { summary, operations, indeterminate, anomalies, source, .. } = entry.description();
        let texts = [summary, operations, indeterminate, anomalies, source];
        assert!(texts.iter().all(|text| !text.is_empty()), "{}: {texts:?}", entry.name);
    }
}

/// `UPDATE_DOCS=1 cargo test -p rashomon-checkers registry` writes the table of formats.
#[test]
fn the_page_on_histories_lists_exactly_the_formats() {
    const HEAD: &str = "|---|---|---|---|\n";
    let page = std::fs::read_to_string(HISTORIES).unwrap();
    let (before, after) = page.split_once(HEAD).unwrap();
    let (_, after) = after.split_once("\n\n").unwrap();
    let rows = Format::ALL.map(|format| {
        let can_write = if format.can_write() { "yes" } else { "no" };
        format!("| `{format}` | yes | {can_write} | {} |\n", format.summary())
    });
    is_page(HISTORIES, &format!("{before}{HEAD}{}\n{after}", rows.concat()));
}

/// Asserts that the page has this text, or writes it if `UPDATE_DOCS` is set.
fn is_page(path: &str, expected: &str) {
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(path, expected).unwrap();
    } else {
        let page = std::fs::read_to_string(path).unwrap();
        assert!(page == expected, "{path} differs from the registry; UPDATE_DOCS=1 writes it");
    }
}
