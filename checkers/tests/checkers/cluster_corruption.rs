//! The checker `cluster` on recorded histories that are corrupted field by field.
//!
//! The recording of `mesos` includes the whole phase after the faults are healed. The other recordings have
//! faults, and end before that phase.

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Value};

use crate::corruption::Edit::{
    self, Accept, Decrement, Erase, Increment, Insert, Invent, Refuse, Remove, Replace, Swap,
};
use crate::corruption::{Change, Harmless, assert_catches_corruption, harmless, recording};

const NUMBER: &[Edit] = &[Increment, Decrement, Invent];

/// The entry of a reply that the corruption changes or inserts.
fn row<'c>(change: &'c Change<'_>) -> &'c Value {
    if change.edit == Insert { &change.new } else { change.at(2) }
}

/// The rows of other replies to `f` about the same instance, each with its read.
fn mentions<'h>(change: &Change<'h>, f: &str) -> Vec<(Pair<'h>, &'h Value)> {
    let field = if f == "list" { "instances" } else { "runs" };
    let rows = change
        .others(f)
        .flat_map(|(read, reply)| reply[field].as_array().unwrap().iter().map(move |other| (read, other)));
    rows.filter(|(_, other)| other["id"] == row(change)["id"]).collect()
}

/// The instance's states in other replies to `f`: before the changed reply, and after it.
fn states<'h>(change: &Change<'h>, f: &str) -> [Vec<&'h Value>; 2] {
    let select = |is_selected: &dyn Fn(&Pair<'_>) -> bool| {
        mentions(change, f)
            .iter()
            .filter(|(read, _)| is_selected(read))
            .map(|(_, row)| &row["state"])
            .collect()
    };
    [
        select(&|read| read.completion.unwrap().index < change.invoke.index),
        select(&|read| read.invoke.index > change.completion.index),
    ]
}

fn is_live(state: &Value) -> bool {
    ["pending", "running", "terminating", "unreachable"].contains(&state.as_str().unwrap())
}

fn is_only_mention(change: &Change<'_>) -> bool {
    mentions(change, "list").is_empty() && mentions(change, "inspect").is_empty()
}

fn is_live_later(change: &Change<'_>, f: &str) -> bool {
    states(change, f)[1].iter().copied().any(is_live)
}

fn has_ended_before(change: &Change<'_>) -> bool {
    !states(change, &change.invoke.f)[0].iter().copied().all(is_live)
}

/// Whether the instance may have begun after this reply, or ended before it.
fn may_be_absent(change: &Change<'_>) -> bool {
    let f = &change.invoke.f;
    states(change, f)[0].is_empty() || !is_live_later(change, f) && !is_live_later(change, "inspect")
}

/// Whether the new row agrees with what the replies of its kind show before and after it.
fn may_be_present(change: &Change<'_>) -> bool {
    if is_live(&change.new["state"]) {
        !has_ended_before(change)
    } else {
        !is_live_later(change, &change.invoke.f)
    }
}

/// Whether no other reply shows the instance alive later, or in a final state that contradicts the new one.
fn may_end_so(change: &Change<'_>) -> bool {
    let (own, other) = if change.invoke.f == "list" { ("list", "inspect") } else { ("inspect", "list") };
    let ends =
        |f| mentions(change, f).into_iter().map(|(_, row)| &row["state"]).filter(|state| !is_live(state));
    let covers = |listed: &Value, run: &Value| {
        listed == run || listed == "lost" || listed == "failed" && run != "finished"
    };
    !is_live_later(change, own)
        && !is_live_later(change, "inspect")
        && ends(own).all(|state| *state == change.new)
        && ends(other)
            .all(|state| if own == "list" { covers(&change.new, state) } else { covers(state, &change.new) })
}

/// Whether an `apply` other than the changed one may have asked for this version of an app.
fn is_applied(change: &Change<'_>, app: &Value, version: &Value) -> bool {
    change.history.pairs().any(|other| {
        (&other.invoke.value["app"], &other.invoke.value["version"]) == (app, version)
            && other.invoke.index != change.invoke.index
            && other.outcome() != Kind::Fail
    })
}

