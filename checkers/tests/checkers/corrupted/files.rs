//! Tests that the checkers `files` and `append-only` detect corrupted histories.

use rashomon_core::Value;
use rashomon_core::history::Pair;

use super::{items, number};
use crate::corruption::Edit::{self, Decrement, Duplicate, Increment, Insert, Refuse, Remove, Replace, Swap};
use crate::corruption::{Change, Harmless, assert_catches_corruption, harmless, recording};

const OF_ELEMENTS: &[Edit] = &[Increment, Decrement, Replace, Remove, Duplicate, Swap];

/// Declares two kinds of corruption harmless if `condition` holds: changing the elements of a read, and
/// adding an element at its end.
fn of_reads(reason: &'static str, condition: fn(&Change<'_>) -> bool) -> [Harmless; 2] {
    [harmless("read/*", OF_ELEMENTS, reason), harmless("read", &[Insert], reason)]
        .map(|entry| entry.when(condition))
}

/// The writes and appends of the same file.
fn mutations<'h>(change: &Change<'h>) -> impl Iterator<Item = Pair<'h>> {
    let key = &change.invoke.key;
    change
        .history
        .pairs()
        .filter(move |pair| pair.invoke.key == *key && ["write", "append"].contains(&&*pair.invoke.f))
}

/// Whether no read of the file shows what the changed operation wrote.
fn is_unread(change: &Change<'_>) -> bool {
    let written = items(&change.invoke.value).last().unwrap();
    change.others("read").all(|(_, blocks)| !items(blocks).contains(written))
}

fn covers(mutation: &Pair<'_>, block: usize) -> bool {
    let value = mutation.completion.map_or(&mutation.invoke.value, |end| &end.value);
    matches!(items(value), [offset, length, _] if (number(offset)..number(offset) + number(length)).contains(&(block as u64)))
}

/// Whether each block that differs is empty or could be on some replica, and `is_free` holds for it.
fn differs_only(change: &Change<'_>, is_free: &dyn Fn(usize) -> bool) -> bool {
    let (old, new) = (change.at(0), change.result());
    let is_written = |block: usize| {
        mutations(change).any(|pair| {
            let is_there = pair.invoke.f == "append" || covers(&pair, block);
            is_there && change.may_follow(&pair) && items(&pair.invoke.value).last() == Some(&new[block])
        })
    };
    let mut differing = (0..=items(old).len()).filter(|block| old[block] != new[block]);
    differing.all(|block| is_free(block) && (new[block].is_null() || is_written(block)))
}

/// Whether a block may hold something other than its last acknowledged mutation.
fn is_unsettled(change: &Change<'_>, block: usize) -> bool {
    let covering: Vec<_> =
        mutations(change).filter(|pair| covers(pair, block) && change.may_follow(pair)).collect();
    let Some((last, earlier)) = covering.split_last() else { return true };
    let is_overwritten =
        |pair: &Pair<'_>| change.follows(pair) && pair.completion.unwrap().index < last.invoke.index;
    !(change.follows(last) && earlier.iter().all(is_overwritten))
}

#[test]
fn files() {
    let mut entries = vec![
        harmless("read", &[Refuse], "a read may fail"),
        harmless("write", &[Refuse], "no read shows the write").when(is_unread),
    ];
    entries.extend(of_reads("a read that is neither fresh nor final may be stale", |change| {
        change.invoke.value.is_null() && differs_only(change, &|_| true)
    }));
    entries.extend(of_reads("only the last acknowledged mutation of a block is promised", |change| {
        differs_only(change, &|block| is_unsettled(change, block))
    }));
    assert_catches_corruption("files", &[recording("gfs")], &entries);
}

#[test]
fn append_only() {
    let differs_in_open_values = |change: &Change<'_>| {
        let new = change.result();
        let is_open = |value: &Value| {
            mutations(change)
                .any(|pair| pair.invoke.value == *value && change.may_follow(&pair) && !change.follows(&pair))
        };
        let same = items(change.at(0)).iter().zip(items(&new)).take_while(|(one, two)| one == two).count();
        [change.at(0), &new].iter().all(|values| items(values)[same..].iter().all(is_open))
    };
    let entries = [
        harmless("read", &[Refuse], "a read may fail"),
        harmless("close", &[Refuse], "a close changes no value"),
        harmless("read/*", &[Remove], "a read may lack a value that is not flushed yet")
            .when(differs_in_open_values),
    ];
    assert_catches_corruption("append-only", &[recording("hdfs")], &entries);
}
