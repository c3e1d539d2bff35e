//! Tests that the checkers `kafka` and `consumer-group` detect corrupted histories.

use super::{items, number};
use crate::corruption::Edit::{
    Decrement, Duplicate, Erase, Increment, Insert, Invent, Refuse, Remove, Replace, Swap,
};
use crate::corruption::{Change, Harmless, assert_catches_corruption, harmless, recording};

const OF_CLIENT: &str = "the client writes this part, and not the system";

fn shorter_poll() -> Harmless {
    let is_last = |change: &Change<'_>| items(change.at(3)).last() == Some(change.old());
    harmless("poll/0/1/*/*", &[Remove], "a poll may return few messages").when(is_last)
}

#[test]
fn kafka() {
    let is_listed = |change: &Change<'_>| {
        let mut commits =
            change.history.pairs().filter(|pair| pair.invoke.f == "commit" && change.may_follow(pair));
        change.new == 0 || commits.any(|commit| commit.invoke.value[&change.path[1]] == change.new)
    };
    let entries = [
        harmless("assign", &[Refuse], "a read may fail"),
        harmless("poll", &[Refuse], "a read may fail"),
        harmless("commit", &[Refuse], "no assignment shows the commit"),
        harmless("assign/offsets/*", &[Increment, Decrement], "an old committed offset is allowed")
            .when(is_listed),
        harmless("assign/offsets/*", &[Erase], "an old reply lacks the offset"),
        harmless("assign/offsets", &[Erase], "an old reply lacks all offsets"),
        shorter_poll(),
        harmless("assign", &[Erase], OF_CLIENT),
        harmless("assign/keys", &[Erase, Insert], OF_CLIENT),
        harmless("assign/keys/*", &[Invent, Replace, Remove, Duplicate, Swap], OF_CLIENT),
        harmless("commit", &[Erase], OF_CLIENT),
        harmless("commit/*", &[Increment, Decrement, Invent, Erase], OF_CLIENT),
        harmless("poll", &[Insert], OF_CLIENT),
        harmless("poll/0", &[Insert, Remove, Duplicate], OF_CLIENT),
        harmless("poll/0/1", &[Remove, Duplicate], OF_CLIENT),
    ];
    assert_catches_corruption("kafka", &[recording("queue")], &entries);
}

#[test]
fn consumer_group() {
    let is_only_process =
        |change: &Change<'_>| change.others("init").all(|(init, _)| init.invoke.value != change.invoke.value);
    let is_last_commit = |change: &Change<'_>| {
        let mut later = change.others("commit").filter(|(other, _)| other.invoke.index > change.invoke.index);
        let logs = change.old()["offsets"].as_object().unwrap();
        later.all(|(_, commit)| logs.keys().all(|log| commit["offsets"].get(log).is_none()))
    };
    let is_first_generation = |change: &Change<'_>| {
        change.others("subscribe").all(|(_, other)| number(&other["generation"]) >= number(change.old()))
    };
    let entries = [
        harmless("init", &[Refuse], "without an epoch, a process claims nothing about fencing"),
        harmless("subscribe", &[Refuse], "a member may join although its request fails"),
        harmless("poll", &[Refuse], "a read may fail"),
        harmless("commit", &[Refuse], "the group may stop before the last messages").when(is_last_commit),
        harmless("init/1", &[Increment, Decrement, Invent], "the first epoch may be any number")
            .when(is_only_process),
        harmless("subscribe/generation", &[Decrement], "the first generation may be any number")
            .when(is_first_generation),
        shorter_poll(),
    ];
    assert_catches_corruption("consumer-group", &[recording("consumer-group")], &entries);
}