fn of_operations() -> Vec<Harmless> {
    vec![
        harmless("apply", &[Refuse], "no run has its version, or another `apply` has it too").when(
            |change| {
                let (app, version) = (&change.invoke.value["app"], &change.invoke.value["version"]);
                let mut runs =
                    change.others("inspect").flat_map(|(_, reply)| reply["runs"].as_array().unwrap());
                is_applied(change, app, version)
                    || !runs.any(|run| (&run["app"], &run["version"]) == (app, version))
            },
        ),
        harmless("list", &[Refuse], "a read may fail"),
        harmless("inspect", &[Refuse], "a read may fail"),
        harmless("*", &[Accept], "nothing has changed since another read of this tenant or worker").when(
            |change| {
                let subject = |op: &rashomon_core::Op| {
                    (op.value["tenant"].clone(), op.node.clone().filter(|_| op.f == "inspect"))
                };
                change.others(&change.invoke.f).any(|(other, reply)| {
                    *reply == change.new && subject(other.invoke) == subject(change.invoke)
                })
            },
        ),
    ]
}

fn of_lists() -> Vec<Harmless> {
    vec![
        harmless("list/share", &[Erase], "a list need not repeat the promise"),
        harmless("list/preempts", &[Erase], "`true` is the default").when(|change| change.old() == true),
        harmless("list/instances/*", &[Swap], "instances have no order"),
        harmless("list/instances/*", &[Remove], "it may be created later, or end earlier")
            .when(may_be_absent),
        harmless("list/instances", &[Insert], "it may be created earlier, or be listed longer")
            .when(may_be_present),
        harmless(
            "list/instances/*/id",
            NUMBER,
            "it may be absent, and another may exist that no read finds running",
        )
        .when(may_be_absent),
        harmless(
            "list/instances/*/node",
            &[Erase],
            "a list need not name the worker before the closing phase",
        ),
        harmless("list/instances/*/node", &[Replace, Invent], "no other reply shows it on another worker")
            .when(|change| {
                mentions(change, "list")
                    .iter()
                    .all(|(_, other)| other["node"].is_null() || other["node"] == change.new)
                    && mentions(change, "inspect")
                        .iter()
                        .all(|(read, _)| change.new == read.invoke.node.as_deref().unwrap())
            }),
        harmless("list/instances/*/state", &[Replace], "a list may lag, and live states have no order")
            .when(|change| is_live(&change.new) && !has_ended_before(change)),
        harmless("list/instances/*/state", &[Replace], "it may have ended so").when(may_end_so),
    ]
}

fn of_inspections() -> Vec<Harmless> {
    let is_only_master = |change: &Change<'_>| row(change)["kind"] == "master" && is_only_mention(change);
    vec![
        harmless("inspect/runs/*", &[Swap], "runs have no order"),
        harmless("inspect/runs/*", &[Remove], "it may start later, or end earlier").when(may_be_absent),
        harmless("inspect/runs", &[Insert], "a run of this worker may start earlier, or be shown longer")
            .when(|change| {
                mentions(change, "inspect").iter().all(|(read, _)| read.invoke.node == change.invoke.node)
                    && may_be_present(change)
            }),
        harmless("inspect/runs/*/kind", &[Replace], "no other reply shows that it is a master")
            .when(is_only_master),
        harmless("inspect/runs/*/state", &[Replace], "it may end later")
            .when(|change| change.new == "running" && !has_ended_before(change)),
        harmless("inspect/runs/*/state", &[Replace], "it may have ended so").when(may_end_so),
        harmless("inspect/runs/*/id", NUMBER, "no other inspection shows the instance")
            .when(|change| mentions(change, "inspect").is_empty()),
        harmless("inspect/runs/*/app", NUMBER, "no other reply shows this master").when(is_only_master),
        harmless("inspect/runs/*/cpu", NUMBER, "a system chooses the size of a master").when(is_only_master),
        harmless("inspect/runs/*/mem", NUMBER, "a system chooses the size of a master").when(is_only_master),
        harmless("inspect/runs/*/ordinal", NUMBER, "no other reply shows the instance").when(is_only_mention),
        harmless(
            "inspect/runs/*/version",
            &[Increment, Decrement, Erase],
            "no other reply has the version, and it may be this",
        )
        .when(|change| {
            mentions(change, "inspect").is_empty()
                && (change.new.is_null() || is_applied(change, &row(change)["app"], &change.new))
        }),
    ]
}

/// Loads a recording without the results of its `apply` operations. They only repeat the request, so
/// corrupting them would test nothing.
fn without_echoes(name: &str) -> History {
    let mut ops = recording(name).ops().to_vec();
    for op in ops.iter_mut().filter(|op| op.f == "apply" && op.kind == Kind::Ok) {
        op.value = Value::Null;
    }
    History::new(ops).unwrap()
}

#[test]
fn corrupted_histories_are_not_valid() {
    let harmless: Vec<Harmless> =
        [of_operations(), of_lists(), of_inspections()].into_iter().flatten().collect();
    assert_catches_corruption("cluster", &["kubernetes", "mesos", "yarn"].map(without_echoes), &harmless);
}
