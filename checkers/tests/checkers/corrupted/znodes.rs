//! The checker `znodes`.

use rashomon_core::Value;
use rashomon_core::history::Pair;

use super::number;
use crate::corruption::Edit::{Decrement, Erase, Increment, Invent, Refuse, Swap};
use crate::corruption::{Change, assert_catches_corruption, harmless, recording};

/// The other acknowledged operations that have a zxid of their own.
fn writes<'h>(change: &Change<'h>) -> impl Iterator<Item = (Pair<'h>, &'h Value)> {
    ["connect", "create", "set", "delete"].into_iter().flat_map(|f| change.others(f))
}

/// Whether a read has the same result and the same watch events at the old and the new zxid.
///
/// No write between the two zxids may change the path that is read, or trigger a watch. A watch is triggered
/// only once, so a second change of a watched path makes no difference to the answer.
fn is_same_view(change: &Change<'_>) -> bool {
    let [old, new] = [change.old(), &change.new].map(number);
    let earlier = old.min(new);
    let later = old.max(new);
    let is_written = |path: &Value, after: u64, until: u64| {
        writes(change).any(|(write, answer)| {
            write.invoke.value.get("path") == Some(path)
                && (after + 1..=until).contains(&number(&answer["zxid"]))
        })
    };
    let request = &change.invoke.value;
    // A request without a session has seen no state, and has no watches.
    let last_seen = request["client"]["zxid"].as_u64().unwrap_or(0);
    let triggers_watch = |path| is_written(path, earlier, later) && !is_written(path, last_seen, earlier);
    let watches = super::items(&request["client"]["watches"]);
    !is_written(&request["path"], earlier, later) && !watches.iter().any(triggers_watch)
}

/// Whether no read shows the value of the changed write.
fn is_unread(change: &Change<'_>) -> bool {
    change.others("get").all(|(_, answer)| answer["node"]["value"] != change.invoke.value["value"])
}

/// Whether the owner of the node gets no answer in this state or a later one.
fn may_have_expired(change: &Change<'_>) -> bool {
    let owner = &change.old()["owner"];
    let answers = writes(change).chain(change.others("get")).chain(change.others("sync"));
    let mut own = answers.filter(|(pair, _)| pair.invoke.value["client"]["id"] == *owner);
    !owner.is_null() && own.all(|(_, answer)| number(&answer["zxid"]) < number(&change.at(0)["zxid"]))
}

#[test]
fn znodes() {
    let entries = [
        harmless("get", &[Refuse], "a read may fail"),
        harmless("sync", &[Refuse], "a read may fail"),
        harmless("connect", &[Refuse], "a session may end at any time, and needs no proof that it began"),
        harmless("create", &[Refuse], "no read shows the node").when(is_unread),
        harmless("delete", &[Refuse], "an ephemeral node may end with its session instead")
            .when(|change| change.invoke.value["path"].as_str().unwrap().starts_with("/e")),
        harmless("*/connection", &[Increment, Decrement, Invent, Erase], "only the server reads this number"),
        harmless("*/events/*", &[Swap], "the events of one answer have no order"),
        harmless("connect/id", &[Increment, Decrement, Invent], "an id may be any new number")
            .when(|change| change.others("connect").all(|(_, other)| other["id"] != change.new)),
        harmless("create/path", &[Invent], "the number of a sequential node may be any higher one")
            .when(|change| change.invoke.value["mode"] == "sequential"),
        harmless(
            "get/node/created",
            &[Erase],
            "the client refuses such a reply, and other histories lack the field",
        ),
        harmless(
            "create/path",
            &[Erase],
            "the client refuses such a reply, and other histories lack the field",
        ),
        harmless("get/node", &[Erase], "the session of an ephemeral node may have ended")
            .when(may_have_expired),
        harmless("get/zxid", &[Increment, Decrement, Invent], "another state looks the same")
            .when(is_same_view),
        harmless("sync/zxid", &[Increment, Decrement, Invent], "a sync may be stale (`stale-sync`)")
            .when(is_same_view),
        harmless("*/zxid", &[Increment, Decrement], "zxids may have gaps, and no read shows this one").when(
            |change| {
                let is_free = writes(change).all(|(_, other)| other["zxid"] != change.new);
                is_free
                    && !["get", "sync"].contains(&&*change.invoke.f)
                    && (change.invoke.value["value"].is_null() || is_unread(change))
            },
        ),
    ];
    assert_catches_corruption("znodes", &[recording("zab")], &entries);
}
