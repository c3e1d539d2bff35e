//! Tests that the checker `watch` detects corrupted histories.

use rashomon_core::Value;

use super::{items, number};
use crate::corruption::Edit::{Decrement, Duplicate, Erase, Increment, Insert, Invent, Refuse, Remove, Swap};
use crate::corruption::{Change, assert_catches_corruption, harmless, recording};

/// Whether no write has a revision above the lower of the two revisions and up to the higher.
fn is_same_state(change: &Change<'_>, one: &Value, two: &Value) -> bool {
    let between = number(one).min(number(two)) + 1..=number(one).max(number(two));
    let writes = change.others("put").chain(change.others("delete"));
    writes.filter_map(|(_, revision)| revision.as_u64()).all(|revision| !between.contains(&revision))
}

#[test]
fn watch() {
    let is_progress = |change: &Change<'_>| change.at(1)[1] == "progress";
    let entries = [
        harmless("range", &[Refuse], "a read may fail"),
        harmless("watch", &[Refuse], "a read may fail"),
        harmless("delete", &[Refuse], "it deleted nothing").when(|change| change.old().is_null()),
        harmless("compact", &[Refuse], "a compaction only takes events from later watches"),
        harmless(
            "compact",
            &[Increment, Decrement, Invent, Erase],
            "the client writes this part, and not the system",
        ),
        harmless("range/revision", &[Increment, Decrement, Invent], "revisions may have gaps")
            .when(|change| is_same_state(change, change.old(), &change.new)),
        harmless("watch/*/0", &[Increment, Invent], "revisions may have gaps")
            .when(|change| change.at(1)[1] == "progress" && is_same_state(change, change.old(), &change.new)),
        harmless("watch/*/0", &[Decrement], "a notification may claim less").when(is_progress),
        harmless("watch/*", &[Swap], "a notification may come later").when(is_progress),
        harmless("watch/*", &[Remove, Duplicate], "notifications of progress are optional").when(is_progress),
        harmless(
            "watch/*",
            &[Remove],
            "a stream that is not final may be cut, since the next one resumes it",
        )
        .when(|change| change.invoke.value.is_u64() && items(change.at(0)).last() == Some(change.old())),
        harmless("watch", &[Insert], "a stream may go on to the next event").when(|change| {
            let last = items(change.old()).last().map(|notice| number(&notice[0]));
            change.new[1] == "progress" || last.map(|last| last + 1) == Some(number(&change.new[0]))
        }),
    ];
    assert_catches_corruption("watch", &[recording("etcd-watch")], &entries);
}
